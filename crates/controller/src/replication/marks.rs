//! The stored state of automatic replication.
//!
//! The state is in configuration records of broker -3. No broker has this ID, so Apache Kafka
//! ignores the records, and clients can neither describe nor change them. **These
//! names are a stored format.**
//!
//! | Key | Value |
//! |---|---|
//! | `ottla.automatic` | `true` if Ottla formed the cluster, or an operator has turned the feature on |
//! | `ottla.formed` | See [`MetadataImage::was_formed_by_ottla`] |
//! | `ottla.chosen.min.isr` | `true` once an operator has set the cluster-wide `min.insync.replicas` |
//! | `ottla.topic.TOPIC_ID` | A list of `replicas` and `min.isr`: the [`Mark`] |

use ottla_metadata::config::list_items;
use ottla_metadata::{ConfigResource, MetadataImage};
use ottla_wire::Uuid;
use ottla_wire::messages::MetadataRecord;

use crate::configs::config_record;

const TOPIC_PREFIX: &str = "ottla.topic.";
const REPLICAS: &str = "replicas";
const MIN_ISR: &str = "min.isr";

/// A fact about the whole cluster.
#[derive(Clone, Copy)]
pub(super) enum Flag {
    Automatic,
    /// Eligible leader replicas need a cluster-wide value, so the value 1 does not show that anyone
    /// has chosen it.
    ChosenMinIsr,
}

/// The values of a topic that nobody has chosen, and that the controller therefore maintains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    pub replicas: bool,
    pub min_isr: bool,
}

impl Flag {
    pub fn is_set(self, image: &MetadataImage) -> bool {
        value(image, self.key()).is_some()
    }

    pub fn record(self) -> MetadataRecord {
        config_record(&ConfigResource::replication(), self.key(), Some("true".to_owned()))
    }

    fn key(self) -> &'static str {
        match self {
            Self::Automatic => "ottla.automatic",
            Self::ChosenMinIsr => "ottla.chosen.min.isr",
        }
    }
}

impl Mark {
    /// Returns a topic's mark, which is empty if none is stored.
    pub fn stored(image: &MetadataImage, topic_id: Uuid) -> Self {
        value(image, &Self::key(topic_id)).map(Self::parse).unwrap_or_default()
    }

    /// Iterates over the stored marks. Other controllers leave those of deleted topics behind.
    pub fn all(image: &MetadataImage) -> impl Iterator<Item = (Uuid, Self)> {
        let values = image.configs.get(&ConfigResource::replication()).into_iter();
        values.flat_map(|values| values.iter()).filter_map(|(key, value)| {
            Some((key.strip_prefix(TOPIC_PREFIX)?.parse().ok()?, Self::parse(value)))
        })
    }

    /// Returns the record that stores this mark, unless it is stored already.
    pub fn change(self, image: &MetadataImage, topic_id: Uuid) -> Option<MetadataRecord> {
        (self != Self::stored(image, topic_id)).then(|| self.record(topic_id))
    }

    /// Returns the record that stores this mark, or that deletes the key if the mark is empty.
    pub fn record(self, topic_id: Uuid) -> MetadataRecord {
        let items = [self.replicas.then_some(REPLICAS), self.min_isr.then_some(MIN_ISR)];
        let items: Vec<_> = items.into_iter().flatten().collect();
        let value = (!items.is_empty()).then(|| items.join(","));
        config_record(&ConfigResource::replication(), &Self::key(topic_id), value)
    }

    pub fn key(topic_id: Uuid) -> String {
        format!("{TOPIC_PREFIX}{topic_id}")
    }

    fn parse(value: &str) -> Self {
        let has = |name| list_items(value).any(|item| item == name);
        Self { replicas: has(REPLICAS), min_isr: has(MIN_ISR) }
    }
}

fn value<'a>(image: &'a MetadataImage, key: &str) -> Option<&'a str> {
    image.configs.get(&ConfigResource::replication())?.get(key).map(String::as_str)
}
