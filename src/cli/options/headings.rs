//! Headings in the help of the large commands.
//!
//! Common options have no heading, so clap lists them first. The headings follow in the order of their first option.
//! Each option names its own, because `next_help_heading` also applies to the fields after a flattened struct.

pub(crate) const FILES: &str = "Files";
pub(crate) const JOBS: &str = "Batch jobs";
pub(crate) const OUTPUT: &str = "Output";
pub(crate) const PARTITIONING: &str = "Partitioning";
pub(crate) const POSITION: &str = "Position in the log";
pub(crate) const RESTORE: &str = "Verify and restore";
pub(crate) const SELECTION: &str = "Selection";

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory};

    use crate::cli::arguments::Arguments;

    /// Returns the options in each paragraph of `-h` that lists some.
    fn sections(command: &Command) -> Vec<Vec<String>> {
        let help = command.clone().render_help().to_string();
        // The long name follows the indentation and the column of `-x, `.
        let name = |line: &str| {
            let rest = line.get(6..)?.strip_prefix("--")?;
            rest.split([' ', '.']).next().map(str::to_owned)
        };
        help.split("\n\n")
            .map(|text| text.lines().filter_map(name).collect::<Vec<_>>())
            .filter(|names| !names.is_empty())
            .collect()
    }

    #[test]
    fn help_has_short_sections_and_common_options_first() {
        let mut kzc = Arguments::command();
        kzc.build();
        let mut commands = vec![&kzc];
        while let Some(command) = commands.pop() {
            for names in sections(command) {
                assert!(names.len() <= 12, "{}: {names:?}", command.get_name());
            }
            commands.extend(command.get_subcommands());
        }
        let consume = sections(kzc.find_subcommand("consume").unwrap());
        assert_eq!(
            consume.first().unwrap().join(" "),
            "zookeeper bootstrap-server group streams config property topic \
             from-beginning max-messages json verbose help"
        );
        let selection = "whitelist blacklist ranges no-group partition";
        assert_eq!(consume[1].join(" "), selection);
    }
}
