//! Groups of all kinds with their members and lag.
//!
//! Each broker is asked for all groups that it coordinates at once, so the number of requests follows that of brokers. A
//! broker that does not answer in time is named, and the groups of the others are there.
//!
//! # Layout
//! - `group`: a group and its positions in partitions
//! - `coordinator`: the groups of one broker; `members`: their members
//! - `logs`: offsets of partitions, and lag in time
//! - [`reset`]: new offsets for a group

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
pub use logs::waiting_times;

/// Groups that the user may describe.
#[derive(Debug, Default)]
pub struct Groups {
    /// Sorted by id.
    pub groups: Vec<Group>,
    /// Brokers whose groups are missing, with the reason.
    pub silent: Vec<(i32, Error)>,
}

/// All groups.
///
/// # Errors
/// No broker answers.
pub async fn all(admin: &Admin) -> Result<Groups, Error> {
    let mut found = without_logs(admin).await?;
    logs::add_to(admin, &mut found.groups).await;
    Ok(found)
}

/// Groups that have an offset or an assignment in a topic. They come with their positions in this topic alone, and with
/// all their members.
///
/// # Errors
/// No broker answers.
pub async fn of_topic(admin: &Admin, topic: &str) -> Result<Groups, Error> {
    let mut found = without_logs(admin).await?;
    found.groups.retain_mut(|group| {
        group.positions.retain(|position| *position.partition.topic == *topic);
        !group.positions.is_empty()
    });
    logs::add_to(admin, &mut found.groups).await;
    Ok(found)
}

/// The group of this id; `None` if there is none that the user may describe.
///
/// # Errors
/// A broker that may be its coordinator does not answer.
pub async fn one(admin: &Admin, id: &str) -> Result<Option<Group>, Error> {
    // FindCoordinator would create the offsets topic, and would not tell the kind of the group.
    let image = admin.cluster().refresh(Topics::None).await?;
    let ask = |broker: &i32| coordinator::groups(admin.cluster(), *broker, Some(id));
    let mut answers: FuturesUnordered<_> = image.nodes.keys().map(ask).collect();
    let mut outcome = Ok(None);
    while let Some(answer) = answers.next().await {
        match answer {
            Ok(groups) if groups.is_empty() => {}
            Ok(mut groups) => {
                logs::add_to(admin, &mut groups).await;
                return Ok(groups.pop());
            }
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

async fn without_logs(admin: &Admin) -> Result<Groups, Error> {
    let image = admin.cluster().refresh(Topics::None).await?;
    let ask = |broker: &i32| coordinator::groups(admin.cluster(), *broker, None);
    let answers = join_all(image.nodes.keys().map(ask)).await;
    let mut found = Groups::default();
    for (broker, answer) in image.nodes.keys().zip(answers) {
        match answer {
            Ok(groups) => found.groups.extend(groups),
            Err(error) => found.silent.push((*broker, error)),
        }
    }
    found.groups.sort_by(|left, right| left.id.cmp(&right.id));
    // Two brokers may list a group while it moves.
    found.groups.dedup_by(|left, right| left.id == right.id);
    Ok(found)
}
