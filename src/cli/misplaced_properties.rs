//! Refuses a property in the wrong place of the command line.
//!
//! In `--property client.id=a sasl.password=x`, the second property lacks its option. Clap would quote it in an error,
//! or take it for the name of a group. So this check runs before clap, and names only the position of an argument.

use std::ffi::OsString;

use clap::Error;
use clap::error::ErrorKind;
use kafka_zk_consumer::for_kzc::is_joined;

use crate::cli::commands::consume::console_options::property_or_print_key;

/// Fails for the first argument that has a misplaced or malformed property. The first word is the program.
pub(super) fn check_properties(words: &[OsString]) -> Result<(), Error> {
    let words = words.iter().map(|it| it.to_string_lossy()).enumerate();
    // The words after `--` are exact names, or belong to another program.
    let mut words = words.skip(1).take_while(|(_, word)| word != "--");
    while let Some((position, word)) = words.next() {
        let (option, attached) = match word.split_once('=') {
            Some((option, value)) => (option, Some(value)),
            None => (&*word, None),
        };
        let takes_property = option.starts_with("--") && option.ends_with("-property");
        // A header can have any name. Clap refuses kcat's `-X` before it reads the value, with a better tip than ours.
        let takes_any_pair = matches!(option, "--header" | "-X");
        if !takes_property && !takes_any_pair {
            if is_joined("", &word) {
                return Err(refusal(
                    position,
                    "it contains a property without its option",
                ));
            }
            continue;
        }
        let value = match attached {
            Some(value) => Some((position, value.into())),
            None => words.next(),
        };
        if takes_property && let Some((position, value)) = value {
            check_property(&value).map_err(|reason| refusal(position, &reason))?;
        }
    }
    Ok(())
}

fn check_property(text: &str) -> Result<(), String> {
    let (key, value) = property_or_print_key(text)?;
    // A file accepts `sasl.password:x`. Here, the password would be a part of the key, up to any `=` in it.
    if key.contains([':', ' ', '\t']) {
        return Err("`=` is missing after the key".into());
    }
    if is_joined(&key, &value) {
        return Err("the value contains another property".into());
    }
    Ok(())
}

fn refusal(position: usize, reason: &str) -> Error {
    let text = format!(
        "argument {position} after `kzc` is invalid: {reason}; repeat the option for each property, as in --property KEY=VALUE\n"
    );
    Error::raw(ErrorKind::InvalidValue, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the arguments in `line`, which `|` separates.
    fn check(line: &str) -> Result<(), String> {
        let words = ["kzc"].into_iter().chain(line.split('|'));
        check_properties(&Vec::from_iter(words.map(OsString::from))).map_err(|it| it.to_string())
    }

    #[test]
    fn a_slip_is_refused_by_its_position_without_its_text() {
        let (stray, joined) = ("without its option", "contains another property");
        for (line, position, reason) in [
            ("topics|sasl.password=hunter2", 2, stray),
            ("top|--property|client.id=a|sasl.password=hunter2", 4, stray),
            ("top|--property=client.id=a|security.protocol=SSL", 3, stray),
            (
                "top|--config|sasl.username=a\nsasl.password=hunter2",
                3,
                stray,
            ),
            ("top|--group=sasl.password=hunter2", 2, stray),
            ("top|-Dsasl.password=hunter2", 2, stray),
            ("produce|--header|a=b|sasl.password=hunter2", 4, stray),
            ("top|--property|group.id=a sasl.password=hunter2", 3, joined),
            (
                "top|--property=client.id=a,security.protocol=SSL",
                2,
                joined,
            ),
            (
                "consume|--formatter-property|key.separator=: sasl.password=hunter2",
                3,
                joined,
            ),
            (
                "consume|--property|print.key=true security.protocol=SSL",
                3,
                joined,
            ),
            ("top|--property|sasl.password:hunter2", 3, "`=` is missing"),
            ("top|--property|sasl.password:hunter2==", 3, "after the key"),
            ("top|--property|sasl.password hunter2=", 3, "after the key"),
            ("top|--property|sasl.password|hunter2", 3, "`=` is missing"),
            (
                "consume|--property|print.key sasl.password:hunter2",
                3,
                "after the key",
            ),
            (
                "produce|--producer-property|=hunter2",
                3,
                "the key is missing",
            ),
        ] {
            let error = check(line).expect_err(line);
            assert!(
                error.contains(&format!("argument {position} ")),
                "{line}: {error}"
            );
            assert!(
                error.contains(reason) && !error.contains("hunter2"),
                "{line}: {error}"
            );
        }
    }

    #[test]
    fn a_right_command_line_passes() {
        for line in [
            "top|--property|sasl.password=a group.id=b",
            "top|--property|sasl.jaas.config=Module required username=a password=b;",
            "top|--property|sasl.oauthbearer.token.endpoint.url=https://h/?client_secret=a",
            "top|--property| client.id = a",
            "top|--config|/tests/group.id=a/consumer.properties",
            "top|--group|password",
            "top|--group=my-property|--topic|orders",
            "groups|describe|--property|sasl.password=a|billing",
            "groups|delete|--|sasl.password=a",
            "consume|--property|print.key|--property|key.separator==",
            "produce|--header|password=a|--header=client.id=b",
            "drill|--|program|--property|a|group.id=b",
            // Clap has the better error for these.
            "top|--property",
            "consume|-X|security.protocol=SSL",
        ] {
            assert_eq!(check(line), Ok(()), "{line}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn an_argument_that_is_not_utf_8_is_checked_too() {
        use std::os::unix::ffi::OsStringExt;
        let check =
            |word: &[u8]| check_properties(&["kzc".into(), OsString::from_vec(word.into())]);
        check(b"caf\xe9").unwrap();
        check(b"caf\xe9 sasl.password=\xff").unwrap_err();
    }
}
