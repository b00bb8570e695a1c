//! The client side of SCRAM authentication.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use subtle::ConstantTimeEq;

use super::credential::ITERATIONS_MIN;
use super::mechanism::ScramMechanism;
use super::messages::{ServerFirst, auth_message, escaped, server_final, xor};
use crate::sasl::LoginError;

/// A SCRAM exchange in progress.
pub struct ScramClient {
    mechanism: ScramMechanism,
    password: String,
    nonce: String,
    first_bare: String,
    /// The expected server-final message, computed when the server-first message arrives.
    expected: Option<String>,
}

/// Omits the password.
impl fmt::Debug for ScramClient {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("ScramClient")
            .field("mechanism", &self.mechanism)
            .finish_non_exhaustive()
    }
}

impl ScramClient {
    /// Starts an exchange with a username and password, or with a delegation token's ID and HMAC.
    /// `nonce` must be random, printable and free of commas.
    #[must_use]
    pub fn new(
        mechanism: ScramMechanism,
        user: &str,
        password: &str,
        is_token: bool,
        nonce: &str,
    ) -> Self {
        let extension = if is_token { ",tokenauth=true" } else { "" };
        let first_bare = format!("n={},r={nonce}{extension}", escaped(user));
        Self {
            mechanism,
            password: password.to_owned(),
            nonce: nonce.to_owned(),
            first_bare,
            expected: None,
        }
    }

    /// Returns the client-first message.
    #[must_use]
    pub fn first(&self) -> Vec<u8> {
        format!("n,,{}", self.first_bare).into_bytes()
    }

    /// Returns the response to a server message, or `None` once authentication is complete.
    ///
    /// # Errors
    /// Fails if the message is malformed, or if the server cannot prove that it has the user's
    /// credentials.
    pub fn evaluate(&mut self, message: &[u8]) -> Result<Option<Vec<u8>>, LoginError> {
        match self.expected.take() {
            None => self.prove(message).map(Some),
            Some(expected) => self.verify(message, &expected).map(|()| None),
        }
    }

    fn prove(&mut self, message: &[u8]) -> Result<Vec<u8>, LoginError> {
        let first = ServerFirst::parse(message)
            .ok_or_else(|| LoginError::invalid("Invalid SCRAM server first message format"))?;
        if !first.nonce.starts_with(&self.nonce) {
            return Err(LoginError::invalid(
                "Invalid server nonce: does not start with client nonce",
            ));
        }
        if first.iterations < ITERATIONS_MIN {
            return Err(LoginError::invalid(format!(
                "Requested iterations {} is less than the minimum {ITERATIONS_MIN} for {}",
                first.iterations,
                self.mechanism.name()
            )));
        }
        let mechanism = self.mechanism;
        let salted = mechanism.salted(&self.password, &first.salt, first.iterations.unsigned_abs());
        let client_key = mechanism.hmac(&salted, b"Client Key");
        let without_proof = format!("c={},r={}", BASE64.encode("n,,"), first.nonce);
        let server_first = std::str::from_utf8(message).unwrap_or_default();
        let auth_message = auth_message(&self.first_bare, server_first, &without_proof);
        let signature = mechanism.hmac(&mechanism.hash(&client_key), auth_message.as_bytes());
        let server_key = mechanism.hmac(&salted, b"Server Key");
        self.expected = Some(server_final(mechanism, &server_key, &auth_message));
        let proof = BASE64.encode(xor(&client_key, &signature));
        Ok(format!("{without_proof},p={proof}").into_bytes())
    }

    fn verify(&self, message: &[u8], expected: &str) -> Result<(), LoginError> {
        if let Some(error) = message.strip_prefix(b"e=") {
            return Err(LoginError::invalid(format!(
                "Sasl authentication using {} failed with error: {}",
                self.mechanism.name(),
                String::from_utf8_lossy(error)
            )));
        }
        // Extensions may follow the signature.
        let signature = message.split(|byte| *byte == b',').next().unwrap_or_default();
        if bool::from(signature.ct_eq(expected.as_bytes())) {
            Ok(())
        } else {
            Err(LoginError::invalid("Invalid server signature in server final message"))
        }
    }
}
