//! `docs/configuration.md` is what the tables of keys say. `cargo xtask docs` writes it anew.

use std::fmt::Write as _;

use ottla_metadata::config::Update;
use ottla_metadata::config::broker::{self, BrokerKey, absent};
use ottla_metadata::config::group::{CLIENT_METRICS_KEYS, GROUP_KEYS, OWN_GROUP_KEYS};
use ottla_metadata::config::requirements::GUARDS;
use ottla_metadata::config::topic::TOPIC_KEYS;
use ottla_settings::page::{rows, rows_with};

#[path = "../../settings/tests/page/mod.rs"]
mod page;

const HEAD: &str = "\
# Configuration

Written by `cargo xtask docs` from the tables in `crates/metadata/src/config`; changes belong there.

These are the keys of a node, its topics and its groups. [Clients](configuration-clients.md),
[Kafka Streams](configuration-streams.md), [Kafka Connect](configuration-connect.md) with its connectors,
[the schema registry](configuration-registry.md) and [SQL](configuration-sql.md) have pages of their own.

A node reads a `server.properties` file, `--override key=value` on its command line, and what was set
while it ran (`kafka-configs.sh`). The nearest wins: what is set for one broker, then for all brokers,
then the file, then the default. Keys of topics and groups begin with their own values and fall back to
the broker's key named beside them. An unknown key causes a warning that names the nearest known one.
A key with **No effect** is accepted, so that Kafka's files and tools work. The log names
those of a node's file, and those of topics and groups when they are set.

*Change* says whether a key may change while the node runs: **no**, for one **broker** at a time, or for
the whole **cluster** at once (and for one broker).

Keys of TLS, SASL and connections may be set for one listener, as `listener.name.external.ssl.client.auth`
for the listener `EXTERNAL`, and those of logins for one of its mechanisms:
`listener.name.external.plain.sasl.jaas.config`. The nearest wins.

## The ten keys that matter most

";

/// The keys to look at first, in the order in which a node is set up.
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
        "change",
        keys.into_iter().map(|entry| {
            let change = match entry.update {
                Update::ReadOnly => "no",
                Update::PerBroker => "broker",
                Update::ClusterWide => "cluster",
            };
            (&entry.key, change.to_owned())
        }),
    )
}

fn wanted() -> String {
    let first = FIRST.map(|name| broker::find(name).expect("a key of brokers"));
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
        &rows_with("falls back to", topics),
        "\n## Group\n\n",
        &rows_with("falls back to", groups),
        "\nThese are Ottla's own ([queues.md](queues.md)). They are refused while a broker of Apache Kafka is registered.\n\n",
        &rows(OWN_GROUP_KEYS.iter().map(|entry| &entry.key)),
        "\n## Subscription to client metrics\n\n",
        &rows(CLIENT_METRICS_KEYS),
        "\n## Keys of Apache Kafka without a part here\n\n\
         A file that sets one of these starts, and the node says that the key has no effect.\n\n",
    ] {
        page += part;
    }
    let is_guard = |name: &str| GUARDS.iter().any(|(guard, _)| *guard == name);
    let mut names: Vec<&str> = absent::all().filter(|name| !is_guard(name)).collect();
    names.sort_unstable();
    for name in names {
        let _ = writeln!(page, "- `{name}`");
    }
    page += "\nThese name Java classes that restrict clients. A node does not start with one, as it would let them do more:\n\n";
    for (name, instead) in GUARDS {
        let _ = writeln!(page, "- `{name}`: {instead}");
    }
    page
}

#[test]
fn the_page_of_keys_is_current() {
    page::check("configuration.md", &wanted());
}
