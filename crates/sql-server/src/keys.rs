//! The table of the server's settings. Kafka Streams and the clients have their own tables.

use std::time::Duration;

use ottla_http_server::confluent::{NO_LIMITS, NO_NAMES, guard};
use ottla_settings::Kind::{Boolean, Class, Double, Int, List, Long, Short, String as Text};
use ottla_settings::{Key, Rule, Value};
use ottla_sql::executor::{MEMORY_LIMIT, WATERMARK_DELAY, WATERMARK_IDLE};
use ottla_sql::expression::Settings;
use ottla_sql::formats::AVRO_LEGACY_BYTES;
use ottla_sql::plan::{
    REPARTITION_SOURCES, REPARTITION_WINDOWS, TABLE_FIRST, VALIDATE_UNUSED_COLUMNS,
};
use ottla_sql::row_error::ON_ERROR_SETTING;

const TUNING: &str = "it tunes ksqlDB's own server";
const METRICS: &str = "it configures Java metrics";

/// The address of the listener for PostgreSQL's protocol.
pub const POSTGRES_LISTENER: &str = "ottla.sql.postgres.listener";
/// The maximum number of connections to that listener.
pub const POSTGRES_CONNECTIONS_MAX: &str = "ottla.sql.postgres.max.connections";
/// Whose rights apply to statements: `caller` or `server`.
pub const RUN_AS: &str = "ottla.sql.run.as";
pub(crate) const SUPER_USERS: &str = "super.users";
pub(crate) const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// Settings that can be set only in the server's configuration file.
pub static SERVER_KEYS: &[Key] = &[
    Key::new("listeners", List, "Addresses to listen on, starting with http:// or https://.")
        .rule(Rule::AnyItems)
        .or("http://localhost:8088"),
    Key::new(
        POSTGRES_LISTENER,
        Text,
        "Address for PostgreSQL clients, as host:port. It has the users and the certificates of the HTTP listeners.",
    )
    .or(""),
    Key::new(POSTGRES_CONNECTIONS_MAX, Int, "Maximum number of connections of PostgreSQL clients.")
        .rule(Rule::AtLeast(1))
        .or("1000"),
    Key::new(
        crate::views::DISK_FREE_MIN,
        Long,
        "Free space in state.dir below which materialized views with state pause. The default is 5% of the disk, but at most 1 GiB.",
    )
    .rule(Rule::AtLeast(0)),
    Key::new(
        "ksql.advertised.listener",
        Text,
        "Address at which the other servers reach this one.",
    ),
    Key::new(
        "ksql.service.id",
        Text,
        "ID of the service. Servers with the same ID share their statements, and the ID is \
         part of their internal topic names.",
    )
    .or("default_"),
    Key::new(
        "ksql.queries.file",
        Text,
        "File of statements to run in headless mode, in which requests cannot make changes.",
    )
    .or(""),
    Key::new(
        "ksql.extension.dir",
        Text,
        "Directory of WebAssembly modules with user-defined functions.",
    )
    .or(""),
    Key::new(
        "ksql.schema.registry.url",
        Text,
        "URL of the schema registry. Its client settings have the prefix ksql.schema.registry.",
    )
    .or(""),
    Key::new(
        "ksql.connect.url",
        Text,
        "URL of a Kafka Connect worker. Its TLS settings have the prefix ksql.connect.ssl.",
    )
    .or("http://localhost:8083"),
    Key::new(
        "ksql.connect.basic.auth.credentials.source",
        Text,
        "FILE: authenticate to the worker with credentials from a file instead of as the \
         requesting user.",
    )
    .or("NONE"),
    Key::new(
        "ksql.connect.basic.auth.credentials.file",
        Text,
        "File with the username and password for the Connect worker.",
    )
    .or(""),
    Key::new(
        RUN_AS,
        Text,
        "caller: a statement needs its caller's ACLs, or those of User:ANONYMOUS without a login. \
         server: every caller has the server's own rights, as in ksqlDB.",
    )
    .or("caller")
    .rule(Rule::OneOfAnyCase(&["caller", "server"])),
    Key::new(
        SUPER_USERS,
        Text,
        "Callers of a standalone server that need no ACLs, separated by semicolons. Copy the \
         brokers' value.",
    )
    .or(""),
    Key::new(
        ALLOW_EVERYONE,
        Boolean,
        "Allow the callers of a standalone server to access resources that have no ACLs. Copy the \
         brokers' value.",
    )
    .or("false"),
    Key::new(
        "ksql.access.validator.enable",
        Text,
        "off: accept statements on topics that the server is not authorized to read or write.",
    )
    .or("auto")
    .rule(Rule::OneOfAnyCase(&["on", "off", "auto"])),
    Key::new(
        "ksql.readonly.topics",
        List,
        "Names or patterns of topics that statements cannot write to. Defaults to the internal \
         topics.",
    )
    .rule(Rule::AnyItems),
    Key::new(
        "ksql.hidden.topics",
        List,
        "Names or patterns of topics that only SHOW ALL TOPICS lists. Defaults to the internal \
         topics.",
    )
    .rule(Rule::AnyItems),
    Key::new("ksql.pull.queries.enable", Boolean, "Allow pull queries.").or("true"),
    Key::new(
        "ksql.source.table.materialization.enabled",
        Boolean,
        "Materialize SOURCE tables for pull queries.",
    )
    .or("true"),
    Key::new("ksql.query.persistent.active.limit", Int, "Maximum number of persistent queries.")
        .or("2147483647"),
    Key::new("ksql.heartbeat.enable", Boolean, "Send heartbeats to the other servers.").or("false"),
    Key::new("ksql.heartbeat.send.interval.ms", Long, "Interval between heartbeats.").or("100"),
    Key::new(
        "ksql.heartbeat.window.ms",
        Long,
        "Time without a heartbeat after which a server is considered down.",
    )
    .or("2000"),
    Key::new("ksql.lag.reporting.enable", Boolean, "Report state store lag to the other servers.")
        .or("false"),
    Key::new("ksql.lag.reporting.send.interval.ms", Long, "Interval between lag reports.")
        .or("5000"),
    Key::new(
        "ksql.logging.processing.topic.auto.create",
        Boolean,
        "Create and write the processing log topic, which reports the records that queries skip.",
    )
    .or("false"),
    Key::new(
        "ksql.logging.processing.topic.name",
        Text,
        "Name of the processing log topic. Defaults to the service ID followed by \
         ksql_processing_log.",
    )
    .or(""),
    Key::new(
        "ksql.logging.processing.topic.partitions",
        Int,
        "Number of partitions of the processing log topic.",
    )
    .or("1"),
    Key::new(
        "ksql.logging.processing.topic.replication.factor",
        Short,
        "Replication factor of the processing log topic. If it is not set, the topic gains \
         replicas as an Ottla cluster grows.",
    )
    .or("1"),
    Key::new(
        "ksql.logging.processing.stream.auto.create",
        Boolean,
        "Create a stream on the processing log topic.",
    )
    .or("false"),
    Key::new("ksql.logging.processing.stream.name", Text, "Name of the processing log stream.")
        .or("KSQL_PROCESSING_LOG"),
    Key::new(
        "ksql.logging.processing.rows.include",
        Boolean,
        "Include row data in the processing log.",
    )
    .or("false"),
    Key::new(
        "ksql.properties.overrides.validation.mode",
        Text,
        "denylist or allowlist: the list that controls which settings requests may override.",
    )
    .or("denylist"),
    Key::new(
        "ksql.properties.overrides.denylist",
        List,
        "Additional settings that requests cannot override.",
    )
    .rule(Rule::AnyItems)
    .or(""),
    Key::new(
        "ksql.properties.overrides.allowlist",
        List,
        "The only settings that requests may override.",
    )
    .rule(Rule::AnyItems)
    .or(""),
    Key::unused(
        "ksql.properties.overrides.validation.restore.enabled",
        Boolean,
        "true",
        "settings of stored statements are always checked",
    ),
    Key::unused(
        "ksql.headers.columns.enabled",
        Boolean,
        "true",
        "header columns are always enabled",
    ),
    Key::unused(
        "ksql.internal.listener",
        Text,
        "",
        "the other servers connect to the regular listeners",
    ),
    Key::unused("listeners.proxy.protocol", List, "", "the PROXY protocol is not supported"),
    Key::unused(
        "ksql.connect.worker.config",
        Text,
        "",
        "the worker runs as a separate process: ottla connect-distributed",
    ),
    Key::unused(
        "ksql.connect.basic.auth.credentials.reload",
        Boolean,
        "true",
        "the file is always reloaded",
    ),
    Key::unused("ksql.connect.request.headers.plugin", Class, "", "there is no JVM"),
    Key::unused("ksql.connect.request.timeout.ms", Long, "5000", TUNING),
    guard("ksql.authentication.plugin.class"),
    guard("ksql.resource.extension.class"),
    guard("ksql.security.extension.class"),
    Key::refused(
        "ksql.internal.ssl.client.authentication",
        Text,
        "NONE",
        "the other servers connect to the regular listeners; hint: remove the setting, and set \
         ssl.client.authentication=REQUIRED for all callers",
    ),
    Key::refused(
        "ksql.server.command.topic.rate.limit",
        Double,
        "1.7976931348623157E308",
        NO_LIMITS,
    ),
    Key::refused("ksql.server.sni.check.enable", Boolean, "false", NO_NAMES),
];

