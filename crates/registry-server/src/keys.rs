//! The table of registry settings, with Confluent's names.

use ottla_http_server::confluent::{NO_LIMITS, NO_NAMES, guard};
use ottla_registry::compatibility::Level;
use ottla_settings::Kind::{Boolean, Class, Int, List, Long, Password, Short, String as Text};
use ottla_settings::{Key, Rule, Value};

const NO_JVM: &str = "there is no JVM";
const ONE_LISTENER: &str =
    "inter.instance.protocol selects the listener for traffic between instances";
const TOPIC: &str = "the Kafka client settings control how the topic is read and written";
const MEDIA_TYPE: &str = "responses are always JSON";
const TASKS: &str = "requests run as tasks on a shared scheduler that uses all cores";
const IN_MEMORY: &str = "all schemas are in memory";
const CLEAR: &str = "schema metadata is stored unencrypted; hint: keep secrets out of it";
const ROLES: &str = "per-subject permissions are not supported; hint: remove the setting, and restrict access with \
     authentication.method=BASIC and authentication.roles";
const HEADER: &str = "the header is not added automatically; hint: set response.http.headers.config with this \
     header instead";

fn level(_: &str, value: &Value) -> Result<(), String> {
    match value {
        Value::Text(text) if !text.is_empty() && Level::named(text).is_none() => {
            Err("Value must be NONE, BACKWARD, FORWARD or FULL, or end with _TRANSITIVE".to_owned())
        }
        _ => Ok(()),
    }
}

const fn time(name: &'static str, default: &'static str, doc: &'static str) -> Key {
    Key::new(name, Int, doc).or(default).rule(Rule::AtLeast(0))
}

