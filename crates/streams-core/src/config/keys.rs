//! Definitions of the Kafka Streams settings, and validation that spans several settings.

use std::collections::BTreeMap;

use ottla_settings::Kind::{Boolean, Class, Int, List, Long, String as Text};
use ottla_settings::Rule::{AtLeast, OneOf, OneOfAnyCase, Own};
use ottla_settings::{Effect, Key, Value, list_items};

use super::StreamsConfig;
use crate::assignor::HostInfo;
use crate::error::{Error, Result};

pub(super) const DSL_STORE_SUPPLIERS_CLASS: &str = "dsl.store.suppliers.class";

const RELEASES: &[&str] = &[
    "2.4", "2.5", "2.6", "2.7", "2.8", "3.0", "3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7",
    "3.8", "3.9", "4.0", "4.1", "4.2", "4.3",
];
const LISTS: Effect = Effect::None("list serdes are derived from their types");
const SAMPLES: Effect = Effect::None("rates are always computed over two 30-second samples");
const WINDOWED: Effect = Effect::None("serdes for windowed keys are derived from their types");

/// The Kafka Streams 4.4 settings, excluding client settings. Class names are validated on lookup.
#[rustfmt::skip]
pub const KEYS: &[Key] = &[
    Key::new("acceptable.recovery.lag", Long, "Maximum lag, in records, at which a store is considered caught up.")
        .or("10000").rule(AtLeast(0)),
    Key::new("allow.os.group.write.access", Boolean, "Makes the state directory writable by its operating system group.")
        .or("false"),
    Key::new("application.id", Text, "Application ID, used as the group ID and as the prefix of internal topic names."),
    Key::new("application.server", Text, "The `host:port` that this instance advertises for interactive queries.")
        .or("").rule(Own(address)),
    Key::new("buffered.records.per.partition", Int, "Number of buffered records at which a partition is paused.")
        .or("1000"),
    Key::new("built.in.metrics.version", Text, "Version of the metrics.")
        .or("latest").rule(OneOf(&["latest"])).effect(Effect::None("there is only one version of the metrics")),
    Key::new("cache.max.bytes.buffering", Long, "Older name of `statestore.cache.max.bytes`.")
        .or("10485760").rule(AtLeast(0)),
    Key::new("client.id", Text, "Prefix for the IDs of all internal clients.").or(""),
    Key::new("commit.interval.ms", Long, "Interval between commits. Defaults to 100 with `exactly_once_v2`.")
        .or("30000").rule(AtLeast(0)),
    Key::new("config.providers", List, "Providers that resolve placeholders such as `${file:path:key}`.")
        .or("").effect(Effect::None("placeholders are not resolved")),
    Key::new("default.client.supplier", Class, "Class that creates the clients.")
        .or("org.apache.kafka.streams.processor.internals.DefaultKafkaClientSupplier")
        .effect(Effect::None("the built-in clients are always used")),
    Key::new("default.deserialization.exception.handler", Class, "Older name of `deserialization.exception.handler`.")
        .or("org.apache.kafka.streams.errors.LogAndFailExceptionHandler"),
    Key::new("default.dsl.store", Text, "Default store type for DSL operators.")
        .or("rocksDB").rule(OneOf(&["rocksDB", "in_memory"])),
    Key::new("default.interactive.query.isolation.level", Text, "Isolation level of interactive queries.")
        .or("READ_UNCOMMITTED").rule(OneOfAnyCase(&["READ_UNCOMMITTED", "READ_COMMITTED"]))
        .effect(Effect::None("queries always see uncommitted writes")),
    Key::new("default.key.serde", Class, "Default serde for keys."),
    Key::new("default.list.key.serde.inner", Class, "Serde for the elements of list keys.").effect(LISTS),
    Key::new("default.list.key.serde.type", Class, "List class for keys.").effect(LISTS),
    Key::new("default.list.value.serde.inner", Class, "Serde for the elements of list values.").effect(LISTS),
    Key::new("default.list.value.serde.type", Class, "List class for values.").effect(LISTS),
    Key::new("default.production.exception.handler", Class, "Older name of `production.exception.handler`.")
        .or("org.apache.kafka.streams.errors.DefaultProductionExceptionHandler"),
    Key::new("default.timestamp.extractor", Class, "Default class for extracting record timestamps.")
        .or("org.apache.kafka.streams.processor.FailOnInvalidTimestamp"),
    Key::new("default.value.serde", Class, "Default serde for values."),
    Key::new("deserialization.exception.handler", Class, "Handler for records that cannot be deserialized.")
        .or("org.apache.kafka.streams.errors.LogAndFailExceptionHandler"),
    Key::new("dsl.store.format", Text, "Format of DSL stores. `HEADERS` also stores record headers.")
        .or("DEFAULT").rule(OneOfAnyCase(&["HEADERS", "DEFAULT"])),
    Key::new(DSL_STORE_SUPPLIERS_CLASS, Class, "Built-in supplier class that selects the default store type.")
        .or("org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$RocksDBDslStoreSuppliers"),
    Key::new("enable.metrics.push", Boolean, "Lets the internal clients push metrics to brokers that request them.")
        .or("true"),
    Key::new("enable.transactional.statestores", Boolean, "Buffers store writes until the commit.")
        .or("false").effect(Effect::None("store writes are always buffered until the commit")).idle(&["true"]),
    Key::new("ensure.explicit.internal.resource.naming", Boolean, "Rejects topologies whose internal topics have generated names.")
        .or("false"),
    Key::new("errors.dead.letter.queue.topic.name", Text, "Dead-letter queue topic for records that fail."),
    Key::new("group.protocol", Text, "Group protocol. With `streams`, the brokers assign the tasks.")
        .or("classic").rule(OneOfAnyCase(&["STREAMS", "CLASSIC"])),
    Key::new("log.summary.interval.ms", Long, "Interval between summary log lines. 0 or less disables them.")
        .or("120000"),
    Key::new("max.task.idle.ms", Long, "How long a task waits for input partitions that have no records.").or("0"),
    Key::new("max.warmup.replicas", Int, "Maximum number of warm-up replicas, which restore a task's state before it moves.")
        .or("2").rule(AtLeast(1)),
    Key::new("metric.reporters", List, "Classes that publish metrics.")
        .or("org.apache.kafka.common.metrics.JmxReporter")
        .effect(Effect::None("`KafkaStreams::register_metrics` adds the metrics to a registry")),
    Key::new("metrics.num.samples", Int, "Number of samples kept per metric.").or("2").rule(AtLeast(1)).effect(SAMPLES),
    Key::new("metrics.recording.level", Text, "`DEBUG` and `TRACE` also record the more expensive metrics.")
        .or("INFO").rule(OneOf(&["INFO", "DEBUG", "TRACE"])),
    Key::new("metrics.sample.window.ms", Long, "Length of a metric sample.")
        .or("30000").rule(AtLeast(0)).effect(SAMPLES),
    Key::new("num.standby.replicas", Int, "Number of standby replicas per task.").or("0"),
    Key::new("num.stream.threads", Int, "Number of threads that run tasks.").or("1"),
    Key::new("ottla.assignment.single.thread", Boolean, "One thread of one instance runs all active tasks, so that `ottla.repartition.keep.order` covers all of them. Takes precedence over `task.assignor.class`.")
        .or("false"),
    Key::new("ottla.assignment.single.thread.spread", Boolean, "With `ottla.assignment.single.thread`, the tasks move to an instance that the application ID determines, once it has their state. Several applications then spread over the same instances.")
        .or("false"),
    Key::new("ottla.repartition.keep.order", Boolean, "Preserves timestamp order across repartition topics among the tasks of a thread.")
        .or("false"),
    Key::new("poll.ms", Long, "How long a poll waits for records.").or("100"),
    Key::new("probing.rebalance.interval.ms", Long, "Interval between rebalances that check whether warm-up replicas have caught up.")
        .or("600000").rule(AtLeast(60_000)),
    Key::new("processing.exception.handler", Class, "Handler for records whose processing fails.")
        .or("org.apache.kafka.streams.errors.LogAndFailProcessingExceptionHandler"),
    Key::new("processing.exception.handler.global.enabled", Boolean, "Also applies the processing exception handler to global stores.")
        .or("false"),
    Key::new("processing.guarantee", Text, "Selects at-least-once or exactly-once processing.")
        .or("at_least_once").rule(OneOf(&["at_least_once", "exactly_once_v2"])),
    Key::new("processor.wrapper.class", Class, "Class that wraps all processors.")
        .or("org.apache.kafka.streams.processor.internals.NoOpProcessorWrapper"),
    Key::new("production.exception.handler", Class, "Handler for records that cannot be produced.")
        .or("org.apache.kafka.streams.errors.DefaultProductionExceptionHandler"),
    Key::new("rack.aware.assignment.non_overlap_cost", Int, "Cost of moving a task in rack-aware assignment."),
    Key::new("rack.aware.assignment.strategy", Text, "Strategy for reducing cross-rack traffic.")
        .or("none").rule(OneOf(&["none", "min_traffic", "balance_subtopology"])),
    Key::new("rack.aware.assignment.tags", List, "Client tags across which standby replicas are spread.")
        .or("").rule(Own(check_tag_count)),
    Key::new("rack.aware.assignment.traffic_cost", Int, "Cost of traffic between racks."),
    Key::new("repartition.purge.interval.ms", Long, "Interval at which processed records are purged from repartition topics.")
        .or("30000").rule(AtLeast(0)),
    Key::new("replication.factor", Int, "Replication factor of internal topics. -1 uses the broker's default.").or("-1"),
    Key::new("rocksdb.config.setter", Class, "Class that configures RocksDB.")
        .effect(Effect::None("persistent stores do not use RocksDB")),
    Key::new("state.cleanup.delay.ms", Long, "Delay before the local state of a migrated task is deleted.")
        .or("600000"),
    Key::new("state.cleanup.dir.max.age.ms", Long, "Local state older than this is deleted at startup. -1 disables the deletion.")
        .or("-1"),
    Key::new("state.dir", Text, "Directory for state stores. The default is in the system's temporary directory.")
        .or("/tmp/kafka-streams"),
    Key::new("statestore.cache.max.bytes", Long, "Total size of the record caches across all threads.")
        .or("10485760").rule(AtLeast(0)),
    Key::new("statestore.uncommitted.max.bytes", Long, "Size of uncommitted store changes that triggers a commit. -1 means no limit.")
        .or("67108864").rule(AtLeast(-1)),
    Key::new("task.assignor.class", Text, "Class that assigns tasks to instances."),
    Key::new("task.timeout.ms", Long, "How long a task retries after transient errors.")
        .or("300000").rule(AtLeast(0)),
    Key::new("topology.description.push.enabled", Boolean, "Sends the topology's description to brokers.")
        .or("true").effect(Effect::None("topology descriptions are not sent to brokers")).idle(&["false"]),
    Key::new("topology.optimization", Text, "`all`, `none`, or a list of individual optimizations.").or("none"),
    Key::new("upgrade.from", Text, "Version being upgraded from during a rolling upgrade.")
        .rule(OneOf(RELEASES))
        .effect(Effect::None("instances of older versions of Kafka Streams cannot be in the group")),
    Key::new("window.size.ms", Long, "Window size for deserializing windowed keys.").effect(WINDOWED),
    Key::new("windowed.inner.class.serde", Text, "Inner serde for windowed keys.").effect(WINDOWED),
    Key::new("windowstore.changelog.additional.retention.ms", Long, "Extra retention for window changelogs, added to the store's retention.")
        .or("86400000"),
];

