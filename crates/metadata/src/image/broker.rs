//! Registered brokers.

use std::collections::BTreeMap;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_wire::Uuid;
use ottla_wire::messages::RegisterBrokerRecord;
use ottla_wire::messages::register_broker_record::{BrokerEndpoint, BrokerFeature};

/// A broker's advertised listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name.
    pub name: String,
    pub host: String,
    pub port: u16,
    /// 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
    pub security_protocol: i16,
}

/// The inclusive range of feature levels that a node supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionRange {
    pub min: i16,
    pub max: i16,
}

impl VersionRange {
    /// Returns true if the level is within the range.
    #[must_use]
    pub const fn contains(self, level: i16) -> bool {
        self.min <= level && level <= self.max
    }
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerImage {
    pub id: NodeId,
    pub epoch: BrokerEpoch,
    pub incarnation_id: Uuid,
    /// Listeners in registration order.
    pub endpoints: Vec<Endpoint>,
    pub features: BTreeMap<String, VersionRange>,
    pub rack: Option<String>,
    pub fenced: bool,
    pub in_controlled_shutdown: bool,
    /// Online log directories, sorted.
    pub directories: Vec<Uuid>,
    /// Log directories that do not accept new replicas (KIP-1066). `None` until the broker first
    /// reports them.
    pub cordoned_directories: Option<Vec<Uuid>>,
    /// Set by brokers that migrated from ZooKeeper.
    pub migrating_zk_broker: bool,
}

impl BrokerImage {
    /// Returns true if the broker supports Ottla-specific group settings.
    #[must_use]
    pub fn supports_ottla_group_configs(&self) -> bool {
        self.features.contains_key(crate::version::OTTLA_GROUP_CONFIGS_FEATURE.0)
    }

    /// Returns true for an Ottla broker that cannot read remote segments. Apache Kafka brokers do
    /// not advertise this capability.
    #[must_use]
    pub fn lacks_tiering(&self) -> bool {
        self.supports_ottla_group_configs()
            && !self.features.contains_key(crate::version::TIERING_FEATURE.0)
    }

    /// Returns true if the broker writes snapshots and supports diskless topics.
    #[must_use]
    pub fn supports_diskless(&self) -> bool {
        self.features.contains_key(crate::version::DISKLESS_FEATURE.0)
    }

    /// Creates a broker from its registration record.
    #[must_use]
    pub fn from_record(record: &RegisterBrokerRecord) -> Self {
        let endpoints = record.end_points.iter().map(|endpoint| Endpoint {
            name: endpoint.name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
        });
        let features = record.features.iter().map(|feature| {
            let range = VersionRange {
                min: feature.min_supported_version,
                max: feature.max_supported_version,
            };
            (feature.name.clone(), range)
        });
        Self {
            id: NodeId(record.broker_id),
            epoch: BrokerEpoch(record.broker_epoch),
            incarnation_id: record.incarnation_id,
            endpoints: endpoints.collect(),
            features: features.collect(),
            rack: record.rack.clone(),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            directories: sorted(&record.log_dirs),
            cordoned_directories: record.cordoned_log_dirs.as_deref().map(sorted),
            migrating_zk_broker: record.is_migrating_zk_broker,
        }
    }

    /// Returns a registration record with the broker's current state.
    #[must_use]
    pub fn to_record(&self) -> RegisterBrokerRecord {
        let endpoints = self.endpoints.iter().map(|endpoint| BrokerEndpoint {
            name: endpoint.name.clone(),
            host: endpoint.host.clone(),
            port: endpoint.port,
            security_protocol: endpoint.security_protocol,
            ..BrokerEndpoint::default()
        });
        let features = self.features.iter().map(|(name, range)| BrokerFeature {
            name: name.clone(),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..BrokerFeature::default()
        });
        RegisterBrokerRecord {
            broker_id: self.id.0,
            is_migrating_zk_broker: self.migrating_zk_broker,
            incarnation_id: self.incarnation_id,
            broker_epoch: self.epoch.0,
            end_points: endpoints.collect(),
            features: features.collect(),
            rack: self.rack.clone(),
            fenced: self.fenced,
            in_controlled_shutdown: self.in_controlled_shutdown,
            log_dirs: self.directories.clone(),
            cordoned_log_dirs: self.cordoned_directories.clone(),
            ..RegisterBrokerRecord::default()
        }
    }

    /// Looks up a listener by name.
    #[must_use]
    pub fn endpoint(&self, listener: &str) -> Option<&Endpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.name == listener)
    }

    /// Returns true if the broker can lead partitions and accept new replicas.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Returns true if every log directory is cordoned.
    #[must_use]
    pub fn is_cordoned(&self) -> bool {
        let cordoned = self.cordoned_directories.as_deref().unwrap_or_default();
        !cordoned.is_empty() && self.directories.iter().all(|id| cordoned.contains(id))
    }

    /// Returns true if diskless partitions may fail over to this broker.
    #[must_use]
    pub fn is_failover_target(&self) -> bool {
        self.is_active() && !self.is_cordoned() && self.supports_diskless()
    }

    /// Returns true if a directory is online. If the broker registered no directories, all are
    /// considered online.
    #[must_use]
    pub fn has_online_directory(&self, id: Uuid) -> bool {
        id != super::directory::LOST
            && !super::directory::is_full(id)
            && (self.directories.is_empty()
                || super::directory::is_reserved(id)
                || self.directories.contains(&id))
    }
}

pub(super) fn sorted(ids: &[Uuid]) -> Vec<Uuid> {
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    ids
}
