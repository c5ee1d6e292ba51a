//! Finds the keys of other clients that are meant to restrict automatic commits, but have no effect here.
//!
//! Most unknown keys only cause a warning. But a program that relies on one of these keys would lose messages at a
//! crash, so a member refuses to start until the user has chosen one of our own keys.

use std::collections::BTreeMap;

use crate::config::key_table::trimmed;
use crate::config::value::invalid;
use crate::error::Error;

/// With `false`, librdkafka commits only the offsets that the program has marked as stored.
const OFFSET_STORE: &str = "enable.auto.offset.store";

/// A key that a member with automatic commits must not ignore.
#[derive(Clone, Copy, Debug)]
pub(super) enum IgnoredCommitKey {
    /// This key is meant to switch automatic commits off.
    ///
    /// We do not apply it, because a JVM member has ignored it, so its program may rely on the automatic commits.
    AutoCommit(&'static str),
    /// [`OFFSET_STORE`] is meant to keep automatic commits away from buffered messages.
    OffsetStore,
}

impl IgnoredCommitKey {
    /// Returns the first such key of `properties`. Call it after the keys of Java are renamed.
    pub(super) fn find(properties: &BTreeMap<String, String>) -> Option<Self> {
        let is_off = |key: &str, true_values: &[&str]| {
            let value = properties
                .get(key)
                .map(|it| trimmed(it).to_ascii_lowercase());
            value.is_some_and(|it| !true_values.contains(&it.as_str()))
        };
        if !properties.contains_key("auto.commit.enable") {
            let mut keys = ["enable.auto.commit", "auto.commit.enabled"].into_iter();
            if let Some(key) = keys.find(|key| is_off(key, &["true"])) {
                return Some(Self::AutoCommit(key));
            }
        }
        if is_off("auto.commit.enable", &["true"]) || properties.contains_key("consumed.on") {
            return None;
        }
        // librdkafka has three spellings of `true`.
        is_off(OFFSET_STORE, &["true", "t", "1"]).then_some(Self::OffsetStore)
    }

    /// Returns the error that names the key and its replacements.
    pub(super) fn error(self) -> Error {
        match self {
            Self::AutoCommit(key) => invalid(
                key,
                "has no effect in this group, so the member would commit automatically; \
                 set auto.commit.enable=false to stop those commits, or auto.commit.enable=true to keep them",
            ),
            // A program that buffers messages can look like a plain loop, so the advice to delete the key comes last.
            Self::OffsetStore => invalid(
                OFFSET_STORE,
                "has no effect, so automatic commits could cover messages that are not stored yet; \
                 if the program buffers messages, set consumed.on=ack and call `ack` for each stored one, \
                 or set auto.commit.enable=false and commit after storing; \
                 delete the key only if each message is stored before the loop reads on, or before the handler returns",
            ),
        }
    }
}
