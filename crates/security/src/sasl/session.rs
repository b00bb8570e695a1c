//! The SASL state of a connection to a server: SaslHandshake, SaslAuthenticate, re-authentication (KIP-368).
//!
//! The listener serves ApiVersions at any time before the handshake, and refuses every other request until
//! [`SaslSession::login`] is there. Once [`SaslSession::expires_at_ms`] has passed, it closes the connection at the
//! next request that is no SaslHandshake.

use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};

use super::accounts::Accounts;
use super::error::{LoginError, Step};
use super::mechanism::Mechanism;
use super::server::{Login, SaslServer};

/// Clients that renew their login more often are refused.
const RENEWAL_INTERVAL_MIN_MS: i64 = 1000;

/// Characters that are kept of the name of a user who is not logged in.
const CLAIMED_USER_CHARACTERS_MAX: usize = 128;

/// The identity that a client claims in a login, which is not proved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub mechanism: Mechanism,
    /// `None` with tokens, and until the client has named one.
    pub user: Option<String>,
}

/// The settings of a listener.
#[derive(Clone, Debug, Default)]
pub struct SessionSettings {
    /// `sasl.enabled.mechanisms`, each with its `connections.max.reauth.ms`; zero is no limit.
    pub mechanisms: Vec<(Mechanism, i64)>,
}

/// The answer to a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer<Response> {
    Respond(Response),
    /// The connection closes after the response, and after `connection.failed.authentication.delay.ms`. The text is
    /// the reason, for the log.
    RespondAndClose(Response, String),
    /// The connection closes without a response.
    Close(String),
}

/// The SASL state of one connection.
#[derive(Debug, Default)]
pub struct SaslSession {
    state: State,
    /// The login in force, which a renewal may not change.
    login: Option<(Mechanism, Login)>,
    expires_at_ms: Option<i64>,
    renewed_at_ms: Option<i64>,
    claim: Option<Claim>,
}

#[derive(Debug, Default)]
enum State {
    /// No handshake yet, or nothing to do after a login.
    #[default]
    Idle,
    Exchange {
        mechanism: Mechanism,
        server: SaslServer,
        has_headers: bool,
    },
    /// The client wants to renew its login by another mechanism. Kafka refuses its next request.
    OtherMechanism(String),
    Failed,
}

impl SaslSession {
    /// The login, unless one is in progress.
    #[must_use]
    pub fn login(&self) -> Option<&Login> {
        let (_, login) = self.login.as_ref().filter(|_| matches!(self.state, State::Idle))?;
        Some(login)
    }

    /// The claim of a login that is in progress or has failed.
    #[must_use]
    pub fn claim(&self) -> Option<&Claim> {
        self.claim.as_ref()
    }

