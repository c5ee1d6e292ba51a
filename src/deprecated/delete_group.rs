//! Deletes the group of a configuration.

use crate::admin::GroupAdmin;
use crate::config::ConsumerConfig;
use crate::error::Error;

/// Deletes the group with its offsets. Returns `false`, without effect, if it has a member.
#[deprecated = "use `GroupAdmin::delete`"]
pub fn delete_group(config: &ConsumerConfig) -> Result<bool, Error> {
    match GroupAdmin::connect(config)?.delete(config.group_id(), None) {
        Err(Error::GroupRunning { .. }) => Ok(false),
        deleted => deleted.map(|()| true),
    }
}
