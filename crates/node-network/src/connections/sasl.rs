//! SASL authentication and reauthentication (KIP-368) for a connection.
//!
//! Until the client has authenticated, only ApiVersions and SASL requests are served, with tight
//! size limits. After a failure, the response is delayed and the connection is closed.

use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use ottla_broker::Connection;
use ottla_security::sasl::{Answer, Mechanism, SaslSession};
use ottla_wire::codec::{Message, Reader, Writer};
use ottla_wire::frame::write_frame;
use ottla_wire::header::{decode_request_header, encode_response_header};
use ottla_wire::messages::{ApiVersionsResponse, SaslAuthenticateRequest, SaslHandshakeRequest};
use ottla_wire::{ApiKey, ErrorCode};

use super::connection::{CloseReason, Disconnect, RequestLimit};
use super::halves::{Incoming, Outgoing, write_all};
use super::handshake_slots::HandshakeSlot;
use super::listener::Service;
use super::login_audit::LoginAudit;
use super::read_buffer::ReadBuffer;
use super::request_error::RequestError;
use crate::authentication::sessions::{OpenSession, StoredCredential};
use crate::authentication::{AuthOutcome, SaslListener};

const HANDSHAKE: i16 = ApiKey::SaslHandshake.number();
const AUTHENTICATE: i16 = ApiKey::SaslAuthenticate.number();

/// Per-request memory limit for decoded array elements.
const ELEMENT_BYTES_MAX: usize = 64 * 1024;

/// A connection's SASL state.
pub(super) struct SaslAuthenticator {
    listener: Arc<SaslListener>,
    session: SaslSession,
    /// The connection with its most recently authenticated principal.
    connection: Arc<Connection>,
    /// False until the initial authentication completes.
    is_reauthentication: bool,
    /// Set if auditing is enabled.
    audit: Option<Box<LoginAudit>>,
    /// Set if the client has authenticated with a credential that can be deleted.
    revocable: Option<OpenSession>,
}

/// The action to take for a SASL request.
enum SaslAction {
    /// Send this response frame.
    Respond(Bytes),
    /// Send this response frame after a delay, then close the connection for the given reason.
    Reject(Bytes, String),
    /// Close the connection without a response.
    Close(String),
    /// Close the connection without a response, because the session expired and the client did not
    /// reauthenticate.
    Expire,
}

impl SaslAuthenticator {
    /// Creates the state for an unauthenticated connection.
    pub(super) fn new(
        listener: Arc<SaslListener>,
        connection: Arc<Connection>,
        audit: Option<Box<LoginAudit>>,
    ) -> Self {
        Self {
            listener,
            session: SaslSession::default(),
            connection,
            is_reauthentication: false,
            audit,
            revocable: None,
        }
    }

    /// Returns the connection with its most recently authenticated principal.
    pub(super) fn connection(&self) -> &Arc<Connection> {
        &self.connection
    }

    /// Returns true if [`SaslAuthenticator::serve`] must handle the request: any SASL request, and every
    /// request while authentication is required.
    pub(super) fn intercepts(&self, api: i16) -> bool {
        let is_expired = |end: i64| self.listener.now_ms() > end;
        [HANDSHAKE, AUTHENTICATE].contains(&api)
            || self.session.login().is_none()
            || self.session.expires_at_ms().is_some_and(is_expired)
            || self.is_revoked()
    }

    /// Returns true if the client's credential has been deleted.
    pub(super) fn is_revoked(&self) -> bool {
        self.revocable.as_ref().is_some_and(OpenSession::is_revoked)
    }

    /// Returns the session if its credential can be deleted.
    pub(super) fn revocable(&self) -> Option<&OpenSession> {
        self.revocable.as_ref()
    }

