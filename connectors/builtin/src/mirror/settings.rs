//! Settings that the three connectors share, with Kafka's names and defaults, and the clients that they configure.

use std::time::Duration;

use fancy_regex::Regex;
use ottla_client::cluster::Topics;
use ottla_client::config::ConfigError;
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, Producer, ProducerConfig,
};
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, Properties, Settings, checks,
    invalid,
};
use ottla_connect_api::{ConnectError, names};
use ottla_java::regex::{anchored_pattern, lenient_pattern};

use super::policy::ReplicationPolicy;

const SOURCE_ALIAS: &str = "source.cluster.alias";
const TARGET_ALIAS: &str = "target.cluster.alias";
const POLICY: &str = "replication.policy.class";
const SEPARATOR: &str = "replication.policy.separator";
const INTERNAL_SEPARATOR: &str = "replication.policy.internal.topic.separator.enabled";
const OFFSET_SYNCS_LOCATION: &str = "offset-syncs.topic.location";

const POLICIES: [&str; 2] = [
    "org.apache.kafka.connect.mirror.DefaultReplicationPolicy",
    "org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
];

/// The consumer settings that select the replicated records, and their defaults. Kafka's default
/// isolation level would turn aborted records into ordinary records on the target.
const READ_DEFAULTS: [(&str, &str); 2] =
    [("isolation.level", "read_committed"), ("auto.offset.reset", "earliest")];

/// One of the two clusters in a flow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Source,
    Target,
}

impl Side {
    fn name(self) -> &'static str {
        match self {
            Side::Source => "source",
            Side::Target => "target",
        }
    }
}

pub fn one_class(name: &str, value: &ConfigValue, classes: &[&str]) -> Result<(), String> {
    match value {
        ConfigValue::Text(class) if classes.iter().any(|known| names::matches(known, class)) => {
            Ok(())
        }
        _ => {
            let class = value.to_string();
            let reason = format!("Class {class} could not be found.");
            Err(invalid(name, &class, &reason))
        }
    }
}

/// Returns the settings common to all three connectors.
fn common_keys() -> Vec<ConfigKey> {
    let key = |name, kind, text| ConfigKey::new(name, kind, text).importance(Importance::Low);
    vec![
        key("enabled", ConfigType::Boolean, "Replicate from the source to the target.").or("true"),
        key(SOURCE_ALIAS, ConfigType::String, "Alias of the source cluster.")
            .importance(Importance::High),
        key(TARGET_ALIAS, ConfigType::String, "Alias of the target cluster.")
            .or("target")
            .importance(Importance::High),
        key("admin.timeout.ms", ConfigType::Long, "Timeout for admin requests.").or("60000"),
        key(POLICY, ConfigType::Class, "Policy that names topics on the target cluster.")
            .or(POLICIES[0])
            .check(|name, value| one_class(name, value, &POLICIES)),
        key(
            SEPARATOR,
            ConfigType::String,
            "Separator between the cluster alias and the topic name.",
        )
        .or("."),
        key(
            INTERNAL_SEPARATOR,
            ConfigType::Boolean,
            "Whether to use the separator in the names of MirrorMaker's internal topics too.",
        )
        .or("true"),
        key("forwarding.admin.class", ConfigType::Class, "Admin client class.")
            .or("org.apache.kafka.clients.admin.ForwardingAdmin")
            .check(|name, value| {
                one_class(name, value, &["org.apache.kafka.clients.admin.ForwardingAdmin"])
            }),
    ]
}

