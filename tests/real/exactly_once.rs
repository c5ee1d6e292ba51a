//! The example `exactly_once` on a real PostgreSQL.

use kafka_zk_consumer::embedded::{BrokerVersion, EmbeddedCluster};
use kafka_zk_consumer::protocol::NewMessage;
use postgres::Client;
use rustix::process::Signal;

use crate::members::example::{RunningExample, example, produce_orders};
use crate::members::*;
use crate::support::*;

#[test]
fn a_join_during_a_slow_transaction_repeats_no_row() {
    let mut shop = Shop::start();
    let (mut first, lock) = shop.member_in_transaction();
    // Its id sorts first, so it gets the partition, and the same messages.
    let mut second = shop.member("consumer.id=a");
    second.run_until("both transactions", |_| shop.waiting_transactions() == 2);
    drop(lock);
    shop.assert_each_order_once(&mut second);
    first.signal(Signal::INT);
    first.assert_exit(0, "");
}

#[test]
fn a_killed_member_loses_and_repeats_no_row() {
    let mut shop = Shop::start();
    let (first, lock) = shop.member_in_transaction();
    first.signal(Signal::KILL);
    drop(lock);
    shop.assert_each_order_once(&mut shop.member(""));
}

#[test]
fn a_member_outlasts_a_restart_of_the_database() {
    let mut shop = Shop::start();
    let (mut member, _lock) = shop.member_in_transaction();
    shop.server.crash();
    member.run_until("a retry", |it| it.log().contains("Connection refused"));
    shop.server.restart();
    shop.client = shop.server.connect();
    shop.assert_each_order_once(&mut member);
}

#[test]
fn a_signal_ends_a_member_whose_statement_hangs() {
    let mut shop = Shop::start();
    let (_first, _lock) = shop.member_in_transaction();
    // Both wait for the rows of the first member.
    let mut service = shop.member("group.id=service\ndrain.timeout.ms=100");
    let mut job = shop.job("group.id=job\ndrain.timeout.ms=100");
    job.run_until("all transactions", |_| shop.waiting_transactions() == 3);
    service.signal(Signal::TERM);
    job.signal(Signal::TERM);
    service.assert_exit(0, "the database does not respond");
    job.assert_exit(1, "the database does not respond");
}

