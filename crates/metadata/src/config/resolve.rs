//! Resolves a setting's effective value and its source.
//!
//! The order of precedence is the topic override, the per-broker dynamic value, the cluster-wide
//! dynamic default, the server's properties file, and the built-in default (KIP-226).

use std::collections::BTreeMap;

use ottla_settings::Key;

use super::BrokerSetting;
use super::group::GroupKey;
use super::topic::{Synonym, TopicKey, Unit};

/// Values by setting name.
pub type Values = BTreeMap<String, String>;

/// The source of a value, as reported by DescribeConfigs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    Topic,
    DynamicBroker,
    DynamicDefaultBroker,
    StaticBroker,
    Default,
    BrokerLogger,
    ClientMetrics,
    Group,
}

impl ConfigSource {
    /// Returns the code used in DescribeConfigs responses.
    #[must_use]
    pub const fn code(self) -> i8 {
        match self {
            Self::Topic => 1,
            Self::DynamicBroker => 2,
            Self::DynamicDefaultBroker => 3,
            Self::StaticBroker => 4,
            Self::Default => 5,
            Self::BrokerLogger => 6,
            Self::ClientMetrics => 7,
            Self::Group => 8,
        }
    }
}

/// A candidate value for a setting, which applies unless a layer with higher precedence overrides
/// it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layer {
    pub name: String,
    pub value: Option<String>,
    pub source: ConfigSource,
}

/// The configuration layers used to resolve broker and topic settings.
#[derive(Clone, Copy, Debug)]
pub struct Layers<'a> {
    /// Per-broker dynamic values.
    pub broker: Option<&'a Values>,
    /// Cluster-wide dynamic values.
    pub cluster: Option<&'a Values>,
    /// The server's properties file and command line.
    pub file: &'a Values,
}

impl<'a> Layers<'a> {
    /// Returns the unparsed value with the highest precedence for an exact name.
    #[must_use]
    pub fn first_value(&self, name: &str) -> Option<&'a String> {
        let layers = [self.broker, self.cluster, Some(self.file)];
        layers.into_iter().flatten().find_map(|values| values.get(name))
    }

    /// Returns the trimmed value of a setting without synonyms, its default, or an empty string.
    pub(super) fn text<T>(&self, setting: BrokerSetting<T>) -> &'a str {
        let value = self.first_value(setting.name()).map(|value| value.trim());
        value.or(setting.key().default).unwrap_or_default()
    }

    pub(super) fn flag(&self, setting: BrokerSetting<bool>) -> bool {
        self.text(setting).eq_ignore_ascii_case("true")
    }

    /// Returns every layer that sets `name`, in order of precedence and excluding the default.
    #[must_use]
    pub fn for_setting(&self, name: &str, unit: Unit) -> Vec<Layer> {
        let layers = [
            (self.broker, ConfigSource::DynamicBroker),
            (self.cluster, ConfigSource::DynamicDefaultBroker),
            (Some(self.file), ConfigSource::StaticBroker),
        ];
        let mut found = Vec::new();
        for (values, source) in layers {
            if let Some(value) = values.and_then(|values| values.get(name)) {
                found.push(Layer {
                    name: name.to_owned(),
                    value: Some(unit.convert(value)),
                    source,
                });
            }
        }
        found
    }
}

/// Returns a topic setting's layers in order of precedence. The result is never empty, and the
/// first layer is effective.
#[must_use]
pub fn topic(entry: &TopicKey, overrides: Option<&Values>, layers: Layers<'_>) -> Vec<Layer> {
    let mut all = Vec::new();
    if let Some(value) = overrides.and_then(|overrides| overrides.get(entry.key.name)) {
        let name = entry.key.name.to_owned();
        all.push(Layer { name, value: Some(value.clone()), source: ConfigSource::Topic });
    }
    for synonym in entry.synonyms {
        all.extend(layers.for_setting(synonym.name, synonym.unit));
    }
    let fallback = entry.synonyms.last().map_or(entry.key.name, |synonym| synonym.name);
    all.push(default_layer(fallback, &entry.key));
    all
}

/// Returns a topic setting's layers as Kafka's DescribeConfigs reports them, in order of
/// precedence.
///
/// If the broker setting exists in several units, the list starts at the synonym with the topic
/// setting's unit. For example, if the file sets only `log.retention.hours`, the list is empty and
/// `retention.ms` is reported as a default.
#[must_use]
pub fn described_topic_layers(
    entry: &TopicKey,
    overrides: Option<&Values>,
    layers: Layers<'_>,
) -> Vec<Layer> {
    let [first, _, ..] = entry.synonyms else {
        let mut all = topic(entry, None, layers);
        // A setting with no broker equivalent does not list its default as a synonym.
        all.retain(|layer| !entry.synonyms.is_empty() || layer.source != ConfigSource::Default);
        all.splice(0..0, override_layer(&entry.key, overrides, ConfigSource::Topic));
        return all;
    };
    let synonyms = entry.synonyms.iter();
    let mut others: Vec<Layer> =
        synonyms.clone().flat_map(|synonym| layers.for_setting(synonym.name, Unit::Same)).collect();
    others.sort_by_key(|layer| layer.source.code());
    let defaults = synonyms.filter_map(|synonym| super::broker::find(synonym.name));
    others.extend(defaults.map(|entry| default_layer(entry.key.name, &entry.key)));
    others.retain(|layer| layer.value.is_some());
    let known = others.into_iter().skip_while(|layer| layer.name != first.name);
    override_layer(&entry.key, overrides, ConfigSource::Topic).into_iter().chain(known).collect()
}

