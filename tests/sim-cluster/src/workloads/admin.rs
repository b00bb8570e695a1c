//! Executes administrative operations with the admin client.

use anyhow::{Context, Result, ensure};
use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, ElectionKind,
    IsolationLevel, NewPartitions, OffsetSpec, QuorumEndpoint, QuotaAlteration, ReplicaMove,
};
use ottla_client::{Admin, ClientConfig, ErrorCode, TopicPartition};
use ottla_metadata::config::broker::QUOTAS;

use super::actor::Actor;
use super::retry::{single, until_ok};
use super::topics::{Topics, describe, describe_partition, tolerate};
use super::{client_name, membership};
use crate::exemptions::Exemption;
use crate::history::{Event, Session};
use crate::scenario::{AdminOperation, CONTROLLER_PORT, OPERATOR_RATE, host_name, log_directory};

/// Values of `max.message.bytes` that leave room for the largest single decision of the workloads.
const INTERNAL_BATCH_LIMITS: [(&str, &str); 3] = [
    ("__transaction_state", "512"),
    ("__consumer_offsets", "4096"),
    ("__share_group_state", "4096"),
];

pub(super) async fn execute(
    actor: &Actor,
    topics: &Topics,
    operation: &AdminOperation,
) -> Result<()> {
    use ConfigResourceKind::{Broker, Topic};
    let named = |topic, partition| TopicPartition::new(actor.topic(topic), partition);
    match *operation {
        AdminOperation::RecreateTopic { topic } => topics.recreate(actor, topic).await,
        AdminOperation::AddPartition { topic } => add_partition(actor, actor.topic(topic)).await,
        AdminOperation::DeleteRecords { topic, partition, percent } => {
            delete_records(actor, named(topic, partition), percent).await
        }
        AdminOperation::Reassign { topic, partition, ref replicas } => {
            reassign(actor, named(topic, partition), Some(replicas.clone())).await
        }
        AdminOperation::CancelReassignment { topic, partition } => {
            reassign(actor, named(topic, partition), None).await
        }
        AdminOperation::MoveToDirectory { topic, partition, directory } => {
            move_to_directory(actor, named(topic, partition), directory).await
        }
        AdminOperation::ElectPreferredLeaders => {
            actor.admin().elect_leaders(ElectionKind::Preferred, None).await?;
            Ok(())
        }
        AdminOperation::ElectUncleanLeader { ref topic, partition } => {
            let partition = TopicPartition::new(topic.as_str(), partition);
            until_ok("elect a leader", || elect_unclean_leader(actor, partition.clone())).await;
            Ok(())
        }
        AdminOperation::SetTopicConfig { topic, key, value } => {
            set_configs(actor, Topic, actor.topic(topic), &[(key, value)]).await
        }
        AdminOperation::SetCleanupPolicy { topic, policy } => {
            set_configs(actor, Topic, actor.topic(topic), &[("cleanup.policy", policy)]).await
        }
        AdminOperation::LimitInternalBatches => limit_internal_batches(actor).await,
        AdminOperation::SetQuota { workload, key, rate } => {
            set_quota(actor, &client_name(workload, 0), key, Some(rate)).await
        }
        AdminOperation::LowerRetention { topic } => {
            set_retention(actor, actor.topic(topic), "retention.bytes", "1").await
        }
        AdminOperation::SetRetentionMs { topic, value } => {
            set_retention(actor, actor.topic(topic), "retention.ms", value).await
        }
        AdminOperation::SetBrokerConfig { key, value } => {
            set_configs(actor, Broker, "", &[(key, value)]).await
        }
        AdminOperation::SetTiering { topic, is_enabled } => {
            set_tiering(actor, actor.topic(topic), is_enabled).await
        }
        AdminOperation::SetDiskless { topic, is_enabled } => {
            let value = is_enabled.to_string();
            set_configs(actor, Topic, actor.topic(topic), &[("ottla.diskless.enable", &value)])
                .await
        }
        AdminOperation::AddVoter { node } => add_voter(&actor.admin(), node).await,
        AdminOperation::RemoveVoter { node } => remove_voter(&actor.admin(), node).await,
        AdminOperation::UnregisterBroker { node } => {
            let (_, admin) = admin_without_retries(actor).await?;
            Ok(admin.unregister_broker(node).await?)
        }
        AdminOperation::ThrottleBroker { node } => throttle_broker(actor, node).await,
        AdminOperation::Decommission { node, cancel_after } => {
            membership::decommission(actor, node, cancel_after).await;
            Ok(())
        }
    }
}

