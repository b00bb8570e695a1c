//! Producer configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client_core::ClientConfig;
use ottla_client_core::config::{ConfigError, Configured, Properties, invalid};
use ottla_wire::records::{Compression, CompressionType};

/// Replicas that must have a record before it is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// None: the broker sends no response.
    None,
    /// The leader.
    Leader,
    /// All in-sync replicas.
    All,
}

impl Acks {
    /// Returns the protocol value of `acks`.
    pub const fn id(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
        }
    }
}

/// How to choose a partition for records that do not specify one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Partitioning {
    /// Hash the key. Records without a key stick to one partition until they fill a batch
    /// (KIP-794).
    BuiltIn {
        /// `partitioner.ignore.keys`.
        ignore_keys: bool,
        /// `partitioner.adaptive.partitioning.enable`: prefer partitions with short queues.
        adaptive: bool,
    },
    /// Use each partition in turn, regardless of the key.
    RoundRobin,
}

/// Producer settings.
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    /// Connection and retry settings.
    pub client: ClientConfig,
    /// `acks`.
    pub acks: Acks,
    /// `batch.size`, in bytes.
    pub batch_size: usize,
    /// `linger.ms`.
    pub linger: Duration,
    /// `buffer.memory`, in bytes.
    pub buffer_memory: usize,
    /// `max.block.ms`.
    pub max_block: Duration,
    /// `max.request.size`, in bytes.
    pub request_size_max: usize,
    /// `compression.type` and its level.
    pub compression: Compression,
    /// `delivery.timeout.ms`.
    pub delivery_timeout: Duration,
    /// `max.in.flight.requests.per.connection`.
    pub in_flight_max: usize,
    /// `enable.idempotence`.
    pub idempotence: bool,
    /// `partitioner.class` and its settings.
    pub partitioning: Partitioning,
    /// `partitioner.rack.aware`: sends records without a key to leaders in `client.rack`, if there
    /// are any (KIP-1123).
    pub rack_aware: bool,
    /// `partitioner.availability.timeout.ms`: records without a key avoid a broker that has been
    /// unresponsive for this long. Zero disables this.
    pub availability_timeout: Duration,
    /// Asks brokers to create missing topics. Kafka's producers always do, so there is no property for it.
    pub create_topics: bool,
    /// `transactional.id`: enables transactions. Among producers with the same ID, only the newest
    /// can write.
    pub transactional_id: Option<String>,
    /// `transaction.timeout.ms`: time after which the coordinator aborts an open transaction.
    pub transaction_timeout: Duration,
}

/// Maximum number of in-flight requests for an idempotent producer. A broker remembers this many
/// batches per producer and does not recognize retries of older batches.
pub(super) const IDEMPOTENT_IN_FLIGHT_MAX: usize = 5;

impl ProducerConfig {
    /// Creates the default configuration for a comma-separated list of `host:port` addresses.
    pub fn new(bootstrap_servers: &str) -> Self {
        Self {
            client: ClientConfig {
                idle_timeout: Some(Duration::from_mins(9)),
                receive_buffer: 32_768,
                metrics_push: true,
                ..ClientConfig::new(bootstrap_servers)
            },
            acks: Acks::All,
            batch_size: 16_384,
            linger: Duration::from_millis(5),
            buffer_memory: 33_554_432,
            max_block: Duration::from_mins(1),
            request_size_max: 1_048_576,
            compression: Compression::NONE,
            delivery_timeout: Duration::from_mins(2),
            in_flight_max: 5,
            idempotence: true,
            partitioning: Partitioning::BuiltIn { ignore_keys: false, adaptive: true },
            rack_aware: false,
            availability_timeout: Duration::ZERO,
            create_topics: true,
            transactional_id: None,
            transaction_timeout: Duration::from_mins(1),
        }
    }

    /// Parses Kafka producer properties from key-value pairs and logs any warnings. Fails if a
    /// setting is missing or invalid.
    ///
    /// ```
    /// use ottla_producer::ProducerConfig;
    /// let config = ProducerConfig::from_pairs([("bootstrap.servers", "127.0.0.1:9092"), ("linger.ms", "20")])?;
    /// assert_eq!(config.linger.as_millis(), 20);
    /// # Ok::<(), ottla_client_core::config::ConfigError>(())
    /// ```
    pub fn from_pairs<K: Into<String>, V: Into<String>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<ProducerConfig, ConfigError> {
        let pairs = pairs.into_iter().map(|(key, value)| (key.into(), value.into()));
        Ok(Self::from_properties(&pairs.collect())?.with_logged_warnings())
    }

