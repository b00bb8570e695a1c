//! Waits until a view's topic shows the effect of all records that exist now.
//!
//! A task commits its input offsets in the same transaction as its output. Once the source tasks
//! have committed the end offsets, their rows are therefore in the repartition topics. A barrier
//! that is written after that follows those rows, and a task consumes it only when it has no work
//! left. Each round of barriers moves the rows through one more shuffle. None of this depends on
//! which server runs a task, or on the input becoming silent.

use std::time::Duration;

use ottla_client::{Error, ProducerRecord, TopicPartition};
use ottla_sql::executor::barrier;

use super::offsets::{self, Offsets};
use super::{CatchUp, RunningView, with_inputs};
use crate::select::ScanProgress;
use crate::server::Server;

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
pub(super) const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// Waits for the views that `view` reads, and then for the view itself.
pub(super) async fn wait(server: &Server, view: &RunningView) -> Result<(), Error> {
    let report = |progress| {
        view.query.view.catch_up.send_replace(CatchUp::Pending(progress));
    };
    wait_with(server, view, &report).await
}

/// Like [`wait`], but passes the progress to `report` instead of making the view's readers wait.
pub(super) async fn wait_with(
    server: &Server,
    view: &RunningView,
    report: &(impl Fn(ScanProgress) + Sync),
) -> Result<(), Error> {
    for name in with_inputs(server, [&view.name[..]]).iter().filter(|name| **name != view.name) {
        // An input can be replaced in the meantime. If it is terminated, it gets no more rows.
        while let Some(input) = RunningView::find(server, name) {
            tokio::select! {
                outcome = wait_for_one(server, &input, report) => {
                    outcome?;
                    break;
                }
                () = input.query.wait_until_stopped() => tokio::time::sleep(POLL_INTERVAL_MAX).await,
            }
        }
    }
    wait_for_one(server, view, report).await
}

async fn wait_for_one(
    server: &Server,
    view: &RunningView,
    report: &(impl Fn(ScanProgress) + Sync),
) -> Result<(), Error> {
    let admin = &server.admin;
    let sources = offsets::partitions(admin, &view.query.query.source_topics).await?;
    let starts = offsets::starts(admin, &sources).await?;
    let ends = offsets::stable_ends(admin, &sources).await?;
    let total = offsets::distance(&starts, &ends);
    let report = |remaining| report(ScanProgress { read: total - remaining, total });
    wait_for_sources(server, view, ends, &report).await?;
    wait_for_results(server, view, &|_| {}).await
}

/// Waits until the view has read its sources up to `ends`. Like the following functions, it passes
/// the number of offsets that it still awaits to `report`.
pub(super) async fn wait_for_sources(
    server: &Server,
    view: &RunningView,
    mut ends: Offsets,
    report: &(impl Fn(i64) + Sync),
) -> Result<(), Error> {
    let admin = &server.admin;
    let sources: Vec<_> = ends.keys().cloned().collect();
    let mut backoff = Backoff::default();
    loop {
        let positions = offsets::positions(admin, &view.query.query, &sources).await?;
        let remaining = offsets::distance(&positions, &ends);
        report(remaining);
        if remaining == 0 {
            return Ok(());
        }
        backoff.sleep().await;
        ends = offsets::reachable(admin, &ends).await?;
    }
}

/// Waits until the view's topic shows the effect of the source records that the view has read.
pub(super) async fn wait_for_results(
    server: &Server,
    view: &RunningView,
    report: &(impl Fn(i64) + Sync),
) -> Result<(), Error> {
    let admin = &server.admin;
    let query = &view.query.query;
    let shuffles = shuffle_partitions(server, view).await?;
    for _ in 0..query.monitor.shuffle_depth {
        let ends = write_barriers(server, &shuffles).await?;
        wait_until_reached(|| offsets::positions(admin, query, &shuffles), &ends, report).await?;
    }
    // The offsets of a transaction can become visible before its records.
    let results = offsets::partitions(admin, &[&query.sink_topic]).await?;
    wait_until_stable(server, &offsets::high_watermarks(admin, &results).await?, report).await
}

/// Waits until no open transaction hides a record before `ends`.
pub(super) async fn wait_until_stable(
    server: &Server,
    ends: &Offsets,
    report: &(impl Fn(i64) + Sync),
) -> Result<(), Error> {
    let partitions: Vec<_> = ends.keys().cloned().collect();
    wait_until_reached(|| offsets::stable_ends(&server.admin, &partitions), ends, report).await
}

async fn wait_until_reached<F: Future<Output = Result<Offsets, Error>>>(
    positions: impl Fn() -> F,
    ends: &Offsets,
    report: &(impl Fn(i64) + Sync),
) -> Result<(), Error> {
    let mut backoff = Backoff::default();
    loop {
        let remaining = offsets::distance(&positions().await?, ends);
        report(remaining);
        if remaining == 0 {
            return Ok(());
        }
        backoff.sleep().await;
    }
}

/// Returns the partitions of the view's repartition topics, once the query has created them.
async fn shuffle_partitions(
    server: &Server,
    view: &RunningView,
) -> Result<Vec<TopicPartition>, Error> {
    let topics = offsets::repartition_topics(&view.query.query);
    let mut backoff = Backoff::default();
    loop {
        let partitions = offsets::partitions(&server.admin, &topics).await?;
        if topics.iter().all(|topic| partitions.iter().any(|found| *found.topic == **topic)) {
            return Ok(partitions);
        }
        backoff.sleep().await;
    }
}

/// Writes a barrier to each partition, and returns offsets that follow the barriers.
async fn write_barriers(server: &Server, partitions: &[TopicPartition]) -> Result<Offsets, Error> {
    let mut deliveries = Vec::new();
    for partition in partitions {
        let record = ProducerRecord::new(&*partition.topic, barrier());
        deliveries.push(server.producer.send(record.with_partition(partition.partition)).await?);
    }
    let mut ends = Offsets::new();
    for (partition, delivery) in partitions.iter().zip(deliveries) {
        match delivery.await?.offset {
            // The response for a duplicate batch has no offset.
            -1 => {
                let partition = std::slice::from_ref(partition);
                ends.extend(offsets::high_watermarks(&server.admin, partition).await?);
            }
            offset => ends.extend([(partition.clone(), offset + 1)]),
        }
    }
    Ok(ends)
}

/// Polls often at first, so that a small view is ready soon.
#[derive(Default)]
struct Backoff {
    waited: Duration,
}

impl Backoff {
    async fn sleep(&mut self) {
        let interval = (self.waited / 8).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
        self.waited += interval;
        tokio::time::sleep(interval).await;
    }
}
