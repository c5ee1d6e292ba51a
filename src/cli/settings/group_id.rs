//! Finds the group that the command line or the file names.

use kafka_zk_consumer::ConsumerConfigBuilder;

use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::settings::builder_values::value;

pub(crate) const GROUP: &str = "group.id";

/// Returns the id that the `groups` of the command line agree on, or else that of the file.
///
/// Each entry is a flag and its value, such as `("--group", "a")`. Unlike in Kafka 1.1.1, the flags override the file,
/// so that a run can use a consumer's login without joining its group.
pub(crate) fn configured_group(
    builder: &ConsumerConfigBuilder,
    groups: &[(String, String)],
) -> Result<Option<String>, ExitError> {
    let Some(((flag, text), others)) = groups.split_first() else {
        return Ok(builder.get(GROUP).map(|it| it.trim().to_owned()));
    };
    // Different texts can name the same group, so compare them with their variables replaced.
    let id =
        |text: &str| value(&builder.clone().group_id(text), GROUP).map(Option::unwrap_or_default);
    for (other_flag, other) in others.iter().filter(|(_, other)| other != text) {
        let (id, other) = (id(text)?, id(other)?);
        if id != other {
            return Err(ExitError::Usage(format!(
                "{flag} is `{}`, but {other_flag} is `{}`",
                printable(&id),
                printable(&other)
            )));
        }
    }
    Ok(Some(text.trim().to_owned()))
}
