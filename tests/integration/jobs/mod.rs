//! When does a batch job succeed, and what does it read?

mod deleted_topics;
mod guarantee;
mod hidden_topics;
mod lost_data;
mod manual_commits;
mod nothing_to_do;
mod one_worker;
mod ranges;
mod recent_windows;
mod times;

use std::time::Duration;

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::monitoring::IncompleteReason;
use kafka_zk_consumer::{ConsumerConfigBuilder, ConsumerConnector, MessageStream};

use crate::kit::job_cluster::*;
use crate::kit::*;
use crate::support::*;
