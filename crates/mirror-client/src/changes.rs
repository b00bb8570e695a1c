//! Creates, alters and deletes mirrors, and changes the states of their topics.

use std::collections::BTreeSet;

use ottla_mirror::command::Action;
use ottla_mirror::config::{Patterns, Properties};
use ottla_mirror::protocol::{
    Finding, Freshness, Part, PartitionStatus, Preview, Request, Response, State,
};

use crate::client::{SHORT_TIMEOUT, findings};
use crate::describe::state_message;
use crate::{Error, MirrorClient, is_rejected, topic_names};

impl MirrorClient {
    /// Creates a mirror, and returns warnings. The brokers resolve references to config providers.
    ///
    /// # Errors
    /// Fails if the mirror exists or a setting is invalid.
    pub async fn create(
        &self,
        mirror: &str,
        properties: Properties,
    ) -> Result<Vec<Finding>, Error> {
        let id = self.cluster.random().next_u64();
        findings(self.change(&Request::Create { mirror: mirror.to_owned(), id, properties }).await?)
    }

    /// Returns what would happen if the mirror had `properties`, or else its current settings, and if
    /// `patterns` were started.
    ///
    /// # Errors
    /// Fails if a setting is invalid, or if a broker or the source does not respond.
    pub async fn preview(
        &self,
        mirror: &str,
        properties: Option<Properties>,
        patterns: &[String],
    ) -> Result<Preview, Error> {
        let patterns = patterns.to_vec();
        let request = Request::Preview { mirror: mirror.to_owned(), properties, patterns };
        let mut all = Preview::default();
        for result in self.call_all(&request, self.cluster.config().request_timeout).await? {
            let Response::Preview(preview) = result?.response else {
                return Err(Error::unexpected_response());
            };
            all.created.extend(preview.created);
            all.reversed.extend(preview.reversed);
            all.tails.extend(preview.tails);
            all.warnings.extend(preview.warnings);
        }
        // Every broker lists a partition without a leader.
        all.tails.sort_by_key(|tail| (tail.topic.clone(), tail.partition));
        all.tails.dedup_by_key(|tail| (tail.topic.clone(), tail.partition));
        Ok(all)
    }

    /// Replaces a mirror's settings, and returns warnings.
    ///
    /// # Errors
    /// Fails if the mirror does not exist or a setting is invalid.
    pub async fn alter(&self, mirror: &str, properties: Properties) -> Result<Vec<Finding>, Error> {
        findings(self.change(&Request::Alter { mirror: mirror.to_owned(), properties }).await?)
    }

    /// Deletes a mirror, and returns warnings.
    ///
    /// # Errors
    /// Fails if the mirror does not exist or has a topic that is not stopped.
    pub async fn delete(&self, mirror: &str) -> Result<Vec<Finding>, Error> {
        let existed = matches!(self.exists(mirror).await, Ok(true));
        if existed {
            self.sync_schemas(mirror).await;
        }
        let result = self.change(&Request::Delete { mirror: mirror.to_owned() }).await;
        // A retry is rejected if only the response to the first attempt was lost.
        if existed && matches!(result, Err(Error::Rejected(_))) && !self.exists(mirror).await? {
            return Ok(Vec::new());
        }
        findings(result?)
    }

    /// Adds topic patterns to a mirror, and returns the matching topics that it now copies.
    ///
    /// # Errors
    /// Fails if the mirror does not exist or a pattern is invalid.
    pub async fn start(&self, mirror: &str, patterns: &[String]) -> Result<Vec<String>, Error> {
        let topics = Patterns::new(patterns).map_err(Error::Rejected)?;
        // The response lacks the topics that the broker finds on the source after the change.
        self.apply(mirror, Action::Start, patterns).await?;
        let mut partitions = self.select(mirror, &topics, Freshness::Cached).await?;
        partitions.retain(|row| !is_rejected(row) && row.state != State::Stopped);
        Ok(topic_names(&partitions))
    }

    /// Pauses topics, and returns their partitions once the leaders have stopped copying.
    ///
    /// # Errors
    /// Fails if no topic matches, or if a leader does not confirm the pause in time.
    pub async fn pause(
        &self,
        mirror: &str,
        patterns: &[String],
    ) -> Result<Vec<PartitionStatus>, Error> {
        let topics = self.apply(mirror, Action::Pause, patterns).await?;
        let states = [State::Paused, State::Failed, State::Stopping, State::Stopped];
        self.confirm(mirror, &topics, &states).await
    }

    /// Resumes paused topics, and returns the matching topics.
    ///
    /// # Errors
    /// Fails if no topic matches.
    pub async fn resume(&self, mirror: &str, patterns: &[String]) -> Result<Vec<String>, Error> {
        self.apply(mirror, Action::Resume, patterns).await
    }

    /// Retries failed partitions and clears notices. Returns the matching topics.
    ///
    /// # Errors
    /// Fails if no topic matches.
    pub async fn recover(&self, mirror: &str, patterns: &[String]) -> Result<Vec<String>, Error> {
        self.apply(mirror, Action::Recover, patterns).await
    }

    /// Stops topics without the source, and returns their partitions once they are writable. The
    /// partitions' notices list the aborted transactions. A stop can be repeated.
    ///
    /// # Errors
    /// Fails if no topic matches, or if a leader does not complete the stop in time.
    pub async fn stop(
        &self,
        mirror: &str,
        patterns: &[String],
    ) -> Result<Vec<PartitionStatus>, Error> {
        let topics = self.apply(mirror, Action::Stop, patterns).await?;
        let partitions = self.confirm(mirror, &topics, &[State::Stopped]).await?;
        self.sync_schemas(mirror).await;
        Ok(partitions)
    }

    pub(crate) async fn apply(
        &self,
        mirror: &str,
        action: Action,
        patterns: &[String],
    ) -> Result<Vec<String>, Error> {
        let request =
            Request::Apply { mirror: mirror.to_owned(), action, patterns: patterns.to_vec() };
        match self.change(&request).await? {
            Response::Topics(topics) => Ok(topics),
            _ => Err(Error::unexpected_response()),
        }
    }

    /// Waits until the leader of each partition of `topics` reports one of `states`.
    pub(crate) async fn confirm(
        &self,
        mirror: &str,
        topics: &[String],
        states: &[State],
    ) -> Result<Vec<PartitionStatus>, Error> {
        let topics: BTreeSet<&String> = topics.iter().collect();
        let is_selected = |row: &PartitionStatus| topics.contains(&row.topic) && !is_rejected(row);
        let is_done = |row: &PartitionStatus| {
            !is_selected(row) || states.contains(&row.state) && row.destination_offset.is_some()
        };
        let result =
            self.describe_until(mirror, Freshness::Cached, self.deadline(), &is_done).await;
        let mut partitions = result.map_err(|error| Error::Unconfirmed(vec![error.to_string()]))?;
        partitions.retain(is_selected);
        let pending: Vec<String> =
            partitions.iter().filter(|row| !is_done(row)).map(state_message).collect();
        if pending.is_empty() { Ok(partitions) } else { Err(Error::Unconfirmed(pending)) }
    }

    /// Requests a round of schemas, which makes the registry writable once all topics are stopped.
    /// The brokers report a failure themselves.
    pub(crate) async fn sync_schemas(&self, mirror: &str) {
        let request = Request::Sync { mirror: mirror.to_owned(), part: Part::Schemas };
        let _ = self.call_any(&request, SHORT_TIMEOUT).await;
    }

    async fn exists(&self, mirror: &str) -> Result<bool, Error> {
        Ok(self.list().await?.iter().any(|listed| listed.name == mirror))
    }
}
