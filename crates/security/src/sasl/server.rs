//! The server side of a SASL exchange, for any mechanism. Each client message yields a challenge or
//! an authenticated principal.

use ottla_kerberos::PrincipalName;
use ottla_kerberos::gss::Acceptor;

use super::accounts::Accounts;
use super::error::{LoginError, Step};
use super::mechanism::Mechanism;
use super::plain;
use crate::groups::Groups;
use crate::oauth::server::OAuthServer;
use crate::principal::Principal;
use crate::scram::server::{Account, AccountName, TokenIdentity};
use crate::scram::{ScramMechanism, ScramServer};

/// The result of successful authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    pub principal: Principal,
    /// Only OAuth tokens have groups.
    pub groups: Groups,
    pub credential: LoginCredential,
    /// When the credential expires, in milliseconds since the Unix epoch. `None` if it never
    /// expires.
    pub expires_at_ms: Option<i64>,
}

/// The credential that a client presented, without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoginCredential {
    Password,
    OAuthToken,
    DelegationToken(TokenIdentity),
    /// A ticket for this principal, before the mapping rules are applied.
    KerberosTicket(PrincipalName),
}

/// A SASL exchange in progress.
#[derive(Debug)]
pub struct SaslServer(Exchange);

#[derive(Debug)]
enum Exchange {
    Plain,
    Scram(ScramMechanism, Box<ScramServer>),
    OAuthBearer(OAuthServer),
    /// `None` until the client has presented its ticket.
    Gssapi(Option<Box<Acceptor>>),
}

impl SaslServer {
    /// Creates a new exchange. `nonce` must be random, printable and free of commas.
    #[must_use]
    pub fn new(mechanism: Mechanism, nonce: String) -> Self {
        Self(match mechanism {
            Mechanism::Plain => Exchange::Plain,
            Mechanism::Scram(scram) => {
                Exchange::Scram(scram, Box::new(ScramServer::new(scram, nonce)))
            }
            Mechanism::OAuthBearer => Exchange::OAuthBearer(OAuthServer::default()),
            Mechanism::Gssapi => Exchange::Gssapi(None),
        })
    }

    /// Returns the unverified username in a client message, if any.
    pub(super) fn claimed_user(&self, message: &[u8]) -> Option<String> {
        match &self.0 {
            Exchange::Plain => plain::claimed_user(message),
            Exchange::Scram(..) => ScramServer::claimed_user(message),
            Exchange::OAuthBearer(_) => None,
            Exchange::Gssapi(acceptor) => Some(acceptor.as_ref()?.client().to_string()),
        }
    }

    /// Processes a client message.
    ///
    /// # Errors
    /// Returns an error if authentication fails.
    pub fn evaluate(
        &mut self,
        message: &[u8],
        accounts: &dyn Accounts,
        now_ms: i64,
    ) -> Result<Step<Login>, LoginError> {
        match &mut self.0 {
            Exchange::Plain => {
                let user = plain::verify(message, |user| accounts.password(user))?;
                Ok(Step::Complete(Vec::new(), Login::for_user(&user, LoginCredential::Password)))
            }
            Exchange::Scram(mechanism, server) => {
                let step = server.evaluate(message, |name| match name {
                    AccountName::User(user) => {
                        let credential = accounts.scram_credential(*mechanism, user)?;
                        let principal = Principal::user(user);
                        Some(Account { credential, principal, expires_at_ms: None, token: None })
                    }
                    AccountName::DelegationToken(id) => accounts.delegation_token(*mechanism, id),
                })?;
                Ok(match step {
                    Step::Continue(bytes) => Step::Continue(bytes),
                    Step::Complete(bytes, account) => Step::Complete(bytes, account.into()),
                })
            }
            Exchange::OAuthBearer(server) => {
                let step =
                    server.evaluate(message, |token| accounts.validate_token(token, now_ms))?;
                Ok(match step {
                    Step::Continue(bytes) => Step::Continue(bytes),
                    Step::Complete(bytes, token) => {
                        let expires_at_ms = Some(token.expires_at_ms);
                        let login = Login {
                            expires_at_ms,
                            groups: token.groups,
                            ..Login::for_user(&token.subject, LoginCredential::OAuthToken)
                        };
                        Step::Complete(bytes, login)
                    }
                })
            }
            Exchange::Gssapi(acceptor) => evaluate_gssapi(acceptor, message, accounts, now_ms),
        }
    }
}

/// As in Kafka, the session does not end when the client's ticket expires.
fn evaluate_gssapi(
    state: &mut Option<Box<Acceptor>>,
    message: &[u8],
    accounts: &dyn Accounts,
    now_ms: i64,
) -> Result<Step<Login>, LoginError> {
    let Some(acceptor) = state else {
        let (acceptor, response) = accounts.accept_ticket(message, now_ms)?;
        *state = Some(Box::new(acceptor));
        return Ok(Step::Continue(response));
    };
    let response = acceptor.evaluate(message);
    match response
        .map_err(|error| LoginError::rejected(format!("Authentication failed: {error}")))?
    {
        Some(response) => Ok(Step::Continue(response)),
        None => {
            let user = accounts.kerberos_user(acceptor.client())?;
            let credential = LoginCredential::KerberosTicket(acceptor.client().clone());
            Ok(Step::Complete(Vec::new(), Login::for_user(&user, credential)))
        }
    }
}

impl Login {
    /// Returns true if the client used a delegation token, in which case it cannot create more
    /// tokens.
    #[must_use]
    pub fn is_delegated(&self) -> bool {
        matches!(self.credential, LoginCredential::DelegationToken(_))
    }

    fn for_user(name: &str, credential: LoginCredential) -> Self {
        Self {
            principal: Principal::user(name),
            groups: Groups::default(),
            credential,
            expires_at_ms: None,
        }
    }
}

impl From<Account> for Login {
    fn from(account: Account) -> Self {
        let Account { principal, expires_at_ms, token, .. } = account;
        let credential = token.map_or(LoginCredential::Password, LoginCredential::DelegationToken);
        Self { principal, groups: Groups::default(), credential, expires_at_ms }
    }
}
