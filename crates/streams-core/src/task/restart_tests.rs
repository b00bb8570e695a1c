//! Tests that a task restored from its changelogs produces the same results as a task that was
//! never restarted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_sim::{SeedGuard, SimRng};

use super::{InputRecord, ProducerRecord, PunctuationType, Task};
use crate::topology::TaskOptions;
use crate::typed::{KStream, KTable, StreamsBuilder};
use crate::windows::{EmitStrategy, JoinWindows, SessionWindows, SlidingWindows, TimeWindows};
use crate::{BufferConfig, Materialized, StreamsConfig, Suppressed, Topology};

/// A task with its changelogs.
struct Run<'a> {
    topology: &'a Topology,
    config: StreamsConfig,
    task: Task,
    now: i64,
    changelogs: BTreeMap<Arc<str>, Vec<ProducerRecord>>,
    output: Vec<ProducerRecord>,
}

impl<'a> Run<'a> {
    fn new(topology: &'a Topology) -> Self {
        let config =
            StreamsConfig::new([("application.id", "app"), ("statestore.cache.max.bytes", "0")]);
        let task = topology.start(&config, &TaskOptions::default()).expect("a task");
        let changelogs = BTreeMap::new();
        let output = Vec::new();
        Self { topology, config, task, now: 0, changelogs, output }
    }

    fn feed(&mut self, topic: &str, key: &str, time: i64) {
        self.now += 2000;
        self.task.set_time(self.now);
        self.task.add_record(input(topic, key, time)).expect("accepted");
        while self.task.process().expect("processed") {
            self.task.punctuate(PunctuationType::StreamTime).expect("punctuated");
        }
        self.task.commit().expect("committed");
        for record in self.task.take_produced() {
            if record.topic.ends_with("-changelog") {
                self.changelogs.entry(record.topic.clone()).or_default().push(record)
            } else {
                self.output.push(record)
            }
        }
    }

    fn restart(&mut self) {
        let options = TaskOptions { wall_clock: self.now, ..TaskOptions::default() };
        let mut task = self.topology.task(&self.config, &options).expect("a task");
        task.add_processor_metadata(self.task.processor_metadata());
        for topic in ["left", "right"] {
            if task.reads(topic) {
                task.set_partition_time(topic, self.task.partition_time(topic));
            }
        }
        for changelog in self.topology.topics(&self.config).expect("topics").remove(0).changelogs {
            for (offset, record) in
                self.changelogs.get(&changelog.topic).into_iter().flatten().enumerate()
            {
                let record = record.clone();
                let record = InputRecord {
                    topic: record.topic,
                    partition: 0,
                    offset: offset as i64,
                    timestamp: record.timestamp.unwrap_or(self.now),
                    key: record.key,
                    value: record.value,
                    headers: record.headers,
                };
                task.restore(&changelog.store, &record).expect("restored");
            }
        }
        task.init().expect("initialized");
        self.task = task;
    }
}

fn input(topic: &str, key: &str, timestamp: i64) -> InputRecord {
    let value = Some(Bytes::from(format!("{key}{timestamp}")));
    let key = Some(Bytes::copy_from_slice(key.as_bytes()));
    InputRecord {
        topic: topic.into(),
        partition: 0,
        offset: 0,
        timestamp,
        key,
        value,
        headers: Vec::new(),
    }
}

fn build_topology(steps: impl Fn(&KStream<String, String>, &KStream<String, String>)) -> Topology {
    let builder = StreamsBuilder::new(&StreamsConfig::default());
    steps(&builder.stream("left"), &builder.stream("right"));
    builder.build().expect("a topology")
}

#[test]
fn unmatched_join_rows_are_emitted_after_a_restart() {
    let topology = build_topology(|left, right| {
        let windows = JoinWindows::of_time_difference_with_no_grace(5_i64).expect("valid");
        left.outer_join(right, |l, r| format!("{l:?}{r:?}"), windows).to("out");
    });
    let mut run = Run::new(&topology);
    run.feed("left", "a", 0);
    run.restart();
    assert!(run.output.is_empty());
    run.feed("right", "b", 100);
    let keys: Vec<_> = run.output.iter().map(|record| record.key.clone()).collect();
    assert_eq!(keys, [Some(Bytes::from_static(b"a"))]);
}

/// Returns the output, sorted so that comparisons ignore order.
fn sorted(run: &Run<'_>) -> Vec<(Option<Bytes>, Option<Bytes>, Option<i64>)> {
    let mut rows: Vec<_> =
        run.output.iter().map(|row| (row.key.clone(), row.value.clone(), row.timestamp)).collect();
    rows.sort();
    rows
}

