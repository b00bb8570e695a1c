//! SASL authentication and reauthentication (KIP-368) on one connection.
//!
//! Until the client has authenticated, only ApiVersions and SASL requests are served, with tight
//! size limits. After a failure, the response is delayed and the connection is closed.

use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use ottla_broker::Connection;
use ottla_security::sasl::{Answer, SaslSession};
use ottla_wire::codec::{Message, Reader, Writer};
use ottla_wire::frame::write_frame;
use ottla_wire::header::{decode_request_header, encode_response_header};
use ottla_wire::messages::{ApiVersionsResponse, SaslAuthenticateRequest, SaslHandshakeRequest};
use ottla_wire::{ApiKey, ErrorCode};

use super::connection::{Disconnect, End, RequestLimit};
use super::halves::{Incoming, Outgoing, write_all};
use super::inbox::Inbox;
use super::listener::Service;
use super::login_slots::LoginSlot;
use crate::authentication::{LoginOutcome, Logins};

const HANDSHAKE: i16 = ApiKey::SaslHandshake.number();
const AUTHENTICATE: i16 = ApiKey::SaslAuthenticate.number();

/// Memory limit for the decoded array elements of one request.
const ELEMENT_BYTES_MAX: usize = 64 * 1024;

/// The SASL state of a connection.
pub(super) struct Login {
    logins: Arc<Logins>,
    session: SaslSession,
    /// The connection with its most recently authenticated principal.
    connection: Arc<Connection>,
    /// False until the initial authentication completes.
    is_renewal: bool,
}

/// The action to take for a SASL request.
enum LoginAction {
    /// Send this response frame.
    Respond(Bytes),
    /// Send this response frame after a delay, then close the connection for the given reason.
    Refuse(Bytes, String),
    /// Close the connection without a response.
    Close(String),
    /// Close the connection without a response, because the session expired and the client did not
    /// reauthenticate.
    Expire,
}

impl Login {
    /// Creates the state for an unauthenticated connection.
    pub(super) fn new(logins: Arc<Logins>, connection: Arc<Connection>) -> Self {
        Self { logins, session: SaslSession::default(), connection, is_renewal: false }
    }

    /// Returns the connection with its most recently authenticated principal.
    pub(super) fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns true if [`Login::serve`] must handle the request: any SASL request, and every
    /// request while authentication is required.
    pub(super) fn takes(&self, api: i16) -> bool {
        let is_over = |end: i64| self.logins.now_ms() > end;
        [HANDSHAKE, AUTHENTICATE].contains(&api)
            || self.session.login().is_none()
            || self.session.expires_at_ms().is_some_and(is_over)
    }

    /// Serves requests until the client is authenticated.
    pub(super) async fn complete(
        &mut self,
        reading: &mut impl Incoming,
        writing: &impl Outgoing,
        inbox: &mut Inbox,
        service: &impl Service,
        wait_max: Duration,
        slot: &LoginSlot<'_>,
    ) -> Result<(), Disconnect> {
        let limit = RequestLimit {
            key: "sasl.server.max.receive.size",
            bytes_max: self.logins.request_bytes_max,
        };
        while self.session.login().is_none() {
            let frame = inbox.next_frame(reading, limit).await?;
            slot.heard();
            if self.is_api_versions(&frame) {
                let answered = service.answer(&self.connection, frame).await;
                let response = answered.map_err(|reason| Disconnect::End(End::Refused(reason)))?;
                write_all(writing, &response, wait_max).await?;
            } else {
                self.serve(&frame, writing, wait_max).await?;
            }
        }
        self.is_renewal = true;
        Ok(())
    }

    /// Serves one SASL request.
    pub(super) async fn serve(
        &mut self,
        frame: &Bytes,
        writing: &impl Outgoing,
        wait_max: Duration,
    ) -> Result<(), Disconnect> {
        match self.answer(frame) {
            LoginAction::Respond(response) => Ok(write_all(writing, &response, wait_max).await?),
            LoginAction::Refuse(response, reason) => {
                tokio::time::sleep(self.logins.failure_delay).await;
                write_all(writing, &response, wait_max).await?;
                Err(self.failed(reason))
            }
            LoginAction::Close(reason) => Err(self.failed(reason)),
            LoginAction::Expire => Err(Disconnect::End(End::Expired)),
        }
    }

    /// Builds the close reason for an authentication failure.
    fn failed(&self, reason: String) -> Disconnect {
        let claim = self.session.claim().cloned().map(Box::new);
        Disconnect::End(End::Unauthenticated { is_renewal: self.is_renewal, reason, claim })
    }

