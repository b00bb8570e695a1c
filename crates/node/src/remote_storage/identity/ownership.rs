//! A read-only check that the bucket belongs to this cluster.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::{OTTLA_REMOTE_STORAGE_REPLACE_ID, OTTLA_REMOTE_STORAGE_URL};
use ottla_object_store::{ObjectStore, StoreError};

use super::contents::{BucketOwner, SAME_ID};
use super::history::is_restored;
use super::object::{IDENTITY, Identity};
use super::recorded::RecordedIdentity;
use crate::quorum::QuorumHandle;
use crate::remote_storage::images::{IMAGES, StoredImage};
use crate::remote_storage::tiering::needs_bucket;

/// The value of that setting for a cluster with no recorded ID.
const NO_ID: &str = "none";

/// Time allowed for this node's metadata to catch up with an object that the active controller has
/// just written.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(20);

/// The state of the check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    /// The check has not finished, or the active controller has not created the identity yet.
    Pending,
    /// The bucket has not been reachable yet. Holds the error.
    Unreachable(String),
    /// The bucket may be used. Holds its identity, if any.
    Own(Option<Arc<Identity>>),
    Rejected(Rejection),
}

/// The reason a bucket must not be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rejection {
    pub detail: String,
    pub hint: String,
    /// True if the node has nothing to serve without the bucket, in which case even a running node
    /// stops.
    pub stops_node: bool,
}

/// The next step toward a confirmed identity. Only the active controller performs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    ChooseId,
    WriteObject(String),
    Confirm(String),
}

/// The node that performs the check.
pub(super) struct OwnershipChecker {
    pub store: Arc<dyn ObjectStore>,
    pub cluster_id: String,
    /// The node's metadata at startup.
    pub first: Arc<MetadataImage>,
    pub quorum: Arc<QuorumHandle>,
    pub is_standalone: bool,
    /// The value of `ottla.remote.storage.replace.id`.
    pub replaces: Option<String>,
}

impl OwnershipChecker {
    /// Compares the bucket with the metadata.
    pub(super) async fn check(
        &self,
        is_active: bool,
    ) -> Result<(Ownership, Option<Step>), StoreError> {
        // An ID is confirmed after its object is written, so a missing object is compared with
        // older metadata.
        let mut recorded = RecordedIdentity::from_image(&self.quorum.image());
        let found = Identity::read(self.store.as_ref()).await?.map(Arc::new);
        if let Some(found) = &found {
            if found.cluster_id != self.cluster_id {
                return Ok((self.foreign(&self.other_cluster(&found.cluster_id)), None));
            }
            // An ID is chosen before its object is written, so an existing object is compared with
            // newer metadata.
            if recorded.id() != Some(&found.id) {
                self.catch_up(found.metadata_offset).await;
                recorded = RecordedIdentity::from_image(&self.quorum.image());
            }
            if recorded.id() == Some(&found.id) {
                return self.check_matching(found, &recorded).await;
            }
        }
        let is_abandoned = self.replaces.as_deref() == Some(recorded.id().unwrap_or(NO_ID));
        if let RecordedIdentity::Confirmed(id) = &recorded
            && !is_abandoned
        {
            return Ok((self.mismatch(id, found.as_deref()), None));
        }
        let step = match (&found, &recorded) {
            (Some(found), _) => Step::Confirm(found.id.clone()),
            (None, RecordedIdentity::Creating(id)) => Step::WriteObject(id.clone()),
            (None, _) => Step::ChooseId,
        };
        let is_unrecorded = recorded == RecordedIdentity::Nothing;
        Ok(match self.owner().await? {
            BucketOwner::Own => (Ownership::Own(found), Some(step)),
            BucketOwner::Foreign(owner) => (self.foreign(&owner), None),
            BucketOwner::Successor => (self.superseded(), None),
            BucketOwner::Unclaimed if found.is_some() => (self.foreign(SAME_ID), None),
            BucketOwner::Unclaimed
                if is_unrecorded && needs_bucket(&self.first) && !is_abandoned =>
            {
                let detail = "has no objects of this cluster's tiered and diskless topics";
                (self.lost(detail, NO_ID), None)
            }
            // The active controller may be one that never creates an identity.
            BucketOwner::Unclaimed if is_unrecorded && !is_active => {
                (Ownership::Own(None), Some(step))
            }
            BucketOwner::Unclaimed => (Ownership::Pending, Some(step)),
        })
    }

    /// Checks a bucket whose ID matches. A restored cluster inherits the identity, so only its
    /// images distinguish it from the original cluster.
    async fn check_matching(
        &self,
        found: &Arc<Identity>,
        recorded: &RecordedIdentity,
    ) -> Result<(Ownership, Option<Step>), StoreError> {
        let images = StoredImage::list(self.store.as_ref()).await?;
        if images.last().is_some_and(|newest| is_restored(newest.id.offset, &self.quorum.image())) {
            return Ok((self.superseded(), None));
        }
        let step = matches!(recorded, RecordedIdentity::Creating(_))
            .then(|| Step::Confirm(found.id.clone()));
        Ok((Ownership::Own(Some(Arc::clone(found))), step))
    }

    /// Waits, with a timeout, until this node has read the metadata up to `offset`.
    pub(super) async fn catch_up(&self, offset: i64) {
        let caught_up = async {
            while !self.is_standalone && self.quorum.image().provenance.offset < offset {
                tokio::time::sleep(CATCH_UP_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, caught_up).await;
    }

    pub(super) fn other_cluster(&self, cluster_id: &str) -> String {
        format!("cluster {cluster_id}, but this is cluster {}", self.cluster_id)
    }

    fn foreign(&self, owner: &str) -> Ownership {
        let url = self.url();
        Ownership::Rejected(Rejection {
            detail: format!("{url} belongs to {owner}"),
            hint: format!(
                "to bring that cluster back, empty this node's log directories and run `ottla \
                 storage restore --from {url}`; otherwise set {OTTLA_REMOTE_STORAGE_URL} to this \
                 cluster's own bucket, or to an empty prefix for a new cluster"
            ),
            stops_node: self.first.topics.is_empty(),
        })
    }

    fn mismatch(&self, id: &str, found: Option<&Identity>) -> Ownership {
        let found = match found {
            Some(found) => format!("the id {}", found.id),
            None => format!("no {IDENTITY}"),
        };
        self.lost(&format!("has {found}, but this cluster's bucket has the id {id}"), id)
    }

    fn lost(&self, detail: &str, id: &str) -> Ownership {
        Ownership::Rejected(Rejection {
            detail: format!("{} {detail}", self.url()),
            hint: format!(
                "check {OTTLA_REMOTE_STORAGE_URL} and the endpoint, and that a directory is \
                 mounted; if the bucket is permanently lost, or was never written to, start all \
                 nodes with {OTTLA_REMOTE_STORAGE_REPLACE_ID}={id} to continue without the \
                 records that only the bucket had"
            ),
            stops_node: false,
        })
    }

    fn superseded(&self) -> Ownership {
        Ownership::Rejected(Rejection {
            detail: format!(
                "another cluster was restored from {} to replace this cluster",
                self.url()
            ),
            hint: format!(
                "keep this node down: the two clusters would delete each other's objects. If \
                 the restored cluster has been abandoned, delete {}",
                self.store.url(IMAGES)
            ),
            stops_node: true,
        })
    }

    fn url(&self) -> String {
        self.store.url("").trim_end_matches('/').to_owned()
    }
}
