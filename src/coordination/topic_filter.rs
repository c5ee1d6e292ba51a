//! Subscriptions to all topics that match a regular expression.

use std::fmt;

use crate::cluster::INTERNAL_TOPICS;
use crate::coordination::java_regex::JavaRegex;
use crate::error::Error;

/// The sense of a topic filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WildcardPattern {
    /// Topics that match.
    WhiteList,
    /// Topics that do not match.
    BlackList,
}

/// Selects the topics whose name matches a regular expression, or those whose name does not.
///
/// The syntax is that of `java.util.regex`, because all members of a group must agree on the result.
/// The whole name must match.
///
/// As in Kafka, a comma separates alternatives, and surrounding spaces and quotation marks are removed:
/// `"orders, bills"` becomes `orders|bills`. So `a{1,3}` becomes `a{1|3}`, which is an error.
///
/// ```
/// use kafka_zk_consumer::TopicFilter;
///
/// let filter = TopicFilter::whitelist(r"orders\.(eu|us), bills")?;
/// assert_eq!(filter.regex(), r"orders\.(eu|us)|bills");
/// # Ok::<(), kafka_zk_consumer::Error>(())
/// ```
///
/// # Next to JVM members
///
/// Avoid backslashes. Members of Kafka 1.0.1 and 1.1 double each one, so that `\w` and `\.` match nothing; write
/// `[A-Za-z0-9_]` and `[.]` instead.
///
/// Here, `exclude.internal.topics` also excludes `__transaction_state` and `__share_group_state`, so exclude these in
/// the filters of older members.
///
/// # Unsupported syntax
///
/// Look-around, back references and possessive quantifiers work. These parts are refused, because the regex crates
/// have no exact equivalent:
///
/// - the flag `x`, and the flag `i` together with `\p` or non-ASCII characters
/// - classes within negated classes, and scripts and blocks in `\p`
/// - `\G`, `\N`, `\R`, `\X` and `\b{g}`
/// - quantifiers after `^`, `$` and look-around
/// - more than about 60 levels of nested groups
/// - more than 256 KiB, or a compiled size of more than 10 MiB; the sum of several look-arounds is only estimated
/// - a count or a product of nested counts above 100,000, if the filter has look-around, a back reference, an atomic
///   group or a possessive quantifier
///
/// The call that creates the streams also refuses a filter that backtracks more than 100,000 times for a topic. If
/// such a topic is created later, the member warns, and gets no further topic until it is deleted. It keeps its
/// partitions, but in a broker group only until the group's next rebalance. If another member has such a filter, its
/// subscription is reported and counts as empty.
#[derive(Clone, Debug)]
#[doc(alias("Whitelist", "Blacklist"))]
pub struct TopicFilter {
    pub(super) pattern: WildcardPattern,
    regex: JavaRegex,
    text: String,
}

impl TopicFilter {
    /// Selects the topics that match.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the expression is invalid in Java or [not supported](Self#unsupported-syntax).
    pub fn whitelist(regex: &str) -> Result<Self, Error> {
        Self::compile(WildcardPattern::WhiteList, regex).map_err(invalid_filter)
    }

    /// Selects the topics that do not match.
    ///
    /// # Errors
    /// As [`whitelist`](Self::whitelist).
    pub fn blacklist(regex: &str) -> Result<Self, Error> {
        Self::compile(WildcardPattern::BlackList, regex).map_err(invalid_filter)
    }

    /// Returns the expression as it is registered and evaluated.
    pub fn regex(&self) -> &str {
        &self.text
    }

    /// Returns whether the filter selects `topic`, which need not exist.
    ///
    /// `exclude_internal` is the value of `exclude.internal.topics`.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the expression cannot be evaluated for this name.
    pub fn selects(&self, topic: &str, exclude_internal: bool) -> Result<bool, Error> {
        if exclude_internal && INTERNAL_TOPICS.contains(&topic) {
            return Ok(false);
        }
        let matches = self.regex.matches(topic).map_err(invalid_filter)?;
        Ok(match self.pattern {
            WildcardPattern::WhiteList => matches,
            WildcardPattern::BlackList => !matches,
        })
    }

