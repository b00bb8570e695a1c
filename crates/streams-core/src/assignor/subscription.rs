//! The subscription user data, in which a member reports its local state to the group leader.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};

use super::codec::{Encoder, as_text, corrupted, versions};
use super::version::{self, LATEST_VERSION};
use super::{ProcessId, error_code};
use crate::error::Result;
use crate::task::TaskId;

/// Sentinel offset sum for a running active task, which is fully caught up.
pub const RUNNING: i64 = -2;

/// Sentinel offset sum for a task that has local state with unknown offsets.
pub const UNKNOWN_OFFSET_SUM: i64 = -3;

/// A null string, for the topology name left over from Kafka's abandoned named topologies feature.
const ABSENT: [u8; 2] = [0xff; 2];

/// The user data in a member's subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionInfo {
    /// Encoding version.
    pub version: i32,
    /// Highest version that the member supports.
    pub latest_supported_version: i32,
    /// The thread's process ID; [`ProcessId::default`] if the version is newer than ours.
    pub process_id: ProcessId,
    /// `application.server`, as `host:port`.
    pub user_endpoint: Option<String>,
    /// Sum of the changelog offsets for each task that the member has state for, or [`RUNNING`] for
    /// its active tasks.
    pub task_offset_sums: BTreeMap<TaskId, i64>,
    /// Changes on each rejoin, because rejoining with identical user data does not trigger a
    /// rebalance.
    pub unique_field: u8,
    /// One of [`error_code`].
    pub error_code: i32,
    /// `client.tag.*`, without the prefix.
    pub client_tags: BTreeMap<String, String>,
}

impl SubscriptionInfo {
    /// Creates the subscription for a thread with no local state.
    pub fn new(process_id: ProcessId) -> Self {
        Self {
            version: LATEST_VERSION,
            latest_supported_version: LATEST_VERSION,
            process_id,
            user_endpoint: None,
            task_offset_sums: BTreeMap::new(),
            unique_field: 0,
            error_code: error_code::NONE,
            client_tags: BTreeMap::new(),
        }
    }

    /// Encodes the subscription in the Kafka Streams format.
    pub fn encode(&self) -> Bytes {
        let mut encoder = Encoder::default();
        encoder.int(self.version);
        encoder.int(self.latest_supported_version);
        encoder.0.put_slice(&self.process_id.0);
        encoder.bytes(self.user_endpoint.as_deref().unwrap_or_default().as_bytes());
        encoder.count(self.task_offset_sums.len());
        for (task, sum) in &self.task_offset_sums {
            encoder.task(*task);
            encoder.0.put_i64(*sum);
            encoder.0.put_slice(&ABSENT);
        }
        encoder.0.put_u8(self.unique_field);
        encoder.int(self.error_code);
        encoder.count(self.client_tags.len());
        for (key, value) in &self.client_tags {
            encoder.bytes(key.as_bytes());
            encoder.bytes(value.as_bytes());
        }
        encoder.0.freeze()
    }

    /// Decodes a subscription. For a newer version, only the version fields are read. Fails on
    /// corrupt data or an older version.
    pub fn decode(bytes: &Bytes) -> Result<Self> {
        let (version, latest_supported_version, mut decoder) = versions(bytes)?;
        let mut info =
            Self { version, latest_supported_version, ..Self::new(ProcessId::default()) };
        if version > LATEST_VERSION {
            return Ok(info);
        }
        version::check(version)?;
        info.process_id = ProcessId(decoder.uuid()?);
        info.user_endpoint = Some(as_text(decoder.bytes()?)?).filter(|text| !text.is_empty());
        let sums = decoder.list(|decoder| {
            let entry = (decoder.task()?, decoder.long()?);
            if decoder.take(ABSENT.len())? == ABSENT { Ok(entry) } else { Err(corrupted()) }
        })?;
        info.task_offset_sums = sums.into_iter().collect();
        info.unique_field = decoder.byte()?;
        info.error_code = decoder.int()?;
        let tags =
            decoder.list(|decoder| Ok((as_text(decoder.bytes()?)?, as_text(decoder.bytes()?)?)))?;
        info.client_tags = tags.into_iter().collect();
        Ok(info)
    }
}
