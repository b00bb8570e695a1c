//! Console configuration: the `ottla.console.*` settings and the Kafka client settings.

use std::sync::Arc;

use ottla_audit::Auditor;
use ottla_client::ClientConfig;
use ottla_cluster_view::Properties;
use ottla_cluster_view::logins::{BEARER, Mechanism, bearer_settings};
use ottla_cluster_view::records::Masks;
use ottla_cluster_view::services::{Service, ServiceKind, Services};
use ottla_http_server::{Address, Https, StartError, TrustedProxies, is_loopback, tls_settings};
use ottla_sql_language::budget::MemoryBudget;

use crate::origin_policy::PublicUrl;
use crate::provider::{Issuer, Provider};

const CONSOLE_PREFIX: &str = "ottla.console.";
/// Prefix for an `https://` listener's TLS settings.
const LISTENER_PREFIX: &str = "listener.name.console.";
/// Prefix for the client settings with which a standalone console reports audit events.
const AUDIT_PREFIX: &str = "ottla.console.audit.";
/// Credential settings, which are removed because each user supplies their own credentials.
const CREDENTIAL_SETTINGS: [&str; 2] = ["sasl.jaas.config", "sasl.mechanism"];
/// Prefix for the settings that a client uses to obtain its own bearer tokens.
const TOKEN_SETTINGS_PREFIX: &str = "sasl.oauthbearer.";
/// The setting that names the token claim from which brokers take the username.
const NAME_CLAIM: &str = "sasl.oauthbearer.sub.claim.name";

/// Client defaults, with short timeouts for interactive use.
const CLIENT_DEFAULTS: [(&str, &str); 4] = [
    ("client.id", "ottla-console"),
    ("request.timeout.ms", "10000"),
    ("default.api.timeout.ms", "10000"),
    ("enable.metrics.push", "false"),
];

/// Validated console settings.
#[derive(Clone)]
pub struct ConsoleConfig {
    pub(crate) listener: Address,
    /// The name to show instead of the cluster ID.
    pub(crate) cluster_name: Option<String>,
    pub(crate) https: Option<Https>,
    pub(crate) public_url: Option<PublicUrl>,
    pub(crate) trusted_proxies: TrustedProxies,
    /// Kafka client settings, without credentials.
    pub(crate) client: Properties,
    /// SASL mechanisms to try for a password login, in order.
    pub(crate) mechanisms: Vec<Mechanism>,
    /// Whether users may log in with OAUTHBEARER.
    accepts_tokens: bool,
    pub(crate) provider: Option<Provider>,
    pub(crate) name_claim: String,
    pub(crate) services: Services,
    pub(crate) exports: bool,
    pub(crate) is_read_only: bool,
    pub(crate) masks: Masks,
    /// The topics in which a value of the Avro schema `"bytes"` has a length.
    legacy_avro_bytes_topics: Vec<String>,
    /// The cluster's audit log. A console that is embedded in a node replaces it with the node's.
    pub audit: Auditor,
    /// The memory from which filters reserve their values. It is unlimited unless it is replaced.
    pub filter_budget: Arc<MemoryBudget>,
}

