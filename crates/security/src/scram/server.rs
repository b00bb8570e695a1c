//! The server side of SCRAM authentication.

use subtle::ConstantTimeEq;

use super::credential::{ITERATIONS_MIN, ScramCredential};
use super::mechanism::ScramMechanism;
use super::messages::{ClientFinal, ClientFirst, ServerFirst, auth_message, server_final, xor};
use crate::sasl::{LoginError, Step};

/// A SCRAM exchange in progress.
#[derive(Debug)]
pub struct ScramServer {
    mechanism: ScramMechanism,
    /// The server's part of the nonce.
    nonce: String,
    state: State,
}

#[derive(Debug)]
enum State {
    New,
    /// The challenge was sent.
    Challenged(Box<Challenge>),
    Ended,
}

#[derive(Debug)]
struct Challenge {
    account: Account,
    client_first_bare: String,
    server_first: ServerFirst,
}

/// The account for a username or delegation token ID.
#[derive(Clone, Debug)]
pub struct Account {
    pub credential: ScramCredential,
    /// The user, or the token's owner.
    pub principal: crate::Principal,
    /// When the token expires, in milliseconds since the Unix epoch. `None` for a user.
    pub expires_at_ms: Option<i64>,
    /// `None` for a user.
    pub token: Option<TokenIdentity>,
}

/// The public parts of a delegation token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenIdentity {
    pub id: String,
    /// The principal that created the token, which may differ from its owner.
    pub requester: String,
}

/// A name to be looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccountName<'a> {
    User(&'a str),
    DelegationToken(&'a str),
}

impl ScramServer {
    /// Creates a new exchange. `nonce` must be random, printable and free of commas.
    #[must_use]
    pub fn new(mechanism: ScramMechanism, nonce: String) -> Self {
        Self { mechanism, nonce, state: State::New }
    }

    /// Processes a client message. `find` looks up the account named in the client-first message.
    ///
    /// # Errors
    /// Fails if the message is malformed, the account does not exist, or the client's proof is
    /// invalid.
    pub fn evaluate(
        &mut self,
        message: &[u8],
        find: impl FnOnce(AccountName<'_>) -> Option<Account>,
    ) -> Result<Step<Account>, LoginError> {
        match std::mem::replace(&mut self.state, State::Ended) {
            State::New => self.challenge(message, find),
            State::Challenged(challenge) => self.verify(message, *challenge),
            State::Ended => {
                Err(LoginError::invalid("Unexpected message after the end of authentication"))
            }
        }
    }

    /// Returns the username in a client-first message. Returns `None` for other messages and for
    /// delegation tokens.
    pub(crate) fn claimed_user(message: &[u8]) -> Option<String> {
        ClientFirst::parse(message).filter(|first| !first.is_token).map(|first| first.user)
    }

    fn challenge(
        &mut self,
        message: &[u8],
        find: impl FnOnce(AccountName<'_>) -> Option<Account>,
    ) -> Result<Step<Account>, LoginError> {
        let first = ClientFirst::parse(message)
            .ok_or_else(|| LoginError::invalid("Invalid SCRAM client first message format"))?;
        let (name, unknown) = if first.is_token {
            (
                AccountName::DelegationToken(&first.user),
                "Token Authentication failed: Invalid tokenId",
            )
        } else {
            (AccountName::User(&first.user), "Authentication failed: Invalid user credentials")
        };
        let account = find(name).ok_or_else(|| LoginError::invalid(unknown))?;
        if !first.authorization_id.is_empty() && first.authorization_id != first.user {
            return Err(LoginError::OTHER_AUTHORIZATION_ID);
        }
        let ScramCredential { salt, iterations, .. } = &account.credential;
        if *iterations < ITERATIONS_MIN {
            return Err(LoginError::invalid(format!(
                "Iterations {iterations} is less than the minimum {ITERATIONS_MIN} for {}",
                self.mechanism.name()
            )));
        }
        let server_first = ServerFirst {
            nonce: first.nonce + &self.nonce,
            salt: salt.to_vec(),
            iterations: *iterations,
        };
        let response = server_first.text().into_bytes();
        let challenge = Challenge { account, client_first_bare: first.bare, server_first };
        self.state = State::Challenged(Box::new(challenge));
        Ok(Step::Continue(response))
    }

    fn verify(&self, message: &[u8], challenge: Challenge) -> Result<Step<Account>, LoginError> {
        let Challenge { account, client_first_bare, server_first } = challenge;
        let last = ClientFinal::parse(message)
            .ok_or_else(|| LoginError::invalid("Invalid SCRAM client final message format"))?;
        if last.nonce != server_first.nonce {
            return Err(LoginError::invalid("Invalid client nonce in the final client message."));
        }
        let auth_message =
            auth_message(&client_first_bare, &server_first.text(), &last.without_proof);
        let ScramCredential { stored_key, server_key, .. } = &account.credential;
        let signature = self.mechanism.hmac(stored_key, auth_message.as_bytes());
        let is_proof = signature.len() == last.proof.len()
            && bool::from(self.mechanism.hash(&xor(&signature, &last.proof)).ct_eq(stored_key));
        if !is_proof {
            return Err(LoginError::invalid("Invalid client credentials"));
        }
        let response = server_final(self.mechanism, server_key, &auth_message).into_bytes();
        Ok(Step::Complete(response, account))
    }
}
