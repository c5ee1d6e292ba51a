//! `Decoder` and `DecodedStream`.

use kafka_zk_consumer::protocol::NewMessage;
use kafka_zk_consumer::{
    BytesDecoder, Decoder, DecoderError, IntegerDecoder, LongDecoder, ShortDecoder, StreamError,
    StringDecoder,
};

use super::{cluster, config, connect, offset, orders};

#[test]
fn decoders_read_the_formats_of_kafka() {
    assert_eq!(BytesDecoder.decode(b"\xff").unwrap(), [255]);
    assert_eq!(
        StringDecoder::lossy().decode(b"a\xff").unwrap(),
        "a\u{fffd}"
    );
    assert!(StringDecoder::strict().decode(b"a\xff").is_err());
    assert_eq!(ShortDecoder.decode(&[255, 254]).unwrap(), -2);
    assert_eq!(IntegerDecoder.decode(&[0, 0, 1, 2]).unwrap(), 258);
    assert_eq!(
        LongDecoder.decode(&[0, 0, 0, 1, 0, 0, 0, 0]).unwrap(),
        1 << 32
    );
    let error = LongDecoder.decode(&[1]).unwrap_err();
    assert_eq!(error.to_string(), "1 bytes instead of 8");
}

#[test]
fn stream_continues_after_an_undecodable_message() {
    let cluster = cluster(&[]);
    cluster.create_topic("orders", 1, 1).unwrap();
    let message = |key, value| NewMessage {
        key,
        value,
        ..NewMessage::default()
    };
    let messages = [
        message(Some(&b"\0"[..]), None),
        message(Some(b"\0\x07"), Some(&b"a"[..])),
    ];
    cluster.produce_messages("orders", 0, messages).unwrap();
    let stream = connect(config(&cluster))
        .create_message_stream("orders")
        .unwrap();
    let mut decoded = stream.decoded(ShortDecoder, StringDecoder::strict());
    let error = decoded.next().unwrap().unwrap_err();
    assert!(matches!(
        error,
        StreamError::Undecodable {
            offset: 0,
            part: "key",
            ..
        }
    ));
    assert_eq!(
        error.to_string(),
        "key in orders/0 at offset 0 cannot be decoded: 1 bytes instead of 2"
    );
    let it = decoded.next().unwrap().unwrap();
    assert_eq!((it.topic(), it.partition(), it.offset()), ("orders", 0, 1));
    assert_eq!(
        (it.topic_partition(), it.raw().value()),
        (&orders(0), Some(&b"a"[..]))
    );
    assert_eq!(
        (it.key(), it.message().map(String::as_str)),
        (Some(&7), Some("a"))
    );
    decoded.stream().seek(&orders(0), 0).unwrap();
    assert_eq!(offset(decoded.into_stream().next()), 0);
}

#[test]
fn bounded_stream_decodes_with_a_closure_and_keeps_null() {
    let cluster = cluster(&[("orders", 1)]);
    let streams = connect(config(&cluster)).create_bounded_streams_for([orders(0)], 1);
    let first_byte = |bytes: &[u8]| Ok::<_, DecoderError>(bytes[0]);
    let decoded = streams.unwrap().remove(0).decoded(LongDecoder, first_byte);
    let pairs = Vec::from_iter(decoded.map(|it| it.unwrap().into_key_and_message()));
    assert_eq!(pairs, [b'a', b'b', b'c'].map(|it| (None, Some(it))));
}
