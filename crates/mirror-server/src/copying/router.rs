//! Finds each partition's leader on the source, and passes the partition to a fetcher.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::config::broker::MIRROR_NUM_REPLICA_FETCHERS;
use ottla_mirror::command::Event;
use ottla_mirror::state::Phase;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};

use super::Throttle;
use super::fetcher::{Fetcher, Inbox};
use super::offsets::{Routed, topic_names};
use super::partition::{Interruption, PartitionCopy, Step};
use crate::link::Link;
use crate::source::{MirrorError, SourceLeader, SourceMetadata};

/// Minimum time between requests for the source's metadata.
const METADATA_INTERVAL: Duration = Duration::from_millis(50);

/// The wait while no partition needs a route. Any change ends it.
const IDLE_WAIT: Duration = Duration::from_secs(60);

pub(super) async fn run(link: Arc<Link>, throttle: Arc<Throttle>) {
    let per_broker = link.host.broker.values().size(MIRROR_NUM_REPLICA_FETCHERS).max(1);
    let mut changed = link.copies.subscribe();
    let mut fetchers = JoinSet::new();
    let mut inboxes: BTreeMap<(String, usize), Arc<Inbox>> = BTreeMap::new();
    let mut turns: BTreeMap<i32, usize> = BTreeMap::new();
    loop {
        let (due, next_at) = due_partitions(&link);
        if due.is_empty() {
            let _ = timeout_at(next_at, changed.changed()).await;
            continue;
        }
        let metadata = link.source.metadata(Some(&topic_names(&due))).await;
        for copy in due {
            let routed = route(&copy, metadata.as_ref());
            let mut progress = copy.progress.lock();
            if !matches!(progress.step, Step::Routing(_)) {
                continue;
            }
            let leader = match routed {
                Ok(leader) => Arc::new(leader),
                Err(cause) => {
                    copy.interrupt(&link, &mut progress, cause);
                    continue;
                }
            };
            progress.step = Step::Fetching(Arc::clone(&leader));
            drop(progress);

            let turn = turns.entry(leader.node_id).or_default();
            *turn = (*turn + 1) % per_broker;
            let inbox = inboxes.entry((leader.address.clone(), *turn)).or_insert_with(|| {
                let inbox = Arc::default();
                fetchers
                    .spawn(Fetcher::new(&link, &throttle, &leader.address).run(Arc::clone(&inbox)));
                inbox
            });
            inbox.push(Routed { copy, leader });
        }
        sleep(METADATA_INTERVAL).await;
    }
}

/// Returns the partitions that need a route now, and when the next one will.
fn due_partitions(link: &Link) -> (Vec<Arc<PartitionCopy>>, Instant) {
    let now = Instant::now();
    let mut due = Vec::new();
    let mut next_at = now + IDLE_WAIT;
    for copy in link.copies.all().values() {
        match copy.progress.lock().step {
            Step::Routing(at) if at <= now => due.push(Arc::clone(copy)),
            Step::Routing(at) => next_at = next_at.min(at),
            _ => {}
        }
    }
    (due, next_at)
}

fn route(
    copy: &PartitionCopy,
    metadata: Result<&SourceMetadata, &MirrorError>,
) -> Result<SourceLeader, Interruption> {
    copy.check_responsive()?;
    let leader = match copy.source_leader(metadata.map_err(MirrorError::clone)?) {
        // Without topic IDs, a retry could continue with another topic of the same name.
        Err(MirrorError::Failed(reason)) if copy.source_topic_id.is_zero() => {
            return Err(Interruption::permanent(reason));
        }
        leader => leader?,
    };
    if copy.stored.phase != Phase::Mirroring {
        return Ok(leader);
    }
    if leader.epoch > copy.leader_epoch.0 {
        return Err(Interruption::Report(Event::SourceEpoch(leader.epoch), None));
    }
    match copy.last_epoch() {
        Some(last) if (0..last).contains(&leader.epoch) => Err(MirrorError::Failed(format!(
            "The source's leader epoch {} is older than the epoch {last} of the mirrored records. \
             The source may have been restored from a backup.",
            leader.epoch
        ))
        .into()),
        _ => Ok(leader),
    }
}
