//! The shard for a `__share_group_state` partition.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use ottla_metadata::MetadataImage;
use ottla_share_coordinator::{Config, Record, Request, ShareCoordinator};
use ottla_wire::codec::EncodeError;
use ottla_wire::records::{self, BatchHeader};
use parking_lot::Mutex;

use crate::metrics::ShareMetrics;
use crate::{BatchType, CoordinatorShard};

/// The shard type for share coordinators.
pub struct ShareShard {
    pub(super) config: Config,
    /// The metadata that newly loaded shards start with.
    pub(super) metadata: Mutex<Arc<MetadataImage>>,
    pub(super) metrics: ShareMetrics,
}

impl CoordinatorShard for ShareShard {
    type Machine = ShareCoordinator;

    const NAME: &'static str = "share";

    fn new_machine(&self) -> ShareCoordinator {
        ShareCoordinator::new(self.config, Arc::clone(&self.metadata.lock()))
    }

    fn decode(
        header: &BatchHeader,
        record: records::Record,
    ) -> Result<Option<Record>, Box<dyn Error + Send + Sync>> {
        match record.key {
            Some(key) if !header.attributes.is_control() => {
                Ok(Record::decode(&key, record.value.as_ref())?)
            }
            _ => Ok(None),
        }
    }

    fn encode(record: &Record) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        record.encode()
    }

    /// Kafka's share coordinator writes sequence 0 even though it is not an idempotent producer.
    const PLAIN: BatchType = BatchType::Plain { base_sequence: 0 };

    fn must_share_batch(first: &Record, second: &Record) -> bool {
        first.key == second.key
    }

    fn first_command() -> Option<Request> {
        Some(Request::ForgetMissingTopics)
    }
}
