//! Demands progress from the healed cluster, and completes the history with its final state.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures_util::future::{join_all, try_join_all};
use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec, TransactionsFilter};
use tokio::time::{Instant, sleep};

use super::actor::{API_TIMEOUT, Actor};
use super::copier::Copier;
use super::producer::{self, Writer};
use super::reader::Reader;
use super::retry::{RETRY_BACKOFF, until_ok};
use super::{consumer, probes, share, topics};
use crate::exemptions::Exemption;
use crate::history::{Event, GroupId, Scan};
use crate::scenario::WorkloadSpec;
use crate::{Violation, trace};

/// The time for a group to expel its former members and receive all remaining records.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn verify(actor: &Actor) -> Result<(), Violation> {
    let scenario = actor.scenario();
    let by_topic = partitions_by_topic(actor).await;
    let partitions = by_topic.concat();

    until_ok("write to every partition", || write_to_all(actor, &partitions)).await;
    until_ok("end all transactions", || no_open_transaction(actor, &partitions)).await;
    for (index, spec) in scenario.workloads.iter().enumerate() {
        if let WorkloadSpec::Copier { from, to, protocol } = *spec
            && actor.history().has_stable_offsets(actor.topic(from))
        {
            let copier = Copier { actor, group: GroupId(index), protocol, from, to };
            trace::event(format_args!("waiting for the copier in {} to catch up", copier.group));
            until_ok("copy the remaining records", || copier.catch_up(&by_topic[from])).await;
            until_ok("end all transactions", || no_open_transaction(actor, &partitions)).await;
        }
    }
    verify_contents(actor, &partitions).await?;
    if let Some(topic) = scenario.bulk_topic() {
        probes::read_with_small_quota(actor, &by_topic[topic]).await?;
    }

    trace::event("waiting for the groups to catch up");
    try_join_all((0..scenario.workloads.len()).map(|index| verify_group(actor, index))).await?;
    check_history(actor)
}

/// Waits until all brokers agree on the partitions of each topic.
pub(super) async fn partitions_by_topic(actor: &Actor) -> Vec<Vec<TopicPartition>> {
    let layouts =
        join_all(actor.scenario().topics.iter().map(|spec| {
            until_ok("find the partitions", || topics::agreed_layout(actor, &spec.name))
        }));
    layouts.await.into_iter().map(|(_, partitions)| partitions).collect()
}

pub(super) async fn write_to_all(actor: &Actor, partitions: &[TopicPartition]) -> Result<()> {
    let writer = Writer::new(actor, producer::config(actor));
    let writes = join_all(partitions.iter().map(|partition| async {
        let delivery = writer.send(partition, None, None).await?;
        delivery.await?.context(partition.clone())
    }));
    let results = writes.await;
    writer.close().await;
    results.into_iter().collect()
}

/// Reads all records and committed offsets, and checks them against the history.
pub(super) async fn verify_contents(
    actor: &Actor,
    partitions: &[TopicPartition],
) -> Result<(), Violation> {
    trace::event("reading all records and committed offsets");
    until_ok("read the committed offsets", || fetch_offsets(actor, partitions)).await;
    until_ok("read every partition", || scan(actor, partitions)).await;
    check_history(actor)
}

async fn no_open_transaction(actor: &Actor, partitions: &[TopicPartition]) -> Result<()> {
    if actor.history().is_loss_permitted() {
        return Ok(());
    }
    let admin = actor.admin();
    let states = ["Ongoing", "PrepareCommit", "PrepareAbort"].map(String::from).to_vec();
    let filter = TransactionsFilter { states, ..TransactionsFilter::default() };
    for (broker, open) in admin.list_transactions(&filter).await? {
        ensure!(open.is_empty(), "broker {broker} coordinates {open:?}");
    }
    let queries: Vec<_> =
        partitions.iter().map(|partition| (partition.clone(), OffsetSpec::Latest)).collect();
    let ends = admin.list_offsets(&queries, IsolationLevel::ReadUncommitted).await?;
    let stable_ends = admin.list_offsets(&queries, IsolationLevel::ReadCommitted).await?;
    for ((partition, end), (_, stable)) in ends.into_iter().zip(stable_ends) {
        let stable = stable?.offset;
        ensure!(stable >= end?.offset, "{partition} has an open transaction at offset {stable}");
    }
    Ok(())
}

async fn fetch_offsets(actor: &Actor, partitions: &[TopicPartition]) -> Result<()> {
    let admin = actor.admin();
    for (index, spec) in actor.scenario().workloads.iter().enumerate() {
        let WorkloadSpec::Group { .. } = spec else { continue };
        let group = GroupId(index);
        let offsets = admin.list_group_offsets(&group.to_string(), Some(partitions)).await?;
        for (partition, committed) in offsets {
            let offset = committed?.map(|committed| committed.offset);
            actor.history().record(Event::OffsetFetched { group, partition, offset });
        }
    }
    Ok(())
}

async fn scan(actor: &Actor, partitions: &[TopicPartition]) -> Result<()> {
    let mut reader = Reader::new(actor, !actor.history().is_loss_permitted());
    reader.consumer.assign(partitions).await?;
    let ends = reader.consumer.end_offsets(partitions).await?;
    if let Some(partition) = reader.read_to(&ends, API_TIMEOUT).await? {
        bail!("the consumer is stuck in {partition}");
    }
    // Retention may have advanced the log start offsets during the scan.
    let starts = reader.consumer.beginning_offsets(partitions).await?;
    for ((partition, start), (_, end)) in starts.into_iter().zip(ends) {
        let scan = Scan { session: reader.session, offsets: start..end };
        actor.history().record(Event::Scanned(partition, scan));
    }
    reader.close().await;
    Ok(())
}

async fn verify_group(actor: &Actor, index: usize) -> Result<(), Violation> {
    let history = actor.history();
    let group = GroupId(index);
    let (topic, protocol) = match actor.scenario().workloads[index] {
        WorkloadSpec::Group { topic, protocol, .. } => (actor.topic(topic), Some(protocol)),
        // A share group cannot detect every truncation (`docs/queues.md`).
        WorkloadSpec::ShareGroup { topic, .. }
            if !Exemption::CoordinatorsAfterLoss.applies_if(history.is_loss_permitted()) =>
        {
            (actor.topic(topic), None)
        }
        WorkloadSpec::Copier { from, .. } if history.has_stable_offsets(actor.topic(from)) => {
            return history.check_copied(group, actor.topic(from));
        }
        _ => return Ok(()),
    };
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    let is_done = || Instant::now() >= deadline || history.check_delivered(group, topic).is_ok();
    while !is_done() {
        let result = match protocol {
            Some(protocol) => consumer::run_member(actor, group, protocol, topic, &is_done).await,
            None => share::run(actor, group, topic, &is_done).await,
        };
        if let Err(error) = result {
            trace::event(format_args!("a member of {group} failed: {error}"));
            sleep(RETRY_BACKOFF).await;
        }
    }
    history.check_delivered(group, topic)
}

fn check_history(actor: &Actor) -> Result<(), Violation> {
    actor.history().check();
    actor.history().violation().map_or(Ok(()), Err)
}
