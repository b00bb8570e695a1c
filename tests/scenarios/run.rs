//! Runs one scenario: applies each step to the cluster and to the model, and compares the two.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, UNIX_EPOCH};

use harness::test_cluster::TestCluster;
use harness::wait::within;

use crate::deployment::Instances;
use crate::generate::KEYS;
use crate::model::{self, Model, Record};
use crate::results::{Gap, gap_difference};
use crate::scenario::{Deployment, Disruption, Event, Kind, Output, Scenario, Step};
use crate::topics::{EVENTS, Topics};

/// The age of the first event. No scenario's events reach the present or the retention time.
const FIRST_EVENT_AGE: Duration = Duration::from_secs(6 * 3600);

/// The number of a deployment's last warnings that a failure shows.
const WARNINGS_SHOWN: usize = 8;

const BROKER_SETTINGS: [&str; 11] = [
    "auto.create.topics.enable=false",
    "quota.window.num=2",
    "group.min.session.timeout.ms=1000",
    "group.consumer.min.session.timeout.ms=4000",
    "group.consumer.session.timeout.ms=4000",
    "group.consumer.min.heartbeat.interval.ms=300",
    "group.consumer.heartbeat.interval.ms=300",
    "group.streams.min.session.timeout.ms=4000",
    "group.streams.session.timeout.ms=4000",
    "group.streams.min.heartbeat.interval.ms=300",
    "group.streams.heartbeat.interval.ms=300",
];

/// The promise that a run broke.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Check {
    /// The outputs equal the model's.
    Results,
    /// The deployment commits its input.
    Commits,
    /// The reported gaps are the real ones.
    Gaps,
    /// One-time SQL queries return the model's results.
    Queries,
    /// A paused deployment stays paused.
    Paused,
    /// Processes start and stop, and requests succeed.
    Operations,
}

pub struct Failure {
    pub check: Check,
    message: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "  check of {:?} failed: {}", self.check, self.message)
    }
}

fn verdict(check: Check, difference: Option<String>) -> Result<(), Failure> {
    difference.map_or(Ok(()), |message| Err(Failure { check, message }))
}

/// Runs a scenario. Whenever the deployment must catch up, it has `timeout` to do so.
pub fn run(scenario: &Scenario, timeout: Duration) -> Result<(), Failure> {
    let outcome = catch_unwind(AssertUnwindSafe(|| {
        let mut run = Run::new(scenario, timeout);
        run.all_steps(scenario).map_err(|failure| run.add_context(failure))
    }));
    outcome.unwrap_or_else(|panic| {
        let message = panic.downcast_ref::<String>().map_or("a panic", String::as_str);
        Err(Failure { check: Check::Operations, message: message.to_owned() })
    })
}

struct Run<'a> {
    deployment: &'a Deployment,
    timeout: Duration,
    model: Model,
    gaps: Vec<Gap>,
    completed_steps: usize,
    is_paused: bool,
    has_caught_up: bool,
    instances: Instances,
    topics: Topics,
    cluster: TestCluster,
}

