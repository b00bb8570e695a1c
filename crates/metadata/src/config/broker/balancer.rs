//! Settings for the balancer, which the active controller runs, and Confluent's names for them.

use ottla_settings::{Effect, Kind, Rule, Value, list_items};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List, Values};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *CONFLUENT_BALANCER_DISK_MAX_LOAD.entry(),
    *CONFLUENT_BALANCER_ENABLE.entry(),
    *CONFLUENT_BALANCER_EXCLUDE_TOPIC_NAMES.entry(),
    *CONFLUENT_BALANCER_EXCLUDE_TOPIC_PREFIXES.entry(),
    *CONFLUENT_BALANCER_HEAL_BROKER_FAILURE_THRESHOLD_MS.entry(),
    *CONFLUENT_BALANCER_HEAL_UNEVEN_LOAD_TRIGGER.entry(),
    *CONFLUENT_BALANCER_THROTTLE_BYTES_PER_SECOND.entry(),
    *OTTLA_BALANCER_DISK_MAX_LOAD.entry(),
    *OTTLA_BALANCER_EXCLUDE_TOPICS.entry(),
    *OTTLA_BALANCER_HEAL_AFTER_MS.entry(),
    *OTTLA_BALANCER_INTERVAL_MS.entry(),
    *OTTLA_BALANCER_MODE.entry(),
    *OTTLA_BALANCER_MOVES_PER_BROKER.entry(),
    *OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND.entry(),
    *OTTLA_REPLICATION_AUTOMATIC.entry(),
];

pub const CONFLUENT_BALANCER_DISK_MAX_LOAD: BrokerSetting<f64> = synonym(
    "confluent.balancer.disk.max.load",
    Kind::Double,
    Rule::Own(check_fraction),
    "A synonym for ottla.balancer.disk.max.load.",
)
.typed();

pub const CONFLUENT_BALANCER_ENABLE: BrokerSetting<bool> = synonym(
    "confluent.balancer.enable",
    Kind::Boolean,
    Rule::Any,
    "A synonym for ottla.balancer.mode: false means off, and true means the mode that \
     confluent.balancer.heal.uneven.load.trigger selects.",
)
.typed();

pub const CONFLUENT_BALANCER_EXCLUDE_TOPIC_NAMES: BrokerSetting<List> = synonym(
    "confluent.balancer.exclude.topic.names",
    Kind::List,
    Rule::Any,
    "Topic names that are excluded in addition to ottla.balancer.exclude.topics.",
)
.typed();

pub const CONFLUENT_BALANCER_EXCLUDE_TOPIC_PREFIXES: BrokerSetting<List> = synonym(
    "confluent.balancer.exclude.topic.prefixes",
    Kind::List,
    Rule::Any,
    "Topic name prefixes that are excluded in addition to ottla.balancer.exclude.topics.",
)
.typed();

pub const CONFLUENT_BALANCER_HEAL_BROKER_FAILURE_THRESHOLD_MS: BrokerSetting<Option<i64>> =
    synonym(
        "confluent.balancer.heal.broker.failure.threshold.ms",
        Kind::Long,
        Rule::AtLeast(-1),
        "A synonym for ottla.balancer.heal.after.ms.",
    )
    .typed();

pub const CONFLUENT_BALANCER_HEAL_UNEVEN_LOAD_TRIGGER: BrokerSetting<String> = synonym(
    "confluent.balancer.heal.uneven.load.trigger",
    Kind::String,
    Rule::OneOf(&["EMPTY_BROKER", "ANY_UNEVEN_LOAD"]),
    "The mode that confluent.balancer.enable turns on: continuous with ANY_UNEVEN_LOAD, and \
     otherwise membership.",
)
.typed();

pub const CONFLUENT_BALANCER_THROTTLE_BYTES_PER_SECOND: BrokerSetting<Option<i64>> = synonym(
    "confluent.balancer.throttle.bytes.per.second",
    Kind::Long,
    Rule::Own(check_confluent_throttle),
    "A synonym for ottla.balancer.throttle.bytes.per.second. The values -1 and -2 select its \
     default.",
)
.typed();

pub const OTTLA_BALANCER_DISK_MAX_LOAD: BrokerSetting<f64> = key(
    "ottla.balancer.disk.max.load",
    Kind::Double,
    Some("0.8"),
    Rule::Own(check_fraction),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The used fraction of a log directory's volume above which the balancer moves replicas \
     out of the directory, from 0 to 1.",
)
.typed();

