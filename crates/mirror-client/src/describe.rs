//! Combines the brokers' views. The broker with the newest metadata decides which mirrors and
//! partitions exist, and each partition's leader supplies the details.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_mirror::config::Patterns;
use ottla_mirror::protocol::{Freshness, MirrorListing, PartitionStatus, Request, Response, State};
use tokio::time::{Instant, sleep};

use crate::client::{BrokerResponse, POLL_INTERVAL, SHORT_TIMEOUT};
use crate::{Error, MirrorClient};

/// The timeout for a description that includes the source's current offsets.
const FRESH_TIMEOUT: Duration = Duration::from_secs(15);

impl MirrorClient {
    /// Lists the mirrors, with the errors of all brokers that respond.
    ///
    /// # Errors
    /// Fails if no broker accepts the request.
    pub async fn list(&self) -> Result<Vec<MirrorListing>, Error> {
        let mut mirrors: Vec<MirrorListing> = Vec::new();
        for view in self.views(&Request::List, SHORT_TIMEOUT).await? {
            let Response::Mirrors(mut newer) = view.response else {
                return Err(Error::unexpected_response());
            };
            for mirror in &mut newer {
                if let Some(older) = mirrors.iter_mut().find(|older| older.name == mirror.name) {
                    mirror.errors.append(&mut older.errors);
                    mirror.errors.sort();
                    mirror.errors.dedup();
                }
            }
            mirrors = newer;
        }
        Ok(mirrors)
    }

    /// Describes the partitions of one mirror or of all mirrors, in order. A partition whose leader
    /// has not responded has no destination offset.
    ///
    /// # Errors
    /// Fails if the mirror does not exist, or if no broker accepts the request.
    pub async fn describe(
        &self,
        mirror: Option<&str>,
        freshness: Freshness,
    ) -> Result<Vec<PartitionStatus>, Error> {
        let request = Request::Describe { mirror: mirror.map(str::to_owned), freshness };
        let limit = if freshness == Freshness::Cached { SHORT_TIMEOUT } else { FRESH_TIMEOUT };
        merge(self.views(&request, limit).await?)
    }

    /// Describes all mirrors with the last known offsets. Asks only `brokers`, and only once.
    ///
    /// # Errors
    /// Fails if none of the brokers accepts the request.
    pub async fn describe_on(&self, brokers: &[i32]) -> Result<Vec<PartitionStatus>, Error> {
        let request = Request::Describe { mirror: None, freshness: Freshness::Cached };
        let calls = brokers.iter().map(|broker| self.call(*broker, &request, SHORT_TIMEOUT));
        merge(successes(join_all(calls).await)?)
    }

    /// Returns the topics that match `patterns` and that the mirror has never been able to copy.
    ///
    /// # Errors
    /// Fails if the mirror cannot be described, or if a pattern is invalid.
    pub async fn rejected_topics(
        &self,
        mirror: &str,
        patterns: &[String],
    ) -> Result<Vec<String>, Error> {
        let topics = Patterns::new(patterns).map_err(Error::Rejected)?;
        let mut partitions = self.select(mirror, &topics, Freshness::Cached).await?;
        partitions.retain(|row| is_rejected(row) && row.state == State::Failed);
        Ok(topic_names(&partitions))
    }

    /// Describes the partitions of the topics that match `topics`.
    pub(crate) async fn select(
        &self,
        mirror: &str,
        topics: &Patterns,
        freshness: Freshness,
    ) -> Result<Vec<PartitionStatus>, Error> {
        let mut partitions = self.describe(Some(mirror), freshness).await?;
        partitions.retain(|partition| topics.matches(&partition.topic));
        Ok(partitions)
    }

