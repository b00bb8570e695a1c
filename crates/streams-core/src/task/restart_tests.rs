//! Tests that a task restored from its changelogs produces the same results as a task that was
//! never restarted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_sim_support::{SeedGuard, SimRng};

use super::{InputRecord, ObservedTimes, ProducerRecord, PunctuationType, Task};
use crate::topology::TaskOptions;
use crate::typed::{KStream, KTable, StreamsBuilder};
use crate::windows::{EmitStrategy, JoinWindows, SessionWindows, SlidingWindows, TimeWindows};
use crate::{
    BufferConfig, Materialized, Processor, ProcessorContext, Record, Result, StreamsConfig,
    Suppressed, Topology,
};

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
        Self::with_cache(topology, "0")
    }

    fn with_cache(topology: &'a Topology, bytes: &str) -> Self {
        let config =
            StreamsConfig::new([("application.id", "app"), ("statestore.cache.max.bytes", bytes)]);
        let task = topology.start(&config, &TaskOptions::default()).expect("a task");
        let changelogs = BTreeMap::new();
        let output = Vec::new();
        Self { topology, config, task, now: 0, changelogs, output }
    }

    fn feed(&mut self, topic: &str, key: &str, time: i64) {
        self.process(topic, key, time);
        self.commit();
    }

    fn process(&mut self, topic: &str, key: &str, time: i64) {
        self.now += 2000;
        self.task.set_time(self.now);
        self.task.add_record(input(topic, key, time)).expect("accepted");
        while self.task.process().expect("processed") {
            self.task.punctuate(PunctuationType::StreamTime).expect("punctuated");
        }
    }

    fn commit(&mut self) {
        self.task.commit().expect("committed");
        for record in self.task.take_produced() {
            if record.topic.ends_with("-changelog") {
                self.changelogs.entry(record.topic.clone()).or_default().push(record)
            } else {
                self.output.push(record)
            }
        }
    }

    /// Returns the output as a reader of a table sees it.
    fn table(&self) -> BTreeMap<&Option<Bytes>, &Option<Bytes>> {
        let mut rows = BTreeMap::new();
        rows.extend(self.output.iter().map(|record| (&record.key, &record.value)));
        rows.retain(|_, value| value.is_some());
        rows
    }

    fn restart(&mut self) {
        self.restart_with(&self.task.observed_times());
    }

    fn restart_with(&mut self, times: &ObservedTimes) {
        let options = TaskOptions { wall_clock: self.now, ..TaskOptions::default() };
        let mut task = self.topology.task(&self.config, &options).expect("a task");
        task.add_processor_metadata(self.task.processor_metadata());
        task.add_observed_times(times);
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

/// Requires that restarts at random points do not change the output. A third of the records are
/// late.
fn assert_restarts_change_nothing(name: &str, topology: &Topology) {
    for seed in 0..60 {
        let _shown = SeedGuard(seed);
        let dice = SimRng::new(seed);
        let mut steady = Run::new(topology);
        let mut restarted = Run::new(topology);
        let mut latest = 100;
        for _ in 0..40 {
            latest += dice.between(0, 6);
            let time = if dice.one_in(3) { latest - dice.between(0, 60) } else { latest };
            let topic = dice.pick(&["left", "right"]);
            let key = dice.pick(&["a", "b", "c"]);
            steady.feed(topic, key, time);
            if dice.one_in(4) {
                restarted.restart();
            }
            restarted.feed(topic, key, time);
            assert_eq!(steady.output, restarted.output, "{name}, seed {seed}, time {time}");
        }
        assert!(!steady.output.is_empty(), "{name}, seed {seed}");
    }
}

#[test]
fn results_of_stream_joins_do_not_depend_on_restarts() {
    for grace in [0_i64, 10] {
        let windows = JoinWindows::of_time_difference_and_grace(5_i64, grace).expect("valid");
        let outer = build_topology(|left, right| {
            left.outer_join(right, |l, r| format!("{l:?}{r:?}"), windows).to("out");
        });
        assert_restarts_change_nothing("outer join", &outer);
        let left = build_topology(|left, right| {
            left.left_join(right, |l, r| format!("{l:?}{r:?}"), windows).to("out");
        });
        assert_restarts_change_nothing("left join", &left);
    }
}

/// Counts in windows of 10 ms. The aggregation never sees the key `c`, so its time can trail the
/// stream time.
fn filtered_window_count() -> Topology {
    build_topology(|left, right| {
        let windows = TimeWindows::of_size_and_grace(10_i64, 5_i64).expect("valid");
        let kept = left.merge(right).filter(|key, _| key != "c");
        let count = kept.group_by_key().windowed_by(windows).count();
        count.to_stream_with_key(|key, _| key.key.to_owned()).to("out");
    })
}

#[test]
fn windows_stay_closed_if_only_the_stream_time_was_committed() {
    let topology = filtered_window_count();
    let mut run = Run::new(&topology);
    for (key, time) in [("a", 1), ("a", 19), ("c", 1000)] {
        run.feed("left", key, time);
    }
    run.restart_with(&ObservedTimes::new());
    run.output.clear();
    run.feed("left", "a", 2);
    assert_eq!(run.output, []);
    run.feed("left", "a", 18);
    assert_eq!(run.output.len(), 1, "the second window is still open");
}

#[test]
fn stream_time_punctuations_are_not_repeated_after_a_restart() {
    struct Ticker;
    impl Processor<String, String, String, String> for Ticker {
        fn init(&mut self, context: &mut ProcessorContext<'_, String, String>) -> Result<()> {
            let tick = |context: &mut ProcessorContext<'_, String, String>, time| {
                context.forward(Record::new("tick".to_owned(), String::new(), time))
            };
            context.schedule(10_i64, PunctuationType::StreamTime, tick).map(drop)
        }

        fn process(
            &mut self,
            _: &mut ProcessorContext<'_, String, String>,
            _: Record<String, String>,
        ) -> Result<()> {
            Ok(())
        }
    }
    let topology =
        build_topology(|left, right| left.merge(right).process(|| Ticker, &[]).to("out"));
    assert_restarts_change_nothing("punctuations", &topology);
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
        ("filtered windows", filtered_window_count()),
        ("sessions", sessions),
        ("suppressed", suppressed),
        ("final windows", windows),
        ("final sliding windows", sliding),
        ("final sessions", gaps),
        ("tables", tables),
    ];
    for (name, topology) in topologies {
        assert_restarts_change_nothing(name, &topology);
    }
}

