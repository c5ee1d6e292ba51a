//! Second attempts for some of many nodes.

use crate::zk::{ZkClient, ZkError, Znode};

/// Reads nodes with unusable data again, because the response may be damaged.
pub(super) fn reread(
    zk: &ZkClient,
    paths: &[String],
    nodes: &mut [Result<Option<Znode>, ZkError>],
    is_usable: impl Fn(&[u8]) -> bool,
) {
    let is_unusable = |node: &Result<Option<Znode>, ZkError>| match node {
        Ok(Some(node)) => !is_usable(&node.data),
        Ok(None) | Err(_) => false,
    };
    redo(paths, nodes, is_unusable, |again| zk.get_all(again));
}

/// Repeats an operation for the nodes whose result requires it, and replaces these results.
pub(super) fn redo<N: Clone, T>(
    nodes: &[N],
    results: &mut [T],
    is_selected: impl Fn(&T) -> bool,
    attempt: impl FnOnce(&[N]) -> Vec<T>,
) {
    let again: Vec<N> = nodes
        .iter()
        .zip(results.iter())
        .filter(|(_, result)| is_selected(result))
        .map(|(node, _)| node.clone())
        .collect();
    if !again.is_empty() {
        replace(results, is_selected, attempt(&again));
    }
}

/// Replaces the selected results by those of a second attempt.
pub(super) fn replace<T>(results: &mut [T], is_selected: impl Fn(&T) -> bool, second: Vec<T>) {
    let places = results.iter_mut().filter(|result| is_selected(result));
    for (place, result) in places.zip(second) {
        *place = result;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_of_a_second_attempt_replace_the_first() {
        let mut results = vec!["ok", "again", "ok", "again"];
        redo(
            &[1, 2, 3, 4],
            &mut results,
            |result| *result == "again",
            |nodes| {
                assert_eq!(nodes, [2, 4]);
                vec!["second", "again"]
            },
        );
        assert_eq!(results, ["ok", "second", "ok", "again"]);
    }
}
