//! Collects the groups that a command skips, and reports them after the others.

use kafka_zk_consumer::Error;
use kafka_zk_consumer::admin::{GroupAdmin, GroupDescription};
use kafka_zk_consumer::quoting::encode_name;

use crate::cli::exit_error::ExitError;

/// The most denied groups that the report names.
const NAMED: usize = 20;

/// The failures of single groups and coordinators.
#[derive(Default)]
pub(super) struct SkippedGroups {
    failures: Vec<ExitError>,
    /// The encoded name and the text of each denied group.
    denied: Vec<(String, String)>,
    /// Whether the command needs READ on the groups, instead of DESCRIBE.
    pub(super) needs_read: bool,
    /// The end of the cure for the denied groups.
    pub(super) advice: &'static str,
    /// Whether the command itself may be wrong, as with an unknown or a running group. It must change nothing then.
    pub(super) has_mistake: bool,
    /// Whether a later attempt may find more groups.
    pub(super) is_transient: bool,
}

impl SkippedGroups {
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

    /// Returns those of `names`, or with an empty list of all groups, that can be described.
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

    /// Skips `group` because of `error`, which `failure` describes.
    pub(super) fn add(&mut self, group: &str, error: &Error, failure: ExitError) {
        use Error::{GroupRunning, InvalidArgument, UnknownGroup, UnknownTopic};
        self.has_mistake |= matches!(
            error,
            GroupRunning { .. }
                | InvalidArgument { .. }
                | UnknownGroup { .. }
                | UnknownTopic { .. }
        );
        // The first member of a new group may still be starting.
        self.is_transient |= error.is_retriable() || matches!(error, UnknownGroup { .. });
        let name = encode_name(group);
        let named = |text| match error {
            GroupRunning { .. }
            | UnknownGroup { .. }
            | UnknownTopic { .. }
            | Error::Coordinator { .. } => text,
            _ => format!("group {name}: {text}"),
        };
        match failure {
            ExitError::GroupDenied(text) => self.denied.push((name.clone(), named(text))),
            ExitError::Runtime(text) => self.failures.push(ExitError::Runtime(named(text))),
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

    /// Runs `work`, unless failures have left nothing `good`. Then fails with its error and all skipped groups.
    pub(super) fn after<T>(
        self,
        good: &[T],
        work: impl FnOnce() -> Result<(), ExitError>,
    ) -> Result<(), ExitError> {
        let result = if good.is_empty() && !self.is_empty() {
            Ok(())
        } else {
            work()
        };
        let denial = self.denial().map(ExitError::GroupDenied);
        ExitError::all(result.err().into_iter().chain(self.failures).chain(denial))
    }

    /// Returns one line, because a shared cluster can deny thousands of groups.
    fn denial(&self) -> Option<String> {
        let ((_, first), count) = (self.denied.first()?, self.denied.len());
        let advice = self.advice;
        if count == 1 {
            return Some(format!("{first}{advice}"));
        }
        let right = if self.needs_read {
            "READ on the group"
        } else {
            "DESCRIBE on the group (READ on the group before Kafka 1.0)"
        };
        let names =
            Vec::from_iter(self.denied.iter().take(NAMED).map(|it| it.0.as_str())).join(", ");
        let link = if count > NAMED { ", such as" } else { ":" };
        Some(format!(
            "the brokers deny access to {count} groups{link} {names}; for each, grant {right} to the user of this \
             client{advice}"
        ))
    }
}
