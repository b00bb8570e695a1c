//! Keeps a mirror's table of led partitions in line with the metadata.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use ottla_mirror::state::{MirrorPartition, MirrorTopic, Phase, Status};
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::partition::{PartitionCopy, Progress, Step};
use crate::link::Link;
use crate::source::MirrorError;

/// Time between checks for logs that are being opened or created.
const LOGS_INTERVAL: Duration = Duration::from_millis(200);

/// Time between updates without a reason, which find logs that were replaced.
const UPDATE_INTERVAL: Duration = Duration::from_secs(10);

type Table = BTreeMap<TopicIdPartition, Arc<PartitionCopy>>;

/// The partitions of one mirror that this broker leads.
#[derive(Default)]
pub(crate) struct Copies {
    table: Mutex<Arc<Table>>,
    /// Signals that a partition has been passed to another task.
    changed: watch::Sender<()>,
    pub fetched_bytes: AtomicU64,
}

impl Copies {
    /// Returns the current table.
    pub fn all(&self) -> Arc<Table> {
        Arc::clone(&self.table.lock())
    }

    pub(super) fn signal(&self) {
        self.changed.send_replace(());
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }
}

pub(super) async fn run(link: Arc<Link>, mut metadata: watch::Receiver<()>) {
    loop {
        let wait = if update(&link) { UPDATE_INTERVAL } else { LOGS_INTERVAL };
        if let Ok(Err(_)) = tokio::time::timeout(wait, metadata.changed()).await {
            return;
        }
    }
}

/// Returns false if a led partition has no log yet.
fn update(link: &Link) -> bool {
    let image = link.host.image();
    let before = link.copies.all();
    let mut table = Table::new();
    let mut is_complete = true;
    for (topic, entry) in MirrorTopic::of_mirror(&image, &link.name) {
        let led = topic.partitions.iter().filter(|(_, each)| each.leader == link.host.node_id);
        for (index, assigned) in led {
            let id = TopicIdPartition::new(topic.id, *index);
            let hosted = link.host.broker.replicas.get(&topic.name, *index);
            let Some(partition) = hosted.filter(|hosted| hosted.topic_id() == topic.id) else {
                is_complete = false;
                continue;
            };
            let leader_epoch = assigned.leader_epoch;
            let known = before.get(&id).filter(|known| Arc::ptr_eq(&known.partition, &partition));
            if let Some(known) = known.filter(|known| known.leader_epoch == leader_epoch) {
                table.insert(id, Arc::clone(known));
            } else if let Some(stored) = MirrorPartition::find(&image, id) {
                let earlier = known.map(|known| known.progress.lock().clone()).unwrap_or_default();
                let progress = Mutex::new(first_progress(entry.status, &stored, &earlier));
                let source_topic_id = entry.source.topic_id;
                let copy =
                    PartitionCopy { partition, leader_epoch, stored, source_topic_id, progress };
                table.insert(id, Arc::new(copy));
            }
        }
    }
    for (id, known) in before.iter() {
        if !table.get(id).is_some_and(|current| Arc::ptr_eq(current, known)) {
            known.progress.lock().step = Step::Idle;
        }
    }
    *link.copies.table.lock() = Arc::new(table);
    link.copies.signal();
    is_complete
}

fn first_progress(status: Status, stored: &MirrorPartition, earlier: &Progress) -> Progress {
    let step = match stored.phase {
        Phase::Truncating { .. } | Phase::Stopping { .. } => Step::Local,
        _ if status != Status::Active || stored.failure.is_some() => Step::Idle,
        _ => Step::Routing(Instant::now()),
    };
    let unresolved_failure = match &earlier.error {
        _ if stored.phase.follows_source() => None,
        Some(MirrorError::Failed(reason)) => Some(reason.clone()),
        _ => earlier.unresolved_failure.clone(),
    };
    // A truncation changes the log too.
    let is_truncated = matches!(stored.phase, Phase::Aligning(_) | Phase::Truncating { .. });
    Progress {
        step,
        unresolved_failure,
        changed_ms: earlier.changed_ms.filter(|_| !is_truncated),
        complete_ms: earlier.complete_ms.filter(|_| !is_truncated),
        source_end: earlier.source_end,
        caught_up_ms: earlier.caught_up_ms,
        attempts: if stored.failure.is_some() { earlier.attempts } else { 0 },
        ..Progress::default()
    }
}
