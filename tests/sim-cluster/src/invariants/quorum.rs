//! Election safety, log matching and leader completeness for the metadata log.
//!
//! Copies of the log are compared through the images that they produce, which also covers nodes
//! that loaded a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::MetadataImage;

use super::require;
use crate::Violation;

#[derive(Default)]
pub(super) struct QuorumHistory {
    leaders: BTreeMap<LeaderEpoch, NodeId>,
    /// Committed images, by the offset of their last record.
    images: BTreeMap<i64, Arc<MetadataImage>>,
}

impl QuorumHistory {
    /// Returns the latest metadata that any node has known to be committed.
    pub fn newest(&self) -> Option<&Arc<MetadataImage>> {
        self.images.values().next_back()
    }

    /// Records a node's committed image.
    pub fn check_image(
        &mut self,
        node: NodeId,
        image: &Arc<MetadataImage>,
    ) -> Result<(), Violation> {
        let offset = image.provenance.offset;
        // An empty log has an epoch only if the node was formatted as an initial voter.
        if offset < 0 {
            return Ok(());
        }
        let epoch = image.provenance.epoch;
        let before = self.images.range(..=offset).next_back().map(|(_, known)| known.provenance);
        let after = self.images.range(offset..).next().map(|(_, known)| known.provenance);
        require!(
            before.is_none_or(|known| known.epoch <= epoch)
                && after.is_none_or(|known| known.epoch >= epoch),
            "metadata log matching",
            "node {node} committed offset {offset} in epoch {epoch}, between {before:?} and {after:?}"
        );

        let Some(known) = self.images.get(&offset) else {
            self.images.insert(offset, Arc::clone(image));
            return image.check_consistency().map_err(|error| {
                Violation::new("metadata consistency", format!("at offset {offset}: {error}"))
            });
        };
        require!(
            have_same_contents(known, image),
            "metadata log matching",
            "node {node} has different metadata at offset {offset}; (expected, found) = {:?}",
            known.records().zip(image.records()).find(|(expected, found)| expected != found)
        );
        Ok(())
    }

    /// Records that a node acts as the active controller, with `image` as its committed metadata.
    pub fn check_leader(
        &mut self,
        node: NodeId,
        epoch: LeaderEpoch,
        image: &MetadataImage,
    ) -> Result<(), Violation> {
        let leader = *self.leaders.entry(epoch).or_insert(node);
        require!(
            leader == node,
            "quorum election safety",
            "nodes {leader} and {node} both led epoch {epoch}"
        );
        // A deposed leader may lack the records of its own epoch that a successor committed.
        if let Some((offset, later)) = self.images.range(image.provenance.offset + 1..).next() {
            require!(
                later.provenance.epoch >= epoch || have_same_contents(later, image),
                "quorum leader completeness",
                "node {node} leads epoch {epoch} without the committed offset {offset}"
            );
        }
        Ok(())
    }
}

/// Compares the metadata but not the offsets, which also advance in an idle cluster.
pub(super) fn have_same_contents(left: &MetadataImage, right: &MetadataImage) -> bool {
    left == right || left.records().eq(right.records())
}