    /// Creates a filter from a user's expression or a registered one.
    pub(crate) fn compile(pattern: WildcardPattern, regex: &str) -> Result<Self, String> {
        let text = translated(regex);
        Ok(Self {
            pattern,
            regex: JavaRegex::new(&text)?,
            text,
        })
    }
}

impl fmt::Display for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sense = match self.pattern {
            WildcardPattern::WhiteList => "whitelist",
            WildcardPattern::BlackList => "blacklist",
        };
        write!(f, "{sense} `{}`", self.text)
    }
}

pub(super) fn invalid_filter(reason: String) -> Error {
    Error::invalid_argument("topic filter", reason)
}

/// Converts a list of topics to a regular expression, as Kafka does.
///
/// Commas separate alternatives, and surrounding spaces and quotation marks are removed.
pub(crate) fn translated(regex: &str) -> String {
    let is_quote = |c| matches!(c, '"' | '\'');
    regex
        // The characters that `String.trim` removes in Java.
        .trim_matches(|c| c <= ' ')
        .replace(',', "|")
        .replace(' ', "")
        .trim_matches(is_quote)
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn whitelist(regex: &str) -> TopicFilter {
        TopicFilter::compile(WildcardPattern::WhiteList, regex).unwrap()
    }

    fn blacklist(regex: &str) -> TopicFilter {
        TopicFilter::compile(WildcardPattern::BlackList, regex).unwrap()
    }

    #[test]
    fn a_whitelist_selects_matching_topics() {
        // Kafka 0.8.2.2: members disagreed about internal topics.
        for exclude_internal in [true, false] {
            let allows = |regex, topic| whitelist(regex).selects(topic, exclude_internal).unwrap();
            assert!(allows("white1,white2", "white2"));
            assert!(!allows("white1,white2", "black1"));
            assert!(allows(".+", "alltopics"));
            assert_eq!(allows(".+", "__consumer_offsets"), !exclude_internal);
            assert_eq!(allows(".+", "__transaction_state"), !exclude_internal);
            assert!(allows("white_listed-topic.+", "white_listed-topic1"));
            assert!(!allows("white_listed-topic.+", "black1"));
        }
    }

    #[test]
    fn the_error_for_an_invalid_regex_quotes_it() {
        for (list, regex) in [
            ("a{1,3}", "a{1|3}"),
            ("*abc", "*abc"),
            ("a**", "a**"),
            ("(", "("),
        ] {
            let reason = TopicFilter::compile(WildcardPattern::BlackList, list).unwrap_err();
            assert!(reason.contains(&format!("`{regex}`")), "{reason}");
        }
    }

    #[test]
    fn a_blacklist_selects_other_topics() {
        for exclude_internal in [true, false] {
            let allows = |topic| {
                blacklist("black1")
                    .selects(topic, exclude_internal)
                    .unwrap()
            };
            assert!(allows("white2"));
            assert!(!allows("black1"));
            assert_eq!(allows("__consumer_offsets"), !exclude_internal);
        }
    }

    #[test]
    fn the_whole_name_must_match() {
        for (regex, topic) in [
            ("a", "ab"),
            ("a", "ba"),
            ("a|b", "ab"),
            ("a|b", "ba"),
            ("", "a"),
        ] {
            assert!(
                !whitelist(regex).selects(topic, true).unwrap(),
                "{regex} {topic}"
            );
        }
        assert!(whitelist("a|ab|abc").selects("abc", true).unwrap());
    }

    #[test]
    fn a_list_of_topics_becomes_a_regex() {
        for (list, regex) in [
            ("white1,white2", "white1|white2"),
            (" \"a, b ,c\" ", "a|b|c"),
            ("\t'\"a\"'\n", "a"),
            ("[a,b]+", "[a|b]+"),
            ("a{1,3}", "a{1|3}"),
            ("", ""),
        ] {
            assert_eq!(translated(list), regex);
            assert_eq!(translated(regex), regex);
        }
    }
}
