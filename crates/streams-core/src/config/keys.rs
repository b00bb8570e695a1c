//! Keys of Kafka Streams, and the rules that concern several of them.

use std::collections::BTreeMap;

use ottla_settings::Kind::{Boolean, Class, Int, List, Long, String as Text};
use ottla_settings::Rule::{AtLeast, OneOf, OneOfAnyCase, Own};
use ottla_settings::{Effect, Key, Value, list_items};

use super::StreamsConfig;
use crate::assignor::HostInfo;
use crate::error::{Error, Result};

const RELEASES: &[&str] = &[
    "2.4", "2.5", "2.6", "2.7", "2.8", "3.0", "3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7",
    "3.8", "3.9", "4.0", "4.1", "4.2", "4.3",
];
const LISTS: Effect = Effect::None("serdes of lists follow from their types");
const SAMPLES: Effect = Effect::None("rates are those of two samples of 30 seconds");
const WINDOWED: Effect = Effect::None("serdes of windowed keys follow from their types");

/// Keys of Kafka Streams 4.4, without those of its clients. Classes are checked when they are looked up.
#[rustfmt::skip]
pub const KEYS: &[Key] = &[
    Key::new("acceptable.recovery.lag", Long, "Records by which a store may lag behind and still count as caught up.")
        .or("10000").rule(AtLeast(0)),
    Key::new("allow.os.group.write.access", Boolean, "Lets the user's group in the operating system write the state.")
        .or("false"),
    Key::new("application.id", Text, "Consumer group, and start of the internal topics' names."),
    Key::new("application.server", Text, "Address at which other instances find this one's stores: `host:port`.")
        .or("").rule(Own(address)),
    Key::new("buffered.records.per.partition", Int, "Records of a partition that wait before it is paused.")
        .or("1000"),
    Key::new("built.in.metrics.version", Text, "Version of the metrics.")
        .or("latest").rule(OneOf(&["latest"])).effect(Effect::None("there is one version of the metrics")),
    Key::new("cache.max.bytes.buffering", Long, "Older name of `statestore.cache.max.bytes`.")
        .or("10485760").rule(AtLeast(0)),
    Key::new("client.id", Text, "Start of the names of all clients.").or(""),
    Key::new("commit.interval.ms", Long, "Time between two commits; 100 if not set with `exactly_once_v2`.")
        .or("30000").rule(AtLeast(0)),
    Key::new("config.providers", List, "Sources of values such as `${file:path:key}`.")
        .or("").effect(Effect::None("values are taken as they are")),
    Key::new("default.client.supplier", Class, "Class that makes the clients.")
        .or("org.apache.kafka.streams.processor.internals.DefaultKafkaClientSupplier")
        .effect(Effect::None("the clients are those of this library")),
    Key::new("default.deserialization.exception.handler", Class, "Older name of `deserialization.exception.handler`.")
        .or("org.apache.kafka.streams.errors.LogAndFailExceptionHandler"),
    Key::new("default.dsl.store", Text, "Type of stores without one of their own.")
        .or("rocksDB").rule(OneOf(&["rocksDB", "in_memory"])),
    Key::new("default.interactive.query.isolation.level", Text, "Rows that queries see.")
        .or("READ_UNCOMMITTED").rule(OneOfAnyCase(&["READ_UNCOMMITTED", "READ_COMMITTED"]))
        .effect(Effect::None("queries read what the tasks have written, committed or not")),
    Key::new("default.key.serde", Class, "Serde of keys without one of their own."),
    Key::new("default.list.key.serde.inner", Class, "Serde of the items of lists.").effect(LISTS),
    Key::new("default.list.key.serde.type", Class, "Class of lists.").effect(LISTS),
    Key::new("default.list.value.serde.inner", Class, "Serde of the items of lists.").effect(LISTS),
    Key::new("default.list.value.serde.type", Class, "Class of lists.").effect(LISTS),
    Key::new("default.production.exception.handler", Class, "Older name of `production.exception.handler`.")
        .or("org.apache.kafka.streams.errors.DefaultProductionExceptionHandler"),
    Key::new("default.timestamp.extractor", Class, "Class that finds the time of a record.")
        .or("org.apache.kafka.streams.processor.FailOnInvalidTimestamp"),
    Key::new("default.value.serde", Class, "Serde of values without one of their own."),
    Key::new("deserialization.exception.handler", Class, "Class that decides about records that can't be read.")
        .or("org.apache.kafka.streams.errors.LogAndFailExceptionHandler"),
    Key::new("dsl.store.format", Text, "`HEADERS` keeps the headers of rows.")
        .or("DEFAULT").rule(OneOfAnyCase(&["HEADERS", "DEFAULT"])),
    Key::new("dsl.store.suppliers.class", Class, "Kafka's class for the type of stores without one of their own.")
        .or("org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$RocksDBDslStoreSuppliers"),
    Key::new("enable.metrics.push", Boolean, "Its clients send their metrics to brokers that ask for them.")
        .or("true"),
    Key::new("enable.transactional.statestores", Boolean, "Writes the changes of stores with the commit.")
        .or("false").effect(Effect::None("stores always write their changes with the commit")).idle(&["true"]),
    Key::new("ensure.explicit.internal.resource.naming", Boolean, "Refuses internal topics with made-up names.")
        .or("false"),
    Key::new("errors.dead.letter.queue.topic.name", Text, "Topic for records that failed."),
    Key::new("group.protocol", Text, "Protocol of the application's group; with `streams` the brokers assign.")
        .or("classic").rule(OneOfAnyCase(&["STREAMS", "CLASSIC"])),
    Key::new("log.summary.interval.ms", Long, "Time between two summaries in the log; 0 or less: none.")
        .or("120000"),
    Key::new("max.task.idle.ms", Long, "Time for which a task waits for topics without records.").or("0"),
    Key::new("max.warmup.replicas", Int, "Stores that catch up at the same time before their tasks move.")
        .or("2").rule(AtLeast(1)),
    Key::new("metric.reporters", List, "Classes that publish metrics.")
        .or("org.apache.kafka.common.metrics.JmxReporter")
        .effect(Effect::None("`KafkaStreams::register_metrics` adds the metrics to a registry")),
    Key::new("metrics.num.samples", Int, "Windows of a metric.").or("2").rule(AtLeast(1)).effect(SAMPLES),
    Key::new("metrics.recording.level", Text, "`DEBUG` and `TRACE` keep metrics that take time themselves.")
        .or("INFO").rule(OneOf(&["INFO", "DEBUG", "TRACE"])),
    Key::new("metrics.sample.window.ms", Long, "Length of a metric's window.")
        .or("30000").rule(AtLeast(0)).effect(SAMPLES),
    Key::new("num.standby.replicas", Int, "Copies of each store on other instances.").or("0"),
    Key::new("num.stream.threads", Int, "Threads that run tasks.").or("1"),
    Key::new("ottla.repartition.keep.order", Boolean, "A thread keeps the records of its tasks in timestamp order across repartition topics.")
        .or("false"),
    Key::new("poll.ms", Long, "Time for which a poll waits for records.").or("100"),
    Key::new("probing.rebalance.interval.ms", Long, "Time after which tasks may move to stores that have caught up.")
        .or("600000").rule(AtLeast(60_000)),
    Key::new("processing.exception.handler", Class, "Class that decides about records whose processing fails.")
        .or("org.apache.kafka.streams.errors.LogAndFailProcessingExceptionHandler"),
    Key::new("processing.exception.handler.global.enabled", Boolean, "Has that class decide about global stores too.")
        .or("false"),
    Key::new("processing.guarantee", Text, "Lets each record count at least once, or exactly once.")
        .or("at_least_once").rule(OneOf(&["at_least_once", "exactly_once_v2"])),
    Key::new("processor.wrapper.class", Class, "Class that wraps all processors.")
        .or("org.apache.kafka.streams.processor.internals.NoOpProcessorWrapper"),
    Key::new("production.exception.handler", Class, "Class that decides about records that can't be written.")
        .or("org.apache.kafka.streams.errors.DefaultProductionExceptionHandler"),
    Key::new("rack.aware.assignment.non_overlap_cost", Int, "Cost of a task that moves."),
    Key::new("rack.aware.assignment.strategy", Text, "Assignment that saves traffic between racks.")
        .or("none").rule(OneOf(&["none", "min_traffic", "balance_subtopology"])),
    Key::new("rack.aware.assignment.tags", List, "Client tags in which the instances of a store's copies differ.")
        .or("").rule(Own(few)),
    Key::new("rack.aware.assignment.traffic_cost", Int, "Cost of traffic between racks."),
    Key::new("repartition.purge.interval.ms", Long, "Time between two deletions in repartition topics.")
        .or("30000").rule(AtLeast(0)),
    Key::new("replication.factor", Int, "Replicas of internal topics; -1: the broker's default.").or("-1"),
    Key::new("rocksdb.config.setter", Class, "Class that sets up RocksDB.")
        .effect(Effect::None("stores on disk are not RocksDB's")),
    Key::new("state.cleanup.delay.ms", Long, "Time after which the state of tasks that moved away is deleted.")
        .or("600000"),
    Key::new("state.cleanup.dir.max.age.ms", Long, "Age at which state is deleted at the start; -1: never.")
        .or("-1"),
    Key::new("state.dir", Text, "Folder of the stores, by default in that for temporary files.")
        .or("/tmp/kafka-streams"),
    Key::new("statestore.cache.max.bytes", Long, "Bytes that the caches of all stores hold together.")
        .or("10485760").rule(AtLeast(0)),
    Key::new("statestore.uncommitted.max.bytes", Long, "Bytes of uncommitted changes that cause a commit; -1: no limit.")
        .or("67108864").rule(AtLeast(-1)),
    Key::new("task.assignor.class", Text, "Class that shares out the tasks."),
    Key::new("task.timeout.ms", Long, "Time for which a task retries what fails for a passing reason.")
        .or("300000").rule(AtLeast(0)),
    Key::new("topology.description.push.enabled", Boolean, "Sends the topology's description to brokers.")
        .or("true").effect(Effect::None("topologies are not described to brokers")).idle(&["false"]),
    Key::new("topology.optimization", Text, "`all`, `none`, or the names of single optimisations.").or("none"),
    Key::new("upgrade.from", Text, "Older version that other instances still have.")
        .rule(OneOf(RELEASES))
        .effect(Effect::None("instances of older versions of Kafka Streams cannot be in the group")),
    Key::new("window.size.ms", Long, "Size of the windows of windowed keys.").effect(WINDOWED),
    Key::new("windowed.inner.class.serde", Text, "Serde of windowed keys.").effect(WINDOWED),
    Key::new("windowstore.changelog.additional.retention.ms", Long, "Time for which changelogs keep windows longer than stores.")
        .or("86400000"),
];

