//! The check of a starting node that the store's images are of its own history.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::tiering::STORE_URL;
use ottla_object_store::{ObjectStore, StoreError};

use super::history::{Relation, relation};
use super::stored::{FOLDER, StoredImage};
use crate::quorum::QuorumHandle;

/// Time for a node of a cluster to read the metadata up to an image that the active controller has just written.
const CATCH_UP_TIME: Duration = Duration::from_secs(30);
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(20);

/// The state of the check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    Unchecked,
    /// The store has not answered so far, for this reason.
    Unanswered(String),
    Own,
    Foreign(ForeignStore),
}

/// A store that another cluster keeps its images in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ForeignStore {
    pub detail: String,
    pub hint: String,
    /// False for a node that has topics of its own: it serves them, without snapshots.
    pub stops_node: bool,
}

/// The node that checks.
pub(super) struct Claimant<'a> {
    pub cluster_id: &'a str,
    /// Its metadata at its start.
    pub first: &'a Arc<MetadataImage>,
    pub quorum: &'a QuorumHandle,
    pub is_by_itself: bool,
}

impl Claimant<'_> {
    /// One attempt: [`Ownership::Own`] or [`Ownership::Foreign`].
    pub(super) async fn check(&self, store: &dyn ObjectStore) -> Result<Ownership, StoreError> {
        let images = StoredImage::list(store).await?;
        if let Some(other) = images.iter().find(|image| image.cluster_id != self.cluster_id) {
            let (theirs, own) = (&other.cluster_id, self.cluster_id);
            return Ok(self.foreign(store, &format!("cluster {theirs}, and this is cluster {own}")));
        }
        for image in images.iter().rev() {
            let stored = match image.read(store).await? {
                Ok(stored) => stored,
                Err(reason) => {
                    let url = store.url(&image.key());
                    tracing::warn!(url, reason, "damaged image of the metadata in the store");
                    continue;
                }
            };
            return Ok(match self.relation_to(&stored).await {
                Relation::Own => Ownership::Own,
                Relation::Foreign => {
                    self.foreign(store, "a cluster with this node's cluster id and another history")
                }
                Relation::Successor => replaced(store),
            });
        }
        // Without a readable image only the offset tells.
        let next = self.quorum.image().provenance.offset + 1;
        Ok(match images.last() {
            Some(newest) if newest.id.offset > next => {
                self.foreign(store, "a cluster that is ahead of this one, in damaged images")
            }
            _ => Ownership::Own,
        })
    }

    async fn relation_to(&self, stored: &MetadataImage) -> Relation {
        let now = || relation(stored, self.first, &self.quorum.image());
        let is_behind = || self.quorum.image().provenance.offset < stored.provenance.offset;
        let caught_up = async {
            while !self.is_by_itself && now() == Relation::Foreign && is_behind() {
                tokio::time::sleep(CATCH_UP_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(CATCH_UP_TIME, caught_up).await;
        now()
    }

    fn foreign(&self, store: &dyn ObjectStore, owner: &str) -> Ownership {
        let url = root(store);
        Ownership::Foreign(ForeignStore {
            detail: format!("{url} has the metadata of {owner}"),
            hint: format!(
                "to bring that cluster back, empty this node's log directories and run `ottla storage restore --from \
                 {url}`; for a new cluster, set {STORE_URL} to an empty place"
            ),
            stops_node: self.first.topics.is_empty(),
        })
    }
}

fn replaced(store: &dyn ObjectStore) -> Ownership {
    Ownership::Foreign(ForeignStore {
        detail: format!("another cluster was restored from {} in this one's place", root(store)),
        hint: format!(
            "keep this node down: both clusters would delete each other's objects. If the restored cluster is given up, \
             delete {}",
            store.url(FOLDER)
        ),
        stops_node: true,
    })
}

fn root(store: &dyn ObjectStore) -> String {
    store.url("").trim_end_matches('/').to_owned()
}
