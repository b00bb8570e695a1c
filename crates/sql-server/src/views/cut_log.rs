//! Follows and writes the service's topic of cuts and marks, once the service has a view that needs it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::IsolationLevel;
use ottla_client::{Error, ErrorCode, ProducerRecord, TopicPartition};
use ottla_sql::cuts::Cuts;
use ottla_state_topic::StateTopic;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::{RETRY_BACKOFF, RunningView, offsets};
use crate::persistent::create_compacted;
use crate::server::Server;

/// How long a poll waits before the follower checks that the topic still exists.
const POLL_TIMEOUT: Duration = Duration::from_secs(5);

/// This server's connection to the topic.
pub(crate) struct CutLog {
    pub history: Cuts,
    has_outgoing: Arc<Notify>,
    is_needed: Notify,
    /// The offset of the next record to apply, or `None` until the topic has been read to its end.
    position: watch::Sender<Option<i64>>,
    /// Why the cluster rejects the topic's creation or use.
    rejection: Mutex<Option<String>>,
}

impl Default for CutLog {
    fn default() -> Self {
        let has_outgoing = Arc::new(Notify::new());
        let notify = Arc::clone(&has_outgoing);
        Self {
            history: Cuts::new(move || notify.notify_one()),
            has_outgoing,
            is_needed: Notify::new(),
            position: watch::Sender::new(None),
            rejection: Mutex::default(),
        }
    }
}

impl CutLog {
    /// Returns a receiver that is notified of each new record.
    pub fn changes(&self) -> watch::Receiver<Option<i64>> {
        self.position.subscribe()
    }

    /// Returns why no view can advance, if that needs an operator.
    pub fn rejection(&self) -> Option<String> {
        self.rejection.lock().clone()
    }

    fn on_error(&self, topic: &str, error: &Error) {
        tracing::warn!(topic, %error, "cannot use the topic of the views' cuts, will retry");
        if error
            .code()
            .is_some_and(|code| !code.is_retriable() && code != ErrorCode::InconsistentTopicId)
        {
            *self.rejection.lock() =
                Some(format!("The server cannot use the topic {topic}: {error}"));
        }
    }
}

/// Tells the history which views are running, and the views their indexes and what to do about failed rows.
pub(super) fn update_views(server: &Server) {
    let metastore = server.metastore();
    let catalog = &metastore.engine.catalog;
    for (name, source) in &catalog.sources {
        if let Some(view) = RunningView::find(server, name) {
            // The positions of the columns are valid only for the query that has these columns.
            let is_current = source.query.as_ref() == Some(&view.query.query.id);
            if let Some(steps) = view.steps().filter(|_| is_current) {
                steps.set_indexes(catalog.indexed_columns(source));
            }
            view.steps().inspect(|steps| steps.set_on_error(view.on_error(server)));
            view.query.streams().inspect(|streams| streams.wake());
        }
    }
    let mut writers = server.metastore().replaced_writers.clone();
    writers.extend(server.queries().iter().filter_map(|running| running.mark_writer()));
    let is_needed = !writers.is_empty();
    server.cuts.history.set_writers(writers);
    if is_needed {
        server.cuts.is_needed.notify_one();
    }
}

/// Waits until this server has applied the records that exist now.
pub(super) async fn synchronize(server: &Server) -> Result<(), Error> {
    let mut positions = server.cuts.changes();
    positions.wait_for(Option::is_some).await.map(drop).expect("the server holds the sender");
    let partition = TopicPartition::new(server.config.cuts_topic(), 0);
    let end = offsets::high_watermarks(&server.admin, &[partition]).await?.into_values().max();
    positions
        .wait_for(|position| *position >= end)
        .await
        .map(drop)
        .expect("the server holds the sender");
    Ok(())
}

pub(super) async fn run(server: &Server) -> Infallible {
    server.cuts.is_needed.notified().await;
    let name = server.config.cuts_topic();
    let follow_again = async {
        loop {
            let Err(error) = Box::pin(follow(server, &name)).await;
            server.cuts.on_error(&name, &error);
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    };
    tokio::select! {
        never = follow_again => never,
        never = write(server, &name) => never,
    }
}

/// Reads the topic from its beginning, until it fails or turns out to have lost records.
async fn follow(server: &Server, name: &str) -> Result<Infallible, Error> {
    let log = &server.cuts;
    create_compacted(&server.admin, name, None).await?;
    let client = server.config.client.clone();
    let topic =
        StateTopic::find(&server.admin, name, client, IsolationLevel::ReadUncommitted).await?;
    let end = topic.end_offsets(IsolationLevel::ReadUncommitted).await?.get(&0).copied();
    let mut consumer = topic.reader().await?;
    log.position.send_replace(None);
    log.history.reset();
    log.rejection.lock().take();
    let mut next = 0;
    let mut changed = BTreeSet::new();
    loop {
        if Some(next) >= end {
            log.history.set_loaded();
            log.position.send_replace(Some(next));
            wake_views(server, &std::mem::take(&mut changed));
        }
        let records = consumer.poll(POLL_TIMEOUT).await?;
        topic.check_reader(&consumer)?;
        let position = consumer.position(&topic.partitions[0]).await?;
        if consumer.cluster().metadata().topic(name).is_none() {
            return Err(ErrorCode::UnknownTopicOrPartition.into());
        }
        for record in records.iter().filter(|record| record.partition == 0) {
            if record.offset < next {
                return Err(Error::Truncated { partition: record.topic_partition(), offset: next });
            }
            next = record.offset + 1;
            let key = record.key.as_deref().unwrap_or_default();
            changed.extend(log.history.apply(
                record.offset,
                record.timestamp,
                key,
                record.value.as_deref(),
            ));
        }
        next = next.max(position);
    }
}

/// Gives a turn to the views that these topics' new cuts and marks concern.
fn wake_views(server: &Server, changed: &BTreeSet<Arc<str>>) {
    for running in server.queries() {
        let query = &running.query;
        let mut topics = query.source_topics.iter().chain([&query.sink_topic]);
        if query.monitor.steps.is_some()
            && topics.any(|topic| changed.contains(&topic[..]))
            && let Some(streams) = running.streams()
        {
            streams.wake();
        }
    }
}

/// Sends the outgoing records. A view repeats those that do not arrive.
async fn write(server: &Server, name: &str) -> Infallible {
    loop {
        server.cuts.has_outgoing.notified().await;
        let mut deliveries = Vec::new();
        let written = async {
            for (key, value) in server.cuts.history.take_outgoing() {
                let record = ProducerRecord { value, ..ProducerRecord::new(name, "") };
                deliveries
                    .push(server.producer.send(record.with_key(key).with_partition(0)).await?);
            }
            futures_util::future::try_join_all(deliveries).await
        };
        match written.await {
            Ok(_) => drop(server.cuts.rejection.lock().take()),
            Err(error) => server.cuts.on_error(name, &error),
        }
    }
}
