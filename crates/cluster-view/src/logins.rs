//! Authenticates the users of a server that fronts a cluster, by trying their credentials against
//! the cluster itself.

mod pending;
mod throttle;

use ottla_client::cluster::Topics;
use ottla_client::{Cluster, Error, ErrorCode, ErrorKind};

pub use self::pending::{PendingLogin, PendingLogins};
pub use self::throttle::LoginThrottle;
use crate::Properties;

/// The SASL mechanism for bearer tokens.
pub const BEARER: &str = "OAUTHBEARER";

/// SASL mechanisms that use a username and password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    ScramSha512,
    ScramSha256,
    Plain,
}

impl Mechanism {
    /// All mechanisms, strongest first.
    pub const ALL: [Self; 3] = [Self::ScramSha512, Self::ScramSha256, Self::Plain];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::ScramSha512 => "SCRAM-SHA-512",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::Plain => "PLAIN",
        }
    }

    /// Returns the client settings for authenticating with this mechanism.
    #[must_use]
    pub fn settings(
        self,
        client: &Properties,
        user: &str,
        password: &str,
        is_token: bool,
    ) -> Properties {
        let module = match self {
            Self::Plain => "plain.PlainLoginModule",
            _ => "scram.ScramLoginModule",
        };
        let token = if is_token { " tokenauth=\"true\"" } else { "" };
        let user = quoted(user);
        let password = quoted(password);
        let login = format!(
            "org.apache.kafka.common.security.{module} required username={user} password={password}{token};"
        );
        let mut settings = client.clone();
        settings.insert("sasl.mechanism".to_owned(), self.name().to_owned());
        settings.insert("sasl.jaas.config".to_owned(), login);
        settings
    }
}

/// Returns the client settings for authenticating with this token.
#[must_use]
pub fn bearer_settings(client: &Properties, token: &str) -> Properties {
    const MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
    let login = format!("{MODULE} required ottlaAccessToken={};", quoted(token));
    let mut settings = client.clone();
    settings.insert("sasl.mechanism".to_owned(), BEARER.to_owned());
    settings.insert("sasl.jaas.config".to_owned(), login);
    settings
}

/// Returns whether `text` can be sent as a bearer token. Other characters would terminate the token
/// early in the SASL message.
#[must_use]
pub fn is_bearer_token(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Returns whether the cluster accepts the client's credentials.
///
/// # Errors
/// Fails if no broker responds.
pub async fn can_authenticate(client: &Cluster) -> Result<bool, Error> {
    match client.refresh(Topics::None).await {
        Ok(_) => Ok(true),
        Err(error @ Error::Tls { .. }) => Err(error),
        Err(error) if error.kind() == ErrorKind::Authentication => Ok(false),
        Err(error) if error.code() == Some(ErrorCode::UnsupportedSaslMechanism) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Quotes a value in JAAS syntax.
#[must_use]
pub fn quoted(text: &str) -> String {
    let text = text.replace('\\', r"\\").replace('"', r#"\""#);
    format!("\"{}\"", text.replace('\n', r"\n").replace('\r', r"\r"))
}
