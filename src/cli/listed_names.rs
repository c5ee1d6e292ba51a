//! Accepts the names of groups in the form that `kzc groups list` prints.

use kafka_zk_consumer::admin::GroupAdmin;
use kafka_zk_consumer::quoting::encode_name;
use kafka_zk_consumer::{ConsumerConfig, Error};

use crate::cli::warning_kind::{WarningKind, warning};

/// Replaces each listed form, such as `a%20b`, by the name of its group, unless a group has exactly that name.
pub(crate) fn exact_names(
    config: &ConsumerConfig,
    mut names: Vec<String>,
) -> Result<Vec<String>, Error> {
    if !names.iter().any(|it| has_escape(it)) {
        return Ok(names);
    }
    let admin = GroupAdmin::connect(config)?;
    let (groups, mut failures) = match admin.reachable_groups() {
        Err(error) if !error.is_retriable() => (Vec::new(), vec![error]),
        listed => listed?,
    };
    for name in names
        .iter_mut()
        .filter(|it| has_escape(it) && !groups.contains(it))
    {
        // An unreachable coordinator may have the exact name, and a deletion must not hit another group.
        if !failures.is_empty() {
            match admin.describe(name) {
                Err(Error::UnknownGroup { .. }) => {}
                Err(error) if error.is_retriable() => return Err(error),
                _ => continue,
            }
        }
        if let Some(exact) = groups.iter().find(|it| encode_name(it) == *name) {
            name.clone_from(exact);
        } else if let Some(error) = failures.extract_if(.., |it| it.is_retriable()).next() {
            // The command would create a second group beside one that is missing in the list.
            return Err(error);
        } else if let Some(error) = failures.first() {
            warning!(
                WarningKind::Setting,
                "group {name} is taken as an exact name: {}",
                error.chain()
            );
        }
    }
    Ok(names)
}

fn has_escape(name: &str) -> bool {
    name.as_bytes()
        .windows(3)
        .any(|it| matches!(it, [b'%', digits @ ..] if digits.iter().all(u8::is_ascii_hexdigit)))
}
