//! The Cargo features of a release, and the features that each enables.

use std::collections::BTreeSet;

use crate::listing::assert_nothing_removed;

#[test]
fn released_features_remain() {
    let manifest = include_str!("../../Cargo.toml").lines();
    let table = manifest.skip_while(|it| *it != "[features]").skip(1);
    let table = table.take_while(|it| !it.starts_with('['));
    let mut lines = BTreeSet::new();
    for (name, list) in table.filter_map(|it| it.split_once(" = [")) {
        lines.insert(format!("{name}: feature"));
        let entries = list.split('"').skip(1).step_by(2);
        let features = entries.filter(|it| !it.contains([':', '/']));
        lines.extend(features.map(|it| format!("{name}: enables {it}")));
    }
    assert_nothing_removed("features.txt", &lines);
}
