//! Client settings, as defined by Kafka 4.4.

use std::collections::BTreeMap;

use ottla_connection::security::keys::{CLASSES, KEYS as SECURITY};
use ottla_settings::Kind::{Boolean, Class, Int, List, Long, String};
use ottla_settings::Rule::{AtLeast, Between, BetweenOr, NonEmpty, OneOf, OneOfAnyCase};
use ottla_settings::{Effect, Key};

pub use ottla_connection::security::keys::Ranked;

/// Returns a client's settings with their importance. `own` is [`ADMIN`], [`PRODUCER`] or
/// [`CONSUMER`].
pub fn of_client(own: Ranked) -> impl Iterator<Item = (&'static str, &'static Key)> {
    let tables = [own, SHARED, SECURITY].into_iter().flatten();
    tables.flat_map(|(importance, keys)| keys.iter().map(move |key| (*importance, key)))
}

/// Returns the settings of all clients. A setting whose default depends on the client appears
/// several times, always with the same type and range.
pub fn all() -> impl Iterator<Item = &'static Key> {
    let tables = [ADMIN, PRODUCER, CONSUMER, SHARED, SECURITY].into_iter().flatten();
    tables.flat_map(|(_, keys)| *keys)
}

/// Returns a client's default values as property strings.
pub fn defaults(own: Ranked) -> BTreeMap<std::string::String, std::string::String> {
    let set =
        of_client(own).filter_map(|(_, key)| Some((key.name.to_owned(), key.default?.to_owned())));
    set.collect()
}

/// Returns the setting called `name`, if any.
pub fn find(name: &str) -> Option<&'static Key> {
    all().find(|key| key.name == name)
}

const KEYS: Effect = Effect::None("this client treats keys as bytes");
const VALUES: Effect = Effect::None("this client treats values as bytes");
const WINDOWS: Effect = Effect::None("metrics are not sampled in windows");

const SERVERS: Key = Key::new(
    "bootstrap.servers",
    List,
    "Comma-separated `host:port` addresses of brokers for the initial connection.",
);
const CLIENT_ID: Key =
    Key::new("client.id", String, "Identifies the client in broker logs and quotas.").or("");
const RACK: Key = Key::new(
    "client.rack",
    String,
    "The client's rack. Consumers fetch from replicas in the same rack.",
)
.or("");
const IDLE: Key = Key::new(
    "connections.max.idle.ms",
    Long,
    "Time after which an idle connection is closed. A negative value keeps it open.",
);
const API_TIMEOUT: Key =
    Key::new("default.api.timeout.ms", Int, "Timeout for an operation, including retries.")
        .or("60000")
        .rule(AtLeast(0));
const INTERCEPTORS: Key =
    Key::new("interceptor.classes", List, "Classes that inspect or modify each record.")
        .or("")
        .effect(CLASSES);
const RECEIVE_BUFFER: Key = Key::new(
    "receive.buffer.bytes",
    Int,
    "Socket receive buffer size, or -1 for the operating system's default.",
)
.rule(AtLeast(-1));
const RETRIES: Key =
    Key::new("retries", Int, "Maximum number of retries.").or("2147483647").rule(AtLeast(0));
const PUSH: Key =
    Key::new("enable.metrics.push", Boolean, "Sends metrics to brokers that ask for them.");

