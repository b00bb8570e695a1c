//! Restricts the credentials of clients that connectors create themselves, as MirrorMaker's
//! connectors do.
//!
//! Such a client sends its credentials to whichever broker the connector names, and anyone who can
//! reach the worker can create a connector. Credentials may therefore be loaded only from files and
//! URLs that the worker's configuration allows, and the same applies to the worker's AWS identity.

use ottla_connect_api::config::Properties;
use ottla_connect_api::{ConnectError, Connector};
use ottla_connection::security::selects_iam;

use crate::client_settings::{JAAS_FILE, TOKEN_URL, TOKEN_URLS, iam_error, is_file};
use crate::plugins::Plugins;
use crate::settings::WorkerConfig;

/// Client settings naming files that are sent to the token issuer or used to authenticate to it.
const OAUTH_FILE_SETTINGS: [&str; 3] = [
    "sasl.oauthbearer.assertion.file",
    "sasl.oauthbearer.assertion.private.key.file",
    "sasl.oauthbearer.assertion.template.file",
];

const OVERRIDE_PREFIXES: [&str; 3] =
    ["admin.override.", "consumer.override.", "producer.override."];

/// Checks that a task's clients load credentials only from allowed locations.
///
/// # Errors
/// Fails if a setting names a file or URL that the worker does not allow.
pub fn check(
    plugins: &Plugins,
    worker: &WorkerConfig,
    connector: &dyn Connector,
    config: &Properties,
) -> Result<(), ConnectError> {
    match disallowed_settings(plugins, worker, connector, config).into_iter().next() {
        Some((_, message)) => Err(ConnectError::config(message)),
        None => Ok(()),
    }
}

/// Returns the settings that load credentials from a disallowed location, each with an error
/// message. The message omits the value, which may have come from a config provider.
pub fn disallowed_settings<'c>(
    plugins: &Plugins,
    worker: &WorkerConfig,
    connector: &dyn Connector,
    config: &'c Properties,
) -> Vec<(&'c str, String)> {
    if plugins.trusts_credential_sources || !connector.makes_clients() {
        return Vec::new();
    }
    let configured = config.iter().filter(|(_, value)| !value.trim().is_empty());
    let check_setting = |(key, value): (&'c String, &'c String)| {
        // Overrides apply to the clients that the worker creates.
        let is_override = OVERRIDE_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
        if !is_override && selects_iam(key, value) {
            return Some((key.as_str(), iam_error(worker, key)?));
        }
        let is = |name: &str| {
            let prefix = key.strip_suffix(name);
            prefix.is_some_and(|prefix| prefix.ends_with('.') && !prefix.ends_with(".override."))
        };
        let hint = if is(JAAS_FILE) {
            format!("set {} instead", key.replace(JAAS_FILE, "sasl.jaas.config"))
        } else {
            let url = match value.trim() {
                url if is(TOKEN_URL) => url.to_owned(),
                path if OAUTH_FILE_SETTINGS.into_iter().any(is) => format!("file:{path}"),
                _ => return None,
            };
            if allows(worker, &url) {
                return None;
            }
            let form = if is_file(&url) { ", as file:/path" } else { "" };
            format!("add it to {TOKEN_URLS} in the worker's configuration{form}")
        };
        let message = format!(
            "Invalid value for configuration {key}: the worker does not allow its connectors \
             to use these credentials; hint: {hint}"
        );
        Some((key.as_str(), message))
    };
    configured.filter_map(check_setting).collect()
}

