//! Formats offsets for export. Rejects a name that would not be read back unchanged.

use kafka_zk_consumer::TopicPartition;
use kafka_zk_consumer::for_kzc::encode_name;

use crate::cli::exit_error::ExitError;
use crate::cli::files::offsets_file::is_znode;

/// Returns lines for `ImportZkOffsets`.
pub(crate) fn format_znodes<'a>(
    offsets: impl Iterator<Item = (&'a str, &'a TopicPartition, i64)>,
) -> Result<String, ExitError> {
    let lines = offsets.map(|(group, partition, offset)| {
        check_printable(group)?;
        Ok(format!("/consumers/{group}/offsets/{partition}:{offset}\n"))
    });
    lines.collect()
}

/// Returns lines for `kafka-consumer-groups --from-file`, which accepts no header.
pub(crate) fn format_csv<'a>(
    offsets: impl Iterator<Item = (&'a str, &'a TopicPartition, i64)>,
    with_groups: bool,
) -> Result<String, ExitError> {
    let failed = |error: &dyn std::error::Error| ExitError::runtime("writing CSV", error);
    let mut writer = csv::Writer::from_writer(Vec::new());
    for (group, partition, offset) in offsets {
        let cells = [
            group,
            partition.topic(),
            &partition.partition().to_string(),
            &offset.to_string(),
        ];
        let cells = cells.into_iter().skip(usize::from(!with_groups));
        cells.clone().try_for_each(check_cell)?;
        writer.write_record(cells).map_err(|error| failed(&error))?;
    }
    let bytes = writer.into_inner().map_err(|error| failed(&error))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Rejects a line break, after which the rest of the name could address another group.
fn check_printable(name: &str) -> Result<(), ExitError> {
    if name.contains(char::is_control) {
        return Err(ExitError::Runtime(format!(
            "cannot export {}: its name has control characters; pass the other groups as GROUP",
            encode_name(name)
        )));
    }
    Ok(())
}

/// Rejects a name that a spreadsheet would evaluate, or that `--from-file` would read as another one.
fn check_cell(name: &str) -> Result<(), ExitError> {
    check_printable(name)?;
    // In many locales a spreadsheet splits at semicolons, so the name `a;=1+1` would yield the cell `=1+1`.
    let parts = name.split(';');
    let mut parts =
        parts.map(|part| part.trim_start_matches(|it: char| it.is_whitespace() || it == '"'));
    let reason = if parts.any(|it| it.starts_with(['=', '+', '-', '@'])) {
        "a spreadsheet would take it for a formula"
    } else if name.starts_with(['#', '"']) || name.trim() != name || is_znode(name) {
        "--from-file would not read the same name"
    } else {
        return Ok(());
    };
    Err(ExitError::Runtime(format!(
        "cannot export {} as CSV: {reason}; use `export-offsets` without --csv, or `describe --json`",
        encode_name(name)
    )))
}
