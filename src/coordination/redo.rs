//! Second attempts for some of many nodes.

use crate::zk::{CreateOutcome, NodeLifetime, ZkClient, ZkError, Znode};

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

/// Creates nodes in one round trip, or in three if parents are missing.
pub(super) fn create_all(
    zk: &ZkClient,
    nodes: &[(String, Vec<u8>)],
    mode: NodeLifetime,
) -> Vec<Created> {
    let mut outcomes = zk.create_all(nodes, mode);
    redo(nodes, &mut outcomes, lacks_parent, |orphans| {
        let parents: Vec<(String, Vec<u8>)> =
            parents(orphans.iter().map(|(path, _)| path.as_str()))
                .into_iter()
                .map(|path| (path, Vec::new()))
                .collect();
        zk.create_all(&parents, NodeLifetime::Persistent);
        zk.create_all(orphans, mode)
    });
    // One by one, to find out why a parent is still missing.
    redo(nodes, &mut outcomes, lacks_parent, |orphans| {
        let orphans = orphans.iter();
        orphans
            .map(|(path, data)| zk.create_with_parents(path, data, mode))
            .collect()
    });
    outcomes
}

type Created = Result<CreateOutcome, ZkError>;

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
        let places = results.iter_mut().filter(|result| is_selected(result));
        for (place, result) in places.zip(attempt(&again)) {
            *place = result;
        }
    }
}

/// Returns all ancestors of `paths` without duplicates, parents first.
fn parents<'a>(paths: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut parents: Vec<String> = paths
        .into_iter()
        .flat_map(|path| path.match_indices('/').map(|(end, _)| path.split_at(end).0))
        .filter(|parent| !parent.is_empty())
        .map(str::to_owned)
        .collect();
    parents.sort();
    parents.dedup();
    parents
}

fn lacks_parent(outcome: &Created) -> bool {
    matches!(outcome, Err(ZkError::NoNode { .. }))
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

    #[test]
    fn parents_come_once_and_before_their_children() {
        assert_eq!(
            parents(["/a/o/t/0", "/a/o/t/1", "/a/o/u/0", "/x"]),
            ["/a", "/a/o", "/a/o/t", "/a/o/u"]
        );
    }
}