/// Client settings that Kafka Streams also validates, so that invalid values are rejected before
/// startup.
#[rustfmt::skip]
const CLIENT_KEYS: &[Key] = &[
    Key::new("connections.max.idle.ms", Long, ""),
    Key::new("metadata.cluster.check.enable", Boolean, ""),
    Key::new("metadata.max.age.ms", Long, "").rule(AtLeast(0)),
    Key::new("metadata.recovery.rebootstrap.trigger.ms", Long, "").rule(AtLeast(0)),
    Key::new("metadata.recovery.strategy", Text, "").rule(OneOfAnyCase(&["REBOOTSTRAP", "NONE"])),
    Key::new("receive.buffer.bytes", Int, "").rule(AtLeast(-1)),
    Key::new("reconnect.backoff.max.ms", Long, "").rule(AtLeast(0)),
    Key::new("reconnect.backoff.ms", Long, "").rule(AtLeast(0)),
    Key::new("request.timeout.ms", Int, "").rule(AtLeast(0)),
    Key::new("retry.backoff.ms", Long, "").rule(AtLeast(0)),
    Key::new("security.protocol", Text, "")
        .rule(OneOfAnyCase(&["SASL_SSL", "PLAINTEXT", "SSL", "SASL_PLAINTEXT"])),
    Key::new("send.buffer.bytes", Int, "").rule(AtLeast(-1)),
];

