//! Keys of Kafka's clients, as Kafka 4.4 defines them.

use std::collections::BTreeMap;

use ottla_connection::security::keys::{CLASSES, KEYS as SECURITY};
use ottla_settings::Kind::{Boolean, Class, Int, List, Long, String};
use ottla_settings::Rule::{AtLeast, Between, BetweenOr, NonEmpty, OneOf, OneOfAnyCase};
use ottla_settings::{Effect, Key};

pub use ottla_connection::security::keys::Ranked;

/// Keys of one client with their importance; `own` is [`ADMIN`], [`PRODUCER`] or [`CONSUMER`].
pub fn of_client(own: Ranked) -> impl Iterator<Item = (&'static str, &'static Key)> {
    let tables = [own, SHARED, SECURITY].into_iter().flatten();
    tables.flat_map(|(importance, keys)| keys.iter().map(move |key| (*importance, key)))
}

/// Keys of all clients. Those with several defaults are there several times; their types and ranges agree.
pub fn all() -> impl Iterator<Item = &'static Key> {
    let tables = [ADMIN, PRODUCER, CONSUMER, SHARED, SECURITY].into_iter().flatten();
    tables.flat_map(|(_, keys)| *keys)
}

/// Defaults of one client as a user would set them.
pub fn defaults(own: Ranked) -> BTreeMap<std::string::String, std::string::String> {
    let set =
        of_client(own).filter_map(|(_, key)| Some((key.name.to_owned(), key.default?.to_owned())));
    set.collect()
}

/// Key of that name.
pub fn find(name: &str) -> Option<&'static Key> {
    all().find(|key| key.name == name)
}

const KEYS: Effect = Effect::None("keys are bytes here");
const VALUES: Effect = Effect::None("values are bytes here");
const WINDOWS: Effect = Effect::None("metrics are not sampled in windows");

const SERVERS: Key =
    Key::new("bootstrap.servers", List, "Brokers to begin with: `host:port`, separated by commas.");
const CLIENT_ID: Key =
    Key::new("client.id", String, "Name in the logs and quotas of brokers.").or("");
const RACK: Key =
    Key::new("client.rack", String, "Rack of the client; consumers fetch from replicas in it.")
        .or("");
const IDLE: Key = Key::new(
    "connections.max.idle.ms",
    Long,
    "Time after which an idle connection is closed; negative: never.",
);
const API_TIMEOUT: Key =
    Key::new("default.api.timeout.ms", Int, "Limit of an operation with all its attempts.")
        .or("60000")
        .rule(AtLeast(0));
const INTERCEPTORS: Key =
    Key::new("interceptor.classes", List, "Classes that see or change each record.")
        .or("")
        .effect(CLASSES);
const RECEIVE_BUFFER: Key = Key::new(
    "receive.buffer.bytes",
    Int,
    "Receive buffer of a connection; -1: the operating system's.",
)
.rule(AtLeast(-1));
const RETRIES: Key =
    Key::new("retries", Int, "Attempts after the first.").or("2147483647").rule(AtLeast(0));
const PUSH: Key =
    Key::new("enable.metrics.push", Boolean, "Sends metrics to brokers that ask for them.");