pub(super) async fn set_configs(
    actor: &Actor,
    kind: ConfigResourceKind,
    name: &str,
    configs: &[(&str, &str)],
) -> Result<()> {
    let alteration = ConfigAlteration {
        resource: ConfigResource { kind, name: name.to_owned() },
        changes: configs
            .iter()
            .map(|&(key, value)| (key.to_owned(), AlterConfigOp::Set(value.to_owned())))
            .collect(),
    };
    single(actor.admin().alter_configs(&[alteration], false).await?)
}

/// Limits replication and moves between directories to `rate` bytes per second.
pub(super) async fn set_throttle(actor: &Actor, rate: i64) {
    let rate = rate.to_string();
    let configs = QUOTAS.map(|key| (key, rate.as_str()));
    until_ok("set the throttle", || set_configs(actor, ConfigResourceKind::Broker, "", &configs))
        .await;
}

async fn throttle_broker(actor: &Actor, node: i32) -> Result<()> {
    let configs = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"]
        .map(|key| (key, OPERATOR_RATE));
    set_configs(actor, ConfigResourceKind::Broker, &node.to_string(), &configs).await
}

/// Sets or removes a quota of one client ID.
pub(super) async fn set_quota(
    actor: &Actor,
    client: &str,
    key: &str,
    rate: Option<f64>,
) -> Result<()> {
    let alteration = QuotaAlteration {
        entity: vec![("client-id".to_owned(), Some(client.to_owned()))],
        changes: vec![(key.to_owned(), rate)],
    };
    single(actor.admin().alter_client_quotas(&[alteration], false).await?)
}

/// Succeeds if any of the internal topics exists.
async fn limit_internal_batches(actor: &Actor) -> Result<()> {
    let mut has_succeeded = false;
    for (topic, bytes) in INTERNAL_BATCH_LIMITS {
        let configs = [("max.message.bytes", bytes)];
        has_succeeded |=
            set_configs(actor, ConfigResourceKind::Topic, topic, &configs).await.is_ok();
    }
    ensure!(has_succeeded, "no internal topic was changed");
    Ok(())
}

async fn set_retention(actor: &Actor, topic: &str, key: &str, value: &str) -> Result<()> {
    let configs = [(key, value)];
    until_ok("set the retention", || {
        set_configs(actor, ConfigResourceKind::Topic, topic, &configs)
    })
    .await;
    Ok(())
}

/// Once the request is acknowledged, waits until the partition appears in committed metadata.
async fn add_partition(actor: &Actor, topic: &str) -> Result<()> {
    let before = describe(actor, topic).await?;
    let total = before.partitions.len() as i32 + 1;
    let addition = NewPartitions { topic: topic.to_owned(), total, assignments: None };
    single(actor.admin().create_partitions(&[addition], false).await?)?;
    until_ok("find the added partition", || async {
        let after = describe(actor, topic).await?;
        let has_grown = after.partitions.len() > before.partitions.len();
        ensure!(has_grown || after.topic_id != before.topic_id, "{topic} has not grown");
        Ok(())
    })
    .await;
    Ok(())
}