const CLIENT_TAG: &str = "client.tag.";
/// Limits on the number of client tags and on the length of their keys and values.
const TAGS_MAX: usize = 5;
const TAG_KEY_MAX: usize = 20;
const TAG_VALUE_MAX: usize = 30;

/// Returns the definition of a setting, or `None` if it is unknown.
pub fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// Returns true if `key` is a Kafka Streams setting.
pub(super) fn is_known(key: &str) -> bool {
    find(key).is_some() || [CLIENT_TAG, "topic."].iter().any(|prefix| key.starts_with(prefix))
}

/// Validates the values of all known settings.
pub(super) fn check(config: &StreamsConfig) -> Result<()> {
    for key in KEYS.iter().chain(CLIENT_KEYS) {
        let checked = config.get(key.name).map_or(Ok(()), |value| key.validate(value));
        checked.map_err(|error| Error::config(error.to_string()))?;
    }
    check_tags(config)?;
    check_transaction_timeout(config)
}

fn address(_: &str, value: &Value) -> std::result::Result<(), String> {
    match value {
        Value::Text(address) if !address.is_empty() && HostInfo::parse(address).is_none() => {
            Err(format!("Error parsing host address {address}. Expected format host:port."))
        }
        _ => Ok(()),
    }
}

fn check_tag_count(_: &str, value: &Value) -> std::result::Result<(), String> {
    match value {
        Value::List(tags) if tags.len() > TAGS_MAX => {
            Err(format!("exceeds maximum list size of [{TAGS_MAX}]."))
        }
        _ => Ok(()),
    }
}

