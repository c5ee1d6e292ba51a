//! The broker's side of a login with PLAIN or SCRAM.

use std::mem;
use std::time::{Duration, Instant};

use crate::embedded::broker::requests::request_handler::{
    Reaction, RequestContext, RequestHandler,
};
use crate::embedded::faults::Api;
use crate::error::ErrorCode;
use crate::protocol::sasl::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
    token_frame,
};
use crate::protocol::{ApiVersionsRequest, Reader, Request, RequestHeader};
use crate::security::scram::{ScramHash, ScramProof, attribute, nonce};
use crate::security::{Mechanism, Secret};
use crate::sync;
use crate::thread::StopSignal;

/// Passes the requests of one connection to the handler while it has a valid login.
pub(crate) struct Authenticator<'a> {
    handler: &'a RequestHandler,
    stage: LoginStage,
    /// Whether tokens have no header, as after SaslHandshake version 0.
    is_raw: bool,
    lifetime: Option<Duration>,
}

enum LoginStage {
    Unneeded,
    Connected,
    VersionsSent,
    Selected(Mechanism),
    Challenged {
        hash: ScramHash,
        first: String,
        challenge: String,
    },
    LoggedIn(Instant),
    Failed,
}

impl<'a> Authenticator<'a> {
    pub(crate) fn new(handler: &'a RequestHandler) -> Self {
        let (protocol, lifetime) = handler.shared.read(|state| {
            (
                state.settings.listener,
                state.settings.security.session_lifetime,
            )
        });
        let stage = if protocol.has_login() {
            LoginStage::Connected
        } else {
            LoginStage::Unneeded
        };
        Self {
            handler,
            stage,
            is_raw: false,
            lifetime,
        }
    }

    pub(crate) fn handle(&mut self, frame: &mut Reader<'_>, stop: &StopSignal) -> Reaction {
        let reaction = match self.stage {
            LoginStage::LoggedIn(time)
                if self
                    .lifetime
                    .is_some_and(|limit| sync::now() - time > limit) =>
            {
                None
            }
            LoginStage::Unneeded | LoginStage::LoggedIn(_) => {
                Some(self.handler.handle(frame, stop))
            }
            _ if self.is_raw => self.handle_raw(frame),
            _ => self.handle_request(frame, stop),
        };
        match (reaction, &self.stage) {
            (Some(Reaction::Respond(frame)), LoginStage::Failed) => {
                Reaction::RespondAndClose(frame)
            }
            (reaction, _) => reaction.unwrap_or(Reaction::Close),
        }
    }

    fn handle_raw(&mut self, frame: &mut Reader<'_>) -> Option<Reaction> {
        let mut token = Vec::new();
        frame.fill("token", frame.remaining(), &mut token).ok()?;
        Some(Reaction::Respond(token_frame(
            self.step(&token)?.as_bytes(),
        )))
    }

    fn handle_request(&mut self, frame: &mut Reader<'_>, stop: &StopSignal) -> Option<Reaction> {
        let header = RequestHeader::decode(frame).ok()?;
        let (handler, request) = (self.handler, (&header, frame, stop));
        Some(match (header.api_key, &self.stage) {
            (ApiVersionsRequest::KEY, LoginStage::Connected) => {
                let reaction = handler.handle_api_versions(request);
                // Clients repeat the request after an unsupported version.
                if header.api_version == 0 {
                    self.stage = LoginStage::VersionsSent;
                }
                reaction
            }
            (SaslHandshakeRequest::KEY, LoginStage::Connected | LoginStage::VersionsSent) => {
                handler.respond(Api::SaslHandshake, request, |_, request, context| {
                    self.select(request, context)
                })
            }
            (SaslAuthenticateRequest::KEY, _) => {
                handler.respond(Api::SaslAuthenticate, request, |_, request, context| {
                    self.authenticate(request, context)
                })
            }
            _ => return None,
        })
    }

    fn select(
        &mut self,
        request: &SaslHandshakeRequest,
        context: &RequestContext<'_>,
    ) -> SaslHandshakeResponse {
        let offered =
            Mechanism::named(&request.mechanism).filter(|it| Mechanism::WITH_PASSWORD.contains(it));
        let selected = context
            .check()
            .and(offered.ok_or(ErrorCode::UnsupportedSaslMechanism));
        self.stage = selected.map_or(LoginStage::Failed, LoginStage::Selected);
        self.is_raw = context.version == 0;
        SaslHandshakeResponse {
            error: selected.err(),
            mechanisms: Mechanism::WITH_PASSWORD
                .map(|it| it.name().to_owned())
                .into(),
        }
    }

    fn authenticate(
        &mut self,
        request: &SaslAuthenticateRequest,
        context: &RequestContext<'_>,
    ) -> SaslAuthenticateResponse {
        let token = context.check().and_then(|()| {
            self.step(&request.token)
                .ok_or(ErrorCode::SaslAuthenticationFailed)
        });
        SaslAuthenticateResponse {
            error: token.as_ref().err().copied(),
            message: token
                .is_err()
                .then(|| "Authentication failed: Invalid username or password".into()),
            token: token.unwrap_or_default().into(),
            session_lifetime_ms: self
                .lifetime
                .and_then(|time| time.as_millis().try_into().ok())
                .unwrap_or(0),
        }
    }

    /// Returns the response to a token, or `None` if the login has failed.
    fn step(&mut self, token: &[u8]) -> Option<String> {
        let stage = mem::replace(&mut self.stage, LoginStage::Failed);
        let token = str::from_utf8(token).ok()?;
        let response = match stage {
            LoginStage::Selected(Mechanism::Plain) => {
                let (user, password) = token.split_once('\0')?.1.split_once('\0')?;
                (self.password(user)?.expose() == password).then(String::new)?
            }
            LoginStage::Selected(Mechanism::Scram(hash)) => {
                let (theirs, ours, salt) =
                    (attribute(token, "r=").ok()?, nonce().ok()?, nonce().ok()?);
                let challenge = format!("r={theirs}{ours},s={salt},i=4096");
                self.stage = LoginStage::Challenged {
                    hash,
                    first: token.to_owned(),
                    challenge: challenge.clone(),
                };
                return Some(challenge);
            }
            LoginStage::Challenged {
                hash,
                first,
                challenge,
            } => {
                let user = attribute(&first, "n=")
                    .ok()?
                    .replace("=2C", ",")
                    .replace("=3D", "=");
                let (reply, _) = token.rsplit_once(",p=")?;
                let proof =
                    ScramProof::new(hash, &self.password(&user)?, [&first, &challenge, reply])
                        .ok()?;
                (proof.message == token).then(|| format!("v={}", proof.signature))?
            }
            _ => return None,
        };
        self.stage = LoginStage::LoggedIn(sync::now());
        Some(response)
    }

    fn password(&self, user: &str) -> Option<Secret> {
        self.handler
            .shared
            .read(|state| state.settings.security.passwords.get(user).cloned())
    }
}
