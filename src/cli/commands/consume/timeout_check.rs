//! Decides whether a run without an end may succeed at its timeout.
//!
//! Scripts dump a topic with `--from-beginning --timeout-ms 5000`. But a dead leader, a misspelt topic or a hanging
//! transaction is as silent as a topic that was read to its end, so the timeout alone proves nothing.
//!
//! A job fails at any timeout, and needs only the transactions that it has waited for.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_zk_consumer::for_kzc;
use kafka_zk_consumer::monitoring::{ConnectorState, IncompleteReason};
use kafka_zk_consumer::{ConsumerConnector, TopicFilter};

use crate::cli::commands::consume::incomplete_report::incomplete_lines;
use crate::cli::commands::consume::transaction_check::{
    HidingTransaction, TransactionCheck, still_open,
};
use crate::cli::exit_error::ExitError;
use crate::cli::printable::printable;
use crate::cli::session::subscription::Subscription;

/// How much longer a run waits for unread partitions. A first fetch, an election or a rebalance usually ends by then.
pub(super) const EXTRA_WAIT: Duration = Duration::from_secs(5);

const TIMED_OUT: &str = "timed out before all waiting messages were read; \
                         check the topics and their leaders with `kzc topics`, or raise --timeout-ms";

/// Finds what a run has left unread.
pub(super) struct TimeoutCheck {
    connector: ConsumerConnector,
    /// The topics of `--topic`. Empty for a filter.
    named_topics: BTreeSet<String>,
    filter: Option<TopicFilter>,
    transactions: TransactionCheck,
}

/// What a run would leave unread if it ended now.
pub(super) struct Unread {
    /// The reasons for which the run would fail, except hanging transactions.
    pub(super) errors: Vec<String>,
    pub(super) transactions: Vec<HidingTransaction>,
}

impl Unread {
    pub(super) fn fails_run(&self) -> bool {
        !self.errors.is_empty() || self.transactions.iter().any(|it| it.error().is_some())
    }

    /// Returns the lines of the run's error, or none if the run succeeds.
    pub(super) fn into_lines(self) -> Vec<String> {
        let mut lines = Vec::from_iter(
            self.transactions
                .iter()
                .filter_map(HidingTransaction::error),
        );
        // The error for a hanging transaction has its own advice. Neither a leader nor a longer timeout would end it.
        if !self.errors.is_empty() {
            lines.extend(self.errors);
            lines.push(TIMED_OUT.into());
        }
        lines
    }
}

impl TimeoutCheck {
    pub(super) fn new(
        connector: &ConsumerConnector,
        subscription: &Subscription,
        moves_group: bool,
    ) -> Self {
        Self {
            connector: connector.clone(),
            named_topics: subscription.names().iter().cloned().collect(),
            filter: subscription.filter().cloned(),
            transactions: TransactionCheck::new(connector, moves_group),
        }
    }

    /// Returns the unread partitions, or without any the open transactions.
    pub(super) fn unread(&self) -> Unread {
        let mut unread = Unread {
            errors: self.unread_partitions(),
            transactions: Vec::new(),
        };
        // A request to the silent leader of an unread partition would delay the end of the run.
        if !unread.errors.is_empty() {
            return unread;
        }
        match self.transactions.find(EXTRA_WAIT) {
            Ok(found) => unread.transactions = found,
            Err(failure) => unread.errors.push(failure.text().into()),
        }
        unread
    }

    /// Returns lines for the owned partitions that may have unread messages. Sends no request.
    fn unread_partitions(&self) -> Vec<String> {
        // A member can lack partitions during a rebalance, so the state must be the same before and after the list.
        let state = self.connector.state();
        let mut unread = for_kzc::unread_partitions(&self.connector);
        for state in [state, self.connector.state()] {
            if !matches!(
                state,
                ConnectorState::Consuming { .. } | ConnectorState::Disconnected
            ) {
                return vec![printable(&format!("no partition is assigned ({state})"))];
            }
        }
        if self.named_topics.is_empty() {
            // A filter can match the topics of other users.
            unread.retain(|it| it.incomplete_reason() != Some(IncompleteReason::Denied));
        }
        incomplete_lines(&unread)
    }

    /// Returns a line for each open transaction that a job waits for. Sends no request.
    pub(super) fn awaited_transactions(&self) -> Vec<String> {
        let awaited = for_kzc::awaited_transactions(&self.connector);
        Vec::from_iter(
            awaited
                .iter()
                .map(|(partition, offset)| still_open(partition, *offset)),
        )
    }

    /// Returns a line for each named topic that is missing or denied, or for a filter that has never matched.
    pub(super) fn missing_topics(&self) -> Vec<String> {
        let absent = match &self.filter {
            Some(filter) => for_kzc::unmatched_filter(&self.connector, filter),
            None => for_kzc::absent_topics(&self.connector, &self.topics_without_partition()),
        };
        let errors = absent.unwrap_or_else(|error| vec![error]).into_iter();
        errors.map(|it| ExitError::from(it).text().into()).collect()
    }

    /// Returns the named topics without an owned partition. They need a request, because other members may own them.
    fn topics_without_partition(&self) -> Vec<String> {
        let mut topics = self.named_topics.clone();
        for partition in self.connector.owned_partitions() {
            topics.remove(partition.topic());
        }
        Vec::from_iter(topics)
    }
}
