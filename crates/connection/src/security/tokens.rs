//! OAUTHBEARER token sources. A token is supplied by the caller, read from a file, generated
//! unsigned, fetched from a token endpoint, or signed with AWS credentials.
#![expect(clippy::disallowed_types, reason = "OAuth is not simulated")]

use std::sync::Arc;

use ottla_clock::{Clock as _, SystemClock};
use ottla_http_client::Endpoint;
use ottla_security::jaas::{LoginFile, client_modules};
use ottla_security::oauth::token_from_file;
use ottla_security::sasl::{ClientLogin, TokenSource};
use ottla_settings::without_logins;
use ottla_tls::{ClientTls, Settings};

use super::error::{AuthenticationError, SecurityError};
use super::iam::IamSigner;
use super::iam_settings::{NEEDS_TLS, uses_iam};
use super::issuer::{Issuer, millis};
use crate::error::Error;

const URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// The Java system property in which an administrator lists the allowed endpoint URLs.
const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";

/// The login module option for a token that was obtained elsewhere. It applies only if no endpoint
/// is configured.
const READY_TOKEN: &str = "ottlaAccessToken";

/// The token source for one set of credentials. Clones share the cached token.
#[derive(Clone, Debug, Default)]
pub(super) enum OAuthTokens {
    /// The login needs no token, or its [`TokenSource`] has no state.
    #[default]
    Stateless,
    Issuer(Arc<Issuer>),
    Iam(Arc<IamSigner>),
}

impl OAuthTokens {
    /// Reads `sasl.oauthbearer.token.endpoint.url` and related settings. As in Java, the login
    /// module's `ssl.*` options configure TLS for the endpoint.
    pub(super) fn new(
        login: &ClientLogin,
        settings: Settings<'_>,
        file: Option<&LoginFile>,
    ) -> Result<Self, SecurityError> {
        if let Some(TokenSource::Unsecured(module)) = login.token_source()
            && uses_iam(settings)
        {
            return Ok(Self::Iam(Arc::new(IamSigner::new(module)?)));
        }
        let invalid = |url: &str, reason| {
            let value = without_logins(url);
            SecurityError::Invalid { key: URL, value, reason }
        };
        if let (Some(url), Some(allowed)) = (settings(URL), settings(ALLOWED_URLS))
            && !allowed.split(',').any(|allowed| allowed.trim() == url.trim())
        {
            let reason =
                format!("it is not allowed. Update system property '{ALLOWED_URLS}' to allow it");
            return Err(invalid(&url, reason));
        }
        let Some(TokenSource::Endpoint { url, credentials }) = login.token_source() else {
            return Ok(Self::default());
        };
        let modules = client_modules(settings("sasl.jaas.config").as_deref(), file)?;
        let option = |key: &str| modules.first()?.option(key).map(str::to_owned);
        let endpoint = Endpoint::new(
            url,
            || ClientTls::load(&option).map_err(|error| error.to_string()),
            millis(settings, "sasl.login.connect.timeout.ms", 10_000.0),
            millis(settings, "sasl.login.read.timeout.ms", 30_000.0),
        )
        .map_err(|reason| invalid(url, reason))?;
        Ok(Self::Issuer(Arc::new(Issuer::new(endpoint, credentials.clone(), settings))))
    }

    pub(super) fn is_iam(&self) -> bool {
        matches!(self, Self::Iam(_))
    }

    /// Returns a token for the peer at `address`, or `None` if the mechanism does not use tokens.
    pub(super) async fn token(
        &self,
        login: &ClientLogin,
        address: &str,
        has_tls: bool,
    ) -> Result<Option<String>, Error> {
        let Some(source) = login.token_source() else { return Ok(None) };
        if let Self::Iam(signer) = self {
            // The caller can change the fields of `Security` after the settings were checked.
            if !has_tls {
                return Err(AuthenticationError::login(NEEDS_TLS).into());
            }
            return signer.token(address).await.map(Some);
        }
        let token = match source {
            TokenSource::File(path) => std::fs::read_to_string(path)
                .map_err(|error| format!("cannot read the access token in {path}: {error}"))
                .and_then(|text| token_from_file(&text).map_err(|error| error.to_string())),
            TokenSource::Endpoint { url, .. } => match self {
                Self::Issuer(issuer) => issuer.token().await,
                _ => Err(format!("no client is configured for the token endpoint {url}")),
            },
            TokenSource::Unsecured(module) if module.option(READY_TOKEN).is_some() => {
                return Ok(module.option(READY_TOKEN).map(str::to_owned));
            }
            TokenSource::Unsecured(_) => match source.unsecured(SystemClock::new().now_ms()) {
                Some(token) => token.map_err(|error| error.to_string()),
                None => return Ok(None),
            },
        };
        Ok(Some(token.map_err(AuthenticationError::login)?))
    }
}