/// Settings that requests may override.
pub static QUERY_KEYS: &[Key] = &[
    Key::new(
        ottla_sql::rules::LANGUAGE_PROPERTY,
        Text,
        "Language of a pull query over HTTP: ksqldb or postgresql. The shell and the console select postgresql.",
    )
    .or("ksqldb")
    .rule(Rule::OneOfAnyCase(&["ksqldb", "postgresql"])),
    Key::new(
        ON_ERROR_SETTING,
        Text,
        "What a one-time query or a subscription does with a row that cannot be computed or read: fail or skip.",
    )
    .or("fail")
    .rule(Rule::OneOfAnyCase(&["fail", "skip"])),
    Key::new(
        WATERMARK_DELAY,
        Long,
        "How far the watermark of a stored standard query stays behind the highest event time. A GRACE PERIOD or a declared WATERMARK replaces it.",
    )
    .or("1000")
    .rule(Rule::AtLeast(0)),
    Key::new(
        WATERMARK_IDLE,
        Long,
        "Time after which a fully read, silent partition no longer holds back a watermark. -1 means never, which is the default for a stream with a declared WATERMARK.",
    )
    .or("10000")
    .rule(Rule::AtLeast(-1)),
    Key::new(
        MEMORY_LIMIT,
        Long,
        "Maximum memory of a one-time query or a subscription. Requests cannot exceed the value in the configuration file.",
    )
    .or("536870912")
    .rule(Rule::AtLeast(1)),
    Key::new("ksql.output.topic.name.prefix", Text, "Prefix for the default names of output topics.").or(""),
    Key::new("ksql.persistence.default.format.key", Text, "Key format if KEY_FORMAT is not specified.")
        .or("KAFKA"),
    Key::new(
        "ksql.persistence.default.format.value",
        Text,
        "Value format if VALUE_FORMAT is not specified.",
    ),
    Key::new(
        "ksql.persistence.wrap.single.values",
        Boolean,
        "Write a single column as a record with one field. The default depends on the format.",
    ),
    Key::new(
        "ksql.timestamp.throw.on.invalid",
        Boolean,
        "Fail a query if a record has an invalid timestamp.",
    )
    .or("false"),
    Key::new(
        "ksql.nested.error.set.null",
        Boolean,
        "An error inside an array, a map or a struct makes that element null, not the column.",
    )
    .or("true"),
    Key::new(
        AVRO_LEGACY_BYTES,
        Boolean,
        "New streams and tables read and write top-level Avro bytes with a length prefix, and convert between strings and Avro or Protobuf bytes with Base64, as releases before 0.3.0 did.",
    )
    .or("false"),
    Key::new(
        TABLE_FIRST,
        Boolean,
        "A stream-table join that repartitions its table processes the table's records first, whatever their timestamps.",
    )
    .or("false"),
    Key::new(
        REPARTITION_SOURCES,
        Boolean,
        "Aggregations and joins repartition their sources even if they use the existing key, as is necessary after a source topic has gained partitions. Unset: only a join whose sources' partition counts or sampled keys do not fit.",
    ),
    Key::new(
        VALIDATE_UNUSED_COLUMNS,
        Boolean,
        "A ksqlDB query skips a record with an invalid value in any declared column, as in ksqlDB, even if it does not use that column.",
    )
    .or("false"),
    Key::new(
        REPARTITION_WINDOWS,
        Boolean,
        "A windowed aggregation by a key that uses the schema registry repartitions its source. Unset: only if the key schema has several versions.",
    ),
    Key::new("ksql.functions.collect_list.limit", Int, "Maximum number of elements in COLLECT_LIST.")
        .or("2147483647"),
    Key::new("ksql.functions.collect_set.limit", Int, "Maximum number of elements in COLLECT_SET.")
        .or("2147483647"),
    Key::new("ksql.insert.into.values.enabled", Boolean, "Allow INSERT … VALUES.").or("true"),
    Key::new("ksql.variable.substitution.enable", Boolean, "Substitute variables set with DEFINE.")
        .or("true"),
    Key::new(
        "ksql.new.query.planner.enabled",
        Boolean,
        "Allow a stream's selected columns to be its key.",
    )
    .or("false"),
    Key::new("ksql.max.push.queries", Int, "Maximum number of concurrent push queries, and separately of one-time queries.").or("100"),
    Key::new(
        "ksql.query.push.v2.enabled",
        Boolean,
        "Push queries read the output of a running persistent query where possible.",
    )
    .or("false"),
    Key::new(
        "ksql.query.pull.table.scan.enabled",
        Boolean,
        "Allow table scans in pull queries.",
    )
    .or("true"),
    Key::new(
        "ksql.query.pull.range.scan.enabled",
        Boolean,
        "Allow key range scans in pull queries.",
    )
    .or("true"),
    Key::new("ksql.query.pull.stream.enabled", Boolean, "Pull queries may read streams.")
        .or("true"),
    Key::new("ksql.query.pull.limit.clause.enabled", Boolean, "Pull queries may have LIMIT.")
        .or("true"),
    Key::new(
        "ksql.query.pull.enable.standby.reads",
        Boolean,
        "Pull queries read a standby replica when the active server is unavailable.",
    )
    .or("false"),
    Key::new("ksql.query.pull.max.allowed.offset.lag", Long, "Maximum offset lag of a standby replica that serves pull queries.")
        .or("9223372036854775807"),
    Key::new(
        "ksql.query.retry.backoff.initial.ms",
        Long,
        "Initial delay before a failed query restarts. The delay doubles after each failure.",
    )
    .or("15000"),
    Key::new("ksql.query.retry.backoff.max.ms", Long, "Maximum delay before a failed query restarts.").or("900000"),
    Key::new(
        "ksql.server.command.response.timeout.ms",
        Long,
        "Timeout for a statement that is distributed to all servers.",
    )
    .or("5000"),
    Key::new("ksql.assert.topic.default.timeout.ms", Int, "Default timeout for ASSERT TOPIC.")
        .or("1000"),
    Key::new(
        "ksql.assert.schema.default.timeout.ms",
        Int,
        "Default timeout for ASSERT SCHEMA.",
    )
    .or("1000"),
    Key::unused("ksql.cast.strings.preserve.nulls", Boolean, "true", "casting null to a string always returns null"),
    Key::unused(
        "ksql.create.or.replace.enabled",
        Boolean,
        "true",
        "CREATE OR REPLACE is always enabled",
    ),
    Key::unused(
        "ksql.fail.on.deserialization.error",
        Boolean,
        "false",
        "records that cannot be deserialized are skipped and logged",
    ),
    Key::unused(
        "ksql.fail.on.production.error",
        Boolean,
        "false",
        "results that the topic would reject are skipped and logged",
    )
    .idle(&["true"]),
    Key::unused(
        "ksql.internal.topic.min.insync.replicas",
        Short,
        "1",
        "ksql.streams.topic.min.insync.replicas applies instead",
    ),
    Key::unused(
        "ksql.internal.topic.replicas",
        Short,
        "1",
        "ksql.streams.replication.factor applies instead",
    ),
    Key::unused("ksql.lambdas.enabled", Boolean, "true", "lambdas are always enabled"),
    Key::unused("ksql.suppress.enabled", Boolean, "true", "EMIT FINAL is always enabled"),
    Key::unused(
        "ksql.udfs.enabled",
        Boolean,
        "true",
        "user-defined functions are loaded whenever ksql.extension.dir is set",
    ),
    Key::unused("ksql.metrics.extension", Class, "", METRICS),
    Key::unused("ksql.metrics.tags.custom", Text, "", METRICS),
    Key::unused("ksql.query.pull.metrics.enabled", Boolean, "true", METRICS),
    Key::unused("ksql.query.push.v2.metrics.enabled", Boolean, "true", METRICS),
    Key::unused("ksql.udf.collect.metrics", Boolean, "false", METRICS),
    Key::unused("ksql.admin.request.retry.timeout.ms", Long, "2500", TUNING),
    Key::unused("ksql.authorization.cache.expiry.time.secs", Long, "30", TUNING),
    Key::unused("ksql.authorization.cache.max.entries", Long, "10000", TUNING),
    Key::unused("ksql.create.topic.inherit.source.replicas.enabled", Boolean, "true", TUNING),
    Key::unused("ksql.endpoint.logging.ignored.paths.regex", Text, "", TUNING),
    Key::unused("ksql.endpoint.logging.log.queries", Boolean, "false", TUNING),
    Key::unused("ksql.endpoint.migrate.query", Boolean, "true", TUNING),
    Key::unused("ksql.error.classifier.regex", Text, "", TUNING),
    Key::unused("ksql.fetch.remote.hosts.max.timeout.seconds", Long, "10", TUNING),
    Key::unused("ksql.healthcheck.interval.ms", Long, "5000", TUNING),
    Key::unused("ksql.heartbeat.check.interval.ms", Long, "200", TUNING),
    Key::unused("ksql.heartbeat.discover.interval.ms", Long, "2000", TUNING),
    Key::unused("ksql.heartbeat.missed.threshold.ms", Long, "3", TUNING),
    Key::unused("ksql.heartbeat.thread.pool.size", Int, "3", TUNING),
    Key::unused("ksql.idle.connection.timeout.seconds", Int, "86400", TUNING),
    Key::unused("ksql.internal.http2.max.pool.size", Int, "3000", TUNING),
    Key::unused("ksql.json_sr.converter.deserializer.enabled", Boolean, "true", TUNING),
    Key::unused("ksql.kafka.client.additional.config.prefixes", List, "", TUNING),
    Key::unused("ksql.logging.server.rate.limited.request.paths", Text, "", TUNING),
    Key::unused("ksql.logging.server.rate.limited.response.codes", Text, "", TUNING),
    Key::unused("ksql.metastore.backup.location", Text, "", TUNING),
    Key::unused("ksql.persistent.prefix", Text, "query_", TUNING),
    Key::unused("ksql.query.cleanup.shutdown.timeout.ms", Long, "30000", TUNING),
    Key::unused("ksql.query.error.max.queue.size", Int, "10", TUNING),
    Key::unused("ksql.query.persistent.max.bytes.buffering.total", Long, "-1", TUNING),
    Key::unused("ksql.query.pull.cancel.on.disconnect.enabled", Boolean, "false", TUNING),
    Key::unused("ksql.query.pull.coordinator.queue.capacity", Int, "2147483647", TUNING),
    Key::unused("ksql.query.pull.forwarding.timeout.ms", Long, "20000", TUNING),
    Key::unused("ksql.query.pull.interpreter.enabled", Boolean, "true", TUNING),
    Key::unused("ksql.query.pull.router.queue.capacity", Int, "2147483647", TUNING),
    Key::unused("ksql.query.pull.router.thread.pool.size", Int, "50", TUNING),
    Key::unused("ksql.query.pull.thread.pool.size", Int, "50", TUNING),
    Key::unused("ksql.query.push.v2.alos.enabled", Boolean, "true", TUNING),
    Key::unused("ksql.query.push.v2.catchup.consumer.msg.window", Long, "50", TUNING),
    Key::unused("ksql.query.push.v2.continuation.tokens.enabled", Boolean, "false", TUNING),
    Key::unused("ksql.query.push.v2.interpreter.enabled", Boolean, "true", TUNING),
    Key::unused("ksql.query.push.v2.latest.reset.age.ms", Long, "30000", TUNING),
    Key::unused("ksql.query.push.v2.max.catchup.consumers", Int, "5", TUNING),
    Key::unused("ksql.query.push.v2.new.latest.delay.ms", Long, "5000", TUNING),
    Key::unused("ksql.query.push.v2.registry.installed", Boolean, "false", TUNING),
    Key::unused("ksql.query.status.running.threshold.seconds", Int, "300", TUNING),
    Key::unused("ksql.query.transient.max.bytes.buffering.total", Long, "-1", TUNING),
    Key::unused("ksql.runtime.feature.shared.enabled", Boolean, "false", TUNING),
    Key::unused("ksql.server.command.blocked.threshold.error.ms", Long, "15000", TUNING),
    Key::unused("ksql.server.exception.uncaught.handler.enable", Boolean, "false", TUNING),
    Key::unused("ksql.server.install.dir", Text, "", TUNING),
    Key::unused("ksql.server.preconditions", List, "", TUNING),
    Key::unused("ksql.server.websockets.num.threads", Int, "5", TUNING),
    Key::unused("ksql.shared.runtimes.count", Int, "2", TUNING),
    Key::unused("ksql.suppress.buffer.size.bytes", Long, "-1", TUNING),
    Key::unused("ksql.transient.prefix", Text, "transient_", TUNING),
    Key::unused("ksql.transient.query.cleanup.service.enable", Boolean, "true", TUNING),
    Key::unused("ksql.websocket.connection.max.timeout.ms", Long, "3600000", TUNING),
    Key::unused("ksql.worker.pool.size", Int, "100", TUNING),
    Key::refused("ksql.query.pull.max.concurrent.requests", Int, "2147483647", NO_LIMITS),
    Key::refused("ksql.query.pull.max.hourly.bandwidth.megabytes", Int, "2147483647", NO_LIMITS),
    Key::refused("ksql.query.pull.max.qps", Int, "2147483647", NO_LIMITS),
    Key::refused("ksql.query.push.v2.max.hourly.bandwidth.megabytes", Int, "2147483647", NO_LIMITS),
];

/// Returns all settings.
pub(crate) fn all() -> impl Iterator<Item = &'static Key> {
    SERVER_KEYS.iter().chain(QUERY_KEYS)
}

/// Returns the setting of standard SQL that has this name.
pub(crate) fn standard_key(name: &str) -> Option<&'static Key> {
    all().find(|key| key.name == name && name.starts_with("ottla."))
}

fn value(settings: &Settings, name: &str) -> Value {
    all().find(|key| key.name == name).map_or(Value::Null, |key| key.value_in(settings))
}

/// Returns the value of a boolean setting, or its default.
pub(crate) fn is_enabled(settings: &Settings, name: &str) -> bool {
    value(settings, name) == Value::Boolean(true)
}

/// Returns the value of a numeric setting, or its default.
pub(crate) fn number<N: TryFrom<i64>>(settings: &Settings, name: &str) -> Option<N> {
    match value(settings, name) {
        Value::Number(number) => N::try_from(number).ok(),
        _ => None,
    }
}

/// Returns the value of a millisecond setting, or its default, as a duration.
pub(crate) fn millis(settings: &Settings, name: &str) -> Duration {
    Duration::from_millis(number(settings, name).unwrap_or(0))
}