async fn delete_records(actor: &Actor, partition: TopicPartition, percent: i64) -> Result<()> {
    let history = actor.history();
    let query = [(partition.clone(), OffsetSpec::Latest)];
    let end = single(actor.admin().list_offsets(&query, IsolationLevel::ReadUncommitted).await?)?;
    let offset = end.offset * percent / 100;

    let (session, admin) = admin_without_retries(actor).await?;
    history.record(Event::DeletionRequested { session, partition: partition.clone(), offset });
    let result = single(admin.delete_records(&[(partition.clone(), offset)]).await?);
    let is_on_all_replicas = result.is_ok()
        && describe_partition(actor, &partition)
            .await
            .is_ok_and(|state| state.in_sync.len() == state.replicas.len());
    Exemption::DeletionWithOfflineReplica.applies_if(result.is_ok() && !is_on_all_replicas);
    history.record(Event::DeletionAnswered { session, is_on_all_replicas });
    history.record(Event::LogStartObserved { session, partition, offset: result? });
    Ok(())
}

async fn reassign(
    actor: &Actor,
    partition: TopicPartition,
    replicas: Option<Vec<i32>>,
) -> Result<()> {
    single(actor.admin().alter_partition_reassignments(&[(partition, replicas)], true).await?)
}

async fn move_to_directory(actor: &Actor, partition: TopicPartition, index: usize) -> Result<()> {
    let replicas = describe_partition(actor, &partition).await?.replicas;
    let moves: Vec<_> = actor
        .scenario()
        .cluster
        .brokers()
        .filter(|node| {
            index < node.directories && replicas.iter().any(|replica| replica.id == node.id)
        })
        .map(|node| ReplicaMove {
            partition: partition.clone(),
            broker: node.id,
            directory: log_directory(index),
        })
        .collect();
    for (_, result) in actor.admin().alter_replica_log_dirs(&moves).await? {
        result?;
    }
    Ok(())
}

async fn elect_unclean_leader(actor: &Actor, partition: TopicPartition) -> Result<()> {
    let results = actor.admin().elect_leaders(ElectionKind::Unclean, Some(&[partition])).await?;
    tolerate(results, ErrorCode::ElectionNotNeeded)
}

async fn set_tiering(actor: &Actor, topic: &str, is_enabled: bool) -> Result<()> {
    let configs: &[_] = if is_enabled {
        &[("remote.storage.enable", "true")]
    } else {
        actor.history().record(Event::ExpiryPermitted { topic: topic.to_owned() });
        &[("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true")]
    };
    set_configs(actor, ConfigResourceKind::Topic, topic, configs).await
}

async fn add_voter(admin: &Admin, node: i32) -> Result<()> {
    let quorum = admin.describe_metadata_quorum().await?;
    // The leader also lists the node's former disks, which no longer fetch.
    let directory_id = quorum
        .observers
        .iter()
        .chain(&quorum.voters)
        .filter(|replica| replica.id == node)
        .max_by_key(|replica| replica.last_fetch_ms)
        .context("the leader does not know the node")?
        .directory_id;
    for voter in &quorum.voters {
        if voter.id == node && voter.directory_id != directory_id {
            admin.remove_raft_voter(node, voter.directory_id).await?;
        }
    }
    let endpoint = QuorumEndpoint {
        listener: "CONTROLLER".to_owned(),
        host: host_name(node),
        port: CONTROLLER_PORT,
    };
    Ok(admin.add_raft_voter(node, directory_id, &[endpoint]).await?)
}

async fn remove_voter(admin: &Admin, node: i32) -> Result<()> {
    let voters = admin.describe_metadata_quorum().await?.voters;
    let voter = voters.iter().find(|voter| voter.id == node).context("the node is not a voter")?;
    Ok(admin.remove_raft_voter(node, voter.directory_id).await?)
}

/// Returns a connected client that sends each request once, so that a response proves that no
/// copy of the request is still in flight.
async fn admin_without_retries(actor: &Actor) -> Result<(Session, Admin)> {
    let (session, cluster) = actor.connect(&ClientConfig { retries: 0, ..actor.client_config() });
    let mut retry = cluster.wait_within("connecting", cluster.config().request_timeout);
    while let Err(error) = cluster.metadata_of_all().await {
        retry.again(error).await?;
    }
    Ok((session, Admin::new(cluster)))
}
