//! Feature levels, and the record versions that each metadata.version writes.
//!
//! The supported levels match Kafka 4.4.0. A level determines which records every node in the
//! cluster can read.

use std::fmt;

use ottla_wire::messages::MetadataRecord;

use crate::image::VersionRange;

/// The feature that determines which metadata records a controller may write.
pub const METADATA_VERSION: &str = "metadata.version";
/// Eligible leader replicas (KIP-966).
pub const ELR_VERSION: &str = "eligible.leader.replicas.version";
/// The consumer group protocol (KIP-848).
pub const GROUP_VERSION: &str = "group.version";
/// The quorum's own version (KIP-853); kept in the log's control records, not in feature records.
pub const KRAFT_VERSION: &str = "kraft.version";
/// Share groups (KIP-932).
pub const SHARE_VERSION: &str = "share.version";
/// Streams groups (KIP-1071).
pub const STREAMS_VERSION: &str = "streams.version";
/// The transaction protocol (KIP-890).
pub const TRANSACTION_VERSION: &str = "transaction.version";

/// The features that this version supports and their level ranges, sorted by name.
pub const SUPPORTED_FEATURES: [(&str, VersionRange); 7] = [
    (ELR_VERSION, VersionRange { min: 0, max: 1 }),
    (GROUP_VERSION, VersionRange { min: 0, max: 1 }),
    (KRAFT_VERSION, VersionRange { min: 0, max: 1 }),
    (
        METADATA_VERSION,
        VersionRange { min: MetadataVersion::MIN.0, max: MetadataVersion::LATEST.0 },
    ),
    (SHARE_VERSION, VersionRange { min: 0, max: 2 }),
    (STREAMS_VERSION, VersionRange { min: 0, max: 1 }),
    (TRANSACTION_VERSION, VersionRange { min: 0, max: 2 }),
];

/// A pseudo-feature that a broker registers to advertise support for Ottla-specific group settings.
/// It is never finalized, and Kafka controllers preserve unknown features whose range includes 0.
pub const OTTLA_GROUP_CONFIGS_FEATURE: (&str, VersionRange) =
    ("ottla.group.keys", VersionRange { min: 0, max: 1 });

/// A pseudo-feature, like [`OTTLA_GROUP_CONFIGS_FEATURE`], that advertises that an Ottla broker has tiered
/// storage enabled.
pub const TIERING_FEATURE: (&str, VersionRange) =
    ("ottla.tiering", VersionRange { min: 0, max: 1 });

/// A pseudo-feature, like [`OTTLA_GROUP_CONFIGS_FEATURE`], that advertises that a broker has object storage
/// for snapshots and diskless topics.
pub const DISKLESS_FEATURE: (&str, VersionRange) =
    ("ottla.diskless", VersionRange { min: 0, max: 1 });

/// A pseudo-feature, like [`OTTLA_GROUP_CONFIGS_FEATURE`], that advertises that a controller-only
/// node has audit events for the brokers to collect.
pub const AUDIT_FEATURE: (&str, VersionRange) = ("ottla.audit", VersionRange { min: 0, max: 1 });

/// The name of a pseudo-feature, like [`OTTLA_GROUP_CONFIGS_FEATURE`], whose highest level is a
/// broker's explicit `ottla.audit.replication.factor`.
pub const AUDIT_REPLICAS_FEATURE: &str = "ottla.audit.replicas";

/// A pseudo-feature, like [`OTTLA_GROUP_CONFIGS_FEATURE`], that advertises that a node supports
/// cluster mirrors. Release 0.4.0 appends a control batch at a stop unless every node has level 2.
pub const MIRRORS_FEATURE: (&str, VersionRange) =
    ("ottla.mirrors", VersionRange { min: 0, max: 2 });

/// A pseudo-feature, like [`OTTLA_GROUP_CONFIGS_FEATURE`], that advertises that a node is configured
/// to write Iceberg tables.
pub const TABLES_FEATURE: (&str, VersionRange) = ("ottla.tables", VersionRange { min: 0, max: 1 });

/// The initial feature levels for a new cluster, in the order Kafka writes them.
pub const BOOTSTRAP_FEATURES: [(&str, i16); 6] = [
    (METADATA_VERSION, MetadataVersion::LATEST.0),
    (ELR_VERSION, 1),
    (GROUP_VERSION, 1),
    (SHARE_VERSION, 2),
    (STREAMS_VERSION, 1),
    (TRANSACTION_VERSION, 2),
];

/// A metadata.version level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MetadataVersion(pub i16);

/// The release and internal version of each level, starting at [`MetadataVersion::MIN`].
const NAMES: [&str; 27] = [
    "3.3-IV3", "3.4-IV0", "3.5-IV0", "3.5-IV1", "3.5-IV2", "3.6-IV0", "3.6-IV1", "3.6-IV2",
    "3.7-IV0", "3.7-IV1", "3.7-IV2", "3.7-IV3", "3.7-IV4", "3.8-IV0", "3.9-IV0", "4.0-IV0",
    "4.0-IV1", "4.0-IV2", "4.0-IV3", "4.1-IV0", "4.1-IV1", "4.2-IV0", "4.2-IV1", "4.3-IV0",
    "4.4-IV0", "4.4-IV1", "4.4-IV2",
];

/// The levels that introduced new metadata records or fields, according to Kafka's table.
const CHANGED_METADATA: [i16; 11] = [7, 8, 11, 13, 14, 15, 17, 23, 30, 32, 33];

