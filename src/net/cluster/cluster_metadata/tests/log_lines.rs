//! The log lines of refreshes and their requests.

use super::*;
use crate::runtime::sleep;
use crate::support::observe_log;

#[test]
#[cfg_attr(not(feature = "embedded"), ignore = "needs sockets in memory")]
fn each_refresh_logs_the_first_cause_that_applies() {
    simulate(|| {
        let broker = FakeBroker::responding(healthy);
        let metadata = metadata_of(&Directory::of(vec![broker.as_broker(1)]));
        let stopper = never();
        let stop = stopper.signal();
        let view_of = |topic| metadata.view_of(&firsts(&[topic]), &stop).unwrap();
        let confirm = || metadata.confirm(&names(&["a"]), Confirmation::IfReachable, &stop);
        let lines = lines_after("test-client refreshes metadata ", || {
            confirm().unwrap();
            // A fresh view causes no line.
            view_of("a");
            metadata.request_refresh();
            confirm().unwrap();
            metadata.request_refresh();
            sleep(options().max_age);
            view_of("a");
            sleep(options().max_age);
            view_of("b");
            view_of("c");
        });
        let expected = [
            "version 0: first use",
            "version 1, 0 ms old: to confirm the leaders",
            "version 2, 20000 ms old: marked as stale",
            "version 3, 20000 ms old: too old",
            "version 4, 0 ms old: a leader is unknown",
        ];
        assert_eq!(lines, expected);
    });
}

#[test]
fn the_background_logs_only_requests_with_up_to_three_names() {
    let server = FakeBroker::responding(healthy);
    let broker = server.as_broker(1);
    let metadata = metadata_of(&Directory::of(vec![broker.clone()])).for_background();
    for (topics, text) in [
        (&["a", "b", "c"][..], "a, b, c"),
        (&["a", "b", "c", "d"], "4 topics"),
    ] {
        let lines = lines_after("test-client ", || {
            metadata.refresh(&names(topics), &never().signal()).unwrap();
        });
        let expected =
            format!("requests metadata of {text} from broker {broker}, in the background");
        assert_eq!(lines, [expected]);
    }
}

/// Returns the rest of each line of `call` that begins with `prefix`.
fn lines_after(prefix: &'static str, call: impl FnOnce()) -> Vec<String> {
    let (sender, lines) = std::sync::mpsc::channel();
    let observer = move |record: &log::Record<'_>| {
        if let Some(rest) = record.args().to_string().strip_prefix(prefix) {
            sender.send(rest.to_owned()).unwrap();
        }
    };
    observe_log(observer, call);
    lines.try_iter().collect()
}
