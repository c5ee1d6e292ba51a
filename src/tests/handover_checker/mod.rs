//! Lets whole connectors with slow handlers join and leave a ZooKeeper group, and searches for a broken rule.
//!
//! Most members hand their partitions over one by one. Those with a listener revoke all of them, and the registration of
//! a member that is not patient comes and goes. Connections to ZooKeeper fail, and brokers refuse commits.
//!
//! | rule | what must hold |
//! |---|---|
//! | stay | a partition that stays with its stream does not stop |
//! | release | a partition that leaves has no node soon after its own handlers have finished, or its wait has passed |
//! | start | a new partition starts soon after its node is free |
//! | lease | a member stops all its partitions when its lease ends |
//! | overlap | no handler starts while another stream runs a handler of that partition |
//! | repeat | no message of a loop or a batch comes twice |
//! | ahead | no stored offset passes an unfinished message |
//! | state | a member that is consuming has no leaving partition |
//! | end | when the faults end, all messages are finished, and each partition is with its member |
//! | commit | each member can then commit all its partitions, and notices an offset that an operator has changed |
//!
//! The first three rules concern only members that hand over, and pause during a fault. `overlap` and `repeat` allow for
//! the faults that can cause them.
//!
//! - `history`: the steps of a history, and their random choice
//! - `program`: the application of a member, and the record of all handlers
//! - `group`: runs the steps
//! - `rules`: compares each member with the assignment
//! - `cooperative`: the same search in a broker group, with its own rules
//! - `recoveries`: a search for short outages during a slow handler

mod cooperative;
mod group;
mod history;
mod program;
mod recoveries;
mod rules;
