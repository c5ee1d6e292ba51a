//! The tree of nodes, and the writes that change it.

use std::collections::{BTreeSet, HashMap};
use std::mem;

use crate::embedded::zookeeper::data::node::{ChildCounters, DataVersion, Node};
use crate::embedded::zookeeper::data::node_path;
use crate::embedded::zookeeper::data::node_path::SYSTEM_NODES;
use crate::embedded::zookeeper::data::transaction::{
    Acl, Change, CreateMode, Moment, NodeError, Operation, WriteOutcome,
};

/// All nodes, by full path.
#[derive(Clone, Debug)]
pub(crate) struct DataTree {
    nodes: HashMap<String, Node>,
    /// Paths of ephemeral nodes by session.
    ephemerals: HashMap<i64, BTreeSet<String>>,
}

impl DataTree {
    pub(crate) fn new() -> Self {
        let mut tree = Self {
            nodes: HashMap::new(),
            ephemerals: HashMap::new(),
        };
        for (path, child) in SYSTEM_NODES.iter().zip(["zookeeper", "quota", ""]) {
            let moment = Moment { zxid: 0, time: 0 };
            let mut node = Node::new(Some(Vec::new()), Acl::open(), None, moment);
            node.children
                .extend((!child.is_empty()).then(|| child.to_owned()));
            tree.nodes.insert((*path).to_owned(), node);
        }
        tree
    }

    pub(crate) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Returns a node. An empty path is the root.
    pub(crate) fn get(&self, path: &str) -> Result<&Node, NodeError> {
        let path = if path.is_empty() { "/" } else { path };
        self.nodes.get(path).ok_or(NodeError::NoNode)
    }

    pub(crate) fn ephemerals(&self, session: i64) -> Vec<String> {
        let paths = self.ephemerals.get(&session);
        paths.into_iter().flatten().cloned().collect()
    }

    /// Executes a write of a session. After an error nothing has changed.
    pub(crate) fn apply(
        &mut self,
        operation: Operation,
        session: i64,
        moment: Moment,
    ) -> Result<(WriteOutcome, Change), NodeError> {
        match operation {
            Operation::Create {
                path,
                data,
                acl,
                flags,
            } => self.create(path, flags, (data, acl), session, moment),
            Operation::Delete { path, version } => {
                let change = self.delete(path, version, moment)?;
                Ok((WriteOutcome::Deleted, change))
            }
            Operation::SetData {
                path,
                data,
                version,
            } => self.set_data(path, data, version, moment),
            Operation::SetAcl { path, acl, version } => {
                if acl.is_empty() {
                    return Err(NodeError::InvalidAcl);
                }
                let node = self.get_mut(&path)?;
                matches(version, node.aversion)?;
                let acl = mem::replace(&mut node.acl, acl);
                node.aversion = node.aversion.wrapping_add(1);
                let outcome = WriteOutcome::AclSet(node.stat());
                Ok((outcome, Change::AclSet { path, acl }))
            }
            Operation::Check { path, version } => {
                matches(version, self.get(&path)?.written.version)?;
                Ok((WriteOutcome::Checked, Change::Checked))
            }
        }
    }

    /// Undoes a change. Changes must be undone in reverse order.
    pub(crate) fn undo(&mut self, change: Change) {
        match change {
            Change::Created { path, parent } => {
                self.remove(&path);
                self.restore_parent(&path, parent);
            }
            Change::Deleted { path, node, parent } => {
                self.insert(path.clone(), *node);
                self.restore_parent(&path, parent);
            }
            Change::DataSet {
                path,
                data,
                written,
            } => {
                if let Some(node) = self.nodes.get_mut(&path) {
                    node.data = data;
                    node.written = written;
                }
            }
            Change::AclSet { path, acl } => {
                if let Some(node) = self.nodes.get_mut(&path) {
                    node.acl = acl;
                    node.aversion = node.aversion.wrapping_sub(1);
                }
            }
            Change::Checked => {}
        }
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.nodes.keys().map(String::as_str)
    }

    /// Restores a persistent node from the journal, and keeps its current children.
    ///
    /// Returns `false` if its parent does not exist.
    pub(crate) fn restore(&mut self, path: String, mut node: Node) -> bool {
        if let Some(present) = self.nodes.get_mut(&path) {
            node.children = mem::take(&mut present.children);
            *present = node;
            return true;
        }
        let has_parent = self.parent_mut(&path).is_some();
        if has_parent {
            self.insert(path, node);
        }
        has_parent
    }