/// Returns the error for an invalid setting value.
pub(super) fn invalid(key: &str, value: &str, error: &str) -> Error {
    Error::config(format!("Invalid value {value} for configuration {key}: {error}"))
}

/// Checks that client tags have a valid key and value, and that every rack-aware assignment tag is
/// set.
fn check_tags(config: &StreamsConfig) -> Result<()> {
    let tags =
        config.settings().filter_map(|(key, tag)| Some((key.strip_prefix(CLIENT_TAG)?, tag)));
    let tags: BTreeMap<_, _> = tags.filter(|(key, _)| !key.is_empty()).collect();
    if tags.len() > TAGS_MAX {
        return Err(Error::config(format!(
            "At most {TAGS_MAX} client tags can be specified using {CLIENT_TAG} prefix."
        )));
    }
    let key = "rack.aware.assignment.tags";
    let required: Vec<_> = list_items(config.get(key).unwrap_or_default()).collect();
    for tag in &required {
        if !tags.contains_key(tag) {
            let error = format!(
                "Contains invalid value [{tag}] which doesn't have corresponding tag set via [{CLIENT_TAG}] prefix."
            );
            return Err(invalid(key, &format!("[{}]", required.join(", ")), &error));
        }
    }
    for (tag, value) in tags {
        let error = match (tag.trim(), value.trim()) {
            ("", _) => {
                let message = "Invalid config `client.tag.` (missing client tag key).";
                return Err(Error::config(message));
            }
            (_, "") => "Tag value cannot be empty.".to_owned(),
            _ if tag.len() > TAG_KEY_MAX => {
                format!("Tag key exceeds maximum length of {TAG_KEY_MAX}.")
            }
            _ if value.len() > TAG_VALUE_MAX => {
                format!("Tag value exceeds maximum length of {TAG_VALUE_MAX}.")
            }
            _ => continue,
        };
        return Err(invalid(&format!("{CLIENT_TAG}{tag}"), value, &error));
    }
    Ok(())
}

