//! The main search: runs whole jobs and plain members on a simulated cluster and network, and searches their histories for a broken rule.
//!
//! | rule | what must hold |
//! |---|---|
//! | success | a topic without an error is read and committed up to the ends of the logs that existed at the worker's start |
//! | right | a job that meets no fault and no loss succeeds, and repeats nothing |
//! | limit | no worker delivers a message that was written after its start, also not one of a recreated topic |
//! | ahead | no stored offset passes a message that the log has, and whose result no worker has stored |
//! | gap | no commit passes an unread message that was deleted after the start of its worker, unless that worker is alone, has warned of it, and fails |
//! | back | no stored offset goes back |
//! | repeat | no message comes twice without a fault; without automatic commits, only after a lost session, a slow message, or the end of its stream |
//! | commit | in a job, a commit of the application covers what it has consumed and will not receive again, or names the partition |
//! | retry | the commit of a job's only worker returns no retriable error within `stop.wait.ms` |
//! | cause | each error has its cause: a shutdown, a deleted topic, lost messages, a denied right, or the end of `stop.wait.ms` |
//! | shutdown | with automatic commits, a job whose only errors are `ShutDown` has committed all but its messages in flight |
//! | parts | with an unreachable leader or a denied topic, a job commits all other partitions, and its errors name that cause |
//! | timer | within `Layout::recovery` after the last fault, a job ends without `stop.wait.ms`, even after a deletion or with an ended stream |
//! | flow | within `Layout::recovery` after the last fault, members read each partition whose leader they can reach |
//! | share | *while* a fault or a thin link lasts, each partition with a backlog and a healthy leader gets a message within `Load::patience`: three turns of the others |
//! | flood | a load takes at most three times the requests that its partitions, bytes and time need, and a few more whenever one of several queues fills |
//! | pause | without a fault, a quota or a thin link, no stream waits for a second while a leader has its messages |
//! | lease | distance, a limit on connections, a new leader or one loss of connections costs no lease, and fails no start |
//! | exists | no worker takes a topic for deleted that has always existed |
//! | foreign | no message of another cluster is delivered |
//! | expiry | a job that runs every four days keeps its offsets on a broker |
//! | time | on logs with a past, a job, a scan or a reset by time is exact and warns of nothing, except as the manual's section on times describes |
//! | epoch | a member with offsets in ZooKeeper reports exactly the unclean elections, and reads each new message once, even after rebalances |
//! | void | soon after a log has lost its end, a topic was replaced, or a seek back with automatic commits, no stored offset passes an unread message |
//! | start | after a successful commit of the application, each partition of its member has an offset |
//! | tie | while one of two old brokers misses the controller, a member with ZooKeeper reads each message once, and a job reads all; a scan without ZooKeeper reads all, or fails |
//! | lag | 15 seconds after a write, a service knows the lag of each partition whose leader responds, even if it hangs or pauses; its shutdown waits for no lookup |
//! | scan | a `TopicScan` outlasts short outages, delivers its window once and in order, and fails only for expired messages of that window |
//! | hidden | with no key but `stop.wait.ms`, a run with an end delivers no aborted message, and either all others or an error; only a lasting obstacle or a late partition fails it |
//! | chain | scans that continue a checkpoint store no message twice, miss only those whose deletion they were allowed to pass, and refuse no log without a cause |
//! | stop | with automatic commits, `stop_after` causes no `ShutDown` error, and a success without a fault has committed all consumed messages |
//! | obstacle | a run with `stop_after` ends on time, fails exactly if it has met an obstacle or cannot be continued, and begins where the last one ended |
//! | dropped | of two workers with the same `stop_after`, one fails exactly if a message is dropped at each delivery |
//! | kept | no commit passes a message that a `Vec`, a pool or a failed worker has kept, or a value that a panic or a failed job has discarded; a job that succeeds has committed all, and a right program succeeds and commits |
//! | stop | `stop` returns at once; the streams then return no message and no error, and the group commits exactly the stored messages |
//! | left | after `stop_before` or `try_give_up`, no message is lost or overtaken in its key, no call fails, and no rebalance or shutdown waits in vain; without a pool or a lost lease, none repeats |
//! | concurrent | `process_concurrently` keeps the order of each key, even in a second call; no commit passes an unfinished message; no handler starts after a seek or a release, and after a failure exactly those of the earlier messages of its partition; a rebalance waits for a slow handler as long as its group allows, and a handler of a moved partition stops no other |
//! | alarm | no worker counts a possible skip, or warns that it has missed a new topic |
//! | end | every stream and every shutdown ends |
//!
//! `Layout::recovery` is five socket timeouts and 150 round trips.
//! A message has no result while the application buffers or postpones it, or after it has rolled back a lost partition.
//! Messages that had expired before the start of a worker count as read. With `fail.on.data.loss`, it must report them.
//!
//! ```text
//!  seed ---> History ---> Cluster ---> Worker ---> ConsumerConnector
//!                            |           |           |          |
//!                            v           v           v          v
//!                            +------> Ledger <--- SimulatedCluster
//! ```
//!
//! The whole `ConsumerConnector` is real, with all its threads, TLS and logins. So is the embedded cluster, which
//! emulates Kafka 2.3 with ZooKeeper and 4.4 without.
//! The application, the sockets and the supervisor of a ZooKeeper session are models.
//! Some ZooKeeper groups also have the registration of a member that is not patient, which prevents the long wait.
//! Only `old_logs`, `hidden_messages` and `chains` have transactions. `auto.offset.reset` is not set, and usually
//! `isolation.level` neither.
//! With ZooKeeper, no topic is replaced faster than `History::replacement_time`, or `limit` and `success` would fail.
//!
//! Each search draws its own kind of history:
//!
//! - `random_jobs`: a fast network, on which workers come and go, topics change, and leaders move.
//! - `random_time_limits`: the same, but `stop_after` ends the workers.
//! - `random_retries`: a job whose manual commits meet an outage that ends its lease.
//! - `random_buffers`: jobs and services with several streams, each of which collects messages, stores them, and
//!   commits. It aims at the rule `ahead`.
//! - `random_networks`: three or six brokers up to 200 ms away, which can have several addresses, a limit on
//!   connections, and connections that are dropped or closed. One broker at a time can be stopped, silent, isolated
//!   from its cluster, or replaced by one of another cluster.
//! - `random_power_cuts`: all brokers fail, and the first one then lists no topic, or only its own partitions.
//! - `random_loads`: one worker with a backlog, which can meet a slow application, live producers, a thin or full link,
//!   and a fault that lasts. It aims at `share`, `flood` and `pause`. The uneven loads add small backlogs, messages
//!   above the fetch size, a quota and a quiet topic. A backlog arrives before or after the worker's first fetch, so
//!   it meets both a new and an old fetch session.
//!
//! The files:
//!
//! - `search`: the tests of random histories
//! - `rules`: what the workers have received and stored, and the rules
//! - `history`: the steps of a history, and their random choice
//! - `cluster`: runs the steps
//! - `worker`: one connector and its application
//! - `buffering`: an application with several streams, each of which stores its results later
//! - `topics`: the logs, and what has happened to their messages
//! - `layout`: the brokers and the network of a history
//! - `load`: its backlogs, its producers, its slow application, its quota and its thin link
//! - `costs`: the requests and the waits under that load
//! - `servers`, `requests`: the changes of topics and brokers, and the faults of single requests
//! - `old_logs`: the search for the rule `time`, which has its own histories
//! - `elections`: the same for the rule `epoch`
//! - `rewinds`: the same for the rules `void` and `start`
//! - `ties`: the same for the rule `tie`
//! - `lags`: the same for the rule `lag`
//! - `scans`: the same for the rule `scan`
//! - `hidden_messages`: the same for the rule `hidden`
//! - `chains`: the same for the rule `chain`
//! - `time_limits`: the same for the rule `obstacle`
//! - `shared_limits`: the same for the rule `dropped`
//! - `keeping`: the same for the rules `kept`, `stop` and `left`
//! - `concurrency`: the same for the rule `concurrent`
//! - `examples`: histories with a name

mod buffering;
mod chains;
mod cluster;
mod concurrency;
mod costs;
mod elections;
mod examples;
mod hidden_messages;
mod history;
mod keeping;
mod lags;
mod layout;
mod load;
mod old_logs;
mod requests;
mod rewinds;
mod rules;
mod scans;
mod search;
mod servers;
mod shared_limits;
mod ties;
mod time_limits;
mod topics;
mod worker;
