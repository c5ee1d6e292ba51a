//! Tests of keys, key stores, JAAS and SCRAM, without connections.

#[cfg(unix)]
mod pipes;

use std::assert_matches;
use std::fs;

use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::credentials::Credentials;
use super::key_store::{ClientKeys, StoreFormat, read_folder};
use super::login::PasswordLogin;
use super::properties::Properties;
use super::scram::{ScramClient, ScramHash};
use super::{Login, Mechanism, Secret, Security, keys};
use crate::config::{ConsumerConfig, PipeCache, SecurityProtocol};
use crate::support::security_fixture;

const TLS: &str = "security.protocol=SSL|ssl.truststore.location=@test-ca.pem";
const SASL: &str = "security.protocol=SASL_PLAINTEXT|sasl.mechanism=PLAIN";
const ZOOKEEPER_TLS: &str =
    "zookeeper.ssl.client.enable=true|zookeeper.ssl.truststore.location=@test-ca.pem";

const NONCE: &str = "rOprNGfwEbeRWgbNEkqO";
const CHALLENGE: &str =
    "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";

#[test]
fn incomplete_settings_are_errors_with_advice() {
    assert_errors(
        "",
        &[
            "ssl.keystore.password=hunter2 => set security.protocol to SSL",
            "security.protocol=PLAINTEXT|ssl.ca.location=x => set security.protocol to SSL",
            "sasl.jaas.config=hunter2 => set security.protocol to SASL_SSL",
            "security.protocol=SASL_PLAINTEXT => set sasl.mechanism to PLAIN",
            "sasl.mechanism=PLAIN => set security.protocol to SASL_SSL",
            "security.protocol=PLAINTEXT|sasl.username=a => set security.protocol to SASL_SSL",
            "ssl.client.auth=required => set security.protocol to SSL",
            "security.inter.broker.protocol=SSL => set security.protocol",
            "bootstrap.servers=SSL://h:1 => does not match security.protocol",
            "java.security.auth.login.config=@broker.jaas => add a section Client",
            "java.security.auth.login.config=Client { Module required password=hunter2; }; => not JAAS text",
            "java.security.auth.login.config=/no/env=a/jaas => cannot read `/no/env=a/jaas`",
            "zookeeper.ssl.truststore.location=x => zookeeper.ssl.client.enable to true",
            "zookeeper.ssl.client.enable=yes => neither",
            "zookeeper.sasl.clientconfig=Mine => a section Mine",
            "zookeeper.set.acl=true => needs a login",
            "zookeeper.digest.auth=hunter2 => is not user:password",
            "zookeeper.sasl.jaas.config=DigestLoginModule required username=a password='\"'; => ASCII",
        ],
    );
    assert_errors(
        TLS,
        &[
            "enable.ssl.certificate.verification=false => always verified",
            "ssl.ca.location=x => cannot be combined",
            "ssl.ca.pem=x => cannot be combined",
            "ssl.key.pem=hunter2 => needs ssl.keystore.certificate.chain",
            "ssl.key.password=hunter2 => set ssl.keystore.location",
            "ssl.keystore.location=-----BEGIN hunter2 => not PEM text",
            "ssl.enabled.protocols=TLSv1.1 => add TLSv1.2",
            "ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA => no suite",
            "ssl.endpoint.identification.algorithm=http => must be `https`",
        ],
    );
    assert_errors(
        SASL,
        &[
            "sasl.mechanism=PLAIN => a section KafkaClient",
            "sasl.mechanism=NTLM => NTLM is not supported; set",
            "sasl.password=hunter2 => `sasl.username`: is required",
            "sasl.username=a|sasl.password=hunter2\0x => contains NUL",
            "sasl.username=a|sasl.password=b|sasl.jaas.config=c => cannot be combined",
            "sasl.username=\u{e4}|sasl.password=b|sasl.mechanism=SCRAM-SHA-256 => only ASCII",
        ],
    );
    assert_errors(
        ZOOKEEPER_TLS,
        &[
            "zookeeper.connect=a..b => invalid with TLS",
            "zookeeper.ssl.crl=true => revocation is not checked",
            "zookeeper.client.secure=false => cannot be combined",
            "zookeeper.ssl.keyStore.location=@test-client.p12|zookeeper.ssl.keyStore.password=hunter2 => is wrong",
            "zookeeper.ssl.keyStore.location=@test-client.p12|zookeeper.ssl.keyStore.passwordPath=@alice.json => is wrong",
        ],
    );
}

