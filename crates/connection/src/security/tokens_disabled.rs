//! Rejects OAUTHBEARER in a build without the Cargo feature `oauth`.

use ottla_security::jaas::LoginFile;
use ottla_security::sasl::ClientLogin;
use ottla_tls::Settings;

use super::error::{AuthenticationError, SecurityError};
use crate::error::Error;

const DISABLED: &str =
    "this build does not support OAUTHBEARER; hint: enable the Cargo feature `oauth`";

/// The source of a login's tokens. This build has none.
#[derive(Clone, Debug, Default)]
pub(super) struct OAuthTokens(());

impl OAuthTokens {
    /// Fails if the login needs tokens.
    pub(super) fn new(
        login: &ClientLogin,
        _settings: Settings<'_>,
        _file: Option<&LoginFile>,
    ) -> Result<Self, SecurityError> {
        if login.token_source().is_some() {
            return Err(SecurityError::Invalid {
                key: "sasl.mechanism",
                value: login.mechanism().name().to_owned(),
                reason: DISABLED.to_owned(),
            });
        }
        Ok(Self::default())
    }

    pub(super) fn is_iam(&self) -> bool {
        false
    }

    /// Fails if the login needs a token, which is possible when the caller set the fields of `Security` directly.
    pub(super) async fn token(
        &self,
        login: &ClientLogin,
        _address: &str,
        _has_tls: bool,
    ) -> Result<Option<String>, Error> {
        match login.token_source() {
            Some(_) => Err(AuthenticationError::login(DISABLED).into()),
            None => Ok(None),
        }
    }
}
