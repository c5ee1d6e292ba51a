//! The kind of client that requests data.

use crate::protocol::field::numbers;

/// The kind of client, which decides how much of the log it can read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Replica {
    /// An ordinary consumer (-1). Reads the log up to the high watermark, and only from the leader.
    #[default]
    Consumer,
    /// A debugging consumer (-2). Can also read from followers.
    Debugging,
    /// A follower, by broker id. Reads the whole log. Not for consumers.
    Broker(i32),
}

numbers! {
    Replica as i32: Replica::to_wire, Replica::from_wire;
}

impl Replica {
    fn from_wire(id: i32) -> Self {
        match id {
            -1 => Self::Consumer,
            -2 => Self::Debugging,
            id => Self::Broker(id),
        }
    }

    fn to_wire(self) -> i32 {
        match self {
            Self::Consumer => -1,
            Self::Debugging => -2,
            Self::Broker(id) => id,
        }
    }
}