#[test]
fn risky_and_ignored_settings_cause_one_warning() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let login = "{ PlainLoginModule required username=a password=b; };";
    fs::write(&file, format!("KafkaClient {login} Client {login}")).unwrap();
    let jaas = format!("{}={}", keys::JAAS_FILE, file.path().display());
    for (base, more, expected) in [
        ("", jaas.as_str(), "KafkaClient has no effect"),
        (
            TLS,
            "ssl.provider=x|security.providers=y",
            "security.providers, ssl.provider",
        ),
        (TLS, "ssl.client.auth=required", "brokers have no effect"),
        (
            SASL,
            "sasl.mechanism=SCRAM-SHA-256|sasl.jaas.config=ScramLoginModule required username=a password=b;|\
             sasl.login.callback.handler.class=Mine|sasl.oauthbearer.scope=c",
            "no effect here: sasl.login.callback.handler.class, sasl.oauthbearer.scope",
        ),
        (
            TLS,
            "sasl.mechanism=GSSAPI|sasl.jaas.config=",
            "protocol: sasl.jaas.config, sasl.mechanism",
        ),
        (
            "security.protocol=PLAINTEXT",
            "ssl.protocol=TLS",
            "protocol: ssl.protocol",
        ),
        (
            "",
            "ssl.truststore.location=",
            "protocol: ssl.truststore.location",
        ),
        (TLS, "ssl.truststore.type=JKS", "has the format PEM"),
        (TLS, "ssl.enabled.protocols=TLSv1.2,TLSv1", "TLSv1 in"),
        (
            TLS,
            "ssl.endpoint.identification.algorithm=",
            "not verified",
        ),
        (SASL, "sasl.username=a|sasl.password=b", "unencrypted"),
        (
            ZOOKEEPER_TLS,
            "zookeeper.ssl.hostnameVerification=false",
            "not verified",
        ),
        (
            TLS,
            "ssl.keystore.location=@stores/test-md5-mac.p12|ssl.keystore.password=changeit",
            "the MAC of",
        ),
        (
            TLS,
            "ssl.keystore.location=@stores/test-three-keys.pem|ssl.key.password=x",
            "skipping one of the keys",
        ),
        (
            SASL,
            "sasl.mechanism=OAUTHBEARER|sasl.oauthbearer.token.endpoint.url=file:missing",
            "token unencrypted",
        ),
        ("", "zookeeper.digest.auth=a:b", "unencrypted"),
    ] {
        println!("base {base:?}, more {more:?}");
        let text = format!("zookeeper.connect=h|{base}|{more}");
        let properties = Properties::select(&pairs(&text).collect()).unwrap();
        let warnings = load(&text).unwrap().warnings(&properties, true);
        assert_matches!(&warnings[..], [warning] if warning.contains(expected));
    }
}

#[cfg(unix)]
#[test]
fn secrets_in_a_file_that_others_can_read_cause_a_warning() {
    use std::os::unix::fs::PermissionsExt;
    for (key, fixture) in [
        (keys::JAAS_FILE, "consumer.jaas"),
        ("ssl.keystore.location", "test-client.pem"),
    ] {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::copy(security_fixture(fixture), &file).unwrap();
        let all = pairs(TLS)
            .chain(pairs("zookeeper.connect=h"))
            .chain([(key.into(), file.path().display().to_string())]);
        let properties = Properties::select(&all.collect()).unwrap();
        for (mode, expected) in [(0o600, 0), (0o644, 1)] {
            fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
            let credentials = Credentials::load(SecurityProtocol::Ssl, &properties).unwrap();
            assert_eq!(credentials.warnings(&properties, true).len(), expected);
        }
    }
}

