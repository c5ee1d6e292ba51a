//! Former names in the module `embedded`.

use crossbeam_channel::Receiver;

use crate::embedded::{Api, EmbeddedCluster, LocalSession, ResponseFault};
use crate::error::{Error, ErrorCode};

/// A [`ResponseFault`], with other names for two variants.
#[deprecated = "use `ResponseFault`"]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AnswerFault {
    Error(ErrorCode),
    HalfFrame,
    LyingLength(i32),
    WrongCorrelationId,
    NoAnswer,
}

#[doc(hidden)]
impl EmbeddedCluster {
    #[deprecated = "use `spoil_response`"]
    pub fn spoil_answer(&self, broker: i32, api: Api, fault: AnswerFault) -> Result<(), Error> {
        let fault = match fault {
            AnswerFault::Error(code) => ResponseFault::Error(code),
            AnswerFault::HalfFrame => ResponseFault::HalfFrame,
            AnswerFault::LyingLength(length) => ResponseFault::WrongLength(length),
            AnswerFault::WrongCorrelationId => ResponseFault::WrongCorrelationId,
            AnswerFault::NoAnswer => ResponseFault::NoResponse,
        };
        self.spoil_response(broker, api, fault)
    }

    #[deprecated = "use `responses_to_spoil`"]
    pub fn answers_to_spoil(&self, broker: i32) -> Result<usize, Error> {
        self.responses_to_spoil(broker)
    }
}

#[doc(hidden)]
impl LocalSession {
    #[deprecated = "use `events_ready`"]
    pub fn bell(&self) -> &Receiver<()> {
        self.events_ready()
    }
}
