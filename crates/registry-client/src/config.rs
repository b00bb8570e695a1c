//! Client settings, with the same property names as Confluent's serializers.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use hyper::header::HeaderValue;
use ottla_http_client::authorization;
use ottla_security::jaas::LoginModule;
use ottla_tls::{ClientTls, TlsError};
use percent_encoding::percent_decode_str;

/// An invalid or missing property.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub String);

/// Settings for a [`RegistryClient`](crate::RegistryClient).
#[derive(Clone)]
pub struct RegistryClientConfig {
    /// `schema.registry.url`: URLs of the registry instances. Each may include a path and
    /// `user:password@`.
    pub urls: Vec<String>,
    /// `basic.auth.user.info`: `user:password`, used for URLs that contain no credentials.
    pub user_info: Option<String>,
    /// `bearer.auth.token`: a token to use instead of a username and password.
    pub token: Option<String>,
    /// `schema.registry.ssl.…`: TLS settings for `https://` URLs. `None` uses the system trust
    /// store.
    pub tls: Option<ClientTls>,
    /// `http.read.timeout.ms`: request timeout, including the time to connect.
    pub timeout: Duration,
    /// `latest.cache.ttl.sec`: how long the latest version of a subject is cached. `None` means
    /// forever.
    pub latest_ttl: Option<Duration>,
}

/// Omits secrets, including passwords embedded in URLs.
impl fmt::Debug for RegistryClientConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.urls.iter().map(|url| url.rsplit('@').next().unwrap_or_default());
        formatter
            .debug_struct("RegistryClientConfig")
            .field("urls", &hosts.collect::<Vec<_>>())
            .field("timeout", &self.timeout)
            .field("latest_ttl", &self.latest_ttl)
            .finish_non_exhaustive()
    }
}

/// A registry instance.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    /// Starts with `http://` or `https://`, and has no trailing slash.
    pub(crate) url: String,
    pub(crate) authorization: Option<HeaderValue>,
}

impl RegistryClientConfig {
    /// Creates the default configuration for a comma-separated list of URLs.
    #[must_use]
    pub fn new(urls: &str) -> Self {
        let urls = urls.split(',').map(str::trim).filter(|url| !url.is_empty());
        Self {
            urls: urls.map(str::to_owned).collect(),
            user_info: None,
            token: None,
            tls: None,
            timeout: Duration::from_mins(1),
            latest_ttl: None,
        }
    }

    /// Parses Confluent's properties. Unknown properties are ignored, because they may be meant for
    /// serializers or Kafka clients.
    ///
    /// # Errors
    /// Fails if `schema.registry.url` is missing, a value is invalid, or certificates cannot be
    /// read.
    pub fn from_properties(values: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let text = |key: &str| values.get(key).map(String::as_str);
        let urls = text("schema.registry.url").unwrap_or_default();
        let mut config = Self::new(urls);
        if config.urls.is_empty() {
            return Err(ConfigError("schema.registry.url is missing".to_owned()));
        }
        config.user_info = user_info(values)?;
        config.token = token(values)?;
        if config.urls.iter().any(|url| url.starts_with("https://")) {
            let tls = ClientTls::load(&|key| ssl(values, key));
            config.tls = Some(tls.map_err(|error| match error {
                TlsError::Setup(_) => ConfigError(error.to_string()),
                _ => ConfigError(format!("schema.registry.{error}")),
            })?);
        }
        if let Some(ms) = number(values, "http.read.timeout.ms")? {
            config.timeout = Duration::from_millis(ms.unsigned_abs());
        }
        if let Some(seconds) = number(values, "latest.cache.ttl.sec")? {
            config.latest_ttl = u64::try_from(seconds).ok().map(Duration::from_secs);
        }
        Ok(config)
    }

    pub(crate) fn addresses(&self) -> Result<Vec<Address>, ConfigError> {
        let bearer = self
            .token
            .as_ref()
            .map(|token| HeaderValue::try_from(format!("Bearer {token}")))
            .transpose()
            .map_err(|error| ConfigError(format!("bearer.auth.token: {error}")))?;
        let default = bearer.or_else(|| self.user_info.as_deref().map(authorization));
        self.urls.iter().map(|url| address(url, default.as_ref())).collect()
    }
}

/// Returns `user:password` from the source selected by `basic.auth.credentials.source`. Returns
/// `None` for `URL`, where each URL carries its own credentials.
fn user_info(values: &BTreeMap<String, String>) -> Result<Option<String>, ConfigError> {
    let text = |key: &str| values.get(key).filter(|text| !text.is_empty()).cloned();
    let invalid = |message: String| Err(ConfigError(message));
    match text("basic.auth.credentials.source").as_deref().unwrap_or("URL") {
        "URL" => Ok(None),
        "USER_INFO" => {
            let own = text("basic.auth.user.info");
            let info = own.or_else(|| text("schema.registry.basic.auth.user.info"));
            let missing =
                "UserInfo must be provided when basic.auth.credentials.source is set to USER_INFO";
            info.map_or_else(|| invalid(missing.to_owned()), |info| Ok(Some(info)))
        }
        "SASL_INHERIT" => {
            let module = text("sasl.jaas.config").unwrap_or_default();
            let module =
                LoginModule::parse(&module).map_err(|error| ConfigError(error.to_string()))?;
            match (module.option("username"), module.option("password")) {
                (Some(name), Some(password)) => Ok(Some(format!("{name}:{password}"))),
                _ => invalid(
                    "Provided SASL Login module doesn't provide username and password options and can't be inherited"
                        .to_owned(),
                ),
            }
        }
        other => invalid(format!(
            "basic.auth.credentials.source must be URL, USER_INFO or SASL_INHERIT, not {other}"
        )),
    }
}