/// Keys that are the same for all clients, beside those of TLS and logins.
#[rustfmt::skip]
const SHARED: Ranked = &[
    ("HIGH", &[
        Key::new("bootstrap.resolve.timeout.ms", Long, "Time for which bootstrap names may have no address; 0 sets no limit.")
            .or("0").rule(AtLeast(0)),
    ]),
    ("MEDIUM", &[
        Key::new("client.dns.lookup", String, "Look-up of the bootstrap names.")
            .or("use_all_dns_ips").rule(OneOf(&["use_all_dns_ips", "resolve_canonical_bootstrap_servers_only"])),
        Key::new("request.timeout.ms", Int, "Time that a broker has for a response.").or("30000").rule(AtLeast(0)),
        Key::new("send.buffer.bytes", Int, "Send buffer of a connection; -1: the operating system's.")
            .or("131072").rule(AtLeast(-1)),
        Key::new("socket.connection.setup.timeout.max.ms", Long, "Longest time for a connection.").or("30000"),
        Key::new("socket.connection.setup.timeout.ms", Long, "Time for a connection; it doubles with each failure.")
            .or("10000"),
    ]),
    ("LOW", &[
        Key::new("auto.include.jmx.reporter", Boolean, "Publishes metrics through JMX; key of Kafka before 4.0.")
            .or("true").effect(Effect::None("there is no JMX")).idle(&["false"]),
        Key::new("config.providers", List, "Sources of values such as `${file:path:key}`.").or("").effect(CLASSES),
        Key::new("metadata.cluster.check.enable", Boolean, "Has brokers refuse connections meant for other ones.")
            .or("true"),
        Key::new("metadata.max.age.ms", Long, "Time after which metadata is refreshed in any case.")
            .or("300000").rule(AtLeast(0)),
        Key::new("metadata.recovery.rebootstrap.trigger.ms", Long, "Time without metadata before the client returns to the bootstrap list.")
            .or("300000").rule(AtLeast(0)),
        Key::new("metadata.recovery.strategy", String, "`rebootstrap` returns to the bootstrap list when no known broker answers.")
            .or("rebootstrap").rule(OneOfAnyCase(&["REBOOTSTRAP", "NONE"])),
        Key::new("metric.reporters", List, "Classes that publish metrics.")
            .or("org.apache.kafka.common.metrics.JmxReporter").effect(CLASSES).idle(&["", "JmxReporter"]),
        Key::new("metrics.num.samples", Int, "Windows of a metric.").or("2").effect(WINDOWS),
        Key::new("metrics.recording.level", String, "Least level of metrics.")
            .or("INFO").effect(WINDOWS).idle(&["INFO"]),
        Key::new("metrics.sample.window.ms", Long, "Length of a metric's window.").or("30000").effect(WINDOWS),
        Key::new("reconnect.backoff.max.ms", Long, "Longest pause before a new connection to a broker.")
            .or("1000").rule(AtLeast(0)),
        Key::new("reconnect.backoff.ms", Long, "First pause before a new connection to a broker.")
            .or("50").rule(AtLeast(0)),
        Key::new("retry.backoff.max.ms", Long, "Longest pause before a request is repeated.")
            .or("1000").rule(AtLeast(0)),
        Key::new("retry.backoff.ms", Long, "First pause before a request is repeated.").or("100").rule(AtLeast(0)),
    ]),
];

/// Own keys of the admin client.
#[rustfmt::skip]
pub const ADMIN: Ranked = &[
    ("HIGH", &[
        Key::new("bootstrap.controllers", List, "Controllers to ask in place of brokers: `host:port`, separated by commas.")
            .or(""),
        SERVERS.or(""),
    ]),
    ("MEDIUM", &[
        CLIENT_ID,
        IDLE.or("300000"),
        API_TIMEOUT,
        RECEIVE_BUFFER.or("65536"),
    ]),
    ("LOW", &[
        PUSH.or("false"),
        RETRIES,
    ]),
];