/// Keys of clients that Kafka Streams checks itself, so that wrong values are refused before an application starts.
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
/// Tags of a client at most, and the length of their keys and values.
const TAGS_MAX: usize = 5;
const TAG_KEY_MAX: usize = 20;
const TAG_VALUE_MAX: usize = 30;

/// Key of that name.
pub fn find(name: &str) -> Option<&'static Key> {
    KEYS.iter().find(|key| key.name == name)
}

/// True for keys of Kafka Streams.
pub(super) fn is_known(key: &str) -> bool {
    find(key).is_some() || [CLIENT_TAG, "topic."].iter().any(|prefix| key.starts_with(prefix))
}

/// Refuses values that their keys do not take.
pub(super) fn check(config: &StreamsConfig) -> Result<()> {
    for key in KEYS.iter().chain(CLIENT_KEYS) {
        let checked = config.get(key.name).map_or(Ok(()), |value| key.validate(value));
        checked.map_err(|refused| Error::config(refused.to_string()))?;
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

fn few(_: &str, value: &Value) -> std::result::Result<(), String> {
    match value {
        Value::List(tags) if tags.len() > TAGS_MAX => {
            Err(format!("exceeds maximum list size of [{TAGS_MAX}]."))
        }
        _ => Ok(()),
    }
}

/// Error for a value that a key does not take.
pub(super) fn invalid(key: &str, value: &str, problem: &str) -> Error {
    Error::config(format!("Invalid value {value} for configuration {key}: {problem}"))
}

/// Tags of a client need a key and a value, and each tag that the assignment looks at must be set.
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
    let wanted: Vec<_> = list_items(config.get(key).unwrap_or_default()).collect();
    for tag in &wanted {
        if !tags.contains_key(tag) {
            let problem = format!(
                "Contains invalid value [{tag}] which doesn't have corresponding tag set via [{CLIENT_TAG}] prefix."
            );
            return Err(invalid(key, &format!("[{}]", wanted.join(", ")), &problem));
        }
    }
    for (tag, value) in tags {
        let problem = match (tag.trim(), value.trim()) {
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
        return Err(invalid(&format!("{CLIENT_TAG}{tag}"), value, &problem));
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

    const HEAD: &str = "\
# Keys of Kafka Streams

Written by `cargo xtask docs` from the table in `crates/streams-core/src/config`; changes belong there.

An application also takes the [keys of its clients](configuration-clients.md), for all of them or, with a prefix, for one:
`main.consumer.`, `restore.consumer.`, `global.consumer.`, `consumer.` for all three, `producer.` and `admin.`. `topic.` begins
configurations of internal topics, and `client.tag.` the tags of an instance.

";

    #[test]
    fn the_page_of_streams_keys_is_current() {
        let page = format!("{HEAD}{}", ottla_settings::page::rows(KEYS));
        page::check("configuration-streams.md", &page);
    }

    #[test]
    fn keys_are_in_order() {
        assert!(KEYS.is_sorted_by(|one, next| one.name < next.name));
    }

    #[test]
    fn values_are_checked_as_kafka_does() {
        let check = |pairs: &[(&str, &str)]| check(&StreamsConfig::new(pairs.iter().copied()));
        let refusals = [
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
        for (key, value, problem) in refusals {
            let error = check(&[(key, value)]).expect_err(key);
            assert_eq!(error.kind(), ErrorKind::Config);
            assert!(error.message().contains(key) && error.message().contains(problem), "{error}");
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
