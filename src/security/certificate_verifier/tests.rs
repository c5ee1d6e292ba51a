//! Handshakes with the forms of certificates that only a configured trust store allows.

use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, KeyUsagePurpose, NameConstraints, date_time_ymd,
};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::CertificateVerifier;
use crate::security::key_store::KeyStore;
use crate::security::key_store::tests::store;
use crate::support::security_fixture;
use crate::tests::mutated_bytes::Sample;
use peer::Form::*;
use peer::{FORMS, Form, HOST, Peer, parameters};

mod peer;

const ANY_NAME: (&str, &str) = ("ssl.endpoint.identification.algorithm", "");

#[test]
fn each_form_is_accepted_below_a_root_or_intermediate() {
    let root = Peer::authority("root", None, |_| {});
    for issuer in [&root, &Peer::authority("middle", Some(&root), |_| {})] {
        for form in FORMS {
            let server = Peer::server(form, issuer, |_| {});
            assert_eq!(
                server.connect(HOST, form.trusted(&server, &root), &[]),
                "",
                "{form:?}"
            );
        }
    }
}

#[test]
fn each_form_fails_with_a_wrong_ca() {
    let root = Peer::authority("root", None, |_| {});
    for (form, name) in FORMS
        .into_iter()
        .flat_map(|it| [(it, "root"), (it, "other")])
    {
        let trusted = form.trusted(&Peer::server(form, &root, |_| {}), &root);
        let forged = Peer::server(form, &Peer::authority(name, None, |_| {}), |_| {});
        for more in [&[][..], &[ANY_NAME]] {
            assert_has(
                forged.connect(HOST, trusted.clone(), more),
                "not signed by a CA",
                form,
            );
        }
    }
}

#[test]
fn each_form_fails_with_a_wrong_name() {
    let root = Peer::authority("root", None, |_| {});
    for form in FORMS {
        let server = Peer::server(form, &root, |_| {});
        for host in ["other.test", "sub.kafka.test", "127.0.0.1"] {
            let connect = |more| server.connect(host, form.trusted(&server, &root), more);
            assert_has(
                connect(&[]),
                &format!("valid for {HOST}, not for {host}"),
                form,
            );
            assert_eq!(connect(&[ANY_NAME]), "");
        }
    }
}

#[test]
fn each_form_fails_with_a_wrong_date_purpose_or_extension() {
    type Change = fn(&mut CertificateParams);
    let rows: [(Change, &str); 4] = [
        (|it| it.not_after = date_time_ymd(2001, 1, 1), "has expired"),
        (
            |it| it.not_before = date_time_ymd(3001, 1, 1),
            "not valid yet",
        ),
        (
            |it| {
                it.extended_key_usages
                    .push(ExtendedKeyUsagePurpose::ClientAuth)
            },
            "not for servers",
        ),
        (
            |it| it.custom_extensions.push(critical_extension()),
            "UnsupportedCriticalExtension",
        ),
    ];
    let root = Peer::authority("root", None, |_| {});
    for form in FORMS {
        // Version 1 has no extensions.
        for (change, expected) in &rows[..if form == Version1 { 2 } else { 4 }] {
            let server = Peer::server(form, &root, change);
            for more in [&[][..], &[ANY_NAME]] {
                assert_has(
                    server.connect(HOST, form.trusted(&server, &root), more),
                    expected,
                    form,
                );
            }
        }
    }
}

#[test]
fn each_form_fails_with_a_wrong_handshake_key() {
    let root = Peer::authority("root", None, |_| {});
    for form in FORMS {
        let mut server = Peer::server(form, &root, |_| {});
        server.key = Peer::server(form, &root, |_| {}).key;
        for more in [&[][..], &[ANY_NAME]] {
            assert_has(
                server.connect(HOST, form.trusted(&server, &root), more),
                "handshake is not signed",
                form,
            );
        }
    }
}

#[test]
fn the_cas_of_the_system_allow_none_of_the_forms() {
    let root = Peer::authority("root", None, |_| {});
    for form in FORMS.into_iter().chain([Modern]) {
        let server = Peer::server(form, &root, |_| {});
        let verifier = CertificateVerifier::of_system(vec![form.trusted(&server, &root)], true);
        assert_eq!(
            accepts(&verifier, &server.chain[0], HOST),
            form == Modern,
            "{form:?}"
        );
    }
}

