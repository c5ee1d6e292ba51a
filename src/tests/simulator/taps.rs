//! Faulty brokers. A fault lasts until the test drops its tap, or sets another one.

use std::any::Any;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::embedded::{Api, ResponseFault};
use crate::protocol::FetchResponse;
use crate::tests::simulator::{RequestTap, set_tap, tap};

/// Gives each request of the type `Q` the fault that `choose` returns.
#[must_use]
pub(crate) fn fail_requests<Q: 'static>(
    choose: impl Fn(&Q) -> Option<ResponseFault> + Send + Sync + 'static,
) -> Arc<dyn RequestTap> {
    before_requests(move |_, request| choose(request.downcast_ref()?))
}

/// Runs `action` before each request. It returns the fault of the response.
#[must_use]
pub(crate) fn before_requests(
    action: impl Fn(Api, &dyn Any) -> Option<ResponseFault> + Send + Sync + 'static,
) -> Arc<dyn RequestTap> {
    install(FaultTap(action))
}

/// Changes each response of the type `R`. Its request has had the usual effect.
#[must_use]
pub(crate) fn edit_responses<R: 'static>(
    edit: impl Fn(&mut R) + Send + Sync + 'static,
) -> Arc<dyn RequestTap> {
    install(EditTap(move |it: &mut dyn Any| {
        _ = it.downcast_mut().map(&edit)
    }))
}

/// Removes the last stable offset from each Fetch response, as Kafka 2.0.0 does.
#[must_use]
pub(crate) fn without_stable_offsets() -> Arc<dyn RequestTap> {
    edit_responses(|response: &mut FetchResponse| {
        for partition in &mut response.partitions {
            partition.header.last_stable_offset = None;
        }
    })
}

/// Returns a response as the tap has changed it.
pub(crate) fn edited<R: 'static>(mut response: R) -> R {
    tap().inspect(|it| it.edit(&mut response));
    response
}

fn install(tap: impl RequestTap + 'static) -> Arc<dyn RequestTap> {
    let tap: Arc<dyn RequestTap> = Arc::new(tap);
    set_tap(Arc::downgrade(&tap));
    tap
}

struct FaultTap<F>(F);

impl<F: Fn(Api, &dyn Any) -> Option<ResponseFault>> RequestTap for FaultTap<F> {
    fn before(
        &self,
        _: i32,
        api: Api,
        request: &dyn Any,
    ) -> ControlFlow<(), Option<ResponseFault>> {
        ControlFlow::Continue(self.0(api, request))
    }
}

struct EditTap<F>(F);

impl<F: Fn(&mut dyn Any)> RequestTap for EditTap<F> {
    fn edit(&self, response: &mut dyn Any) {
        self.0(response);
    }
}
