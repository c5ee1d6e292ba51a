//! A program can log its streams and messages.

use crate::tests::kit::*;

#[test]
fn debug_output_consumes_nothing_and_omits_the_content() {
    // KAFKA-1146: printing a stream consumed it.
    simulate(|| {
        let cluster = start(modern(), 1);
        let (_connector, mut stream) = join(config(&cluster));
        stream.peek().unwrap();
        assert!(format!("{stream:?}").starts_with("MessageStream { queued_chunks"));
        let text = format!("{:?}", stream.next().unwrap().unwrap());
        assert!(
            text.ends_with("offset: 0, key_len: None, value_len: Some(1) }"),
            "{text}"
        );
    });
}
