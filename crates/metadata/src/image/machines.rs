//! Which brokers share a machine, and would therefore lose their page caches together.
//!
//! A broker registers a pseudo-feature whose name contains the boot ID of its kernel. Containers on
//! one host have the same boot ID.

use ottla_ids::NodeId;

use super::{BrokerImage, MetadataImage, VersionRange};

const FEATURE_PREFIX: &str = "ottla.machine.";

/// Returns the pseudo-feature of a broker on this machine. See
/// [`OTTLA_GROUP_CONFIGS_FEATURE`](crate::version::OTTLA_GROUP_CONFIGS_FEATURE).
#[must_use]
pub fn machine_feature(machine_id: &str) -> (String, VersionRange) {
    (format!("{FEATURE_PREFIX}{machine_id}"), VersionRange { min: 0, max: 1 })
}

impl BrokerImage {
    fn machine(&self) -> Option<&str> {
        self.features.keys().find_map(|name| name.strip_prefix(FEATURE_PREFIX))
    }
}

impl MetadataImage {
    /// Returns true if all of `brokers` are known to run on one machine.
    pub fn share_one_machine(&self, brokers: &[NodeId]) -> bool {
        let machine = |id: &NodeId| self.broker(*id)?.machine();
        let first = brokers.first().and_then(machine);
        first.is_some() && brokers.iter().all(|id| machine(id) == first)
    }

    /// Returns true if one of `others` is known to run on another machine than `broker`. A broker
    /// that is not Ottla's always counts, and an Ottla broker that names no machine never does.
    pub fn has_other_machine(&self, broker: NodeId, others: impl Iterator<Item = NodeId>) -> bool {
        let own = self.broker(broker).and_then(|own| own.machine());
        let mut others = others.filter(|id| *id != broker).filter_map(|id| self.broker(id));
        others.any(|other| {
            !other.supports_ottla_group_configs()
                || own.zip(other.machine()).is_some_and(|(own, other)| own != other)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_wire::messages::RegisterBrokerRecord;

    use super::*;
    use crate::version::OTTLA_GROUP_CONFIGS_FEATURE;

    #[test]
    fn only_a_known_other_machine_or_another_product_counts() {
        let mut image = MetadataImage::empty();
        let brokers =
            [(1, true, Some("a")), (2, true, Some("a")), (3, true, Some("b")), (4, true, None)];
        for (id, is_ottla, machine) in brokers.into_iter().chain([(5, false, None)]) {
            let record = RegisterBrokerRecord { broker_id: id, ..Default::default() };
            let mut broker = BrokerImage::from_record(&record);
            let (name, range) = OTTLA_GROUP_CONFIGS_FEATURE;
            broker.features.extend(is_ottla.then(|| (name.to_owned(), range)));
            broker.features.extend(machine.map(machine_feature));
            image.brokers.insert(NodeId(id), Arc::new(broker));
        }
        let spans = |own, others: &[i32]| {
            image.has_other_machine(NodeId(own), others.iter().copied().map(NodeId))
        };
        assert!(spans(1, &[1, 2, 3]) && spans(3, &[1]) && spans(1, &[5]) && spans(4, &[5]));
        assert!(!spans(1, &[1]) && !spans(1, &[1, 2]) && !spans(1, &[4, 9]) && !spans(4, &[1]));
    }
}
