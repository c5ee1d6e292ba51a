//! The DescribeConfigs request (KIP-133, KIP-226).

use std::time::Duration;

use crate::error::ErrorCode;
use crate::protocol::field::fields;

/// The `resource_type` of a topic.
pub(crate) const TOPIC_RESOURCE: i8 = 2;

fields! {
    /// Requests the configuration that a broker applies, including its defaults. Versions 0 and 1.
    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribeConfigsRequest {
        pub(crate) resources: Vec<ConfigResource>,
        pub(crate) include_synonyms: bool where version >= 1,
    }

    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(crate) struct ConfigResource {
        pub(crate) resource_type: i8,
        pub(crate) name: String,
        /// `None` requests all keys.
        pub(crate) keys: Option<Vec<String>>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct DescribeConfigsResponse {
        pub(crate) throttle_time: Duration,
        pub(crate) resources: Vec<DescribedResource>,
    }

    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(crate) struct DescribedResource {
        pub(crate) error: Option<ErrorCode>,
        pub(crate) error_message: Option<String>,
        pub(crate) resource_type: i8,
        pub(crate) name: String,
        pub(crate) entries: Vec<ConfigEntry>,
    }

    #[derive(Clone, Debug, Default, PartialEq, Eq)]
    pub(crate) struct ConfigEntry {
        pub(crate) key: String,
        pub(crate) value: Option<String>,
        pub(crate) is_read_only: bool,
        pub(crate) is_default: bool where version < 1,
        pub(crate) source: i8 where version >= 1,
        pub(crate) is_sensitive: bool,
        pub(crate) synonyms: Vec<ConfigSynonym> where version >= 1,
    }

    #[derive(Clone, Debug, PartialEq, Eq)]
    pub(crate) struct ConfigSynonym {
        pub(crate) key: String,
        pub(crate) value: Option<String>,
        pub(crate) source: i8,
    }
}

impl DescribedResource {
    /// Returns the value of `key`, if it is a number.
    pub(crate) fn number(&self, key: &str) -> Option<i64> {
        let entry = self.entries.iter().find(|it| it.key == key)?;
        entry.value.as_ref()?.parse().ok()
    }
}
