//! Java and C clients read a topic ten times the size of the local disks, while nodes are killed
//! and the bucket is unavailable.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use harness::{Clients, cache_directory};
use ottla_client::{Producer, ProducerConfig, ProducerRecord};

use super::fixture::{QUICK, TOPIC, VALUE_BYTES, files, log_directory, value};
use crate::harness::bucket::{Bucket, KEY_ID, NAME, SECRET};
use crate::harness::child::ChildProcess;
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::records;
use crate::harness::wait::{until, until_true};

/// Records written before the readers start, in steps that fit on the disks.
const STEPS: i64 = 32;
const RECORDS_PER_STEP: i64 = 2_000;
const RECORDS: i64 = STEPS * RECORDS_PER_STEP;
const DISK_BYTES_MAX: u64 = RECORDS as u64 * VALUE_BYTES as u64 / 10;

/// Delay between produced records.
const SEND_INTERVAL: Duration = Duration::from_millis(100);

/// Longest acceptable wait for an acknowledgment on a busy machine, while only the bucket is
/// unavailable.
const MAX_DOWNTIME: Duration = Duration::from_secs(10);

#[test]
#[ignore = "takes minutes: OTTLA_TEST_OUTAGE_SECONDS, 300 unless set, and two more"]
fn clients_read_all_records_through_kills_and_an_outage_of_the_store() {
    let seconds = std::env::var("OTTLA_TEST_OUTAGE_SECONDS")
        .map_or(300, |text| text.parse().expect("a number of seconds"));
    let outage = Duration::from_secs(seconds);
    let Some(mut bucket) = Bucket::start() else { return };
    let mut cluster = filled(&bucket);
    let writer = Writer::start(cluster.bootstrap());
    let readers = [Reader::java(&cluster), Reader::kcat(&cluster)];
    let read_up_to = |end| {
        readers.iter().for_each(|reader| reader.allowed.store(end, SeqCst));
        readers.iter().for_each(|reader| reader.reaches(end));
    };
    read_up_to(RECORDS / 5);
    replace_leader(&mut cluster, || read_up_to(2 * RECORDS / 5));

    bucket.server.kill();
    readers.iter().for_each(|reader| reader.allowed.store(4 * RECORDS / 5, SeqCst));
    let first = writer.longest_downtime(outage / 2);
    replace_leader(&mut cluster, || ());
    let downtime = first.max(writer.longest_downtime(outage / 2));
    assert!(downtime < MAX_DOWNTIME, "the producer waited for {downtime:?}");
    assert!(readers.iter().all(|reader| reader.read.load(SeqCst) < 4 * RECORDS / 5));
    bucket.server.restart();

    read_up_to(3 * RECORDS / 5);
    replace_leader(&mut cluster, || read_up_to(RECORDS));
    let end = writer.stop();
    read_up_to(end);
    within_disks(&cluster);
    println!(
        "{end} records read twice; longest wait of the producer in {outage:?} without the store: {downtime:?}"
    );
}

fn filled(bucket: &Bucket) -> Cluster {
    let login = format!("export AWS_ACCESS_KEY_ID={KEY_ID} AWS_SECRET_ACCESS_KEY={SECRET}");
    let setups = (0..3).map(|_| Setup::new().shell(&login)).collect();
    let settings = format!(
        "{QUICK}remote.log.manager.task.interval.ms=500\nottla.remote.storage.url=s3://{NAME}/east\n\
         ottla.remote.storage.endpoint={}\n",
        bucket.endpoint()
    );
    let cluster = Cluster::start_on(setups, Voters::InLog, &settings);
    let values = [
        ("remote.storage.enable", "true"),
        ("segment.bytes", "1048576"),
        ("local.retention.bytes", "2097152"),
        ("min.insync.replicas", "2"),
    ];
    cluster.client(1).create_replicated(TOPIC, 1, 3, &values);
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    for step in 0..STEPS {
        let offsets = step * RECORDS_PER_STEP..(step + 1) * RECORDS_PER_STEP;
        let batch = offsets.map(|offset| ProducerRecord::new(TOPIC, value(offset))).collect();
        runtime.block_on(records::write(&records::at(&cluster.bootstrap()), batch));
        within_disks(&cluster);
    }
    cluster
}

/// Waits until no replica has more than a tenth of the topic.
#[track_caller]
fn within_disks(cluster: &Cluster) {
    for id in 1..=3 {
        let directory = log_directory(cluster.data(id));
        let size = |name: String| fs::metadata(directory.join(name)).map_or(0, |file| file.len());
        until_true("a replica frees its disk", || {
            let segments = files(&directory).into_iter().filter(|name| name.contains(".log"));
            segments.map(size).sum::<u64>() <= DISK_BYTES_MAX
        });
    }
}

/// Kills the leader, and restarts it after `meanwhile`.
#[track_caller]
fn replace_leader(cluster: &mut Cluster, meanwhile: impl FnOnce()) {
    let former = cluster.leader(TOPIC, 0);
    cluster.kill(former);
    cluster.leader(TOPIC, 0);
    meanwhile();
    cluster.restart(former);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
}