#[test]
fn the_issuers_of_each_form_are_verified() {
    let root = Peer::authority("root", None, |_| {});
    let constrain = |it: &mut CertificateParams| {
        it.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName("elsewhere.test".into())],
            excluded_subtrees: Vec::new(),
        });
    };
    let middle =
        |change: &dyn Fn(&mut CertificateParams)| Peer::authority("middle", Some(&root), change);
    let last = middle(&|it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    for (issuer, expected) in [
        (
            middle(&|it| it.not_after = date_time_ymd(2001, 1, 1)),
            "has expired",
        ),
        (middle(&|it| it.is_ca = IsCa::NoCa), "is not a CA"),
        (middle(&constrain), "NameConstraintViolation"),
        (
            Peer::authority("low", Some(&last), |_| {}),
            "PathLenConstraintViolated",
        ),
        (
            Peer::server(Version1, &root, |it| *it = parameters("old")),
            "not signed",
        ),
    ] {
        for form in [Version1, CommonName, Authority] {
            let server = Peer::server(form, &issuer, |_| {});
            assert_has(
                server.connect(HOST, root.chain[0].clone(), &[]),
                expected,
                form,
            );
        }
    }
}

#[test]
fn an_intermediate_with_critical_policies_must_be_trusted() {
    // The extension `certificatePolicies`, with the value `anyPolicy`.
    let mut policies = extension(&[2, 5, 29, 32], b"\x30\x08\x30\x06\x06\x04\x55\x1d\x20\x00");
    policies.set_criticality(true);
    let root = Peer::authority("root", None, |_| {});
    let middle = Peer::authority("middle", Some(&root), |it| {
        it.custom_extensions.push(policies.clone())
    });
    let server = Peer::server(Modern, &middle, |_| {});
    let trusting = |authority: &Peer| server.connect(HOST, authority.chain[0].clone(), &[]);
    assert_has(
        trusting(&root),
        "add the intermediate CA to the trust store",
        Modern,
    );
    assert_eq!(trusting(&middle), "");
}

#[test]
fn only_a_ca_signs_others_even_in_the_trust_store() {
    let changes: [fn(&mut CertificateParams); 3] = [
        |it| it.is_ca = IsCa::NoCa,
        |it| it.is_ca = IsCa::ExplicitNoCa,
        |it| it.key_usages.push(KeyUsagePurpose::DigitalSignature),
    ];
    let root = Peer::authority("root", None, |_| {});
    for (change, above) in changes
        .into_iter()
        .flat_map(|it| [(it, None), (it, Some(&root))])
    {
        let issuer = Peer::authority("issuer.test", above, change);
        assert_eq!(
            issuer.connect("issuer.test", issuer.chain[0].clone(), &[]),
            ""
        );
        for form in [Modern, Version1, CommonName, Authority] {
            let server = Peer::server(form, &issuer, |_| {});
            for trusted in &issuer.chain {
                assert_has(
                    server.connect(HOST, trusted.clone(), &[]),
                    "is not a CA",
                    form,
                );
            }
        }
    }
}

#[test]
fn a_ca_that_only_signs_certificates_is_no_server() {
    let root = Peer::authority("root", None, |_| {});
    for form in [CommonName, Authority] {
        let server = Peer::server(form, &root, |it| {
            it.key_usages.push(KeyUsagePurpose::KeyCertSign)
        });
        assert_has(
            server.connect(HOST, root.chain[0].clone(), &[]),
            "digitalSignature",
            form,
        );
    }
}

#[test]
fn the_common_name_only_replaces_missing_dns_names() {
    let root = Peer::authority("root", None, |_| {});
    for (common_name, alternative, host, is_accepted) in [
        (HOST, Some("other.test"), HOST, false),
        (HOST, Some("10.0.0.1"), HOST, true),
        (HOST, Some("10.0.0.1"), "10.0.0.1", true),
        ("KAFKA.test", None, HOST, true),
        ("*.kafka.test", None, "a.kafka.test", true),
        ("*.kafka.test", None, "a.b.kafka.test", false),
        ("10.0.0.1", None, "10.0.0.1", false),
        ("kafka.test\0.other.test", None, HOST, false),
    ] {
        println!("common_name {common_name:?}, alternative {alternative:?}, host {host:?}");
        let server = Peer::server(CommonName, &root, |it| {
            *it = CertificateParams::new(Vec::from_iter(alternative.map(String::from))).unwrap();
            it.distinguished_name = parameters(common_name).distinguished_name;
        });
        let error = server.connect(host, root.chain[0].clone(), &[]);
        assert_eq!(
            error.is_empty(),
            is_accepted,
            "{common_name} {host}: {error}"
        );
    }
}

