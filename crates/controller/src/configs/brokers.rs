//! Validates dynamic broker configuration with Kafka's messages and in Kafka's order: which
//! settings may change, each value's type, constraints between settings, and how much a size may
//! change at once.
//!
//! Settings unknown to both Ottla and Kafka are accepted, because they may belong to a plugin.

use std::collections::BTreeSet;

use ottla_metadata::config::broker::balancer::is_balancer_setting;
use ottla_metadata::config::broker::topic_rules::is_topic_rule;
use ottla_metadata::config::broker::{self, unsupported};
use ottla_metadata::config::requirements::violations;
use ottla_metadata::config::{
    Key, Kind, Layers, Rule, UpdateMode, Values, list_items, listener, resolve,
};

use crate::api_error::ApiError;

const LISTENER: &str = "listener.name.";
const CLEANER_THREADS: &str = "log.cleaner.threads";

/// Thread counts, which one update may at most double or halve.
const THREADS: [&str; 9] = [
    "background.threads",
    "num.network.threads",
    "num.io.threads",
    "num.replica.fetchers",
    "num.recovery.threads.per.data.dir",
    "remote.log.reader.threads",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.follower.thread.pool.size",
];

/// Dynamic Kafka settings that have no effect in this version. Their values are only validated.
const UNUSED_DYNAMIC_KEYS: [Key; 5] = [
    flag("group.consumer.assignor.offload.enable"),
    flag("group.share.assignor.offload.enable"),
    flag("group.streams.assignor.offload.enable"),
    number("max.connection.creation.rate", Kind::Int, 0, "2147483647"),
    class("metric.reporters", &["", "org.apache.kafka.common.metrics.JmxReporter"]),
];

/// TLS settings that can be updated dynamically, but only per listener.
const DYNAMIC_TLS_SETTINGS: [&str; 10] = [
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

const fn number(name: &'static str, kind: Kind, min: i64, default: &'static str) -> Key {
    Key::new(name, kind, "").or(default).rule(Rule::AtLeast(min))
}

const fn flag(name: &'static str) -> Key {
    Key::new(name, Kind::Boolean, "")
}

const fn class(name: &'static str, known: &'static [&'static str]) -> Key {
    Key::new(name, Kind::Class, "").rule(Rule::OneOf(known))
}

/// Rejects any configuration that a Kafka broker would reject.
pub(super) fn validate(layers: Layers<'_>, name: &str, values: &Values) -> Result<(), ApiError> {
    validate_name(name)?;
    let names_with_mode = |update: UpdateMode| -> Vec<&str> {
        let known = values.keys().filter_map(|name| broker::find(name));
        known.filter(|found| found.update == update).map(|found| found.key.name).collect()
    };
    let mut fixed = names_with_mode(UpdateMode::ReadOnly);
    fixed.extend(values.keys().map(String::as_str).filter(|name| is_unused_read_only(name)));
    reject("Cannot update these configs dynamically", &fixed)?;
    let secrets: Vec<&str> = values
        .keys()
        .map(String::as_str)
        .filter(|name| DYNAMIC_TLS_SETTINGS.contains(name))
        .collect();
    reject(
        "These security configs can be dynamically updated only per-listener using the listener prefix",
        &secrets,
    )?;
    for (name, value) in values {
        validate_type(name, value)?;
    }
    if name.is_empty() {
        let what =
            "Cannot update these configs at default cluster level, broker id must be specified";
        let mut own = names_with_mode(UpdateMode::PerBroker);
        own.extend(values.keys().map(String::as_str).filter(|name| is_per_broker(name)));
        reject(what, &own)?;
    } else {
        let what =
            "The balancer's settings apply to the whole cluster; set them with --entity-default";
        let names = values.keys().map(String::as_str);
        reject(what, &names.clone().filter(|name| is_balancer_setting(name)).collect::<Vec<_>>())?;
        let what = "Topic rules apply to the whole cluster; set them with --entity-default";
        reject(what, &names.filter(|name| is_topic_rule(name)).collect::<Vec<_>>())?;
    }
    let proposed = match name {
        "" => Layers { cluster: Some(values), ..layers },
        _ => Layers { broker: Some(values), ..layers },
    };
    if let Some(first) = violations(|name| effective_value(proposed, name)).into_iter().next() {
        return Err(ApiError::invalid_request(first.reason));
    }
    let steps = ProposedConfig { values, layers }.check_steps();
    steps.and_then(|()| super::tiering::check_broker(layers, proposed)).map_err(|message| {
        ApiError::invalid_request(format!(
            "Invalid value org.apache.kafka.common.config.ConfigException: {message} for configuration \
             Invalid dynamic configuration"
        ))
    })
}

fn reject(what: &str, names: &[&str]) -> Result<(), ApiError> {
    match names {
        [] => Ok(()),
        names => Err(ApiError::invalid_request(format!("{what}: [{}]", names.join(", ")))),
    }
}

fn validate_name(name: &str) -> Result<(), ApiError> {
    if name.is_empty() {
        return Ok(());
    }
    match name.parse::<i32>() {
        Err(_) => {
            Err(ApiError::invalid_request("Unable to parse broker name as a base 10 number."))
        }
        Ok(id) if id < 0 => Err(ApiError::invalid_request("Invalid negative broker ID.")),
        Ok(_) => Ok(()),
    }
}

/// Returns true for read-only Kafka settings that Ottla does not use.
fn is_unused_read_only(name: &str) -> bool {
    unsupported::contains(name) && !broker::dynamic().contains(&name)
}

/// Returns true for listener settings that can only be set per broker.
fn is_per_broker(name: &str) -> bool {
    let cluster_wide = ["max.connections", "max.connection.creation.rate", "num.network.threads"];
    let key = name.strip_prefix(LISTENER).and_then(|rest| rest.split_once('.'));
    key.is_some_and(|(_, key)| !cluster_wide.contains(&key))
}

fn find_unused_key(name: &str) -> Option<&'static Key> {
    UNUSED_DYNAMIC_KEYS.iter().find(|key| key.name == name)
}

/// Returns a setting's definition, ignoring any listener prefix.
fn key_of(name: &str) -> Option<&'static Key> {
    let listener_setting = name.strip_prefix(LISTENER).and_then(|rest| rest.split_once('.'));
    let base = listener_setting.map_or(name, |(_, key)| key);
    listener::key_of(name).map(|entry| &entry.key).or_else(|| find_unused_key(base))
}

