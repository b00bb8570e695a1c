//! The topics of the cluster, for the services beside the broker in this process: they need no connection to see them.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;

use crate::quorum::QuorumHandle;

/// Interval at which a missing topic is looked up again.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

/// Names of topics in the metadata of a node.
#[derive(Clone)]
pub struct KnownTopics {
    quorum: Arc<QuorumHandle>,
}

impl KnownTopics {
    pub(crate) fn new(quorum: Arc<QuorumHandle>) -> Self {
        Self { quorum }
    }

    /// The newest metadata, with the topics' settings.
    #[must_use]
    pub fn image(&self) -> Arc<MetadataImage> {
        self.quorum.image()
    }

    /// The first topic whose name has this beginning and this end.
    #[must_use]
    pub fn find(&self, start: &str, end: &str) -> Option<String> {
        let image = self.quorum.image();
        let names = image.topics.from_name(start).map(|topic| &*topic.name);
        let mut names = names.take_while(|name| name.starts_with(start));
        names.find(|name| name.ends_with(end)).map(str::to_owned)
    }

    /// Waits until a topic exists.
    pub async fn created(&self, name: &str) {
        while self.quorum.image().topics.by_name(name).is_none() {
            tokio::time::sleep(LOOKUP_INTERVAL).await;
        }
    }
}
