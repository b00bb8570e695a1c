//! Broker log directories and the replicas in them: DescribeLogDirs, AlterReplicaLogDirs.

use std::sync::Arc;

use ottla_wire::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use ottla_wire::messages::describe_log_dirs_request::DescribableLogDirTopic;
use ottla_wire::messages::describe_log_dirs_response::DescribeLogDirsResult;
use ottla_wire::messages::{
    AlterReplicaLogDirsRequest, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use tokio::task::JoinSet;

use super::Admin;
use crate::cluster::Target;
use crate::error::{ApiError, Error, PerItem};
use crate::topic_partition::{TopicPartition, by_topic};

/// A broker's log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDirDescription {
    /// The path on the broker.
    pub path: String,
    /// The size of the volume in bytes, if known.
    pub total_bytes: Option<i64>,
    /// The free space on the volume in bytes, if known.
    pub usable_bytes: Option<i64>,
    /// Whether the directory is cordoned and accepts no new replicas (KIP-1066).
    pub is_cordoned: bool,
    /// The replicas stored in the directory.
    pub replicas: Vec<ReplicaLog>,
}

/// A replica in a log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaLog {
    /// The replica's partition.
    pub partition: TopicPartition,
    /// The total size of the log segments in bytes.
    pub size: i64,
    /// The number of offsets by which this log lags behind the current replica.
    pub offset_lag: i64,
    /// True for a copy that will replace the current replica.
    pub is_future: bool,
}

/// A request to move a replica to another log directory on the same broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaMove {
    /// The replica's partition.
    pub partition: TopicPartition,
    /// The broker that hosts the replica.
    pub broker: i32,
    /// The destination log directory on that broker.
    pub directory: String,
}

/// One broker's result, by log directory.
type BrokerLogDirs = Result<PerItem<String, LogDirDescription>, Error>;

impl Admin {
    /// Describes the log directories of `brokers`. Includes the replicas of the partitions in
    /// `topics`, or all replicas if it is `None`.
    pub async fn describe_log_dirs(
        &self,
        brokers: &[i32],
        topics: Option<&[TopicPartition]>,
    ) -> Result<Vec<(i32, BrokerLogDirs)>, Error> {
        let requested = topics.map(|partitions| {
            let keys = partitions.iter().map(|key| (key.clone(), ()));
            let topic = |(topic, partitions)| DescribableLogDirTopic {
                topic,
                partitions,
                ..DescribableLogDirTopic::default()
            };
            by_topic(keys, |partition, ()| partition).into_iter().map(topic).collect()
        });
        let request =
            DescribeLogDirsRequest { topics: requested, ..DescribeLogDirsRequest::default() };
        let mut tasks = JoinSet::new();
        for broker in brokers {
            let cluster = self.cluster().clone();
            let request = request.clone();
            let broker = *broker;
            tasks.spawn(async move {
                let result = cluster.send(&Target::Node(broker), &request).await;
                (broker, result.and_then(directories))
            });
        }
        let mut results = Vec::new();
        while let Some(result) = tasks.join_next().await {
            results.push(result.map_err(|_| Error::Closed)?);
        }
        results.sort_by_key(|(broker, _)| *broker);
        Ok(results)
    }
}

impl Admin {
    /// Starts moving replicas between log directories on their brokers. Returns one result per
    /// move.
    pub async fn alter_replica_log_dirs(
        &self,
        moves: &[ReplicaMove],
    ) -> Result<Vec<(ReplicaMove, Result<(), ApiError>)>, Error> {
        let mut outcomes = Vec::new();
        for one in moves {
            let topic = AlterReplicaLogDirTopic {
                name: one.partition.topic.to_string(),
                partitions: vec![one.partition.partition],
                ..AlterReplicaLogDirTopic::default()
            };
            let directory = AlterReplicaLogDir {
                path: one.directory.clone(),
                topics: vec![topic],
                ..AlterReplicaLogDir::default()
            };
            let request = AlterReplicaLogDirsRequest {
                dirs: vec![directory],
                ..AlterReplicaLogDirsRequest::default()
            };
            let response = self.cluster().send(&Target::Node(one.broker), &request).await?;
            let mut results = response.results.iter().flat_map(|topic| &topic.partitions);
            let code = results.next().map_or(0, |partition| partition.error_code);
            outcomes.push((one.clone(), ApiError::check(code, None)));
        }
        Ok(outcomes)
    }
}

fn directories(response: DescribeLogDirsResponse) -> BrokerLogDirs {
    ApiError::check(response.error_code, None)?;
    let directory = |result: DescribeLogDirsResult| {
        let outcome = ApiError::check(result.error_code, None);
        (result.log_dir.clone(), outcome.map(|()| description(result)))
    };
    Ok(response.results.into_iter().map(directory).collect())
}

fn description(result: DescribeLogDirsResult) -> LogDirDescription {
    let mut replicas = Vec::new();
    for topic in result.topics {
        let name: Arc<str> = topic.name.into();
        replicas.extend(topic.partitions.into_iter().map(|replica| ReplicaLog {
            partition: TopicPartition::new(Arc::clone(&name), replica.partition_index),
            size: replica.partition_size,
            offset_lag: replica.offset_lag,
            is_future: replica.is_future_key,
        }));
    }
    LogDirDescription {
        path: result.log_dir,
        total_bytes: Some(result.total_bytes).filter(|bytes| *bytes >= 0),
        usable_bytes: Some(result.usable_bytes).filter(|bytes| *bytes >= 0),
        is_cordoned: result.is_cordoned,
        replicas,
    }
}
