//! Partition rates and node status reports. Only Ottla brokers provide them (`docs/adr/0009`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_client::admin::AclOperation;
use ottla_client::cluster::MetadataImage;
use ottla_client::wire::additions::Addition;
pub use ottla_client::wire::additions::{Certificate, NodeReport, Point, Rates, ThrottledClient};
use ottla_client::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_client::wire::messages::{DescribeClusterRequest, ListOffsetsRequest};
use ottla_client::{Admin, TopicPartition};
use tokio::time::timeout;

use crate::authorized_operations::AuthorizedOperations;
use crate::timeouts::{WAIT_TIMEOUT, by_leader};

pub const MINUTE_MS: i64 = 60_000;
pub const DAY_MS: i64 = 24 * 60 * MINUTE_MS;

/// Minimum history needed to estimate log growth.
const TREND_MS_MIN: i64 = 30 * MINUTE_MS;

/// The reason why a broker returned no data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReportError {
    /// The broker runs Apache Kafka.
    #[error("this broker does not report this information")]
    NotSupported,
    #[error("this requires Describe on the cluster")]
    Forbidden,
    #[error("this broker does not answer: {0}")]
    Unavailable(String),
}

/// Returns each partition's rates over the last 30 to 60 seconds. Partitions led by Apache Kafka
/// brokers are omitted.
///
/// Leaders are taken from the client's cached metadata.
pub async fn rates(admin: &Admin, partitions: &[TopicPartition]) -> HashMap<TopicPartition, Rates> {
    let mut requests = Vec::new();
    for (leader, batch) in by_leader(admin, partitions.to_vec(), |key| key) {
        requests.push(fetch_rates(admin, leader, rates_request(&batch)));
    }
    join_all(requests).await.into_iter().flatten().collect()
}

/// Sums partition rates by topic.
#[must_use]
pub fn rates_by_topic(rates: &HashMap<TopicPartition, Rates>) -> HashMap<Arc<str>, Rates> {
    let mut sums: HashMap<Arc<str>, Rates> = HashMap::new();
    for (partition, rates) in rates {
        *sums.entry(Arc::clone(&partition.topic)).or_default() += *rates;
    }
    sums
}

/// Fetches a report from each broker in `image`, keyed by broker ID.
pub async fn reports(
    admin: &Admin,
    image: &MetadataImage,
) -> BTreeMap<i32, Result<NodeReport, ReportError>> {
    query_brokers(admin, image).await
}

/// Returns one value for each of the `minutes` before `end_ms`, oldest first, summed across nodes.
/// A value is `None` if no node has a data point. For yesterday's series, subtract [`DAY_MS`] from
/// `end_ms`.
#[must_use]
pub fn series(
    reports: &[&NodeReport],
    metric: impl Fn(&Point) -> f64,
    end_ms: i64,
    minutes: usize,
) -> Vec<Option<f64>> {
    let mut sums = vec![None; minutes];
    for report in reports {
        let mut points = report.history.iter().chain([&report.now]).peekable();
        for (index, sum) in sums.iter_mut().enumerate() {
            // Data points drift and are not aligned to the minute, so each point covers slightly
            // more than the preceding minute.
            let at_ms = end_ms - (minutes - index) as i64 * MINUTE_MS + MINUTE_MS / 2;
            while points.next_if(|point| point.at_ms < at_ms).is_some() {}
            if let Some(point) =
                points.peek().filter(|point| point.at_ms - at_ms <= MINUTE_MS * 5 / 4)
            {
                *sum = Some(sum.unwrap_or(0.0) + metric(point));
            }
        }
    }
    sums
}

/// Estimates the milliseconds until a node's fullest log directory runs out of space, based on its
/// growth history. Returns `None` if the logs are not growing or the node has been up for less than
/// 30 minutes.
#[must_use]
pub fn time_until_full_ms(report: &NodeReport) -> Option<i64> {
    let first = report.history.first()?;
    let last = report.history.last()?;
    let span_ms = last.at_ms.saturating_sub(first.at_ms);
    // Other programs also use the disk, and logs also grow in other directories, so count only
    // growth that appears in both measurements.
    let stored = last.stored_bytes.saturating_sub(first.stored_bytes);
    let grown = stored.min(first.free_bytes.saturating_sub(last.free_bytes));
    let is_known = span_ms >= TREND_MS_MIN && grown > 0 && last.free_bytes >= 0;
    is_known.then(|| (last.free_bytes as f64 / grown as f64 * span_ms as f64) as i64)
}

