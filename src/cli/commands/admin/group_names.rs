//! The names of groups on a command line, and whether one of them may be a stray word.
//!
//! In `reset-offsets billing --by-duration 1h 30m`, clap takes `30m` for a second group. Only its place shows the slip.
//! Clap's derive drops the places, so this file implements its traits by hand.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, Error, FromArgMatches};

/// The id of the argument `GROUP`.
pub(super) const POSITIONAL: &str = "positional";

/// The id of the option `--group`.
pub(super) const OPTION: &str = "group";

#[derive(Debug)]
pub(super) struct GroupNames {
    pub(super) all: Vec<String>,
    /// An option separates two positional names, or the line has both forms of names.
    pub(super) are_scattered: bool,
}

impl FromArgMatches for GroupNames {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let names = |id| matches.get_many::<String>(id).into_iter().flatten();
        let places = Vec::from_iter(matches.indices_of(POSITIONAL).into_iter().flatten());
        let has_gap = places.array_windows().any(|[a, b]| a + 1 != *b);
        let has_both_forms = !places.is_empty() && matches.contains_id(OPTION);
        Ok(Self {
            all: names(POSITIONAL).chain(names(OPTION)).cloned().collect(),
            are_scattered: has_gap || has_both_forms,
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for GroupNames {
    fn augment_args(command: Command) -> Command {
        let names = |id| Arg::new(id).value_name("GROUP").action(ArgAction::Append);
        command
            .arg(
                names(POSITIONAL)
                    .num_args(1..)
                    .help("Groups; by default group.id"),
            )
            .arg(names(OPTION).long("group").help("The same as GROUP"))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
