//! A server's validated static configuration, from the properties file and the command line.
//!
//! Legacy settings are translated to their current names. Nothing is dropped silently: a setting
//! that is unknown or has no effect produces a [`Notice`], which suggests the closest known name
//! for an unknown setting.

use std::fmt;

use ottla_java::similar::nearest;
use ottla_settings::{Effect, Invalid, Kind, WithoutSecrets, list_items};

use super::broker::{self, unsupported};
use super::listener::{self, ListenerKey, ListenerValues};
use super::properties::Property;
use super::requirements::violations;
use super::resolve::{Layers, Values};
use super::tiering;
use super::topic::TOPIC_KEYS;
use super::{BrokerSetting, Integer, List, legacy};

/// A message to log about the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// Nothing is wrong.
    Info(String),
    /// The configuration probably does not do what the user intended.
    Warn(String),
}

/// Validated values, keyed by their current names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ServerConfig {
    /// The values as the user wrote them.
    originals: Values,
    /// The values of known settings, in Kafka's canonical form.
    canonical: Values,
}

impl fmt::Debug for ServerConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let originals = WithoutSecrets(&self.originals);
        formatter.debug_struct("ServerConfig").field("given", &originals).finish_non_exhaustive()
    }
}

impl ServerConfig {
    /// Validates every property. If a setting is repeated, the last value wins.
    ///
    /// # Errors
    /// Returns all invalid values.
    pub fn new(
        properties: impl IntoIterator<Item = Property>,
    ) -> Result<(Self, Vec<Notice>), Vec<Invalid>> {
        let mut originals: Values =
            properties.into_iter().map(|property| (property.key, property.value)).collect();
        let mut notices = Vec::new();
        legacy::translate(&mut originals, &mut notices);
        let mut idle = Vec::new();
        let mut unsupported_names = Vec::new();
        let mut invalid = Vec::new();
        for (name, value) in &originals {
            match broker::find(name) {
                Some(entry) => {
                    invalid.extend(entry.key.validate(value).err());
                    if let Effect::None(_) = entry.key.effect {
                        idle.push(name.as_str());
                    }
                }
                None if unsupported::contains(name) => unsupported_names.push(name.as_str()),
                None if tiering::is_plugin_setting(&originals, name) => {}
                None if listener::has_mechanism_prefix(name) => {
                    // As in Kafka, only the JAAS configuration can be set per mechanism for all
                    // listeners.
                    if !name.ends_with(".sasl.jaas.config") {
                        notices.push(Notice::Warn(format!(
                            "{name} is ignored; hint: write listener.name.NAME.{name} for the listener NAME"
                        )));
                    }
                }
                None => match ListenerKey::parse(name) {
                    Some(key) => {
                        invalid.extend(key.validate(name, value).err());
                        if key.has_no_effect() {
                            idle.push(name.as_str());
                        }
                    }
                    None => notices.push(unknown(name)),
                },
            }
        }
        if !idle.is_empty() {
            let names = idle.join(", ");
            notices.push(Notice::Info(format!(
                "these settings are accepted but are not needed in Ottla: {names}"
            )));
        }
        if !unsupported_names.is_empty() {
            let names = unsupported_names.join(", ");
            notices.push(Notice::Warn(format!(
                "these Apache Kafka settings have no effect in this version of Ottla: {names}"
            )));
        }
        if !invalid.is_empty() {
            return Err(invalid);
        }
        let mut config = Self::default();
        for (name, value) in originals {
            config.insert(name, value);
        }
        let invalid = violations(|name| match broker::find(name) {
            Some(_) => config.text_by_name(name).map(str::to_owned),
            None => config.originals.get(name).cloned(),
        });
        if !invalid.is_empty() {
            return Err(invalid);
        }
        notices.extend(config.repeated_items());
        if config
            .list(broker::GROUP_COORDINATOR_REBALANCE_PROTOCOLS)
            .iter()
            .any(|protocol| protocol == "share")
        {
            notices.push(Notice::Warn(format!(
                "share in {} has no effect: the share.version feature enables share groups",
                broker::GROUP_COORDINATOR_REBALANCE_PROTOCOLS.name()
            )));
        }
        Ok((config, notices))
    }