impl ConsoleConfig {
    /// Parses the console's settings and treats all other properties as client settings.
    /// `sasl.mechanism` may list several mechanisms. Returns the configuration and any warnings.
    ///
    /// # Errors
    /// Fails if a setting is unknown or invalid, or if the clients would authenticate as someone
    /// other than the user.
    pub fn from_properties(values: &Properties) -> Result<(Self, Vec<String>), StartError> {
        let mut console_settings = Properties::new();
        let mut listener_settings = Properties::new();
        let mut client =
            Properties::from(CLIENT_DEFAULTS.map(|(key, value)| (key.into(), value.into())));
        for (key, value) in values {
            match (key.starts_with(CONSOLE_PREFIX), key.strip_prefix(LISTENER_PREFIX)) {
                (true, _) => console_settings.insert(key.clone(), value.trim().to_owned()),
                (_, Some(key)) => listener_settings.insert(key.to_owned(), value.clone()),
                _ => client.insert(key.clone(), value.clone()),
            };
        }
        let mut console_settings = ConsoleSettings(console_settings);
        let provider = provider(&mut console_settings)?;
        let (mechanisms, accepts_tokens) = mechanisms(&client, provider.is_some())?;
        if provider.is_some() && !accepts_tokens {
            let detail = "the provider's tokens need a listener with SASL and OAUTHBEARER";
            return Err(StartError::config("ottla.console.openid.url", detail));
        }
        let name_claim = client.remove(NAME_CLAIM).filter(|claim| !claim.trim().is_empty());
        let mut warnings = remove_credentials(&mut client);
        if let Some(Provider { issuer, .. }) = &provider
            && !issuer.is_secure
            && !is_loopback(&issuer.host)
        {
            let host = &issuer.host;
            warnings
                .push(format!("tokens are fetched from {host} unencrypted; hint: use https://"));
        }
        let trial = match mechanisms.first() {
            Some(first) => Some(first.settings(&client, "user", "password", false)),
            None => accepts_tokens.then(|| bearer_settings(&client, "token")),
        };
        let checked = ClientConfig::from_properties(trial.as_ref().unwrap_or(&client))
            .map_err(|error| StartError::new("invalid client settings", error))?;
        warnings.extend(checked.warnings.iter().map(ToString::to_string));

        let requires_login = trial.is_some();
        let audit = auditor(&mut console_settings, &client, requires_login)?;
        let listener = console_settings
            .read("listener", |text| {
                Address::parse(text).ok_or("expected host:port or https://host:port")
            })?
            .ok_or_else(|| StartError::config("ottla.console.listener", "missing"))?;
        let https = listener
            .is_secure
            .then(|| Https::load(tls_settings(listener_settings)))
            .transpose()
            .map_err(|error| StartError::config(&format!("{LISTENER_PREFIX}ssl.…"), error))?;
        let config = Self {
            listener,
            cluster_name: console_settings.read("cluster.name", str::parse::<String>)?,
            https,
            public_url: console_settings.read("url", PublicUrl::parse)?,
            trusted_proxies: console_settings
                .read("trusted.proxies", TrustedProxies::parse)?
                .unwrap_or_default(),
            services: services(&mut console_settings, &client)?,
            exports: console_settings
                .read("export.enable", |text| text.to_lowercase().parse())?
                .unwrap_or(true),
            is_read_only: console_settings
                .read("read.only", |text| text.to_lowercase().parse())?
                .unwrap_or(false),
            masks: console_settings.read("masks", Masks::parse)?.unwrap_or_default(),
            legacy_avro_bytes_topics: console_settings
                .read("avro.legacy.bytes.topics", |text| {
                    text.split(',').map(|topic| topic.trim().parse()).collect()
                })?
                .unwrap_or_default(),
            audit,
            filter_budget: MemoryBudget::unlimited(),
            client,
            mechanisms,
            accepts_tokens,
            provider,
            name_claim: name_claim.as_deref().map_or("sub", str::trim).to_owned(),
        };
        match console_settings.0.keys().next() {
            Some(unknown) => Err(StartError::config(unknown, "the console has no such setting")),
            None => Ok((config, warnings)),
        }
    }

    /// Returns true if a value of the Avro schema `"bytes"` has a length in this topic.
    pub(crate) fn has_legacy_avro_bytes(&self, topic: &str) -> bool {
        self.legacy_avro_bytes_topics.iter().any(|listed| listed == topic)
    }

    /// Adds a service that runs in the same process, unless a service of that kind is already
    /// configured.
    pub fn add_service(&mut self, service: Service) {
        let known = |kind| self.services.get(kind).cloned();
        // The first service of each kind takes precedence.
        self.services = ServiceKind::ALL.into_iter().filter_map(known).chain([service]).collect();
    }

