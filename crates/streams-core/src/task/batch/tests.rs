//! Tests batch stages with a processor that counts each input offset exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use super::*;
use crate::serde::Basic;
use crate::store::test_disk::Disk;
use crate::task::{ProducerRecord, PunctuationType, Task};
use crate::topology::TaskOptions;
use crate::value::Value;
use crate::{Stores, StreamsConfig, Topology, TopologyTestDriver};

const AT_LEAST_ONCE: &str = "at_least_once";
const EXACTLY_ONCE: &str = "exactly_once_v2";

type Process = dyn Fn(&mut BatchContext<'_>, usize, &[InputRecord]) -> Result<usize> + Send + Sync;

struct Function(Arc<Process>);

impl BatchProcessor for Function {
    fn init(&mut self, _: &mut BatchContext<'_>) -> Result<()> {
        Ok(())
    }

    fn process(
        &mut self,
        context: &mut BatchContext<'_>,
        input: usize,
        records: &[InputRecord],
    ) -> Result<usize> {
        (self.0)(context, input, records)
    }

    fn tick(&mut self, _: &mut BatchContext<'_>) -> Result<bool> {
        Ok(false)
    }

    fn flush(&mut self, _: &mut BatchContext<'_>) -> Result<()> {
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        false
    }
}

fn stage(inputs: &[&str], output: &str, process: Arc<Process>) -> BatchStage {
    BatchStage {
        name: format!("to-{output}"),
        inputs: inputs.iter().map(|topic| ((*topic).to_owned(), None)).collect(),
        outputs: vec![output.to_owned()],
        state: None,
        stores: Vec::new(),
        supplier: Arc::new(move || Box::new(Function(Arc::clone(&process)))),
    }
}

/// Stores each new record, counts it in an ordinary store, and sends the count.
fn count(context: &mut BatchContext<'_>, _: usize, records: &[InputRecord]) -> Result<usize> {
    for record in records {
        let offset = record.offset.write();
        if context.get(&offset)?.is_some() {
            continue;
        }
        context.put(&offset, record.value.as_deref())?;
        let key = Value::new(0_i64);
        let mut stores = context.stores();
        let mut counts = stores.key_value_store("counts")?;
        let count = counts.get(&key)?.and_then(|row| row.value.get::<i64>().copied()).unwrap_or(0);
        counts.put(&key, Some(&Value::new(count + 1)), 0)?;
        let output = OutputRecord {
            key: Some(offset),
            value: Some(count.write()),
            ..OutputRecord::default()
        };
        context.send_with_state(0, output)?;
    }
    let entries = context.scan(&[], &[], usize::MAX)?;
    assert!(entries.iter().all(|(key, _)| key.len() == 8), "scans do not return the journal");
    Ok(records.len())
}

fn counter(input: &str) -> BatchStage {
    let counts = Stores::persistent_key_value_store("counts");
    BatchStage {
        state: Some("state".to_owned()),
        stores: vec![Stores::store_builder(counts, Some(i64::serde()), Some(i64::serde()))],
        ..stage(&[input], "out", Arc::new(count))
    }
}

fn config(guarantee: &str) -> StreamsConfig {
    StreamsConfig::new([("application.id", "app"), ("processing.guarantee", guarantee)])
}

fn create_task(stage: BatchStage, config: &StreamsConfig) -> Task {
    let mut topology = Topology::new();
    topology.add_batch_stage(stage).expect("valid");
    topology.task(config, &TaskOptions::default()).expect("a task")
}

fn input(topic: &str, offset: i64, bytes: usize) -> InputRecord {
    let value = Some(vec![1; bytes].into());
    InputRecord {
        topic: topic.into(),
        partition: 0,
        offset,
        timestamp: 0,
        key: None,
        value,
        headers: Vec::new(),
    }
}

/// Returns the live records of a log after compaction.
fn compact(log: &[ProducerRecord]) -> Vec<&ProducerRecord> {
    let last: BTreeMap<_, _> =
        log.iter().map(|record| ((&record.topic, &record.key), record)).collect();
    last.into_values().filter(|record| record.value.is_some()).collect()
}

/// Restores a counter from a log, processes the offsets before `end`, and returns its commit's rounds.
fn run(log: &[ProducerRecord], end: i64, guarantee: &str) -> Vec<Vec<ProducerRecord>> {
    let mut task = create_task(counter("in"), &config(guarantee));
    let disk = Disk::default();
    task.keep_on_disk("state", Box::new(disk.clone()));
    for ProducerRecord { topic, key, value, .. } in compact(log).into_iter().cloned() {
        if let Some(store) = topic.split('-').nth(1) {
            task.restore(store, &InputRecord { key, value, ..input(&topic, 0, 0) })
                .expect("restored");
        }
    }
    disk.write(task.take_changes("state").expect("readable"));
    task.init().expect("started");
    let records = (0..end).map(|offset| input("in", offset, 1));
    task.add_records(records).expect("added");
    while task.process().expect("processed") {}
    task.commit().expect("committed");
    let changes = task.take_changes("state").expect("readable");
    assert!(changes.iter().all(|(key, value)| key[0] != 0xFF || value.is_none()));
    let mut rounds = vec![task.take_produced()];
    rounds.extend(std::iter::from_fn(|| task.take_next_round()));
    rounds
}

/// Returns the logs after a crash at each record. The records of the interrupted round arrive in
/// order or in reverse order.
fn crashes(log: &[ProducerRecord], rounds: &[Vec<ProducerRecord>]) -> Vec<Vec<ProducerRecord>> {
    let mut logs = Vec::new();
    let mut acknowledged = log.to_vec();
    for round in rounds {
        for split in 0..round.len() {
            logs.push([&acknowledged, &round[..split]].concat());
            logs.push([&acknowledged, &round[split..]].concat());
        }
        acknowledged.extend_from_slice(round);
    }
    logs
}

#[test]
fn commits_are_atomic_after_a_crash_at_any_record_and_during_recovery() {
    let expected: BTreeSet<_> =
        (0..4_i64).map(|offset| (Some(offset.write()), Some(offset.write()))).collect();
    for (first, log) in crashes(&[], &run(&[], 2, AT_LEAST_ONCE)).iter().enumerate() {
        for (second, log) in crashes(log, &run(log, 3, AT_LEAST_ONCE)).iter().enumerate() {
            for guarantee in [AT_LEAST_ONCE, EXACTLY_ONCE] {
                let log = [log.clone(), run(log, 4, guarantee).concat()].concat();
                let output = log.iter().filter(|record| &*record.topic == "out");
                let output: BTreeSet<_> =
                    output.map(|record| (record.key.clone(), record.value.clone())).collect();
                let case = format!("crashes {first} and {second}, then {guarantee}");
                assert_eq!(output, expected, "{case}");
                assert!(run(&log, 4, guarantee).concat().is_empty(), "work remains after {case}");
            }
        }
    }
}

#[test]
fn records_are_held_only_under_at_least_once() {
    let sizes = |guarantee| run(&[], 2, guarantee).iter().map(Vec::len).collect::<Vec<_>>();
    assert_eq!(sizes(AT_LEAST_ONCE), [0, 3, 6, 3]);
    assert_eq!(sizes(EXACTLY_ONCE), [6]);
}

#[test]
fn journal_encoding_is_stable() {
    let record = ProducerRecord {
        topic: "t".into(),
        partition: Some(3),
        partition_by: Some("p".into()),
        key: Some(Bytes::new()),
        value: None,
        timestamp: Some(128),
        headers: vec![("h".to_owned(), Some("v".into()))],
    };
    let mut encoder = journal_format::Encoder::default();
    encoder.push(&(&record).into());
    let bytes = encoder.finish();
    assert_eq!(&bytes[..], b"\x00\x02t\x04\x81\x01\x02p\x01\x00\x01\x02h\x02v");
    let decode = |length| journal_format::Decoder::new(bytes.slice(..length)).read(9);
    assert_eq!(decode(bytes.len()), Some(vec![record]));
    assert!((1..bytes.len()).all(|length| decode(length).is_none()));
}

#[test]
fn oversized_state_is_an_error_that_names_its_setting() {
    let process = |config: &StreamsConfig| {
        let mut task = create_task(counter("in"), config);
        task.add_record(input("in", 0, MESSAGE_BYTES_MIN)).expect("added");
        task.process()
    };
    let mut config = config(AT_LEAST_ONCE);
    let error = process(&config).expect_err("too large");
    assert!(error.message().contains(MESSAGE_BYTES_SETTING), "{error}");
    config.set(MESSAGE_BYTES_SETTING, "9000000");
    assert!(process(&config).expect("within the limit"));
}

#[test]
fn batches_are_limited_and_a_blocked_input_waits_for_a_tick() {
    let calls = Arc::new(Mutex::new(Vec::new()));
    let recorded = Arc::clone(&calls);
    let process: Arc<Process> = Arc::new(move |context, input, records| {
        recorded.lock().expect("not poisoned").push((records.len(), context.backlog(input)));
        Ok(if input == 0 { records.len() } else { 0 })
    });
    let mut task = create_task(stage(&["open", "blocked"], "out", process), &config(AT_LEAST_ONCE));
    task.set_lag("open", Some(10));
    task.set_lag("blocked", None);
    task.add_records((0..4100).map(|offset| input("open", offset, 1))).expect("added");
    task.add_records((0..5).map(|offset| input("blocked", offset, 400_000))).expect("added");
    let drain = |task: &mut Task| {
        while task.process().expect("processed") {}
        std::mem::take(&mut *calls.lock().expect("not poisoned"))
    };
    assert_eq!(drain(&mut task), [(4096, Some(14)), (3, None), (4, Some(10)), (3, None)]);
    task.punctuate(PunctuationType::WallClockTime).expect("ticked");
    assert!(!task.has_work() && task.is_batch_input_full("blocked"));
    assert_eq!(drain(&mut task), [(3, None)]);
    assert_eq!(task.commit().expect("committed"), [(("open".into(), 0), 4100)].into());
    let metrics = task.metrics(Vec::new());
    let consumed = metrics.iter().find(|metric| metric.name == "records-consumed-total");
    assert_eq!(consumed.expect("reported").value, crate::MetricValue::Number(4100.0));
}

#[test]
fn test_driver_runs_several_stages() {
    let forward: Arc<Process> = Arc::new(|context, _, records| {
        let output = OutputRecord { value: records[0].value.clone(), ..OutputRecord::default() };
        context.send(0, output, records.first()).map(usize::from)
    });
    let mut topology = Topology::new();
    topology.add_repartition_topic("shuffle", 4);
    topology.add_batch_stage(stage(&["in"], "shuffle", forward)).expect("valid");
    topology.add_batch_stage(counter("shuffle")).expect("valid");
    assert!(
        topology
            .describe()
            .contains("Sub-topology: 1\n    Source: to-out-source-0 (topics: [shuffle])")
    );
    let mut driver =
        TopologyTestDriver::new(&topology, &config(AT_LEAST_ONCE), 0).expect("started");
    for count in 0..2_i64 {
        driver.pipe_input("in", (None, Some("a".into())), 0, Vec::new()).expect("processed");
        assert_eq!(driver.read_output("out")[0].value, Some(count.write()));
    }
}

#[test]
fn state_changelog_has_small_segments_by_default() {
    let mut topology = Topology::new();
    topology.add_batch_stage(counter("in")).expect("valid");
    let segment_bytes = |config: &StreamsConfig| {
        let topics = topology.internal_topic_configs(config).expect("valid");
        topics["app-state-changelog"]["segment.bytes"].clone()
    };
    let mut config = config(AT_LEAST_ONCE);
    assert_eq!(segment_bytes(&config), "52428800");
    config.set("topic.segment.bytes", "2000000");
    assert_eq!(segment_bytes(&config), "2000000");
}