/// An idempotent producer that keeps writing after the initial records.
struct Writer {
    end: Arc<AtomicI64>,
    should_stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Writer {
    fn start(servers: String) -> Self {
        let end = Arc::new(AtomicI64::new(RECORDS));
        let should_stop = Arc::new(AtomicBool::new(false));
        let next = Arc::clone(&end);
        let stop_flag = Arc::clone(&should_stop);
        let writing = async move {
            let producer =
                Producer::new(ProducerConfig::new(&servers)).expect("the config is valid");
            let mut ticker = tokio::time::interval(SEND_INTERVAL);
            while !stop_flag.load(SeqCst) {
                let record = ProducerRecord::new(TOPIC, value(next.load(SeqCst)));
                producer
                    .send(record)
                    .await
                    .expect("the record is queued")
                    .await
                    .expect("the write succeeds");
                next.fetch_add(1, SeqCst);
                ticker.tick().await;
            }
        };
        let thread = thread::spawn(|| {
            tokio::runtime::Runtime::new().expect("the runtime starts").block_on(writing)
        });
        Self { end, should_stop, thread }
    }

    /// Returns the longest gap between acknowledgments during `time`.
    #[track_caller]
    fn longest_downtime(&self, time: Duration) -> Duration {
        let acknowledged = || {
            let started_at = Instant::now();
            let before = self.end.load(SeqCst);
            until_true("a record is acknowledged", || self.end.load(SeqCst) > before);
            started_at.elapsed()
        };
        let over = Instant::now() + time;
        acknowledged();
        std::iter::from_fn(|| (Instant::now() < over).then(acknowledged)).max().unwrap_or_default()
    }

    /// Stops the producer and returns the topic's end offset.
    fn stop(self) -> i64 {
        self.should_stop.store(true, SeqCst);
        self.thread.join().expect("every record was written");
        self.end.load(SeqCst)
    }
}

/// A consumer that prints a line for each record. It advances only as fast as its output is read.
struct Reader {
    name: &'static str,
    process: ChildProcess,
    errors: std::path::PathBuf,
    allowed: Arc<AtomicI64>,
    read: Arc<AtomicI64>,
    thread: JoinHandle<()>,
}

impl Reader {
    fn java(cluster: &Cluster) -> Self {
        let clients = Clients {
            root: harness::root().to_owned(),
            cache: cache_directory().expect("a cache"),
        };
        let mut command = Command::new("java");
        command.args([
            "-Xmx256m",
            "-XX:TieredStopAtLevel=1",
            "-cp",
            &clients.jars().expect("Kafka's jars"),
        ]);
        command.arg("org.apache.kafka.tools.consumer.ConsoleConsumer");
        command.args(["--bootstrap-server", &cluster.bootstrap(), "--topic", TOPIC]);
        command.args(["--partition", "0", "--offset", "earliest"]);
        Self::start("java", command, cluster.setup(1).directory())
    }

    fn kcat(cluster: &Cluster) -> Self {
        let mut command = Command::new("kcat");
        command.args([
            "-C",
            "-u",
            "-b",
            &cluster.bootstrap(),
            "-t",
            TOPIC,
            "-p",
            "0",
            "-o",
            "beginning",
        ]);
        command.args(["-X", "queued.max.messages.kbytes=1024"]);
        Self::start("kcat", command, cluster.setup(1).directory())
    }

    fn start(name: &'static str, mut command: Command, directory: &Path) -> Self {
        let errors = directory.join(name);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        command.stderr(File::create(&errors).expect("the directory is writable"));
        let mut process = ChildProcess::spawn_unlogged(&mut command).expect("the reader starts");
        let lines = BufReader::new(process.take_stdout()).lines();
        let allowed = Arc::new(AtomicI64::new(0));
        let read = Arc::new(AtomicI64::new(0));
        let limit = Arc::clone(&allowed);
        let count = Arc::clone(&read);
        let thread = thread::spawn(move || {
            for (offset, line) in (0..).zip(lines.map_while(Result::ok)) {
                while offset >= limit.load(SeqCst) {
                    thread::sleep(SEND_INTERVAL);
                }
                assert!(line == value(offset), "{name} read {line:.200} at offset {offset}");
                count.store(offset + 1, SeqCst);
            }
        });
        Self { name, process, errors, allowed, read, thread }
    }

    /// Waits for as long as the reader makes progress.
    #[track_caller]
    fn reaches(&self, end: i64) {
        let mut read = self.read.load(SeqCst);
        while read < end {
            read = until(&format!("{} reads on from {read}", self.name), || {
                assert!(!self.thread.is_finished(), "{} stopped at {read}", self.name);
                Some(self.read.load(SeqCst)).filter(|now| *now > read)
            });
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.process.kill();
        if thread::panicking() {
            let output = fs::read_to_string(&self.errors).unwrap_or_default();
            let last: Vec<&str> = output.lines().rev().take(20).collect();
            println!("{} said, newest first:\n{}", self.name, last.join("\n"));
        }
    }
}
