//! Determines how a stored image relates to the metadata of a node with the same cluster ID.
//! Performs no I/O.
//!
//! Operators choose cluster IDs and sometimes reuse them. Topic IDs and broker incarnation IDs are
//! random, so two images that share such an ID have a common history.

use ottla_metadata::MetadataImage;

use crate::remote_storage::images::RESTORE_GAP;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// The image belongs to this node's cluster.
    Own,
    /// The image has no topics and is not ahead, so it may belong to this cluster. Only topic IDs
    /// survive broker restarts.
    Unproven,
    /// The image belongs to a separately formatted cluster.
    Foreign,
    /// The image belongs to a restored cluster that has replaced this one.
    Successor,
}

/// Compares `stored` with the node's metadata at startup (`first`) and its current metadata
/// (`now`).
pub(super) fn relation(
    stored: &MetadataImage,
    first: &MetadataImage,
    now: &MetadataImage,
) -> Relation {
    if shares_ids(stored, first) || shares_ids(stored, now) {
        if is_restored(stored.provenance.offset, now) { Relation::Successor } else { Relation::Own }
    } else if stored.topics.is_empty() && stored.provenance.offset <= now.provenance.offset {
        Relation::Unproven
    } else {
        Relation::Foreign
    }
}

/// Returns true if an image with the same history at `offset` is so far ahead of `own` that only a
/// restore explains it.
pub(super) fn is_restored(offset: i64, own: &MetadataImage) -> bool {
    offset - own.provenance.offset >= RESTORE_GAP / 2
}

fn shares_ids(stored: &MetadataImage, own: &MetadataImage) -> bool {
    let has_topic = stored.topics.iter().any(|topic| own.topics.by_id(topic.id).is_some());
    let has_broker = stored.brokers.values().any(|broker| {
        own.broker(broker.id).is_some_and(|own| own.incarnation_id == broker.incarnation_id)
    });
    has_topic || has_broker
}

#[cfg(test)]
mod tests {
    use ottla_metadata::{Provenance, Replayer};
    use ottla_wire::Uuid;
    use ottla_wire::messages::{MetadataRecord, RegisterBrokerRecord, TopicRecord};

    use super::*;

    fn image(offset: i64, incarnation: u8, topic: Option<u8>) -> MetadataImage {
        let incarnation_id = Uuid::from_bytes([incarnation; 16]);
        let broker = RegisterBrokerRecord { incarnation_id, ..Default::default() };
        let topic = topic.map(|id| TopicRecord {
            name: "orders".to_owned(),
            topic_id: Uuid::from_bytes([id; 16]),
            ..Default::default()
        });
        let mut records = vec![MetadataRecord::RegisterBroker(broker)];
        records.extend(topic.map(MetadataRecord::Topic));
        let mut replayer = Replayer::default();
        replayer
            .load_snapshot(&records, Provenance { offset, ..Provenance::EMPTY })
            .expect("valid");
        replayer.image().clone()
    }

    #[test]
    fn image_ownership_depends_on_ids_and_not_offsets() {
        let stored = image(50, 1, Some(1));
        let empty = image(50, 1, None);
        let restored = image(50 + RESTORE_GAP, 2, Some(1));
        for (label, stored, own, expected) in [
            ("restarted", &stored, image(90, 2, Some(1)), Relation::Own),
            ("topics deleted", &stored, image(90, 1, None), Relation::Own),
            ("a follower that lags", &stored, image(40, 1, None), Relation::Own),
            ("formatted anew", &stored, image(5, 2, None), Relation::Foreign),
            ("formatted anew, and ahead", &stored, image(90, 2, Some(2)), Relation::Foreign),
            ("never had topics", &empty, image(90, 2, None), Relation::Unproven),
            ("users alone are kept, too", &empty, image(5, 2, None), Relation::Foreign),
            ("the lost cluster returns", &restored, image(90, 1, Some(1)), Relation::Successor),
            ("the restored one starts", &stored, restored.clone(), Relation::Own),
        ] {
            assert_eq!(relation(stored, &own, &own), expected, "{label}");
        }
    }
}