pub const OTTLA_BALANCER_EXCLUDE_TOPICS: BrokerSetting<List> = key(
    "ottla.balancer.exclude.topics",
    Kind::List,
    Some(""),
    Rule::Own(check_patterns),
    UpdateMode::ClusterWide,
    Effect::Full,
    "Regular expressions for topics that the balancer moves only to replace a lost replica or \
     to decommission a broker.",
)
.typed();

pub const OTTLA_BALANCER_HEAL_AFTER_MS: BrokerSetting<i64> = key(
    "ottla.balancer.heal.after.ms",
    Kind::Long,
    Some("900000"),
    Rule::AtLeast(-1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How long a broker can be fenced before the balancer rebuilds its replicas on other \
     brokers, or -1 for no limit.",
)
.typed();

pub const OTTLA_BALANCER_INTERVAL_MS: BrokerSetting<i64> = key(
    "ottla.balancer.interval.ms",
    Kind::Long,
    Some("30000"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How often the balancer checks the cluster.",
)
.typed();

pub const OTTLA_BALANCER_MODE: BrokerSetting<String> = key(
    "ottla.balancer.mode",
    Kind::String,
    Some("off"),
    Rule::OneOf(&["off", "membership", "continuous"]),
    UpdateMode::ClusterWide,
    Effect::Full,
    "What the balancer does: with membership, it fills new brokers, replaces dead brokers and \
     repairs rack placement; with continuous, it also evens out load and relieves full disks.",
)
.typed();

pub const OTTLA_BALANCER_MOVES_PER_BROKER: BrokerSetting<i64> = key(
    "ottla.balancer.moves.per.broker",
    Kind::Int,
    Some("5"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum number of the balancer's concurrent reassignments that involve one broker.",
)
.typed();

pub const OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND: BrokerSetting<i64> = key(
    "ottla.balancer.throttle.bytes.per.second",
    Kind::Long,
    Some("52428800"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The replication throttle of each broker for the balancer's reassignments.",
)
.typed();

pub const OTTLA_REPLICATION_AUTOMATIC: BrokerSetting<bool> = key(
    "ottla.replication.automatic",
    Kind::Boolean,
    None,
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "Whether replication factors and min.insync.replicas that nobody has set follow the number of \
     brokers. It is on in clusters that Ottla 0.5 or later formed, and stays on in any other once it \
     has been true.",
)
.typed();

const fn synonym(name: &'static str, kind: Kind, rule: Rule, doc: &'static str) -> BrokerKey {
    key(name, kind, None, rule, UpdateMode::ClusterWide, Effect::Full, doc)
}

/// Unlike [`Rule::Fraction`], which follows Kafka, this rejects NaN.
fn check_fraction(_name: &str, value: &Value) -> Result<(), String> {
    match value {
        Value::Double(number) if !(0.0..=1.0).contains(number) => {
            Err("Value must be between 0.0 and 1.0".to_owned())
        }
        _ => Ok(()),
    }
}

fn check_confluent_throttle(_name: &str, value: &Value) -> Result<(), String> {
    match value {
        Value::Number(..=-3 | 0) => Err("Value must be at least 1, or -1 or -2".to_owned()),
        _ => Ok(()),
    }
}

pub(super) fn check_patterns(_name: &str, value: &Value) -> Result<(), String> {
    let Value::List(patterns) = value else { return Ok(()) };
    patterns.iter().try_for_each(|pattern| {
        ottla_re2::whole_match(pattern).map(drop).map_err(|reason| {
            format!(
                "{pattern} is not a valid regular expression: {reason} (commas separate the \
                 expressions, so an expression cannot contain one)"
            )
        })
    })
}

/// Returns true for the balancer's settings, which have one value for the whole cluster.
#[must_use]
pub fn is_balancer_setting(name: &str) -> bool {
    KEYS.iter().any(|entry| entry.key.name == name)
}

/// The sources of the balancer's settings. A dynamic value overrides the file, under either name.
/// Within one source, Ottla's name overrides Confluent's.
#[derive(Clone, Copy, Debug)]
pub struct BalancerValues<'a> {
    /// Cluster-wide dynamic values.
    pub cluster: Option<&'a Values>,
    /// The controller's properties file and command line.
    pub file: &'a Values,
}

impl BalancerValues<'_> {
    /// Returns the effective value of one of Ottla's settings in canonical form.
    ///
    /// # Panics
    /// Panics if `name` is not one of the constants in this module.
    #[must_use]
    pub fn text<T>(&self, setting: BrokerSetting<T>) -> String {
        let value = |values| {
            valid_value(values, setting).or_else(|| self.confluent(values, setting.name()))
        };
        self.sources()
            .find_map(value)
            .or_else(|| default_value(setting))
            .expect("the setting has a default")
    }

    /// Returns regular expressions for all excluded topics.
    #[must_use]
    pub fn excluded_topics(&self) -> Vec<String> {
        let mut patterns: Vec<String> =
            list_items(&self.text(OTTLA_BALANCER_EXCLUDE_TOPICS)).map(str::to_owned).collect();
        for (name, suffix) in [
            (CONFLUENT_BALANCER_EXCLUDE_TOPIC_NAMES, ""),
            (CONFLUENT_BALANCER_EXCLUDE_TOPIC_PREFIXES, ".*"),
        ] {
            let items = self.first(name).unwrap_or_default();
            patterns.extend(list_items(&items).map(|item| ottla_re2::escape(item) + suffix));
        }
        patterns
    }

    /// Returns Ottla's name for the setting `synonym`, if `values` gives the two different values.
    pub(in crate::config) fn overriding_setting(
        &self,
        values: &Values,
        synonym: &str,
    ) -> Option<&'static str> {
        let only_synonym = Values::from([(synonym.to_owned(), values.get(synonym)?.clone())]);
        KEYS.iter().find_map(|BrokerKey { key, .. }| {
            let implied = self.confluent(&only_synonym, key.name)?;
            (key.canonical(values.get(key.name)?) != implied).then_some(key.name)
        })
    }

    fn sources(&self) -> impl Iterator<Item = &Values> {
        self.cluster.into_iter().chain([self.file])
    }

    fn first<T>(&self, setting: BrokerSetting<T>) -> Option<String> {
        self.sources().find_map(|values| valid_value(values, setting))
    }

    /// Returns the value that Confluent's settings in `values` give to the setting `name`.
    fn confluent(&self, values: &Values, name: &str) -> Option<String> {
        match name {
            _ if name == OTTLA_BALANCER_DISK_MAX_LOAD.name() => {
                valid_value(values, CONFLUENT_BALANCER_DISK_MAX_LOAD)
            }
            _ if name == OTTLA_BALANCER_HEAL_AFTER_MS.name() => {
                valid_value(values, CONFLUENT_BALANCER_HEAL_BROKER_FAILURE_THRESHOLD_MS)
            }
            _ if name == OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND.name() => {
                match valid_value(values, CONFLUENT_BALANCER_THROTTLE_BYTES_PER_SECOND)? {
                    special if special.starts_with('-') => {
                        default_value(OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND)
                    }
                    rate => Some(rate),
                }
            }
            _ if name == OTTLA_BALANCER_MODE.name() => {
                let is_enabled = valid_value(values, CONFLUENT_BALANCER_ENABLE)? == "true";
                let mode = match self.first(CONFLUENT_BALANCER_HEAL_UNEVEN_LOAD_TRIGGER).as_deref()
                {
                    _ if !is_enabled => "off",
                    Some("ANY_UNEVEN_LOAD") => "continuous",
                    _ => "membership",
                };
                Some(mode.to_owned())
            }
            _ => None,
        }
    }
}

fn default_value<T>(setting: BrokerSetting<T>) -> Option<String> {
    setting.key().default.map(str::to_owned)
}

/// Returns a value in canonical form. An invalid value is skipped, because Apache Kafka's
/// controllers store these settings without validating them.
fn valid_value<T>(values: &Values, setting: BrokerSetting<T>) -> Option<String> {
    let key = setting.key();
    let value = values.get(setting.name())?;
    key.validate(value).is_ok().then(|| key.canonical(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::broker::find;

    #[test]
    fn nan_is_rejected_and_confluents_special_throttles_select_the_default() {
        let is_valid = |name, value| find(name).expect("a setting").key.validate(value).is_ok();
        assert_eq!(
            ["NaN", "1.1", "1"].map(|load| is_valid(OTTLA_BALANCER_DISK_MAX_LOAD.name(), load)),
            [false, false, true]
        );
        assert_eq!(
            ["0", "-2"]
                .map(|rate| is_valid(CONFLUENT_BALANCER_THROTTLE_BYTES_PER_SECOND.name(), rate)),
            [false, true]
        );
        let file = Values::from([(
            CONFLUENT_BALANCER_THROTTLE_BYTES_PER_SECOND.name().to_owned(),
            "-2".to_owned(),
        )]);
        assert_eq!(
            BalancerValues { cluster: None, file: &file }
                .text(OTTLA_BALANCER_THROTTLE_BYTES_PER_SECOND),
            "52428800"
        );
    }
}
