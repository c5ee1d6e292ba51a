//! Responses to InitProducerId.

use crate::embedded::broker::log::transaction_batch::FIRST_PRODUCER_ID;
use crate::embedded::broker::requests::request_handler::{RequestContext, RequestHandler};
use crate::error::ErrorCode;
use crate::protocol::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use crate::sync;

/// Returns a new id to a producer without transactions. Unlike Kafka, the logs ignore its sequence numbers.
pub(super) fn init_producer_id(
    _: &RequestHandler,
    request: &InitProducerIdRequest,
    context: &RequestContext<'_>,
) -> InitProducerIdResponse {
    let is_transactional = request.transactional_id.is_some();
    let error = context
        .fault
        .or(is_transactional.then_some(ErrorCode::InvalidRequest));
    // A counter would repeat the ids of an earlier cluster on the same data folder.
    let id = sync::random().cast_signed().rem_euclid(FIRST_PRODUCER_ID);
    InitProducerIdResponse {
        error,
        producer_id: error.is_none().then_some(id),
        ..InitProducerIdResponse::default()
    }
}