/// Returns the topic filter and offset sync settings, which the source and checkpoint connectors
/// share.
pub fn replication_keys() -> Vec<ConfigKey> {
    let key = |name, kind, text| ConfigKey::new(name, kind, text).importance(Importance::Low);
    vec![
        key("topics", ConfigType::List, "Topics to replicate: names and regular expressions.")
            .or(".*")
            .importance(Importance::High)
            .check(patterns),
        key("topics.exclude", ConfigType::List, "Topics to exclude. Takes precedence over topics.")
            .or("mm2.*\\.internal, .*\\.replica, __.*")
            .importance(Importance::High)
            .check(patterns),
        blacklist_key("topics.blacklist"),
        key("topic.filter.class", ConfigType::Class, "Class that selects the topics to replicate.")
            .or("org.apache.kafka.connect.mirror.DefaultTopicFilter")
            .check(|name, value| {
                one_class(name, value, &["org.apache.kafka.connect.mirror.DefaultTopicFilter"])
            }),
        key(
            "consumer.poll.timeout.ms",
            ConfigType::Long,
            "Timeout for polling the source cluster.",
        )
        .or("1000"),
        key(
            OFFSET_SYNCS_LOCATION,
            ConfigType::String,
            "Cluster that hosts the offset-syncs topic.",
        )
        .or("source")
        .check(|name, value| checks::one_of(name, value, &["source", "target"])),
        key(
            "offset-syncs.topic.replication.factor",
            ConfigType::Short,
            "Replication factor of the offset-syncs topic.",
        )
        .or("3"),
        key(
            "emit.offset-syncs.enabled",
            ConfigType::Boolean,
            "Whether to write offset syncs, which map source offsets to target offsets.",
        )
        .or("true"),
    ]
}

/// Defines the former name of an exclude list. Kafka 4.0 and later ignore it, and so replicate what
/// the user has excluded.
pub fn blacklist_key(name: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::List, "Deprecated. Extends the corresponding exclude list.")
        .or("")
        .importance(Importance::Low)
        .check(patterns)
}

/// Validates a list of regular expressions.
pub fn patterns(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::List(items) = value else { return Ok(()) };
    match Regex::new(&lenient_pattern(&items.join("|"))) {
        Ok(_) => Ok(()),
        Err(error) => Err(invalid(name, &items.join(","), &format!("Invalid regex: {error}"))),
    }
}

/// Builds a definition from the common settings and `own`.
pub fn definition(own: impl IntoIterator<Item = ConfigKey>) -> ConfigDef {
    ConfigDef::new(common_keys().into_iter().chain(own))
}

/// An include list and an exclude list of names and regular expressions.
#[derive(Clone, Debug)]
pub struct NameFilter {
    include: Option<Regex>,
    exclude: Option<Regex>,
}

impl NameFilter {
    /// Compiles the two lists. An empty list matches nothing.
    pub fn new(include: &[String], exclude: &[String]) -> Result<NameFilter, ConnectError> {
        let regex = |items: &[String]| {
            let items: Vec<&str> =
                items.iter().map(String::as_str).filter(|item| !item.is_empty()).collect();
            if items.is_empty() {
                return Ok(None);
            }
            let regex = Regex::new(&anchored_pattern(&items.join("|")));
            regex.map(Some).map_err(|error| ConnectError::config(format!("Invalid regex: {error}")))
        };
        Ok(NameFilter { include: regex(include)?, exclude: regex(exclude)? })
    }

    /// Returns whether the name is included and not excluded.
    pub fn matches(&self, name: &str) -> bool {
        let has = |regex: &Option<Regex>| {
            regex.as_ref().is_some_and(|regex| regex.is_match(name).unwrap_or(false))
        };
        has(&self.include) && !has(&self.exclude)
    }
}

/// Settings for a connector or task.
pub struct MirrorConfig {
    pub settings: Settings,
    pub policy: ReplicationPolicy,
    pub target: String,
    properties: Properties,
}

impl MirrorConfig {
    /// Parses and validates the properties.
    pub fn new(definition: &ConfigDef, properties: &Properties) -> Result<Self, ConnectError> {
        let settings = definition.parse(properties)?;
        let separator = settings.string(SEPARATOR);
        let internal_separator =
            if settings.flag(INTERNAL_SEPARATOR) { separator.clone() } else { ".".to_owned() };
        let policy = ReplicationPolicy {
            keeps_names: names::matches(POLICIES[1], &settings.string(POLICY)),
            separator,
            internal_separator,
            source: settings.string(SOURCE_ALIAS),
        };
        let target = settings.string(TARGET_ALIAS);
        Ok(Self { settings, policy, target, properties: properties.clone() })
    }

    /// Returns the interval of a periodic feature, or `None` if the feature is disabled.
    pub fn interval(&self, feature: &str) -> Option<Duration> {
        interval(&self.settings, feature)
    }