    /// Restores the counters of a node's children. Returns `false` if the node does not exist.
    pub(crate) fn restore_children(&mut self, path: &str, children: ChildCounters) -> bool {
        let Some(node) = self.nodes.get_mut(path) else {
            return false;
        };
        node.child_counters = children;
        true
    }

    /// Repeats a deletion from the journal. Returns `false` if the node has children or is a system node.
    pub(crate) fn restore_deletion(&mut self, path: &str) -> bool {
        let is_leaf = self.get(path).map_or(true, |node| node.children.is_empty());
        let can_delete = is_leaf && !SYSTEM_NODES.contains(&path);
        if can_delete {
            self.remove(path);
        }
        can_delete
    }

    /// Creates a node. As in ZooKeeper 3.4, the order of the checks decides which error is returned.
    fn create(
        &mut self,
        mut path: String,
        flags: i32,
        (data, acl): (Option<Vec<u8>>, Vec<Acl>),
        session: i64,
        moment: Moment,
    ) -> Result<(WriteOutcome, Change), NodeError> {
        let (parent_path, _) = node_path::split(&path)?;
        if acl.is_empty() {
            return Err(NodeError::InvalidAcl);
        }
        let parent = self.get(parent_path)?;
        let mode = CreateMode::from_flags(flags).ok_or(NodeError::BadArguments)?;
        if mode.is_sequential() {
            path.push_str(&format!("{:010}", parent.child_counters.creates));
        }
        if !node_path::is_valid(&path) {
            return Err(NodeError::BadArguments);
        }
        if self.nodes.contains_key(&path) {
            return Err(NodeError::NodeExists);
        }
        if parent.owner.is_some() {
            return Err(NodeError::NoChildrenForEphemerals);
        }
        let owner = mode.is_ephemeral().then_some(session);
        let node = Node::new(data, acl, owner, moment);
        let before = parent.child_counters;
        self.insert(path.clone(), node);
        self.touch_parent(&path, 1, moment);
        let change = Change::Created {
            path: path.clone(),
            parent: before,
        };
        Ok((WriteOutcome::Created(path), change))
    }

    fn delete(
        &mut self,
        path: String,
        version: Option<i32>,
        moment: Moment,
    ) -> Result<Change, NodeError> {
        let (parent, _) = node_path::split(&path)?;
        if SYSTEM_NODES.contains(&path.as_str()) {
            return Err(NodeError::BadArguments);
        }
        let parent = self.get(parent)?.child_counters;
        let node = self.get(&path)?;
        matches(version, node.written.version)?;
        if !node.children.is_empty() {
            return Err(NodeError::NotEmpty);
        }
        let node = self.remove(&path).ok_or(NodeError::NoNode)?;
        self.touch_parent(&path, 0, moment);
        let node = Box::new(node);
        Ok(Change::Deleted { path, node, parent })
    }

    fn set_data(
        &mut self,
        path: String,
        data: Option<Vec<u8>>,
        version: Option<i32>,
        moment: Moment,
    ) -> Result<(WriteOutcome, Change), NodeError> {
        let node = self.get_mut(&path)?;
        matches(version, node.written.version)?;
        let written = DataVersion {
            zxid: moment.zxid,
            time: moment.time,
            version: node.written.version.wrapping_add(1),
        };
        let data = mem::replace(&mut node.data, data);
        let written = mem::replace(&mut node.written, written);
        let change = Change::DataSet {
            path,
            data,
            written,
        };
        Ok((WriteOutcome::DataSet(node.stat()), change))
    }

    fn get_mut(&mut self, path: &str) -> Result<&mut Node, NodeError> {
        let path = if path.is_empty() { "/" } else { path };
        self.nodes.get_mut(path).ok_or(NodeError::NoNode)
    }

    fn insert(&mut self, path: String, node: Node) {
        if let Some((parent, name)) = self.parent_mut(&path) {
            parent.children.insert(name);
        }
        if let Some(owner) = node.owner {
            let owned = self.ephemerals.entry(owner).or_default();
            owned.insert(path.clone());
        }
        self.nodes.insert(path, node);
    }

    fn remove(&mut self, path: &str) -> Option<Node> {
        let node = self.nodes.remove(path)?;
        if let Some((parent, name)) = self.parent_mut(path) {
            parent.children.remove(&name);
        }
        if let Some(owner) = node.owner
            && let Some(owned) = self.ephemerals.get_mut(&owner)
        {
            owned.remove(path);
            if owned.is_empty() {
                self.ephemerals.remove(&owner);
            }
        }
        Some(node)
    }