    /// Parses Kafka producer properties and returns the configuration with any warnings. Fails if a
    /// setting is missing or invalid.
    pub fn from_properties(
        values: &BTreeMap<String, String>,
    ) -> Result<Configured<ProducerConfig>, ConfigError> {
        let mut properties = Properties::new(values);
        let defaults = ProducerConfig::new("");
        let client = ClientConfig::read(&mut properties, defaults.client)?;
        let (acks, idempotence) = acks_and_idempotence(&mut properties)?;
        let linger = properties.duration("linger.ms", defaults.linger)?;
        let mut config = ProducerConfig {
            acks,
            batch_size: properties.whole("batch.size", defaults.batch_size)?,
            linger,
            buffer_memory: properties.whole("buffer.memory", defaults.buffer_memory)?,
            max_block: properties.duration("max.block.ms", defaults.max_block)?,
            request_size_max: properties.whole("max.request.size", defaults.request_size_max)?,
            compression: compression(&mut properties)?,
            delivery_timeout: delivery_timeout(&mut properties, linger, &client)?,
            in_flight_max: properties
                .whole("max.in.flight.requests.per.connection", defaults.in_flight_max)?,
            idempotence: false,
            partitioning: partitioning(&mut properties)?,
            rack_aware: properties.flag("partitioner.rack.aware", defaults.rack_aware)?,
            availability_timeout: properties
                .duration("partitioner.availability.timeout.ms", defaults.availability_timeout)?,
            create_topics: true,
            transactional_id: properties.valid_text("transactional.id")?.map(str::to_owned),
            transaction_timeout: properties
                .duration("transaction.timeout.ms", defaults.transaction_timeout)?,
            client,
        };
        config.idempotence = config.resolve_idempotence(idempotence)?;
        if config.transactional_id.is_some() && !config.idempotence {
            let detail =
                "Cannot set a transactional.id without also enabling idempotence.".to_owned();
            return Err(ConfigError::Conflict { detail });
        }
        Ok(properties.finish(config))
    }

    /// Resolves `enable.idempotence`, whose configured value is `configured`. If it is unset,
    /// conflicting settings disable idempotence instead of causing an error.
    fn resolve_idempotence(&self, configured: Option<bool>) -> Result<bool, ConfigError> {
        if configured == Some(false) {
            return Ok(false);
        }
        let conflict = if self.acks != Acks::All {
            "Must set acks to all in order to use the idempotent producer. Otherwise we cannot guarantee idempotence."
        } else if self.client.retries == 0 {
            "Must set retries to non-zero when using the idempotent producer."
        } else if self.in_flight_max > IDEMPOTENT_IN_FLIGHT_MAX {
            "Must set max.in.flight.requests.per.connection to at most 5 to use the idempotent producer."
        } else {
            return Ok(true);
        };
        match configured {
            Some(true) => Err(ConfigError::Conflict { detail: conflict.to_owned() }),
            _ => Ok(false),
        }
    }
}

fn acks_and_idempotence(
    properties: &mut Properties<'_>,
) -> Result<(Acks, Option<bool>), ConfigError> {
    let choices = [("all", Acks::All), ("-1", Acks::All), ("0", Acks::None), ("1", Acks::Leader)];
    let acks = properties.choice("acks", &choices)?;
    let configured = match properties.text("enable.idempotence") {
        None => None,
        Some(_) => Some(properties.flag("enable.idempotence", true)?),
    };
    Ok((acks, configured))
}

fn compression(properties: &mut Properties<'_>) -> Result<Compression, ConfigError> {
    let kinds = CompressionType::ALL.map(|kind| (kind.name(), kind));
    let kind = properties.choice("compression.type", &kinds)?;
    let mut compression = Compression::new(kind);
    for (key, leveled) in [
        ("compression.gzip.level", CompressionType::Gzip),
        ("compression.lz4.level", CompressionType::Lz4),
        ("compression.zstd.level", CompressionType::Zstd),
    ] {
        let level = properties.whole(key, Compression::new(leveled).level())?;
        if leveled == kind {
            compression = Compression::with_level(kind, level)
                .expect("the level was validated against the codec's range");
        }
    }
    check_compression(compression)?;
    Ok(compression)
}

/// Rejects a codec or level that needs a disabled Cargo feature.
pub(crate) fn check_compression(compression: Compression) -> Result<(), ConfigError> {
    let Some(reason) = compression.unsupported_reason() else { return Ok(()) };
    let (key, value) = match compression.kind() {
        CompressionType::Lz4 => ("compression.lz4.level", compression.level().to_string()),
        kind => ("compression.type", kind.to_string()),
    };
    Err(ConfigError::Invalid { key: key.to_owned(), value, reason: reason.to_owned() })
}