#[test]
fn rejected_values_are_dead_letters_once() {
    let mut shop = Shop::start();
    let rejected = ["no JSON", r#"{"id":2,"item":"\u0000"}"#];
    produce_orders(&shop.cluster, 0, [1]);
    shop.cluster.produce(TOPIC, 0, rejected).unwrap();
    produce_orders(&shop.cluster, 0, [1, 3]);
    shop.job("")
        .assert_exit(0, "2 of orders/0 is a dead letter");
    shop.job("group.id=rewound").assert_exit(0, "");
    assert_eq!(shop.ids(), [1, 1, 3]);
    let letters = shop.column("select position from dead_letters order by 1");
    assert_eq!(letters, [1, 2]);
}

#[test]
fn a_recreated_topic_adds_each_different_message() {
    let mut shop = Shop::start();
    let order = |key: &'static str, value: &'static str, time| NewMessage {
        key: Some(key.as_bytes()),
        value: Some(value.as_bytes()),
        timestamp: Some(time),
        headers: &[],
    };
    let (tea, rice) = (r#"{"id":1,"item":"tea"}"#, r#"{"id":2,"item":"rice"}"#);
    let old = [("a", tea, 1); 5].map(|(key, value, time)| order(key, value, time));
    shop.cluster.produce_messages(TOPIC, 0, old).unwrap();
    shop.job("").assert_exit(0, "");

    shop.cluster.delete_topic(TOPIC).unwrap();
    shop.cluster.create_topic(TOPIC, 1, 1).unwrap();
    let new = [
        order("a", tea, 1),
        order("b", tea, 1),
        order("a", tea, 2),
        order("a", rice, 1),
    ];
    shop.cluster.produce_messages(TOPIC, 0, new).unwrap();
    shop.job("").assert_exit(0, "");
    assert_eq!(shop.ids(), [1, 1, 1, 1, 1, 1, 1, 2]);
}

#[test]
fn an_aborted_order_is_not_stored() {
    let mut shop = Shop::start();
    let order = NewMessage {
        value: Some(br#"{"id":1,"item":"tea"}"#),
        ..NewMessage::default()
    };
    let cluster = &shop.cluster;
    let id = cluster.begin_transaction().unwrap();
    cluster
        .produce_in_transaction(id, TOPIC, 0, [order])
        .unwrap();
    cluster.abort_transaction(id).unwrap();
    produce_orders(cluster, 0, [2]);
    shop.job("").assert_exit(0, "");
    assert_eq!(shop.ids(), [2]);
}

#[test]
fn a_wrong_password_or_schema_ends_the_service() {
    let mut shop = Shop::start();
    produce_orders(&shop.cluster, 0, [1, 2]);
    for (change, error) in [
        (
            "alter user tester password 'other'",
            "password authentication failed",
        ),
        (
            "alter user tester password 'secret'; create table orders (id int)",
            "does not exist",
        ),
        (
            "alter table orders add item text, add check (id < 2)",
            "violates check constraint",
        ),
    ] {
        shop.client.batch_execute(change).unwrap();
        shop.member("").assert_exit(1, error);
    }
    shop.client.batch_execute("drop table orders").unwrap();
    shop.job("").assert_exit(0, "");
    assert_eq!(shop.ids(), [1, 2]);
}

#[test]
fn a_wrong_key_of_the_table_seen_fails_the_job() {
    let mut shop = Shop::start();
    produce_orders(&shop.cluster, 0, [1, 2]);
    for change in [
        "create table seen (source text, position bigint, hash bytea)",
        "alter table seen add primary key (source)",
    ] {
        shop.client.batch_execute(change).unwrap();
        shop.job("").assert_exit(1, "ON CONFLICT");
    }
}

#[test]
fn without_arguments_it_needs_only_a_database() {
    let mut program = assert_cmd::Command::new(example("exactly_once"));
    let failure = program.env_remove("DATABASE_URL").assert().code(1);
    let advice = String::from_utf8_lossy(&failure.get_output().stderr);
    assert!(advice.contains("service postgresql start"), "{advice}");

    let mut shop = Shop::start();
    program
        .env("DATABASE_URL", shop.server.url())
        .assert()
        .success();
    assert_eq!(shop.ids(), Vec::from_iter(1..=20));
}

#[test]
#[ignore = "takes three minutes"]
fn a_dead_database_ends_only_a_job() {
    let mut shop = Shop::start();
    produce_orders(&shop.cluster, 0, [1]);
    shop.server.crash();
    let (mut service, mut job) = (shop.member("group.id=service"), shop.job(""));
    job.run_until("half of the retries", |it| it.log().lines().count() > 90);
    job.assert_exit(1, "stored nothing for 3 minutes");
    service.signal(Signal::TERM);
    service.assert_exit(0, "retrying");
}

/// A topic with one partition, and an empty database.
struct Shop {
    cluster: EmbeddedCluster,
    client: Client,
    server: Postgres,
}

impl Shop {
    fn start() -> Self {
        let cluster = quick_cluster().version(BrokerVersion::V2_3);
        let server = Postgres::start();
        Self {
            cluster: cluster.topic(TOPIC, 1, 1).start().unwrap(),
            client: server.connect(),
            server,
        }
    }

    fn member(&self, keys: &str) -> RunningExample {
        let url = self.server.url();
        RunningExample::start(
            "exactly_once",
            &self.cluster,
            keys,
            &[("DATABASE_URL", &url)],
        )
    }

    fn job(&self, keys: &str) -> RunningExample {
        self.member(&format!("stop.at.end=true\n{keys}"))
    }

    /// Starts a member that stores 10 orders without a commit, and waits within the next 10 until the client is dropped.
    fn member_in_transaction(&mut self) -> (RunningExample, Client) {
        let mut lock = self.server.connect();
        let slow_table = "
            create table orders (id bigint, item text);
            create function slow() returns trigger language plpgsql
                as 'begin perform pg_advisory_xact_lock(1); return new; end';
            create trigger slow before insert on orders for each row when (new.id = 15) execute function slow();
            select pg_advisory_lock(1)";
        lock.batch_execute(slow_table).unwrap();
        produce_orders(&self.cluster, 0, 0..10);
        let mut member = self.member("consumer.id=z");
        member.run_until("the first rows", |_| self.ids().len() == 10);
        produce_orders(&self.cluster, 0, 10..20);
        member.run_until("a transaction", |_| self.waiting_transactions() == 1);
        (member, lock)
    }

    /// Writes a last order, stops the member after it, and checks the rows and the commit.
    #[track_caller]
    fn assert_each_order_once(&mut self, member: &mut RunningExample) {
        produce_orders(&self.cluster, 0, [20]);
        member.run_until("the last row", |_| self.ids().contains(&20));
        member.signal(Signal::TERM);
        member.assert_exit(0, "");
        assert_eq!(self.ids(), Vec::from_iter(0..=20));
        let offset = stored_offset(&self.cluster.shell(), "exactly_once", TOPIC, 0);
        assert_eq!(offset, Some(21));
    }

    fn ids(&mut self) -> Vec<i64> {
        self.column("select id from orders order by 1")
    }

    fn waiting_transactions(&mut self) -> i64 {
        self.column("select count(*) from pg_locks where not granted")[0]
    }

    fn column(&mut self, query: &str) -> Vec<i64> {
        let rows = self.client.query(query, &[]).unwrap();
        rows.iter().map(|row| row.get(0)).collect()
    }
}