/// All settings except the shared HTTP settings and the `kafkastore.` client settings.
pub const KEYS: &[Key] = &[
    Key::new("listeners", List, "Addresses to listen on, starting with http:// or https://.")
        .rule(Rule::AnyItems)
        .or("http://localhost:8081"),
    Key::new("port", Int, "Port to listen on at localhost if listeners is not set.")
        .rule(Rule::Between(0, 65_535)),
    Key::new(
        "host.name",
        Text,
        "Host name advertised to other instances. Defaults to the listener's host.",
    ),
    Key::new(
        "host.port",
        Int,
        "Port advertised to other instances. Defaults to the listener's port.",
    )
    .rule(Rule::Between(0, 65_535)),
    Key::new(
        "inter.instance.protocol",
        Text,
        "Protocol between instances. Defaults to http if there is an HTTP listener.",
    ),
    Key::new(
        "schema.registry.inter.instance.protocol",
        Text,
        "Older name of inter.instance.protocol.",
    ),
    Key::new("schema.registry.group.id", Text, "Group in which the instances elect a leader.")
        .or("schema-registry"),
    Key::new("leader.eligibility", Boolean, "Whether this instance can become the leader.")
        .or("true"),
    Key::new(
        "master.eligibility",
        Boolean,
        "Older name of leader.eligibility. Takes precedence if both are set.",
    ),
    time(
        "leader.read.timeout.ms",
        "60000",
        "Timeout for a request that is forwarded to the leader.",
    ),
    time(
        "kafkagroup.session.timeout.ms",
        "10000",
        "Time without a heartbeat from the leader before a new leader is elected.",
    ),
    time(
        "kafkagroup.heartbeat.interval.ms",
        "3000",
        "Interval between heartbeats to the group coordinator.",
    ),
    time("kafkagroup.rebalance.timeout.ms", "300000", "Timeout for a leader election."),
    Key::new("schema.compatibility.level", Text, "Default compatibility level of subjects.")
        .or("backward")
        .rule(Rule::Own(level)),
    Key::new(
        "avro.compatibility.level",
        Text,
        "Older name of schema.compatibility.level. Takes precedence if both are set.",
    )
    .or("")
    .rule(Rule::Own(level)),
    Key::new("mode.mutability", Boolean, "Whether modes can be changed.").or("true"),
    Key::new("kafkastore.topic", Text, "Topic that stores the schemas.").or("_schemas"),
    Key::new(
        "kafkastore.topic.replication.factor",
        Short,
        "Replication factor of the schemas topic, capped at the number of brokers. With the default, \
         the topic gains replicas as an Ottla cluster grows.",
    )
    .or("3"),
    time(
        "kafkastore.init.timeout.ms",
        "60000",
        "Timeout for creating and reading the schemas topic.",
    ),
    Key::unused("kafkastore.checkpoint.dir", Text, "/tmp", IN_MEMORY),
    Key::unused("kafkastore.checkpoint.version", Int, "0", IN_MEMORY),
    Key::unused("kafkastore.connection.url", Text, "", "there is no ZooKeeper"),
    Key::unused("kafkastore.group.id", Text, "", TOPIC),
    Key::unused("kafkastore.init.wait.for.reader", Boolean, "true", TOPIC),
    Key::unused("kafkastore.timeout.ms", Int, "500", TOPIC),
    Key::unused(
        "kafkastore.topic.skip.validation",
        Boolean,
        "false",
        "the topic is always checked",
    ),
    Key::unused("kafkastore.update.handlers", List, "", NO_JVM),
    Key::unused("kafkastore.write.max.retries", Int, "5", TOPIC),
    Key::unused(
        "leader.connect.timeout.ms",
        Int,
        "60000",
        "leader.read.timeout.ms limits the whole request",
    ),
    Key::unused(
        "leader.election.delay",
        Boolean,
        "false",
        "an instance always reads the topic before it joins the election",
    ),
    Key::unused(
        "leader.election.sticky",
        Boolean,
        "false",
        "the current leader is always preferred",
    ),
    Key::unused("inter.instance.headers.whitelist", List, "", "only the credentials are forwarded"),
    Key::unused("inter.instance.listener.name", Text, "", ONE_LISTENER),
    Key::unused("listener.protocol.map", List, "", ONE_LISTENER),
    Key::unused("associations.enable", Boolean, "true", "/associations is always enabled"),
    Key::unused(
        "enable.store.health.check",
        Boolean,
        "false",
        "responses report when the topic is unreachable",
    ),
    Key::unused("metadata.encoder.old.secret", Password, "", CLEAR),
    // The second value is the placeholder in Confluent's sample configuration file.
    Key::unused("metadata.encoder.secret", Password, "", CLEAR)
        .idle(&["REPLACE_ME_WITH_HIGH_ENTROPY_STRING"]),
    Key::unused("metadata.encoder.topic", Text, "_schema_encoders", "metadata is not encrypted"),
    Key::unused("resource.static.locations", List, "", "no files are served"),
    Key::unused("schema.cache.expiry.secs", Int, "300", IN_MEMORY),
    Key::unused("schema.cache.size", Int, "1000", IN_MEMORY),
    Key::unused(
        "schema.canonicalize.on.consume",
        List,
        "",
        "schemas are matched regardless of their formatting",
    ),
    Key::unused("schema.providers", List, "", NO_JVM),
    Key::unused(
        "schema.providers.json.fetch.remote.schemas",
        Boolean,
        "false",
        "remote schemas are never fetched",
    )
    .idle(&["true"]),
    Key::unused("schema.validate.new.schemas", Boolean, "true", "new schemas are always checked"),
    Key::unused(
        "size.limit.filter.enabled",
        Boolean,
        "true",
        "requests are always limited to 1 MiB",
    )
    .idle(&["false"]),
    Key::unused(
        "size.limit.filter.max.request.body.size",
        Int,
        "1048576",
        "requests are always limited to 1 MiB",
    ),
    Key::unused("compression.enable", Boolean, "false", "responses are not compressed")
        .idle(&["true"]),
    Key::unused("debug", Boolean, "false", "log levels are configured separately"),
    Key::unused("http2.enabled", Boolean, "true", "clients choose the version"),
    Key::unused(
        "idle.timeout.ms",
        Long,
        "30000",
        "idle connections are closed after a fixed timeout",
    ),
    Key::unused("metric.reporters", List, "", NO_JVM),
    Key::unused("metrics.jmx.prefix", Text, "kafka.schema.registry", NO_JVM),
    Key::unused("proxy.protocol.enabled", Boolean, "false", "the PROXY protocol is not supported"),
    Key::unused(
        "request.logger.name",
        Text,
        "io.confluent.rest-utils.requests",
        "log levels are configured separately",
    ),
    Key::unused("request.queue.capacity", Int, "2147483647", TASKS),
    Key::unused("request.timeout.ms", Long, "600000", "each step of a request has its own timeout"),
    Key::unused(
        "response.mediatype.default",
        Text,
        "application/vnd.schemaregistry.v1+json",
        MEDIA_TYPE,
    ),
    Key::unused(
        "response.mediatype.preferred",
        List,
        "application/vnd.schemaregistry.v1+json",
        MEDIA_TYPE,
    ),
    Key::unused("shutdown.graceful.ms", Int, "5000", "shutdown waits for requests in progress"),
    Key::unused("thread.pool.max", Int, "200", TASKS),
    Key::unused("thread.pool.min", Int, "8", TASKS),
    Key::refused("connector.connection.limit", Int, "0", NO_LIMITS),
    Key::refused("server.connection.limit", Int, "0", NO_LIMITS),
    Key::refused("dos.filter.enabled", Boolean, "false", NO_LIMITS),
    Key::refused("dos.filter.tenant.enabled", Boolean, "false", NO_LIMITS),
    Key::refused("network.traffic.rate.limit.enable", Boolean, "false", NO_LIMITS),
    Key::refused("expected.sni.headers", List, "", NO_NAMES),
    Key::refused("prefix.sni.check.enabled", Boolean, "false", NO_NAMES),
    Key::refused("reject.invalid.sni.headers", Boolean, "false", NO_NAMES),
    Key::refused("sni.check.enabled", Boolean, "false", NO_NAMES),
    Key::refused("hsts.header.enable", Boolean, "false", HEADER),
    Key::refused("nosniff.prevention.enable", Boolean, "false", HEADER),
    Key::refused(
        "csrf.prevention.enable",
        Boolean,
        "false",
        "CSRF tokens are not supported; hint: remove the setting: origins that are not listed \
         in access.control.allow.origin cannot send JSON",
    ),
    Key::refused(
        "schema.reject.empty.subject",
        Boolean,
        "false",
        "a subject may have an empty name; hint: remove the setting",
    ),
    Key::refused(
        "schema.validate.fields",
        Boolean,
        "false",
        "this setting does not enable the check for reserved field names; hint: remove the \
         setting, and set validateFields with PUT /config",
    ),
    Key::refused("confluent.schema.registry.auth.mechanism", Text, "", ROLES),
    Key::refused(
        "confluent.schema.registry.auth.ssl.principal.mapping.rules",
        List,
        "DEFAULT",
        ROLES,
    ),
    Key::refused("confluent.schema.registry.authorizer.class", Class, "", ROLES),
    guard("schema.registry.resource.extension.class"),
];