fn delivery_timeout(
    properties: &mut Properties<'_>,
    linger: Duration,
    client: &ClientConfig,
) -> Result<Duration, ConfigError> {
    let min = linger.saturating_add(client.request_timeout);
    let is_set = properties.text("delivery.timeout.ms").is_some();
    let configured = properties.duration("delivery.timeout.ms", Duration::from_mins(2))?;
    if configured >= min {
        return Ok(configured);
    }
    if is_set {
        return Err(ConfigError::Conflict {
            detail: "delivery.timeout.ms should be equal to or larger than linger.ms + request.timeout.ms"
                .to_owned(),
        });
    }
    Ok(min)
}

fn partitioning(properties: &mut Properties<'_>) -> Result<Partitioning, ConfigError> {
    let ignore_keys = properties.flag("partitioner.ignore.keys", false)?;
    let adaptive = properties.flag("partitioner.adaptive.partitioning.enable", true)?;
    let built_in = Partitioning::BuiltIn { ignore_keys, adaptive };
    match properties.text("partitioner.class") {
        None | Some("" | "null") => Ok(built_in),
        Some(class) if class.rsplit('.').next() == Some("RoundRobinPartitioner") => {
            Ok(Partitioning::RoundRobin)
        }
        Some(class) => {
            Err(invalid("partitioner.class", class, format!("Class {class} could not be found.")))
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_client_core::config::keys;

    use super::*;

    fn read(entries: &[(&str, &str)]) -> Result<ProducerConfig, String> {
        let mut values: BTreeMap<String, String> =
            entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        values.insert("bootstrap.servers".to_owned(), "a:1".to_owned());
        let read = ProducerConfig::from_properties(&values);
        read.map(|configured| configured.config).map_err(|error| error.to_string())
    }

    #[test]
    fn idempotence_is_off_with_contradicting_settings_unless_configured() {
        // properties, whether idempotent (`None` if rejected)
        let cases: [(&[(&str, &str)], Option<bool>); 7] = [
            (&[], Some(true)),
            (&[("acks", "1")], Some(false)),
            (&[("acks", "-1")], Some(true)),
            (&[("retries", "0")], Some(false)),
            (&[("max.in.flight.requests.per.connection", "6")], Some(false)),
            (&[("acks", "1"), ("enable.idempotence", "true")], None),
            (&[("enable.idempotence", "false")], Some(false)),
        ];
        for (entries, expected) in cases {
            let found = read(entries).map(|config| config.idempotence);
            assert_eq!(found.clone().ok(), expected, "{entries:?} {found:?}");
        }
    }

    #[test]
    fn defaults_match_kafka_and_cause_no_warning() {
        let mut values = keys::defaults(keys::PRODUCER);
        values.insert("bootstrap.servers".to_owned(), "a:1".to_owned());
        let configured = ProducerConfig::from_properties(&values).expect("valid");
        assert_eq!(configured.warnings, []);
        let ours = ProducerConfig::new("a:1");
        assert_eq!(format!("{:?}", configured.config), format!("{ours:?}"));
    }

    #[test]
    fn values_are_validated_as_in_kafka() {
        let config = read(&[
            ("compression.type", "zstd"),
            ("compression.zstd.level", "7"),
            ("linger.ms", "200000"),
        ])
        .expect("valid");
        assert_eq!(config.compression.level(), 7);
        assert_eq!(config.delivery_timeout, Duration::from_secs(230));
        let cases = [
            ("compression.type", "brotli"),
            ("compression.zstd.level", "99"),
            ("acks", "2"),
            ("delivery.timeout.ms", "1"),
            ("partitioner.class", "com.example.Mine"),
            ("transactional.id", ""),
        ];
        for (key, value) in cases {
            assert!(read(&[(key, value)]).is_err(), "{key}={value}");
        }
    }

    #[test]
    fn transactional_producers_are_idempotent() {
        let id = ("transactional.id", "t");
        let config = read(&[id, ("transaction.timeout.ms", "5000")]).expect("valid");
        assert_eq!(config.transactional_id.as_deref(), Some("t"));
        assert_eq!(config.transaction_timeout, Duration::from_secs(5));
        for conflict in [("enable.idempotence", "false"), ("acks", "1"), ("retries", "0")] {
            let error = read(&[id, conflict]).expect_err("not idempotent");
            assert!(error.contains("transactional.id"), "{error}");
        }
    }
}
