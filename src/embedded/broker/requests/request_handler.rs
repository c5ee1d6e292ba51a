//! Decodes requests, dispatches them by API key, and encodes the responses.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::embedded::access_right::AccessRight;
use crate::embedded::broker::control::broker_view::BrokerView;
use crate::embedded::broker::control::cluster_state::SharedState;
use crate::embedded::broker::control::controller::Controller;
use crate::embedded::broker::requests::fetch_sessions::FetchSessions;
use crate::embedded::broker::requests::loaded_offsets::LoadedOffsets;
use crate::embedded::broker::requests::producer_ids::init_producer_id;
use crate::embedded::broker_version::{Behaviour, SERVED};
use crate::embedded::faults::{Api, BrokerFaults, ResponseFault};
use crate::error::ErrorCode;
#[cfg(feature = "security")]
use crate::protocol::sasl::{SaslHandshakeRequest, SaslHandshakeResponse};
use crate::protocol::{
    ApiVersionsRequest, ApiVersionsResponse, DecodeError, ProduceRequest, Reader, Request,
    RequestHeader, put, response_frame,
};
use crate::thread::StopSignal;

type Encoded<'a, 'b> = (&'a RequestHeader, &'a mut Reader<'b>, &'a StopSignal);

/// Handles the requests to one broker. The threads of all its connections share it.
#[derive(Debug)]
pub(crate) struct RequestHandler {
    pub(crate) id: i32,
    pub(crate) shared: BrokerView,
    pub(crate) controller: Arc<Controller>,
    pub(crate) faults: BrokerFaults,
    /// By partition of the offsets topic.
    pub(crate) offsets: Mutex<BTreeMap<i32, LoadedOffsets>>,
    pub(crate) sessions: Mutex<FetchSessions>,
}

#[derive(Debug)]
pub(crate) struct RequestContext<'a> {
    /// The version in which the request was decoded.
    pub(crate) version: i16,
    pub(crate) client_id: &'a str,
    /// The error with which the request must fail, without any effect.
    pub(crate) fault: Option<ErrorCode>,
    pub(crate) stop: &'a StopSignal,
    /// How long the broker reads nothing from the connection after the response.
    pub(crate) muted: Cell<Duration>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reaction {
    Respond(Vec<u8>),
    RespondAndMute(Vec<u8>, Duration),
    RespondAndClose(Vec<u8>),
    Ignore,
    Close,
}

impl Reaction {
    fn muted_for(self, time: Duration) -> Self {
        match self {
            Self::Respond(frame) if !time.is_zero() => Self::RespondAndMute(frame, time),
            other => other,
        }
    }
}

impl RequestContext<'_> {
    pub(crate) fn check(&self) -> Result<(), ErrorCode> {
        self.fault.map_or(Ok(()), Err)
    }
}

impl RequestHandler {
    pub(crate) fn new(id: i32, shared: Arc<SharedState>, controller: Arc<Controller>) -> Self {
        Self {
            id,
            shared: BrokerView::new(id, shared),
            controller,
            faults: BrokerFaults::default(),
            offsets: Mutex::default(),
            sessions: Mutex::default(),
        }
    }

