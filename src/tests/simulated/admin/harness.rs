//! An admin for either kind of group, and actions between its requests.

use std::any::Any;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::config::GroupCoordination;
use crate::embedded::ResponseFault;
use crate::tests::kit::*;
use crate::tests::simulator::{RequestTap, set_tap};
use crate::{Error, GroupAdmin, ResetTarget};

/// Connects an admin that knows ZooKeeper, and writes offsets to Kafka too.
pub(super) fn admin_of(cluster: &EmbeddedCluster, coordination: GroupCoordination) -> GroupAdmin {
    let config = config(cluster)
        .zookeeper_connect(cluster.connect_string())
        .group_coordination(coordination)
        .set("offsets.storage", "kafka");
    GroupAdmin::connect(&config.build().unwrap()).unwrap()
}

/// Stores one offset for these partitions of `orders`.
pub(super) fn import(admin: &GroupAdmin, group: &str, partitions: &[i32], offset: i64) {
    let offsets = partitions.iter().map(|it| (orders(*it), offset));
    reset(admin, group, &ResetTarget::Offsets(offsets.collect())).unwrap();
}

pub(super) fn reset(admin: &GroupAdmin, group: &str, target: &ResetTarget) -> Result<(), Error> {
    admin.reset(&admin.plan_reset(group, &[], target, false)?)
}

/// Runs `action` before each request of a broker, until the result is dropped. It returns the response's fault.
pub(super) fn before_requests(
    action: impl Fn(Api, &dyn Any) -> Option<ResponseFault> + Send + Sync + 'static,
) -> Arc<dyn RequestTap> {
    let tap: Arc<dyn RequestTap> = Arc::new(Before(action));
    set_tap(Arc::downgrade(&tap));
    tap
}

struct Before<F>(F);

impl<F: Fn(Api, &dyn Any) -> Option<ResponseFault>> RequestTap for Before<F> {
    fn before(&self, _: i32, api: Api, body: &dyn Any) -> ControlFlow<(), Option<ResponseFault>> {
        ControlFlow::Continue(self.0(api, body))
    }

    fn after(&self, _: &dyn Any, _: &dyn Any) {}
}
