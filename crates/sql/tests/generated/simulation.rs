//! Schedules the tasks of a persistent query at random, while its input arrives.

use std::ops::Range;
use std::sync::Arc;

use ottla_sim_support::SimRng;
use ottla_sql_generator::Row;
use ottla_streams_core::topology::{PartitionCounts, TaskPlan};

use crate::deployment::{Deployment, Guarantee, Message, Outcome};
use crate::topics::Topics;
use crate::worker::{Cluster, Crashes, Pace, Worker};

pub const START_MS: i64 = 1_700_000_000_000;
pub const ROUND_MS: i64 = 250;
/// Heartbeats never stop, so a query is considered finished after this many rounds without a result.
/// They are enough for a row to pass every shuffle, but take less than the default idle time.
pub const QUIET_ROUNDS: usize = 20;
const ROUNDS_MAX: usize = 1000;

pub struct Simulation<'d> {
    pub cluster: Cluster,
    pub workers: Vec<Worker>,
    deployment: &'d Deployment<'d>,
}

impl<'d> Simulation<'d> {
    pub fn new(deployment: &'d Deployment<'d>, crashes: Crashes) -> Outcome<Self> {
        let Deployment { case, guarantee, engine, query, .. } = deployment;
        let sources = engine.catalog.sources.values();
        let mut counts: PartitionCounts = sources
            .map(|source| (source.format.topic.as_str().into(), source.partitions))
            .collect();
        let plan = TaskPlan::new(&query.topology.topics(&query.config)?, &counts)?;
        counts.extend(plan.internal_topics.into_iter().map(|topic| (topic.name, topic.partitions)));
        let cluster = Cluster {
            rng: SimRng::new(case.seed.rotate_left(32) ^ *guarantee as u64),
            now: START_MS,
            config: query.config.clone(),
            guarantee: *guarantee,
            topics: Topics::default(),
            partition_counts: Arc::new(counts),
            crashes: Some(crashes),
            boundaries: 0,
            has_crashed: false,
        };
        let mut workers = Vec::new();
        for (id, partitions) in plan.tasks {
            let topology = query.topology.subtopology(id.subtopology as usize);
            let topology = topology.expect("every task has a subtopology");
            workers.push(Worker::new(id, topology, partitions, &cluster)?);
        }
        Ok(Self { cluster, workers, deployment })
    }

    /// Produces records, and runs the tasks until the result no longer changes.
    pub fn run(&mut self, input: &[Message]) -> Outcome<()> {
        for burst in bursts(&self.cluster.rng, input) {
            burst.iter().for_each(|message| self.cluster.topics.produce(message));
            self.random_turns(self.cluster.rng.pick(&[0, 1, 1, 3]))?;
        }
        self.random_turns(3)?;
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

    pub fn rows(&self) -> Outcome<Vec<Row>> {
        self.deployment.read_result(self.cluster.topics.records(&self.deployment.case.sink))
    }

    /// Returns true if a stream's rows may have been processed several times.
    pub fn has_repeats(&self) -> bool {
        self.cluster.guarantee == Guarantee::AtLeastOnce && self.cluster.has_crashed
    }

    /// Gives each task `average` turns on average.
    fn random_turns(&mut self, average: usize) -> Outcome<()> {
        for _ in 0..average * self.workers.len() {
            self.cluster.now += self.cluster.rng.pick(&[1, 1, 10, 120]);
            let index = self.cluster.rng.below(self.workers.len() as u64) as usize;
            self.workers[index].turn(&mut self.cluster, Pace::Random)?;
        }
        Ok(())
    }

    fn round(&mut self) -> Outcome<()> {
        self.cluster.now += ROUND_MS;
        for worker in &mut self.workers {
            worker.turn(&mut self.cluster, Pace::Full)?;
        }
        Ok(())
    }

    fn settle(&mut self) -> Outcome<()> {
        let mut results = 0;
        let mut quiet_rounds = 0;
        for _ in 0..ROUNDS_MAX {
            self.round()?;
            let count = self.cluster.topics.records(&self.deployment.case.sink).count();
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
