//! Restarts the tool with the environment that Kerberos needs.

use std::env;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use kafka_zk_consumer::{ConsumerConfig, ConsumerConfigBuilder};

use crate::cli::exit_error::ExitError;

/// Builds the configuration, which was read from `file`. Replaces the process if its environment does not fit.
///
/// The caller must not have read standard input or started any work.
pub(crate) fn build_or_restart(
    builder: ConsumerConfigBuilder,
    file: Option<&Path>,
) -> Result<ConsumerConfig, ExitError> {
    let jaas_file = builder.resolve("java.security.auth.login.config");
    let has_pipe = file.is_some_and(is_pipe)
        || matches!(jaas_file, Ok(Some(value)) if is_pipe(jaas_path(&value)));
    builder.build().map_err(|error| match &error {
        // A pipe would be empty at the second start.
        kafka_zk_consumer::Error::KerberosEnvironment { variables, .. }
            if !has_pipe && !are_set(variables) =>
        {
            ExitError::runtime(&error.to_string(), &restart(variables))
        }
        _ => ExitError::usage(&error),
    })
}

/// `/dev/null` is no regular file either, but has the same contents at each read.
fn is_pipe(path: &Path) -> bool {
    path != Path::new("/dev/null") && path.metadata().is_ok_and(|it| !it.is_file())
}

/// Removes the prefixes that Java allows before the path of a JAAS file.
fn jaas_path(value: &str) -> &Path {
    let prefixes = ["=", "file:", "//localhost"].into_iter();
    Path::new(prefixes.fold(value.trim(), str::trim_start_matches))
}

/// A restart that changes nothing would repeat forever.
fn are_set(variables: &[(&str, String)]) -> bool {
    variables
        .iter()
        .all(|(name, value)| env::var(name).is_ok_and(|it| it == *value))
}

/// Returns only after a failure. The process keeps its id, so supervisors and signals still find it.
fn restart(variables: &[(&str, String)]) -> std::io::Error {
    let mut words = env::args_os();
    env::current_exe().map_or_else(
        |error| error,
        |program| {
            Command::new(program)
                .arg0(words.next().unwrap_or_default())
                .args(words)
                .envs(variables.iter().cloned())
                .exec()
        },
    )
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn a_pipe_prevents_the_restart_but_dev_null_does_not() {
        let (reader, _writer) = std::io::pipe().unwrap();
        assert!(is_pipe(Path::new(&format!(
            "/dev/fd/{}",
            reader.as_raw_fd()
        ))));
        assert!(!is_pipe(Path::new("/dev/null")));
    }
}