/// Settings shared by all clients, other than the TLS and SASL settings.
#[rustfmt::skip]
const SHARED: Ranked = &[
    ("HIGH", &[
        Key::new("bootstrap.resolve.timeout.ms", Long, "How long bootstrap host names may fail to resolve, or 0 for no limit.")
            .or("0").rule(AtLeast(0)),
    ]),
    ("MEDIUM", &[
        Key::new("client.dns.lookup", String, "How bootstrap host names are resolved.")
            .or("use_all_dns_ips").rule(OneOf(&["use_all_dns_ips", "resolve_canonical_bootstrap_servers_only"])),
        Key::new("request.timeout.ms", Int, "Maximum time to wait for a response.").or("30000").rule(AtLeast(0)),
        Key::new("send.buffer.bytes", Int, "Socket send buffer size, or -1 for the operating system's default.")
            .or("131072").rule(AtLeast(-1)),
        Key::new("socket.connection.setup.timeout.max.ms", Long, "Maximum connection setup timeout.").or("30000"),
        Key::new("socket.connection.setup.timeout.ms", Long, "Initial connection setup timeout. Doubles after each failure.")
            .or("10000"),
    ]),
    ("LOW", &[
        Key::new("auto.include.jmx.reporter", Boolean, "Publishes metrics through JMX. Removed in Kafka 4.0.")
            .or("true").effect(Effect::None("there is no JMX")).idle(&["false"]),
        Key::new("config.providers", List, "Sources of values such as `${file:path:key}`.").or("").effect(CLASSES),
        Key::new("metadata.cluster.check.enable", Boolean, "Makes a broker reject connections intended for another broker or cluster.")
            .or("true"),
        Key::new("metadata.max.age.ms", Long, "Maximum time between metadata refreshes.")
            .or("300000").rule(AtLeast(0)),
        Key::new("metadata.recovery.rebootstrap.trigger.ms", Long, "How long metadata may be unavailable before the client returns to the bootstrap list.")
            .or("300000").rule(AtLeast(0)),
        Key::new("metadata.recovery.strategy", String, "`rebootstrap` returns to the bootstrap list when no known broker responds.")
            .or("rebootstrap").rule(OneOfAnyCase(&["REBOOTSTRAP", "NONE"])),
        Key::new("metric.reporters", List, "Classes that publish metrics.")
            .or("org.apache.kafka.common.metrics.JmxReporter").effect(CLASSES).idle(&["", "JmxReporter"]),
        Key::new("metrics.num.samples", Int, "Number of sample windows per metric.").or("2").effect(WINDOWS),
        Key::new("metrics.recording.level", String, "Level of detail of metrics.")
            .or("INFO").effect(WINDOWS).idle(&["INFO"]),
        Key::new("metrics.sample.window.ms", Long, "Length of a sample window.").or("30000").effect(WINDOWS),
        Key::new("reconnect.backoff.max.ms", Long, "Maximum backoff before reconnecting to a broker.")
            .or("1000").rule(AtLeast(0)),
        Key::new("reconnect.backoff.ms", Long, "Initial backoff before reconnecting to a broker.")
            .or("50").rule(AtLeast(0)),
        Key::new("retry.backoff.max.ms", Long, "Maximum backoff before retrying a request.")
            .or("1000").rule(AtLeast(0)),
        Key::new("retry.backoff.ms", Long, "Initial backoff before retrying a request.").or("100").rule(AtLeast(0)),
    ]),
];