    /// Serves requests until the client is authenticated.
    pub(super) async fn authenticate(
        &mut self,
        reader: &mut impl Incoming,
        writer: &impl Outgoing,
        read_buffer: &mut ReadBuffer,
        service: &impl Service,
        wait_max: Duration,
        slot: &HandshakeSlot<'_>,
    ) -> Result<(), Disconnect> {
        let limit = RequestLimit {
            key: "sasl.server.max.receive.size",
            bytes_max: self.listener.request_bytes_max,
        };
        while self.session.login().is_none() {
            let frame = read_buffer.next_frame(reader, limit).await?;
            slot.record_activity();
            if self.is_api_versions(&frame) {
                let result = service.handle_one(&self.connection, frame).await;
                let response = result.map_err(|reason| {
                    Disconnect::Close(CloseReason::InvalidRequest(reason.to_string()))
                })?;
                write_all(writer, &response, wait_max).await?;
            } else {
                self.serve(&frame, writer, wait_max).await?;
            }
        }
        self.is_reauthentication = true;
        if let Some(session) = &self.revocable {
            read_buffer.also_stop_on(session.revoked());
        }
        Ok(())
    }

    /// Serves one SASL request.
    pub(super) async fn serve(
        &mut self,
        frame: &Bytes,
        writer: &impl Outgoing,
        wait_max: Duration,
    ) -> Result<(), Disconnect> {
        if self.is_revoked() {
            return Err(Disconnect::Close(CloseReason::Closed));
        }
        match self.handle(frame) {
            SaslAction::Respond(response) => Ok(write_all(writer, &response, wait_max).await?),
            SaslAction::Reject(response, reason) => {
                tokio::time::sleep(self.listener.failure_delay).await;
                write_all(writer, &response, wait_max).await?;
                Err(self.failed(reason))
            }
            SaslAction::Close(reason) => Err(self.failed(reason)),
            SaslAction::Expire => Err(Disconnect::Close(CloseReason::Expired)),
        }
    }

    /// Builds the close reason for an authentication failure.
    fn failed(&self, reason: String) -> Disconnect {
        let claim = self.session.claim().cloned().map(Box::new);
        Disconnect::Close(CloseReason::Unauthenticated {
            is_reauthentication: self.is_reauthentication,
            reason,
            claim,
        })
    }

    fn is_api_versions(&self, frame: &Bytes) -> bool {
        const API_VERSIONS: [u8; 2] = ApiKey::ApiVersions.number().to_be_bytes();
        let has_started = self.session.expects_bare_tokens() || self.session.expects_message();
        frame.starts_with(&API_VERSIONS) && !has_started
    }

    /// Handles a request frame that has no length prefix.
    fn handle(&mut self, frame: &Bytes) -> SaslAction {
        let is_due = self.session.login().is_none();
        let mechanism = self.session.claim().map(|claim| claim.mechanism).filter(|_| is_due);
        let action = if self.session.expects_bare_tokens() {
            self.handle_token(frame)
        } else {
            if let Some(audit) = &mut self.audit {
                audit.observe_request(frame);
            }
            self.handle_request(frame).unwrap_or_else(|error| SaslAction::Close(error.to_string()))
        };
        self.audit_step(&action, is_due);
        if let Some(mechanism) = mechanism {
            self.track_credential(mechanism);
        }
        if self.is_reauthentication && is_due && self.session.login().is_some() {
            self.listener.counts.add(AuthOutcome::Reauthenticated);
        }
        if let Some(session) = self.session.login()
            && (session.principal != self.connection.principal
                || session.groups != self.connection.groups
                || session.is_delegated() != self.connection.is_delegated)
        {
            self.connection = Arc::new(Connection {
                principal: session.principal.clone(),
                groups: session.groups.clone(),
                is_delegated: session.is_delegated(),
                ..Connection::clone(&self.connection)
            });
        }
        action
    }

    /// Ties the session to the client's credential, if an exchange has just completed.
    fn track_credential(&mut self, mechanism: Mechanism) {
        let login = self.session.login();
        let stored = login.and_then(|login| StoredCredential::from_login(mechanism, login));
        let Some(credential) = stored else { return };
        match &self.revocable {
            Some(session) => session.set_credential(credential),
            None => {
                let sessions = self.listener.sessions();
                self.revocable = Some(sessions.open(self.connection.id, credential));
            }
        }
    }

