//! Responses to DescribeConfigs, which has only the retention of topics.

use crate::cluster::TopicPartition;
use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::describe_configs::{
    ConfigEntry, ConfigResource, DescribeConfigsRequest, DescribeConfigsResponse,
    DescribedResource, TOPIC_RESOURCE,
};

/// The `source` of a value that a broker has read at its start.
const STATIC_BROKER_CONFIG: i8 = 4;

impl RequestHandler {
    pub(crate) fn describe_configs(
        &self,
        request: &DescribeConfigsRequest,
        context: &RequestContext<'_>,
    ) -> DescribeConfigsResponse {
        let resources = request.resources.iter().map(|resource| {
            let entries = context.check().and_then(|()| self.topic_config(resource));
            DescribedResource {
                error: entries.as_ref().err().copied(),
                error_message: None,
                resource_type: resource.resource_type,
                name: resource.name.clone(),
                entries: entries.unwrap_or_default(),
            }
        });
        DescribeConfigsResponse {
            resources: resources.collect(),
            ..DescribeConfigsResponse::default()
        }
    }

    fn topic_config(&self, resource: &ConfigResource) -> Result<Vec<ConfigEntry>, ErrorCode> {
        if resource.resource_type != TOPIC_RESOURCE {
            return Err(ErrorCode::InvalidRequest);
        }
        self.authorize(AccessRight::DescribeTopic, &resource.name)?;
        let limits = self.shared.read(|state| {
            state.known(&TopicPartition::new(resource.name.as_str(), 0))?;
            let time = state
                .settings
                .log_retention_time
                .map(|it| it.as_millis().to_string());
            let bytes = state.settings.log_retention_bytes.map(|it| it.to_string());
            Ok([("retention.ms", time), ("retention.bytes", bytes)])
        })?;
        let mut entries = Vec::from(limits.map(|(key, limit)| ConfigEntry {
            key: key.to_owned(),
            value: Some(limit.unwrap_or_else(|| String::from("-1"))),
            source: STATIC_BROKER_CONFIG,
            ..ConfigEntry::default()
        }));
        if let Some(keys) = &resource.keys {
            entries.retain(|it| keys.contains(&it.key));
        }
        Ok(entries)
    }
}
