//! Controls which settings can be overridden by `SET`, `ALTER SYSTEM` and request properties.
//!
//! Settings are passed to the queries' clients. Overriding brokers, files or credentials could
//! therefore make the server connect elsewhere or act as another user, so only the server's
//! configuration file can set them.

use std::collections::BTreeSet;

use ottla_settings::{check_not_removed, list_items};
use ottla_sql::datetime::{ZONE_SETTING, Zone};
use ottla_sql::engine::TopicFilter;
use ottla_sql::executor::MEMORY_LIMIT;
use ottla_sql::expression::Settings;
use ottla_streams::KEY_PREFIXES;

use crate::config::{EMIT_INTERVAL, STREAMS_PREFIX, is_recognized, strip_streams_prefix};
use crate::keys::{self, SERVER_KEYS};

const MODE: &str = "ksql.properties.overrides.validation.mode";
const DENIED: &str = "ksql.properties.overrides.denylist";
const ALLOWED: &str = "ksql.properties.overrides.allowlist";

/// Settings that requests cannot override, in addition to `SERVER_KEYS`.
const SERVER_ONLY_SETTINGS: [&str; 5] = [
    "application.id",
    "application.server",
    "bootstrap.controllers",
    "bootstrap.servers",
    "state.dir",
];

/// Prefixes of settings that requests cannot override.
const SERVER_ONLY_PREFIXES: [&str; 15] = [
    "access.control.",
    "authentication.",
    "config.providers",
    "java.",
    "ksql.access.validator.",
    "ksql.authentication.",
    "ksql.connect.",
    "ksql.logging.processing.",
    "ksql.properties.overrides.",
    "ksql.schema.registry.",
    "ksql.security.",
    "listener",
    "org.apache.kafka.",
    "response.http.",
    // Together with `ssl.` and `sasl.`, these control how the server connects to Kafka.
    "security.",
];
const CLIENT_SECURITY_PREFIXES: [&str; 2] = ["sasl.", "ssl."];

/// Returns the prefixes that pass a setting to Kafka Streams, its clients or its topics.
fn prefixes() -> impl Iterator<Item = &'static str> + Clone {
    [STREAMS_PREFIX].into_iter().chain(KEY_PREFIXES)
}

/// The setting for the dead-letter topic.
const DEAD_LETTER_TOPIC: &str = "errors.dead.letter.queue.topic.name";

/// Normalizes a setting name by removing all prefixes and converting it to lowercase.
fn normalize(key: &str) -> String {
    let key = key.trim().to_lowercase();
    let mut rest = key.as_str();
    while let Some(shorter) = prefixes().find_map(|prefix| rest.strip_prefix(prefix)) {
        rest = shorter.trim_start();
    }
    rest.to_owned()
}

/// Returns the dead-letter topics that overrides name.
pub(crate) fn dead_letter_topics(overrides: &Settings) -> impl Iterator<Item = &str> {
    let named = overrides.iter().filter(|(key, _)| normalize(key) == DEAD_LETTER_TOPIC);
    named.map(|(_, topic)| topic.trim()).filter(|topic| !topic.is_empty())
}

/// Returns true for settings that only the server's configuration file can set.
pub(crate) fn is_server_only(key: &str) -> bool {
    let key = normalize(key);
    let mut reserved_prefixes = SERVER_ONLY_PREFIXES.iter().chain(&CLIENT_SECURITY_PREFIXES);
    SERVER_ONLY_SETTINGS.contains(&key.as_str())
        || SERVER_KEYS.iter().any(|own| own.name == key)
        || reserved_prefixes.any(|start| key.starts_with(start))
}

/// Returns a stored statement's settings, except those that requests can no longer override.
pub(crate) fn filter_stored(properties: &Settings) -> impl Iterator<Item = (String, String)> {
    let pairs = properties.iter().filter(|(key, _)| {
        let is_skipped = is_server_only(key);
        if is_skipped {
            tracing::warn!(
                key,
                "skipped a setting of a stored statement: it is allowed only in the server's \
                 configuration file"
            );
        }
        !is_skipped
    });
    pairs.map(|(key, value)| (strip_streams_prefix(key).to_owned(), value.clone()))
}

/// The settings that this server allows requests to override.
#[derive(Clone, Debug)]
pub(crate) enum OverridePolicy {
    /// A denylist of normalized setting names.
    Denylist(BTreeSet<String>),
    /// An allowlist of exact setting names.
    Allowlist(BTreeSet<String>),
}

