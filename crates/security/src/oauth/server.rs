//! The server side of OAUTHBEARER authentication.

use super::jwt::{Token, TokenError};
use super::message::ClientMessage;
use crate::sasl::{LoginError, Step};

/// The client's acknowledgment of an error challenge.
pub(crate) const ACKNOWLEDGED: [u8; 1] = [1];

/// An authentication exchange in progress.
#[derive(Debug, Default)]
pub(crate) struct OAuthServer {
    /// The error that the client has yet to acknowledge.
    pending_error: Option<String>,
}

impl OAuthServer {
    /// Processes a client message, using `validate` to check its token.
    pub(crate) fn evaluate(
        &mut self,
        message: &[u8],
        validate: impl FnOnce(&str) -> Result<Token, TokenError>,
    ) -> Result<Step<Token>, LoginError> {
        if let Some(rejection) = self.pending_error.take().filter(|_| message == ACKNOWLEDGED) {
            return Err(LoginError::rejected(rejection));
        }
        let message = ClientMessage::parse(message).map_err(LoginError::invalid)?;
        let token = match validate(&message.token) {
            Ok(token) => token,
            Err(error) => {
                let rejection = error_challenge(&error);
                self.pending_error = Some(rejection.clone());
                return Ok(Step::Continue(rejection.into_bytes()));
            }
        };
        let id = message.authorization_id;
        if !id.is_empty() && id != token.subject {
            return Err(LoginError::rejected(format!(
                "Authentication failed: Client requested an authorization id ({id}) that is different from the \
                 token's principal name ({})",
                token.subject
            )));
        }
        Ok(Step::Complete(Vec::new(), token))
    }
}

/// Returns the error challenge in Kafka's format, which omits the reason.
fn error_challenge(error: &TokenError) -> String {
    match error {
        TokenError::InsufficientScope(scope) => {
            format!(r#"{{"status":"insufficient_scope", "scope":"{scope}"}}"#)
        }
        _ => r#"{"status":"invalid_token"}"#.to_owned(),
    }
}
