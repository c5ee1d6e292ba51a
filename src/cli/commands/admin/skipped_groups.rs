//! Collects the groups that a command skips, and reports them after the others.
//!
//! If an ACL denies 2 of 50 groups, a command still handles the other 48. It then names the two, and exits with 1.

use kafka_zk_consumer::Error;
use kafka_zk_consumer::admin::{GroupAdmin, GroupDescription};
use kafka_zk_consumer::for_kzc::encode_name;

use crate::cli::exit_error::ExitError;

/// The most denied groups that the report names.
const MAX_NAMES: usize = 20;

/// The failures of single groups and coordinators.
#[derive(Default)]
pub(super) struct SkippedGroups {
    access: GroupAccess,
    /// All failures except denials.
    failures: Vec<ExitError>,
    /// The encoded name and the error text of each denied group.
    denied: Vec<(String, String)>,
    aborts_all_changes: bool,
    is_transient: bool,
}

/// The kind of a command. It decides which ACLs the report advises for denied groups.
#[derive(Clone, Copy, Default)]
pub(super) enum GroupAccess {
    #[default]
    Describe,
    Reset,
    Delete,
}

impl SkippedGroups {
    pub(super) fn new(access: GroupAccess) -> Self {
        Self {
            access,
            ..Self::default()
        }
    }

    /// Returns the groups of all coordinators that respond.
    pub(super) fn list(&mut self, admin: &GroupAdmin) -> Result<Vec<String>, Error> {
        let (names, failures) = admin.reachable_groups()?;
        for error in failures {
            self.is_transient |= error.is_retriable();
            self.failures
                .push(ExitError::runtime("some groups may be missing", &error));
        }
        Ok(names)
    }

    /// Describes the groups `names`, or all if that list is empty. Skips each group that fails.
    pub(super) fn describe(
        &mut self,
        admin: &GroupAdmin,
        names: &[String],
    ) -> Result<Vec<GroupDescription>, Error> {
        let wanted = match names {
            [] => self.list(admin)?,
            names => names.to_vec(),
        };
        let mut groups = Vec::new();
        for (name, result) in wanted.iter().zip(admin.describe_each(&wanted)?) {
            match result {
                Ok(group) => groups.push(group),
                // A listed group can have been deleted since.
                Err(Error::UnknownGroup { .. }) if names.is_empty() => {}
                Err(error) => self.add(name, &error, ExitError::library(&error)),
            }
        }
        Ok(groups)
    }

    /// Skips `group` because of `error`, which the report shows as `failure`.
    pub(super) fn add(&mut self, group: &str, error: &Error, failure: ExitError) {
        use Error::{GroupRunning, InvalidArgument, UnknownGroup, UnknownTopic};
        self.aborts_all_changes |= matches!(
            error,
            GroupRunning { .. }
                | InvalidArgument { .. }
                | UnknownGroup { .. }
                | UnknownTopic { .. }
        );
        // The first member of a new group may still be starting.
        self.is_transient |= error.is_retriable() || matches!(error, UnknownGroup { .. });
        let name = encode_name(group);
        let with_group = |text| match error {
            // These errors name their group already, or are the same for all groups.
            GroupRunning { .. }
            | UnknownGroup { .. }
            | UnknownTopic { .. }
            | Error::Coordinator { .. } => text,
            _ => format!("group {name}: {text}"),
        };
        match failure {
            ExitError::GroupDenied(text) => self.denied.push((name.clone(), with_group(text))),
            ExitError::Runtime(text) => self.failures.push(ExitError::Runtime(with_group(text))),
            failure => self.failures.push(failure),
        }
    }

    /// Adds the failure of a part of a group.
    pub(super) fn add_part(&mut self, group: &str, text: &str) {
        let text = format!("group {}: {text}", encode_name(group));
        self.failures.push(ExitError::Runtime(text));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.failures.is_empty() && self.denied.is_empty()
    }

    /// Returns whether no group may change, because an error such as an unknown group suggests a wrong command line.
    pub(super) fn aborts_all_changes(&self) -> bool {
        self.aborts_all_changes
    }

    /// Returns whether a later attempt may find more groups.
    pub(super) fn is_transient(&self) -> bool {
        self.is_transient
    }

    /// Runs `work` for the `remaining` groups, and then fails with its error, followed by all skipped groups.
    ///
    /// If every group was skipped, `work` does not run, because its output would suggest that no group exists.
    pub(super) fn run_then_report(
        mut self,
        remaining: usize,
        work: impl FnOnce() -> Result<(), ExitError>,
    ) -> Result<(), ExitError> {
        let are_all_skipped = remaining == 0 && !self.is_empty();
        if !are_all_skipped && let Err(error) = work() {
            self.failures.insert(0, error);
        }
        self.report()
    }

    /// Fails with the skipped groups, if there are any.
    pub(super) fn report(self) -> Result<(), ExitError> {
        let denial = self.denial().map(ExitError::GroupDenied);
        ExitError::all(self.failures.into_iter().chain(denial))
    }

    /// Returns one line for all denied groups, because a shared cluster can deny thousands of groups.
    fn denial(&self) -> Option<String> {
        let (_, first_error) = self.denied.first()?;
        let count = self.denied.len();
        let describe = "DESCRIBE on the group (READ on the group before Kafka 1.0)";
        let (acl, advice) = match self.access {
            GroupAccess::Describe => (describe, ""),
            GroupAccess::Delete => (describe, ", and DELETE for this command"),
            GroupAccess::Reset => ("READ on the group", ""),
        };
        if count == 1 {
            return Some(format!("{first_error}{advice}"));
        }
        let names = self.denied.iter().map(|(name, _)| name.as_str());
        let names = Vec::from_iter(names.take(MAX_NAMES)).join(", ");
        let link = if count > MAX_NAMES { ", such as" } else { ":" };
        Some(format!(
            "the brokers deny access to {count} groups{link} {names}; for each, grant {acl} to the user of this \
             client{advice}"
        ))
    }
}
