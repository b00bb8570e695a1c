//! The workload of a share consumer, which accepts, releases and holds on to records.

use std::time::Duration;

use anyhow::Result;
use ottla_client::admin::ConfigResourceKind;
use ottla_client::consumer::{AcknowledgementMode, AcquireMode};
use ottla_client::{AcknowledgeType, ShareConsumer, ShareConsumerConfig};

use super::actor::{Actor, IsDone, POLL_TIMEOUT, REQUEST_TIMEOUT};
use super::admin::set_configs;
use super::payload;
use super::retry::until_ok;
use crate::history::{Event, GroupId, Read};
use crate::scenario::WorkloadSpec;
use crate::trace;

/// An upper bound on the time from sending a ShareFetch request to receiving its response.
const FETCH_DURATION_MAX: Duration = REQUEST_TIMEOUT.saturating_add(Duration::from_secs(1));

pub(super) async fn configure_groups(actor: &Actor) {
    for (index, spec) in actor.scenario().workloads.iter().enumerate() {
        let WorkloadSpec::ShareGroup { .. } = spec else { continue };
        let group = GroupId(index);
        let name = group.to_string();
        let isolation =
            if reads_committed(actor, group) { "read_committed" } else { "read_uncommitted" };
        let configs = [
            ("share.auto.offset.reset", "earliest"),
            ("share.isolation.level", isolation),
            // Lost responses count as deliveries, and must not exhaust the limit.
            ("share.delivery.count.limit", "10"),
        ];
        let configure = || set_configs(actor, ConfigResourceKind::Group, &name, &configs);
        until_ok("configure a share group", configure).await;
    }
}

pub(super) async fn run(
    actor: &Actor,
    group: GroupId,
    topic: &str,
    is_done: IsDone<'_>,
) -> Result<()> {
    let history = actor.history();
    let reads_committed = reads_committed(actor, group);
    let config = config(actor, group);
    let (session, cluster) = actor.connect(&config.client);
    let mut consumer = ShareConsumer::with_cluster(cluster, config)?;
    consumer.subscribe([topic]).await?;
    let mut acquired_after = session.started_at;
    while !is_done() {
        let records = consumer.poll(POLL_TIMEOUT).await?;
        if records.is_empty() {
            // Nothing is buffered, so later records come from fetches that have not yet returned.
            acquired_after = acquired_after.max(trace::now().saturating_sub(FETCH_DURATION_MAX));
            continue;
        }
        let mut accepted = Vec::new();
        for record in &records {
            let read = Read {
                session,
                group: Some(group),
                partition: record.topic_partition(),
                offset: record.offset,
                value: payload::decode(record)
                    .inspect_err(|error| history.report(error.clone()))?,
                reads_committed,
                position: None,
            };
            history.record(Event::Read(read.clone()));
            if actor.misbehaves(10) {
                consumer.acknowledge(record, AcknowledgeType::Release)?;
            } else {
                consumer.acknowledge(record, AcknowledgeType::Accept)?;
                accepted.push(read);
            }
        }
        if actor.misbehaves(30) {
            let lock_duration = consumer.acquisition_lock_timeout().unwrap_or_default();
            actor.sleep(lock_duration + POLL_TIMEOUT).await;
        }
        for (partition, result) in consumer.commit_sync().await {
            if result.is_ok() {
                for read in accepted.extract_if(.., |read| read.partition == partition) {
                    history.record(Event::Accepted { read, acquired_after });
                }
            }
        }
    }
    if !actor.misbehaves(4) {
        consumer.close(REQUEST_TIMEOUT).await?;
    }
    Ok(())
}

fn reads_committed(actor: &Actor, group: GroupId) -> bool {
    actor.shared_choice(&format!("isolation of {group}"))
}

fn config(actor: &Actor, group: GroupId) -> ShareConsumerConfig {
    let mut config = ShareConsumerConfig {
        client: actor.client_config(),
        acknowledgement_mode: AcknowledgementMode::Explicit,
        create_topics: false,
        ..ShareConsumerConfig::new("", &group.to_string())
    };
    if !actor.is_stopping() {
        config.acquire_mode =
            actor.rng.pick(&[AcquireMode::BatchOptimized, AcquireMode::RecordLimit]);
        config.poll_records_max = actor.rng.pick(&[3, 500]);
    }
    config
}
