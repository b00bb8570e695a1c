//! Validates `producer.override.*`, `consumer.override.*` and `admin.override.*` against Kafka's
//! client setting definitions.

use ottla_client::config::keys::{ADMIN, CONSUMER, PRODUCER, of_client};
use ottla_connect_api::config::Properties;
use ottla_connect_api::data::java_text::sort_as_hash_map;
use ottla_connect_api::json::Json;
use ottla_settings::{Invalid, Key};

use super::{ExtraSetting, OverrideError};
use crate::plugins::ConnectorPlugin;
use crate::settings::{ExactlyOnce, WorkerConfig, with_prefix};

/// The settings that Kafka's producers and consumers require.
const REQUIRED: [&str; 5] = [
    "bootstrap.servers",
    "key.deserializer",
    "key.serializer",
    "value.deserializer",
    "value.serializer",
];

/// Parses a value and formats it for the response. As in Kafka, ranges are not checked.
fn read(key: &Key, text: &str) -> Result<String, String> {
    let invalid = |reason| {
        let value = Some(text.trim().to_owned());
        Invalid { key: key.name.to_owned(), value, reason }.to_string()
    };
    key.kind.read(text).map_err(invalid)?;
    Ok(if key.is_secret() { "[hidden]".to_owned() } else { key.canonical(text) })
}

fn definition(prefix: &str, importance: &'static str, key: &Key) -> Json {
    Json::object([
        ("name", Json::from(format!("{prefix}{}", key.name))),
        ("type", key.kind.name().into()),
        ("required", (key.default.is_none() && REQUIRED.contains(&key.name)).into()),
        ("default_value", Json::text_or_null(key.default)),
        ("importance", importance.into()),
        ("documentation", key.doc.into()),
        ("group", Json::Null),
        ("order_in_group", Json::Integer(-1)),
        ("width", "NONE".into()),
        ("display_name", key.name.into()),
        ("dependents", Json::Array(Vec::new())),
    ])
}

/// Lists the overrides for the clients that a connector uses, with an error for each override that
/// the worker's policy forbids.
///
/// # Errors
/// Fails if a value has the wrong type, for which Kafka responds with status 500.
pub fn overrides(
    worker: &WorkerConfig,
    plugin: &ConnectorPlugin,
    config: &Properties,
) -> Result<Vec<ExtraSetting>, OverrideError> {
    let has = |prefix: &str| config.keys().any(|key| key.starts_with(prefix));
    let is_exactly_once = worker.exactly_once() == ExactlyOnce::Enabled;
    let (producer, consumer, admin) = match plugin {
        ConnectorPlugin::Source(_) => {
            let has_own_offsets = worker.cluster.is_some() && has("offsets.storage.topic");
            let has_both = is_exactly_once || has_own_offsets;
            (true, has_both, has_both || has("topic.creation."))
        }
        ConnectorPlugin::Sink(_) => {
            let name = config.get("errors.deadletterqueue.topic.name");
            let has_dlq = name.is_some_and(|name| !name.trim().is_empty());
            (has_dlq, true, has_dlq)
        }
    };
    let mut listed = Vec::new();
    for (client, keys, is_used) in [
        ("producer", PRODUCER, producer),
        ("consumer", CONSUMER, consumer),
        ("admin", ADMIN, admin),
    ] {
        let prefix = format!("{client}.override.");
        let mut own: Vec<_> = with_prefix(config, &prefix).into_iter().collect();
        sort_as_hash_map(&mut own, |(name, _)| name);
        for (name, text) in own.into_iter().filter(|_| is_used) {
            let key = of_client(keys).find(|(_, key)| key.name == name);
            let value = match key {
                Some((_, key)) => read(key, &text)
                    .map_err(|reason| OverrideError { name: format!("{prefix}{name}"), reason })?,
                None => text,
            };
            listed.push(ExtraSetting {
                definition: key
                    .map_or(Json::Null, |(importance, key)| definition(&prefix, importance, key)),
                errors: worker.override_policy.override_error(&name).into_iter().collect(),
                name: format!("{prefix}{name}"),
                value: Some(value),
            });
        }
    }
    Ok(listed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_by_the_type_of_the_clients_key() {
        let find = |own, name: &str| of_client(own).find(|(_, key)| key.name == name);
        let read = |own, name, value| read(find(own, name).expect("a known setting").1, value);
        assert_eq!(read(PRODUCER, "linger.ms", " 5 "), Ok("5".to_owned()));
        assert_eq!(
            read(CONSUMER, "max.poll.records", "many"),
            Err("Invalid value many for configuration max.poll.records: Not a number of type INT"
                .to_owned())
        );
        assert_eq!(read(ADMIN, "ssl.key.password", "secret"), Ok("[hidden]".to_owned()));
        assert!(find(ADMIN, "linger.ms").is_none());
    }
}
