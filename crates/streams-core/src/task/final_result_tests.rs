//! Tests that each final window result is emitted exactly once, regardless of the emit interval.

use bytes::Bytes;

use super::{InputRecord, Task};
use crate::store::test_disk::Disk;
use crate::topology::TaskOptions;
use crate::typed::{KStream, StreamsBuilder};
use crate::windows::{EmitStrategy, SessionWindows, SlidingWindows, TimeWindows};
use crate::{StreamsConfig, Topology};

const SECOND: i64 = 1000;
const MINUTE: i64 = 60 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Windows,
    Sliding,
    Sessions,
}

/// Builds a topology that emits each window's line count when the window closes.
fn counts(kind: Kind) -> Topology {
    let builder = StreamsBuilder::new(&StreamsConfig::default());
    let lines: KStream<String, String> = builder.stream("lines");
    let grouped = lines.group_by_key();
    let emit = EmitStrategy::OnWindowClose;
    let counts = match kind {
        Kind::Windows => {
            let windows = TimeWindows::of_size_with_no_grace(10 * SECOND).expect("valid");
            grouped.windowed_by(windows).emit_strategy(emit).count()
        }
        Kind::Sliding => {
            let windows = SlidingWindows::of_time_difference_with_no_grace(10 * SECOND);
            grouped.windowed_by(windows.expect("valid")).emit_strategy(emit).count()
        }
        Kind::Sessions => {
            let windows = SessionWindows::of_inactivity_gap_with_no_grace(10 * SECOND);
            grouped.windowed_by(windows.expect("valid")).emit_strategy(emit).count()
        }
    };
    counts.to_stream_with_key(|key, _| key.window.start.to_string()).to("out");
    builder.build().expect("a topology")
}

/// Which times were committed with the offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Committed {
    All,
    /// Only the partition time and not the last emitted close time, as in earlier releases.
    RecordTime,
    Nothing,
}

/// A task that can be restarted after any commit. Its wall clock does not advance.
struct Run {
    topology: Topology,
    config: StreamsConfig,
    interval: i64,
    disk: Disk,
    store: String,
    task: Task,
    /// Start times of the emitted windows, in seconds.
    sent: Vec<i64>,
}

impl Run {
    fn new(kind: Kind, cache: &str) -> Self {
        let topology = counts(kind);
        let config =
            StreamsConfig::new([("application.id", "app"), ("statestore.cache.max.bytes", cache)]);
        let disk = Disk::default();
        let interval = SECOND;
        let options = TaskOptions { emit_interval: interval, ..TaskOptions::default() };
        let mut task = topology.task(&config, &options).expect("a task");
        let store = task.stores_on_disk().remove(0).to_string();
        task.keep_on_disk(&store, Box::new(disk.clone()));
        task.init().expect("initialized");
        Self { topology, config, interval, disk, store, task, sent: Vec::new() }
    }

    fn feed(&mut self, time: i64) {
        let key = Some(Bytes::from_static(b"k"));
        let value = Some(Bytes::from_static(b"v"));
        let topic = "lines".into();
        let headers = Vec::new();
        let record =
            InputRecord { topic, partition: 0, offset: 0, timestamp: time, key, value, headers };
        self.task.add_record(record).expect("accepted");
        while self.task.process().expect("processed") {}
    }

    fn commit(&mut self) {
        self.task.commit().expect("committed");
        let changes = self.task.take_changes(&self.store).expect("readable");
        self.disk.write(changes);
        for record in self.task.take_produced().into_iter().filter(|record| &*record.topic == "out")
        {
            let start = String::from_utf8(record.key.expect("a key").to_vec()).expect("a string");
            self.sent.push(start.parse::<i64>().expect("a number") / SECOND);
        }
    }

    /// Restarts the task from its on-disk state.
    fn restart(&mut self, committed: Committed) {
        let options = TaskOptions { emit_interval: self.interval, ..TaskOptions::default() };
        let mut task = self.topology.task(&self.config, &options).expect("a task");
        if committed == Committed::All {
            task.add_processor_metadata(self.task.processor_metadata());
        }
        if committed != Committed::Nothing {
            task.set_partition_time("lines", self.task.partition_time("lines"));
        }
        task.keep_on_disk(&self.store, Box::new(self.disk.clone()));
        task.init().expect("initialized");
        self.task = task;
    }
}

#[test]
fn results_come_once_while_an_hour_passes_in_an_instant() {
    // A cache that holds everything, a tiny cache, and no cache.
    for cache in ["10000000", "500", "0"] {
        for commits_every in [1, 50, 1000] {
            let mut run = Run::new(Kind::Windows, cache);
            for step in 0..720 {
                run.feed(step * 5 * SECOND);
                if step % commits_every == 0 {
                    run.commit();
                }
                if step == 400 {
                    run.commit();
                    run.restart(Committed::All);
                }
            }
            run.task.set_time(SECOND);
            run.feed(MINUTE * 60);
            run.commit();
            let expected: Vec<_> = (0..360).map(|window| window * 10).collect();
            assert_eq!(run.sent, expected, "cache {cache}, commit every {commits_every}");
        }
    }
}

#[test]
fn results_outlast_a_leap_in_time() {
    for (kind, cache) in [(Kind::Windows, "10000000"), (Kind::Sessions, "0")] {
        let mut run = Run::new(kind, cache);
        for time in [0, 15 * SECOND, 100 * SECOND, 10 * MINUTE, 100 * MINUTE] {
            run.feed(time);
        }
        run.commit();
        let expected = if kind == Kind::Windows { [0, 10, 100, 600] } else { [0, 15, 100, 600] };
        assert_eq!(run.sent, expected, "{kind:?}");
    }
}

#[test]
fn sliding_results_are_emitted_before_they_expire() {
    let mut run = Run::new(Kind::Sliding, "0");
    (0..100).for_each(|second| run.feed(second * SECOND));
    run.commit();
    let windows = run.sent.iter().filter(|start| **start > 0).count();
    assert!(windows > 80, "{:?}", run.sent);
}

#[test]
fn results_come_again_after_a_start_without_a_commit() {
    let mut run = Run::new(Kind::Windows, "10000000");
    for _ in 0..2 {
        for second in [0, 10, 20] {
            run.feed(second * SECOND);
        }
        run.commit();
        run.restart(Committed::Nothing);
    }
    assert_eq!(run.sent, [0, 10, 0, 10]);
}

#[test]
fn results_of_earlier_versions_are_not_repeated() {
    let seconds = |from: i64, to: i64| (from..to).step_by(5);
    for kind in [Kind::Windows, Kind::Sliding, Kind::Sessions] {
        for cache in ["10000000", "0"] {
            let [steady, upgraded] = [false, true].map(|is_upgrade| {
                let mut run = Run::new(kind, cache);
                for second in seconds(0, 95).chain([107, 119]).chain(seconds(125, 200)) {
                    run.task.set_time(second * SECOND);
                    run.feed(second * SECOND);
                    run.commit();
                    if is_upgrade && second == 119 {
                        run.restart(Committed::RecordTime);
                    }
                }
                run.sent
            });
            assert!(steady.len() >= 2, "{kind:?}: {steady:?}");
            assert_eq!(upgraded, steady, "{kind:?}, cache {cache}");
        }
    }
}
