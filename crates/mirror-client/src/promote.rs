//! Promotion: a stop that loses nothing.
//!
//! 1. Copy the list of topics, so that no partition is missed.
//! 2. Wait until every partition has caught up, and its end has not moved for a second.
//! 3. Copy the ACLs, schemas, topics and group offsets a last time.
//! 4. Check that the ends have still not moved. Otherwise, start over.
//! 5. Stop exactly the checked topics. This is the only step that changes the mirror's state.
//! 6. Check that the source ends where the copy does.
//!
//! The destination cannot fence the source's producers, so a record can still arrive there between
//! steps 4 and 5. Step 6 reports such a record.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use ottla_mirror::command::Action;
use ottla_mirror::config::Patterns;
use ottla_mirror::protocol::{Finding, Freshness, Part, PartitionStatus, Request, State};
use ottla_mirror::state::Notice;
use tokio::time::{sleep, timeout};

use crate::client::{POLL_INTERVAL, SHORT_TIMEOUT};
use crate::describe::{name, state_message};
use crate::verify::{concerns, handover_differences, obstacle, part_name};
use crate::{Error, MirrorClient, is_rejected, notices, topic_names};

/// How long the source's ends must stay unchanged.
const QUIET_PERIOD: Duration = Duration::from_secs(1);

/// The result of a successful promotion.
#[derive(Clone, Debug, Default)]
pub struct Promotion {
    /// The topics that this promotion has checked and stopped.
    pub promoted: Vec<String>,
    /// The matching topics that were stopped earlier. They were not checked.
    pub already_stopped: Vec<String>,
    /// Remarks for the operator, as sentences.
    pub notes: BTreeSet<String>,
}

/// The end offset of each partition that is not stopped, by topic and index.
type Ends = BTreeMap<(String, i32), Option<i64>>;

/// Steps 1 to 4, which can be abandoned at any point.
struct Preparation<'a> {
    client: &'a MirrorClient,
    mirror: &'a str,
    topics: Patterns,
    /// Why the last check failed.
    obstacles: Vec<String>,
    /// The thing that the current step waits for.
    step: String,
    promotion: Promotion,
}

impl MirrorClient {
    /// Stops the matching topics as soon as their copy is complete, which must be within `limit`.
    ///
    /// # Errors
    /// After [`Error::NotPromoted`], no topic has changed its state. After [`Error::Inexact`], the
    /// topics are stopped, but the source has taken more records or could not be asked.
    pub async fn promote(
        &self,
        mirror: &str,
        patterns: &[String],
        limit: Duration,
    ) -> Result<Promotion, Error> {
        let mut preparation = Preparation {
            client: self,
            mirror,
            topics: Patterns::new(patterns).map_err(Error::Rejected)?,
            obstacles: Vec::new(),
            step: "the destination's brokers".to_owned(),
            promotion: Promotion::default(),
        };
        let result = timeout(limit, preparation.run()).await;
        let Preparation { mut obstacles, step, mut promotion, .. } = preparation;
        let Ok(result) = result else {
            // The obstacles come first, because the limit can end a repeated attempt at any step.
            obstacles
                .push(format!("Timed out after {limit:?}. The last attempt had reached {step}."));
            return Err(Error::NotPromoted(obstacles));
        };
        result.map_err(|error| Error::NotPromoted(vec![error.to_string()]))?;

        // The period is the only character of a topic name that has a meaning in a pattern.
        let exact: Vec<String> =
            promotion.promoted.iter().map(|topic| topic.replace('.', "\\.")).collect();
        if !exact.is_empty() {
            self.apply(mirror, Action::Promote, &exact).await?;
        }
        let all = [promotion.promoted.as_slice(), &promotion.already_stopped].concat();
        for pattern in patterns {
            if Patterns::new([pattern]).is_ok_and(|one| !all.iter().any(|topic| one.matches(topic)))
            {
                promotion.notes.insert(format!("No topic of the mirror matches '{pattern}'."));
            }
        }
        let mut stopped = self.confirm(mirror, &all, &[State::Stopped]).await?;
        stopped.retain(|row| promotion.promoted.contains(&row.topic));
        let result = self.check_handover(mirror, &stopped).await;
        self.sync_schemas(mirror).await;
        promotion.notes.extend(stopped.iter().flat_map(notices));
        result.map(|()| promotion)
    }

    async fn check_handover(&self, mirror: &str, stopped: &[PartitionStatus]) -> Result<(), Error> {
        let topics: BTreeSet<&String> = stopped.iter().map(|row| &row.topic).collect();
        let is_done = |row: &PartitionStatus| row.is_source_fresh || !topics.contains(&row.topic);
        let result = self.describe_until(mirror, Freshness::Exact, self.deadline(), is_done).await;
        let current = result.map_err(|error| Error::Inexact(vec![error.to_string()]))?;
        let mut reasons = handover_differences(stopped, &current);
        for row in stopped {
            let aborts =
                row.notices.iter().filter(|notice| matches!(notice, Notice::Aborted { .. }));
            reasons.extend(aborts.map(|notice| format!("{}: {notice}", name(row))));
        }
        if reasons.is_empty() { Ok(()) } else { Err(Error::Inexact(reasons)) }
    }
}

