//! Checks whether compaction has removed records from a range of offsets.
//!
//! To a consumer, transaction markers and aborted records look like removed records. Their batches
//! are still in the log, however, so the batch headers show the difference.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_client::wire::messages::{FetchRequest, FetchResponse};
use ottla_client::wire::records::BatchViews;
use ottla_client::{ApiError, Cluster, Error, Target, TopicPartition};

const FETCH_BYTES: i32 = 1 << 20;
/// Gives a partition that returned no batches time to recover before the caller checks again.
const BACKOFF: Duration = Duration::from_millis(250);

/// Returns true if the partition's leader proves that it still has every offset in the range.
pub(crate) async fn is_intact(
    cluster: &Cluster,
    partition: &TopicPartition,
    offsets: Range<i64>,
) -> Result<bool, Error> {
    let mut next = offsets.start;
    while next < offsets.end {
        let from = next;
        let batches = fetch(cluster, partition, from).await?;
        for batch in BatchViews::new(&batches).map_while(Result::ok) {
            let header = batch.header();
            if header.base_offset > next || header.count <= header.last_offset_delta {
                return Ok(next >= offsets.end);
            }
            next = next.max(header.next_offset());
        }
        if next == from {
            tokio::time::sleep(BACKOFF).await;
            return Ok(false);
        }
    }
    Ok(true)
}

async fn fetch(cluster: &Cluster, partition: &TopicPartition, offset: i64) -> Result<Bytes, Error> {
    let topic = FetchTopic {
        topic: partition.topic.to_string(),
        partitions: vec![FetchPartition {
            partition: partition.partition,
            fetch_offset: offset,
            partition_max_bytes: FETCH_BYTES,
            ..FetchPartition::default()
        }],
        ..FetchTopic::default()
    };
    let request =
        FetchRequest { max_bytes: FETCH_BYTES, topics: vec![topic], ..FetchRequest::default() };
    let leader = Target::Leader(partition.clone());
    let mut retry = cluster.retry("Fetch");
    loop {
        // Later versions identify topics by ID.
        let (response, _) = cluster.send_versioned(&leader, 4..=12, |_| request.clone()).await?;
        match batches_of(response) {
            Ok(batches) => return Ok(batches),
            Err(error) => {
                cluster.invalidate_on_error(&leader, &error);
                retry.again(error).await?;
            }
        }
    }
}

fn batches_of(response: FetchResponse) -> Result<Bytes, Error> {
    ApiError::check(response.error_code, None)?;
    let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let Some(data) = data else { return Ok(Bytes::new()) };
    ApiError::check(data.error_code, None)?;
    Ok(data.records.and_then(|records| records.bytes().cloned()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use ottla_client::wire::ErrorCode;
    use ottla_client::wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};

    use super::*;

    #[test]
    fn leader_change_is_a_retriable_error() {
        let error_code = ErrorCode::NotLeaderOrFollower.code();
        let partitions = vec![PartitionData { error_code, ..PartitionData::default() }];
        let responses =
            vec![FetchableTopicResponse { partitions, ..FetchableTopicResponse::default() }];
        let response = FetchResponse { responses, ..FetchResponse::default() };
        assert!(batches_of(response).is_err_and(|error| error.is_retriable()));
    }
}