impl OverridePolicy {
    /// Reads the server's settings.
    pub fn from_settings(settings: &Settings) -> Result<Self, String> {
        let text = |key: &str| settings.get(key).map_or("", |value| value.trim());
        let list = |key: &str| {
            let names = list_items(text(key)).filter(|name| !name.is_empty());
            names.map(str::to_owned).collect::<Vec<_>>()
        };
        match text(MODE).to_lowercase().as_str() {
            "" | "denylist" => {
                Ok(Self::Denylist(list(DENIED).iter().map(|key| normalize(key)).collect()))
            }
            "allowlist" => {
                let allowed = list(ALLOWED);
                if let Some(pattern) = allowed.iter().find(|name| name.contains(['*', '?'])) {
                    return Err(format!(
                        "{ALLOWED} accepts only names, but {pattern} is a pattern"
                    ));
                }
                Ok(Self::Allowlist(
                    allowed.iter().map(|key| strip_streams_prefix(key).to_owned()).collect(),
                ))
            }
            other => Err(format!("{MODE} must be denylist or allowlist, not {other}")),
        }
    }

    /// Returns true if requests may override the setting.
    pub fn allows(&self, key: &str) -> bool {
        key.contains('.') && !key.contains(char::is_whitespace) && self.is_permitted(key)
    }

    /// Returns true if neither the configured list nor the built-in rules forbid the setting.
    fn is_permitted(&self, key: &str) -> bool {
        let passes_list = match self {
            Self::Denylist(denied) => !denied.contains(&normalize(key)),
            Self::Allowlist(allowed) => allowed.contains(strip_streams_prefix(key)),
        };
        passes_list && !is_server_only(key)
    }
}

fn rejection_message(key: &str) -> String {
    format!("Cannot override property '{key}'")
}

/// Rejects a setting that a request may not override.
pub(crate) fn check(settings: &Settings, key: &str, value: &str) -> Result<(), String> {
    // Many drivers always send their time zone.
    if key == ZONE_SETTING {
        return Zone::from_setting(value).map(drop);
    }
    check_not_removed(strip_streams_prefix(key)).map_err(|error| error.to_string())?;
    if !is_recognized(key) {
        let error = "Not recognizable as ksql, streams, consumer, or producer property";
        return Err(format!("{error}: '{key}'"));
    }
    if !OverridePolicy::from_settings(settings)?.allows(key) {
        return Err(rejection_message(key));
    }
    // Streams validates its public settings when the query is planned, but this one only at startup.
    if strip_streams_prefix(key) == EMIT_INTERVAL && value.trim().parse::<i64>().is_err() {
        return Err(format!("Invalid value {value} for property {key}: not a number"));
    }
    check_standard(settings, strip_streams_prefix(key), value)?;
    check_stored(settings, key, value)
}

/// Validates the value if the setting belongs to standard SQL.
fn check_standard(settings: &Settings, key: &str, value: &str) -> Result<(), String> {
    let Some(definition) = keys::standard_key(key) else { return Ok(()) };
    definition.validate(value).map_err(|error| error.to_string())?;
    if value != value.trim() {
        return Err(format!("Invalid value '{value}' for property {key}: remove the spaces"));
    }
    if key == MEMORY_LIMIT
        && let Some(limit) = keys::number::<i64>(settings, key)
        && !value.parse().is_ok_and(|requested: i64| requested <= limit)
    {
        return Err(format!(
            "{}: {value} exceeds the limit in the server's configuration file, {limit}",
            rejection_message(key)
        ));
    }
    Ok(())
}

