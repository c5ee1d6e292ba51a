//! Kafka versions used by the tests, and their differences.

use std::time::Duration;

use crate::support::Components;

/// Version of a broker or tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KafkaVersion {
    V0_8_2_2,
    V0_9_0_1,
    V0_10_2_2,
    V0_11_0_3,
    V1_1_1,
    V2_3_1,
    V2_8_2,
    V3_9_2,
}

impl KafkaVersion {
    /// Versions that `tests/setup.sh` installs without `--all-brokers`.
    pub const BY_DEFAULT: [Self; 2] = [Self::V0_8_2_2, Self::V0_9_0_1];

    pub fn class_path(self) -> String {
        let kafka = Components::kafka(self.number());
        if self.has_logger() {
            kafka
        } else {
            format!("{kafka}:{}", Components::logger())
        }
    }

    /// Session timeout that the brokers request.
    ///
    /// Later versions start slowly on a busy machine, and fail or lose their controller if the first session expires.
    pub fn session_timeout(self) -> Duration {
        if Self::BY_DEFAULT.contains(&self) {
            Duration::from_secs(2)
        } else {
            Duration::from_secs(6)
        }
    }

    fn number(self) -> &'static str {
        match self {
            Self::V0_8_2_2 => "0.8.2.2",
            Self::V0_9_0_1 => "0.9.0.1",
            Self::V0_10_2_2 => "0.10.2.2",
            Self::V0_11_0_3 => "0.11.0.3",
            Self::V1_1_1 => "1.1.1",
            Self::V2_3_1 => "2.3.1",
            Self::V2_8_2 => "2.8.2",
            Self::V3_9_2 => "3.9.2",
        }
    }

    fn has_logger(self) -> bool {
        self < Self::V1_1_1
    }
}