    /// Returns the consumer's poll timeout.
    pub fn poll_timeout(&self) -> Duration {
        let timeout = self.settings.number("consumer.poll.timeout.ms").unwrap_or(1000);
        Duration::from_millis(timeout.max(1).unsigned_abs())
    }

    /// Returns the cluster that hosts the offset-syncs topic, and the topic's name.
    pub fn offset_syncs(&self) -> (Side, String) {
        match self.settings.text(OFFSET_SYNCS_LOCATION) {
            Some("target") => (Side::Target, self.policy.offset_syncs_topic(&self.policy.source)),
            _ => (Side::Source, self.policy.offset_syncs_topic(&self.target)),
        }
    }

    /// Builds the topic filter.
    pub fn topic_filter(&self) -> Result<NameFilter, ConnectError> {
        NameFilter::new(self.settings.list("topics"), &self.excluded("topics"))
    }

    /// Returns the patterns that exclude `topics`, `groups` or `config.properties`.
    pub fn excluded(&self, kind: &str) -> Vec<String> {
        ["exclude", "blacklist"].map(|list| self.settings.list(&format!("{kind}.{list}"))).concat()
    }

    /// Builds a client's properties from, in increasing precedence, the settings for the cluster,
    /// for the client type, and for that client type on that cluster.
    fn client(&self, side: Side, kind: &str, role: &str) -> Result<Properties, ConnectError> {
        let side = side.name();
        let with_prefix = |prefix: &str| {
            let named = self.properties.iter().filter_map(|(key, value)| {
                Some((key.strip_prefix(prefix)?.to_owned(), value.clone()))
            });
            named.collect::<Properties>()
        };
        let mut client = with_prefix(&format!("{side}.cluster."));
        client.retain(|key, _| is_for_all_clients(key));
        client.extend(with_prefix(&format!("{kind}.")));
        client.extend(with_prefix(&format!("{side}.{kind}.")));
        // `consumer.poll.timeout.ms` and `admin.timeout.ms` configure the connector, and overrides
        // configure the worker's clients.
        client.retain(|key, _| {
            !matches!(key.as_str(), "poll.timeout.ms" | "timeout.ms")
                && !key.starts_with("override.")
        });
        if client.get("bootstrap.servers").is_none_or(|servers| servers.trim().is_empty()) {
            return Err(ConnectError::missing(&format!("{side}.cluster.bootstrap.servers")));
        }
        let name = self.properties.get("name").map_or("mirror", String::as_str);
        let own = format!("{}->{}|{name}|{role}", self.policy.source, self.target);
        let id = match client.get("client.id") {
            Some(configured) => format!("{configured}|{own}"),
            None => own,
        };
        client.insert("client.id".to_owned(), id);
        Ok(client)
    }

    /// Returns whether the source consumer uses `read_committed`, so that aborted records are never
    /// replicated.
    pub fn reads_committed(&self) -> bool {
        let consumer = self.client(Side::Source, "consumer", "");
        let level = consumer.ok().and_then(|mut consumer| consumer.remove("isolation.level"));
        level.is_none_or(|level| level.trim() == "read_committed")
    }

    /// Creates the consumer of the records to replicate.
    pub fn replication_consumer(&self) -> Result<Consumer, ConnectError> {
        let mut values = self.client(Side::Source, "consumer", "replication-consumer")?;
        values.insert("enable.auto.commit".to_owned(), "false".to_owned());
        // A deleted topic stays assigned until discovery notices it.
        values.insert("allow.auto.create.topics".to_owned(), "false".to_owned());
        for (name, default) in READ_DEFAULTS {
            let value = values.entry(name.to_owned()).or_insert_with(|| default.to_owned());
            self.warn_if_misplaced(name, value);
        }
        let configured = ConsumerConfig::from_properties(&values).map_err(config_error)?;
        let config = configured.with_logged_warnings();
        let resets_offsets = config.offset_reset != OffsetReset::None;
        let mut consumer = Consumer::new(config).map_err(client_error)?;
        consumer.disable_discontinuity_warnings();
        if resets_offsets {
            consumer.resume_lost_positions_at_log_start();
        }
        Ok(consumer)
    }

