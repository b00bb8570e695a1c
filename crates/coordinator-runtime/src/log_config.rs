//! Settings for reading and writing the coordinators' logs.

use std::time::Duration;

use ottla_metadata::config::{BrokerSetting, BrokerValues, broker};
use ottla_wire::records::{Compression, CompressionType};

/// How coordinators read and write their log.
#[derive(Clone, Copy, Debug)]
pub struct CoordinatorLogConfig {
    /// The compression for batches that coordinators write.
    pub compression: Compression,
    /// Bytes read at a time while loading. A larger batch is still read in full.
    pub load_bytes: usize,
    /// Maximum wait for a commit, or `None` for no limit.
    pub commit_timeout: Option<Duration>,
    pub linger: Linger,
}

/// How long records wait to be batched with later records. Transactional records never wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Linger {
    /// Until all currently queued requests have been processed.
    Adaptive,
    Fixed(Duration),
}

impl CoordinatorLogConfig {
    /// Reads the group coordinator's settings: `offsets.topic.compression.codec`,
    /// `offsets.load.buffer.size`, `offsets.commit.timeout.ms` and
    /// `group.coordinator.append.linger.ms`.
    #[must_use]
    pub fn for_groups(values: &BrokerValues) -> Self {
        Self {
            compression: compression(values, broker::OFFSETS_TOPIC_COMPRESSION_CODEC),
            load_bytes: values.size(broker::OFFSETS_LOAD_BUFFER_SIZE),
            commit_timeout: values.duration(broker::OFFSETS_COMMIT_TIMEOUT_MS),
            linger: linger(values, broker::GROUP_COORDINATOR_APPEND_LINGER_MS),
        }
    }

    /// Reads the share coordinator's settings: `share.coordinator.state.topic.compression.codec`,
    /// `share.coordinator.load.buffer.size`, `share.coordinator.write.timeout.ms` and
    /// `share.coordinator.append.linger.ms`.
    #[must_use]
    pub fn for_shares(values: &BrokerValues) -> Self {
        Self {
            compression: compression(
                values,
                broker::SHARE_COORDINATOR_STATE_TOPIC_COMPRESSION_CODEC,
            ),
            load_bytes: values.size(broker::SHARE_COORDINATOR_LOAD_BUFFER_SIZE),
            commit_timeout: values.duration(broker::SHARE_COORDINATOR_WRITE_TIMEOUT_MS),
            linger: linger(values, broker::SHARE_COORDINATOR_APPEND_LINGER_MS),
        }
    }

    /// Reads the transaction coordinator's settings: `transaction.state.log.load.buffer.size` and
    /// `request.timeout.ms`.
    #[must_use]
    pub fn for_transactions(values: &BrokerValues) -> Self {
        Self {
            compression: Compression::NONE,
            load_bytes: values.size(broker::TRANSACTION_STATE_LOG_LOAD_BUFFER_SIZE),
            commit_timeout: values.duration(broker::REQUEST_TIMEOUT_MS),
            linger: Linger::Fixed(Duration::ZERO),
        }
    }
}

fn compression(values: &BrokerValues, setting: BrokerSetting<i64>) -> Compression {
    Compression::new(match values.long(setting) {
        1 => CompressionType::Gzip,
        2 => CompressionType::Snappy,
        3 => CompressionType::Lz4,
        4 => CompressionType::Zstd,
        _ => CompressionType::None,
    })
}

/// A negative value means adaptive.
fn linger(values: &BrokerValues, setting: BrokerSetting<i64>) -> Linger {
    values.duration(setting).map_or(Linger::Adaptive, Linger::Fixed)
}
