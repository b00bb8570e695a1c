//! Groups of all types, with their members and lag.
//!
//! Groups are described in batches per coordinator, so the number of requests scales with the
//! number of brokers. If a broker times out, it is reported and the other brokers' groups are still
//! returned.

mod coordinator;
mod group;
mod logs;
mod members;
pub mod reset;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error};

pub use group::{Group, GroupKind, History, Member, Position, Trend};
pub(crate) use logs::offsets_at;
pub use logs::time_lags;

/// Groups that the user may describe.
#[derive(Debug, Default)]
pub struct Groups {
    /// Sorted by ID.
    pub groups: Vec<Group>,
    /// Brokers whose groups are missing, with the reason.
    pub failed_brokers: Vec<(i32, Error)>,
}

/// Returns all groups.
///
/// # Errors
/// Fails if no broker responds.
pub async fn all(admin: &Admin) -> Result<Groups, Error> {
    let mut found = without_log_offsets(admin).await?;
    logs::add_log_offsets(admin, &mut found.groups).await;
    Ok(found)
}

/// Returns the groups that have an offset or an assignment in `topic`. Each group includes all its
/// members, but only its positions in this topic.
///
/// # Errors
/// Fails if no broker responds.
pub async fn for_topic(admin: &Admin, topic: &str) -> Result<Groups, Error> {
    let mut found = without_log_offsets(admin).await?;
    found.groups.retain_mut(|group| {
        group.positions.retain(|position| *position.partition.topic == *topic);
        !group.positions.is_empty()
    });
    logs::add_log_offsets(admin, &mut found.groups).await;
    Ok(found)
}

/// Returns the group with this ID, or `None` if it does not exist or the user may not describe it.
///
/// # Errors
/// Fails if a broker that could be the group's coordinator does not respond.
pub async fn find(admin: &Admin, id: &str) -> Result<Option<Group>, Error> {
    // FindCoordinator would create the offsets topic, and it does not return the group type.
    let image = admin.cluster().refresh(Topics::None).await?;
    let fetch = |broker: &i32| coordinator::groups(admin.cluster(), *broker, Some(id));
    let mut results: FuturesUnordered<_> = image.nodes.keys().map(fetch).collect();
    let mut outcome = Ok(None);
    while let Some(response) = results.next().await {
        match response {
            Ok(groups) if groups.is_empty() => {}
            Ok(mut groups) => {
                logs::add_log_offsets(admin, &mut groups).await;
                return Ok(groups.pop());
            }
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

async fn without_log_offsets(admin: &Admin) -> Result<Groups, Error> {
    let image = admin.cluster().refresh(Topics::None).await?;
    let fetch = |broker: &i32| coordinator::groups(admin.cluster(), *broker, None);
    let results = join_all(image.nodes.keys().map(fetch)).await;
    let mut found = Groups::default();
    for (broker, response) in image.nodes.keys().zip(results) {
        match response {
            Ok(groups) => found.groups.extend(groups),
            Err(error) => found.failed_brokers.push((*broker, error)),
        }
    }
    found.groups.sort_by(|left, right| left.id.cmp(&right.id));
    // Two brokers may list the same group during a coordinator change.
    found.groups.dedup_by(|left, right| left.id == right.id);
    Ok(found)
}
