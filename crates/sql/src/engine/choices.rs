//! Makes the choices of a new ksqlDB query, and applies stored choices to its configuration.
//!
//! Explicit settings win over the choices, both when they are made and at every later start.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_streams_core::StreamsConfig;

use super::{Engine, PlanVersion, QueryChoices};
use crate::catalog::Source;
use crate::parser::syntax::{Query, Statement};
use crate::plan::{JoinInputs, PlannedQuery, REPARTITION_SOURCES, TABLE_FIRST};

const GUARANTEE: &str = "processing.guarantee";
const EXACTLY_ONCE: &str = "exactly_once_v2";
const ISOLATION: &str = "isolation.level";
pub(super) const COMMIT_INTERVAL: &str = "commit.interval.ms";
const TRANSACTION_TIMEOUT: &str = "transaction.timeout.ms";
const TASK_IDLE: &str = "max.task.idle.ms";
/// The Streams setting that preserves timestamp order across repartition topics.
const KEEP_ORDER: &str = "ottla.repartition.keep.order";
/// The Streams setting that extends [`KEEP_ORDER`] to all tasks.
pub(super) const SINGLE_THREAD: &str = "ottla.assignment.single.thread";

/// Under exactly-once, every result and every repartitioned record waits for a commit.
const EXACTLY_ONCE_COMMIT_INTERVAL_MS: i64 = 100;
/// A transaction may last as long as a broker's failover.
const TRANSACTION_TIMEOUT_MS: i64 = 40_000;
/// The default of the brokers' `transaction.max.timeout.ms`.
const TRANSACTION_TIMEOUT_MS_MAX: i64 = 900_000;
/// Default `max.task.idle.ms` for a stream-table join whose table passes through a repartition
/// topic. That topic can show no lag while another thread or server is still sending the table's
/// records, so without a wait the stream would overtake them.
const REPARTITIONED_TABLE_IDLE_MS: &str = "1000";

impl Engine {
    /// Prepares for a statement whose plan is not stored. `choices` are those with which its query
    /// has run, or `None` if the statement is new.
    pub fn set_headless(&mut self, choices: Option<QueryChoices>) {
        self.is_headless = true;
        self.context.version = PlanVersion::LATEST;
        self.context.choices = choices;
        self.context.is_from_earlier_release = false;
    }

    /// Returns the sources whose keys must be sampled before a statement is planned: those that a new
    /// join would read in the partitions that their producers chose.
    pub fn sources_to_sample(&self, statement: &Statement) -> Vec<Arc<Source>> {
        let is_ksqldb = !matches!(statement, Statement::CreateView(_));
        let query = statement.query().filter(|_| is_ksqldb);
        query.map_or_else(Vec::new, |query| self.joined_sources_to_sample(query))
    }

    /// Like [`sources_to_sample`](Self::sources_to_sample), for a persistent query or a push query.
    pub fn joined_sources_to_sample(&self, query: &Query) -> Vec<Arc<Source>> {
        if !self.is_free_join(query) {
            return Vec::new();
        }
        let Ok(planned) = self.planner().plan_for_client(query) else { return Vec::new() };
        let topics: Vec<_> =
            planned.rows.join_inputs().into_iter().flat_map(|join| join.topics).collect();
        let mut sources = self.query_sources(query);
        sources.retain(|source| {
            topics.contains(&source.format.topic) && self.partition_count(source) > 1
        });
        sources
    }

    /// Notes that one of the [`sources_to_sample`](Self::sources_to_sample) may have keys in other
    /// partitions than those to which a query would write them.
    pub fn distrust_placement(&mut self) {
        self.context.may_have_misplaced_keys = true;
    }

    /// Returns true if neither a setting nor an earlier run decides whether a join is repartitioned.
    fn is_free_join(&self, query: &Query) -> bool {
        !query.joins.is_empty()
            && self.context.choices.is_none()
            && !self.settings.contains_key(REPARTITION_SOURCES)
    }

    /// Returns true if a new query would miss matches unless it repartitions its sources.
    pub(super) fn must_repartition(&self, id: &str, query: &Query, planned: &PlannedQuery) -> bool {
        if !self.is_free_join(query) || self.inherited_choices(id).is_some() {
            return false;
        }
        let sources = self.query_sources(query);
        let has_different_counts = |join: &JoinInputs| {
            let topics: Vec<_> = join.topics.iter().chain(&join.windowed_topics).collect();
            let joined = sources.iter().filter(|source| topics.contains(&&source.format.topic));
            BTreeSet::from_iter(joined.map(|source| self.partition_count(source))).len() > 1
        };
        self.context.may_have_misplaced_keys
            || planned.rows.join_inputs().iter().any(has_different_counts)
    }

    /// Returns the choices of the query that a new one with this ID would replace.
    fn inherited_choices(&self, id: &str) -> Option<QueryChoices> {
        self.choices.get(id).copied().filter(|_| self.running.contains_key(id))
    }

