//! Programs that retry a message with a seek, which the guide allows only in a `for` loop.

use std::collections::BTreeSet;

use crate::tests::kit::*;
use crate::{Error, Message};

#[test]
fn a_seek_retries_all_in_a_loop_but_skips_in_a_batch() {
    for (uses_batches, expected) in [(false, &[0, 1][..]), (true, &[1])] {
        simulate(move || {
            let cluster = start(modern(), 1);
            let (connector, mut stream) = join(config(&cluster).stop_at_end(true));
            let mut failed = BTreeSet::new();
            let mut stored = Vec::new();
            // The first attempt fails for each message.
            let mut handle = |message: &Message| -> Result<(), Error> {
                if failed.insert(message.offset()) {
                    return connector.seek(message.topic_partition(), message.offset());
                }
                stored.push(message.offset());
                Ok(())
            };
            if uses_batches {
                let mut handler = |batch: &[Message]| batch.iter().try_for_each(&mut handle);
                while stream
                    .process_batch(seconds(1), &mut handler)
                    .unwrap()
                    .is_some()
                {}
            } else {
                for message in stream {
                    handle(&message.unwrap()).unwrap();
                }
            }
            assert_eq!(stored, expected, "batches: {uses_batches}");
        });
    }
}
