//! Accepts the names of groups in the form that `kzc groups list` prints.

use kafka_zk_consumer::quoting::encode_name;
use kafka_zk_consumer::{ConsumerConfig, Error, GroupAdmin};

/// Replaces each listed form, such as `a%20b`, by the name of its group, unless a group has exactly that name.
pub(crate) fn exact_names(
    config: &ConsumerConfig,
    mut names: Vec<String>,
) -> Result<Vec<String>, Error> {
    if !names.iter().any(|it| it.contains('%')) {
        return Ok(names);
    }
    let admin = GroupAdmin::connect(config)?;
    let (groups, failures) = admin.reachable_groups()?;
    // An unreachable coordinator may have the exact name, and a deletion must not hit another group.
    let is_unused = |name: &str| {
        failures.is_empty() || matches!(admin.describe(name), Err(Error::UnknownGroup { .. }))
    };
    for name in names.iter_mut().filter(|it| !groups.contains(it)) {
        if let Some(exact) = groups.iter().find(|it| encode_name(it) == *name)
            && is_unused(name)
        {
            name.clone_from(exact);
        }
    }
    Ok(names)
}
