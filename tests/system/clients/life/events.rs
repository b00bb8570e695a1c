//! Injects faults into a node, a worker and a database while the tables are changing.

use std::process::Child;
use std::time::{Duration, Instant};

use ottla_sim_support::{SeedGuard, SimRng};
use tempfile::TempDir;

use super::changes::{Table, Writer};
use super::kinds::ColumnType;
use super::subject::{TestDatabase, sink};
use super::verify;
use crate::clients::connect::{Worker, wait};
use crate::clients::node::Node;
use crate::clients::stores::json;

/// The number of transactions that run during each event.
const TRANSACTIONS: u64 = 60;
/// The number of events in a run without a duration.
const SHORT: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Event {
    WorkerKilled,
    WorkerRestarted,
    NodeKilled,
    DatabaseKilled,
    AllKilled,
    ChangesLost,
}

const EVENTS: [Event; 8] = [
    Event::WorkerKilled,
    Event::WorkerKilled,
    Event::WorkerRestarted,
    Event::NodeKilled,
    Event::DatabaseKilled,
    Event::DatabaseKilled,
    Event::AllKilled,
    Event::ChangesLost,
];

/// Returns all events in an order determined by the seed.
fn shuffled(rng: &SimRng) -> Vec<Event> {
    let mut events = EVENTS.to_vec();
    for end in (1..events.len()).rev() {
        events.swap(end, rng.below(end as u64 + 1) as usize);
    }
    events
}

/// Returns the duration set by `OTTLA_TEST_MINUTES`.
pub fn duration() -> Option<Duration> {
    let minutes: f64 = std::env::var("OTTLA_TEST_MINUTES").ok()?.parse().ok()?;
    Some(Duration::from_secs_f64(60.0 * minutes))
}

/// Repeats all events for the [`duration`], or runs only a few events if no duration is set.
pub fn copies_are_equal<S: TestDatabase>(start: impl FnOnce(&SimRng) -> Option<S>) {
    let seed = SeedGuard(ottla_sim_support::seed());
    println!("repeat with OTTLA_TEST_SEED={}", seed.0);
    let rng = SimRng::new(seed.0);
    let started_at = Instant::now();
    let Some(database) = start(&rng) else { return };
    let mut life = CrashTest::begin(database, rng);
    loop {
        let events = shuffled(&life.changes.writer.rng);
        for event in events.into_iter().take(duration().map_or(SHORT, |_| usize::MAX)) {
            life.inject(event);
            let worker = life.worker.as_ref().expect("it is running");
            verify::copy(&life.database, &life.changes.tables, worker, &format!("{event:?}"));
            println!("{:6.1} s: {event:?}, all rows are equal", started_at.elapsed().as_secs_f64());
        }
        if duration().is_none_or(|duration| started_at.elapsed() >= duration) {
            break;
        }
    }
    verify::topics(&life.database, &life.changes.tables, &life.node);
    life.worker.take().expect("it is running").stop();
}

/// All running components.
struct CrashTest<S> {
    worker: Option<Worker>,
    workers: usize,
    node: Node,
    database: S,
    changes: Changes,
}

impl<S: TestDatabase> CrashTest<S> {
    fn begin(database: S, rng: SimRng) -> CrashTest<S> {
        let node = Node::start_with(&["group.min.session.timeout.ms=100", "num.partitions=3"]);
        let directory = TempDir::new().expect("temp dir is created");
        let some = |rng: &SimRng| S::KINDS.iter().filter(|_| rng.one_in(3)).collect::<Vec<_>>();
        let table = |name, key, kinds: Vec<&ColumnType>| Table {
            name,
            key,
            columns: kinds.iter().map(|kind| format!("{}_0", kind.name)).collect(),
            known: S::KINDS,
        };
        let tables = vec![
            table("items", &["id"], S::KINDS.iter().collect()),
            table("pairs", &["region", "id"], some(&rng)),
            table("parted", &["id", "region"], some(&rng)),
        ];
        let created: String = tables.iter().map(S::create).collect();
        database.rows(&format!("CREATE TABLE progress (n int); {created}"));
        let topics: Vec<String> =
            tables.iter().map(|table| format!("{}{}", S::TOPICS, table.name)).collect();
        let source = database.source(&node)
            + "snapshot.mode=when_needed\nsnapshot.fetch.size=50\nmax.batch.size=20\n";
        let sink = sink(&database.connection(), &topics.join(","))
            + "tasks.max=2\nconsumer.override.session.timeout.ms=3000\n\
               consumer.override.heartbeat.interval.ms=300\nconsumer.override.metadata.max.age.ms=1000\n";
        let changes = Changes { directory, writer: Writer::new(rng), tables };
        let mut life = CrashTest { worker: None, workers: 0, node, database, changes };
        life.start_worker();
        // Write rows before and during the initial snapshot.
        let client = life.changes.begin(&life.database, true);
        for (name, config) in [("source", source), ("sink", sink)] {
            let worker = life.worker.as_ref().expect("it is running");
            let path = format!("/connectors/{name}/config");
            let (status, response) = worker.send("PUT", &path, Some(&json(name, &config)));
            assert_eq!(status, 201, "{response}");
        }
        life.changes.complete(&life.database, client, true);
        // A source without an offset starts from scratch and does not know which rows it has
        // already written.
        let worker = life.worker.as_ref().expect("it is running");
        let offsets = || worker.send("GET", "/connectors/source/offsets", None).1;
        wait(|| offsets().contains("\"server\"").then_some(()));
        life
    }

