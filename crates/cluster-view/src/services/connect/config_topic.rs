//! Finds the topics in which workers store their connectors, and the connectors that should run.
//! Performs no I/O.

use std::collections::BTreeSet;

use bytes::Buf as _;
use ottla_client::cluster::{MetadataImage, TopicMetadata};
use serde_json::Value;

/// Returns true if a topic looks like a config topic. Only the workers' files have the name, so
/// this goes by convention: `connect-configs` has a status topic named `connect-status`.
pub(crate) fn is_config_topic(image: &MetadataImage, topic: &TopicMetadata) -> bool {
    let Some((before, after)) = topic.name.rsplit_once("config") else { return false };
    let after = after.strip_prefix('s').unwrap_or(after);
    let has_status_topic = ["status", "statuses"]
        .iter()
        .any(|word| image.topic(&format!("{before}{word}{after}")).is_some());
    // MirrorMaker copies another cluster's topics under that cluster's alias.
    let is_copy = before
        .split_once('.')
        .is_some_and(|(alias, _)| image.topic(&mirror_maker_topic(alias)).is_some());
    topic.partitions.len() == 1 && has_status_topic && !is_copy
}

/// Returns the config topic of a dedicated MirrorMaker that copies from the cluster `source`.
pub(crate) fn mirror_maker_topic(source: &str) -> String {
    format!("{MIRROR_MAKER_PREFIX}{source}.internal")
}

pub(crate) const MIRROR_MAKER_PREFIX: &str = "mm2-configs.";

/// Returns the name that Ottla's workers append to their member metadata.
pub(crate) fn name_in_metadata(mut metadata: &[u8]) -> Option<String> {
    let version = metadata.try_get_i16().ok()?;
    let url_bytes = metadata.try_get_u16().ok()?;
    metadata = metadata.get(usize::from(url_bytes)..)?;
    let _config_offset = metadata.try_get_i64().ok()?;
    if version > 0 {
        let assignment_bytes = usize::try_from(metadata.try_get_i32().ok()?).ok()?;
        metadata = metadata.get(assignment_bytes..)?;
    }
    let name_bytes = metadata.try_get_u16().ok()?;
    String::from_utf8(metadata.get(..usize::from(name_bytes))?.to_vec()).ok()
}

/// The connectors in a config topic. Their settings, which can hold secrets, are not kept.
#[derive(Default)]
pub(crate) struct StoredConnectors {
    names: BTreeSet<String>,
    /// The connectors that a user has paused or stopped.
    halted: BTreeSet<String>,
}

impl StoredConnectors {
    /// Applies the topic's next record. A tombstone's value is `Null`.
    pub(crate) fn apply(&mut self, key: &str, value: &Value) {
        if let Some(name) = key.strip_prefix("connector-") {
            if value["properties"].is_object() {
                self.names.insert(name.to_owned());
            } else if self.names.remove(name) {
                self.halted.remove(name);
            }
        } else if let Some(name) = key.strip_prefix("target-state-") {
            // A stopped connector also has this state, for workers before Kafka 3.5.
            if value["state"] == super::PAUSED {
                self.halted.insert(name.to_owned());
            } else {
                self.halted.remove(name);
            }
        }
    }

    /// Returns the names of the connectors that should be running.
    pub(crate) fn started(&self) -> Vec<String> {
        self.names.difference(&self.halted).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paused_stopped_and_deleted_connectors_need_no_worker() {
        let mut stored = StoredConnectors::default();
        let stopped = json!({"state": "PAUSED", "state.v2": "STOPPED"});
        stored.apply("target-state-stopped", &stopped);
        for name in ["running", "stopped", "resumed", "deleted"] {
            stored.apply(&format!("connector-{name}"), &json!({"properties": {}}));
        }
        stored.apply("target-state-resumed", &json!({"state": "PAUSED"}));
        stored.apply("target-state-resumed", &json!({"state": "STARTED"}));
        stored.apply("connector-deleted", &Value::Null);
        stored.apply("connector-of-an-application", &json!({"voltage": 230}));
        assert_eq!(stored.started(), ["resumed", "running"]);
    }

    #[test]
    fn only_ottlas_workers_name_their_config_topic() {
        let apache = b"\0\x02\0\x01u\0\0\0\0\0\0\0\x07\0\0\0\x02ab";
        assert_eq!(name_in_metadata(apache), None);
        let ottla = [&apache[..], b"\0\x07configs"].concat();
        assert_eq!(name_in_metadata(&ottla).as_deref(), Some("configs"));
        assert!((0..ottla.len()).all(|end| name_in_metadata(&ottla[..end]).is_none()));
    }
}
