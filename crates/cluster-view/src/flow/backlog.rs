//! The backlog of a sink or query, including partitions without a committed offset.

use futures_util::future::try_join;
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error};

use crate::groups::{self, Position};
use crate::timeouts::with_timeout;
use crate::topics::{offsets, online_partitions};

/// Returns a group's positions in all partitions of `topics`.
///
/// # Errors
/// Fails if the cluster does not respond in time.
pub async fn backlog(
    admin: &Admin,
    group: &str,
    topics: &[String],
) -> Result<Vec<Position>, Error> {
    let names: Vec<&str> = topics.iter().map(String::as_str).collect();
    let logs = async {
        let image = admin.cluster().refresh(Topics::Named { names: &names, create: false }).await?;
        let known = names.iter().filter_map(|name| image.topic(name));
        let partitions: Vec<_> = known.flat_map(online_partitions).collect();
        offsets(admin, &partitions).await
    };
    let (group, logs) =
        try_join(groups::find(admin, group), with_timeout("ListOffsets", logs)).await?;
    let known = group.map(|group| group.positions).unwrap_or_default();
    let position =
        |(partition, log)| match known.binary_search_by(|item| item.partition.cmp(&partition)) {
            Ok(index) => Position { log: Some(log), ..known[index].clone() },
            Err(_) => Position { log: Some(log), ..Position::new(partition) },
        };
    Ok(logs.into_iter().map(position).collect())
}