impl MetadataVersion {
    /// The oldest supported level: 3.3-IV3, the first production-ready KRaft version.
    pub const MIN: Self = Self(7);
    /// Kafka 4.4's level.
    pub const LATEST: Self = Self(33);

    /// Returns the name of a supported level, such as `4.3-IV0`.
    #[must_use]
    pub fn name(self) -> Option<&'static str> {
        let at = usize::try_from(self.0.checked_sub(Self::MIN.0)?).ok()?;
        NAMES.get(at).copied()
    }

    /// Parses a level name such as `4.3-IV0`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        (Self::MIN.0..=Self::LATEST.0).map(Self).find(|level| level.name() == Some(name))
    }

    /// Returns true if records include the log directories of brokers and replicas (KIP-858).
    #[must_use]
    pub fn supports_directories(self) -> bool {
        self >= Self(17)
    }

    /// Returns true if controllers register themselves (KIP-919).
    #[must_use]
    pub fn registers_controllers(self) -> bool {
        self >= Self(15)
    }

    /// Returns true if records include eligible leader replicas (KIP-966).
    #[must_use]
    pub fn supports_elr(self) -> bool {
        self >= Self(23)
    }

    /// Returns true if brokers can cordon log directories (KIP-1066).
    #[must_use]
    pub fn cordons_directories(self) -> bool {
        self >= Self(30)
    }

    /// Returns true if controllers can be unregistered.
    #[must_use]
    pub fn unregisters_controllers(self) -> bool {
        self >= Self(33)
    }

    /// Returns true if a downgrade to `lower` could lose records or fields.
    #[must_use]
    pub fn loses_metadata_at(self, lower: Self) -> bool {
        CHANGED_METADATA.iter().any(|level| lower.0 < *level && *level <= self.0)
    }

    /// Returns true if batches can be grouped into metadata transactions (KIP-868).
    #[must_use]
    pub fn has_transactions(self) -> bool {
        self >= Self(13)
    }

    /// Returns the Fetch version that followers use at this level.
    #[must_use]
    pub const fn fetch_version(self) -> i16 {
        match self.0 {
            27.. => 18,
            21.. => 17,
            19.. => 16,
            10.. => 15,
            9.. => 14,
            _ => 13,
        }
    }

    /// Returns the highest ListOffsets version that followers use at this level.
    #[must_use]
    pub const fn list_offsets_version(self) -> i16 {
        match self.0 {
            29.. => 11,
            25.. => 10,
            21.. => 9,
            9.. => 8,
            _ => 7,
        }
    }

    /// Returns the version used to write a record at this level.
    #[must_use]
    pub fn record_version(self, record: &MetadataRecord) -> i16 {
        match record {
            MetadataRecord::RegisterBroker(_) if self.cordons_directories() => 4,
            MetadataRecord::RegisterBroker(_) if self.supports_directories() => 3,
            MetadataRecord::RegisterBroker(_) if self >= Self(8) => 2,
            MetadataRecord::RegisterBroker(_) => 1,
            MetadataRecord::BrokerRegistrationChange(_) if self.cordons_directories() => 3,
            MetadataRecord::BrokerRegistrationChange(_) if self.supports_directories() => 2,
            MetadataRecord::BrokerRegistrationChange(_) => 1,
            MetadataRecord::Partition(_) | MetadataRecord::PartitionChange(_) => {
                i16::from(self.supports_directories()) + i16::from(self.supports_elr())
            }
            _ => 0,
        }
    }
}

impl Default for MetadataVersion {
    /// Returns the latest level.
    fn default() -> Self {
        Self::LATEST
    }
}

impl fmt::Display for MetadataVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => formatter.write_str(name),
            None => write!(formatter, "{}", self.0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_levels_agree() {
        assert_eq!(MetadataVersion::LATEST.name(), Some("4.4-IV2"));
        assert_eq!(MetadataVersion::MIN.name(), Some("3.3-IV3"));
        for level in 7..=33 {
            let version = MetadataVersion(level);
            let name = version.name().expect("every level has a name");
            assert_eq!(MetadataVersion::from_name(name), Some(version));
        }
        for unknown in [i16::MIN, -1, 6, 34, i16::MAX] {
            assert_eq!(MetadataVersion(unknown).name(), None);
        }
        assert_eq!(MetadataVersion::from_name("4.3"), None);
    }

    #[test]
    fn record_versions_follow_the_level() {
        let partition = MetadataRecord::Partition(Default::default());
        let broker = MetadataRecord::RegisterBroker(Default::default());
        let change = MetadataRecord::BrokerRegistrationChange(Default::default());
        for (level, versions) in [
            (7, [0, 1, 1]),
            (8, [0, 2, 1]),
            (17, [1, 3, 2]),
            (23, [2, 3, 2]),
            (30, [2, 4, 3]),
            (33, [2, 4, 3]),
        ] {
            let version = MetadataVersion(level);
            let found = [&partition, &broker, &change].map(|record| version.record_version(record));
            assert_eq!(found, versions, "level {level}");
        }
    }
    #[test]
    fn downgrades_lose_metadata_only_across_levels_that_changed_it() {
        for (from, to, loses) in
            [(29, 26, false), (23, 22, true), (30, 29, true), (31, 30, false), (33, 31, true)]
        {
            let found = MetadataVersion(from).loses_metadata_at(MetadataVersion(to));
            assert_eq!(found, loses, "{from} to {to}");
        }
    }
}
