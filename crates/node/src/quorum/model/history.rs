//! Checks that all nodes have the same committed metadata at each offset.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_wire::records::crc32c;

#[derive(Default)]
pub struct History {
    /// Metadata digests, keyed by the offset of the last record.
    digests: BTreeMap<i64, u32>,
    /// The last offset of each node.
    last_offsets: BTreeMap<NodeId, i64>,
}

impl History {
    /// Records a node's metadata and compares it with the other nodes' metadata.
    pub fn record(&mut self, node: NodeId, image: &MetadataImage) {
        let offset = image.provenance.offset;
        if self.last_offsets.insert(node, offset) == Some(offset) {
            return;
        }
        let records = image.to_records();
        let text = format!("{records:?}");
        let digest = crc32c(text.as_bytes());
        let known = *self.digests.entry(offset).or_insert(digest);
        assert_eq!(known, digest, "node {node} has different metadata at offset {offset}: {text}");
    }
}
