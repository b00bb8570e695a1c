//! Connection security: TLS, SASL authentication, both or neither.

#[cfg(feature = "oauth")]
mod assertion;
mod credential_cache;
mod encryption;
mod error;
#[cfg(feature = "oauth")]
mod iam;
mod iam_settings;
#[cfg(feature = "oauth")]
mod issuer;
pub mod kerberos;
pub mod keys;
mod login;
mod reauthentication;
#[cfg(feature = "oauth")]
mod refresh;
#[cfg_attr(not(feature = "oauth"), path = "tokens_disabled.rs")]
mod tokens;
mod values;

pub use credential_cache::Tokens;
pub(crate) use encryption::encrypt;
pub use error::{AuthenticationError, SecurityError};
pub use iam_settings::{selects_iam, uses_iam};
pub(crate) use login::authenticate;
pub(crate) use reauthentication::Reauthenticator;

use std::sync::Arc;

use ottla_security::jaas::LoginFile;
use ottla_security::sasl::{ClientLogin, Mechanism};
use ottla_tls::{ClientTls, Settings};

/// A connection's security configuration. The default is plaintext without authentication.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// The TLS configuration, or `None` for plaintext.
    pub tls: Option<ClientTls>,
    /// The SASL mechanism and credentials, or `None` to skip SASL.
    pub login: Option<Arc<ClientLogin>>,
    /// The OAuth token or Kerberos tickets, shared by all connections that use these credentials.
    pub tokens: Tokens,
}

impl Security {
    /// Reads `security.protocol`, `ssl.*` and `sasl.*`. The path of a JAAS file is read from
    /// `java.security.auth.login.config`, which is a system property in Java.
    ///
    /// # Errors
    /// Fails if a setting is invalid or unsupported, or if a file cannot be read.
    pub fn from_settings(settings: Settings<'_>) -> Result<Self, SecurityError> {
        let protocol = settings("security.protocol").unwrap_or_else(|| "PLAINTEXT".to_owned());
        let (has_tls, has_sasl) = match protocol.trim().to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (true, false),
            "SASL_PLAINTEXT" => (false, true),
            "SASL_SSL" => (true, true),
            _ => return Err(SecurityError::Protocol(protocol)),
        };
        values::check(settings)?;
        let tls = has_tls.then(|| ClientTls::load(settings)).transpose()?;
        if !has_sasl {
            return Ok(Self { tls, ..Self::default() });
        }
        reject_java_classes(settings)?;
        let file = settings("java.security.auth.login.config").map(login_file).transpose()?;
        let login = if uses_iam(settings) {
            iam_settings::check(settings, has_tls)?;
            let as_oauth = |key: &str| match key {
                iam_settings::MECHANISM_KEY => Some(Mechanism::OAuthBearer.name().to_owned()),
                _ => settings(key),
            };
            ClientLogin::new(as_oauth, file.as_ref())?
        } else {
            ClientLogin::new(settings, file.as_ref())?
        };
        let tokens = Tokens::new(&login, settings, file.as_ref())?;
        Ok(Self { tls, login: Some(Arc::new(login)), tokens })
    }
}

fn login_file(path: String) -> Result<LoginFile, SecurityError> {
    let text = std::fs::read_to_string(&path)
        .map_err(|error| SecurityError::File { path, detail: error.to_string() })?;
    Ok(LoginFile::parse(&text)?.with_properties(kerberos::environment::jaas_property))
}

/// Rejects custom Java classes that would change authentication. Kafka's built-in classes and
/// Amazon MSK's callback handlers are accepted, because this client implements the same behavior.
fn reject_java_classes(settings: Settings<'_>) -> Result<(), SecurityError> {
    const KEYS: [&str; 5] = [
        "sasl.client.callback.handler.class",
        "sasl.login.callback.handler.class",
        "sasl.login.class",
        "sasl.oauthbearer.jwt.retriever.class",
        "sasl.oauthbearer.jwt.validator.class",
    ];
    const KNOWN: [&str; 16] = [
        "SaslClientCallbackHandler",
        "OAuthBearerSaslClientCallbackHandler",
        "AbstractLogin$DefaultLoginCallbackHandler",
        "OAuthBearerUnsecuredLoginCallbackHandler",
        "DefaultLogin",
        "KerberosLogin",
        "KerberosClientCallbackHandler",
        "OAuthBearerRefreshingLogin",
        "OAuthBearerLoginCallbackHandler",
        "DefaultJwtRetriever",
        "ClientCredentialsJwtRetriever",
        "FileJwtRetriever",
        "JwtBearerJwtRetriever",
        "DefaultJwtValidator",
        "BrokerJwtValidator",
        "ClientJwtValidator",
    ];
    for key in KEYS {
        let Some(class) = settings(key).filter(|class| !class.trim().is_empty()) else { continue };
        let name = class.trim().rsplit('.').next().unwrap_or_default();
        let is_built_in = KNOWN.contains(&name) && class.trim().starts_with("org.apache.kafka.");
        if !is_built_in && !selects_iam(key, &class) {
            return Err(SecurityError::JavaClass { key, class });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<Security, SecurityError> {
        Security::from_settings(&|key| {
            pairs.iter().find(|(known, _)| *known == key).map(|(_, value)| (*value).to_owned())
        })
    }

    const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                         username=\"alice\" password=\"secret\";";

    #[test]
    fn security_protocol_determines_which_settings_apply() {
        let common = [
            ("sasl.mechanism", "PLAIN"),
            ("sasl.jaas.config", PLAIN),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.location", "/absent"),
        ];
        for (protocol, has_sasl) in [("PLAINTEXT", false), ("sasl_plaintext", true)] {
            let security = read(&[&common[..], &[("security.protocol", protocol)]].concat())
                .expect("the trust store is ignored");
            assert_eq!((security.tls.is_some(), security.login.is_some()), (false, has_sasl));
            assert!(!format!("{security:?}").contains("secret"));
        }
        let error = read(&[&common[..], &[("security.protocol", "SSL")]].concat())
            .expect_err("the trust store is absent");
        assert!(error.to_string().contains("/absent"), "{error}");
    }

    #[test]
    fn invalid_settings_return_kafkas_error_messages() {
        let sasl = ("security.protocol", "SASL_PLAINTEXT");
        let cases: [(&[(&str, &str)], &str); 5] = [
            (
                &[("security.protocol", "TLS")],
                "Invalid value TLS for configuration security.protocol: String must be one of (case insensitive): \
                 SASL_SSL, PLAINTEXT, SSL, SASL_PLAINTEXT",
            ),
            (&[sasl, ("sasl.jaas.config", PLAIN)], "GSSAPI is the default mechanism"),
            (&[sasl, ("sasl.mechanism", "PLAIN")], "Could not find a 'KafkaClient' entry"),
            (
                &[sasl, ("sasl.login.callback.handler.class", "software.amazon.X")],
                "sasl.login.callback.handler.class=software.amazon.X",
            ),
            (&[sasl, ("java.security.auth.login.config", "/absent")], "/absent"),
        ];
        for (pairs, message) in cases {
            let error = read(pairs).expect_err(message).to_string();
            assert!(error.contains(message), "{error}");
        }
    }
}