    /// Warns if a consumer setting has another value under a prefix that does not reach the consumer.
    fn warn_if_misplaced(&self, name: &str, effective: &str) {
        for prefix in ["", "source.", "source.cluster.", "source.cluster.consumer."] {
            let key = format!("{prefix}{name}");
            if self.properties.get(&key).is_some_and(|value| value.trim() != effective.trim()) {
                let message = format!(
                    "the source cluster is read with {name}={effective}, because {key} does not \
                     configure the consumer; hint: write it as source.consumer.{name}"
                );
                ottla_connect_warnings::warn(&key, message);
            }
        }
    }

    /// Creates a consumer that reads an internal topic from its beginning.
    pub fn consumer(&self, side: Side, role: &str) -> Result<Consumer, ConnectError> {
        let mut values = self.client(side, "consumer", role)?;
        values.insert("enable.auto.commit".to_owned(), "false".to_owned());
        values.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
        let configured = ConsumerConfig::from_properties(&values).map_err(config_error)?;
        Consumer::new(configured.with_logged_warnings()).map_err(client_error)
    }

    /// Creates a producer.
    pub fn producer(&self, side: Side, role: &str) -> Result<Producer, ConnectError> {
        let values = self.client(side, "producer", role)?;
        let configured = ProducerConfig::from_properties(&values).map_err(config_error)?;
        Producer::new(configured.with_logged_warnings()).map_err(client_error)
    }

    /// Checks that a cluster is reachable and accepts the credentials.
    pub async fn check_connection(&self, side: Side) -> Result<(), ConnectError> {
        let admin = self.admin(side, "preflight-admin")?;
        admin.cluster().refresh(Topics::None).await.map(drop).map_err(|error| {
            ConnectError::connect(format!("cannot reach the {} cluster: {error}", side.name()))
        })
    }

    /// Creates an admin client.
    pub fn admin(&self, side: Side, role: &str) -> Result<Admin, ConnectError> {
        let mut values = self.client(side, "admin", role)?;
        let timeout = self.settings.number("admin.timeout.ms").unwrap_or(60_000);
        values
            .entry("default.api.timeout.ms".to_owned())
            .or_insert_with(|| timeout.clamp(1, i32::MAX.into()).to_string());
        let configured = ClientConfig::from_properties(&values).map_err(config_error)?;
        let cluster = Cluster::new(configured.with_logged_warnings()).map_err(client_error)?;
        Ok(Admin::new(cluster))
    }
}

/// Returns the interval of a periodic feature, or `None` if the feature is disabled. As in Kafka, a negative interval
/// also disables it.
pub fn interval(settings: &Settings, feature: &str) -> Option<Duration> {
    let seconds = settings.number(&format!("{feature}.interval.seconds"))?;
    let interval = Duration::from_secs(u64::try_from(seconds).ok()?);
    settings.flag(&format!("{feature}.enabled")).then_some(interval)
}

/// Returns whether a cluster setting applies to all of that cluster's clients.
pub fn is_for_all_clients(key: &str) -> bool {
    let is_security = ["security.", "ssl.", "sasl."].iter().any(|prefix| key.starts_with(prefix));
    key == "bootstrap.servers" || (is_security && key != "ssl.client.auth")
}

fn config_error(error: ConfigError) -> ConnectError {
    ConnectError::config(error.to_string())
}

fn client_error(error: ottla_client::Error) -> ConnectError {
    ConnectError::config(error.to_string())
}

/// Builds task configurations, each with its task index and the task count.
pub fn task_configs(config: &Properties, tasks: usize) -> Vec<Properties> {
    let task = |index: usize| {
        let mut task = config.clone();
        task.insert("task.index".to_owned(), index.to_string());
        task.insert("task.count".to_owned(), tasks.to_string());
        task
    };
    (0..tasks).map(task).collect()
}

/// One task's share of the work. Ownership is hash-based, so adding or removing topics and groups
/// does not disturb other tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskShare {
    pub index: u64,
    pub count: u64,
}

impl TaskShare {
    /// Reads a task's configuration.
    pub fn new(config: &Properties) -> TaskShare {
        let number = |key: &str| config.get(key).and_then(|text| text.parse().ok());
        TaskShare {
            index: number("task.index").unwrap_or(0),
            count: number("task.count").unwrap_or(1),
        }
    }