#[test]
fn a_prefixed_protocol_does_not_lead_to_clear_text() {
    let prefixed = "consumer.security.protocol";
    assert_errors("", &[&format!("{prefixed}=SSL => set security.protocol")]);
    load(&format!("{prefixed}=PLAINTEXT")).unwrap();
    load(&format!("{TLS}|{prefixed}=SSL")).unwrap();
}

#[test]
fn a_prefixed_copy_is_an_error_if_protection_is_missing() {
    let store = "ssl.truststore.location";
    load(&format!(
        "{TLS}|consumer.{store}=x|consumer.ssl.keystore.password=x"
    ))
    .unwrap();
    load(&format!("producer.{store}=x")).unwrap();
    for base in ["", "security.protocol=SSL"] {
        assert_errors(base, &[&format!("consumer.{store}=x => mean ")]);
    }
    assert_errors(TLS, &[&format!("zookeper.{store}=x => mean zookeeper.")]);
}

#[test]
fn the_defaults_of_java_are_accepted() {
    let lines = include_str!("../../tests/fixtures/java-keys.tsv").lines();
    let defaults = lines.filter_map(|line| line.strip_prefix("consumer\t")?.split_once('\t'));
    let defaults = defaults.filter(|(key, _)| keys::affects_security(key));
    let defaults = String::from_iter(defaults.map(|(key, value)| format!("{key}={value}|")));
    assert!(load(&defaults).unwrap().tls.is_none());
    assert!(load(&format!("{defaults}{TLS}")).unwrap().tls.is_some());
}

#[test]
fn a_jaas_url_needs_no_usable_section_for_zookeeper() {
    let folder = tempfile::tempdir().unwrap();
    let text = "KafkaClient { PlainLoginModule required username=a password=b; }; Client { Unknown required; };";
    fs::write(folder.path().join("a b%"), text).unwrap();
    for start in ["=", "file:", "FILE://", "file://localhost"] {
        let name = if start == "=" { "a b%" } else { "a%20b%" };
        let url = format!("{start}{}/{name}", folder.path().display());
        let builder = ConsumerConfig::builder()
            .bootstrap_servers("b:1")
            .group_id("g");
        let builder = builder.properties(pairs(SASL)).set(keys::JAAS_FILE, url);
        let config = builder.clone().build().unwrap();
        assert_eq!(config.security().user().unwrap(), "a");
        let error = builder.zookeeper_connect("h").build().unwrap_err();
        assert!(error.to_string().contains("wrong module"), "{error}");
    }
}

#[test]
fn the_page_describes_every_key() {
    let page = include_str!("../configuration.rs");
    for key in keys::all() {
        // One note covers ZooKeeper's spelling of the stores.
        let key = key.replace("Store.", "store.");
        assert!(
            page.contains(&format!("`{key}`")),
            "describe {key} in src/configuration.rs"
        );
    }
}

#[test]
fn all_store_formats_hold_the_same_certificates() {
    let read = |text: &str| {
        let credentials = load(&format!("{TLS}|{text}")).unwrap();
        let tls = credentials.tls.as_ref().unwrap();
        let keys = &tls.config("h").client_auth_cert_resolver;
        keys.resolve(&[], &[]).map(|it| it.cert.clone())
    };
    let trusted = |name: &str| {
        let bytes = fs::read(security_fixture(name)).unwrap();
        StoreFormat::read(&bytes, Some("changeit")).unwrap().trusted
    };
    let authorities = trusted("test-ca.pem");
    let chain = read("ssl.key.location=@test-client.pem|ssl.certificate.location=@test-client.pem");
    assert_eq!(chain.as_ref().unwrap()[1..], authorities);
    for store in [
        ".pem",
        ".p12",
        "-openssl.p12",
        "-legacy.p12",
        ".jks|ssl.key.password=key-secret",
        "-encrypted.pem|ssl.key.password=key-secret",
    ] {
        let keys =
            format!("ssl.keystore.password=changeit|ssl.keystore.location=@test-client{store}");
        assert_eq!(read(&keys), chain, "{store}");
    }
    for store in ["test-trust.jks", "test-trust.p12"] {
        assert_eq!(trusted(store), authorities);
    }
    let mixed = ["test-other-ca.pem", "test-ca.pem", "test-client.pem"]
        .map(|name| fs::read_to_string(security_fixture(name)).unwrap())
        .concat();
    assert_eq!(
        read(&format!("ssl.key.pem={mixed}|ssl.certificate.pem={mixed}")),
        chain
    );
}