    /// The time by which the client must have renewed its login, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn expires_at_ms(&self) -> Option<i64> {
        self.expires_at_ms
    }

    /// True after a handshake of version 0: bare tokens follow, without the header of a request.
    #[must_use]
    pub fn expects_bare_tokens(&self) -> bool {
        matches!(self.state, State::Exchange { has_headers: false, .. })
    }

    /// True after a handshake of a later version: SaslAuthenticate follows, and nothing else may.
    #[must_use]
    pub fn expects_message(&self) -> bool {
        matches!(self.state, State::Exchange { has_headers: true, .. })
    }

    /// Answers SaslHandshake. `nonce` is random and printable, without commas.
    pub fn handshake(
        &mut self,
        settings: &SessionSettings,
        request: &SaslHandshakeRequest,
        version: i16,
        nonce: String,
        now_ms: i64,
    ) -> Answer<SaslHandshakeResponse> {
        if self.expects_message() {
            self.state = State::Failed;
            let response = SaslHandshakeResponse {
                error_code: ErrorCode::IllegalSaslState.code(),
                ..SaslHandshakeResponse::default()
            };
            return Answer::RespondAndClose(response, "SaslHandshake during a login".to_owned());
        }
        if !matches!(self.state, State::Idle) {
            return Answer::Close("SaslHandshake after a login that has failed".to_owned());
        }
        if self.login.is_some() && !self.may_renew(now_ms) {
            return Answer::Respond(SaslHandshakeResponse {
                error_code: ErrorCode::IllegalSaslState.code(),
                ..SaslHandshakeResponse::default()
            });
        }
        let names = settings.mechanisms.iter().map(|(mechanism, _)| mechanism.name().to_owned());
        let mut response = SaslHandshakeResponse {
            mechanisms: names.collect(),
            ..SaslHandshakeResponse::default()
        };
        let wanted = settings.mechanisms.iter().find(|(own, _)| own.name() == request.mechanism);
        let Some((mechanism, _)) = wanted.copied() else {
            self.state = State::Failed;
            response.error_code = ErrorCode::UnsupportedSaslMechanism.code();
            let name: String = request.mechanism.chars().take(64).collect();
            return Answer::RespondAndClose(response, format!("Unsupported SASL mechanism {name}"));
        };
        self.claim = Some(Claim { mechanism, user: None });
        self.state = match self.login.as_ref().map(|(own, _)| *own).filter(|own| *own != mechanism)
        {
            Some(own) => State::OtherMechanism(format!(
                "SASL mechanism '{mechanism}' requested by client is not supported for re-authentication of \
                 mechanism '{own}'"
            )),
            None => {
                let server = SaslServer::new(mechanism, nonce);
                State::Exchange { mechanism, server, has_headers: version >= 1 }
            }
        };
        Answer::Respond(response)
    }

    /// Starts a renewal, if one is due.
    fn may_renew(&mut self, now_ms: i64) -> bool {
        let is_too_early =
            self.renewed_at_ms.is_some_and(|last| now_ms - last < RENEWAL_INTERVAL_MIN_MS);
        let may_renew = self.expires_at_ms.is_some() && !is_too_early;
        if may_renew {
            self.renewed_at_ms = Some(now_ms);
        }
        may_renew
    }

    /// Answers SaslAuthenticate.
    pub fn authenticate(
        &mut self,
        settings: &SessionSettings,
        accounts: &dyn Accounts,
        request: &SaslAuthenticateRequest,
        now_ms: i64,
    ) -> Answer<SaslAuthenticateResponse> {
        if self.login().is_some() {
            return Answer::Respond(SaslAuthenticateResponse {
                error_code: ErrorCode::IllegalSaslState.code(),
                error_message: Some(
                    "SaslAuthenticate request received after successful authentication".to_owned(),
                ),
                ..SaslAuthenticateResponse::default()
            });
        }
        let is_renewal = self.login.is_some();
        match self.exchange(settings, accounts, &request.auth_bytes, now_ms) {
            Ok((bytes, session_lifetime_ms)) => Answer::Respond(SaslAuthenticateResponse {
                auth_bytes: bytes.into(),
                session_lifetime_ms,
                ..SaslAuthenticateResponse::default()
            }),
            Err(Failure::Protocol(reason)) => Answer::Close(reason),
            Err(Failure::Login(mechanism, error)) => {
                let message = match &error {
                    LoginError::Refused(reason) => reason.to_string(),
                    LoginError::Invalid(_) => format!(
                        "Authentication failed during {} due to invalid credentials with SASL mechanism {mechanism}",
                        if is_renewal { "re-authentication" } else { "authentication" }
                    ),
                };
                let response = SaslAuthenticateResponse {
                    error_code: ErrorCode::SaslAuthenticationFailed.code(),
                    error_message: Some(message),
                    ..SaslAuthenticateResponse::default()
                };
                Answer::RespondAndClose(response, error.to_string())
            }
        }
    }

    /// Answers a bare token, after a handshake of version 0. Failures close the connection.
    pub fn authenticate_bare(
        &mut self,
        settings: &SessionSettings,
        accounts: &dyn Accounts,
        token: &[u8],
        now_ms: i64,
    ) -> Answer<Vec<u8>> {
        match self.exchange(settings, accounts, token, now_ms) {
            Ok((bytes, _)) => Answer::Respond(bytes),
            Err(Failure::Protocol(reason)) => Answer::Close(reason),
            Err(Failure::Login(_, error)) => Answer::Close(error.to_string()),
        }
    }

    /// Returns bytes for the client and, once it is logged in, the session's length.
    fn exchange(
        &mut self,
        settings: &SessionSettings,
        accounts: &dyn Accounts,
        message: &[u8],
        now_ms: i64,
    ) -> Result<(Vec<u8>, i64), Failure> {
        let (mechanism, mut server, has_headers) =
            match std::mem::replace(&mut self.state, State::Failed) {
                State::Exchange { mechanism, server, has_headers } => {
                    (mechanism, server, has_headers)
                }
                State::OtherMechanism(reason) => return Err(Failure::Protocol(reason)),
                State::Idle | State::Failed => {
                    return Err(Failure::Protocol(
                        "SaslAuthenticate without a handshake".to_owned(),
                    ));
                }
            };
        if let Some(user) = server.claimed_user(message) {
            let user = Some(user.chars().take(CLAIMED_USER_CHARACTERS_MAX).collect());
            self.claim = Some(Claim { mechanism, user });
        }
        let step = server.evaluate(message, accounts, now_ms);
        match step.map_err(|error| Failure::Login(mechanism, error))? {
            Step::Continue(bytes) => {
                self.state = State::Exchange { mechanism, server, has_headers };
                Ok((bytes, 0))
            }
            Step::Complete(bytes, login) => {
                self.check_principal(&login).map_err(|error| Failure::Login(mechanism, error))?;
                let lifetime_ms = lifetime_ms(settings, mechanism, &login, now_ms);
                self.expires_at_ms = lifetime_ms.map(|lifetime| now_ms.saturating_add(lifetime));
                self.login = Some((mechanism, login));
                self.state = State::Idle;
                self.claim = None;
                Ok((bytes, lifetime_ms.unwrap_or(0)))
            }
        }
    }

    fn check_principal(&self, new: &Login) -> Result<(), LoginError> {
        let Some((_, old)) = &self.login else { return Ok(()) };
        let (old, new) = (&old.principal, &new.principal);
        if old == new {
            return Ok(());
        }
        Err(LoginError::refused(format!(
            "Cannot change principals during re-authentication from {}.{}: {}.{}",
            old.kind(),
            old.name(),
            new.kind(),
            new.name()
        )))
    }
}

/// The end of a connection.
enum Failure {
    /// A request that does not belong here.
    Protocol(String),
    Login(Mechanism, LoginError),
}

/// The lesser of the configured length and the credential's rest; `None` without either.
fn lifetime_ms(
    settings: &SessionSettings,
    mechanism: Mechanism,
    login: &Login,
    now_ms: i64,
) -> Option<i64> {
    let configured = settings.mechanisms.iter().find(|(own, _)| *own == mechanism);
    let configured = configured.map(|(_, limit)| *limit).filter(|limit| *limit > 0);
    let rest = login.expires_at_ms.map(|end| (end - now_ms).max(0));
    configured.into_iter().chain(rest).min()
}
