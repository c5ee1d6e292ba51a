//! The lookup of a broker's name blocks its thread.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use crossbeam_channel::bounded;

use crate::cluster::resolver::tests::name_with;
use crate::net::broker::canceller::Canceller;
use crate::net::broker::connect::resolve;
use crate::net::broker::tests::LIMIT;

#[test]
fn the_wait_for_a_lookup_ends_at_its_timeout_or_its_stop() {
    let (_running, ended) = bounded::<()>(0);
    let name = name_with(move || {
        let _ = ended.recv_timeout(LIMIT);
        Err(ErrorKind::NotFound.into())
    });
    let timeout = Duration::from_millis(120);
    let began = Instant::now();
    let error = resolve(&name, timeout, &Canceller::new()).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
    assert!(began.elapsed() >= timeout);
    resolve(&name, LIMIT, &Canceller::with_reason(|| true)).unwrap_err();
    assert!(began.elapsed() < LIMIT);
}
