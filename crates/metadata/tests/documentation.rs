//! Checks that `docs/configuration.md` matches the setting tables. `cargo xtask docs` regenerates
//! it.

use std::fmt::Write as _;

use ottla_metadata::config::UpdateMode;
use ottla_metadata::config::broker::{self, BrokerKey, unsupported};
use ottla_metadata::config::group::{CLIENT_METRICS_KEYS, GROUP_KEYS, OTTLA_GROUP_KEYS};
use ottla_metadata::config::requirements::POLICY_CLASS_SETTINGS;
use ottla_metadata::config::topic::TOPIC_KEYS;
use ottla_settings::page::{rows, rows_with};

#[path = "../../settings/tests/page/mod.rs"]
mod page;

const HEAD: &str = "# Configuration

Written by `cargo xtask docs` from the tables in `crates/metadata/src/config`; make changes there.

This page lists the node, topic and group settings. There are separate pages for [clients](configuration-clients.md),
[Kafka Streams](configuration-streams.md), [Kafka Connect](configuration-connect.md) and its connectors,
[the schema registry](configuration-registry.md) and [SQL](configuration-sql.md).

A node reads its settings from a `server.properties` file, from `--override key=value` on the command line,
and from dynamic updates (`kafka-configs.sh`). The order of precedence is the per-broker dynamic value, the
cluster-wide dynamic value, the file, and the default. A topic or group setting that is not set falls back to
the broker setting listed next to it. An unknown setting causes a warning that suggests the closest known name.
Settings marked **No effect** are accepted so that Kafka's configuration files and tools keep working. The node
logs them at startup if they are in its file, and when they are set on a topic or group.

The *Update mode* column shows whether a setting can be updated without a restart: **no**, per **broker**, or for
the whole **cluster** (as well as per broker).

TLS, SASL and connection settings can be set per listener, such as `listener.name.external.ssl.client.auth`
for the listener `EXTERNAL`. SASL settings can also be set per mechanism, such as
`listener.name.external.plain.sasl.jaas.config`. The most specific value takes precedence.

## The ten most important settings

";

/// The most important settings, in the order in which they are needed to set up a node.
const FIRST: [&str; 10] = [
    "log.dirs",
    "listeners",
    "advertised.listeners",
    "node.id",
    "process.roles",
    "controller.quorum.bootstrap.servers",
    "default.replication.factor",
    "min.insync.replicas",
    "num.partitions",
    "log.retention.hours",
];

fn broker_rows<'k>(keys: impl IntoIterator<Item = &'k BrokerKey>) -> String {
    rows_with(
        "Update mode",
        keys.into_iter().map(|entry| {
            let change = match entry.update {
                UpdateMode::ReadOnly => "no",
                UpdateMode::PerBroker => "broker",
                UpdateMode::ClusterWide => "cluster",
            };
            (&entry.key, change.to_owned())
        }),
    )
}

fn expected_page() -> String {
    let first = FIRST.map(|name| broker::find(name).expect("a known broker setting"));
    let mut keys: Vec<&BrokerKey> = broker::all().collect();
    keys.sort_unstable_by_key(|entry| entry.key.name);
    let topics = TOPIC_KEYS.iter().map(|entry| {
        let names = entry.synonyms.iter().map(|each| format!("`{}`", each.name));
        (&entry.key, names.collect::<Vec<_>>().join(", "))
    });
    let groups = GROUP_KEYS.iter().map(|entry| {
        (&entry.key, entry.synonym.map(|name| format!("`{name}`")).unwrap_or_default())
    });
    let mut page = HEAD.to_owned();
    for part in [
        broker_rows(first).as_str(),
        "\n## Broker\n\n",
        &broker_rows(keys),
        "\n## Topic\n\n",
        &rows_with("Broker default", topics),
        "\n## Group\n\n",
        &rows_with("Broker default", groups),
        "\n\
         The following settings are specific to Ottla ([queues.md](queues.md)). They are \
         rejected while an Apache Kafka broker is registered.\n\n",
        &rows(OTTLA_GROUP_KEYS.iter().map(|entry| &entry.key)),
        "\n## Client metrics subscription\n\n",
        &rows(CLIENT_METRICS_KEYS),
        "\n\
         ## Unsupported Apache Kafka settings\n\n\
         A node still starts if one of these is set, but warns that the setting has no \
         effect.\n\n",
    ] {
        page += part;
    }
    let is_guard = |name: &str| POLICY_CLASS_SETTINGS.iter().any(|(guard, _)| *guard == name);
    let mut names: Vec<&str> = unsupported::all().filter(|name| !is_guard(name)).collect();
    names.sort_unstable();
    for name in names {
        let _ = writeln!(page, "- `{name}`");
    }
    page += "\n\
         The following settings name Java classes that restrict clients. A node does not start if \
         one is set, because ignoring it would lift the restriction:\n\n";
    for (name, instead) in POLICY_CLASS_SETTINGS {
        let _ = writeln!(page, "- `{name}`: {instead}");
    }
    page
}

#[test]
fn the_page_of_keys_is_current() {
    page::check("configuration.md", &expected_page());
}