/// A transaction must not time out before it is committed.
fn check_transaction_timeout(config: &StreamsConfig) -> Result<()> {
    if config.get("processing.guarantee") != Some("exactly_once_v2") {
        return Ok(());
    }
    let interval = config.number("commit.interval.ms")?.unwrap_or(100);
    let timeout = config.number("producer.transaction.timeout.ms")?.unwrap_or(10_000);
    if timeout >= interval {
        return Ok(());
    }
    Err(Error::argument(format!(
        "Transaction timeout {timeout} was set lower than streams commit interval {interval}. This will cause ongoing \
         transaction always timeout due to inactivity caused by long commit interval. Consider reconfiguring commit \
         interval to match transaction timeout by tuning 'commit.interval.ms' config, or increase the transaction \
         timeout to match commit interval by tuning `producer.transaction.timeout.ms` config."
    )))
}

#[cfg(test)]
#[path = "../../../settings/tests/page/mod.rs"]
mod page;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    const HEAD: &str = "# Kafka Streams settings

Generated by `cargo xtask docs` from the table in `crates/streams-core/src/config`. Make changes there.

An application also accepts the [client settings](configuration-clients.md). An unprefixed setting applies to all clients. To target one client, prefix it with
`main.consumer.`, `restore.consumer.`, `global.consumer.`, `producer.` or `admin.`; `consumer.` applies to all three consumers. The `topic.` prefix
configures internal topics, and `client.tag.` sets the tags of an instance.

";

    #[test]
    fn the_page_of_streams_keys_is_current() {
        let page = format!("{HEAD}{}", ottla_settings::page::rows(KEYS));
        page::check("configuration-streams.md", &page);
    }

    #[test]
    fn settings_are_sorted() {
        assert!(KEYS.is_sorted_by(|one, next| one.name < next.name));
    }

    #[test]
    fn values_are_checked_as_kafka_does() {
        let check = |pairs: &[(&str, &str)]| check(&StreamsConfig::new(pairs.iter().copied()));
        let cases = [
            ("poll.ms", "soon", "Not a number of type LONG"),
            ("num.stream.threads", "4000000000", "Not a number of type INT"),
            ("max.warmup.replicas", "0", "Value must be at least 1"),
            ("request.timeout.ms", "soon", "Not a number of type INT"),
            ("enable.metrics.push", "yes", "Expected value to be either true or false"),
            ("default.dsl.store", "disk", "String must be one of: rocksDB, in_memory"),
            ("application.server", "here", "Expected format host:port"),
            ("rack.aware.assignment.tags", "zone", "doesn't have corresponding tag"),
            ("client.tag.zone", "", "Tag value cannot be empty."),
        ];
        for (key, value, message) in cases {
            let error = check(&[(key, value)]).expect_err(key);
            assert_eq!(error.kind(), ErrorKind::Config);
            assert!(error.message().contains(key) && error.message().contains(message), "{error}");
        }
        check(&[
            ("dsl.store.format", "headers"),
            ("num.stream.threads", " 2 "),
            ("client.tag.zone", "a"),
            ("rack.aware.assignment.tags", "zone"),
        ])
        .expect("valid");
        let long = [("processing.guarantee", "exactly_once_v2"), ("commit.interval.ms", "10001")];
        assert_eq!(check(&long).expect_err("too long").kind(), ErrorKind::IllegalArgument);
    }
}