/// Validates the setting in a stored `ALTER SYSTEM` command. Earlier releases accepted names of any
/// form, such as `acks`.
pub(crate) fn check_stored(settings: &Settings, key: &str, value: &str) -> Result<(), String> {
    if !OverridePolicy::from_settings(settings)?.is_permitted(key) {
        return Err(rejection_message(key));
    }
    let writes_to = || TopicFilter::read_only(settings).map_err(|error| error.message);
    if normalize(key) == DEAD_LETTER_TOPIC && writes_to()?.contains(value.trim()) {
        return Err(format!("{}: {value} is a read-only topic", rejection_message(key)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn emit_interval_must_be_a_number() {
        for key in [EMIT_INTERVAL.to_owned(), format!("{STREAMS_PREFIX}{EMIT_INTERVAL}")] {
            assert_eq!(check(&settings(&[]), &key, "1000"), Ok(()));
            let expected = format!("Invalid value 1s for property {key}: not a number");
            assert_eq!(check(&settings(&[]), &key, "1s"), Err(expected));
        }
    }

    #[test]
    fn standard_settings_are_validated_and_the_memory_limit_cannot_be_raised() {
        let server = settings(&[(MEMORY_LIMIT, "1000")]);
        for (key, valid, invalid) in [
            ("ottla.sql.language", "ksqldb", "mysql"),
            ("ottla.sql.language", "PostgreSQL", "ksqldb "),
            ("ottla.sql.watermark.idle.ms", "-1", "-2"),
            (MEMORY_LIMIT, "1", "0"),
            (MEMORY_LIMIT, "1000", "1001"),
        ] {
            for key in [key.to_owned(), format!("{STREAMS_PREFIX}{key}")] {
                assert_eq!(check(&server, &key, valid), Ok(()));
                assert!(check(&server, &key, invalid).is_err(), "{key}={invalid}");
            }
        }
        assert!(check(&settings(&[]), MEMORY_LIMIT, "536870913").is_err());
        assert!(check(&server, "ottla.sql.standart", "true").is_err());
    }

    #[test]
    fn removed_setting_is_refused_in_requests_but_not_in_stored_statements() {
        let error = check(&settings(&[]), "ottla.sql.standard", "false").unwrap_err();
        assert!(error.contains("ottla.sql.standard was removed"), "{error}");
        assert_eq!(check_stored(&settings(&[]), "ottla.sql.standard", "false"), Ok(()));
    }

    #[test]
    fn prefixes_and_case_cannot_bypass_server_only_settings() {
        let own = [
            "bootstrap.servers",
            "security.protocol",
            "sasl.jaas.config",
            "sasl.oauthbearer.assertion.file",
            "sasl.oauthbearer.token.endpoint.url",
            "ssl.truststore.location",
            "java.security.auth.login.config",
            "org.apache.kafka.sasl.oauthbearer.allowed.urls",
            "state.dir",
            "application.id",
        ];
        let twice = prefixes().flat_map(|one| prefixes().map(move |two| format!("{one}{two}")));
        let prefixes: Vec<String> =
            twice.chain(prefixes().map(str::to_owned)).chain([String::new()]).collect();
        for key in own {
            for prefix in &prefixes {
                let key = format!("{prefix}{key}");
                for spelling in [key.clone(), key.to_uppercase(), format!(" {key} ")] {
                    assert!(check(&settings(&[]), &spelling, "x").is_err(), "{spelling}");
                }
            }
        }
        for key in [
            "ksql.service.id",
            "ksql.pull.queries.enable",
            "ksql.properties.overrides.denylist",
            "ksql.readonly.topics",
            "ksql.schema.registry.url",
            "ksql.streams.ksql.service.id",
        ] {
            assert!(check(&settings(&[]), key, "x").is_err(), "{key}");
        }
    }

    #[test]
    fn queries_are_tuned_by_requests() {
        for key in [
            "auto.offset.reset",
            "ksql.streams.commit.interval.ms",
            "ksql.streams.cache.max.bytes.buffering",
            "producer.linger.ms",
            "max.poll.records",
            "ksql.suppress.enabled",
            "ksql.query.pull.table.scan.enabled",
            "ksql.query.pull.max.qps",
        ] {
            assert_eq!(check(&settings(&[]), key, "1"), Ok(()), "{key}");
        }
        for key in ["auto.ofset.reset", "ksql.streams.linger", "nonsense"] {
            assert!(check(&settings(&[]), key, "1").is_err(), "{key}");
        }
    }

    #[test]
    fn override_lists_apply_to_prefixed_settings() {
        let denies = settings(&[(DENIED, "ksql.streams.num.stream.threads, linger.ms")]);
        for (key, is_allowed) in [
            ("num.stream.threads", false),
            ("ksql.streams.num.stream.threads", false),
            ("producer.linger.ms", false),
            ("auto.offset.reset", true),
        ] {
            assert_eq!(check(&denies, key, "1").is_ok(), is_allowed, "{key}");
        }
        let mode = (MODE, "allowlist");
        let allows = settings(&[mode, (ALLOWED, "auto.offset.reset,bootstrap.servers")]);
        for (key, is_allowed) in [
            ("auto.offset.reset", true),
            ("ksql.streams.auto.offset.reset", true),
            ("consumer.auto.offset.reset", false),
            ("num.stream.threads", false),
            ("bootstrap.servers", false),
        ] {
            assert_eq!(check(&allows, key, "1").is_ok(), is_allowed, "{key}");
        }
        assert!(check(&settings(&[mode]), "auto.offset.reset", "latest").is_err());
        assert!(OverridePolicy::from_settings(&settings(&[mode, (ALLOWED, "auto.*")])).is_err());
        assert!(OverridePolicy::from_settings(&settings(&[(MODE, "none")])).is_err());
    }

    #[test]
    fn failed_records_do_not_go_to_internal_topics() {
        let key = format!("ksql.streams.{DEAD_LETTER_TOPIC}");
        assert!(check(&settings(&[]), &key, "_confluent-ksql-default__command_topic").is_err());
        assert_eq!(check(&settings(&[]), &key, "failed"), Ok(()));
    }

    #[test]
    fn stored_statements_keep_keys_that_requests_cannot_set_any_more() {
        let server_settings = settings(&[(DENIED, "retries")]);
        for (key, is_kept) in
            [("acks", true), ("auto.offset.reset", true), ("retries", false), ("state.dir", false)]
        {
            assert_eq!(check_stored(&server_settings, key, "1").is_ok(), is_kept, "{key}");
        }
        assert!(check(&server_settings, "acks", "1").is_err());
    }

    #[test]
    fn stored_settings_that_break_the_rule_are_skipped() {
        let stored =
            settings(&[("auto.offset.reset", "earliest"), ("producer.sasl.mechanism", "PLAIN")]);
        let kept: Vec<_> = filter_stored(&stored).collect();
        assert_eq!(kept, [("auto.offset.reset".to_owned(), "earliest".to_owned())]);
    }
}