/// Returns whether connectors may fetch tokens from `url`. It must be on the worker's allowlist or,
/// if there is no allowlist, be the worker's own token endpoint.
fn allows(worker: &WorkerConfig, url: &str) -> bool {
    match worker.properties.get(TOKEN_URLS) {
        Some(allowed) => allowed.split(',').any(|allowed| allowed.trim() == url),
        // The worker's token file is never shared.
        None => {
            !is_file(url) && worker.properties.get(TOKEN_URL).is_some_and(|own| own.trim() == url)
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::config::ConfigDef;

    use super::*;
    use crate::settings::Mode;

    struct Mirror {
        makes_clients: bool,
    }

    impl Connector for Mirror {
        fn class(&self) -> &'static str {
            "Mirror"
        }

        fn task_class(&self) -> &'static str {
            "MirrorTask"
        }

        fn version(&self) -> &'static str {
            "1"
        }

        fn config(&self) -> ConfigDef {
            ConfigDef::default()
        }

        fn makes_clients(&self) -> bool {
            self.makes_clients
        }

        fn task_configs(&self, _: &Properties, _: usize) -> Result<Vec<Properties>, ConnectError> {
            Ok(Vec::new())
        }
    }

    fn properties(pairs: &[(&str, &str)]) -> Properties {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    fn worker(more: &[(&str, &str)]) -> WorkerConfig {
        let common = [
            ("key.converter", "JsonConverter"),
            ("value.converter", "JsonConverter"),
            ("offset.storage.file.filename", "/offsets"),
        ];
        let pairs = [&common, more].concat();
        WorkerConfig::read(Mode::Standalone, &properties(&pairs)).expect("valid").0
    }

    #[test]
    fn connector_clients_load_only_allowed_credentials() {
        let source_key = |end: &str| format!("source.cluster.{end}");
        let url = source_key(TOKEN_URL);
        let assertion = "source.admin.sasl.oauthbearer.assertion.private.key.file";
        let jaas_file = format!("consumer.{JAAS_FILE}");
        let rejection = |worker: &WorkerConfig, key: &str, value: &str| {
            let connector = Mirror { makes_clients: true };
            let checked =
                check(&Plugins::default(), worker, &connector, &properties(&[(key, value)]));
            let check_setting = checked.err().map(|error| error.message);
            if let Some(message) = &check_setting {
                assert!(message.contains(key) && !message.contains(value), "{message}");
            }
            check_setting.is_some()
        };
        let strict = worker(&[]);
        let own = worker(&[(TOKEN_URL, "https://own.invalid/")]);
        let open = worker(&[(TOKEN_URLS, "https://a.invalid/, file:/run/token,file:/run/key")]);
        let with_token = worker(&[(TOKEN_URL, "file:/run/token")]);
        let with_iam = worker(&[(TOKEN_URLS, "aws:msk-iam")]);
        let handler = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";
        for (worker, key, value, expected) in [
            (&strict, url.as_str(), "file:/run/secret", true),
            (&strict, &url, "https://a.invalid/", true),
            (&strict, &jaas_file, "/run/jaas.conf", true),
            (&strict, assertion, "/run/key", true),
            (&own, &url, "https://own.invalid/", false),
            (&with_token, &url, "file:/run/token", true),
            (&open, &url, " https://a.invalid/", false),
            (&open, &url, "file:/run/token", false),
            (&open, &url, "file:/run/other", true),
            (&open, assertion, "/run/key", false),
            (&open, &jaas_file, "/run/key", true),
            (&strict, "source.cluster.sasl.mechanism", "OAUTHBEARER", false),
            (&strict, "source.cluster.sasl.mechanism", " AWS_MSK_IAM", true),
            (&open, "source.cluster.sasl.login.callback.handler.class", handler, true),
            (&strict, "sasl.client.callback.handler.class", handler, true),
            (&with_iam, "source.cluster.sasl.mechanism", "AWS_MSK_IAM", false),
            (&strict, "producer.override.java.security.auth.login.config", "/ignored", false),
        ] {
            assert_eq!(rejection(worker, key, value), expected, "{key} {value}");
        }
    }

    #[test]
    fn credentials_in_the_startup_file_are_trusted() {
        let config = properties(&[("source.consumer.java.security.auth.login.config", "/jaas")]);
        let is_rejected = |plugins: Plugins, makes_clients: bool| {
            check(&plugins, &worker(&[]), &Mirror { makes_clients }, &config).is_err()
        };
        assert!(is_rejected(Plugins::default(), true));
        assert!(!is_rejected(Plugins::default().with_trusted_credential_sources(), true));
        assert!(!is_rejected(Plugins::default(), false), "the connector creates no clients");
    }
}