#[test]
fn a_rare_extension_changes_no_permission_to_issue() {
    // The arc exceeds 32 bits, and the path length 8 bits.
    let private = extension(&[2, 25, u64::MAX], b"\x05\0");
    let constraints = |value: &[u8]| extension(&[2, 5, 29, 19], value);
    let authority = constraints(b"\x30\x03\x01\x01\xff");
    let usage = extension(&[2, 5, 29, 15], b"\x03\x02\x07\x80");
    let truncated_usage = extension(&[2, 5, 29, 15], b"\x03\x02\x07");
    for (extensions, may_issue) in [
        (vec![authority.clone(), private.clone()], true),
        (
            vec![constraints(b"\x30\x07\x01\x01\xff\x02\x02\x03\xe8")],
            true,
        ),
        (vec![constraints(b"\x30\x04\x02\x02\x03\xe8")], false),
        (vec![constraints(b"\x30\0"), private.clone()], false),
        (vec![authority.clone(), usage, private], false),
        (vec![authority, truncated_usage], false),
    ] {
        let issuer = Peer::authority("issuer", None, |it| {
            it.is_ca = IsCa::NoCa;
            it.custom_extensions.clone_from(&extensions);
        });
        let server = Peer::server(Modern, &issuer, |_| {});
        let error = server.connect(HOST, issuer.chain[0].clone(), &[]);
        assert_eq!(error.contains("is not a CA"), !may_issue, "{extensions:?}");
        let system = CertificateVerifier::of_system(issuer.chain, true);
        assert_eq!(accepts(&system, &server.chain[0], HOST), may_issue);
    }
}

#[test]
fn the_system_trusts_a_self_signed_server_in_its_store() {
    let server = Peer::authority(HOST, None, |it| {
        *it = CertificateParams::new([HOST.into()]).unwrap();
    });
    let system = CertificateVerifier::of_system(server.chain.clone(), true);
    assert!(accepts(&system, &server.chain[0], HOST));
}

#[test]
fn usage_and_netscape_type_count_unless_pinned() {
    let root = Peer::authority("root", None, |_| {});
    let system = CertificateVerifier::of_system(root.chain.clone(), true);
    for (id, value, expected) in [
        (&[2, 5, 29, 15][..], b"\x03\x02\x05\x20", "digitalSignature"),
        (
            &[2, 16, 840, 1, 113_730, 1, 1],
            b"\x03\x02\x07\x80",
            "nsCertType",
        ),
    ] {
        println!("id {id:?}, value {value:?}");
        for form in [Modern, CommonName, Authority, Pinned] {
            let server = Peer::server(form, &root, |it| {
                it.custom_extensions.push(extension(id, value));
            });
            let error = server.connect(HOST, form.trusted(&server, &root), &[]);
            match form {
                Pinned => assert_eq!(error, ""),
                _ => assert_has(error, expected, form),
            }
            assert!(!accepts(&system, &server.chain[0], HOST));
        }
    }
}

#[test]
fn zookeeper_ignores_a_common_name_with_other_addresses() {
    let root = Peer::authority("root", None, |_| {});
    let mut store = KeyStore::default();
    store.trusted.clone_from(&root.chain);
    let broker = CertificateVerifier::of_store(&store, true);
    let zookeeper = broker.for_zookeeper([10, 0, 0, 1].into());
    for (addresses, is_accepted) in [
        (vec![], true),
        (vec!["10.0.0.2".into()], false),
        (vec!["::1".into(), "10.0.0.1".into()], true),
    ] {
        let names = CertificateParams::new(addresses).unwrap().subject_alt_names;
        let server = Peer::server(CommonName, &root, |it| {
            it.subject_alt_names.clone_from(&names);
        });
        assert!(accepts(&broker, &server.chain[0], HOST));
        assert_eq!(accepts(&zookeeper, &server.chain[0], HOST), is_accepted);
    }
}

