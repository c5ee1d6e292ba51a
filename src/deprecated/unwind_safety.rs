//! Lets programs use configurations inside `catch_unwind`.
//!
//! The settings for TLS and logins have locks, which remove these traits. The locks guard values that are replaced as a
//! whole, so a panic leaves none half changed.

use std::panic::{RefUnwindSafe, UnwindSafe};

use crate::config::ConsumerConfig;
#[cfg(feature = "embedded")]
use crate::embedded::ClusterBuilder;
use crate::net::{SimpleConsumerOptions, SyncProducerOptions};

impl UnwindSafe for ConsumerConfig {}
impl RefUnwindSafe for ConsumerConfig {}

impl UnwindSafe for SimpleConsumerOptions {}
impl RefUnwindSafe for SimpleConsumerOptions {}

impl UnwindSafe for SyncProducerOptions {}
impl RefUnwindSafe for SyncProducerOptions {}

#[cfg(feature = "embedded")]
impl UnwindSafe for ClusterBuilder {}
#[cfg(feature = "embedded")]
impl RefUnwindSafe for ClusterBuilder {}
