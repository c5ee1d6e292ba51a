//! Tests of the settings for Kerberos. The tests on real servers cover the logins.

use crate::config::ConsumerConfig;
use crate::error::Error;

const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule required";

#[test]
#[cfg(not(feature = "kerberos"))]
fn each_way_to_select_kerberos_names_the_missing_feature() {
    for text in [
        "security.protocol=SASL_SSL|ssl.ca.location=@test-ca.pem|sasl.mechanism=GSSAPI",
        "security.protocol=SASL_PLAINTEXT|sasl.jaas.config=# useTicketCache=true;",
        "zookeeper.sasl.jaas.config=# useKeyTab=true;",
    ] {
        let error = build(text).unwrap_err().to_string();
        assert!(error.contains("feature `kerberos`"), "{error}");
    }
}

#[cfg(feature = "kerberos")]
mod with_the_feature {
    use super::*;
    use crate::security::kerberos::environment::missing_variables;
    use crate::security::kerberos::login::TicketSource::{Cache, Keytab};
    use crate::security::{Login, Mechanism};
    use crate::support::security_fixture;

    const BROKER: &str = "security.protocol=SASL_PLAINTEXT|sasl.jaas.config=#";

    #[test]
    fn the_module_selects_gssapi_and_names_the_services() {
        let text = format!(
            "{BROKER} useTicketCache=true serviceName=broker principal=alice;|\
             zookeeper.sasl.jaas.config=# useTicketCache=true serviceName=x;|zookeeper.sasl.client.username=zk"
        );
        let credentials = build(&text).unwrap().security().credentials();
        let Some(login @ Login::Kerberos(broker)) = &credentials.login else {
            panic!("another login");
        };
        assert_eq!(login.mechanism(), Mechanism::Gssapi);
        assert_eq!((broker.user(), &*broker.service), ("alice", "broker"));
        assert_eq!(
            credentials.zookeeper.kerberos.as_ref().unwrap().service,
            "zk"
        );
    }

    #[test]
    fn invalid_options_are_errors_with_advice() {
        for row in [
            "principal=alice; => set useKeyTab=true",
            "useKeyTab=true keyTab='@missing'; => cannot read the keyTab",
            "useKeyTab=true keyTab='@'; => a keytab that this user can read",
            "useTicketCache=true serviceName=a;|sasl.kerberos.service.name=b => remove one",
            "useTicketCache=true serviceName='kafka/h'; => remove host and realm",
            "useTicketCache=true;|java.security.krb5.conf=@missing => cannot read",
            "useTicketCache=true;|sasl.mechanism=PLAIN => is the wrong module",
            "useTicketCache=true;|sasl.username=a|sasl.password=hunter2 => cannot be combined",
            ";|sasl.mechanism=GSSAPI|sasl.jaas.config=PlainLoginModule required password=hunter2; => needs Krb5",
            "useTicketCache=true;|zookeeper.sasl.jaas.config=# useKeyTab=true; => one Kerberos identity",
            "useKeyTab=true keyTab='@kafka.jaas';|\
             zookeeper.sasl.jaas.config=# useKeyTab=true keyTab='@broker.jaas'; => one Kerberos identity",
            "useKeyTab=true keyTab='@kafka.jaas' principal=a;|\
             zookeeper.sasl.jaas.config=# useKeyTab=true keyTab='@kafka.jaas' principal=b; => one Kerberos identity",
        ] {
            let (text, expected) = row.split_once(" => ").unwrap();
            let error = build(&format!("{BROKER} {text}")).unwrap_err().to_string();
            assert!(
                error.contains(expected) && !error.contains("hunter2"),
                "{row}: {error}"
            );
        }
    }

    #[test]
    fn a_keytab_needs_its_variables_unless_it_is_optional() {
        let both = "useKeyTab=true useTicketCache=true";
        build(&format!("{BROKER} {both} keyTab='@missing';")).unwrap();
        let error = build(&format!("{BROKER} {both} keyTab='file:@kafka.jaas';")).unwrap_err();
        let path = security_fixture("kafka.jaas");
        let expected = format!("KRB5_CLIENT_KTNAME=FILE:{path} KRB5CCNAME=MEMORY:kzc");
        assert!(error.to_string().ends_with(&expected), "{error}");
    }

    #[test]
    fn a_keytab_without_a_principal_needs_a_private_cache() {
        let missing = |cache: &str| {
            missing_variables(&Keytab(Some("keys".into())), false, None, |name| {
                Some(if name == "KRB5CCNAME" { cache } else { "keys" }.into())
            })
        };
        assert_eq!(missing("tickets"), [("KRB5CCNAME", "MEMORY:kzc".into())]);
        assert!(missing("MEMORY:own").is_empty());
    }

    #[test]
    fn only_variables_for_other_files_are_missing() {
        let (path, alias) = (
            security_fixture("kafka.jaas"),
            security_fixture("./kafka.jaas"),
        );
        let names = |source, current: &str| -> Vec<&str> {
            let variables = missing_variables(&source, true, Some(&path), |_| Some(current.into()));
            variables.into_iter().map(|(name, _)| name).collect()
        };
        assert!(names(Keytab(Some(path.clone())), &format!("FILE:{alias}")).is_empty());
        assert_eq!(
            names(Cache(Some(path.clone())), "other"),
            ["KRB5CCNAME", "KRB5_CONFIG"]
        );
        assert_eq!(names(Cache(None), "other"), ["KRB5_CONFIG"]);
    }
}

/// Builds `key=value|key=value`, where `#` is the module and `@` the folder of the fixtures.
fn build(text: &str) -> Result<ConsumerConfig, Error> {
    let text = text
        .replace('#', MODULE)
        .replace('@', &crate::support::security_fixture(""));
    let builder = ConsumerConfig::builder()
        .zookeeper_connect("h")
        .group_id("g");
    builder
        .properties(text.split('|').filter_map(|it| it.split_once('=')))
        .build()
}
