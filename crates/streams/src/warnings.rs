//! Warnings about settings that have no effect, so that no setting is silently ignored.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::config::{Warning, keys::all};
use ottla_java::similar::nearest;
use ottla_settings::Effect;
use ottla_streams_core::StreamsConfig;
use ottla_streams_core::config::keys::{KEYS, find};

use crate::settings::EMIT_INTERVAL;

/// Settings that the brokers control in a streams group, each with the equivalent group setting, if
/// any.
const BROKER_CONTROLLED_SETTINGS: [(&str, Option<&str>); 12] = [
    ("acceptable.recovery.lag", None),
    ("heartbeat.interval.ms", Some("streams.heartbeat.interval.ms")),
    ("max.warmup.replicas", None),
    ("num.standby.replicas", Some("streams.num.standby.replicas")),
    ("ottla.assignment.single.thread", None),
    ("probing.rebalance.interval.ms", None),
    ("rack.aware.assignment.non_overlap_cost", None),
    ("rack.aware.assignment.strategy", None),
    ("rack.aware.assignment.tags", Some("streams.rack.aware.assignment.tags")),
    ("rack.aware.assignment.traffic_cost", None),
    ("session.timeout.ms", Some("streams.session.timeout.ms")),
    ("task.assignor.class", Some("streams.assignor.name")),
];

/// Configuration warnings collected from the clients.
#[derive(Default)]
pub(crate) struct ClientWarnings {
    unknown: Option<BTreeSet<String>>,
    without_effect: BTreeMap<String, &'static str>,
}

impl ClientWarnings {
    /// Adds a client's warnings. A setting is unknown only if no client recognizes it.
    pub fn add(&mut self, warnings: &[Warning]) {
        let mut unknown = BTreeSet::new();
        for warning in warnings {
            match warning {
                Warning::Unknown { key } => {
                    unknown.insert(key.clone());
                }
                Warning::NoEffect { key, reason } => {
                    self.without_effect.insert(key.clone(), reason);
                }
            }
        }
        self.unknown = Some(match self.unknown.take() {
            Some(others) => &others & &unknown,
            None => unknown,
        });
    }

    /// Returns all warnings to log.
    pub fn finish(self, config: &StreamsConfig) -> Vec<String> {
        let own = KEYS.iter().filter_map(|key| match key.effect {
            Effect::None(reason) if key.asks(config.get(key.name)?) => Some((key.name, reason)),
            _ => None,
        });
        let clients = self
            .without_effect
            .iter()
            .map(|(key, reason)| (key.as_str(), *reason))
            .filter(|(key, _)| !StreamsConfig::is_known_key(key));
        let without_effect = own
            .chain(clients)
            .map(|(key, reason)| format!("the configuration '{key}' has no effect: {reason}"));
        let unknown = self
            .unknown
            .iter()
            .flatten()
            .filter(|key| *key != EMIT_INTERVAL)
            .filter(|key| !StreamsConfig::is_known_key(key) && config.get(key).is_some())
            .map(|key| {
                let hint = nearest(key, KEYS.iter().chain(all()).map(|known| known.name))
                    .map(|suggestion| format!("; hint: did you mean {suggestion}?"))
                    .unwrap_or_default();
                format!("the configuration '{key}' was supplied but isn't a known config{hint}")
            });
        without_effect.chain(unknown).collect()
    }
}

/// Returns warnings for classic protocol settings that have non-default values under
/// `group.protocol=streams`.
pub(crate) fn broker_controlled_warnings(config: &StreamsConfig) -> Vec<String> {
    let warnings = config.settings().filter_map(|(key, value)| {
        let prefixes = ["consumer.", "main.consumer."];
        let name = prefixes.iter().find_map(|prefix| key.strip_prefix(prefix)).unwrap_or(key);
        let (_, group_setting) = BROKER_CONTROLLED_SETTINGS.iter().find(|(left, _)| *left == name)?;
        if find(name).is_some_and(|known| known.default == Some(value.trim())) {
            return None;
        }
        let hint = |own| format!("; hint: set {own} for the group with kafka-configs.sh");
        Some(format!(
            "the configuration '{key}' does not apply to the group: with group.protocol=streams the brokers decide{}",
            group_setting.map(hint).unwrap_or_default()
        ))
    });
    warnings.collect()
}
