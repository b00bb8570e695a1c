//! Lets services in the broker's process look up the cluster's topics without a connection.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_mirror::state::MirrorTopic;

use crate::quorum::QuorumHandle;

/// How often to check again for a missing topic.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// The topic names in a node's metadata.
#[derive(Clone)]
pub struct KnownTopics {
    quorum: Arc<QuorumHandle>,
}

impl KnownTopics {
    pub(crate) fn new(quorum: Arc<QuorumHandle>) -> Self {
        Self { quorum }
    }

    /// Returns the latest metadata, including topic configurations.
    #[must_use]
    pub fn image(&self) -> Arc<MetadataImage> {
        self.quorum.image()
    }

    /// Returns the first topic whose name has the given prefix and suffix.
    #[must_use]
    pub fn find(&self, start: &str, end: &str) -> Option<String> {
        let image = self.quorum.image();
        let mut names = image
            .topics
            .iter_from(start)
            .map(|topic| &*topic.name)
            .take_while(|name| name.starts_with(start));
        names.find(|name| name.ends_with(end)).map(str::to_owned)
    }

    /// Waits until a topic exists and is not mirrored.
    pub async fn wait_for(&self, name: &str) {
        let is_writable = |image: &MetadataImage| {
            image.topics.by_name(name).is_some() && MirrorTopic::writer(image, name).is_none()
        };
        while !is_writable(&self.quorum.image()) {
            tokio::time::sleep(LOOKUP_INTERVAL).await;
        }
    }
}
