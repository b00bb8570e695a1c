//! Schedules the tasks of materialized views at random, while their input arrives.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use ottla_sim_support::SimRng;
use ottla_sql::Engine;
use ottla_sql::engine::PersistentQuery;
use ottla_sql::parser::syntax::SourceKind;
use ottla_streams_core::topology::{PartitionCounts, TaskPlan};

use crate::cut_log::CutLog;
use crate::deployment::{Message, Outcome};
use crate::topics::Topics;
use crate::worker::{Cluster, Crashes, Pace, Worker};

pub const START_MS: i64 = 1_700_000_000_000;
pub const ROUND_MS: i64 = 250;
/// A query is considered finished after this many rounds without a result.
/// They are enough for a row to pass every shuffle, but take less than the default idle time.
pub const QUIET_ROUNDS: usize = 20;
const ROUNDS_MAX: usize = 1000;

pub struct Simulation {
    pub cluster: Cluster,
    pub workers: Vec<Worker>,
    sink_topics: Vec<String>,
}

impl Simulation {
    pub fn new(seed: u64, crashes: Crashes) -> Self {
        let cluster = Cluster {
            rng: SimRng::new(seed.rotate_left(32)),
            now: START_MS,
            frozen_broker: None,
            topics: Topics::default(),
            cuts: CutLog::default(),
            offsets: BTreeMap::new(),
            publications: Vec::new(),
            partition_counts: Arc::default(),
            crashes: Some(crashes),
            boundaries: 0,
            disk_reads: None,
        };
        Self { cluster, workers: Vec::new(), sink_topics: Vec::new() }
    }

    /// Adds the tasks of one of the engine's queries.
    pub fn start(&mut self, engine: &Engine, query: &PersistentQuery) -> Outcome<()> {
        let counts: &mut PartitionCounts = Arc::make_mut(&mut self.cluster.partition_counts);
        let sources = engine.catalog.sources.values();
        counts.extend(sources.map(|source| (source.format.topic[..].into(), source.partitions)));
        let plan = TaskPlan::new(&query.topology.topics(&query.config)?, counts)?;
        counts.extend(plan.internal_topics.into_iter().map(|topic| (topic.name, topic.partitions)));
        counts.extend(query.monitor.failure_topic.iter().map(|topic| (topic[..].into(), 1)));
        if query.monitor.steps.is_some() {
            if self.cluster.cuts.servers.is_empty() {
                self.cluster
                    .cuts
                    .add_server(engine.cuts.as_ref().expect("a view's steps follow cuts"));
            }
            self.cluster.cuts.add_view(query);
            self.workers.push(Worker::new(query, plan.tasks, &self.cluster)?);
        } else {
            for task in plan.tasks {
                self.workers.push(Worker::new(query, [task], &self.cluster)?);
            }
        }
        self.sink_topics.push(query.sink_topic.clone());
        Ok(())
    }

    /// Produces records, while the tasks do some of their work.
    pub fn feed(&mut self, input: &[Message]) -> Outcome<()> {
        for burst in bursts(&self.cluster.rng, input) {
            burst.iter().for_each(|message| self.cluster.topics.produce(message));
            self.random_turns(self.cluster.rng.pick(&[0, 1, 1, 3]))?;
        }
        self.random_turns(3)
    }

    /// Compacts the topics of about half of the engine's tables.
    pub fn compact(&mut self, engine: &Engine) {
        for source in engine.catalog.sources.values() {
            if source.kind == SourceKind::Table && self.cluster.rng.one_in(2) {
                self.cluster.topics.compact(&source.format.topic);
            }
        }
    }

    /// Produces records, and runs the tasks until the results no longer change.
    pub fn run(&mut self, input: &[Message]) -> Outcome<()> {
        self.feed(input)?;
        for _ in 0..3 {
            self.round()?;
        }
        let crashes = self.cluster.crashes.take();
        self.settle()?;
        self.cluster.crashes = crashes;
        Ok(())
    }

    /// Restarts about half of the tasks. After [`run`](Self::run), they have committed all their work.
    pub fn restart_some(&mut self) -> Outcome<()> {
        for worker in self.workers.iter_mut().filter(|_| self.cluster.rng.one_in(2)) {
            worker.restart(&self.cluster)?;
        }
        Ok(())
    }

    /// Gives the threads `average` turns for each of their tasks.
    fn random_turns(&mut self, average: usize) -> Outcome<()> {
        for _ in 0..average * self.workers.iter().map(|worker| worker.tasks.len()).sum::<usize>() {
            self.cluster.now += self.cluster.rng.pick(&[1, 1, 10, 120]);
            let index = self.cluster.rng.below(self.workers.len() as u64) as usize;
            self.turn(index, Pace::Random)?;
        }
        Ok(())
    }

    fn round(&mut self) -> Outcome<()> {
        self.cluster.now += ROUND_MS;
        (0..self.workers.len()).try_for_each(|index| self.turn(index, Pace::Full))
    }

    fn turn(&mut self, index: usize, pace: Pace) -> Outcome<()> {
        self.workers[index].turn(&mut self.cluster, pace)?;
        self.cluster.cuts.exchange(&self.cluster.rng, self.cluster.now, pace);
        Ok(())
    }

    /// Runs the tasks until the results no longer change.
    pub fn settle(&mut self) -> Outcome<()> {
        let mut results = 0;
        let mut quiet_rounds = 0;
        for _ in 0..ROUNDS_MAX {
            self.round()?;
            let sinks = self.sink_topics.iter();
            let count = sinks.flat_map(|topic| self.cluster.topics.records(topic)).count();
            let count = count + self.cluster.cuts.len();
            quiet_rounds = if count == results { quiet_rounds + 1 } else { 0 };
            results = count;
            if quiet_rounds == QUIET_ROUNDS {
                return Ok(());
            }
        }
        Err(format!("the result still changes after {ROUNDS_MAX} rounds").into())
    }
}

/// Splits `count` records at the points where the query settles and is checked.
pub fn phases(rng: &SimRng, count: usize, may_pause: bool) -> Vec<Range<usize>> {
    let pauses = if may_pause { rng.below(3) } else { 0 };
    let mut bounds = vec![0, count];
    bounds.extend((0..pauses).map(|_| rng.below(count as u64) as usize));
    bounds.sort_unstable();
    bounds.windows(2).map(|pair| pair[0]..pair[1]).collect()
}

/// Splits the input into groups of records that arrive together.
pub fn bursts<'m>(rng: &SimRng, input: &'m [Message]) -> Vec<&'m [Message]> {
    input.chunks(input.len() / rng.pick(&[1, 4, 8, 16]) + 1).collect()
}