    /// Records the outcome of an exchange before the client learns it. `was_due` is true if the
    /// client was not authenticated before this step.
    fn audit_step(&mut self, action: &SaslAction, was_due: bool) {
        let Some(audit) = &mut self.audit else { return };
        audit.observe_claim(self.session.claim());
        match (action, self.session.login()) {
            (SaslAction::Reject(_, reason) | SaslAction::Close(reason), _) => {
                audit.sasl_failed(reason)
            }
            (SaslAction::Respond(_), Some(login)) if was_due => audit.sasl_succeeded(login),
            _ => {}
        }
    }

    fn handle_token(&mut self, token: &[u8]) -> SaslAction {
        let settings = &self.listener.settings;
        let now_ms = self.listener.now_ms();
        let is_gssapi =
            self.session.claim().is_some_and(|claim| claim.mechanism == Mechanism::Gssapi);
        match self.session.authenticate_bare(settings, self.listener.as_ref(), token, now_ms) {
            // The client's last GSSAPI token has no response, not even an empty frame.
            Answer::Respond(_) if is_gssapi && self.session.login().is_some() => {
                SaslAction::Respond(Bytes::new())
            }
            Answer::Respond(bytes) => {
                let mut frame = BytesMut::with_capacity(4 + bytes.len());
                frame.put_u32(u32::try_from(bytes.len()).unwrap_or(0));
                frame.extend_from_slice(&bytes);
                SaslAction::Respond(frame.freeze())
            }
            Answer::RespondAndClose(_, reason) | Answer::Close(reason) => SaslAction::Close(reason),
        }
    }

    fn handle_request(&mut self, frame: &Bytes) -> Result<SaslAction, RequestError> {
        let mut reader = Reader::bounded(frame, ELEMENT_BYTES_MAX);
        let start = decode_request_header(&mut reader)?;
        let api = start.api_key;
        let version = start.header.request_api_version;
        let request = ReplyTo { api, version, correlation_id: start.header.correlation_id };
        if !api.versions().contains(&version) {
            return Err(RequestError::UnsupportedVersion { api, version });
        }
        let malformed = |error| RequestError::Malformed { api, source: error };
        let settings = &self.listener.settings;
        let now_ms = self.listener.now_ms();
        match api {
            ApiKey::SaslHandshake => {
                let body = SaslHandshakeRequest::decode(&mut reader, version).map_err(malformed)?;
                let nonce = self.listener.nonce();
                request.respond(self.session.handshake(settings, &body, version, nonce, now_ms))
            }
            ApiKey::SaslAuthenticate => {
                let body =
                    SaslAuthenticateRequest::decode(&mut reader, version).map_err(malformed)?;
                let accounts = self.listener.as_ref();
                request.respond(self.session.authenticate(settings, accounts, &body, now_ms))
            }
            ApiKey::ApiVersions if self.session.expects_message() => {
                let error_code = ErrorCode::IllegalSaslState.code();
                let response = ApiVersionsResponse { error_code, ..Default::default() };
                request.respond(Answer::RespondAndClose(
                    response,
                    RequestError::DuringHandshake { api }.to_string(),
                ))
            }
            _ if self.session.login().is_some() => Ok(SaslAction::Expire),
            api => Err(RequestError::DuringHandshake { api }),
        }
    }
}

/// The request that a response belongs to.
#[derive(Clone, Copy)]
struct ReplyTo {
    api: ApiKey,
    version: i16,
    correlation_id: i32,
}

impl ReplyTo {
    fn respond<Response: Message>(
        self,
        result: Answer<Response>,
    ) -> Result<SaslAction, RequestError> {
        Ok(match result {
            Answer::Respond(response) => SaslAction::Respond(self.frame(&response)?),
            Answer::RespondAndClose(response, reason) => {
                SaslAction::Reject(self.frame(&response)?, reason)
            }
            Answer::Close(reason) => SaslAction::Close(reason),
        })
    }

    fn frame(self, response: &impl Message) -> Result<Bytes, RequestError> {
        let Self { api, version, correlation_id } = self;
        let mut writer = Writer::contiguous(256);
        write_frame(&mut writer, |writer| {
            encode_response_header(writer, api, version, correlation_id)?;
            response.encode(writer, version)
        })
        .map_err(|error| RequestError::Encode { api, source: error })?;
        Ok(writer.into_bytes())
    }
}