    /// Returns the choices for the query with this ID. `new` applies unless it has run before.
    pub(super) fn query_choices(&self, id: &str, new: QueryChoices) -> QueryChoices {
        if self.is_replay() {
            return self.context.choices.unwrap_or_default();
        }
        let mut choices = self.inherited_choices(id).or(self.context.choices).unwrap_or(new);
        choices.is_exactly_once = match self.application_setting(GUARANTEE) {
            Some(guarantee) => guarantee == EXACTLY_ONCE,
            None => choices.is_exactly_once && !self.has_setting_against_transactions(),
        };
        if let Some(isolation) = self.application_setting(ISOLATION) {
            choices.reads_committed = isolation == "read_committed";
        }
        choices.with_validation_setting(&self.settings)
    }

    /// Returns true if transactions would override a setting, or could not start with it.
    fn has_setting_against_transactions(&self) -> bool {
        self.application_settings().any(|(key, value)| {
            let prefixes = ["main.consumer.", "consumer.", "producer."];
            let key = prefixes.iter().find_map(|prefix| key.strip_prefix(prefix)).unwrap_or(key);
            let value = value.trim().to_lowercase();
            match key {
                ISOLATION => value == "read_uncommitted",
                "acks" => value != "all" && value != "-1",
                "enable.idempotence" => value == "false",
                "retries" => value == "0",
                "max.in.flight.requests.per.connection" => value.parse().is_ok_and(|n: u32| n > 5),
                // A transaction cannot continue without a record that the broker has rejected.
                "production.exception.handler" | "default.production.exception.handler" => {
                    !value.ends_with(".defaultproductionexceptionhandler")
                }
                _ => false,
            }
        })
    }

    fn application_setting(&self, name: &str) -> Option<&str> {
        let matching = self.application_settings().filter(|(key, _)| *key == name);
        matching.last().map(|(_, value)| value.trim())
    }

    fn is_set_to(&self, name: &str, expected: &str) -> bool {
        self.application_setting(name).is_some_and(|value| value.eq_ignore_ascii_case(expected))
    }

    /// Sets a Streams setting, unless the user has set it.
    fn set_default(&self, config: &mut StreamsConfig, key: &str, value: impl ToString) {
        if self.application_setting(key).is_none() {
            config.set(key, value.to_string());
        }
    }

    /// Gives a query its isolation level and processing guarantee, and remembers its choices.
    pub(super) fn apply_choices(
        &mut self,
        id: &str,
        choices: QueryChoices,
        config: &mut StreamsConfig,
    ) {
        self.choices.insert(id.to_owned(), choices);
        if !choices.reads_committed {
            self.set_default(config, ISOLATION, "read_uncommitted");
        }
        if choices.is_exactly_once && !self.has_setting_against_transactions() {
            self.set_default(config, GUARANTEE, EXACTLY_ONCE);
        }
        if !choices.is_exactly_once || !config.is_exactly_once() {
            return;
        }
        self.set_default(config, COMMIT_INTERVAL, EXACTLY_ONCE_COMMIT_INTERVAL_MS);
        let interval_ms = config.number(COMMIT_INTERVAL).ok().flatten().unwrap_or(0);
        let timeout_ms =
            interval_ms.saturating_mul(3).clamp(TRANSACTION_TIMEOUT_MS, TRANSACTION_TIMEOUT_MS_MAX);
        if self.application_setting(TRANSACTION_TIMEOUT).is_none() {
            self.set_default(config, &format!("producer.{TRANSACTION_TIMEOUT}"), timeout_ms);
        }
    }

    /// Makes a query keep timestamp order across its repartition topics, if its result depends on it.
    pub(super) fn keep_order(&self, planned: &PlannedQuery, config: &mut StreamsConfig) {
        let rows = &planned.rows;
        if rows.depends_on_order() {
            self.set_default(config, KEEP_ORDER, true);
        }
        let may_choose_thread = !self.is_set_to(KEEP_ORDER, "false")
            && !self.is_set_to(SINGLE_THREAD, "false")
            && !self.is_set_to("group.protocol", "streams")
            && self.application_setting("task.assignor.class").is_none();
        if planned.choices.keeps_order_across_servers
            && rows.joins_across_repartition_topic()
            && may_choose_thread
        {
            self.set_default(config, SINGLE_THREAD, true);
        } else if self.context.version > PlanVersion::V1
            && rows.looks_up_repartitioned_table()
            // Every record from a priority table would restart the wait, and none would end it.
            && !self.setting(TABLE_FIRST).is_some_and(|on| on.eq_ignore_ascii_case("true"))
        {
            self.set_default(config, TASK_IDLE, REPARTITIONED_TABLE_IDLE_MS);
        }
    }
}