/// Returns the effective value of a setting in these layers.
fn effective_value(layers: Layers<'_>, name: &str) -> Option<String> {
    match key_of(name) {
        Some(key) => {
            resolve::effective_value(key, &resolve::broker(key, broker::synonyms(name), layers))
        }
        None => layers.file.get(name).cloned(),
    }
}

fn validate_type(name: &str, value: &str) -> Result<(), ApiError> {
    let Some(key) = key_of(name) else { return Ok(()) };
    let error = |message: String| Err(ApiError::invalid_request(message));
    match (key.validate(value), key.kind, key.name) {
        (Ok(()), Kind::List, name) if has_duplicates(value) => {
            error(format!("Configuration '{name}' values must not be duplicated."))
        }
        (Ok(()), ..) => Ok(()),
        (Err(_), Kind::Class, "metric.reporters") => error(
            "Invalid value org.apache.kafka.common.config.ConfigException: Validation of dynamic config update \
             of Set(metric.reporters) failed with class class kafka.server.DynamicMetricsReporters for \
             configuration Invalid dynamic configuration"
                .to_owned(),
        ),
        (Err(invalid), ..) => error(invalid.to_string()),
    }
}

/// Returns true if a list has duplicates. Kafka drops duplicates in a file but rejects them in a
/// dynamic update.
fn has_duplicates(list: &str) -> bool {
    let mut items = BTreeSet::new();
    !list_items(list).all(|item| items.insert(item))
}

/// A broker's proposed values and its current configuration.
struct ProposedConfig<'a> {
    values: &'a Values,
    layers: Layers<'a>,
}