#[test]
fn only_a_sent_ca_constrains_an_unused_common_name() {
    let root = Peer::authority("root", None, |_| {});
    let middle = Peer::authority("middle", Some(&root), |it| {
        it.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName("elsewhere.test".into())],
            excluded_subtrees: Vec::new(),
        });
    });
    let names = CertificateParams::new(["10.0.0.1".into()]).unwrap();
    let server = Peer::server(CommonName, &middle, |it| {
        it.subject_alt_names.clone_from(&names.subject_alt_names);
    });
    for (host, more) in [("10.0.0.1", &[][..]), (HOST, &[ANY_NAME])] {
        assert_eq!(server.connect(host, middle.chain[0].clone(), more), "");
        let error = server.connect(host, root.chain[0].clone(), more);
        assert_has(error, "NameConstraintViolation", CommonName);
    }
}

#[test]
fn the_chain_of_a_key_in_the_trust_store_is_not_trusted() {
    let server = store("server.pem").trusted.remove(0);
    for (name, is_accepted) in [
        ("trust-rc2.p12", true),
        ("rc2-3des.p12", false),
        ("two-keys.jks", false),
    ] {
        let verifier = CertificateVerifier::of_store(&store(name), true);
        assert_eq!(
            accepts(&verifier, &server, "localhost"),
            is_accepted,
            "{name}"
        );
    }
    let own = store("two-keys.jks");
    let verifier = CertificateVerifier::of_store(&own, false);
    assert!(
        own.key_certificates()
            .all(|it| accepts(&verifier, it, HOST))
    );
    assert!(verifier.roots.is_empty());
}

#[test]
fn weak_certificates_fail_with_their_cause() {
    for (name, authority, key, expected) in [
        (
            "sha1.pem",
            "ca.pem",
            "stores/test-server.pem",
            "signed with SHA-1",
        ),
        (
            "below-short.pem",
            "short-ca.pem",
            "stores/test-server.pem",
            "fewer than 2048 bits",
        ),
        // rustls cannot sign with the short key.
        (
            "short.pem",
            "ca.pem",
            "test-client.pem",
            "fewer than 2048 bits",
        ),
    ] {
        println!("name {name:?}, authority {authority:?}, key {key:?}");
        let server = Peer::of_fixtures(store(name).trusted, &security_fixture(key));
        let error = server.connect("localhost", store(authority).trusted.remove(0), &[]);
        assert_has(error, expected, Version1);
    }
}

/// Returns certificates for the test with mutated bytes, which must not turn them into other valid ones.
pub(in crate::security) fn samples() -> Vec<Sample> {
    let rows = [
        ("server.pem", "ca.pem"),
        ("ca.pem", "ca.pem"),
        ("short.pem", "ca.pem"),
    ];
    let samples = rows.map(|(name, authority)| {
        let valid = store(name).trusted.remove(0);
        let verifiers =
            [true, false].map(|it| CertificateVerifier::of_store(&store(authority), it));
        Sample {
            decoder: "certificate",
            name: name.into(),
            bytes: valid.to_vec(),
            decode: Box::new(move |bytes| {
                for verifier in &verifiers {
                    assert!(!accepts(verifier, &bytes.into(), "localhost") || *bytes == *valid);
                }
            }),
        }
    });
    samples.into()
}

fn accepts(verifier: &CertificateVerifier, certificate: &CertificateDer<'_>, host: &str) -> bool {
    let name = ServerName::try_from(host).unwrap();
    let result = verifier.verify_server_cert(certificate, &[], &name, &[], UnixTime::now());
    result.is_ok()
}

fn extension(id: &[u64], value: &[u8]) -> CustomExtension {
    CustomExtension::from_oid_content(id, value.to_vec())
}

fn critical_extension() -> CustomExtension {
    let mut extension = extension(&[1, 2, 3, 4], &[5, 0]);
    extension.set_criticality(true);
    extension
}

#[track_caller]
fn assert_has(error: String, expected: &str, form: Form) {
    assert!(error.contains(expected), "{form:?}, {expected}: {error}");
}
