//! Brokers with TLS and logins.
//!
//! - `logins`: logins that expire or fail
//! - `slow_networks`: distant brokers with a login

mod logins;
mod slow_networks;