#[test]
fn a_folder_of_cas_needs_the_names_of_openssl() {
    let folder = tempfile::tempdir().unwrap();
    let add =
        |fixture, name| fs::copy(security_fixture(fixture), folder.path().join(name)).unwrap();
    let keys = format!(
        "security.protocol=SSL|ssl.ca.location={}",
        folder.path().display()
    );
    add("test-other-ca.pem", "other.pem");
    assert_errors(&keys, &[" => openssl rehash"]);
    add("test-ca.pem", "5ed36f99.0");
    load(&keys).unwrap();
    assert_eq!(read_folder(folder.path()).unwrap().trusted.len(), 1);
}

#[test]
fn probe_selects_the_cas_of_the_system() {
    let properties = Properties::select(&pairs("ssl.ca.location=probe").collect()).unwrap();
    assert_eq!(properties.get("ssl.truststore.location"), None);
    assert_errors(
        "",
        &["ssl.ca.location=probe => set security.protocol to SSL"],
    );
    assert_errors(TLS, &["ssl.ca.location=probe => cannot be combined"]);
}

#[test]
fn kerberos_keys_of_librdkafka_name_their_jaas_line() {
    assert_errors(
        "security.protocol=SASL_PLAINTEXT|sasl.kerberos.principal=a",
        &[
            "sasl.kerberos.keytab=/k => Krb5LoginModule required useKeyTab=true keyTab=\"/k\" principal=\"a\";",
            "sasl.mechanisms=GSSAPI => Krb5LoginModule required useTicketCache=true principal=\"a\";",
        ],
    );
}

#[test]
fn zookeeper_reads_a_password_from_a_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "changeit\n").unwrap();
    let (store, path) = ("zookeeper.ssl.keyStore", file.path().display());
    let keys = format!("{store}.location=@test-client.p12|{store}.passwordPath={path}");
    let credentials = load(&format!(
        "{ZOOKEEPER_TLS}|zookeeper.client.secure=true|{keys}"
    ))
    .unwrap();
    assert!(credentials.zookeeper.has_certificate());
}

#[test]
fn unreadable_stores_name_the_key_or_a_command() {
    assert_errors(
        &format!("{TLS}|ssl.keystore.password=hunter2"),
        &[
            "ssl.keystore.location=@test-client.p12 => set ssl.keystore.password",
            "ssl.keystore.location=@test-client.jks => set ssl.keystore.password",
            "ssl.keystore.location=@test-client.jks|ssl.keystore.password=changeit => ssl.key.password",
            "ssl.keystore.location=@test-client-encrypted.pem => set ssl.key.password",
            "ssl.keystore.location=@test-client-legacy.p12 => set ssl.keystore.password",
            "ssl.keystore.location=@stores/test-rc4.p12|ssl.keystore.password=changeit => RC4, which is not supported; convert it with `openssl pkcs12 -legacy -in ",
            "ssl.keystore.location=@stores/test-md5-des.pem => MD5 and DES, which is not supported; convert it with `openssl pkcs8",
            "ssl.keystore.location=@stores/test-short.pem => use RSA with 2048 bits",
            "ssl.truststore.location=@stores/test-trust.jceks => JCEKS, which is not supported; convert it with `keytool",
            "ssl.keystore.location=@test-ca.pem => no private key",
            "ssl.keystore.location=@alice.json => not valid PEM",
            "ssl.keystore.location=@alice.json => a key in DER with `openssl pkey -inform der -in ",
            "ssl.keystore.location=@missing => cannot read",
            "ssl.key.location=@test-client.pem|ssl.certificate.location=@test-ca.pem => no certificate",
        ],
    );
}

