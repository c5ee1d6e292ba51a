//! Does the client accept the same server certificates as Java's?

mod clients;
mod encoding;

use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256};

use clients::{Setup, java_results, own_results};
use encoding::{Bytes, Holder, UTF8, extension, name, sequence, value};

/// Values of one property, each with a label. An empty value omits an extension.
type Choices = Vec<(&'static str, Bytes)>;

#[test]
#[ignore = "for tests/run.sh --all-brokers"]
fn generated_certificates_get_the_verdict_of_java() {
    let keys = [(); 3].map(|()| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap());
    let [root_key, middle_key, server_key] = &keys;
    let root = Holder(name(UTF8, &[&["root"]]), root_key);
    let middle = Holder(name(UTF8, &[&["middle"]]), middle_key);
    let server = Holder(name(UTF8, &[&["localhost"]]), server_key);
    let mut setups = Vec::new();
    for generate in [with_each_issuer, with_each_usage, with_each_name] {
        setups.extend(generate(&root, &middle, &server));
    }
    let folder = tempfile::tempdir().unwrap();
    let java = java_results(&setups, server_key, folder.path());
    assert_eq!(java.len(), setups.len(), "{java:?}");
    let own = own_results(&setups, server_key);
    let accepted = java.iter().filter(|it| *it == "ok").count();
    assert!((100..setups.len() - 100).contains(&accepted), "{java:?}");
    let mut differences = Vec::new();
    for ((setup, java), is_accepted) in setups.iter().zip(java).zip(own) {
        // rustls reads a path length of 8 bits, except in the trust store.
        let is_unsupported = setup.label.starts_with("sent, CA with length 1000");
        if is_accepted != (java == "ok" && !is_unsupported) {
            differences.push(format!("{}: {is_accepted}, Java: {java}", setup.label));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Varies the extensions of the issuer, which is in the trust store or sent by the server.
fn with_each_issuer(root: &Holder<'_>, middle: &Holder<'_>, server: &Holder<'_>) -> Vec<Setup> {
    let constraints = vec![
        ("no constraints", vec![]),
        ("CA", authority()),
        ("no CA", basic_constraints(b"")),
        (
            "CA with length 1000",
            basic_constraints(b"\x01\x01\xff\x02\x02\x03\xe8"),
        ),
        (
            "CA with length -1",
            basic_constraints(b"\x01\x01\xff\x02\x01\xff"),
        ),
        ("only length 1000", basic_constraints(b"\x02\x02\x03\xe8")),
    ];
    let mut setups = Vec::new();
    for (label, [constraints, usage, private]) in combinations([constraints, usages(), privates()])
    {
        let issuer = root.issue(middle, &[&constraints, &usage, &private]);
        let own = middle.issue(server, &[&dns_name("localhost")]);
        for (place, chain, trusted) in [
            ("trusted", vec![own.clone()], issuer.clone()),
            ("sent", vec![own, issuer], root.issue(root, &[&authority()])),
        ] {
            setups.push(setup(format!("{place}, {label}"), chain, trusted));
        }
    }
    setups
}

/// Varies the extensions of the server, whose certificate or root is in the trust store.
fn with_each_usage(root: &Holder<'_>, _: &Holder<'_>, server: &Holder<'_>) -> Vec<Setup> {
    let netscape = |bits| extension(b"\x60\x86\x48\x01\x86\xf8\x42\x01\x01", false, bits);
    let types = vec![
        ("no type", vec![]),
        ("type client", netscape(b"\x03\x02\x07\x80")),
        ("type client and server", netscape(b"\x03\x02\x06\xc0")),
    ];
    let names = vec![("common name", vec![]), ("DNS name", dns_name("localhost"))];
    let mut setups = Vec::new();
    for (label, extensions) in combinations([names, types, usages(), privates()]) {
        let own = root.issue(server, &extensions.each_ref());
        for (place, trusted) in [
            ("issued", root.issue(root, &[&authority()])),
            ("pinned", own.clone()),
        ] {
            setups.push(setup(
                format!("{place}, {label}"),
                vec![own.clone()],
                trusted,
            ));
        }
    }
    setups
}

/// Varies the names of the server, the constraints on them, and whether the client checks them.
fn with_each_name(root: &Holder<'_>, middle: &Holder<'_>, server: &Holder<'_>) -> Vec<Setup> {
    let subjects = vec![
        ("localhost", server.0.clone()),
        ("eve+localhost", name(UTF8, &[&["eve", "localhost"]])),
        (
            "localhost+other.example",
            name(UTF8, &[&["localhost", "other.example"]]),
        ),
        ("eve/localhost", name(UTF8, &[&["eve"], &["localhost"]])),
        ("localhost/eve", name(UTF8, &[&["localhost"], &["eve"]])),
        ("printable", name(0x13, &[&["localhost"]])),
        ("wildcard", name(UTF8, &[&["*.example.test"]])),
    ];
    let names = vec![
        ("no other name", vec![]),
        ("other DNS name", dns_name("other.test")),
        ("IP address", alternative_name(0x87, &[10, 0, 0, 1])),
    ];
    let permitted = value(0xa0, &sequence(&[value(0x82, b"other.test")]));
    let constraints = vec![
        ("any name", vec![]),
        (
            "only other.test",
            extension(b"\x55\x1d\x1e", true, &sequence(&[permitted])),
        ),
    ];
    let mut setups = Vec::new();
    for (label, [subject, names, constraints]) in combinations([subjects, names, constraints]) {
        let chain = vec![
            middle.issue(&Holder(subject, server.1), &[&names]),
            root.issue(middle, &[&authority(), &constraints]),
        ];
        let anchor = root.issue(root, &[&authority()]);
        for (algorithm, place, trusted) in [
            ("https", "sent", &anchor),
            ("", "sent", &anchor),
            ("", "trusted", &chain[1]),
        ] {
            let label = format!("algorithm `{algorithm}`, {place}, {label}");
            let setup = setup(label, chain.clone(), trusted.clone());
            setups.push(Setup { algorithm, ..setup });
        }
    }
    setups
}

fn usages() -> Choices {
    let usage = |is_critical, bits: &[u8]| extension(b"\x55\x1d\x0f", is_critical, bits);
    vec![
        ("no usage", vec![]),
        ("digitalSignature", usage(true, b"\x03\x02\x07\x80")),
        ("keyCertSign", usage(false, b"\x03\x02\x02\x04")),
        ("both usages, padded", usage(true, b"\x03\x03\x00\x84\x00")),
        ("usage of a wrong type", usage(false, b"\x05\x00")),
    ]
}

fn privates() -> Choices {
    // `2.25.<UUID>`
    let id = [&[0x69, 0x83][..], &[0xf0; 17], &[0x76]].concat();
    vec![
        ("nothing else", vec![]),
        (
            "private extension",
            extension(&id, false, &value(UTF8, b"team")),
        ),
    ]
}

/// Returns each way to choose one value of each property.
fn combinations<const N: usize>(properties: [Choices; N]) -> Vec<(String, [Bytes; N])> {
    let count = properties.iter().map(Vec::len).product();
    let combination = |mut number: usize| {
        let chosen = properties.each_ref().map(|choices| {
            let choice = &choices[number % choices.len()];
            number /= choices.len();
            choice
        });
        (
            chosen.map(|it| it.0).join(", "),
            chosen.map(|it| it.1.clone()),
        )
    };
    (0..count).map(combination).collect()
}

fn setup(label: String, chain: Vec<Bytes>, trusted: Bytes) -> Setup {
    Setup {
        label,
        chain,
        trusted,
        algorithm: "https",
    }
}

fn authority() -> Bytes {
    basic_constraints(b"\x01\x01\xff")
}

fn basic_constraints(fields: &[u8]) -> Bytes {
    extension(b"\x55\x1d\x13", true, &value(0x30, fields))
}

fn dns_name(host: &str) -> Bytes {
    alternative_name(0x82, host.as_bytes())
}

fn alternative_name(tag: u8, name: &[u8]) -> Bytes {
    extension(b"\x55\x1d\x11", false, &sequence(&[value(tag, name)]))
}