    pub(crate) fn behaviour(&self) -> &'static Behaviour {
        self.shared.read(|state| state.behaviour(self.id))
    }

    /// Fails with `code` if this broker cannot reach its cluster.
    pub(super) fn check_connected(&self, code: ErrorCode) -> Result<(), ErrorCode> {
        (!self.shared.is_isolated()).then_some(()).ok_or(code)
    }

    /// Fails if clients lack a right on the topic or group `name`.
    pub(super) fn authorize(&self, right: AccessRight, name: &str) -> Result<(), ErrorCode> {
        let hides_topics = self.behaviour().hides_topics;
        self.shared
            .read(|state| state.denied.check(right, name, hides_topics))
    }

    /// Handles one request. In Kafka 0.10.2: `KafkaApis.handle`.
    #[doc(alias = "KafkaApis.handle")]
    pub(crate) fn handle(&self, body: &mut Reader<'_>, stop: &StopSignal) -> Reaction {
        let header = match RequestHeader::decode(body) {
            Ok(header) => header,
            Err(error) => return self.reject(&error),
        };
        let reject = || self.reject_unsupported(&api_name(header.api_key), &header);
        let Some(&(_, api)) = SERVED.iter().find(|(key, _)| *key == header.api_key) else {
            return reject();
        };
        let request = (&header, body, stop);
        match api {
            Api::Produce => self.handle_produce(request),
            Api::Fetch => self.respond(api, request, Self::fetch_within_quota),
            Api::ListOffsets => self.respond(api, request, Self::list_offsets),
            Api::Metadata => self.respond(api, request, Self::metadata),
            Api::OffsetCommit => self.respond(api, request, Self::offset_commit),
            Api::OffsetFetch => self.respond(api, request, Self::offset_fetch),
            Api::FindCoordinator => self.respond(api, request, Self::find_coordinator),
            Api::JoinGroup => self.respond(api, request, Self::join_group),
            Api::SyncGroup => self.respond(api, request, Self::sync_group),
            Api::Heartbeat => self.respond(api, request, Self::heartbeat),
            Api::LeaveGroup => self.respond(api, request, Self::leave_group),
            Api::ListGroups => self.respond(api, request, Self::list_groups),
            Api::DescribeGroups => self.respond(api, request, Self::describe_groups),
            Api::ConsumerGroupDescribe => self.respond(api, request, Self::consumer_group_describe),
            Api::DeleteGroups => self.respond(api, request, Self::delete_groups),
            Api::OffsetDelete => self.respond(api, request, Self::offset_delete),
            Api::InitProducerId => self.respond(api, request, init_producer_id),
            Api::DescribeConfigs => self.respond(api, request, Self::describe_configs),
            Api::ApiVersions => self.handle_api_versions(request),
            Api::OffsetForLeaderEpoch => self.respond(api, request, Self::offset_for_leader_epoch),
            #[cfg(feature = "security")]
            Api::SaslHandshake => self.respond(api, request, reject_handshake),
            _ => reject(),
        }
    }

    /// Handles a produce request. With `acks=0` there is no response, and a failure closes the connection.
    fn handle_produce(&self, request: Encoded<'_, '_>) -> Reaction {
        let mut has_response = true;
        let mut has_failed = false;
        let produce = |_: &Self, request: &ProduceRequest, context: &RequestContext<'_>| {
            let response = self.produce_within_quota(request, context);
            has_response = request.has_response();
            has_failed = response.partitions.iter().any(|p| p.error.is_some());
            response
        };
        match self.respond(Api::Produce, request, produce) {
            reaction if has_response => reaction,
            Reaction::Respond(_) if !has_failed => Reaction::Ignore,
            _ => Reaction::Close,
        }
    }

    /// Lists the supported requests.
    ///
    /// As in Kafka 0.10: the response to an unsupported version is an error in version 0.
    pub(super) fn handle_api_versions(&self, request: Encoded<'_, '_>) -> Reaction {
        let behaviour = self.behaviour();
        let is_supported = |version| behaviour.layout(Api::ApiVersions, version).is_some();
        let header = request.0;
        if is_supported(0) && !is_supported(header.api_version) {
            let response = ApiVersionsResponse {
                error: Some(ErrorCode::UnsupportedVersion),
                ..ApiVersionsResponse::default()
            };
            return match response_frame(&response, 0, header.correlation_id, Vec::new()) {
                Ok(frame) => Reaction::Respond(frame),
                Err(error) => self.reject(&error),
            };
        }
        let list =
            |_: &Self, _: &ApiVersionsRequest, context: &RequestContext<'_>| ApiVersionsResponse {
                error: context.fault,
                api_versions: match context.fault {
                    None => behaviour.supported(),
                    Some(_) => Vec::new(),
                },
                throttle_time: None,
            };
        self.respond(Api::ApiVersions, request, list)
    }

    /// Decodes the body, calls `execute`, and encodes the response, with a fault if one is due.
    pub(super) fn respond<Q: Request>(
        &self,
        api: Api,
        (header, body, stop): Encoded<'_, '_>,
        execute: impl FnOnce(&Self, &Q, &RequestContext<'_>) -> Q::Response,
    ) -> Reaction {
        let Some(version) = self.behaviour().layout(api, header.api_version) else {
            return self.reject_unsupported(Q::API, header);
        };
        let decoded = Q::decode(version, body).and_then(|request| {
            body.skip_rest()?;
            Ok(request)
        });
        let request = match decoded {
            Ok(request) => request,
            Err(DecodeError::Value { field, value }) => {
                return self.reject_unsupported(&format!("{field} {value} in {}", Q::API), header);
            }
            Err(_) if version != header.api_version => {
                return self.reject_unsupported(Q::API, header);
            }
            Err(error) => return self.reject(&error),
        };
        debug!("broker {} handles {} v{version}", self.id, Q::API);
        let client_id = header.client_id.as_deref().unwrap_or_default();
        self.shared.cluster.log_request(api, client_id.to_owned());
        let fault = self.faults.take_response(api);
        #[cfg(test)]
        let fault = match crate::tests::simulator::tap().map(|it| it.before(self.id, api, &request))
        {
            Some(std::ops::ControlFlow::Break(())) => return Reaction::Close,
            tapped => fault.or(tapped.and_then(|it| it.continue_value()?)),
        };
        #[cfg(test)]
        let fault = fault.or(crate::tests::simulator::fault_of_start(api));
        let context = RequestContext {
            version,
            client_id,
            fault: match fault {
                Some(ResponseFault::Error(code)) => Some(code),
                _ => None,
            },
            stop,
            muted: Cell::default(),
        };
        let response = execute(self, &request, &context);
        #[cfg(test)]
        let response = crate::tests::simulator::as_at_start(&request, response);
        #[cfg(test)]
        crate::tests::simulator::tap().inspect(|it| it.after(&request, &response));
        #[cfg(test)]
        let response = crate::tests::simulator::edited(response);
        let correlation_id = match fault {
            Some(ResponseFault::WrongCorrelationId) => header.correlation_id.wrapping_sub(1),
            _ => header.correlation_id,
        };
        match response_frame(&response, version, correlation_id, Vec::new()) {
            Ok(frame) => with_fault(frame, fault).muted_for(context.muted.get()),
            Err(error) => {
                let (id, api) = (self.id, Q::API);
                error!("broker {id} cannot encode a response to {api}: {error}");
                Reaction::Close
            }
        }
    }

    fn reject_unsupported(&self, name: &str, header: &RequestHeader) -> Reaction {
        let request = format!("{name} v{}", header.api_version);
        self.shared.cluster.log_unsupported(&request);
        self.reject(&request)
    }

    /// Returns the reaction to an unknown or unreadable request.
    fn reject(&self, reason: &dyn std::fmt::Display) -> Reaction {
        debug!("broker {} rejects a request: {reason}", self.id);
        if self.behaviour().ignores_unreadable {
            Reaction::Ignore
        } else {
            Reaction::Close
        }
    }
}

