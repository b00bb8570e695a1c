//! Whether Ottla formed the cluster, which decides the defaults that differ from Apache Kafka's.
//!
//! The first active controller stores `ottla.formed=true` beside the marks of automatic replication
//! (ADR 15), where Apache Kafka ignores it. **The name is a stored format.**
//! Unlike those marks, it is written whatever the settings are, and never for an existing cluster.

use ottla_wire::messages::{ConfigRecord, MetadataRecord};

use super::{ConfigResource, MetadataImage};

const FORMED: &str = "ottla.formed";

impl MetadataImage {
    /// Returns the record with which a controller marks the cluster that it forms.
    #[must_use]
    pub fn formation_record() -> MetadataRecord {
        let ConfigResource { kind, name } = ConfigResource::replication();
        MetadataRecord::Config(ConfigRecord {
            resource_type: kind.code(),
            resource_name: name,
            name: FORMED.to_owned(),
            value: Some("true".to_owned()),
            ..ConfigRecord::default()
        })
    }

    /// Returns false if Apache Kafka or a release before 0.5.0 formed the cluster.
    #[must_use]
    pub fn was_formed_by_ottla(&self) -> bool {
        let marks = self.configs.get(&ConfigResource::replication());
        marks.is_some_and(|marks| marks.contains_key(FORMED))
    }
}