    fn touch_parent(&mut self, path: &str, creates: i32, moment: Moment) {
        if let Some((parent, _)) = self.parent_mut(path) {
            let counters = &mut parent.child_counters;
            counters.creates = counters.creates.wrapping_add(creates);
            counters.pzxid = moment.zxid;
        }
    }

    fn restore_parent(&mut self, path: &str, before: ChildCounters) {
        if let Some((parent, _)) = self.parent_mut(path) {
            parent.child_counters = before;
        }
    }

    fn parent_mut(&mut self, path: &str) -> Option<(&mut Node, String)> {
        let (parent, name) = node_path::split(path).ok()?;
        Some((self.get_mut(parent).ok()?, name.to_owned()))
    }
}

fn matches(expected: Option<i32>, version: i32) -> Result<(), NodeError> {
    match expected {
        Some(expected) if expected != version => Err(NodeError::BadVersion),
        _ => Ok(()),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    const SESSION: i64 = 7;

    /// Any write operation on a few paths.
    pub(crate) fn operation() -> impl Strategy<Value = Operation> {
        let path = "/[ab](/[ab](/[ab])?)?";
        let version = proptest::option::of(0..2_i32);
        let kind =
            prop_oneof![5 => Just(0), 3 => Just(1), 2 => Just(2), 1 => Just(3), 1 => Just(4)];
        (kind, path, version, 0..4_i32, any::<u8>()).prop_map(
            |(kind, path, version, flags, byte)| match kind {
                0 => Operation::Create {
                    path,
                    data: Some(vec![byte]),
                    acl: Acl::open(),
                    flags,
                },
                1 => Operation::Delete { path, version },
                2 => Operation::SetData {
                    path,
                    data: (byte > 9).then(|| vec![byte, byte]),
                    version,
                },
                3 => Operation::SetAcl {
                    path,
                    acl: Acl::open(),
                    version,
                },
                _ => Operation::Check { path, version },
            },
        )
    }

    fn moment(zxid: i64) -> Moment {
        let time = zxid * 10;
        Moment { zxid, time }
    }

    /// The whole state of a tree, for comparison.
    fn dump(tree: &DataTree) -> Vec<String> {
        let mut lines: Vec<_> = tree
            .nodes
            .iter()
            .map(|(path, node)| format!("{path} {node:?} {:?}", node.stat()))
            .collect();
        lines.sort();
        lines.extend(tree.ephemerals(SESSION));
        lines.push(tree.ephemerals.len().to_string());
        lines
    }

    proptest! {
        #[test]
        fn undoing_all_changes_restores_the_tree(
            before in vec(operation(), 0..20),
            undone in vec(operation(), 0..20),
        ) {
            let mut tree = DataTree::new();
            for (zxid, operation) in (1..).zip(before) {
                let _ = tree.apply(operation, SESSION, moment(zxid));
            }
            let seen = dump(&tree);
            let operations = undone.into_iter();
            let changes: Vec<_> = operations
                .filter_map(|operation| tree.apply(operation, SESSION, moment(1000)).ok())
                .collect();
            for (_, change) in changes.into_iter().rev() {
                tree.undo(change);
            }
            prop_assert_eq!(dump(&tree), seen);
        }

        #[test]
        fn parents_and_owners_agree_with_the_nodes(operations in vec(operation(), 0..40)) {
            let mut tree = DataTree::new();
            for (zxid, operation) in (1..).zip(operations) {
                let seen = dump(&tree);
                if tree.apply(operation, SESSION, moment(zxid)).is_err() {
                    prop_assert_eq!(dump(&tree), seen, "a failed write changes nothing");
                }
            }
            let mut children = 0;
            for (path, node) in &tree.nodes {
                for name in &node.children {
                    let child = format!("{}/{name}", path.trim_end_matches('/'));
                    prop_assert!(tree.nodes.contains_key(&child));
                }
                children += node.children.len();
                prop_assert!(node.owner.is_none() || node.children.is_empty());
                let is_owned = tree.ephemerals(SESSION).contains(path);
                prop_assert_eq!(is_owned, node.owner.is_some());
            }
            prop_assert_eq!(children + 1, tree.len(), "every node but the root has a parent");
        }
    }
}
