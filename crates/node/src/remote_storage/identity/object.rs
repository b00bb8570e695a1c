//! The `identity.json` object. It holds no secrets and is never replaced.

use bytes::Bytes;
use ottla_object_store::{ObjectStore, StoreError};
use serde_json::{Value, json};

use crate::remote_storage::requests::with_request_timeout;

pub(crate) const IDENTITY: &str = "identity.json";

const VERSION: i64 = 1;

/// A bucket's identity. A copy of the bucket has the same identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub id: String,
    pub cluster_id: String,
    /// A metadata log offset by which the cluster had recorded the ID.
    pub metadata_offset: i64,
}

impl Identity {
    /// Reads the identity, or returns `None` if the bucket has none. A corrupt object is an error.
    pub(crate) async fn read(store: &dyn ObjectStore) -> Result<Option<Self>, StoreError> {
        let bytes = match with_request_timeout(store, IDENTITY, store.get(IDENTITY)).await {
            Err(StoreError::NotFound { .. }) => return Ok(None),
            read => read?,
        };
        Self::decode(&bytes).map(Some).ok_or_else(|| StoreError::Rejected {
            url: store.url(IDENTITY),
            detail: "the object is damaged, or was written by a later release".to_owned(),
        })
    }

    /// Writes the identity unless the bucket already has one. Read it back to find out which
    /// identity the bucket ended up with.
    pub(super) async fn create(&self, store: &dyn ObjectStore) -> Result<(), StoreError> {
        match with_request_timeout(store, IDENTITY, store.put_if_absent(IDENTITY, self.encode()))
            .await
        {
            Err(StoreError::AlreadyExists { .. }) => Ok(()),
            written => written,
        }
    }

    fn encode(&self) -> Bytes {
        let object = json!({
            "version": VERSION,
            "id": self.id,
            "cluster_id": self.cluster_id,
            "metadata_offset": self.metadata_offset,
        });
        format!("{object}\n").into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let object: Value = serde_json::from_slice(bytes).ok()?;
        if object["version"] != VERSION {
            return None;
        }
        Some(Self {
            id: object["id"].as_str()?.to_owned(),
            cluster_id: object["cluster_id"].as_str()?.to_owned(),
            metadata_offset: object["metadata_offset"].as_i64()?,
        })
    }
}
