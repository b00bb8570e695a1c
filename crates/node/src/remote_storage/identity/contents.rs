//! Infers a bucket's owner from its objects when the cluster has not recorded the bucket's
//! identity.
//!
//! Topic IDs are random, so an image, snapshot or remote segment with the ID of a known topic must
//! belong to this cluster.

use ottla_metadata::MetadataImage;
use ottla_object_store::{StoreError, list_all};

use super::history::{Relation, relation};
use super::ownership::OwnershipChecker;
use crate::remote_storage::images::{SNAPSHOTS, SnapshotObject, StoredImage};
use crate::remote_storage::requests::with_request_timeout;
use crate::remote_storage::tiering::tiered_topics;

/// The cluster that wrote a bucket's objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum BucketOwner {
    /// No object identifies an owner.
    Unclaimed,
    Own,
    /// Another cluster, with a description for error messages.
    Foreign(String),
    /// A restored cluster that has replaced this one.
    Successor,
}

impl OwnershipChecker {
    pub(super) async fn owner(&self) -> Result<BucketOwner, StoreError> {
        let by_images = self.owner_by_images().await?;
        if let Some(contents) = by_images.clone().filter(|found| *found != BucketOwner::Unclaimed) {
            return Ok(contents);
        }
        let store = self.store.as_ref();
        let snapshots = list_all(store, SNAPSHOTS).await?;
        let now = self.quorum.image();
        let manifests: Vec<_> = snapshots
            .iter()
            .filter_map(|object| SnapshotObject::parse(&object.key))
            .filter(|object| object.manifest.is_some())
            .collect();
        let is_known = |object: &SnapshotObject| {
            [&self.first, &now].iter().any(|image| image.topics.by_id(object.topic_id).is_some())
        };
        if manifests.iter().any(is_known) || self.has_segments(&now).await? {
            return Ok(BucketOwner::Own);
        }
        // If the image has no topics, these are snapshots of deleted topics that have not been
        // swept yet.
        if manifests.is_empty() || by_images.is_some() {
            return Ok(BucketOwner::Unclaimed);
        }
        Ok(BucketOwner::Foreign("a cluster with other topics".to_owned()))
    }

    /// Infers the owner from the latest readable image. Returns `None` if there is no such image.
    async fn owner_by_images(&self) -> Result<Option<BucketOwner>, StoreError> {
        let store = self.store.as_ref();
        let images = StoredImage::list(store).await?;
        if let Some(other) = images.iter().find(|image| image.cluster_id != self.cluster_id) {
            return Ok(Some(BucketOwner::Foreign(self.other_cluster(&other.cluster_id))));
        }
        for image in images.iter().rev() {
            let stored = match image.read(store).await? {
                Ok(stored) => stored,
                Err(reason) => {
                    let url = store.url(&image.key());
                    tracing::warn!(
                        url,
                        reason = reason.to_string(),
                        "damaged metadata image in object storage"
                    );
                    continue;
                }
            };
            let compare = || relation(&stored, &self.first, &self.quorum.image());
            if compare() == Relation::Foreign {
                self.catch_up(stored.provenance.offset).await;
            }
            return Ok(Some(match compare() {
                Relation::Own => BucketOwner::Own,
                Relation::Unproven => BucketOwner::Unclaimed,
                Relation::Foreign => BucketOwner::Foreign(SAME_ID.to_owned()),
                Relation::Successor => BucketOwner::Successor,
            }));
        }
        // Without a readable image, only the offset can be compared.
        let next = self.quorum.image().provenance.offset + 1;
        let is_ahead = images.last().is_some_and(|newest| newest.id.offset > next);
        let owner = "a cluster whose metadata images are damaged and ahead of this cluster";
        Ok(is_ahead.then(|| BucketOwner::Foreign(owner.to_owned())))
    }

    async fn has_segments(&self, image: &MetadataImage) -> Result<bool, StoreError> {
        let store = self.store.as_ref();
        let directories: Vec<String> =
            tiered_topics(image).map(|topic| format!("{}-{}/", topic.name, topic.id)).collect();
        for directory in directories {
            if !with_request_timeout(store, &directory, store.list(&directory, None))
                .await?
                .is_empty()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Describes a separately formatted cluster with the same cluster ID.
pub(super) const SAME_ID: &str = "a cluster with this node's cluster id but a different history";