/// Settings specific to the admin client.
#[rustfmt::skip]
pub const ADMIN: Ranked = &[
    ("HIGH", &[
        Key::new("bootstrap.controllers", List, "Comma-separated `host:port` addresses of controllers to contact instead of brokers.")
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

/// Settings specific to the producer.
#[rustfmt::skip]
pub const PRODUCER: Ranked = &[
    ("HIGH", &[
        SERVERS,
        Key::new("buffer.memory", Long, "Memory for records waiting to be sent, in bytes.").or("33554432").rule(AtLeast(0)),
        Key::new("compression.type", String, "Compression codec for record batches.")
            .or("none").rule(OneOf(&["none", "gzip", "snappy", "lz4", "zstd"])),
        Key::new("key.serializer", Class, "Serializer class for keys.")
            .effect(KEYS).idle(&["ByteArraySerializer", "StringSerializer"]),
        RETRIES,
        Key::new("value.serializer", Class, "Serializer class for values.")
            .effect(VALUES).idle(&["ByteArraySerializer", "StringSerializer"]),
    ]),
    ("MEDIUM", &[
        Key::new("batch.size", Int, "Maximum batch size per partition, in bytes.").or("16384").rule(AtLeast(0)),
        Key::new("buffer.memory.allocation.strategy", String, "How memory is allocated for a new batch.")
            .or("full").effect(Effect::None("memory is allocated as a batch grows")).idle(&["full"]),
        CLIENT_ID,
        Key::new("compression.gzip.level", Int, "Compression level for gzip.").or("-1").rule(BetweenOr(1, 9, -1)),
        Key::new("compression.lz4.level", Int, "Compression level for LZ4.").or("9").rule(Between(1, 17)),
        Key::new("compression.zstd.level", Int, "Compression level for Zstandard.").or("3").rule(Between(-131_072, 22)),
        IDLE.or("540000"),
        Key::new("delivery.timeout.ms", Int, "Maximum time from sending a record to its acknowledgement.")
            .or("120000").rule(AtLeast(0)),
        Key::new("linger.ms", Long, "How long a batch waits for more records.").or("5").rule(AtLeast(0)),
        Key::new("max.block.ms", Long, "Maximum time that a send waits for metadata and buffer space.")
            .or("60000").rule(AtLeast(0)),
        Key::new("max.request.size", Int, "Maximum size of a request or record, in bytes.").or("1048576").rule(AtLeast(0)),
        Key::new("partitioner.class", Class, "Kafka's `RoundRobinPartitioner`, or unset for the built-in partitioner."),
        Key::new("partitioner.ignore.keys", Boolean, "Partitions records as if they had no keys.").or("false"),
        RECEIVE_BUFFER.or("32768"),
    ]),
    ("LOW", &[
        Key::new("acks", String, "Replicas that must have a record before it is acknowledged.")
            .or("all").rule(OneOf(&["all", "-1", "0", "1"])),
        RACK,
        Key::new("enable.idempotence", Boolean, "Writes each record exactly once and in order, even when requests are retried.")
            .or("true"),
        PUSH.or("true"),
        INTERCEPTORS,
        Key::new("max.in.flight.requests.per.connection", Int, "Maximum number of unacknowledged requests per broker. At most 5 with idempotence.")
            .or("5").rule(AtLeast(1)),
        Key::new("metadata.max.idle.ms", Long, "Time after which the metadata of an unused topic is discarded.")
            .or("300000").effect(Effect::None("metadata of idle topics is not refreshed anyway")),
        Key::new("partitioner.adaptive.partitioning.enable", Boolean, "Prefers partitions of fast brokers for records without a key.")
            .or("true"),
        Key::new("partitioner.availability.timeout.ms", Long, "How long a broker may be unresponsive before records without a key avoid it. 0 \
             disables this.")
            .or("0").rule(AtLeast(0)),
        Key::new("partitioner.rack.aware", Boolean, "Sends records without a key to leaders in `client.rack`.")
            .or("false"),
        Key::new("transaction.timeout.ms", Int, "Time after which the coordinator aborts an open transaction.")
            .or("60000"),
        Key::new("transaction.two.phase.commit.enable", Boolean, "Lets an external coordinator commit or abort transactions.")
            .or("false").effect(Effect::None("two-phase commit is not supported")),
        Key::new("transactional.id", String, "Enables transactions. A new producer fences older producers with the same ID.")
            .rule(NonEmpty),
    ]),
];

/// Settings specific to the consumer.
#[rustfmt::skip]
pub const CONSUMER: Ranked = &[
    ("HIGH", &[
        SERVERS,
        Key::new("fetch.min.bytes", Int, "Minimum number of bytes that a broker waits for before it responds to a fetch.")
            .or("1").rule(AtLeast(0)),
        Key::new("group.id", String, "The consumer group. If unset, no offsets are committed."),
        Key::new("group.protocol", String, "The rebalance protocol that assigns partitions to members.")
            .or("classic").rule(OneOfAnyCase(&["CONSUMER", "CLASSIC"])),
        Key::new("heartbeat.interval.ms", Int, "Interval between heartbeats with the classic protocol.").or("3000"),
        Key::new("key.deserializer", Class, "Deserializer class for keys.")
            .effect(KEYS).idle(&["ByteArrayDeserializer", "StringDeserializer"]),
        Key::new("max.partition.fetch.bytes", Int, "Maximum number of bytes per partition in a fetch response.")
            .or("1048576").rule(AtLeast(0)),
        Key::new("session.timeout.ms", Int, "Time without a heartbeat after which a classic member is removed from the group.")
            .or("45000"),
        Key::new("value.deserializer", Class, "Deserializer class for values.")
            .effect(VALUES).idle(&["ByteArrayDeserializer", "StringDeserializer"]),
    ]),
    ("MEDIUM", &[
        Key::new("allow.auto.create.topics", Boolean, "Asks brokers to create missing topics.").or("true"),
        Key::new("auto.offset.reset", String, "Where to start without a committed offset: `earliest`, `latest`, `none` or \
             `by_duration:PT1H`. If it is not set, the consumer starts at the end, but continues at the log start \
             if its position is lost, and in partitions that are created while it runs."),
        IDLE.or("540000"),
        API_TIMEOUT,
        Key::new("enable.auto.commit", Boolean, "Commits the offsets of polled records automatically. Disabled without a group.")
            .or("true"),
        Key::new("exclude.internal.topics", Boolean, "Excludes internal topics from pattern subscriptions.")
            .or("true"),
        Key::new("fetch.max.bytes", Int, "Maximum size of a fetch response, in bytes. The first batch is always returned in full.")
            .or("52428800").rule(AtLeast(0)),
        Key::new("group.instance.id", String, "Makes the consumer a static member, which can restart without a rebalance.")
            .rule(NonEmpty),
        Key::new("group.remote.assignor", String, "Server-side assignor, for `group.protocol=consumer`."),
        Key::new("isolation.level", String, "`read_committed` excludes the records of open and aborted transactions.")
            .or("read_committed").rule(OneOf(&["read_committed", "read_uncommitted"])),
        Key::new("max.poll.interval.ms", Int, "Maximum time between polls before a member leaves the group.")
            .or("300000").rule(AtLeast(1)),
        Key::new("max.poll.records", Int, "Maximum number of records per poll.").or("500").rule(AtLeast(1)),
        Key::new("partition.assignment.strategy", List, "Assignors for the classic protocol, in order of preference.")
            .or("class org.apache.kafka.clients.consumer.RangeAssignor,class org.apache.kafka.clients.consumer.CooperativeStickyAssignor"),
        RECEIVE_BUFFER.or("65536"),
        Key::new("share.acknowledgement.mode", String, "For share consumers. With `implicit`, each poll accepts the previous poll's records. \
             With `explicit`, call `acknowledge` for each record.")
            .or("implicit"),
        Key::new("share.acquire.mode", String, "For share consumers. `batch_optimized` rounds `max.poll.records` up to whole batches, \
             and `record_limit` enforces it exactly.")
            .or("BATCH_OPTIMIZED"),
    ]),
    ("LOW", &[
        Key::new("auto.commit.interval.ms", Int, "Interval between automatic offset commits.")
            .or("5000").rule(AtLeast(0)),
        Key::new("check.crcs", Boolean, "Verifies the checksums of fetched batches.").or("true"),
        CLIENT_ID,
        RACK,
        PUSH.or("true"),
        Key::new("fetch.max.wait.ms", Int, "Maximum time that a broker waits for `fetch.min.bytes`.")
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

    const HEAD: &str = "# Client settings

Generated by `cargo xtask docs` from the tables in `crates/client-core/src/config` and `crates/connection/src/security`. Make
changes there.

The Rust clients, the tools (`--command-config`), Kafka Connect, Kafka Streams and SQL read these settings, which have the same
names, defaults and ranges as in Kafka 4.4. An unknown setting causes a warning that suggests the closest known name. Each table
lists the most important settings first.
";

    #[test]
    fn the_page_of_client_keys_is_current() {
        let tables = [
            ("Producer", PRODUCER),
            ("Consumer", CONSUMER),
            ("Admin client", ADMIN),
            ("All clients", SHARED),
            ("TLS and authentication", SECURITY),
        ];
        let tables = tables.map(|(title, table)| {
            format!("\n## {title}\n\n{}", rows(table.iter().flat_map(|(_, keys)| *keys)))
        });
        let page = format!("{HEAD}{}", tables.concat());
        page::check("configuration-clients.md", &page);
    }
}
