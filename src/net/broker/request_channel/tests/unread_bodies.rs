//! A connection with an unread part of a response is closed, or the next request would read that part as its own.

use super::*;

#[test]
fn a_call_that_ends_within_a_response_disconnects() {
    let broker = builder().start();
    let channel = FairMutex::new(channel_to(&broker));
    let mut call = Call::start(&channel, Duration::ZERO);
    let request = MetadataRequest::default();
    call.channel.begin_response(&request, 0, 1024).unwrap();
    drop(call);
    assert!(channel.lock().connection.is_none());
}

#[test]
fn a_failure_in_the_skipped_rest_disconnects() {
    let broker = FakeBroker::handling::<MetadataRequest>(|received, stream| {
        let mut frame = received.frame(&MetadataResponse::default());
        // The size announces further bytes, which never arrive.
        frame[3] += 100;
        stream.write_all(&frame).unwrap();
        Then::HangUp
    });
    let mut channel = channel_to(&broker);
    let response = channel.call(&MetadataRequest::default(), 0).unwrap();
    assert_eq!(response, MetadataResponse::default());
    assert!(channel.connection.is_none());
}

fn channel_to(broker: &FakeBroker) -> RequestChannel {
    let options = SimpleConsumerOptions {
        broker_version: ProtocolVersion::V0_8,
        socket_timeout: LONG,
        ..SimpleConsumerOptions::default()
    };
    RequestChannel::new(broker.address(), options, Canceller::new())
}
