//! ZooKeeper servers with sockets, for the tests of this layer and of higher ones.

#[cfg(feature = "real-brokers")]
use crate::support;

/// A server that grants session timeouts from 1 to 60 s, in steps of half a second.
pub(crate) trait TestZooKeeper: Send + Sync {
    /// Name of the module that [`scenarios`] generates for this server.
    fn module(&self) -> &'static str;

    /// `127.0.0.1:<port>`
    fn connect_string(&self) -> String {
        format!("127.0.0.1:{}", self.port())
    }

    fn port(&self) -> u16;

    /// Stops the server. Its data and port are kept for [`restart`](Self::restart).
    fn kill(&mut self);

    /// Restarts the server, and kills it first if it is running. Sessions survive.
    fn restart(&mut self);

    /// Stops responding, but keeps the sockets open.
    fn pause(&mut self);

    fn resume(&mut self);
}

/// A kind of ZooKeeper server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServerKind {
    Embedded,
    #[cfg(feature = "real-brokers")]
    Real(support::ZooKeeperVersion),
}

impl ServerKind {
    pub(crate) fn start(self) -> Box<dyn TestZooKeeper> {
        match self {
            Self::Embedded => Box::new(start_embedded()),
            #[cfg(feature = "real-brokers")]
            Self::Real(version) => Box::new(support::ZooKeeper::start_version(version)),
        }
    }
}

fn start_embedded() -> crate::embedded::EmbeddedZooKeeper {
    use std::time::Duration;

    let options = crate::embedded::EmbeddedZooKeeperOptions {
        tick: Duration::from_millis(500),
        min_session_timeout: Some(Duration::from_secs(1)),
        max_session_timeout: Some(Duration::from_mins(1)),
        ..Default::default()
    };
    crate::embedded::EmbeddedZooKeeper::start(options).unwrap()
}

/// Generates one test for each scenario and available server. Those on real servers are ignored by default.
///
/// A scenario is a function of the surrounding module. It takes the result of `$prepare` for a [`ServerKind`].
/// Those after `[timed]` test a short timeout, and run again if a stall of the machine fails them.
macro_rules! scenarios {
    ($($scenarios:tt)*) => {
        crate::zk::tests::servers::on_server! { on_embedded, false, Embedded; $($scenarios)* }
        #[cfg(feature = "real-brokers")]
        crate::zk::tests::servers::on_server! {
            on_3_4_6, true, Real(crate::support::ZooKeeperVersion::V3_4_6); $($scenarios)*
        }
        #[cfg(feature = "real-brokers")]
        crate::zk::tests::servers::on_server! {
            on_3_8, true, Real(crate::support::ZooKeeperVersion::V3_8); $($scenarios)*
        }
    };
}
pub(crate) use scenarios;

/// Generates a module with the tests of [`scenarios`] for one server. A repeat is ignored by default.
macro_rules! on_server {
    (
        $module:ident, $is_repeat:tt, $kind:expr;
        $prepare:expr; $($name:ident,)* $([timed] $($(#[$attribute:meta])* $timed:ident,)*)?
    ) => {
        mod $module {
            use crate::zk::tests::servers::ServerKind::*;
            $(
                #[test]
                #[cfg_attr($is_repeat, ignore = "for tests/run.sh --all-brokers")]
                fn $name() {
                    super::$name($prepare($kind));
                }
            )*
            $($(
                #[test]
                #[cfg_attr($is_repeat, ignore = "for tests/run.sh --all-brokers")]
                $(#[$attribute])*
                fn $timed() {
                    crate::support::repeat_after_stall(|| super::$timed($prepare($kind)));
                }
            )*)?
        }
    };
}
pub(crate) use on_server;

impl TestZooKeeper for crate::embedded::EmbeddedZooKeeper {
    fn module(&self) -> &'static str {
        "on_embedded"
    }

    fn port(&self) -> u16 {
        self.port()
    }

    fn kill(&mut self) {
        self.stop();
    }

    fn restart(&mut self) {
        crate::embedded::EmbeddedZooKeeper::restart(self).unwrap();
    }

    fn pause(&mut self) {
        self.silence(true);
    }

    fn resume(&mut self) {
        self.silence(false);
    }
}

#[cfg(feature = "real-brokers")]
impl TestZooKeeper for support::ZooKeeper {
    fn module(&self) -> &'static str {
        match self.version() {
            support::ZooKeeperVersion::BesideKafka(_) => "on_3_4_6",
            support::ZooKeeperVersion::V3_8 => "on_3_8",
        }
    }

    fn port(&self) -> u16 {
        self.port()
    }

    fn kill(&mut self) {
        self.kill();
    }

    fn restart(&mut self) {
        self.restart();
    }

    fn pause(&mut self) {
        self.pause();
    }

    fn resume(&mut self) {
        self.resume();
    }
}