/// Requests one of Ottla's DescribeCluster extensions from each broker.
pub(crate) async fn query_brokers<A: Addition>(
    admin: &Admin,
    image: &MetadataImage,
) -> BTreeMap<i32, Result<A, ReportError>> {
    let brokers: Vec<i32> = image.nodes.keys().copied().collect();
    let mut requests = Vec::new();
    for broker in &brokers {
        requests.push(query_broker::<A>(admin, *broker));
    }
    let results = join_all(requests).await;
    brokers.into_iter().zip(results).collect()
}

pub(crate) async fn query_broker<A: Addition>(
    admin: &Admin,
    broker: i32,
) -> Result<A, ReportError> {
    let request = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        unknown_tagged_fields: vec![A::question()],
        ..DescribeClusterRequest::default()
    };
    let result =
        timeout(WAIT_TIMEOUT, admin.cluster().call(broker, &request)).await.map_err(|_| {
            ReportError::Unavailable(format!("timed out after {} s", WAIT_TIMEOUT.as_secs()))
        })?;
    let response = result.map_err(|error| ReportError::Unavailable(error.to_string()))?;
    let authorized_operations = AuthorizedOperations(
        Some(response.cluster_authorized_operations).filter(|bits| *bits >= 0),
    );
    match A::find(&response.unknown_tagged_fields) {
        Ok(Some(addition)) => Ok(addition),
        _ if authorized_operations.may_allow(AclOperation::Describe) => {
            Err(ReportError::NotSupported)
        }
        _ => Err(ReportError::Forbidden),
    }
}

fn rates_request(partitions: &[TopicPartition]) -> ListOffsetsRequest {
    const LATEST: i64 = -1;
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for key in partitions {
        topics.entry(&key.topic).or_default().push(key.partition);
    }
    let partition = |partition_index| ListOffsetsPartition {
        partition_index,
        current_leader_epoch: -1,
        timestamp: LATEST,
        ..ListOffsetsPartition::default()
    };
    let topics = topics.into_iter().map(|(name, partitions)| ListOffsetsTopic {
        name: name.to_owned(),
        partitions: partitions.into_iter().map(partition).collect(),
        ..ListOffsetsTopic::default()
    });
    ListOffsetsRequest {
        replica_id: -1,
        topics: topics.collect(),
        unknown_tagged_fields: vec![Rates::question()],
        ..ListOffsetsRequest::default()
    }
}

async fn fetch_rates(
    admin: &Admin,
    leader: i32,
    request: ListOffsetsRequest,
) -> Vec<(TopicPartition, Rates)> {
    let mut reported = Vec::new();
    if let Ok(Ok(response)) = timeout(WAIT_TIMEOUT, admin.cluster().call(leader, &request)).await {
        for topic in response.topics {
            let name: Arc<str> = topic.name.into();
            for partition in topic.partitions {
                let key = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                let rates = Rates::find(&partition.unknown_tagged_fields).ok().flatten();
                reported.extend(rates.map(|rates| (key, rates)));
            }
        }
    }
    reported
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(at_ms: i64, records_in: f64) -> Point {
        Point { at_ms, rates: Rates { records_in, ..Rates::default() }, ..Point::default() }
    }

    #[test]
    fn series_sum_nodes_whose_points_drift_and_leave_gaps_open() {
        let end_ms = 10 * MINUTE_MS;
        let drifting = (7..10).map(|minute| point(minute * (MINUTE_MS + 100), 1.0));
        let old = NodeReport {
            history: drifting.collect(),
            now: point(end_ms, 2.0),
            ..Default::default()
        };
        let young = NodeReport { now: point(end_ms, 10.0), ..Default::default() };
        let sums = series(&[&old, &young], |point| point.rates.records_in, end_ms, 5);
        assert_eq!(sums, [None, Some(1.0), Some(1.0), Some(1.0), Some(12.0)]);
        assert_eq!(series(&[&old], |_| 1.0, end_ms - DAY_MS, 2), [None, None]);
    }

    #[test]
    fn a_disk_fills_only_by_logs_that_grew_for_half_an_hour() {
        let full_in = |minutes: i64, stored_bytes, free_bytes| {
            let first = Point { free_bytes: 1000, ..Point::default() };
            let last = Point { at_ms: minutes * MINUTE_MS, stored_bytes, free_bytes, ..first };
            time_until_full_ms(&NodeReport { history: vec![first, last], ..Default::default() })
        };
        assert_eq!(full_in(60, 200, 800), Some(240 * MINUTE_MS));
        assert_eq!(full_in(29, 200, 800), None);
        assert_eq!(full_in(60, 0, 800), None, "another program used the disk space");
        assert_eq!(full_in(60, 200, -1), None, "the free space is unknown");
    }
}
