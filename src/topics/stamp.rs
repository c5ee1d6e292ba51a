//! Distinguishes topics of the same name.

use crate::cluster::TopicId;

/// What distinguishes a topic from others of the same name.
///
/// A partition, the end of a job and a pending write each carry the stamp of their topic, as a fetch has its ticket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TopicStamp {
    /// The creation of its node in ZooKeeper.
    Created {
        transaction: i64,
        /// In milliseconds since 1970. A wiped ZooKeeper can repeat a transaction.
        time: i64,
    },
    Id(TopicId),
    /// The topic is missing, or the brokers are older than 2.8 and there is no ZooKeeper.
    #[default]
    Unknown,
}

/// Which topic of a name a stamp shows, compared with a known one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Incarnation {
    Same,
    /// The topic was deleted and created again. Ids have no order, so each other id counts as later.
    Later,
    /// The response is outdated, or ZooKeeper was restored from a backup.
    Earlier,
    Unknown,
}

impl TopicStamp {
    /// Compares this stamp with one that was `known` before. No other function compares two stamps.
    pub(crate) fn compare(self, known: Self) -> Incarnation {
        match (self, known) {
            (Self::Unknown, _) | (_, Self::Unknown) => Incarnation::Unknown,
            _ if self == known => Incarnation::Same,
            (Self::Id(_), Self::Id(_)) => Incarnation::Later,
            (
                Self::Created { transaction, time },
                Self::Created {
                    transaction: known_transaction,
                    time: known_time,
                },
            ) if transaction > known_transaction || time > known_time => Incarnation::Later,
            (Self::Created { .. }, Self::Created { .. }) => Incarnation::Earlier,
            (Self::Id(_), Self::Created { .. }) | (Self::Created { .. }, Self::Id(_)) => {
                Incarnation::Unknown
            }
        }
    }

    /// Whether two stamps or ids are known to belong to different topics.
    pub(crate) fn differ(one: impl Into<Self>, other: impl Into<Self>) -> bool {
        let incarnation = one.into().compare(other.into());
        matches!(incarnation, Incarnation::Later | Incarnation::Earlier)
    }

    /// Whether ZooKeeper has created the topic after the transaction that has `written` another node.
    pub(crate) fn is_created_after(self, written: i64) -> bool {
        matches!(self, Self::Created { transaction, .. } if transaction > written)
    }

    pub(crate) fn is_known(self) -> bool {
        self != Self::Unknown
    }

    pub(crate) fn id(self) -> Option<TopicId> {
        match self {
            Self::Id(id) => Some(id),
            Self::Created { .. } | Self::Unknown => None,
        }
    }

    /// Returns when ZooKeeper has created the topic, in milliseconds since 1970.
    pub(crate) fn time(self) -> Option<i64> {
        match self {
            Self::Created { time, .. } => Some(time),
            Self::Id(_) | Self::Unknown => None,
        }
    }
}

impl From<Option<TopicId>> for TopicStamp {
    fn from(id: Option<TopicId>) -> Self {
        id.map_or(Self::Unknown, Self::Id)
    }
}

#[cfg(test)]
mod tests {
    use super::Incarnation::*;
    use super::*;

    #[test]
    fn a_later_transaction_or_time_is_a_later_topic() {
        let created = |(transaction, time)| TopicStamp::Created { transaction, time };
        let stamps = [(7, 100), (5, 90), (8, 100), (7, 101), (3, 101)].map(created);
        let found = stamps.map(|it| it.compare(created((7, 100))));
        assert_eq!(found, [Same, Earlier, Later, Later, Later]);
    }

    #[test]
    fn only_two_ids_can_be_compared() {
        let stamps = [0, 1, 2].map(|it| TopicStamp::from(TopicId::new(it)));
        assert_eq!(
            stamps.map(|it| it.compare(stamps[2])),
            [Unknown, Later, Same]
        );
        assert_eq!(stamps.map(|it| it.compare(stamps[0])), [Unknown; 3]);
    }
}
