use std::assert_matches;
use std::thread;

use crossbeam_channel::unbounded;

use super::*;
use crate::net::ProtocolVersion;
use crate::net::fake_broker::{FakeBroker, Then, await_hang_up};
use crate::protocol::{MetadataRequest, MetadataResponse};
use crate::thread::Stopper;

const LONG: Duration = Duration::from_secs(20);

#[test]
fn calls_share_one_connection() {
    let (broker, pool) = (responding(), ConnectionPool::default());
    let options = options();
    for socket_timeout in [LONG, 2 * LONG, LONG] {
        let options = SimpleConsumerOptions {
            socket_timeout,
            ..options.clone()
        };
        request(&pool, &broker.as_broker(1), &options).unwrap();
    }
    assert_eq!(broker.connections(), 1);
}

#[test]
fn another_client_version_or_cluster_gets_a_new_connection() {
    let changes: [fn(&mut SimpleConsumerOptions, &ConnectionPool); 3] = [
        |options, _| options.client_id.push('x'),
        |options, _| options.broker_version = ProtocolVersion::V0_9,
        |_, pool| pool.cluster.learn(Some("new")),
    ];
    for change in changes {
        let (broker, pool) = (responding(), ConnectionPool::default());
        let mut options = options();
        request(&pool, &broker.as_broker(1), &options).unwrap();
        change(&mut options, &pool);
        request(&pool, &broker.as_broker(1), &options).unwrap();
        assert_eq!(broker.connections(), 2);
    }
}

#[test]
fn a_connection_that_the_broker_closes_causes_no_failure() {
    // The second request meets the close on its way, and the third may find it before.
    let broker = FakeBroker::handling::<MetadataRequest>(|received, stream| {
        if received.before == 1 {
            return Then::Reset;
        }
        received.send(stream, &MetadataResponse::default());
        Then::Continue
    });
    let (pool, options) = (ConnectionPool::default(), options());
    for _ in 0..2 {
        request(&pool, &broker.as_broker(1), &options).unwrap();
    }
    broker.hang_up();
    request(&pool, &broker.as_broker(1), &options).unwrap();
    assert_eq!(broker.connections(), 3);
}

#[test]
fn a_slow_call_delays_no_other_and_ends_at_its_stop() {
    let (received, is_received) = unbounded();
    let broker = FakeBroker::handling::<MetadataRequest>(move |request, stream| {
        if request.before == 1 {
            received.send(()).unwrap();
            return await_hang_up(stream);
        }
        request.send(stream, &MetadataResponse::default());
        Then::Continue
    });
    let (pool, options, broker) = (ConnectionPool::default(), options(), &broker.as_broker(1));
    request(&pool, broker, &options).unwrap();
    let stopper = Stopper::new();
    let end = CallEnd::at(&stopper.signal());
    thread::scope(|scope| {
        let slow = scope.spawn(|| pool.call(broker, options.clone(), &end, metadata));
        is_received.recv_timeout(LONG).unwrap();
        request(&pool, broker, &options).unwrap();
        stopper.stop();
        assert_matches!(slow.join().unwrap(), Err(Error::Closed));
    });
    request(&pool, broker, &options).unwrap();
}

#[test]
fn keeps_only_the_latest_connections_until_the_close() {
    let (broker, pool, options) = (responding(), ConnectionPool::default(), options());
    let kept = || Vec::from_iter((-1..20).filter(|id| pool.has_idle(&broker.as_broker(*id))));
    for id in (0..20).chain([-1]) {
        request(&pool, &broker.as_broker(id), &options).unwrap();
    }
    assert_eq!(kept(), Vec::from_iter(4..20));
    pool.close();
    request(&pool, &broker.as_broker(0), &options).unwrap();
    assert!(kept().is_empty());
}

#[test]
fn a_silent_connection_also_closes_the_other_one() {
    let silent = FakeBroker::handling::<MetadataRequest>(|request, stream| {
        if request.before == 2 {
            return await_hang_up(stream);
        }
        request.send(stream, &MetadataResponse::default());
        Then::Continue
    });
    let (pool, mut options, broker) = (ConnectionPool::default(), options(), &silent.as_broker(1));
    let never = Stopper::new();
    let end = CallEnd::at(&never.signal());
    let both = |channel: &mut _| metadata(channel).and(request(&pool, broker, &options));
    pool.call(broker, options.clone(), &end, both).unwrap();
    assert_eq!(pool.state.lock().idle.len(), 2);
    options.socket_timeout = Duration::from_millis(50);
    request(&pool, broker, &options).unwrap_err();
    assert!(!pool.has_idle(broker));
}

#[test]
fn a_channel_keeps_a_recent_connection_and_can_cancel_it() {
    let (fake, pool, options) = (responding(), ConnectionPool::default(), options());
    let (broker, canceller) = (&fake.as_broker(1), Canceller::new());
    let supplied = || {
        let mut channel = RequestChannel::new(fake.address(), options.clone(), canceller.clone());
        channel.use_pool(&pool, broker, CheckoutMode::Owned);
        metadata(&mut channel).unwrap();
        channel
    };
    request(&pool, broker, &options).unwrap();
    let mut channel = supplied();
    assert_eq!((fake.connections(), pool.has_idle(broker)), (1, false));
    canceller.cancel();
    assert!(channel.is_stale());
}

#[test]
fn a_channel_leaves_connections_that_it_cannot_take_over() {
    for (receive_buffer_bytes, idle) in [(65536, Duration::ZERO), (0, MAX_IDLE_AT_HANDOVER)] {
        let (fake, pool, options) = (responding(), ConnectionPool::default(), options());
        let broker = &fake.as_broker(1);
        request(&pool, broker, &options).unwrap();
        pool.state.lock().idle[0].connection.used = Some(sync::now() - idle);
        let options = SimpleConsumerOptions {
            receive_buffer_bytes,
            ..options
        };
        let mut channel = RequestChannel::new(fake.address(), options, Canceller::new());
        channel.use_pool(&pool, broker, CheckoutMode::Owned);
        metadata(&mut channel).unwrap();
        assert_eq!((fake.connections(), pool.has_idle(broker)), (2, true));
    }
}

fn responding() -> FakeBroker {
    FakeBroker::responding(|_: MetadataRequest| MetadataResponse::default())
}

fn options() -> SimpleConsumerOptions {
    SimpleConsumerOptions {
        broker_version: ProtocolVersion::V0_8,
        ..SimpleConsumerOptions::default()
    }
}

fn metadata(channel: &mut RequestChannel) -> Result<(), Error> {
    channel.call(&MetadataRequest::default(), 0).map(drop)
}

fn request(
    pool: &ConnectionPool,
    broker: &Broker,
    options: &SimpleConsumerOptions,
) -> Result<(), Error> {
    let never = Stopper::new();
    let end = CallEnd::at(&never.signal());
    pool.call(broker, options.clone(), &end, metadata)
}