/// Own keys of the producer.
#[rustfmt::skip]
pub const PRODUCER: Ranked = &[
    ("HIGH", &[
        SERVERS,
        Key::new("buffer.memory", Long, "Bytes of records that wait to be sent.").or("33554432").rule(AtLeast(0)),
        Key::new("compression.type", String, "Codec of the batches.")
            .or("none").rule(OneOf(&["none", "gzip", "snappy", "lz4", "zstd"])),
        Key::new("key.serializer", Class, "Class that writes keys.")
            .effect(KEYS).idle(&["ByteArraySerializer", "StringSerializer"]),
        RETRIES,
        Key::new("value.serializer", Class, "Class that writes values.")
            .effect(VALUES).idle(&["ByteArraySerializer", "StringSerializer"]),
    ]),
    ("MEDIUM", &[
        Key::new("batch.size", Int, "Largest batch of a partition, in bytes.").or("16384").rule(AtLeast(0)),
        Key::new("buffer.memory.allocation.strategy", String, "Memory taken for a batch at its start.")
            .or("full").effect(Effect::None("memory is taken as a batch grows")).idle(&["full"]),
        CLIENT_ID,
        Key::new("compression.gzip.level", Int, "Level of gzip.").or("-1").rule(BetweenOr(1, 9, -1)),
        Key::new("compression.lz4.level", Int, "Level of LZ4.").or("9").rule(Between(1, 17)),
        Key::new("compression.zstd.level", Int, "Level of Zstandard.").or("3").rule(Between(-131_072, 22)),
        IDLE.or("540000"),
        Key::new("delivery.timeout.ms", Int, "Limit between the send of a record and its acknowledgement.")
            .or("120000").rule(AtLeast(0)),
        Key::new("linger.ms", Long, "Time for which a batch waits for more records.").or("5").rule(AtLeast(0)),
        Key::new("max.block.ms", Long, "Time for which a send waits for metadata and memory.")
            .or("60000").rule(AtLeast(0)),
        Key::new("max.request.size", Int, "Bytes of a request and of a record at most.").or("1048576").rule(AtLeast(0)),
        Key::new("partitioner.class", Class, "Kafka's `RoundRobinPartitioner`, or none for the built-in one."),
        Key::new("partitioner.ignore.keys", Boolean, "Spreads records as if they had no keys.").or("false"),
        RECEIVE_BUFFER.or("32768"),
    ]),
    ("LOW", &[
        Key::new("acks", String, "Replicas that must have a record before it is acknowledged.")
            .or("all").rule(OneOf(&["all", "-1", "0", "1"])),
        RACK,
        Key::new("enable.idempotence", Boolean, "Writes each record once, in order, although requests are repeated.")
            .or("true"),
        PUSH.or("true"),
        INTERCEPTORS,
        Key::new("max.in.flight.requests.per.connection", Int, "Requests to a broker without a response; 5 at most with idempotence.")
            .or("5").rule(AtLeast(1)),
        Key::new("metadata.max.idle.ms", Long, "Time after which the metadata of an unused topic is forgotten.")
            .or("300000").effect(Effect::None("metadata of idle topics is not refreshed anyway")),
        Key::new("partitioner.adaptive.partitioning.enable", Boolean, "Prefers partitions of fast brokers for records without a key.")
            .or("true"),
        Key::new("partitioner.availability.timeout.ms", Long, "Silence after which records without a key avoid a broker; 0: never.")
            .or("0").rule(AtLeast(0)),
        Key::new("partitioner.rack.aware", Boolean, "Sends records without a key to leaders in `client.rack`.")
            .or("false"),
        Key::new("transaction.timeout.ms", Int, "Time after which the coordinator aborts an open transaction.")
            .or("60000"),
        Key::new("transaction.two.phase.commit.enable", Boolean, "Leaves the end of transactions to another coordinator.")
            .or("false").effect(Effect::None("transactions end in one phase")),
        Key::new("transactional.id", String, "Enables transactions. The newest producer with an id fences the others.")
            .rule(NonEmpty),
    ]),
];

