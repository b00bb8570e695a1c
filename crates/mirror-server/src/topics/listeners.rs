//! Compares the client listeners of two brokers. Performs no I/O.
//!
//! The clusters may name their listeners differently. A source listener is compared with the
//! destination's listener of the same name and security protocol, or else with the least strict client
//! listener of that protocol.

use ottla_metadata::config::broker::{
    self, CONNECTIONS_MAX_REAUTH_MS, CONTROLLER_LISTENER_NAMES, INTER_BROKER_LISTENER_NAME,
    LISTENER_SECURITY_PROTOCOL_MAP, LISTENERS, SASL_ENABLED_MECHANISMS, SSL_CLIENT_AUTH,
};
use ottla_metadata::config::{BrokerSetting, Layers, ListenerValues, Values, list_items};
use ottla_mirror::protocol::Finding;

use super::strictness::{BROKER_SETTINGS, Stricter};

/// Names the listener on which a broker in ZooKeeper mode serves its controller.
const CONTROL_PLANE_LISTENER: &str = "control.plane.listener.name";
const TLS_VERSIONS: &str = "ssl.enabled.protocols";

/// The listeners on which a setting has an effect.
#[derive(Clone, Copy)]
enum Scope {
    All,
    Tls,
    /// TLS without SASL, where the certificate determines the principal.
    OnlyTls,
    Sasl,
    Mechanism(&'static str),
}

const KERBEROS: Scope = Scope::Mechanism("GSSAPI");
const OAUTH: Scope = Scope::Mechanism("OAUTHBEARER");

/// The listener settings whose values a client can notice.
const SETTINGS: [(&str, Scope, Stricter); 15] = [
    ("connections.max.reauth.ms", Scope::Sasl, Stricter::LowerExceptZero),
    ("max.connection.creation.rate", Scope::All, Stricter::Lower),
    ("max.connections", Scope::All, Stricter::Lower),
    ("sasl.enabled.mechanisms", Scope::Sasl, Stricter::Fewer),
    ("sasl.kerberos.principal.to.local.rules", KERBEROS, Stricter::Pattern),
    ("sasl.kerberos.service.name", KERBEROS, Stricter::OtherIfSet),
    ("sasl.oauthbearer.clock.skew.seconds", OAUTH, Stricter::Lower),
    ("sasl.oauthbearer.expected.audience", OAUTH, Stricter::Fewer),
    ("sasl.oauthbearer.expected.issuer", OAUTH, Stricter::Pattern),
    ("sasl.oauthbearer.sub.claim.name", OAUTH, Stricter::Pattern),
    ("sasl.server.max.receive.size", Scope::Sasl, Stricter::Lower),
    ("ssl.cipher.suites", Scope::Tls, Stricter::Fewer),
    ("ssl.client.auth", Scope::Tls, Stricter::Required),
    (TLS_VERSIONS, Scope::Tls, Stricter::Fewer),
    ("ssl.principal.mapping.rules", Scope::OnlyTls, Stricter::Pattern),
];

/// A listener that is not a controller's.
struct Listener<'a> {
    name: String,
    protocol: String,
    /// False if `inter.broker.listener.name` names it and the broker has other listeners.
    is_for_clients: bool,
    layers: Layers<'a>,
}

/// Reports what the destination's listeners reject and the source's client listeners accept. `hidden`
/// names the settings whose values the source does not show, as Kafka does with a mechanism's prefix.
pub(super) fn differences(
    source: &Values,
    hidden: &[String],
    destination: Layers<'_>,
) -> Vec<Finding> {
    let needed = [LISTENERS.name(), LISTENER_SECURITY_PROTOCOL_MAP.name()];
    if !needed.into_iter().all(|name| source.contains_key(name)) {
        return vec![Finding::unchecked(
            "The listeners are not compared, because the source does not describe them.",
        )];
    }
    let ours = Listener::all(destination);
    let theirs = Listener::all(Layers { broker: None, cluster: None, file: source });
    let mut findings = Vec::new();
    for there in theirs.iter().filter(|listener| listener.is_for_clients) {
        let candidates = || ours.iter().filter(|here| here.protocol == there.protocol);
        let closest = match candidates().find(|here| here.name == there.name) {
            Some(here) => Some(here.stricter_than(there, hidden)),
            None => candidates()
                .filter(|here| here.is_for_clients)
                .map(|here| here.stricter_than(there, hidden))
                .min_by_key(Vec::len),
        };
        findings.extend(closest.unwrap_or_else(|| {
            let text = format!(
                "The source's listener {} uses {}, and no client listener of the destination does.",
                there.name, there.protocol
            );
            vec![Finding::for_setting(LISTENERS.name(), true, text)]
        }));
    }
    findings
}