#[test]
fn the_command_for_a_trust_store_suits_its_format() {
    use crate::security::key_store::StoreError;

    let advice = |error: StoreError| error.describe("store", "ssl.truststore.password");
    let pkcs12 = "`openssl pkcs12 -legacy -in store -nokeys -out ca.pem`";
    assert!(advice(StoreError::StoreCipher("RC4")).contains(pkcs12));
    let pkcs7 = "`openssl pkcs7 -inform der -print_certs -in store -out ca.pem`";
    assert!(advice(StoreError::Malformed).contains(pkcs7));
}

#[test]
fn a_pkcs12_store_needs_few_safes_and_should_have_a_mac() {
    let der = |tag, body: &[u8]| [&[tag, 0x81, body.len().try_into().unwrap()], body].concat();
    let data = |items: &[u8]| {
        let kind = der(6, b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01");
        der(
            0x30,
            &[kind, der(0xa0, &der(4, &der(0x30, items)))].concat(),
        )
    };
    for (safes, is_valid) in [(8, true), (9, false)] {
        let store = der(
            0x30,
            &[der(2, &[3]), data(&data(&[]).repeat(safes))].concat(),
        );
        for password in [None, Some("changeit")] {
            let is_unverified = StoreFormat::read(&store, password).map(|it| it.is_unverified);
            assert_eq!(is_unverified.ok(), is_valid.then_some(password.is_some()));
        }
    }
}

proptest! {
    #[test]
    fn damaged_stores_cause_no_panic(
        suffix in select(&[".jks", "-openssl.p12", ".pem", "-encrypted.pem"][..]),
        changes in prop::collection::vec(any::<(Index, u8)>(), 0..12),
        end in any::<Option<Index>>(),
    ) {
        let mut bytes = fs::read(security_fixture(&format!("test-client{suffix}"))).unwrap();
        damage(&mut bytes, changes, end);
        let password = suffix.ends_with("p12").then_some("changeit");
        if let Ok(store) = StoreFormat::read(&bytes, password) {
            let _ = ClientKeys::new(&store, password.unwrap_or("key-secret"));
        }
    }

    #[test]
    fn damaged_jaas_lines_cause_no_panic(
        line in damaged(r#"PlainLoginModule required /* c */ username="a\"b" password='c'; // d"#),
    ) {
        let builder = ConsumerConfig::builder().zookeeper_connect("h").group_id("g");
        let _ = builder.properties(pairs(SASL)).set("sasl.jaas.config", line).build();
    }

    #[test]
    fn damaged_scram_messages_cause_no_panic(challenge in damaged(CHALLENGE), last in "[ev]=.*") {
        if let Ok(proof) = client(&pencil(), ScramHash::Sha256).respond(&challenge) {
            prop_assert!(proof.verify(&last).is_err());
        }
    }
}

/// The first three lines are from Kafka's documentation.
#[test]
fn valid_jaas_lines_yield_their_account() {
    let package = "org.apache.kafka.common.security";
    let options = r#"required username="alice" password="alice-secret""#;
    for (mechanism, line, password) in [
        (
            "PLAIN",
            format!("{package}.plain.PlainLoginModule {options};"),
            "alice-secret",
        ),
        (
            "SCRAM-SHA-256",
            format!("{package}.scram.ScramLoginModule {options};"),
            "alice-secret",
        ),
        (
            "SCRAM-SHA-512",
            format!("{package}.scram.ScramLoginModule {options} tokenauth=\"true\";"),
            "alice-secret",
        ),
        (
            "PLAIN",
            "/* ; */ ScramLoginModule OPTIONAL // ;\n username = alice password=12;;".into(),
            "12",
        ),
        (
            "PLAIN",
            r#"PlainLoginModule required username='alice' password="\"\\\t;//}";"#.into(),
            "\"\\\t;//}",
        ),
    ] {
        println!("mechanism {mechanism:?}, line {line:?}");
        let credentials = load(&format!(
            "{SASL}|sasl.mechanism={mechanism}|sasl.jaas.config={line}"
        ))
        .unwrap();
        let Some(Login::Password(login)) = &credentials.login else {
            panic!("{line}");
        };
        assert_eq!(
            (login.user.as_str(), login.password.expose()),
            ("alice", password)
        );
        let first = client(login, ScramHash::Sha256).first_message();
        assert_eq!(
            first.ends_with(",tokenauth=true"),
            line.contains("tokenauth")
        );
    }
    let credentials = load("java.security.auth.login.config=@consumer.jaas").unwrap();
    assert_eq!(credentials.zookeeper.identity().unwrap(), "sasl:consumer");
}

#[test]
fn a_syntax_error_in_a_jaas_file_names_its_line() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let key = format!("java.security.auth.login.config={}", file.path().display());
    // Each `|` is a line end.
    for row in [
        "|# hunter2|Client { M required; }; => line 2: a comment must start with //",
        "Client {| # hunter2|M required; }; => line 2: a comment must start with //",
        "Client {|M required|# hunter2|a=b; }; => line 3: a comment must start with //",
        "Client {|M required;||# hunter2|}; => line 4: a comment must start with //",
        "A { M required; };|hunter2|Client { M required; }; => line 2: expected sections",
        "|Client {|M required a=hunter2;| => line 2: expected sections",
        "Client {|M required a=hunter2;|}| => line 3: expected sections",
        "Client {|M a=hunter2; }; => line 2: expected the class",
        "Client {|M required|a=hunter2#b; }; => line 3: expected options",
        "Client {|M required|a=hunter2|}; => line 3: expected `;`",
        "Client {|M required;|N required; }; => line 3: expected exactly one",
        "Client {|M required|a=\"hunter2 => line 3: a quote is not closed",
        "Client {|M required|a=\"${hunter2}\"; }; => line 3: an option contains",
    ] {
        let (text, expected) = row.split_once(" => ").unwrap();
        fs::write(&file, text.replace('|', "\r\n")).unwrap();
        println!("{text}");
        assert_errors("", &[&format!("{key} => {expected}")]);
    }
}

#[test]
fn invalid_jaas_lines_name_the_cause() {
    for row in [
        " => class of a login module",
        "PlainLoginModule password=hunter2; => followed by `required`",
        "PlainLoginModule required password=hunter2 => expected `;`",
        "PlainLoginModule required password=\"hunter2; => quote is not closed",
        "PlainLoginModule required password hunter2; => name=\"value\"",
        "PlainLoginModule required password=hunter2; => username is missing",
        "PlainLoginModule required; ScramLoginModule required; => exactly one",
        "LdapLoginModule required; => LdapLoginModule is the wrong module; sasl.mechanism PLAIN",
        "com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true; => wrong module",
        "OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=\"alice\"; => wrong module",
    ] {
        assert_errors(SASL, &[&format!("sasl.jaas.config={row}")]);
    }
}

#[test]
fn an_alias_conflicts_only_with_another_value() {
    let base = format!("{SASL}|sasl.username=a|sasl.password=b");
    for keys in [
        "sasl.mechanisms=PLAIN ",
        "sasl.mechanisms=PLAIN|sasl.mechanism=PLAIN\t",
    ] {
        assert!(load(&format!("{base}|{keys}")).is_ok(), "{keys}");
    }
    assert_errors(
        &base,
        &["sasl.mechanisms=SCRAM-SHA-256 => cannot be combined"],
    );
}

#[test]
fn reloading_an_empty_jaas_file_keeps_the_zookeeper_login() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(
        &file,
        "Client { DigestLoginModule required username=a password=b; };",
    )
    .unwrap();
    let properties =
        pairs("zookeeper.connect=h|sasl.mechanism=PLAIN|sasl.username=a|sasl.password=b")
            .chain([(keys::JAAS_FILE.into(), file.path().display().to_string())]);
    let security = Security::new(
        SecurityProtocol::SaslPlaintext,
        &properties.collect(),
        None,
        PipeCache::default(),
    )
    .unwrap();
    fs::write(&file, "").unwrap();
    security.reload();
    assert_eq!(
        security.credentials().zookeeper.identity().unwrap(),
        "sasl:a"
    );
}