/// Own keys of the consumer.
#[rustfmt::skip]
pub const CONSUMER: Ranked = &[
    ("HIGH", &[
        SERVERS,
        Key::new("fetch.min.bytes", Int, "Bytes that a broker waits for before it answers a fetch.")
            .or("1").rule(AtLeast(0)),
        Key::new("group.id", String, "Consumer group; without one no offsets are committed."),
        Key::new("group.protocol", String, "Protocol by which members share partitions.")
            .or("classic").rule(OneOfAnyCase(&["CONSUMER", "CLASSIC"])),
        Key::new("heartbeat.interval.ms", Int, "Time between two heartbeats of the classic protocol.").or("3000"),
        Key::new("key.deserializer", Class, "Class that reads keys.")
            .effect(KEYS).idle(&["ByteArrayDeserializer", "StringDeserializer"]),
        Key::new("max.partition.fetch.bytes", Int, "Bytes of one partition in a fetch response at most.")
            .or("1048576").rule(AtLeast(0)),
        Key::new("session.timeout.ms", Int, "Silence after which a member of the classic protocol has left.")
            .or("45000"),
        Key::new("value.deserializer", Class, "Class that reads values.")
            .effect(VALUES).idle(&["ByteArrayDeserializer", "StringDeserializer"]),
    ]),
    ("MEDIUM", &[
        Key::new("allow.auto.create.topics", Boolean, "Asks brokers to create missing topics.").or("true"),
        Key::new("auto.offset.reset", String, "Start without a committed offset: `earliest`, `latest`, `none`, `by_duration:PT1H`.")
            .or("latest"),
        IDLE.or("540000"),
        API_TIMEOUT,
        Key::new("enable.auto.commit", Boolean, "Commits the offsets of polled records; off without a group.")
            .or("true"),
        Key::new("exclude.internal.topics", Boolean, "Leaves internal topics out of subscriptions by pattern.")
            .or("true"),
        Key::new("fetch.max.bytes", Int, "Bytes of a fetch response at most; the first batch comes whole.")
            .or("52428800").rule(AtLeast(0)),
        Key::new("group.instance.id", String, "Name of a static member, which may restart without a rebalance.")
            .rule(NonEmpty),
        Key::new("group.remote.assignor", String, "Assignor of the group coordinator, for `group.protocol=consumer`."),
        Key::new("isolation.level", String, "`read_committed` leaves out records of open and aborted transactions.")
            .or("read_uncommitted").rule(OneOf(&["read_committed", "read_uncommitted"])),
        Key::new("max.poll.interval.ms", Int, "Time between two polls after which a member leaves the group.")
            .or("300000").rule(AtLeast(1)),
        Key::new("max.poll.records", Int, "Records of a poll at most.").or("500").rule(AtLeast(1)),
        Key::new("partition.assignment.strategy", List, "Assignors of the classic protocol, the preferred one first.")
            .or("class org.apache.kafka.clients.consumer.RangeAssignor,class org.apache.kafka.clients.consumer.CooperativeStickyAssignor"),
        RECEIVE_BUFFER.or("65536"),
        Key::new("share.acknowledgement.mode", String, "Share consumers: `implicit` accepts the records of a poll with the next one, `explicit` leaves each to `acknowledge`.")
            .or("implicit"),
        Key::new("share.acquire.mode", String, "Share consumers: `batch_optimized` rounds `max.poll.records` up to whole batches, `record_limit` keeps to it.")
            .or("BATCH_OPTIMIZED"),
    ]),
    ("LOW", &[
        Key::new("auto.commit.interval.ms", Int, "Time between two commits of `enable.auto.commit`.")
            .or("5000").rule(AtLeast(0)),
        Key::new("check.crcs", Boolean, "Verifies the checksums of fetched batches.").or("true"),
        CLIENT_ID,
        RACK,
        PUSH.or("true"),
        Key::new("fetch.max.wait.ms", Int, "Time for which a broker waits for `fetch.min.bytes`.")
            .or("500").rule(AtLeast(0)),
        INTERCEPTORS,
        Key::new("internal.throw.on.fetch.stable.offset.unsupported", Boolean, "Internal to Kafka Streams.")
            .or("false").effect(Effect::None("only Kafka Streams in Java needs it")),
    ]),
];

#[cfg(test)]
#[path = "../../../settings/tests/page/mod.rs"]
mod page;

#[cfg(test)]
mod tests {
    use ottla_settings::page::rows;

    use super::*;

    const HEAD: &str = "\
# Keys of clients

Written by `cargo xtask docs` from the tables in `crates/client-core/src/config` and `crates/connection/src/security`; changes
belong there.

The Rust clients, the tools (`--command-config`), Kafka Connect, Kafka Streams and SQL read these keys, with the names, defaults
and ranges of Kafka 4.4. An unknown key causes a warning that names the nearest known one. Those that matter to most users come
first in each table.
";

    #[test]
    fn the_page_of_client_keys_is_current() {
        let tables = [
            ("Producer", PRODUCER),
            ("Consumer", CONSUMER),
            ("Admin client", ADMIN),
            ("All clients", SHARED),
            ("TLS and logins", SECURITY),
        ];
        let tables = tables.map(|(title, table)| {
            format!("\n## {title}\n\n{}", rows(table.iter().flat_map(|(_, keys)| *keys)))
        });
        let page = format!("{HEAD}{}", tables.concat());
        page::check("configuration-clients.md", &page);
    }
}
