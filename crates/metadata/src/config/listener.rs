//! Per-listener settings: `listener.name.NAME.KEY`, and `listener.name.NAME.MECHANISM.KEY` for
//! SASL.
//!
//! The most specific value wins: the mechanism's, then the listener's, then the broker-wide value.

use ottla_settings::{Effect, Invalid};

use super::BrokerSetting;
use super::broker::{self, BrokerKey};
use super::resolve::{self, Layers};

const PREFIX: &str = "listener.name.";

/// Settings other than TLS and SASL that can be set per listener.
const OTHERS: [&str; 5] = [
    "connections.max.reauth.ms",
    "max.connection.creation.rate",
    "max.connections",
    "num.network.threads",
    "principal.builder.class",
];

/// A parsed per-listener setting name.
#[derive(Clone, Copy, Debug)]
pub struct ListenerKey<'a> {
    /// In lowercase, as it appears in the setting name.
    pub listener: &'a str,
    /// In lowercase.
    pub mechanism: Option<&'a str>,
    /// The broker setting that is overridden.
    pub entry: &'static BrokerKey,
}

impl<'a> ListenerKey<'a> {
    /// Parses a name. Returns `None` if it is not a per-listener setting.
    #[must_use]
    pub fn parse(name: &'a str) -> Option<Self> {
        let (listener, rest) = name.strip_prefix(PREFIX)?.split_once('.')?;
        if let Some(entry) = find_listener_key(rest) {
            return Some(Self { listener, mechanism: None, entry });
        }
        let (mechanism, rest) = rest.split_once('.')?;
        let entry = find_listener_key(rest).filter(|entry| is_sasl_setting(entry.key.name))?;
        Some(Self { listener, mechanism: Some(mechanism), entry })
    }

    /// Validates a value for this setting, whose full name is `name`.
    ///
    /// # Errors
    /// See [`ottla_settings::Key::validate`].
    pub fn validate(&self, name: &str, value: &str) -> Result<(), Invalid> {
        self.entry
            .key
            .validate(value)
            .map_err(|invalid| Invalid { key: name.to_owned(), ..invalid })
    }

    /// Returns true if the setting has no effect in Ottla.
    #[must_use]
    pub fn has_no_effect(&self) -> bool {
        matches!(self.entry.key.effect, Effect::None(_))
    }
}

fn find_listener_key(name: &str) -> Option<&'static BrokerKey> {
    let is_known = name.starts_with("ssl.") || is_sasl_setting(name) || OTHERS.contains(&name);
    if is_known { broker::find(name) } else { None }
}

fn is_sasl_setting(name: &str) -> bool {
    name.starts_with("sasl.")
        || name == "connections.max.reauth.ms"
        || name == broker::OTTLA_OAUTHBEARER_GROUPS_CLAIM_NAME.name()
}

/// Returns true for a setting with a mechanism prefix but no listener prefix, such as
/// `plain.sasl.jaas.config`.
#[must_use]
pub fn has_mechanism_prefix(name: &str) -> bool {
    let mechanisms = ["plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "gssapi"];
    let parts = name.split_once('.');
    parts.is_some_and(|(mechanism, key)| mechanisms.contains(&mechanism) && is_sasl_setting(key))
}

/// Returns true if the name has a listener prefix.
#[must_use]
pub fn has_prefix(name: &str) -> bool {
    name.starts_with(PREFIX)
}

/// Looks up a broker setting by name, with or without a listener prefix.
#[must_use]
pub fn key_of(name: &str) -> Option<&'static BrokerKey> {
    broker::find(name).or_else(|| ListenerKey::parse(name).map(|key| key.entry))
}

/// A listener's configuration.
#[derive(Clone, Debug)]
pub struct ListenerValues<'a> {
    /// `listener.name.NAME.`
    prefix: String,
    layers: Layers<'a>,
}

impl<'a> ListenerValues<'a> {
    /// Creates a listener's view of these layers.
    #[must_use]
    pub fn new(listener: &str, layers: Layers<'a>) -> Self {
        Self { prefix: format!("{PREFIX}{}.", listener.to_lowercase()), layers }
    }

    /// Returns a setting's effective value: the listener's override, the broker-wide value or the
    /// default.
    #[must_use]
    pub fn text<T>(&self, setting: BrokerSetting<T>) -> Option<String> {
        self.text_by_name(setting.name())
    }

    /// Like [`Self::text`], but for a name that is known only at run time.
    #[must_use]
    pub fn text_by_name(&self, name: &str) -> Option<String> {
        self.override_by_name(name).or_else(|| self.shared(name))
    }

