//! How do ZooKeeper and the embedded servers behave?

mod access_lists;
mod authorizers;
mod chroot;
pub(crate) mod embedded_brokers;
mod embedded_zookeeper;
mod ensembles;
mod kcat;
pub(crate) mod support_itself;

pub(crate) use kcat::run_kcat;