    fn insert(&mut self, name: String, value: String) {
        if let Some(entry) = broker::find(&name) {
            self.canonical.insert(name.clone(), entry.key.canonical(&value));
        }
        self.originals.insert(name, value);
    }

    /// Returns a warning for each list with duplicate items, which are ignored.
    fn repeated_items(&self) -> impl Iterator<Item = Notice> {
        self.originals.iter().filter_map(|(name, value)| {
            let kept = self.canonical.get(name)?;
            let is_list = broker::find(name)?.key.kind == Kind::List;
            let is_duplicate = list_items(value).count() > list_items(kept).count();
            (is_list && is_duplicate).then(|| {
                Notice::Warn(format!(
                    "{name} contains duplicate items, which are ignored: {name}={kept}"
                ))
            })
        })
    }

    /// Returns the values as the user wrote them, keyed by their current names.
    #[must_use]
    pub fn values(&self) -> &Values {
        &self.originals
    }

    /// Applies a default from the embedded configuration, unless the setting already has a value.
    pub fn set_default(&mut self, name: &str, value: &str) {
        if !self.originals.contains_key(name) {
            self.insert(name.to_owned(), value.to_owned());
        }
    }

    /// Returns true if the setting appears in the file or on the command line.
    #[must_use]
    pub fn is_configured<T>(&self, setting: BrokerSetting<T>) -> bool {
        self.originals.contains_key(setting.name())
    }

    /// Returns the effective value in Kafka's canonical form: the configured value, a synonym's
    /// value or the default.
    #[must_use]
    pub fn text<T>(&self, setting: BrokerSetting<T>) -> Option<&str> {
        self.text_by_name(setting.name())
    }

    /// Like [`Self::text`], but for a name that is known only at run time.
    ///
    /// # Panics
    /// Panics if there is no such setting.
    #[must_use]
    pub fn text_by_name(&self, name: &str) -> Option<&str> {
        let entry = broker::find(name).expect("callers look up only known settings");
        let mut names =
            std::iter::once(name).chain(broker::synonyms(name).iter().map(|synonym| synonym.name));
        let originals = names.find_map(|name| self.canonical.get(name)).map(String::as_str);
        originals.or(entry.key.default)
    }

    /// Returns an integer setting, or `None` if it has neither a value nor a default.
    #[must_use]
    pub fn number(&self, setting: BrokerSetting<impl Integer>) -> Option<i64> {
        self.text(setting)
            .map(|value| value.parse().expect("values are validated when they are set"))
    }

    /// Returns the integer value of a setting that has a default.
    #[must_use]
    pub fn long(&self, setting: BrokerSetting<i64>) -> i64 {
        self.number(setting).expect("the key has a default")
    }

    /// Returns a boolean setting, or `false` if it has neither a value nor a default.
    #[must_use]
    pub fn flag(&self, setting: BrokerSetting<bool>) -> bool {
        self.text(setting) == Some("true")
    }

    /// Returns a listener's configuration.
    #[must_use]
    pub fn listener(&self, name: &str) -> ListenerValues<'_> {
        ListenerValues::new(name, Layers { broker: None, cluster: None, file: &self.originals })
    }

    /// Returns the items of a list setting.
    #[must_use]
    pub fn list(&self, setting: BrokerSetting<List>) -> Vec<String> {
        list_items(self.text(setting).unwrap_or_default()).map(str::to_owned).collect()
    }
}