impl ProposedConfig<'_> {
    /// Returns the current effective value of a setting.
    fn current(&self, name: &str) -> Option<i64> {
        effective_value(self.layers, name)?.parse().ok()
    }

    /// Returns the proposed value of a setting.
    fn proposed(&self, name: &str) -> Option<i64> {
        self.values.get(name)?.trim().parse().ok()
    }

    /// Rejects changes that Kafka considers too large for a running broker.
    fn check_steps(&self) -> Result<(), String> {
        for name in THREADS {
            let listener_setting =
                |key: &&String| key.ends_with(&format!(".{name}")) && key.starts_with(LISTENER);
            let listeners = self.values.keys().filter(listener_setting).map(String::as_str);
            for requested in
                [name].into_iter().chain(listeners).filter_map(|key| self.proposed(key))
            {
                let Some(now) = self.current(name) else { continue };
                let failed =
                    format!("Dynamic thread count update validation failed for {name}={requested}");
                if requested < now / 2 {
                    return Err(format!(
                        "{failed}, value should be at least half the current value {now}"
                    ));
                }
                if requested > now * 2 {
                    return Err(format!(
                        "{failed}, value should not be greater than double the current value {now}"
                    ));
                }
            }
        }
        if let (Some(requested), Some(now)) =
            (self.proposed(CLEANER_THREADS), self.current(CLEANER_THREADS))
        {
            let step = "Log cleaner threads cannot be";
            if requested < now / 2 {
                return Err(format!("{step} reduced to less than half the current value {now}"));
            }
            if requested > now * 2 {
                return Err(format!(
                    "{step} increased to more than double the current value {now}"
                ));
            }
        }
        for name in ["max.connections", "max.connection.creation.rate"] {
            if self.proposed(name) == Some(0) {
                return Err(format!("Invalid {name} 0"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn changes_that_kafka_rejects_are_rejected() {
        let file = values(&[("num.io.threads", "6")]);
        let cluster = values(&[("num.io.threads", "10"), ("log.cleaner.threads", "4")]);
        let layers = Layers { broker: None, cluster: Some(&cluster), file: &file };
        type Case<'a> = (&'a [(&'a str, &'a str)], Option<&'a str>);
        let cases: [Case<'_>; 29] = [
            (&[("num.io.threads", "20")], None),
            (&[("num.io.threads", "5")], None),
            (&[("num.io.threads", "21")], Some("double the current value 10")),
            (&[("num.io.threads", "4")], Some("half the current value 10")),
            (&[("listener.name.a.num.network.threads", "7")], Some("for num.network.threads=7")),
            (&[("listener.name.a.max.connections", "x")], Some("max.connections: Not a number")),
            (&[("num.replica.fetchers", "3")], Some("double the current value 1")),
            (&[("num.replica.fetchers", "0")], Some("Value must be at least 1")),
            (&[("log.cleaner.threads", "8")], None),
            (&[("log.cleaner.threads", "9")], Some("more than double the current value 4")),
            (&[("log.cleaner.threads", "1")], Some("less than half the current value 4")),
            (&[("log.cleaner.threads", "0")], Some("/ by zero")),
            (&[("log.cleaner.dedupe.buffer.size", "4194305")], Some("at least 1MB per cleaner")),
            (&[("log.cleaner.dedupe.buffer.size", "4194308")], None),
            (&[("remote.log.manager.thread.pool.size", "2")], Some("Cannot update these configs")),
            (&[("ssl.keystore.location", "/x")], Some("only per-listener")),
            (&[("max.connections", "0")], Some("Invalid max.connections 0")),
            (&[("max.connections.per.ip", "0")], Some("can be set to zero only if")),
            (&[("max.connections.per.ip", "0"), ("max.connections.per.ip.overrides", "a:1")], None),
            (&[("max.connections.per.ip.overrides", "a")], Some("-1) out of bounds for length 1")),
            (&[("log.retention.ms", "0")], Some("must be unlimited (-1)")),
            (&[("log.retention.ms", "-2"), ("a.plug-in", "x")], None),
            (&[("log.roll.ms", "0")], Some("log.roll.ms must be greater than or equal to 1")),
            (&[("log.cleanup.policy", "compact,compact")], Some("must not be duplicated.")),
            (&[("group.consumer.assignment.interval.ms", "15001")], Some("less than or equal to")),
            (&[("max.decompressed.message.bytes", "0")], Some("Value must be at least 1")),
            (&[("log.remote.copy.lag.ms", "5")], None),
            (&[("errors.deadletterqueue.auto.create.topics.enable", "x")], Some("true or false")),
            (&[("group.streams.assignors", "a")], Some("Cannot update these configs dynamically")),
        ];
        for (set, expected) in cases {
            let found = validate(layers, "1", &values(set));
            match (&found, expected) {
                (Ok(()), None) => {}
                (Err(error), Some(message_text)) => {
                    let message = error.message.as_deref().unwrap_or_default();
                    assert!(message.contains(message_text), "{set:?}: {message}");
                }
                _ => panic!("{set:?}: {found:?}"),
            }
        }
    }

    #[test]
    fn shadowed_invalid_value_surfaces_when_its_override_is_removed() {
        let file = values(&[]);
        let good = values(&[("log.retention.ms", "5")]);
        let bad = values(&[("log.retention.ms", "0")]);
        let own = Layers { broker: Some(&good), cluster: None, file: &file };
        assert_eq!(validate(own, "", &bad), Ok(()));
        let both = Layers { broker: Some(&good), cluster: Some(&bad), file: &file };
        assert!(validate(both, "1", &values(&[])).is_err());
    }
}
