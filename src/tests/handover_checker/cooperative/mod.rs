//! Lets connectors with slow handlers join and leave a broker group under `cooperative-sticky`.
//!
//! Some members read on during a join. The others have a listener or a second assignor, and give up all partitions.
//! Requests are late, responses are lost, members are cut off, and the coordinator moves or restarts.
//!
//! | rule | what must hold |
//! |---|---|
//! | claim | a member offers its assignors in order, and lists partitions only if it may read on; it then lists all |
//! | owner | no two members deliver the same partition, even if one is cut off |
//! | stay | a member that reads on stops only the partitions that its assignment lacks |
//! | flow | a partition has a reader soon after its own handlers have finished, unless a member delays the join |
//! | share | a newcomer with `consumer.timeout.ms` starts with its whole share, and any newcomer with a partition |
//! | commit | no commit fails because of a join |
//! | end | when the faults end, all messages are finished, the shares are even, and no further join follows |
//!
//! `overlap`, `repeat` and `ahead` hold as in a ZooKeeper group. Only `claim`, `owner`, `ahead` and `end` also hold for
//! a member that is cut off.
//!
//! - `history`: the steps of a history, and their random choice
//! - `coordinator`: sees the requests of the members, and spoils them
//! - `group`: runs the steps, and checks the rules

mod coordinator;
mod group;
mod history;
