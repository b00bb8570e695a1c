//! Waits until a view's topic shows the effect of all records that exist now.
//!
//! A view that advances in steps says so in its marks. The tasks of any other view are followed with
//! barriers.
//!
//! A task commits its input offsets in the same transaction as its output. Once the source tasks
//! have committed the end offsets, their rows are therefore in the repartition topics. A barrier
//! that is written after that follows those rows, and a task consumes it only when it has no work
//! left. Each round of barriers moves the rows through one more shuffle. None of this depends on
//! which server runs a task, or on the input becoming silent.

use std::sync::Arc;
use std::time::Duration;

use ottla_client::{Error, ProducerRecord, TopicPartition};
use ottla_sql::cuts::{CutRecord, Mark, MarkStatus};
use ottla_sql::executor::barrier;
use tokio::time::Instant;

use super::offsets::{self, Offsets};
use super::{CatchUp, RunningView, with_inputs};
use crate::select::ScanProgress;
use crate::server::Server;

const POLL_INTERVAL_MIN: Duration = Duration::from_millis(10);
pub(super) const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// How often a server repeats its request for a view's mark.
const REQUEST_INTERVAL: Duration = Duration::from_secs(10);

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
    let ends = input_ends(server, &view.query.query.source_topics).await?;
    let total = offsets::distance(&starts, &ends);
    let report = |remaining: i64| report(ScanProgress { read: (total - remaining).max(0), total });
    wait_for_sources(server, view, ends, &report).await?;
    wait_for_results(server, view, &|_| {}).await
}

/// Returns the offsets up to which a view can read these topics now.
pub(super) async fn input_ends(
    server: &Server,
    topics: &[impl AsRef<str>],
) -> Result<Offsets, Error> {
    let mut ends = Offsets::new();
    let mut unmarked = Vec::new();
    for topic in topics.iter().map(AsRef::as_ref) {
        match server.cuts.history.last_mark(topic) {
            Some(mark) => ends.extend(own_ends(&mark)),
            None => unmarked.push(topic),
        }
    }
    let partitions = offsets::partitions(&server.admin, &unmarked).await?;
    ends.extend(offsets::stable_ends(&server.admin, &partitions).await?);
    Ok(ends)
}

fn own_ends(mark: &Mark) -> Offsets {
    offsets::from_frontier(&[(mark.topic.clone(), mark.ends().clone())].into())
}

/// Lets other views read a replacement, whose predecessor's rows have been deleted, and waits for a
/// mark that includes the deletions.
pub(super) async fn complete_replacement(server: &Server, view: &RunningView) -> Result<(), Error> {
    let Some(steps) = view.steps().filter(|_| view.query.leftovers.is_some()) else {
        return Ok(());
    };
    steps.set_replacing(false);
    let topic = &view.query.query.sink_topic[..];
    let partitions = offsets::partitions(&server.admin, &[topic]).await?;
    let mut ends = offsets::high_watermarks(&server.admin, &partitions).await?;
    let is_complete = |mark: &Mark, ends: &Offsets| {
        mark.status != MarkStatus::Replacing && offsets::shortfall(&mark.frontier, ends) == 0
    };
    loop {
        let request = ends.iter().map(|(key, end)| (key.partition, *end)).collect();
        server.cuts.history.write(&CutRecord::Cut(topic.into(), request));
        let mut changes = server.cuts.changes();
        let last_mark = || server.cuts.history.last_mark(topic);
        let marked = async {
            while !last_mark().is_some_and(|mark| is_complete(&mark, &ends)) {
                changes.changed().await.expect("the server holds the sender");
            }
        };
        if tokio::time::timeout(REQUEST_INTERVAL, marked).await.is_ok() {
            return Ok(());
        }
        ends = offsets::reachable(&server.admin, &ends).await?;
    }
}

/// Waits for a mark of the view that has reached `ends`.
async fn wait_for_mark(
    server: &Server,
    view: &RunningView,
    mut ends: Offsets,
    report: &(impl Fn(i64) + Sync),
) -> Result<(), Error> {
    let query = &view.query.query;
    let sources: Vec<_> = ends.keys().cloned().collect();
    let mut changes = server.cuts.changes();
    let mut check_at = Instant::now() + POLL_INTERVAL_MAX;
    loop {
        let mark = server.cuts.history.last_mark(&query.sink_topic);
        let mark = mark.filter(|mark| *mark.writer == *query.config.application_id());
        let has_reached = |mark: Arc<Mark>| {
            offsets::shortfall(&mark.frontier, &ends) == 0 && has_current_topics(server, &mark)
        };
        if mark.is_some_and(has_reached) {
            report(0);
            return Ok(());
        }
        if tokio::time::timeout_at(check_at, changes.changed()).await.is_err()
            || Instant::now() >= check_at
        {
            // Only the commits show the progress of a long step.
            let positions = offsets::positions(&server.admin, query, &sources).await?;
            report(offsets::distance(&positions, &ends).max(1));
            ends = offsets::reachable(&server.admin, &ends).await?;
            check_at = Instant::now() + POLL_INTERVAL_MAX;
        }
    }
}

/// Returns false if a mark's offsets belong to a topic that has been deleted and created again.
fn has_current_topics(server: &Server, mark: &Mark) -> bool {
    let image = server.admin.cluster().metadata();
    mark.topic_ids.iter().all(|(topic, id)| {
        let current = image.topic_id(topic);
        current.is_zero() || *current.as_bytes() == id.to_be_bytes()
    })
}

/// Waits until the view has read its sources up to `ends`. Like the following functions, it passes
/// the number of offsets that it still awaits to `report`.
pub(super) async fn wait_for_sources(
    server: &Server,
    view: &RunningView,
    mut ends: Offsets,
    report: &(impl Fn(i64) + Sync),
) -> Result<(), Error> {
    if view.steps().is_some() {
        return wait_for_mark(server, view, ends, report).await;
    }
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
    if view.steps().is_some() {
        // Its mark has followed the results.
        return Ok(());
    }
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
