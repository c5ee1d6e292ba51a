//! The ACLs of new nodes, and the causes of denied requests.

use zookeeper_client::{Acl, AuthId, Client, Permission};

use crate::zk::error::ZkError;

/// The identity of a connection, and its effect on new nodes.
#[derive(Default)]
pub(super) struct Access {
    /// `None` without a login.
    pub(super) identity: Option<String>,
    /// `zookeeper.set.acl`.
    pub(super) sets_acl: bool,
}

impl Access {
    /// Returns the ACL of a new node. `/consumers` stays open, because groups with other identities share it.
    ///
    /// Unlike Kafka 0.10.2: we protect the whole group, not only its owners and offsets. Otherwise any client could
    /// register a member that takes partitions and never reads them.
    pub(super) fn acl(&self, path: &str) -> Vec<Acl> {
        if self.sets_acl && path.starts_with("/consumers/") {
            vec![
                Acl::new(Permission::ALL, AuthId::authed()),
                Acl::new(Permission::READ, AuthId::anyone()),
            ]
        } else {
            vec![Acl::new(Permission::ALL, AuthId::anyone())]
        }
    }

    /// Returns the error for a request that an ACL denies, with the path of the node that has this ACL.
    pub(super) async fn denied(
        &self,
        client: &Client,
        chroot: &str,
        path: &str,
        permission: &'static str,
    ) -> ZkError {
        let node = match (permission, path.rsplit_once('/')) {
            ("CREATE" | "DELETE", Some(("", _))) => "/",
            ("CREATE" | "DELETE", Some((parent, _))) => parent,
            _ => path,
        };
        let reason = match (owners(client, node).await, &self.identity) {
            (None, _) => String::from("grant it to this client with setAcl"),
            (Some(owners), _) if node == "/consumers" && permission == "CREATE" => format!(
                "only {owners} can write to /consumers, as created by Kafka 1.1.0 to 2.0.0 (KAFKA-7287); \
             grant all permissions on /consumers to world:anyone"
            ),
            (Some(owners), Some(identity)) => format!(
                "it belongs to {owners}, but this member is logged in as {identity}; \
             use the same identity in all members"
            ),
            (Some(owners), None) => format!(
                "it belongs to {owners}, but this member is not logged in; set zookeeper.sasl.jaas.config"
            ),
        };
        let path = match node {
            "/" if !chroot.is_empty() => chroot.to_owned(),
            _ => format!("{chroot}{node}"),
        };
        ZkError::NoAuth {
            path,
            permission,
            reason,
        }
    }
}

/// Lists the identities that can write to a node. `None` if there are none, or the ACL is unreadable.
async fn owners(client: &Client, path: &str) -> Option<String> {
    let (acl, _) = client.get_acl(path).await.ok()?;
    let owners: Vec<String> = acl
        .iter()
        .filter(|entry| entry.scheme() != "world" && entry.permission().has(Permission::WRITE))
        .map(|entry| match (entry.scheme(), entry.id().split_once(':')) {
            // The rest is a hash of the password.
            ("digest", Some((user, _))) => format!("digest:{user}"),
            (scheme, _) => format!("{scheme}:{}", entry.id()),
        })
        .collect();
    (!owners.is_empty()).then(|| owners.join(" and "))
}