/// Requires that a cached table is the same wherever commits, evictions and restarts fall.
fn assert_commits_change_nothing(topology: &Topology) {
    for seed in 0..200 {
        let _shown = SeedGuard(seed);
        let dice = SimRng::new(seed);
        let mut steady = Run::with_cache(topology, "1000000");
        let mut cached = Run::with_cache(topology, dice.pick(&["1000", "1000000"]));
        // A store segment ends at 60,000.
        let mut latest = 59_950;
        for _ in 0..40 {
            latest += dice.between(0, 6);
            let time = if dice.one_in(3) { latest - dice.between(0, 20) } else { latest };
            let key = dice.pick(&["a", "b"]);
            steady.feed("left", key, time);
            cached.process("left", key, time);
            if dice.one_in(4) {
                cached.commit();
                assert_eq!(cached.table(), steady.table(), "time {time} of {latest}");
                if dice.one_in(3) {
                    cached.restart();
                }
            }
        }
    }
}

fn concatenate(first: &str, second: &str) -> String {
    format!("{first},{second}")
}

fn concatenated_sessions() -> Topology {
    build_topology(|left, right| {
        let windows = SessionWindows::of_inactivity_gap_and_grace(5_i64, 5_i64).expect("valid");
        let sessions = left.merge(right).group_by_key().windowed_by(windows);
        sessions.reduce(concatenate).to_stream().to("out");
    })
}

#[test]
fn session_windows_do_not_depend_on_commits() {
    assert_commits_change_nothing(&concatenated_sessions());
}

#[test]
fn session_keeps_its_records_in_its_last_open_millisecond() {
    let topology = concatenated_sessions();
    let mut run = Run::new(&topology);
    for (key, time) in [("a", 100), ("b", 110), ("a", 100)] {
        run.feed("left", key, time);
    }
    assert_eq!(run.output.last().unwrap().value, Some("a100,a100".into()));
}

#[test]
fn time_windows_do_not_depend_on_commits() {
    assert_commits_change_nothing(&build_topology(|left, right| {
        let windows = TimeWindows::of_size_and_grace(10_i64, 5_i64).expect("valid");
        let windows = left.merge(right).group_by_key().windowed_by(windows);
        windows.reduce(concatenate).to_stream().to("out");
    }));
}

#[test]
fn sliding_windows_do_not_depend_on_commits() {
    assert_commits_change_nothing(&build_topology(|left, right| {
        let windows = SlidingWindows::of_time_difference_and_grace(5_i64, 5_i64).expect("valid");
        let windows = left.merge(right).group_by_key().windowed_by(windows);
        windows.reduce(concatenate).to_stream().to("out");
    }));
}

/// Returns the output of a task that processes all `events`, crashes, and processes them again
/// from its last commit, which followed the first `committed` events.
fn output_with_replay(
    topology: &Topology,
    events: &[(&str, &str, i64)],
    committed: usize,
    has_times: bool,
) -> Vec<ProducerRecord> {
    let feed = |run: &mut Run<'_>, events: &[(&str, &str, i64)]| {
        for (topic, key, time) in events {
            run.feed(topic, key, *time);
        }
    };
    let mut crashed = Run::new(topology);
    feed(&mut crashed, events);
    let mut run = Run::new(topology);
    feed(&mut run, &events[..committed]);
    run.changelogs = crashed.changelogs;
    run.output = crashed.output;
    let times = if has_times { run.task.observed_times() } else { ObservedTimes::new() };
    run.restart_with(&times);
    feed(&mut run, &events[committed..]);
    run.output
}

#[test]
fn replayed_record_does_not_restart_a_window_that_later_input_expired() {
    let topology = filtered_window_count();
    let events = [("left", "a", 1), ("left", "a", 2), ("left", "a", 3), ("left", "b", 600_000)];
    let counts = |committed, has_times| {
        let output = output_with_replay(&topology, &events, committed, has_times).into_iter();
        let of_a = output.filter(|record| record.key.as_deref() == Some(b"a"));
        of_a.map(|record| record.value.expect("a count")[7]).collect::<Vec<_>>()
    };
    assert_eq!(counts(2, true), [1, 2, 3, 4]);
    // The offsets were rewound.
    assert_eq!(counts(0, false), [1, 2, 3, 4, 5, 6]);
    // The store does not know the committed time, like a standby's, so the window is gone.
    assert_eq!(counts(2, false), [1, 2, 3]);
}

#[test]
fn replayed_record_still_finds_its_match() {
    let topology = build_topology(|left, right| {
        let windows = JoinWindows::of_time_difference_with_no_grace(5_i64).expect("valid");
        left.left_join(right, |_, right| format!("{}", right.is_some()), windows).to("out");
    });
    let events =
        [("right", "a", 1), ("left", "a", 2), ("right", "b", 600_000), ("left", "b", 600_000)];
    let output = output_with_replay(&topology, &events, 1, true);
    assert!(output.len() > 2);
    assert!(output.iter().all(|record| record.value.as_deref() == Some(b"true")), "{output:?}");
}
