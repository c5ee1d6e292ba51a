//! The ids of members and their threads, and the order in which partitions are assigned to them.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use gethostname::gethostname;
use uuid::Uuid;

use crate::sync::unix_millis;

/// Returns the id of a new member: `<group>_<consumer.id>`, or a unique one.
///
/// A connector keeps its id across sessions.
pub(crate) fn member_id(group: &str, consumer_id: Option<&str>) -> String {
    if let Some(id) = consumer_id {
        return format!("{group}_{id}");
    }
    let host = usable_host(gethostname().to_str());
    generated(group, host, unix_millis(), Uuid::new_v4())
}

/// Compares by UTF-16 code unit, as Java does. All members must use the same order.
pub(crate) fn utf16_order(left: &str, right: &str) -> Ordering {
    left.encode_utf16().cmp(right.encode_utf16())
}

/// The id of one thread, `<member>-<n>`. It is stored in the owner nodes of its partitions.
///
/// Sorted like its text, so `m-10` comes before `m-2`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ConsumerThreadId {
    text: Arc<str>,
    member: Arc<str>,
    number: usize,
}

impl ConsumerThreadId {
    /// Creates the id of thread `number`, from 0, of `member`.
    pub(crate) fn new(member: impl Into<Arc<str>>, number: usize) -> Self {
        let member = member.into();
        Self {
            text: format!("{member}-{number}").into(),
            member,
            number,
        }
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.text
    }

    pub(crate) fn member(&self) -> &str {
        &self.member
    }

    /// Returns the number within the member and topic, from 0.
    pub(crate) fn number(&self) -> usize {
        self.number
    }
}

impl fmt::Display for ConsumerThreadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Ord for ConsumerThreadId {
    fn cmp(&self, other: &Self) -> Ordering {
        utf16_order(&self.text, &other.text)
    }
}

impl PartialOrd for ConsumerThreadId {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Unlike Kafka 0.8.2.2: always 8 digits. There, a number with leading zeros was an error.
fn generated(group: &str, host: String, millis: i64, random: Uuid) -> String {
    let (upper, _) = random.as_u64_pair();
    format!("{group}_{host}-{millis}-{:08x}", upper >> 32)
}

/// Unlike Kafka 0.8.2.2: a host whose name cannot be part of a path joins as `localhost` instead of failing.
fn usable_host(name: Option<&str>) -> String {
    name.filter(|name| !name.is_empty() && !name.contains('/'))
        .filter(|name| !name.contains(char::is_control))
        .unwrap_or("localhost")
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configured_consumer_id_replaces_the_generated_part() {
        assert_eq!(member_id("group1", Some("consumer0")), "group1_consumer0");
    }

    #[test]
    fn a_generated_id_ends_in_eight_hex_digits() {
        // Kafka 0.8.2.2 fails if the random number has leading zeros.
        let id = |upper| {
            let uuid = Uuid::from_u64_pair(upper, 0);
            generated("g", String::from("host"), 1_416_808_000_000, uuid)
        };
        assert_eq!(id(0x0123_4567_89ab_cdef), "g_host-1416808000000-01234567");
        assert_eq!(id(0x4711), "g_host-1416808000000-00000000");
        assert_eq!(id(u64::MAX), "g_host-1416808000000-ffffffff");
    }

    #[test]
    fn two_generated_ids_differ() {
        assert_ne!(member_id("g", None), member_id("g", None));
    }

    #[test]
    fn a_host_without_a_usable_name_is_localhost() {
        // Kafka 0.8.2.2 needs a host name to generate a member id.
        for name in [None, Some(""), Some("a/b"), Some("a\nb")] {
            assert_eq!(usable_host(name), "localhost");
        }
        assert_eq!(usable_host(Some("db_7.local")), "db_7.local");
    }

    #[test]
    fn threads_are_sorted_as_java_strings() {
        let expected = [
            "g_B-0", "g_a-0", "g_a-b-0", "g_ab-0", "g_c-0", "g_c-1", "g_c-10", "g_c-11", "g_c-2",
        ];
        let mut threads: Vec<_> = [2, 11, 1, 10, 0]
            .map(|n| ConsumerThreadId::new("g_c", n))
            .into_iter()
            .chain(["g_ab", "g_a-b", "g_a", "g_B"].map(|m| ConsumerThreadId::new(m, 0)))
            .collect();
        threads.sort();
        let texts: Vec<_> = threads.iter().map(ConsumerThreadId::as_str).collect();
        assert_eq!(texts, expected);
    }

    #[test]
    fn characters_beyond_16_bits_sort_before_the_last_ones_within() {
        assert_eq!(utf16_order("\u{1f600}", "\u{ffee}"), Ordering::Less);
        assert_eq!("\u{1f600}".cmp("\u{ffee}"), Ordering::Greater);
    }
}
