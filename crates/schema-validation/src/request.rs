//! The lookups of one produce request.
//!
//! A request keeps the answers that it has waited for. Its batches therefore share them, and a
//! repeated check makes progress even if the cache has evicted an entry in the meantime.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_broker::schema_validation::{RequestValidator, Verdict};
use ottla_metadata::config::schema_validation::ValidationRules;
use ottla_registry::framing::SchemaId;
use ottla_wire::records::Batch;
use tokio::time::Instant;

use crate::batch::{Findings, Problem, check_records};
use crate::cache::{Fact, Query};
use crate::common_ids::CommonIds;
use crate::lookups::{Answer, Cached, Cause, Lookups};
use crate::progress::Progress;

/// The bounds on how long a request waits for unknown IDs, within which its own timeout applies.
const WAIT_MIN: Duration = Duration::from_secs(1);
const WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a request waits for unknown IDs while the registry is failing. The requests that follow
/// it on its connection, which may have cached IDs, wait just as long.
const OUTAGE_WAIT: Duration = Duration::from_millis(250);

/// How long a request waits for the registry to confirm expired facts.
const REFRESH_WAIT: Duration = Duration::from_secs(1);

/// The maximum number of queries that one check collects.
const MISSING_MAX: usize = 64;

/// The steps after which a request validates no further content. A record that has begun is
/// finished, so every request makes progress.
const STEPS_MAX: usize = if cfg!(test) { 8 << 20 } else { 256 << 20 };

const INTERRUPTED: &str = "the request takes too many steps to validate at once; a retry continues \
     where it stopped";

/// A query that a check could not answer.
struct Missing {
    query: Query,
    topic: String,
    /// The expired fact, if there is one.
    fallback: Option<Fact>,
}

pub(crate) struct Request<'a> {
    lookups: &'a Arc<Lookups>,
    progress: &'a Progress,
    /// The steps that the validation of content has taken so far.
    steps: usize,
    timeout: Duration,
    /// The time of the first lookup, which is after the request arrived.
    first_lookup_at: Option<Instant>,
    answers: HashMap<Query, Answer, foldhash::fast::RandomState>,
    /// The queries that the current check could not answer, in the order of their records.
    missing: Vec<Missing>,
    /// The reason why the current check cannot be completed.
    unavailable: Option<Arc<str>>,
    /// The topic and the IDs that the fast path has accepted last.
    accepted: Option<(String, CommonIds)>,
}

impl<'a> Request<'a> {
    pub(crate) fn new(
        lookups: &'a Arc<Lookups>,
        progress: &'a Progress,
        timeout: Duration,
    ) -> Self {
        Self {
            lookups,
            progress,
            steps: 0,
            timeout: timeout.clamp(WAIT_MIN, WAIT_MAX),
            first_lookup_at: None,
            answers: HashMap::default(),
            missing: Vec::new(),
            unavailable: None,
            accepted: None,
        }
    }

    /// Answers a query without waiting, or notes it for the next lookup.
    pub(crate) fn resolve(&mut self, topic: &str, query: Query) -> Result<Fact, Problem> {
        let fallback = match self.answers.get(&query) {
            Some(Answer::Found(fact)) => return Ok(fact.clone()),
            Some(Answer::Rejected(reason)) => {
                return Err(Problem::invalid(format!(
                    "has schema ID {}, which {reason}",
                    query.id
                )));
            }
            Some(Answer::Unavailable(reason)) => {
                self.unavailable = Some(Arc::clone(reason));
                return Err(Problem::Undecided);
            }
            None => match self.lookups.cached(&query) {
                Cached::Usable(fact) => return Ok(fact),
                Cached::Expired(fact) => Some(fact),
                Cached::Missing => None,
            },
        };
        if self.missing.len() < MISSING_MAX
            && !self.missing.iter().any(|known| known.query == query)
        {
            self.missing.push(Missing { query, topic: topic.to_owned(), fallback });
        }
        Err(Problem::Undecided)
    }

    /// Returns true if the current check should stop, because it cannot note any more queries.
    pub(crate) fn is_saturated(&self) -> bool {
        self.missing.len() >= MISSING_MAX
    }

    pub(crate) fn spend(&mut self, steps: usize) {
        self.steps += steps;
    }

    /// Returns true if the request must not validate any more content.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.steps > STEPS_MAX
    }

    /// Returns true if the IDs are known to be registered under the topic's subjects.
    fn accepts(&mut self, topic: &str, ids: CommonIds) -> bool {
        if self.accepted.as_ref().is_some_and(|(name, known)| name == topic && *known == ids) {
            return true;
        }
        let are_registered =
            [("key", ids.key), ("value", ids.value)].into_iter().all(|(field, id)| {
                id.is_none_or(|id| {
                    self.resolve(topic, Query::for_topic(topic, field, SchemaId::Id(id))).is_ok()
                })
            });
        if are_registered {
            self.accepted = Some((topic.to_owned(), ids));
        }
        are_registered
    }

    async fn answer(&self, missing: &Missing, since: Instant) -> Answer {
        let Missing { query, topic, fallback } = missing;
        let Some(fact) = fallback else {
            let wait = if self.lookups.is_failing() { OUTAGE_WAIT } else { self.timeout };
            return self.lookups.ask(query, Cause::Miss { topic }, since, since + wait).await;
        };
        match self.lookups.ask(query, Cause::Refresh, since, since + REFRESH_WAIT).await {
            Answer::Unavailable(_) => Answer::Found(fact.clone()),
            answer => answer,
        }
    }
}

#[async_trait]
impl RequestValidator for Request<'_> {
    fn check(&mut self, topic: &str, rules: ValidationRules, batch: &Batch) -> Verdict {
        if CommonIds::find(rules, batch).is_some_and(|ids| self.accepts(topic, ids)) {
            return Verdict::Valid;
        }
        self.missing.clear();
        let known = self.progress.valid_records(topic, rules, batch);
        let Findings { errors, valid_records, is_interrupted } =
            check_records(self, topic, rules, batch, known);
        if is_interrupted && valid_records > known {
            self.progress.save(topic, rules, batch, valid_records);
        }
        match self.unavailable.take() {
            _ if !errors.is_empty() => Verdict::Invalid(errors),
            Some(reason) => Verdict::Unavailable(reason.to_string()),
            None if !self.missing.is_empty() => Verdict::NeedsLookup,
            None if is_interrupted => Verdict::Unavailable(INTERRUPTED.to_owned()),
            None => Verdict::Valid,
        }
    }

    async fn look_up(&mut self) {
        let since = *self.first_lookup_at.get_or_insert_with(Instant::now);
        for missing in std::mem::take(&mut self.missing) {
            let answer = self.answer(&missing, since).await;
            let is_found = matches!(answer, Answer::Found(_));
            self.answers.insert(missing.query, answer);
            // One record decides the batch, so arbitrary data costs one lookup per batch.
            if !is_found {
                break;
            }
        }
    }
}