impl Preparation<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        if self.is_already_stopped().await? {
            // A repeated promotion needs no source, but must not overlook a new topic there.
            let request = Request::Sync { mirror: self.mirror.to_owned(), part: Part::Topics };
            let _ = self.client.call_any(&request, SHORT_TIMEOUT).await;
            if self.is_already_stopped().await? {
                return Ok(());
            }
        }
        loop {
            match self.attempt().await {
                Ok(true) => return Ok(()),
                Ok(false) => {}
                Err(error) if error.is_retriable() => self.obstacles = vec![error.to_string()],
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn is_already_stopped(&mut self) -> Result<bool, Error> {
        let active = self.active_partitions(Freshness::Cached).await?;
        Ok(active.is_empty() && !self.promotion.already_stopped.is_empty())
    }

    /// Runs steps 1 to 4 once. Returns true if the topics can be stopped.
    async fn attempt(&mut self) -> Result<bool, Error> {
        self.promotion.notes.clear();
        if !self.sync(Part::Topics).await? {
            check_can_catch_up(&self.active_partitions(Freshness::Cached).await?)?;
            return Ok(false);
        }
        let ends = loop {
            let Some(ends) = self.ends().await? else {
                sleep(POLL_INTERVAL).await;
                continue;
            };
            sleep(QUIET_PERIOD).await;
            if self.is_unchanged(&ends).await? {
                break ends;
            }
        };
        if !self.has_all_tombstones().await? {
            return Ok(false);
        }
        for part in [Part::Acls, Part::Schemas, Part::Topics, Part::Groups] {
            if !self.sync(part).await? {
                return Ok(false);
            }
        }
        self.is_unchanged(&ends).await
    }

    /// Compares the records of the partitions that the source has compacted while they were behind.
    async fn has_all_tombstones(&mut self) -> Result<bool, Error> {
        "the comparison of compacted partitions".clone_into(&mut self.step);
        let mut differences = Vec::new();
        for row in self.client.select(self.mirror, &self.topics, Freshness::Cached).await? {
            let is_suspect =
                row.notices.iter().any(|notice| matches!(notice, Notice::Compacted { .. }));
            if is_suspect && self.promotion.promoted.contains(&row.topic) {
                differences.extend(self.client.compare_records(&row).await);
            }
        }
        differences.retain(|finding| finding.is_unsafe);
        Ok(self.passes(differences.into_iter().map(|finding| finding.text).collect()))
    }

    /// Copies a part. Returns true if nothing is missing for the selected topics.
    async fn sync(&mut self, part: Part) -> Result<bool, Error> {
        self.step = format!("the source's {}", part_name(part));
        let request = Request::Sync { mirror: self.mirror.to_owned(), part };
        let findings = self.client.call_for_part(part, &request).await?;
        let (differences, notes): (Vec<Finding>, Vec<Finding>) = findings
            .into_iter()
            .filter(|finding| concerns(finding, &self.topics))
            .partition(|finding| finding.is_unsafe);
        self.promotion.notes.extend(notes.into_iter().map(|note| note.text));
        Ok(self.passes(differences.into_iter().map(|difference| difference.text).collect()))
    }

    async fn is_unchanged(&mut self, before: &Ends) -> Result<bool, Error> {
        let Some(after) = self.ends().await? else { return Ok(false) };
        let moved = after.into_iter().filter(|(partition, end)| before.get(partition) != Some(end));
        let reasons = moved.map(|((topic, index), _)| {
            format!("{topic}-{index} still takes writes on the source.")
        });
        Ok(self.passes(reasons.collect()))
    }

    /// Returns the ends if every partition has caught up.
    async fn ends(&mut self) -> Result<Option<Ends>, Error> {
        "a lag of 0 and a second without writes".clone_into(&mut self.step);
        let active = self.active_partitions(Freshness::Exact).await?;
        if active.is_empty() && self.promotion.already_stopped.is_empty() {
            return Err(Error::Rejected(format!("No topic of mirror '{}' matches.", self.mirror)));
        }
        check_can_catch_up(&active)?;
        self.promotion.notes.extend(active.iter().filter_map(|row| {
            let Range { start, end } = row.expired.clone()?;
            Some(format!(
                "{}: This cluster has deleted the offsets {start} to {}, which the source still has.",
                name(row),
                end - 1
            ))
        }));
        let has_caught_up = self.passes(active.iter().filter_map(obstacle).collect());
        let ends = active.into_iter().map(|row| ((row.topic, row.partition), row.source_offset));
        Ok(has_caught_up.then(|| ends.collect()))
    }

    /// Updates the promotion's topics, and returns the selected partitions that are not stopped.
    async fn active_partitions(
        &mut self,
        freshness: Freshness,
    ) -> Result<Vec<PartitionStatus>, Error> {
        let selected = self.client.select(self.mirror, &self.topics, freshness).await?;
        let (stopped, active): (Vec<_>, Vec<_>) = selected
            .into_iter()
            .partition(|row| matches!(row.state, State::Stopping | State::Stopped));
        self.promotion.already_stopped = topic_names(&stopped);
        self.promotion.promoted = topic_names(&active);
        Ok(active)
    }

    /// Returns true if there are no obstacles, and otherwise keeps them for the timeout's message.
    fn passes(&mut self, obstacles: Vec<String>) -> bool {
        if obstacles.is_empty() {
            return true;
        }
        self.obstacles = obstacles;
        false
    }
}

/// Fails if a partition waits for the operator.
fn check_can_catch_up(partitions: &[PartitionStatus]) -> Result<(), Error> {
    match partitions.iter().find(|row| row.state == State::Paused || is_rejected(row)) {
        Some(row) => Err(Error::Rejected(state_message(row))),
        None => Ok(()),
    }
}