/// Returns a broker's value of a setting in uppercase, or an empty string.
fn uppercase<T>(layers: Layers<'_>, setting: BrokerSetting<T>) -> String {
    let value = layers.first_value(setting.name()).map(String::as_str);
    value.or(setting.key().default).unwrap_or_default().trim().to_ascii_uppercase()
}

impl<'a> Listener<'a> {
    fn all(layers: Layers<'a>) -> Vec<Self> {
        let endpoints = uppercase(layers, LISTENERS);
        let controllers = uppercase(layers, CONTROLLER_LISTENER_NAMES);
        let control_plane = layers.first_value(CONTROL_PLANE_LISTENER).map(|name| name.trim());
        let protocols = uppercase(layers, LISTENER_SECURITY_PROTOCOL_MAP);
        let inter_broker = uppercase(layers, INTER_BROKER_LISTENER_NAME);
        let names: Vec<_> = list_items(&endpoints)
            .filter_map(|endpoint| Some(endpoint.split_once("://")?.0))
            .filter(|name| !list_items(&controllers).any(|controller| controller == *name))
            .filter(|name| !control_plane.is_some_and(|it| it.eq_ignore_ascii_case(name)))
            .collect();
        let listeners = names.iter().filter_map(|&name| {
            let mut pairs = list_items(&protocols).filter_map(|pair| pair.split_once(':'));
            let (_, protocol) = pairs.find(|(known, _)| known.trim() == name)?;
            Some(Self {
                name: name.to_owned(),
                protocol: protocol.trim().to_owned(),
                is_for_clients: name != inter_broker || names.len() == 1,
                layers,
            })
        });
        listeners.collect()
    }

    /// Compares this listener with a source listener that has the same security protocol.
    fn stricter_than(&self, source: &Self, hidden: &[String]) -> Vec<Finding> {
        let mechanisms = source.value(SASL_ENABLED_MECHANISMS.name(), None).to_ascii_uppercase();
        let is_sasl = self.protocol.starts_with("SASL_");
        let findings = SETTINGS.into_iter().filter_map(|(name, scope, stricter)| {
            let applies = match scope {
                Scope::All => true,
                Scope::Tls => self.protocol.ends_with("SSL"),
                Scope::OnlyTls => self.protocol == "SSL",
                Scope::Sasl => is_sasl,
                Scope::Mechanism(needed) => is_sasl && list_items(&mechanisms).any(|it| it == needed),
            };
            if !applies {
                return None;
            }
            if hidden.iter().any(|key| source.is_override(key, name)) {
                return Some(Finding::unchecked(format!(
                    "The source's listener {} has {name}, but does not show its value.",
                    source.name
                )));
            }
            if !self.overrides(name) && !source.overrides(name) && is_broker_wide(name) {
                return None;
            }
            let variants = match scope {
                Scope::Mechanism(mechanism) => vec![Some(mechanism)],
                _ if name == CONNECTIONS_MAX_REAUTH_MS.name() => list_items(&mechanisms).map(Some).collect(),
                _ => vec![None],
            };
            let (there, here) = variants
                .into_iter()
                .map(|mechanism| (source.value(name, mechanism), self.value(name, mechanism)))
                .find(|(there, here)| stricter.holds(there, here))?;
            let text = format!(
                "The source's listener {} has {name}={there}, and the destination's listener {} has \
                 {name}={here}.",
                source.name, self.name
            );
            Some(Finding::for_setting(name, true, text))
        });
        findings.collect()
    }

    /// Returns true if a setting is set with this listener's prefix, for any mechanism.
    fn overrides(&self, name: &str) -> bool {
        let Layers { broker, cluster, file } = self.layers;
        let mut keys = [broker, cluster, Some(file)].into_iter().flatten().flat_map(Values::keys);
        keys.any(|key| self.is_override(key, name))
    }

    fn is_override(&self, key: &str, name: &str) -> bool {
        let prefix = format!("listener.name.{}.", self.name.to_ascii_lowercase());
        key.starts_with(&prefix) && key.ends_with(name)
    }