fn token(values: &BTreeMap<String, String>) -> Result<Option<String>, ConfigError> {
    let text = |key: &str| values.get(key).map(|text| text.trim()).filter(|text| !text.is_empty());
    match (text("bearer.auth.credentials.source"), text("bearer.auth.token")) {
        (None, _) => Ok(None),
        (Some("STATIC_TOKEN"), Some(token)) => Ok(Some(token.to_owned())),
        (Some("STATIC_TOKEN"), None) => {
            let message = "Token must be provided via bearer.auth.token config when bearer.auth.credentials.source is set \
                           to STATIC_TOKEN";
            Err(ConfigError(message.to_owned()))
        }
        (Some(other), _) => Err(ConfigError(format!(
            "bearer.auth.credentials.source must be STATIC_TOKEN, not {other}"
        ))),
    }
}

/// Returns the value of a TLS setting.
fn ssl(values: &BTreeMap<String, String>, key: &str) -> Option<String> {
    const HOST_NAMES: &str = "ssl.endpoint.identification.algorithm";
    let value = values.get(&format!("schema.registry.{key}"))?;
    match (key, value.trim()) {
        (HOST_NAMES, "none") => Some(String::new()),
        (HOST_NAMES, value) => Some(value.to_owned()),
        (_, "") => None,
        (_, _) if key.ends_with("password") => Some(value.clone()),
        (_, value) => Some(value.to_owned()),
    }
}

fn number(values: &BTreeMap<String, String>, key: &str) -> Result<Option<i64>, ConfigError> {
    let text = values.get(key).map(|text| text.trim());
    let number = text.map(|text| {
        text.parse().map_err(|_| ConfigError(format!("{key} must be an integer, not {text}")))
    });
    number.transpose()
}

/// Parses a URL. `default` is the `Authorization` header to use if the URL contains no credentials.
fn address(url: &str, default: Option<&HeaderValue>) -> Result<Address, ConfigError> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    if !matches!(scheme, "http" | "https") {
        let message =
            format!("schema.registry.url must start with http:// or https://, not {scheme}://");
        return Err(ConfigError(message));
    }
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (own_info, authority) = match authority.rsplit_once('@') {
        Some((info, authority)) => {
            (Some(percent_decode_str(info).decode_utf8_lossy().into_owned()), authority)
        }
        None => (None, authority),
    };
    if authority.is_empty() {
        // The message omits the URL, which may contain a password.
        return Err(ConfigError("schema.registry.url has no host".to_owned()));
    }
    let own = own_info.map(|info| authorization(&info));
    let url = format!("{scheme}://{authority}/{path}").trim_end_matches('/').to_owned();
    Ok(Address { url, authorization: own.or_else(|| default.cloned()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_have_paths_and_credentials() {
        let default = HeaderValue::from_static("Basic YTpi");
        for (input, url, authorization) in [
            ("http://localhost:8081", "http://localhost:8081", "Basic YTpi"),
            ("http://u:p%40@h:1/contexts/.eu/", "http://h:1/contexts/.eu", "Basic dTpwQA=="),
            ("h:1", "http://h:1", "Basic YTpi"),
            ("https://h", "https://h", "Basic YTpi"),
        ] {
            let address = address(input, Some(&default)).expect("valid");
            assert_eq!(address.url, url);
            assert!(address.authorization.is_some_and(|value| value == authorization), "{input}");
        }
        assert!(address("ftp://h:1", None).is_err() && address("http:///subjects", None).is_err());
    }

    #[test]
    fn properties_have_confluents_names() {
        let read = |text: &str| {
            let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
            RegistryClientConfig::from_properties(
                &pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
            )
        };
        let config = read(
            "schema.registry.url=http://a:1,http://b:2 basic.auth.credentials.source=USER_INFO \
             basic.auth.user.info=u:p latest.cache.ttl.sec=5",
        )
        .expect("valid");
        assert_eq!(config.urls, ["http://a:1", "http://b:2"]);
        assert_eq!(config.user_info.as_deref(), Some("u:p"));
        assert_eq!(config.latest_ttl, Some(Duration::from_secs(5)));
        assert!(!format!("{config:?}").contains("u:p"), "passwords stay out of logs");
        let module = "x required username='n' password='w';";
        let inherited = BTreeMap::from([
            ("schema.registry.url".to_owned(), "http://a:1".to_owned()),
            ("basic.auth.credentials.source".to_owned(), "SASL_INHERIT".to_owned()),
            ("sasl.jaas.config".to_owned(), module.to_owned()),
        ]);
        let config = RegistryClientConfig::from_properties(&inherited).expect("valid");
        assert_eq!(config.user_info.as_deref(), Some("n:w"));
        let token = "schema.registry.url=http://a:1 bearer.auth.credentials.source=STATIC_TOKEN";
        assert!(read(token).is_err());
        let config = read(&format!("{token} bearer.auth.token=t")).expect("valid");
        let addresses = config.addresses().expect("valid");
        assert!(addresses[0].authorization.as_ref().is_some_and(|value| value == "Bearer t"));
        assert!(read("").is_err());
        assert!(read("schema.registry.url=http://a:1 http.read.timeout.ms=soon").is_err());
    }

    #[test]
    fn missing_host_error_omits_the_password() {
        let Err(ConfigError(message)) = address("https://user:xyzzy@/path", None) else {
            panic!("expected an error")
        };
        assert!(message.contains("has no host") && !message.contains("xyzzy"), "{message}");
    }
}