    /// Describes a mirror until all partitions satisfy `is_done` or the deadline has passed.
    ///
    /// # Errors
    /// Fails like [`Self::describe`].
    pub async fn describe_until(
        &self,
        mirror: &str,
        freshness: Freshness,
        deadline: Instant,
        is_done: impl Fn(&PartitionStatus) -> bool,
    ) -> Result<Vec<PartitionStatus>, Error> {
        loop {
            let partitions = self.describe(Some(mirror), freshness).await?;
            if partitions.iter().all(&is_done) || Instant::now() >= deadline {
                return Ok(partitions);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns at least one broker's response. The response with the newest metadata is the last.
    async fn views(
        &self,
        request: &Request,
        limit: Duration,
    ) -> Result<Vec<BrokerResponse>, Error> {
        let deadline = self.deadline();
        loop {
            match successes(self.call_all(request, limit).await?) {
                Err(error) if error.is_retriable() && Instant::now() < deadline => {}
                result => return result,
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns true if the partition belongs to a source topic that the mirror cannot copy.
#[must_use]
pub fn is_rejected(partition: &PartitionStatus) -> bool {
    partition.leader_epoch < 0
}

/// Returns a partition's error, or else its notices about lost records.
#[must_use]
pub fn error_message(partition: &PartitionStatus) -> Option<String> {
    let losses = partition.notices.iter().filter(|notice| notice.is_loss());
    let losses: Vec<String> =
        losses.map(ToString::to_string).chain(partition.loss.clone()).collect();
    partition.error.clone().or_else(|| (!losses.is_empty()).then(|| losses.join(" ")))
}

/// Returns each of a partition's notices after the partition's name.
pub fn notices(partition: &PartitionStatus) -> impl Iterator<Item = String> {
    let notices = partition.notices.iter().map(ToString::to_string).chain(partition.loss.clone());
    notices.map(|notice| format!("{}: {notice}", name(partition)))
}

/// Returns the topics of partitions that are in order.
#[must_use]
pub fn topic_names(partitions: &[PartitionStatus]) -> Vec<String> {
    let topics = partitions.chunk_by(|left, right| left.topic == right.topic);
    topics.map(|rows| rows[0].topic.clone()).collect()
}

pub(crate) fn name(partition: &PartitionStatus) -> String {
    format!("{}-{}", partition.topic, partition.partition)
}

/// Describes a partition's state and error in sentences.
pub(crate) fn state_message(partition: &PartitionStatus) -> String {
    let state = format!("{} is in the state {}.", name(partition), partition.state.name());
    match &partition.error {
        Some(error) => format!("{state} {error}"),
        None => state,
    }
}

/// Sorts the responses by metadata offset. If there are only errors, prefers a permanent one.
fn successes(results: Vec<Result<BrokerResponse, Error>>) -> Result<Vec<BrokerResponse>, Error> {
    if results.iter().all(Result::is_err) {
        let errors = results.into_iter().filter_map(Result::err);
        return errors.min_by_key(Error::is_retriable).map_or(Ok(Vec::new()), Err);
    }
    let mut views: Vec<BrokerResponse> = results.into_iter().flatten().collect();
    views.sort_by_key(|view| view.offset);
    Ok(views)
}

fn merge(views: Vec<BrokerResponse>) -> Result<Vec<PartitionStatus>, Error> {
    let key = |row: &PartitionStatus| {
        (row.mirror.clone(), row.topic.clone(), row.partition, row.leader_epoch)
    };
    let mut from_leaders = BTreeMap::new();
    let mut newest = Vec::new();
    for view in views {
        let Response::Partitions(rows) = view.response else {
            return Err(Error::unexpected_response());
        };
        let led = rows.iter().filter(|row| row.leader == view.broker);
        from_leaders.extend(led.map(|row| (key(row), row.clone())));
        newest = rows;
    }
    for row in newest.iter_mut().filter(|row| !is_rejected(row)) {
        match from_leaders.remove(&key(row)) {
            Some(from_leader) => *row = from_leader,
            None if row.error.is_some() => {}
            None if row.leader < 0 => row.error = Some("The partition has no leader.".to_owned()),
            None => {
                let leader = row.leader;
                row.error =
                    Some(format!("Its leader, broker {leader}, has not confirmed the state."));
            }
        }
        if row.state == State::Paused && row.destination_offset.is_none() {
            row.state = State::Pausing;
        }
    }
    newest.sort_by_cached_key(key);
    Ok(newest)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns a partition that has caught up at offset 7, as broker 1 describes it.
    pub(crate) fn caught_up() -> PartitionStatus {
        PartitionStatus {
            mirror: "m".to_owned(),
            topic: "t".to_owned(),
            partition: 0,
            state: State::Mirroring,
            leader: 1,
            leader_epoch: 3,
            destination_offset: Some(7),
            source_offset: Some(7),
            is_source_fresh: true,
            is_unstable: false,
            retry_attempt: 0,
            error: None,
            notices: Vec::new(),
            loss: None,
            expired: None,
        }
    }

    #[test]
    fn only_the_leader_in_the_newest_epoch_confirms_a_row() {
        let view = |broker, row| BrokerResponse {
            broker,
            offset: broker.into(),
            response: Response::Partitions(vec![row]),
        };
        let merged = |newest| {
            merge(vec![view(1, caught_up()), view(2, newest)]).expect("valid views").remove(0)
        };
        let follower = PartitionStatus { destination_offset: None, ..caught_up() };
        assert_eq!(merged(follower.clone()), caught_up());
        let paused = merged(PartitionStatus { state: State::Paused, leader_epoch: 4, ..follower });
        assert_eq!((paused.state, paused.destination_offset), (State::Pausing, None));
    }
}