    /// Returns whether users must log in.
    #[must_use]
    pub fn requires_login(&self) -> bool {
        !self.mechanisms.is_empty() || self.accepts_tokens
    }

    /// Returns whether the login page has a bearer token field.
    pub(crate) fn accepts_pasted_tokens(&self) -> bool {
        self.accepts_tokens && self.provider.is_none()
    }

    /// Returns the address to listen on.
    #[must_use]
    pub fn listener(&self) -> &Address {
        &self.listener
    }
}

/// Console settings that have not been consumed yet.
struct ConsoleSettings(Properties);

impl ConsoleSettings {
    /// Removes and parses the setting `name`, given without its prefix. An empty value is treated
    /// as unset.
    fn read<T, E: std::fmt::Display>(
        &mut self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<Option<T>, StartError> {
        let key = format!("{CONSOLE_PREFIX}{name}");
        let value = self.0.remove(&key).filter(|value| !value.is_empty());
        value
            .map(|value| parse(&value))
            .transpose()
            .map_err(|error| StartError::config(&key, error))
    }
}

/// Returns the auditor for a standalone console. If users log in, the console needs credentials of
/// its own, because users may not report events.
fn auditor(
    console_settings: &mut ConsoleSettings,
    client: &Properties,
    requires_login: bool,
) -> Result<Auditor, StartError> {
    let own = console_settings.0.extract_if(.., |key, _| key.starts_with(AUDIT_PREFIX));
    let own: Properties =
        own.map(|(key, value)| (key[AUDIT_PREFIX.len()..].to_owned(), value)).collect();
    if requires_login && own.is_empty() {
        return Ok(Auditor::default());
    }
    let mut settings = client.clone();
    settings.extend(own);
    let checked = ClientConfig::from_properties(&settings)
        .map_err(|error| StartError::config(&format!("{AUDIT_PREFIX}…"), error))?;
    Ok(ottla_audit_client::lazy_auditor(ottla_audit::Service::Console, checked.config))
}

fn provider(console_settings: &mut ConsoleSettings) -> Result<Option<Provider>, StartError> {
    let issuer = console_settings.read("openid.url", Issuer::parse)?;
    let mut text =
        |name: &str| console_settings.read(&format!("openid.{name}"), str::parse::<String>);
    let id = text("client.id")?;
    let client_secret = text("client.secret")?;
    let scope = text("scope")?;
    let missing =
        |name: &str| StartError::config(&format!("{CONSOLE_PREFIX}openid.{name}"), "missing");
    match (issuer, id) {
        (Some(issuer), Some(client_id)) => {
            let scope = scope.unwrap_or_else(|| "openid".to_owned());
            Ok(Some(Provider { issuer, client_id, client_secret, scope }))
        }
        (Some(_), None) => Err(missing("client.id")),
        (None, None) if client_secret.is_none() && scope.is_none() => Ok(None),
        (None, _) => Err(missing("url")),
    }
}

/// Removes all settings that would authenticate clients as someone other than the user. Returns
/// warnings.
fn remove_credentials(client: &mut Properties) -> Vec<String> {
    let is_credential =
        |key: &str| CREDENTIAL_SETTINGS.contains(&key) || key.starts_with(TOKEN_SETTINGS_PREFIX);
    let ignored = client.keys().filter(|key| is_credential(key) && *key != "sasl.mechanism");
    let warnings = ignored
        .map(|key| format!("{key} has no effect: each user logs in to the console"))
        .collect();
    client.retain(|key, _| !is_credential(key));
    warnings
}

/// Returns the password mechanisms, and whether OAUTHBEARER is enabled. If `sasl.mechanism` is
/// unset, OAUTHBEARER is enabled only when a provider is configured.
fn mechanisms(
    client: &Properties,
    has_provider: bool,
) -> Result<(Vec<Mechanism>, bool), StartError> {
    let protocol = client.get("security.protocol").map(|name| name.trim().to_uppercase());
    if !protocol.as_ref().is_some_and(|name| name.starts_with("SASL_")) {
        let has_certificate = protocol.is_some_and(|name| name == "SSL")
            && client.keys().any(|key| key.starts_with("ssl.keystore."));
        if has_certificate {
            let detail = "every visitor would act as the owner of this certificate";
            let hint = "use a SASL listener, so that each user logs in with a password";
            return Err(StartError::config("ssl.keystore.…", detail).hint(hint));
        }
        return Ok((Vec::new(), false));
    }
    let is_named = |mechanism: &str| {
        let named = client.get("sasl.mechanism");
        named.map(|names| names.split(',').any(|name| name.trim() == mechanism))
    };
    let mut named = Mechanism::ALL.to_vec();
    named.retain(|mechanism| is_named(mechanism.name()).unwrap_or(true));
    let accepts_tokens = is_named(BEARER).unwrap_or(has_provider);
    if named.is_empty() && !accepts_tokens {
        let detail = "the console supports only SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or OAUTHBEARER";
        return Err(StartError::config("sasl.mechanism", detail));
    }
    Ok((named, accepts_tokens))
}

/// Returns the configured services.
fn services(
    console_settings: &mut ConsoleSettings,
    client: &Properties,
) -> Result<Services, StartError> {
    let mut services = Vec::new();
    for kind in ServiceKind::ALL {
        let key = format!("{}.url", kind.name());
        services.extend(
            console_settings.read(&key, |urls| Service::with_truststore(client, kind, urls))?,
        );
    }
    Ok(services.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str) -> Result<(ConsoleConfig, Vec<String>), String> {
        let lines = format!("bootstrap.servers=a:1\nottla.console.listener=localhost:0\n{lines}");
        let pairs = lines.lines().filter_map(|line| line.split_once('='));
        let values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        ConsoleConfig::from_properties(&values).map_err(|error| error.to_string())
    }

    #[test]
    fn configured_credentials_are_never_used() {
        let lines = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI, PLAIN\n\
                     sasl.jaas.config=PlainLoginModule required username=admin password=secret;";
        let (config, warnings) = read(lines).expect("valid");
        assert_eq!(config.mechanisms, [Mechanism::Plain]);
        assert!(config.client.values().all(|value| !value.contains("secret")));
        assert!(warnings[0].starts_with("sasl.jaas.config has no effect"), "{warnings:?}");
    }

    #[test]
    fn configured_token_source_is_never_used() {
        let lines = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n\
                     sasl.oauthbearer.token.endpoint.url=file:/of-admin\n\
                     sasl.oauthbearer.sub.claim.name=email";
        let (config, warnings) = read(lines).expect("valid");
        assert!(config.requires_login() && config.accepts_pasted_tokens());
        assert_eq!(config.name_claim, "email");
        assert!(config.client.keys().all(|key| !key.starts_with("sasl.")));
        assert!(
            matches!(&warnings[..], [one] if one.contains("url has no effect")),
            "{warnings:?}"
        );
    }

    #[test]
    fn unsupported_settings_are_rejected() {
        for (lines, expected) in [
            ("security.protocol=SSL\nssl.keystore.location=a", "owner of this certificate"),
            (
                "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI",
                "supports only SCRAM-SHA-512",
            ),
            ("ottla.console.export.enabled=false", "no such setting"),
            ("ottla.console.export.enable=no", "ottla.console.export.enable"),
            ("ottla.console.read.only=yes", "ottla.console.read.only"),
            ("ottla.console.openid.url=login.example.org", "expected an issuer"),
            ("ottla.console.openid.url=https://example.org", "openid.client.id"),
            ("ottla.console.openid.client.secret=a", "openid.url"),
            (
                "ottla.console.openid.url=https://example.org\nottla.console.openid.client.id=a",
                "need a listener with SASL and OAUTHBEARER",
            ),
            ("ottla.console.url=tools.example.org", "ottla.console.url"),
        ] {
            assert!(read(lines).is_err_and(|error| error.contains(expected)), "{lines}");
        }
    }
}