impl Run<'_> {
    fn new(scenario: &Scenario, timeout: Duration) -> Run<'_> {
        let deployment = &scenario.deployment;
        let mut options = vec![format!("--nodes={}", deployment.brokers)];
        options.extend(BROKER_SETTINGS.map(|setting| format!("--override={setting}")));
        if deployment.kind == Kind::Sql {
            options.push("--with=registry".to_owned());
        }
        let cluster = TestCluster::start(&options.iter().map(String::as_str).collect::<Vec<_>>());
        let now = UNIX_EPOCH.elapsed().expect("the clock is past 1970");
        // Aligned to a window, so that the same events share a window in every run.
        let first_ms = (now - FIRST_EVENT_AGE).as_millis() as i64;
        let first_ms = first_ms - first_ms % model::WINDOW_MS;
        Run {
            deployment,
            timeout,
            model: Model::new(deployment, first_ms),
            gaps: Vec::new(),
            completed_steps: 0,
            is_paused: false,
            has_caught_up: false,
            instances: Instances::new(scenario, &cluster),
            topics: Topics::create(deployment, &cluster, first_ms),
            cluster,
        }
    }

    fn all_steps(&mut self, scenario: &Scenario) -> Result<(), Failure> {
        self.first_start(&scenario.history)?;
        for (disruption, step) in &scenario.steps {
            if step.needs_known_position() {
                self.catch_up()?;
            }
            match *disruption {
                None => {}
                Some(Disruption::Move) => self.instances.move_tasks(),
                Some(Disruption::Restart { is_killed, is_down_during_step }) => {
                    self.instances.end(is_killed);
                    if step.needs_process() || !is_down_during_step {
                        self.instances.start();
                    }
                }
            }
            self.step(step)?;
            self.instances.start();
            self.completed_steps += 1;
        }
        self.finish()
    }

    fn first_start(&mut self, history: &[Event]) -> Result<(), Failure> {
        if self.deployment.starts_at_latest {
            let records = self.model.records(history);
            self.topics.write(&records, self.model.schema);
            self.model.store(&records);
        } else {
            self.write(history);
        }
        self.instances.start();
        self.instances.deploy();
        if !self.deployment.starts_at_latest {
            return Ok(());
        }
        // The deployment looks up the latest offsets at some time after it starts.
        self.topics.expect_commits_in_all_partitions(self.model.partitions);
        self.catch_up()
    }

    fn step(&mut self, step: &Step) -> Result<(), Failure> {
        match step {
            Step::Write(events) => self.write(events),
            Step::Abort(events) => {
                self.topics.abort(&self.model.records(events), self.model.schema)
            }
            Step::Update(rows) => self.update(rows),
            Step::Recreate { is_frozen, events } => self.recreate(*is_frozen, events),
            Step::AddPartition => {
                self.model.partitions += 1;
                self.topics.add_partitions(self.model.partitions);
                self.write_to_all_partitions();
            }
            Step::Expire { deleted, events } => self.expire(*deleted, events),
            Step::Evolve(evolution) => self.model.evolve(*evolution),
            Step::Replace(threshold) => {
                self.model.threshold = *threshold;
                self.instances.replace_filter(*threshold);
            }
            Step::Redeploy => self.redeploy()?,
            Step::Pause => {
                self.instances.set_paused(true);
                self.is_paused = true;
            }
            Step::Resume => self.resume()?,
            Step::Throttle(events) => {
                self.topics.set_throttled(true);
                self.write(events);
                self.catch_up()?;
                self.topics.set_throttled(false);
            }
            Step::LoseState => self.instances.lose_state(),
        }
        Ok(())
    }

    fn write(&mut self, events: &[Event]) {
        let records = self.model.records(events);
        self.topics.write(&records, self.model.schema);
        self.expect(&records);
    }

    /// Tells the model about records that the deployment must process.
    fn expect(&mut self, records: &[Record]) {
        self.model.store(records);
        self.model.process(records);
        for record in records {
            self.instances.append_line(&record.item());
            self.model.append_line(record);
        }
        self.has_caught_up = false;
    }

    fn write_to_all_partitions(&mut self) {
        let event = |partition| Event {
            partition,
            key: KEYS - 1,
            group: 0,
            group_bytes: 1,
            amount: 0,
            seconds: 1,
        };
        self.write(&(0..self.model.partitions).map(event).collect::<Vec<_>>());
    }

    fn update(&mut self, rows: &[(usize, Option<i64>)]) {
        for (row, amount) in rows {
            let key = format!("account{row}");
            self.topics.update(&key, *amount);
            self.model.update(&key, *amount);
        }
        self.has_caught_up = false;
    }

    fn recreate(&mut self, is_frozen: bool, events: &[Event]) {
        self.instances.set_frozen(is_frozen);
        self.topics.recreate(self.model.partitions);
        self.model.delete(None);
        self.write(events);
        self.instances.set_frozen(false);
    }

    fn expire(&mut self, deleted: usize, events: &[Event]) {
        let partition = events[0].partition % self.model.partitions;
        let events: Vec<_> = events.iter().map(|event| Event { partition, ..*event }).collect();
        let records = self.model.records(&events);
        let fault = format!(
            r#"{{"api":"Fetch","topic":"{EVENTS}","count":-1,"action":"error","error":"NOT_LEADER_OR_FOLLOWER"}}"#
        );
        self.cluster.control("POST", "/faults", &fault);
        let position = self.topics.end_of_records(partition);
        let offsets = self.topics.write(&records, self.model.schema);
        self.topics.delete_records(partition, offsets[deleted]);
        self.cluster.control("DELETE", "/faults", "");
        let offsets = position..=offsets[deleted] - 1;
        let is_read = self.instances.groups().iter().any(|(_, topic)| *topic == EVENTS);
        self.gaps.push(Gap { partition, offsets, is_noticeable: is_read && position > 0 });
        self.model.delete(Some(partition));
        self.expect(&records[deleted..]);
    }

    fn redeploy(&mut self) -> Result<(), Failure> {
        self.resume()?;
        self.instances.redeploy_join();
        for record in self.model.readable() {
            self.model.join(&record);
        }
        self.has_caught_up = false;
        Ok(())
    }

    fn resume(&mut self) -> Result<(), Failure> {
        if self.is_paused {
            verdict(Check::Paused, self.wait(|run| run.instances.pause_difference()))?;
            self.instances.set_paused(false);
            self.is_paused = false;
        }
        Ok(())
    }

    /// Waits until the deployment has processed and committed all of its input.
    fn catch_up(&mut self) -> Result<(), Failure> {
        if self.has_caught_up {
            return Ok(());
        }
        self.resume()?;
        verdict(Check::Results, self.wait(Run::result_difference))?;
        let groups = self.instances.groups();
        verdict(Check::Commits, self.wait(|run| run.topics.commit_difference(&groups)))?;
        verdict(Check::Gaps, self.wait(|run| gap_difference(&run.instances.log(), &run.gaps)))?;
        self.has_caught_up = true;
        Ok(())
    }

    fn finish(&mut self) -> Result<(), Failure> {
        // A wrong result can only follow the right ones if the deployment has unread input.
        self.write_to_all_partitions();
        self.catch_up()?;
        if self.deployment.kind == Kind::Sql {
            let difference = self.wait(|run| run.instances.query_difference(&run.model));
            verdict(Check::Queries, difference)?;
        }
        self.instances.end(false);
        self.topics.read_to_end();
        verdict(Check::Results, self.result_difference())?;
        verdict(Check::Gaps, gap_difference(&self.instances.log(), &self.gaps))
    }

    fn result_difference(&mut self) -> Option<String> {
        let mut results = self.topics.results();
        self.instances.add_file_results(&mut results);
        let Deployment { kind, is_exactly_once, .. } = *self.deployment;
        // A sink connector cannot write its file and its offsets atomically.
        let may_repeat =
            |output| !is_exactly_once || (kind == Kind::Connect && output == Output::Copied);
        results.difference(&self.model.results(), may_repeat)
    }

    /// Waits until there is no difference, and returns the last one after the timeout.
    fn wait(&mut self, difference: impl Fn(&mut Self) -> Option<String>) -> Option<String> {
        within(self.timeout, || difference(self).map_or(Ok(()), Err)).err()
    }

    fn add_context(&self, failure: Failure) -> Failure {
        let mut message = format!("after {} steps, {}", self.completed_steps, failure.message);
        let log = self.instances.log();
        let is_warning =
            |line: &&str| ["WARN", "ERROR", "panicked"].iter().any(|word| line.contains(word));
        let warnings: Vec<_> = log.lines().filter(is_warning).collect();
        for line in &warnings[warnings.len().saturating_sub(WARNINGS_SHOWN)..] {
            message += &format!("\n    {line:.400}");
        }
        Failure { message, ..failure }
    }
}
