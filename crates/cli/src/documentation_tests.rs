//! Checks that the configuration reference pages for Kafka Connect, the schema registry and SQL
//! match their settings tables. `cargo xtask docs` regenerates the pages.

use std::borrow::Cow;

use ottla_connect::api::config::{ConfigKey, DefaultValue};
use ottla_connect::worker_keys::{COMMON_KEYS, DISTRIBUTED_KEYS, REST_KEYS, STANDALONE_KEYS};
use ottla_http_server::confluent;
use ottla_registry_server::keys as registry;
use ottla_settings::page::rows;
use ottla_settings::{Key, Kind};
use ottla_sql_server::keys as sql;

use crate::connect_worker::plugins;

#[path = "../../settings/tests/page/mod.rs"]
mod page;

const CONNECT: &str = "# Kafka Connect configuration

Written by `cargo xtask docs` from `crates/connect/src/worker_keys.rs` and the connector definitions; make changes
there. The settings have the same names as in Kafka and in the connectors that they replace. [connect.md](connect.md) explains
how to get started.

A worker also accepts [Kafka client settings](configuration-clients.md), either unprefixed or prefixed with `producer.`, `consumer.` or
`admin.`. Settings for the internal topics use the prefixes `config.storage.`, `offset.storage.` and `status.storage.`. Converter settings use
`key.converter.`, `value.converter.` and `header.converter.`. TLS settings for the REST API use
`listeners.https.` and `admin.listeners.https.`.
";

const REGISTRY: &str = "# Schema registry configuration

Written by `cargo xtask docs` from `crates/registry-server/src/keys.rs`; make changes there. The settings have the same names
as Confluent's. [registry.md](registry.md) explains how to get started.

The registry also accepts [Kafka client settings](configuration-clients.md) prefixed with `kafkastore.`, such as
`kafkastore.bootstrap.servers` and `kafkastore.security.protocol`. Configure TLS for its listeners with `ssl.*`, [as for a node](security.md).
";

const SQL: &str = "# SQL configuration

Written by `cargo xtask docs` from `crates/sql-server/src/keys.rs`; make changes there. The settings have the same names as ksqlDB's.
[sql.md](sql.md) explains how to get started.

The server also accepts [Kafka client settings](configuration-clients.md) and, for its queries,
[Kafka Streams settings](configuration-streams.md) prefixed with `ksql.streams.`.
Configure TLS for its listeners with `ssl.*`, [as for a node](security.md).
";

/// Converts a connector setting to a settings table entry.
fn key(key: ConfigKey) -> Key {
    let text = |text: Cow<'static, str>| -> &'static str { text.into_owned().leak() };
    let kind = if key.is_secret() { Kind::Password } else { key.kind.into() };
    let documentation = match key.default {
        DefaultValue::Required => format!("{} Required.", key.documentation).into(),
        _ => key.documentation,
    };
    let documented = Key::new(text(key.name), kind, text(documentation));
    match key.default {
        DefaultValue::Text(default) => documented.or(text(default)),
        DefaultValue::Required | DefaultValue::Null => documented,
    }
}

fn section<'k>(title: &str, keys: impl IntoIterator<Item = &'k Key>) -> String {
    format!("\n## {title}\n\n{}", rows(keys))
}

#[test]
fn the_pages_of_service_keys_are_current() {
    let http = || {
        section("HTTP and authentication", ottla_http_server::KEYS.iter().chain(confluent::KEYS))
    };
    page::check(
        "configuration-registry.md",
        &(REGISTRY.to_owned() + &section("Registry", registry::KEYS) + &http()),
    );
    let sql = [
        section("Configuration file only", sql::SERVER_KEYS),
        section("Configuration file, SET or ALTER SYSTEM", sql::QUERY_KEYS),
    ];
    page::check("configuration-sql.md", &(SQL.to_owned() + &sql.concat() + &http()));
    let worker = [
        section("Workers", COMMON_KEYS),
        section("REST", REST_KEYS.iter().chain(ottla_http_server::KEYS)),
        section("Standalone mode", STANDALONE_KEYS),
        section("Distributed mode", DISTRIBUTED_KEYS),
    ];
    let connectors = plugins()
        .documented_keys()
        .into_iter()
        .map(|(title, keys)| section(title, &keys.into_iter().map(key).collect::<Vec<Key>>()));
    page::check(
        "configuration-connect.md",
        &(CONNECT.to_owned() + &worker.concat() + &connectors.collect::<String>()),
    );
}
