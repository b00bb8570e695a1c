//! Periodically copies everything except records.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::config::broker::MIRROR_METADATA_REFRESH_INTERVAL_MS;
use ottla_mirror::protocol::{Finding, Part};
use ottla_mirror::state::{Mirror, MirrorTopic, Status};
use ottla_time::ExponentialBackoff;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::host::HostParts;
use crate::link::Link;
use crate::source::MirrorError;
use crate::{acls, groups, schemas, topics};

/// The time between the first rounds, and the first retries. It doubles up to the configured interval.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time before a failed round is retried.
const RETRY_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Starts a task for each part, so that one part's failure does not delay the others.
pub(crate) fn spawn(tasks: &mut JoinSet<()>, link: &Arc<Link>) {
    tasks.spawn(run(Arc::clone(link), Part::Topics, "topics"));
    tasks.spawn(run(Arc::clone(link), Part::Acls, "ACLs"));
    tasks.spawn(run(Arc::clone(link), Part::Schemas, "schemas"));
    tasks.spawn(run(Arc::clone(link), Part::Groups, "group offsets"));
}

/// Returns true if this broker copies the parts that belong to no particular broker.
pub(crate) fn is_responsible(host: &HostParts) -> bool {
    let image = host.image();
    image
        .brokers
        .values()
        .find(|broker| broker.is_active())
        .is_some_and(|first| first.id == host.node_id)
}

/// Copies a part now.
pub(crate) async fn sync(link: &Link, part: Part) -> Result<Vec<Finding>, MirrorError> {
    let _guard = link.round_locks[part as usize].lock().await;
    match part {
        Part::Topics => Box::pin(topics::sync(link)).await,
        Part::Acls => Ok([Box::pin(acls::sync(link)).await?, late_topics(link)].concat()),
        Part::Schemas => Box::pin(schemas::sync(link)).await,
        Part::Groups => Box::pin(groups::sync(link)).await,
    }
}

/// Compares a part with the source's.
pub(crate) async fn verify(link: &Link, part: Part) -> Result<Vec<Finding>, MirrorError> {
    match part {
        Part::Topics => Box::pin(topics::verify(link)).await,
        Part::Acls => Ok([Box::pin(acls::verify(link)).await?, late_topics(link)].concat()),
        Part::Schemas => Box::pin(schemas::verify(link)).await,
        Part::Groups => Box::pin(groups::verify(link)).await,
    }
}

/// Reports the topics that have started after this cluster took over the ACLs and schemas.
fn late_topics(link: &Link) -> Vec<Finding> {
    let image = link.host.image();
    let has_acls = link.config.acls.is_enabled() && !image.security.acls.is_empty();
    if !Mirror::is_stopped(&image, &link.name)
        || !(has_acls || schemas::has_url(&link.source.properties))
    {
        return Vec::new();
    }
    let topics = MirrorTopic::of_mirror(&image, &link.name).into_iter();
    let running = topics.filter(|(_, entry)| entry.status != Status::Stopped);
    let findings = running.map(|(topic, _)| {
        let text = format!(
            "ACLs and schemas have not been copied since the earlier topics were stopped. To copy \
             them again, --start topic '{}'.",
            topic.name
        );
        Finding::difference(text).about(&topic.name)
    });
    findings.collect()
}

async fn run(link: Arc<Link>, part: Part, name: &'static str) {
    let mut backoff = ExponentialBackoff::new(FIRST_INTERVAL, Duration::MAX);
    loop {
        let mut error = None;
        if part == Part::Groups || is_responsible(&link.host) {
            error = round_error(&link, part).await;
        } else {
            backoff.reset();
        }
        let mut delay = backoff.next_delay();
        if let Some(error) = error {
            if link.round_errors.lock().insert(name, error.clone()).is_none() {
                tracing::warn!(
                    mirror = link.name,
                    error,
                    "cannot copy the source's {name}, will retry"
                );
            }
            delay = delay.min(RETRY_INTERVAL_MAX);
        } else {
            link.round_errors.lock().remove(name);
        }
        wait(&link.host, delay).await;
    }
}

async fn round_error(link: &Link, part: Part) -> Option<String> {
    // A rejected topic is shown with its partitions, and offsets catch up by themselves.
    let is_shown = |topic: &String| {
        part == Part::Topics && MirrorTopic::writer(&link.host.image(), topic).is_some()
    };
    match sync(link, part).await {
        Ok(findings) => findings
            .into_iter()
            .find(|finding| finding.is_unsafe && finding.topic.as_ref().is_none_or(is_shown))
            .map(|finding| finding.text),
        // After a failover, the source is expected to be gone.
        Err(_) if part == Part::Topics && Mirror::is_stopped(&link.host.image(), &link.name) => {
            None
        }
        Err(error) => Some(error.to_string()),
    }
}

/// Waits for `delay` or for the configured interval, which can change in the meantime.
async fn wait(host: &HostParts, delay: Duration) {
    let started_at = Instant::now();
    loop {
        let interval = host.broker.values().duration(MIRROR_METADATA_REFRESH_INTERVAL_MS);
        let left = interval
            .map_or(delay, |interval| interval.min(delay))
            .saturating_sub(started_at.elapsed());
        if left.is_zero() {
            return;
        }
        sleep(left.min(FIRST_INTERVAL)).await;
    }
}