/// Returns the settings that are ignored as unknown or unsupported. Names that do not look like
/// Kafka settings are omitted, because they may be fragments of a password that was split across
/// lines.
pub fn ignored_keys(originals: &Values) -> impl Iterator<Item = &str> {
    originals.keys().map(String::as_str).filter(|name| is_ignored(originals, name))
}

/// Returns true if a node whose file has the values `originals` ignores the setting `name`.
pub(super) fn is_ignored(originals: &Values, name: &str) -> bool {
    let is_plain =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"._-".contains(&byte);
    let is_used = broker::find(name).is_some()
        || name.starts_with("config.providers.")
        || name.ends_with(".sasl.jaas.config")
        || tiering::is_plugin_setting(originals, name)
        || ListenerKey::parse(name).is_some();
    !is_used && name.contains('.') && name.bytes().all(is_plain)
}

fn unknown(name: &str) -> Notice {
    let known = broker::all().map(|entry| entry.key.name).chain(unsupported::all());
    if listener::has_prefix(name) {
        let hint = "only TLS, SASL and connection settings can be set per listener";
        return Notice::Warn(format!("{name} is ignored; hint: {hint}"));
    }
    let hint = match nearest(name, known) {
        Some(near) => format!("did you mean {near}?"),
        None if TOPIC_KEYS.iter().any(|entry| entry.key.name == name) => {
            "this is a topic setting: set it with kafka-topics.sh or kafka-configs.sh".to_owned()
        }
        None => "docs/configuration.md lists every setting".to_owned(),
    };
    Notice::Warn(format!("unknown setting {name} is ignored; hint: {hint}"))
}

#[cfg(test)]
mod tests {
    use super::super::properties::parse;
    use super::*;