/// Returns a broker setting's layers in order of precedence. The result is never empty, and the
/// first layer is effective.
#[must_use]
pub fn broker(key: &Key, synonyms: &[Synonym], layers: Layers<'_>) -> Vec<Layer> {
    let mut all = layers.for_setting(key.name, Unit::Same);
    for synonym in synonyms.iter().filter(|synonym| synonym.name != key.name) {
        all.extend(layers.for_setting(synonym.name, Unit::Same));
    }
    all.push(default_layer(key.name, key));
    all
}

/// Returns a group setting's layers in order of precedence. The result is never empty, and the
/// first layer is effective.
#[must_use]
pub fn group(entry: &GroupKey, overrides: Option<&Values>, layers: Layers<'_>) -> Vec<Layer> {
    let mut all: Vec<Layer> =
        override_layer(&entry.key, overrides, ConfigSource::Group).into_iter().collect();
    if let Some(synonym) = entry.synonym {
        all.extend(layers.for_setting(synonym, Unit::Same));
    }
    all.push(default_layer(entry.synonym.unwrap_or(entry.key.name), &entry.key));
    all
}

/// Returns the only layer of a client metrics setting, or `None` if it is not set.
#[must_use]
pub fn client_metrics(key: &Key, overrides: Option<&Values>) -> Option<Layer> {
    override_layer(key, overrides, ConfigSource::ClientMetrics)
}

/// Returns a resource's override for a setting, in canonical form. As in Kafka, the broker values
/// that it overrides are reported exactly as they were set.
fn override_layer(key: &Key, overrides: Option<&Values>, source: ConfigSource) -> Option<Layer> {
    let value = Some(key.canonical(overrides?.get(key.name)?));
    Some(Layer { name: key.name.to_owned(), value, source })
}

fn default_layer(name: &str, key: &Key) -> Layer {
    let value = key.default.map(str::to_owned);
    Layer { name: name.to_owned(), value, source: ConfigSource::Default }
}

/// Returns a topic setting's effective value in Kafka's canonical form.
#[must_use]
pub fn topic_value(entry: &TopicKey, overrides: Option<&Values>, layers: Layers<'_>) -> String {
    effective_value(&entry.key, &topic(entry, overrides, layers)).unwrap_or_default()
}

/// Returns the effective value among a setting's layers, in the canonical form that DescribeConfigs
/// reports.
#[must_use]
pub fn effective_value(key: &Key, layers: &[Layer]) -> Option<String> {
    Some(key.canonical(layers.first()?.value.as_deref()?))
}

#[cfg(test)]
mod tests {
    use super::super::topic::find;
    use super::*;

    fn values(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn the_nearest_layer_wins_and_hours_become_milliseconds() {
        let retention = find("retention.ms").expect("a known topic setting");
        let none = values(&[]);
        let hours = values(&[("log.retention.hours", "2")]);
        let dynamic = values(&[("log.retention.ms", "5")]);
        let overrides = values(&[("retention.ms", "9")]);
        let cases = [
            (None, None, &none, "604800000", ConfigSource::Default),
            (None, None, &hours, "7200000", ConfigSource::StaticBroker),
            (None, Some(&dynamic), &hours, "5", ConfigSource::DynamicDefaultBroker),
            (Some(&overrides), Some(&dynamic), &hours, "9", ConfigSource::Topic),
        ];
        for (overrides, cluster, file, value, source) in cases {
            let layers = topic(retention, overrides, Layers { broker: None, cluster, file });
            assert_eq!(layers[0].value.as_deref(), Some(value));
            assert_eq!(layers[0].source, source);
            assert_eq!(layers.last().map(|layer| layer.source), Some(ConfigSource::Default));
        }
    }

    #[test]
    fn values_in_other_units_follow_one_in_the_keys_unit() {
        let retention = find("retention.ms").expect("a known topic setting");
        let described = |overrides: &[(&str, &str)], file: &[(&str, &str)]| {
            let overrides = values(overrides);
            let file = values(file);
            let layers = Layers { broker: None, cluster: None, file: &file };
            let layers = described_topic_layers(retention, Some(&overrides), layers).into_iter();
            layers
                .map(|layer| {
                    format!(
                        "{}={} {}",
                        layer.name,
                        layer.value.unwrap_or_default(),
                        layer.source.code()
                    )
                })
                .collect::<Vec<_>>()
        };
        let hours = ("log.retention.hours", "2");
        let ms = ("log.retention.ms", "5");
        let default = "log.retention.hours=168 5";
        assert_eq!(described(&[], &[]), [""; 0]);
        assert_eq!(described(&[], &[hours]), [""; 0]);
        assert_eq!(
            described(&[], &[hours, ms]),
            ["log.retention.ms=5 4", "log.retention.hours=2 4", default]
        );
        assert_eq!(described(&[("retention.ms", "9")], &[hours]), ["retention.ms=9 1"]);
    }
}