    /// Returns whether this task owns partition `part` of the named topic or group.
    pub fn owns(self, name: &str, part: i32) -> bool {
        // FNV-1a gives the same hash on every worker.
        let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        let position = (hash >> 32).wrapping_add(u64::from(part.unsigned_abs()));
        position % self.count.max(1) == self.index
    }
}

/// Builds properties from name-value pairs.
#[cfg(test)]
pub fn properties(pairs: &[(&str, &str)]) -> Properties {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(pairs: &[(&str, &str)]) -> Result<MirrorConfig, ConnectError> {
        let base = [("source.cluster.alias", "a"), ("target.cluster.alias", "b")];
        MirrorConfig::new(&definition(replication_keys()), &properties(&[&base, pairs].concat()))
    }

    #[test]
    fn clients_get_the_settings_of_their_cluster_and_kind() {
        let config = config(&[
            ("source.cluster.bootstrap.servers", "one:1"),
            ("source.cluster.security.protocol", "PLAINTEXT"),
            ("consumer.poll.timeout.ms", "5"),
            ("consumer.fetch.min.bytes", "7"),
            ("consumer.override.max.poll.records", "9"),
            ("source.consumer.fetch.min.bytes", "8"),
            ("name", "m"),
        ]);
        let config = config.expect("valid");
        let client = config.client(Side::Source, "consumer", "r").expect("servers are given");
        let expected = properties(&[
            ("bootstrap.servers", "one:1"),
            ("client.id", "a->b|m|r"),
            ("fetch.min.bytes", "8"),
            ("security.protocol", "PLAINTEXT"),
        ]);
        assert_eq!(client, expected);
        let missing = config.client(Side::Target, "admin", "r").expect_err("no servers");
        assert!(missing.message.contains("target.cluster.bootstrap.servers"), "{missing}");
    }

    #[test]
    fn only_built_in_policies_and_filters_are_accepted() {
        for class in ["IdentityReplicationPolicy", POLICIES[1]] {
            assert!(config(&[(POLICY, class)]).expect("valid").policy.keeps_names);
        }
        assert!(config(&[(POLICY, "com.acme.Policy")]).is_err());
        assert!(config(&[("topic.filter.class", "com.acme.Filter")]).is_err());
        assert!(config(&[("topics", "a(")]).is_err());
    }

    #[test]
    fn the_admin_timeout_is_not_a_client_setting() {
        let pairs = [("source.cluster.bootstrap.servers", "one:1"), ("admin.timeout.ms", "5")];
        let client = config(&pairs).expect("valid").client(Side::Source, "admin", "r");
        assert_eq!(client.expect("servers are given").get("timeout.ms"), None);
    }

    #[test]
    fn exclusion_wins_over_inclusion() {
        let filter = config(&[("topics", "orders, log.*")])
            .expect("valid")
            .topic_filter()
            .expect("valid expressions");
        assert!(filter.matches("orders") && filter.matches("log-a"));
        assert!(!filter.matches("orders2") && !filter.matches("log.replica"));
        assert!(filter.matches("log.internal") && filter.matches("log-internal"));
        assert!(!NameFilter::new(&[], &[]).expect("valid").matches(""));
    }

    #[test]
    fn each_partition_belongs_to_one_task() {
        let shares = [0, 1, 2].map(|index| TaskShare { index, count: 3 });
        for name in ["a", "orders", "logs"] {
            let mut owned = [0; 3];
            for partition in 0..9 {
                let owners: Vec<usize> =
                    (0..3).filter(|task| shares[*task].owns(name, partition)).collect();
                assert_eq!(owners.len(), 1);
                owned[owners[0]] += 1;
            }
            assert_eq!(owned, [3; 3], "{name}");
        }
    }

    #[test]
    fn the_former_name_of_an_exclude_list_extends_it() {
        let filter = config(&[("topics.blacklist", "secret.*")]).unwrap().topic_filter().unwrap();
        assert!(filter.matches("orders"));
        assert!(!filter.matches("secrets") && !filter.matches("orders.replica"));
    }
}