    /// Returns this listener's override for a setting.
    #[must_use]
    pub fn listener_override<T>(&self, setting: BrokerSetting<T>) -> Option<String> {
        self.override_by_name(setting.name())
    }

    fn override_by_name(&self, name: &str) -> Option<String> {
        self.configured_value(&format!("{}{name}", self.prefix), name)
    }

    /// Returns a setting's effective value for a SASL mechanism.
    #[must_use]
    pub fn for_mechanism<T>(&self, mechanism: &str, setting: BrokerSetting<T>) -> Option<String> {
        self.for_mechanism_by_name(mechanism, setting.name())
    }

    /// Like [`Self::for_mechanism`], but for a name that is known only at run time.
    #[must_use]
    pub fn for_mechanism_by_name(&self, mechanism: &str, name: &str) -> Option<String> {
        let own = format!("{}{}.{name}", self.prefix, mechanism.to_lowercase());
        self.configured_value(&own, name).or_else(|| self.text_by_name(name))
    }

    /// Returns the unparsed value for an exact name, such as `plain.sasl.jaas.config`.
    #[must_use]
    pub fn raw(&self, name: &str) -> Option<String> {
        self.layers.first_value(name).cloned()
    }

    fn shared(&self, name: &str) -> Option<String> {
        let key = &broker::find(name)?.key;
        resolve::effective_value(key, &resolve::broker(key, broker::synonyms(name), self.layers))
    }

    fn configured_value(&self, full_name: &str, name: &str) -> Option<String> {
        let value = self.layers.first_value(full_name)?;
        Some(broker::find(name).map_or_else(|| value.clone(), |entry| entry.key.canonical(value)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::resolve::Values;
    use super::*;

    #[test]
    fn listener_setting_names_are_parsed() {
        let parse = |name| {
            let key = ListenerKey::parse(name)?;
            Some((key.listener, key.mechanism, key.entry.key.name))
        };
        for (name, expected) in [
            ("listener.name.a.ssl.key.password", Some(("a", None, "ssl.key.password"))),
            (
                "listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config",
                Some(("sasl_ssl", Some("scram-sha-256"), "sasl.jaas.config")),
            ),
            (
                "listener.name.a.plain.connections.max.reauth.ms",
                Some(("a", Some("plain"), "connections.max.reauth.ms")),
            ),
            ("listener.name.a.max.connections", Some(("a", None, "max.connections"))),
            (
                "listener.name.a.oauthbearer.ottla.oauthbearer.groups.claim.name",
                Some((
                    "a",
                    Some("oauthbearer"),
                    broker::OTTLA_OAUTHBEARER_GROUPS_CLAIM_NAME.name(),
                )),
            ),
            ("listener.name.a.plain.ssl.key.password", None),
            ("listener.name.a.log.retention.ms", None),
            ("listener.name.a", None),
            ("ssl.key.password", None),
        ] {
            assert_eq!(parse(name), expected, "{name}");
        }
    }

    #[test]
    fn most_specific_value_wins() {
        let pairs = [
            ("ssl.client.auth", "none"),
            ("listener.name.external.ssl.client.auth", " required "),
            ("connections.max.reauth.ms", "1"),
            ("listener.name.external.connections.max.reauth.ms", "2"),
            ("listener.name.external.plain.connections.max.reauth.ms", "3"),
        ];
        let file: Values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let name = "listener.name.external.ssl.keystore.location".to_owned();
        let broker: Values = [(name, "/new".to_owned())].into();
        let layers = Layers { broker: Some(&broker), cluster: None, file: &file };
        let external = ListenerValues::new("EXTERNAL", layers);
        let internal = ListenerValues::new("INTERNAL", layers);
        let reauth = broker::CONNECTIONS_MAX_REAUTH_MS;
        for (found, expected) in [
            (external.text(broker::SSL_CLIENT_AUTH), Some("required")),
            (internal.text(broker::SSL_CLIENT_AUTH), Some("none")),
            (internal.listener_override(broker::SSL_CLIENT_AUTH), None),
            (external.for_mechanism("PLAIN", reauth), Some("3")),
            (external.for_mechanism("SCRAM-SHA-256", reauth), Some("2")),
            (internal.for_mechanism("PLAIN", reauth), Some("1")),
            (external.text(broker::SSL_KEYSTORE_LOCATION), Some("/new")),
            (internal.text(broker::SSL_KEYSTORE_LOCATION), None),
            (internal.text(broker::SSL_KEYSTORE_TYPE), Some("JKS")),
        ] {
            assert_eq!(found.as_deref(), expected);
        }
    }
}