/// As in Kafka Streams, restarts affect when unmatched records are emitted. A new task checks for
/// them immediately, while a running task only checks if it knows of an old enough record.
#[test]
fn outer_joins_lose_and_repeat_nothing_in_a_restart() {
    for grace in [0_i64, 10] {
        let topology = build_topology(|left, right| {
            let windows = JoinWindows::of_time_difference_and_grace(5_i64, grace).expect("valid");
            left.outer_join(right, |l, r| format!("{l:?}{r:?}"), windows).to("out");
        });
        for seed in 0..60 {
            let _shown = SeedGuard(seed);
            let dice = SimRng::new(seed);
            let mut steady = Run::new(&topology);
            let mut restarted = Run::new(&topology);
            let mut time = 0;
            for _ in 0..40 {
                time += dice.between(0, 6);
                let topic = dice.pick(&["left", "right"]);
                let key = dice.pick(&["a", "b", "c"]);
                steady.feed(topic, key, time);
                if dice.one_in(4) {
                    restarted.restart();
                }
                restarted.feed(topic, key, time);
            }
            // By then all windows have closed.
            steady.feed("left", "last", time + 1000);
            restarted.feed("left", "last", time + 1000);
            assert_eq!(sorted(&steady), sorted(&restarted), "grace {grace}, seed {seed}");
        }
    }
}

#[test]
fn results_of_aggregates_do_not_depend_on_restarts() {
    let sessions = build_topology(|left, right| {
        let windows = SessionWindows::of_inactivity_gap_and_grace(5_i64, 20_i64).expect("valid");
        let count = left.merge(right).group_by_key().windowed_by(windows).count();
        count.to_stream_with_key(|key, _| key.key.to_owned()).to("out");
    });
    let suppressed = build_topology(|left, right| {
        let windows = TimeWindows::of_size_and_grace(10_i64, 5_i64).expect("valid");
        let count = left.merge(right).group_by_key().windowed_by(windows).count();
        let last = Suppressed::until_window_closes(BufferConfig::unbounded()).expect("valid");
        count.suppress(last).to_stream_with_key(|key, _| key.key.to_owned()).to("out");
    });
    // Time, sliding and session windows that emit only final results.
    let [windows, sliding, gaps] = [0, 1, 2].map(|kind| {
        build_topology(|left, right| {
            let grouped = left.merge(right).group_by_key();
            let final_count = match kind {
                0 => {
                    let windows = TimeWindows::of_size_and_grace(10_i64, 5_i64).expect("valid");
                    grouped.windowed_by(windows).emit_strategy(EmitStrategy::OnWindowClose).count()
                }
                1 => {
                    let windows = SlidingWindows::of_time_difference_and_grace(10_i64, 5_i64);
                    let windows = grouped.windowed_by(windows.expect("valid"));
                    windows.emit_strategy(EmitStrategy::OnWindowClose).count()
                }
                _ => {
                    let windows = SessionWindows::of_inactivity_gap_and_grace(5_i64, 5_i64);
                    let windows = grouped.windowed_by(windows.expect("valid"));
                    windows.emit_strategy(EmitStrategy::OnWindowClose).count()
                }
            };
            final_count.to_stream_with_key(|key, _| key.key.to_owned()).to("out");
        })
    });
    let tables = build_topology(|left, right| {
        let right: KTable<String, String> = right.to_table_with(Materialized::named("right"));
        left.to_table().outer_join(&right, |l, r| format!("{l:?}{r:?}")).to_stream().to("out");
    });
    let topologies = [
        ("sessions", sessions),
        ("suppressed", suppressed),
        ("final windows", windows),
        ("final sliding windows", sliding),
        ("final sessions", gaps),
        ("tables", tables),
    ];
    for (name, topology) in topologies {
        for seed in 0..60 {
            let _shown = SeedGuard(seed);
            let dice = SimRng::new(seed);
            let mut steady = Run::new(&topology);
            let mut restarted = Run::new(&topology);
            let mut time = 0;
            for _ in 0..40 {
                time += dice.between(0, 6);
                let topic = dice.pick(&["left", "right"]);
                let key = dice.pick(&["a", "b", "c"]);
                steady.feed(topic, key, time);
                if dice.one_in(4) {
                    restarted.restart();
                }
                restarted.feed(topic, key, time);
                assert_eq!(steady.output, restarted.output, "{name}, seed {seed}, time {time}");
            }
        }
    }
}
