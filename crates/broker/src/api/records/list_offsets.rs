//! ListOffsets, versions 1 to 11.
//!
//! Only the leader serves clients. Timestamp −1 selects the end of the readable records, and −2 the
//! log start offset.
//!
//! - v2: isolation level
//! - v4: leader epoch
//! - v5: `OFFSET_NOT_AVAILABLE`
//! - v7: −3, the record with the largest timestamp
//! - v8: −4, the local log start offset
//! - v9: −5, the last tiered offset
//! - v10: timeout
//! - v11: −6, the earliest offset that is pending upload
//!
//! A client that requests [`Rates`] receives them with each offset.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_ids::LeaderEpoch;
use ottla_log::Isolation;
use ottla_replicas::{OffsetQuery, timestamp};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::additions::{Addition as _, Rates};
use ottla_wire::messages::list_offsets_request::ListOffsetsPartition;
use ottla_wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use ottla_wire::messages::{ListOffsetsRequest, ListOffsetsResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

/// The replica ID that identifies a consumer.
const CONSUMER_REPLICA_ID: i32 = -1;
/// The replica ID that identifies a debugging tool, which may query any replica.
const DEBUGGING_REPLICA_ID: i32 = -2;

/// The parameters shared by all partitions in the request.
struct LookupParams {
    version: i16,
    isolation: Option<Isolation>,
    only_from_leader: bool,
    includes_rates: bool,
    /// The request's timeout for remote storage lookups.
    timeout: Option<Duration>,
}

/// Looks up offsets by timestamp.
pub(crate) async fn list_offsets(
    broker: &Broker,
    context: &RequestContext,
    request: ListOffsetsRequest,
) -> ListOffsetsResponse {
    let isolation = match request.isolation_level {
        0 => Some(Isolation::HighWatermark),
        1 => Some(Isolation::TransactionCommitted),
        _ => None,
    };
    let params = isolation.map(|isolation| LookupParams {
        version: context.version,
        isolation: (request.replica_id == CONSUMER_REPLICA_ID).then_some(isolation),
        only_from_leader: request.replica_id != DEBUGGING_REPLICA_ID,
        includes_rates: Rates::is_asked_for(&request.unknown_tagged_fields),
        timeout: (request.timeout_ms > 0)
            .then(|| Duration::from_millis(request.timeout_ms.unsigned_abs().into())),
    });
    let mut occurrences: HashMap<(&str, i32), usize> = HashMap::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            *occurrences.entry((&topic.name, partition.partition_index)).or_default() += 1;
        }
    }
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut searches = Vec::new();
    // Brokers ask for the lag metrics, and may already fetch every topic.
    let is_from_broker = context.is_from_broker(broker);
    for topic in &request.topics {
        let may_describe = is_from_broker
            || context.is_allowed(broker, Operation::Describe, ResourceType::Topic, &topic.name);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let index = partition.partition_index;
            let params = match (&params, occurrences.get_mut(&(topic.name.as_str(), index))) {
                _ if !may_describe => Err(ErrorCode::TopicAuthorizationFailed),
                (None, _) => Err(ErrorCode::UnknownServerError),
                // A duplicate partition gets only one result.
                (Some(_), Some(0) | None) => continue,
                (Some(_), Some(count)) if *count > 1 => {
                    *count = 0;
                    Err(ErrorCode::InvalidRequest)
                }
                (Some(params), Some(_)) => Ok(params),
            };
            let response = partition_response(broker, &topic.name, partition, params);
            // Only these lookups may need to wait.
            if partition.timestamp != timestamp::EARLIEST {
                let position = (topics.len(), partitions.len());
                searches.push(async move { (position, response.await) });
                partitions.push(ListOffsetsPartitionResponse::default());
            } else {
                partitions.push(response.await);
            }
        }
        if !partitions.is_empty() || topic.partitions.is_empty() {
            let name = topic.name.clone();
            topics.push(ListOffsetsTopicResponse { name, partitions, ..Default::default() });
        }
    }
    // Remote storage lookups (KIP-1075) and waits for a sync run concurrently.
    for ((topic, partition), response) in join_all(searches).await {
        topics[topic].partitions[partition] = response;
    }
    ListOffsetsResponse { topics, ..ListOffsetsResponse::default() }
}

async fn partition_response(
    broker: &Broker,
    topic: &str,
    partition: &ListOffsetsPartition,
    params: Result<&LookupParams, ErrorCode>,
) -> ListOffsetsPartitionResponse {
    let outcome = match params {
        Ok(params) => look_up(broker, topic, partition, params).await,
        Err(code) => Err(code),
    };
    outcome.unwrap_or_else(|code| ListOffsetsPartitionResponse {
        partition_index: partition.partition_index,
        error_code: code.code(),
        timestamp: -1,
        offset: -1,
        ..ListOffsetsPartitionResponse::default()
    })
}

async fn look_up(
    broker: &Broker,
    topic: &str,
    partition: &ListOffsetsPartition,
    params: &LookupParams,
) -> Result<ListOffsetsPartitionResponse, ErrorCode> {
    if partition.timestamp < 0 && params.version < first_version(partition.timestamp) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    let index = partition.partition_index;
    let hosted = broker.replicas.find(topic, index, &broker.image())?;
    if partition.timestamp != timestamp::EARLIEST {
        hosted.earlier_appends_synced().await;
    }
    hosted.ready_for_lookup().await?;
    let epoch = partition.current_leader_epoch;
    let query = OffsetQuery {
        timestamp: partition.timestamp,
        current_leader_epoch: (epoch != -1).then_some(LeaderEpoch(epoch)),
        isolation: params.isolation,
        only_from_leader: params.only_from_leader,
    };
    let found =
        hosted.offset_in_any_tier(&query, params.timeout).await.map_err(|code| match code {
            ErrorCode::OffsetNotAvailable if params.version < 5 => ErrorCode::LeaderNotAvailable,
            code => code,
        })?;
    let mut response = ListOffsetsPartitionResponse {
        partition_index: index,
        timestamp: -1,
        offset: -1,
        ..ListOffsetsPartitionResponse::default()
    };
    if let Some(found) = found {
        response.timestamp = found.timestamp;
        response.offset = found.offset;
        if params.version >= 4 {
            response.leader_epoch = found.leader_epoch.0;
        }
    }
    if params.includes_rates {
        response.unknown_tagged_fields.extend(hosted.rates().field().ok());
    }
    Ok(response)
}

/// Returns the first version that supports a special timestamp.
fn first_version(special: i64) -> i16 {
    match special {
        timestamp::LATEST | timestamp::EARLIEST => 1,
        timestamp::MAX => 7,
        timestamp::EARLIEST_LOCAL => 8,
        timestamp::LATEST_TIERED => 9,
        timestamp::EARLIEST_PENDING_UPLOAD => 11,
        _ => i16::MAX,
    }
}
