//! One measurement, from a synced file system to a synced file system.
//!
//! The first sync write-protects the mapped file, so every trial pays for one fault on each page
//! that it uses, and for one writeback of those pages.

use anyhow::{Context, Result, anyhow, ensure};
use rustix::fs::syncfs;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{fmt, thread};

use crate::clients::{Verifier, batch, consume, produce};
use crate::memory::{GATHER_BYTES, map, touch};
use crate::server::Server;
use crate::store::{Variant, WRITES, segment_path};

const PRODUCERS: usize = 8;
/// The figures of a trial. [`print_conditions`] explains them.
pub const COLUMNS: [&str; 10] = [
    "Cost",
    "Server",
    "Load",
    "Machine",
    "Not idle",
    "MB/s",
    "p50 µs",
    "p99 µs",
    "Batches per write",
    "Fetched from memory",
];

#[derive(Clone, Copy)]
pub struct Case {
    pub batch_kb: u64,
    pub partitions: usize,
    pub requests: u64,
    /// Requests per second, or `None` for full speed.
    pub rate: Option<u32>,
    pub has_consumer: bool,
}

impl fmt::Display for Case {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Case { batch_kb, partitions, .. } = self;
        let rate = self.rate.map_or("full speed".to_owned(), |rate| format!("{rate} requests/s"));
        let consumer = if self.has_consumer { "tailing" } else { "no" };
        write!(formatter, "{batch_kb} KB, {partitions} partitions, {rate}, {consumer} consumer")
    }
}

/// Prints the legend, the background load and the cost of a writeback of the mapped file.
pub fn print_conditions(directory: &Path) -> Result<()> {
    let memory = map(directory, GATHER_BYTES)?;
    let root = File::open(directory)?;
    syncfs(&root)?;
    let start = machine_seconds()?;
    thread::sleep(Duration::from_secs(1));
    let rested = machine_seconds()?;
    for _ in 0..5 {
        touch(memory);
        syncfs(&root)?;
    }
    println!(
        "Medians and ranges. Cost to Not idle are CPU seconds per GB. Machine is all tasks, Load is\n\
         the clients, and Cost is Machine minus Load: the server and writeback. Not idle is coarser\n\
         than Machine, but includes all interrupts and stolen time. MB/s excludes the final sync.\n\n\
         Background load: {:.0} ms/s. Faults and writeback of the mapped file: {:.0} ms per trial.",
        (rested - start) * 1e3,
        (machine_seconds()? - rested) * 1e3 / 5.0,
    );
    Ok(())
}

pub fn run(directory: &Path, case: Case, variant: Variant) -> Result<[f64; COLUMNS.len()]> {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    fs::create_dir_all(directory)?;
    let paths = (0..case.partitions).map(|partition| segment_path(directory, partition));
    let files = paths.clone().map(File::create_new).collect::<Result<Vec<_>, _>>()?;
    let mut store = variant.open(directory, &files)?;
    let (mut clients, accepted) = connect()?;
    let mut server = Server::new(store.as_mut(), &files, accepted);
    syncfs(&files[0])?;

    let started_at = Instant::now();
    let idle_before = idle_seconds()?;
    let server_before = thread_seconds()?;
    let machine_before = machine_seconds()?;
    let stream = clients.remove(0);
    let consumer = thread::spawn(move || consume(case, stream).and_then(|()| thread_seconds()));
    let producer = thread::spawn(move || anyhow::Ok((produce(case, clients)?, thread_seconds()?)));
    server.run(if variant == Variant::SharedWrite { PRODUCERS + 1 } else { 1 })?;
    let seconds = started_at.elapsed().as_secs_f64();
    let from_memory = server.bytes_fetched_from_memory;
    let server = store.close()? + thread_seconds()? - server_before;
    let (mut latencies, load) = producer.join().map_err(|_| anyhow!("the producer panicked"))??;
    let load = load + consumer.join().map_err(|_| anyhow!("the consumer panicked"))??;
    syncfs(&files[0])?;
    let machine = machine_seconds()? - machine_before;
    let capacity =
        started_at.elapsed().as_secs_f64() * thread::available_parallelism()?.get() as f64;
    let not_idle = capacity - (idle_seconds()? - idle_before);

    let mut verifier = Verifier::new(case)?;
    for (partition, path) in paths.enumerate() {
        verifier.check(partition, &fs::read(path)?)?;
    }
    ensure!(verifier.missing == 0, "the segments lack {} batches", verifier.missing);
    latencies.sort_unstable();
    let latency_us =
        |percent: usize| latencies[latencies.len() * percent / 100].as_secs_f64() * 1e6;
    let gb = case.requests as f64 * batch(case)?.len() as f64 / 1e9;
    Ok([
        (machine - load) / gb,
        server / gb,
        load / gb,
        machine / gb,
        not_idle / gb,
        gb * 1e3 / seconds,
        latency_us(50),
        latency_us(99),
        case.requests as f64 / WRITES.load(Ordering::Relaxed) as f64,
        from_memory as f64 / 1e9 / gb,
    ])
}

/// Returns the clients' ends and the server's ends of the connections.
fn connect() -> Result<(Vec<TcpStream>, Vec<TcpStream>)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let pair = |_| {
        let client = TcpStream::connect(listener.local_addr()?)?;
        let (accepted, _) = listener.accept()?;
        client.set_nodelay(true)?;
        accepted.set_nodelay(true)?;
        Ok((client, accepted))
    };
    (0..=PRODUCERS).map(pair).collect()
}

/// Returns the CPU time of the calling thread.
pub fn thread_seconds() -> Result<f64> {
    // The scheduler brings the counter up to date when the thread sleeps.
    thread::sleep(Duration::from_micros(50));
    Ok(field("/proc/thread-self/schedstat", 0)? / 1e9)
}

/// Returns the CPU time of all tasks, including kernel threads. The counter of cgroup v1 is exact,
/// while that of v2 is sampled.
fn machine_seconds() -> Result<f64> {
    match field("/sys/fs/cgroup/cpuacct/cpuacct.usage", 0) {
        Ok(nanoseconds) => Ok(nanoseconds / 1e9),
        Err(_) => Ok(field("/sys/fs/cgroup/cpu.stat", 1)? / 1e6),
    }
}

/// Returns the idle time of all CPUs, including waits for I/O.
fn idle_seconds() -> Result<f64> {
    let ticks = field("/proc/stat", 4)? + field("/proc/stat", 5)?;
    Ok(ticks / rustix::param::clock_ticks_per_second() as f64)
}

fn field(path: &str, index: usize) -> Result<f64> {
    let text = fs::read_to_string(path).with_context(|| format!("cannot read {path}"))?;
    Ok(text.split_whitespace().nth(index).context("missing counter")?.parse()?)
}