    /// Returns the effective value of a setting, or an empty string.
    fn value(&self, name: &str, mechanism: Option<&str>) -> String {
        let values = ListenerValues::new(&self.name, self.layers);
        let value = match mechanism {
            Some(mechanism) => values.for_mechanism_by_name(mechanism, name),
            // As in Kafka, a SASL listener ignores the value without its prefix.
            None if name == SSL_CLIENT_AUTH.name() && self.protocol == "SASL_SSL" => {
                values.listener_override(SSL_CLIENT_AUTH).or_else(|| Some("none".to_owned()))
            }
            None => values.text_by_name(name),
        };
        // An empty list of TLS versions enables the default versions.
        let value = value.filter(|value| name != TLS_VERSIONS || !value.is_empty());
        value.or_else(|| broker::find(name)?.key.default.map(str::to_owned)).unwrap_or_default()
    }
}

/// Returns true if the comparison of the brokers already covers a setting's value without a prefix.
fn is_broker_wide(name: &str) -> bool {
    BROKER_SETTINGS.iter().any(|(known, _)| *known == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAP: &str = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,A:SASL_SSL,B:SASL_SSL,\
                       C:SSL,CONTROLLER:SSL controller.listener.names=CONTROLLER";

    /// Returns the names of the stricter settings. Spaces separate each broker's settings, and the
    /// source hides those whose value is `?`.
    fn stricter(source: &str, destination: &str) -> Vec<String> {
        let [source, destination] = [source, destination].map(|settings| {
            let pairs = MAP.split(' ').chain(settings.split(' '));
            let pairs = pairs.filter_map(|pair| pair.split_once('='));
            Values::from_iter(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())))
        });
        let layers = Layers { broker: None, cluster: None, file: &destination };
        let (hidden, source): (Values, Values) =
            source.into_iter().partition(|(_, value)| value == "?");
        differences(&source, &Vec::from_iter(hidden.into_keys()), layers)
            .into_iter()
            .filter_map(|finding| finding.setting)
            .collect()
    }

    #[test]
    fn every_compared_setting_exists() {
        for (name, ..) in SETTINGS {
            assert!(broker::find(name).is_some(), "{name}");
        }
    }

    #[test]
    fn settings_and_listeners_that_no_client_uses_are_ignored() {
        let source = "listeners=PLAINTEXT://:1,C://:2,CONTROLLER://:3 inter.broker.listener.name=C";
        let destination = "listeners=PLAINTEXT://:1 sasl.enabled.mechanisms=PLAIN \
                           ssl.enabled.protocols=TLSv1.3 max.connections=5";
        assert_eq!(stricter(source, destination), [""; 0]);
        assert_eq!(
            stricter("listeners=A://:1", "listeners=B://:1 ssl.client.auth=required"),
            [""; 0]
        );
        assert_eq!(
            stricter("listeners=C://:1 ssl.enabled.protocols=", "listeners=C://:1"),
            [""; 0]
        );
    }

    #[test]
    fn control_plane_listener_is_ignored() {
        let source = "listeners=PLAINTEXT://:1,C://:2 control.plane.listener.name=C";
        assert_eq!(stricter(source, "listeners=PLAINTEXT://:1"), [""; 0]);
    }

    #[test]
    fn setting_with_a_mechanism_prefix_is_compared_unless_it_is_hidden() {
        const NAME: &str = "sasl.oauthbearer.expected.audience";
        let with = |audience: &str| {
            format!(
                "listeners=A://:1 sasl.enabled.mechanisms=OAUTHBEARER \
                 listener.name.a.oauthbearer.{NAME}={audience}"
            )
        };
        assert_eq!(stricter(&with("kafka"), &with("other")), [NAME]);
        assert_eq!(stricter(&with("kafka"), &with("kafka")), [""; 0]);
        assert_eq!(stricter(&with("?"), &with("kafka")), [""; 0]);
    }

    #[test]
    fn listener_is_compared_with_the_closest_listener_of_its_protocol() {
        let source = "listeners=A://:1 listener.name.a.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512";
        let all = "sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN";
        assert_eq!(stricter(source, &format!("listeners=B://:1 {all}")), [""; 0]);
        assert_eq!(stricter(source, "listeners=C://:1"), ["listeners"]);
        for (setting, value) in [
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("ssl.enabled.protocols", "TLSv1.3"),
            ("ssl.client.auth", "required"),
            ("max.connections", "5"),
            ("plain.connections.max.reauth.ms", "1000"),
        ] {
            let destination = format!("listeners=B://:1 {all} listener.name.b.{setting}={value}");
            assert_eq!(stricter(source, &destination), [setting.trim_start_matches("plain.")]);
        }
    }
}
