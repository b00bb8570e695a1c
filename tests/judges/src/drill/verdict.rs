//! Reads the input and the output with kcat, and compares them.

use anyhow::{Context, Result, bail, ensure};
use history::{Expect, Guarantee, check_distinct, check_records};
use rustix::process::Pid;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::copier::Copier;
use super::feed::RecordPosition;
use super::round::{INPUT, OUTPUT, TestEnvironment};

/// Markers are written after the commit response, so the last output records may become visible
/// slightly later.
const MARKER_TIMEOUT: Duration = Duration::from_secs(10);

/// Statistics from a successful crash test.
#[derive(Debug, Default)]
pub struct Verdict {
    pub kills: u64,
    /// Number of copier processes that exited with an error.
    pub failures: u64,
    records: usize,
    acked: usize,
    aborted: usize,
}

impl fmt::Display for Verdict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Verdict { kills, failures, records, acked, aborted } = self;
        write!(
            formatter,
            "{records} records copied once, {acked} acknowledged, {aborted} in aborted transactions, \
             {kills} kills, {failures} copiers gave up"
        )
    }
}

/// A record as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ReadRecord {
    offset: i64,
    key: String,
    value: String,
}

type Topic = BTreeMap<i32, Vec<ReadRecord>>;

/// Returns an error if a record is missing, duplicated, reordered or changed.
pub fn verify(
    ground: &TestEnvironment,
    address: &str,
    copier: Copier,
    acked: &HashMap<RecordPosition, String>,
) -> Result<Verdict> {
    let input = read(address, INPUT, "read_uncommitted")?;
    check_acknowledged(&input, acked)?;
    let records = count(&input);
    await_records(ground, address, records)?;
    let output = read(address, OUTPUT, "read_committed")?;
    for (partition, expected) in &input {
        let found = output.get(partition).map_or(&[][..], Vec::as_slice);
        check_equal(copier, *partition, expected, found)?;
    }
    ensure!(count(&output) == records, "{} records in, {} out", records, count(&output));
    let everything = read(address, OUTPUT, "read_uncommitted")?;
    let aborted = count(&everything) - records;
    Ok(Verdict { records, acked: acked.len(), aborted, ..Verdict::default() })
}

/// Waits until `records` records are readable in the output. The later comparison reports any that
/// are still missing.
fn await_records(ground: &TestEnvironment, address: &str, records: usize) -> Result<()> {
    let deadline = Instant::now() + MARKER_TIMEOUT;
    let mut reader = Command::new("kcat")
        .args(["-C", "-b", address, "-t", OUTPUT, "-o", "beginning", "-q"])
        .args(["-c", &records.to_string(), "-X", "isolation.level=read_committed"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .context("cannot run kcat")?;
    ground.exit_watcher.watch(Pid::from_child(&reader));
    while reader.try_wait()?.is_none() && Instant::now() < deadline {
        ground.exit_watcher.wait(deadline);
    }
    // This fails only if the process has already exited.
    let _ = reader.kill();
    reader.wait()?;
    Ok(())
}

fn count(topic: &Topic) -> usize {
    topic.values().map(Vec::len).sum()
}

/// Checks that each acknowledged record is at its offset, and that no record is duplicated.
fn check_acknowledged(input: &Topic, acked: &HashMap<RecordPosition, String>) -> Result<()> {
    let partitions: BTreeSet<i32> = acked.keys().map(|(partition, _)| *partition).collect();
    for partition in partitions {
        let records = input.get(&partition).into_iter().flatten();
        let found = records.map(|record| (record.offset, &record.value));
        let sent = acked
            .iter()
            .filter(|((index, _), _)| *index == partition)
            .map(|((_, offset), value)| (value, Expect::At(*offset)))
            // Only the acknowledged sends are known, so any other record may have been sent.
            .chain(found.clone().map(|(_, value)| (value, Expect::Optional)));
        check_records(&format!("{INPUT}-{partition}"), Guarantee::ExactlyOnce, sent, found)?;
    }
    let values: Vec<_> = input.values().flatten().map(|record| &record.value).collect();
    Ok(check_distinct(INPUT, &values)?)
}

/// Checks that a partition's output matches its input, in order.
fn check_equal(
    copier: Copier,
    partition: i32,
    input: &[ReadRecord],
    output: &[ReadRecord],
) -> Result<()> {
    let copies = input.iter().map(|record| (&record.key, copier.transformed(&record.value)));
    let sent = copies.map(|copy| (copy, Expect::Present));
    let found = output.iter().map(|record| (record.offset, (&record.key, record.value.clone())));
    Ok(check_records(&format!("{OUTPUT}-{partition}"), Guarantee::InOrder, sent, found)?)
}

fn read(address: &str, topic: &str, isolation: &str) -> Result<Topic> {
    let done = Command::new("kcat")
        .args(["-C", "-b", address, "-t", topic, "-o", "beginning", "-e", "-q"])
        .args(["-X", &format!("isolation.level={isolation}"), "-f", "%p\t%o\t%k\t%s\n"])
        .output()
        .context("cannot run kcat")?;
    let output = String::from_utf8_lossy(&done.stderr);
    ensure!(done.status.success(), "kcat cannot read {topic}: {output}");
    parse(&String::from_utf8(done.stdout)?)
}

fn parse(text: &str) -> Result<Topic> {
    let mut topic = Topic::new();
    for line in text.lines() {
        let fields: Vec<&str> = line.split('\t').collect();
        let [partition, offset, key, value] = fields[..] else { bail!("kcat printed {line}") };
        let key = key.to_owned();
        let value = value.to_owned();
        let record = ReadRecord { offset: offset.parse()?, key, value };
        topic.entry(partition.parse()?).or_default().push(record);
    }
    Ok(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(text: &str) -> Vec<ReadRecord> {
        let lines: String = text
            .split_whitespace()
            .enumerate()
            .map(|(offset, value)| format!("0\t{offset}\tk\t{value}\n"))
            .collect();
        parse(&lines).expect("records").remove(&0).unwrap_or_default()
    }

    #[test]
    fn lost_repeated_moved_and_changed_records_are_found() {
        let cases = [
            ("12 13 14", "12 13 14", true),
            ("12 13 14", "12 14", false),
            ("12 13 14", "12 13 13 14", false),
            ("12 13 14", "13 12 14", false),
            ("12 13 14", "12 13 41", false),
            ("12 13 14", "", false),
        ];
        for (input, output, is_same) in cases {
            let found = check_equal(Copier::Java, 0, &records(input), &records(output));
            assert_eq!(found.is_ok(), is_same, "{input} and {output}: {found:?}");
        }
        assert!(check_equal(Copier::Aiokafka, 0, &records("12 13"), &records("21 31")).is_ok());
    }

    #[test]
    fn acknowledged_records_are_looked_for_at_their_offsets() {
        let input = Topic::from([(0, records("a b c"))]);
        let acked = |offset, value: &str| HashMap::from([((0, offset), value.to_owned())]);
        assert!(check_acknowledged(&input, &acked(1, "b")).is_ok());
        assert!(check_acknowledged(&input, &acked(2, "b")).is_err());
        assert!(check_acknowledged(&input, &acked(3, "d")).is_err());
        let double = Topic::from([(0, records("a b a"))]);
        assert!(check_acknowledged(&double, &HashMap::new()).is_err());
    }
}