    fn start_worker(&mut self) {
        self.workers += 1;
        let settings = [
            "session.timeout.ms=3000",
            "value.converter.replace.null.with.default=false",
            "offset.flush.interval.ms=300",
        ];
        let name = format!("worker-{}", self.workers);
        self.worker =
            Some(Worker::join(&self.node, self.changes.directory.path(), &name, &settings));
    }

    fn inject(&mut self, event: Event) {
        if event == Event::ChangesLost {
            return self.lose_changes();
        }
        let client = self.changes.begin(&self.database, true);
        match event {
            Event::WorkerKilled => self.worker = None,
            Event::WorkerRestarted => self.worker.take().expect("it is running").stop(),
            Event::NodeKilled => self.node.stop(),
            Event::DatabaseKilled => self.database.kill(),
            Event::AllKilled | Event::ChangesLost => {
                self.worker = None;
                self.database.kill();
                self.node.stop();
            }
        }
        if matches!(event, Event::DatabaseKilled | Event::AllKilled) {
            self.database.restart();
        }
        if matches!(event, Event::NodeKilled | Event::AllKilled) {
            self.node.restart();
        }
        if self.worker.is_none() {
            self.start_worker();
        }
        let is_whole = !matches!(event, Event::DatabaseKilled | Event::AllKilled);
        self.changes.complete(&self.database, client, is_whole);
        if event == Event::WorkerRestarted {
            let write = self.changes.tables[0].write::<S>(&self.changes.writer.rng, 1);
            self.database.stop_before_commit(self.worker.take().expect("it is running"), &write);
            self.start_worker();
        }
    }

    /// Changes rows while the source is down, and makes the server discard those changes from its
    /// log. Deletions during that time cannot be detected.
    fn lose_changes(&mut self) {
        let worker = self.worker.as_ref().expect("it is running");
        verify::copy(&self.database, &self.changes.tables, worker, "the changes that are kept");
        self.worker.take().expect("it is running").stop();
        let rng = SimRng::new(self.changes.writer.rng.below(u64::MAX));
        self.database.lose_changes(&rng, || {
            let client = self.changes.begin(&self.database, false);
            self.changes.complete(&self.database, client, true);
        });
        let client = self.changes.begin(&self.database, false);
        self.start_worker();
        self.changes.complete(&self.database, client, true);
    }
}

/// The tables and their script generator.
struct Changes {
    directory: TempDir,
    writer: Writer,
    tables: Vec<Table>,
}

impl Changes {
    /// Starts random changes, and waits until some of them are done.
    fn begin<S: TestDatabase>(&mut self, database: &S, deletes: bool) -> Child {
        let script = self.writer.script::<S>(&mut self.tables, TRANSACTIONS, deletes);
        let file = self.directory.path().join("changes.sql");
        std::fs::write(&file, script).expect("the write succeeds");
        let count =
            || database.rows("SELECT count(*) FROM progress").parse::<u64>().expect("a number");
        let expected = count() + self.writer.rng.below(TRANSACTIONS);
        let mut client = database.script(&file);
        wait(|| (count() >= expected).then_some(()));
        if let Ok(Some(status)) = client.try_wait() {
            assert!(status.success(), "the client exited with {status}");
        }
        client
    }

    /// Waits for the changes to finish. They are cut short if the database was killed.
    fn complete<S: TestDatabase>(&mut self, database: &S, mut client: Child, is_whole: bool) {
        let status = client.wait().expect("the client exits");
        assert!(status.success() || !is_whole, "the client exited with {status}");
        for table in &mut self.tables {
            table.columns =
                database.rows(&S::columns(table.name)).lines().map(str::to_owned).collect();
            // The copy learns about a new column only from the next row.
            database.rows(&table.write::<S>(&self.writer.rng, 0));
        }
    }
}