/// The example of RFC 7677, and the same login with SHA-512.
#[test]
fn scram_matches_the_test_vectors() {
    for (hash, expected, signature) in [
        (
            ScramHash::Sha256,
            "p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
            "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        ),
        (
            ScramHash::Sha512,
            "p=gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==",
            "v=ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw==",
        ),
    ] {
        println!("hash {hash:?}");
        let proof = client(&pencil(), hash).respond(CHALLENGE).unwrap();
        assert!(proof.message.ends_with(expected));
        proof.verify(signature).unwrap();
        for wrong in ["", "v=", "e=other-error", &signature.replace('R', "S")] {
            proof.verify(wrong).unwrap_err();
        }
    }
}

#[test]
fn a_scram_login_fails_without_the_signature_of_the_broker() {
    for last in ["", "v=", "e=other-error"] {
        println!("last message {last:?}");
        let login = pencil();
        let mut exchange = login.start().unwrap();
        let first = exchange.step(b"").unwrap().unwrap();
        let (_, nonce) = str::from_utf8(&first).unwrap().split_once(",r=").unwrap();
        exchange
            .step(CHALLENGE.replace(NONCE, nonce).as_bytes())
            .unwrap();
        exchange.step(last.as_bytes()).unwrap_err();
    }
}

#[test]
fn scram_rejects_a_hostile_challenge() {
    for (part, replacement, expected) in [
        ("rOpr", "xOpr", "nonce"),
        ("%", ",x=", "nonce"),
        ("4096", "4095", "4095 iterations"),
        ("4096", "1000001", "1000001 iterations"),
        ("s=W", "s=!", "salt"),
    ] {
        println!("part {part:?}, replacement {replacement:?}");
        let error = client(&pencil(), ScramHash::Sha256)
            .respond(&CHALLENGE.replace(part, replacement))
            .err()
            .unwrap();
        assert!(error.contains(expected), "{error}");
    }
}

/// Replaces some of `items`, and cuts them at `end`.
fn damage<T>(items: &mut Vec<T>, changes: Vec<(Index, T)>, end: Option<Index>) {
    for (place, item) in changes {
        *place.get_mut(items) = item;
    }
    items.truncate(end.map_or(usize::MAX, |end| end.index(items.len())));
}

fn damaged(text: &'static str) -> impl Strategy<Value = String> {
    let changes = prop::collection::vec(any::<(Index, char)>(), 0..4);
    (changes, any::<Option<Index>>()).prop_map(|(changes, end)| {
        let mut characters = text.chars().collect();
        damage(&mut characters, changes, end);
        String::from_iter(characters)
    })
}

fn pencil() -> PasswordLogin {
    PasswordLogin {
        mechanism: Mechanism::Scram(ScramHash::Sha256),
        user: "user".into(),
        password: Secret::new("pencil"),
        is_token: false,
    }
}

fn client(login: &PasswordLogin, hash: ScramHash) -> ScramClient<'_> {
    ScramClient {
        hash,
        user: &login.user,
        password: &login.password,
        is_token: login.is_token,
        nonce: NONCE.into(),
    }
}

/// Parses `key=value|key=value`, where `@` is the folder of the fixtures.
fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    text.split('|')
        .filter_map(|pair| pair.split_once('='))
        .map(|(key, value)| (key.into(), value.replace('@', &security_fixture(""))))
}

fn load(text: &str) -> Result<std::sync::Arc<Credentials>, crate::Error> {
    let builder = ConsumerConfig::builder()
        .zookeeper_connect("h")
        .group_id("g");
    Ok(builder
        .properties(pairs(text))
        .build()?
        .security()
        .credentials())
}

/// Checks rows of the form `properties => part of the error`.
fn assert_errors(base: &str, rows: &[&str]) {
    for row in rows {
        let (text, expected) = row.split_once(" => ").unwrap();
        let error = load(&format!("{base}|{text}")).err().expect(row).chain();
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{row}: {error}"
        );
    }
}
