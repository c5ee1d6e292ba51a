//! The guide's function that reads the key, the timestamp and a header of a message.

use kafka_zk_consumer::protocol::NewMessage;

use crate::kit::orders;

include!("blocks/fields.rs");

#[test]
fn a_description_has_each_field_that_the_producer_has_set() {
    let full = NewMessage {
        key: Some(b"alice"),
        value: Some(b"tea"),
        timestamp: Some(1_798_101_000_000),
        headers: &[("other", Some(b"b2")), ("trace", Some(b"a1"))],
    };
    for (content, expected) in [
        (full, r#"Some("alice") Some(1798101000000) Some("a1")"#),
        (NewMessage::default(), "None None None"),
    ] {
        let message = Message::new(orders(2), 7, &content).unwrap();
        assert_eq!(describe(&message), format!("orders/2 at 7: {expected}"));
    }
}