fn with_fault(mut frame: Vec<u8>, fault: Option<ResponseFault>) -> Reaction {
    match fault {
        None | Some(ResponseFault::Error(_) | ResponseFault::WrongCorrelationId) => {
            Reaction::Respond(frame)
        }
        Some(ResponseFault::HalfFrame) => {
            frame.truncate(frame.len() / 2);
            Reaction::RespondAndClose(frame)
        }
        Some(ResponseFault::WrongLength(length)) => {
            put(&mut frame, 0, &length.to_be_bytes());
            Reaction::Respond(frame)
        }
        Some(ResponseFault::NoResponse) => Reaction::Close,
    }
}

/// Responds to SaslHandshake on a connection that needs no login.
#[cfg(feature = "security")]
fn reject_handshake(
    _: &RequestHandler,
    _: &SaslHandshakeRequest,
    _: &RequestContext<'_>,
) -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error: Some(ErrorCode::IllegalSaslState),
        mechanisms: Vec::new(),
    }
}

/// Returns the name of a request that applications commonly send, or else its key.
fn api_name(key: i16) -> String {
    String::from(match key {
        19 => "CreateTopics",
        20 => "DeleteTopics",
        21 => "DeleteRecords",
        24 => "AddPartitionsToTxn",
        25 => "AddOffsetsToTxn",
        26 => "EndTxn",
        28 => "TxnOffsetCommit",
        36 => "SaslAuthenticate",
        37 => "CreatePartitions",
        60 => "DescribeCluster",
        68 => "ConsumerGroupHeartbeat",
        71 => "GetTelemetrySubscriptions",
        75 => "DescribeTopicPartitions",
        76 => "ShareGroupHeartbeat",
        _ => return format!("API key {key}"),
    })
}