    fn is_api_versions(&self, frame: &Bytes) -> bool {
        const API_VERSIONS: [u8; 2] = ApiKey::ApiVersions.number().to_be_bytes();
        let has_begun = self.session.expects_bare_tokens() || self.session.expects_message();
        frame.starts_with(&API_VERSIONS) && !has_begun
    }

    /// Handles a request frame that has no length prefix.
    fn answer(&mut self, frame: &Bytes) -> LoginAction {
        let is_due = self.session.login().is_none();
        let answer = if self.session.expects_bare_tokens() {
            self.answer_token(frame)
        } else {
            self.answer_request(frame).unwrap_or_else(LoginAction::Close)
        };
        if self.is_renewal && is_due && self.session.login().is_some() {
            self.logins.counts.add(LoginOutcome::Renewed);
        }
        if let Some(login) = self.session.login()
            && (login.principal != self.connection.principal
                || login.is_delegated != self.connection.is_delegated)
        {
            self.connection = Arc::new(Connection {
                principal: login.principal.clone(),
                is_delegated: login.is_delegated,
                ..Connection::clone(&self.connection)
            });
        }
        answer
    }

    fn answer_token(&mut self, token: &[u8]) -> LoginAction {
        let settings = &self.logins.settings;
        let now_ms = self.logins.now_ms();
        match self.session.authenticate_bare(settings, self.logins.as_ref(), token, now_ms) {
            Answer::Respond(bytes) => {
                let mut frame = BytesMut::with_capacity(4 + bytes.len());
                frame.put_u32(u32::try_from(bytes.len()).unwrap_or(0));
                frame.extend_from_slice(&bytes);
                LoginAction::Respond(frame.freeze())
            }
            Answer::RespondAndClose(_, reason) | Answer::Close(reason) => {
                LoginAction::Close(reason)
            }
        }
    }

    fn answer_request(&mut self, frame: &Bytes) -> Result<LoginAction, String> {
        let mut reader = Reader::bounded(frame, ELEMENT_BYTES_MAX);
        let start = decode_request_header(&mut reader).map_err(|error| error.to_string())?;
        let api = start.api_key;
        let version = start.header.request_api_version;
        let request = Request { api, version, correlation_id: start.header.correlation_id };
        if !api.versions().contains(&version) {
            return Err(format!("version {version} of {api} is not supported"));
        }
        let malformed = |error: &dyn std::fmt::Display| format!("malformed {api} request: {error}");
        let settings = &self.logins.settings;
        let now_ms = self.logins.now_ms();
        match api {
            ApiKey::SaslHandshake => {
                let body = SaslHandshakeRequest::decode(&mut reader, version)
                    .map_err(|error| malformed(&error))?;
                let nonce = self.logins.nonce();
                request.respond(self.session.handshake(settings, &body, version, nonce, now_ms))
            }
            ApiKey::SaslAuthenticate => {
                let body = SaslAuthenticateRequest::decode(&mut reader, version)
                    .map_err(|error| malformed(&error))?;
                let accounts = self.logins.as_ref();
                request.respond(self.session.authenticate(settings, accounts, &body, now_ms))
            }
            ApiKey::ApiVersions if self.session.expects_message() => {
                let error_code = ErrorCode::IllegalSaslState.code();
                let response = ApiVersionsResponse { error_code, ..Default::default() };
                request.respond(Answer::RespondAndClose(response, unexpected(api)))
            }
            _ if self.session.login().is_some() => Ok(LoginAction::Expire),
            api => Err(unexpected(api)),
        }
    }
}

fn unexpected(api: ApiKey) -> String {
    format!("Unexpected Kafka request of type {api} during SASL handshake.")
}

/// The request that a response belongs to.
#[derive(Clone, Copy)]
struct Request {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
}

impl Request {
    fn respond<Response: Message>(self, answer: Answer<Response>) -> Result<LoginAction, String> {
        Ok(match answer {
            Answer::Respond(response) => LoginAction::Respond(self.frame(&response)?),
            Answer::RespondAndClose(response, reason) => {
                LoginAction::Refuse(self.frame(&response)?, reason)
            }
            Answer::Close(reason) => LoginAction::Close(reason),
        })
    }

    fn frame(self, response: &impl Message) -> Result<Bytes, String> {
        let Self { api, version, correlation_id } = self;
        let mut writer = Writer::contiguous(256);
        write_frame(&mut writer, |writer| {
            encode_response_header(writer, api, version, correlation_id)?;
            response.encode(writer, version)
        })
        .map_err(|error| format!("the response to {api} can't be encoded: {error}"))?;
        Ok(writer.into_bytes())
    }
}