    #[test]
    fn debug_text_has_no_secrets() {
        let mut config = ServerConfig::default();
        config.set_default("listener.name.a.plain.sasl.jaas.config", "x required user_a=xyzzy;");
        config.set_default("ssl.keystore.password", "xyzzy");
        config.set_default("node.id", "7");
        let text = format!("{config:?}");
        assert!(text.contains(r#""node.id": "7""#) && !text.contains("xyzzy"), "{text}");
    }

    #[test]
    fn zookeeper_era_files_are_translated() {
        let file = "broker.id=3\nport=9093\nhost.name=127.0.0.1\nzookeeper.connect=localhost:2181\n\
                    log.dirs=/a,/b\nnum.io.threads=8\nauto.create.topics.enabe=false\n";
        let (config, notices) = ServerConfig::new(parse(file)).expect("valid");
        assert_eq!(config.text(broker::LISTENERS), Some("PLAINTEXT://127.0.0.1:9093"));
        assert_eq!(config.number(broker::NODE_ID), Some(3));
        assert_eq!(config.list(broker::LOG_DIRS), ["/a", "/b"]);
        let warnings: Vec<_> = notices
            .iter()
            .filter_map(|notice| match notice {
                Notice::Warn(text) => Some(text.as_str()),
                Notice::Info(_) => None,
            })
            .collect();
        assert!(warnings.iter().any(|text| text.contains("zookeeper.connect")), "{warnings:?}");
        assert!(warnings.iter().any(|text| text.contains("port")), "{warnings:?}");
        assert!(
            warnings.iter().any(|text| text.contains("did you mean auto.create.topics.enable?")),
            "{warnings:?}"
        );
    }

    #[test]
    fn group_bounds_must_be_consistent() {
        for (file, expected) in [
            (
                "group.consumer.session.timeout.ms=44999",
                "group.consumer.session.timeout.ms must be greater than or equal to \
                 group.consumer.min.session.timeout.ms",
            ),
            (
                "group.consumer.assignment.interval.ms=20000",
                "group.consumer.assignment.interval.ms must be less than or equal to \
                 group.consumer.max.assignment.interval.ms",
            ),
            (
                "group.consumer.max.heartbeat.interval.ms=45000\n\
                 group.consumer.heartbeat.interval.ms=45000",
                "group.consumer.heartbeat.interval.ms must be less than group.consumer.session.timeout.ms",
            ),
            (
                "group.coordinator.rebalance.protocols=consumer",
                "Disabling the 'classic' protocol is not supported.",
            ),
        ] {
            let rejected = ServerConfig::new(parse(file)).expect_err(expected);
            let reasons: Vec<String> = rejected.iter().map(ToString::to_string).collect();
            assert_eq!(reasons, [expected]);
        }
    }

    #[test]
    fn effective_values_are_canonical_and_originals_are_kept() {
        let file = "num.partitions=+03  \nauto.create.topics.enable=FALSE \nlog.dirs=/a , /b,/a\n";
        let (config, notices) = ServerConfig::new(parse(file)).expect("valid");
        let warning = "log.dirs contains duplicate items, which are ignored: log.dirs=/a,/b";
        assert!(notices.contains(&Notice::Warn(warning.to_owned())), "{notices:?}");
        assert_eq!(
            (config.text(broker::NUM_PARTITIONS), config.long(broker::NUM_PARTITIONS)),
            (Some("3"), 3)
        );
        assert!(!config.flag(broker::AUTO_CREATE_TOPICS_ENABLE));
        assert_eq!(config.list(broker::LOG_DIRS), ["/a", "/b"]);
        assert_eq!(config.values()["num.partitions"], "+03  ");
    }

    #[test]
    fn per_listener_settings_are_validated_like_broker_settings() {
        let file = "listener.name.a.ssl.client.auth=required\nplain.sasl.jaas.config=x\n\
                    listener.name.a.plain.sasl.jaas.config= p \nlistener.name.a.log.retention.ms=1\n\
                    ssl.keystore.password=p \n";
        let (config, notices) = ServerConfig::new(parse(file)).expect("valid");
        assert!(matches!(&notices[..], [Notice::Warn(text)] if text.contains("log.retention.ms")));
        assert_eq!(config.listener("A").text(broker::SSL_CLIENT_AUTH).as_deref(), Some("required"));
        assert_eq!(
            config.text(broker::SSL_KEYSTORE_PASSWORD),
            Some("p "),
            "passwords keep their spaces"
        );
        let rejected = ServerConfig::new(parse("listener.name.a.ssl.client.auth=maybe"));
        let expected = "Invalid value maybe for configuration listener.name.a.ssl.client.auth: String must \
                        be one of: required, requested, none";
        assert_eq!(rejected.expect_err("an invalid value")[0].to_string(), expected);
    }

    #[test]
    fn keys_of_a_mechanism_need_a_listener() {
        let file = "oauthbearer.sasl.server.callback.handler.class=x\nplain.sasl.jaas.config=x";
        let (_, notices) = ServerConfig::new(parse(file)).expect("valid");
        assert!(
            matches!(&notices[..], [Notice::Warn(text)] if text.contains("listener.name.NAME.oauth"))
        );
    }

    #[test]
    fn share_among_the_protocols_of_groups_is_a_warning() {
        let file = "group.coordinator.rebalance.protocols=classic,consumer,streams,share";
        let (_, notices) = ServerConfig::new(parse(file)).expect("valid");
        assert!(matches!(&notices[..], [Notice::Warn(text)] if text.starts_with("share in ")));
        assert!(matches!(&notices[0], Notice::Warn(text) if text.contains("share.version")));
    }

    #[test]
    fn bad_values_are_rejected_all_at_once() {
        let invalid = ServerConfig::new(parse("num.partitions=0\nlog.retention.ms=x\n"))
            .expect_err("two bad values");
        let messages: Vec<_> = invalid.iter().map(ToString::to_string).collect();
        assert_eq!(
            messages,
            [
                "Invalid value x for configuration log.retention.ms: Not a number of type LONG",
                "Invalid value 0 for configuration num.partitions: Value must be at least 1",
            ]
        );
    }
}
