//! Injects faults into three nodes under load from an idempotent producer, a consumer group and a
//! transactional copier. A probe measures how long a partition is unavailable. No acknowledged
//! record may be lost, duplicated or reordered.
//!
//! A normal test run injects each fault once. With `OTTLA_TEST_MINUTES`, as in
//! `cargo xtask faults --minutes 60`, the test continues with faults in a seeded order.
//! `OTTLA_TEST_FAULT=DiskStalled` injects only that fault.
//!
//! If a failover is too slow, a normal run starts over with a new cluster, because the machine may
//! have been busy. A run with `OTTLA_TEST_MINUTES` looks for rare delays, so it fails instead.
//!
//! [`shapes`] tests clusters of other sizes and layouts.

mod load;
mod shapes;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::runtime::Runtime;

use self::load::{COPY, Load, TOPIC};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::disk::PrivateDisk;
use crate::harness::node::Setup;
use crate::harness::private_network::{NetworkMode, PrivateNetwork};
use crate::harness::probe::Probe;
use crate::harness::random::Random;
use crate::harness::timing::repeat_if_slow;

const PROBED: &str = "probed";

/// The third node's disk size.
const DISK_MEGABYTES: usize = 512;

/// The second node's disk size.
const STALLING_MEGABYTES: u64 = 2048;

/// A fault on the leader of the probed partition, or on another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    /// `kill -9` of the leader.
    LeaderKilled,
    /// `kill -9` of the active controller.
    ControllerKilled,
    /// The leader is paused and later resumed.
    LeaderStopped,
    /// The leader is restarted with a clean shutdown.
    LeaderRestarted,
    /// The other nodes can't reach the leader, and it can't reach them. Clients can.
    LeaderCutOff,
    /// A node's disk is full for a while.
    DiskFull,
    /// A node's disk stalls for a while.
    DiskStalled,
}

/// The fault order for the first round. It checks that a newly active controller detects a failed
/// leader as quickly as any other controller.
const FAULTS: [Fault; 7] = [
    Fault::ControllerKilled,
    Fault::LeaderKilled,
    Fault::LeaderStopped,
    Fault::LeaderRestarted,
    Fault::DiskFull,
    Fault::LeaderCutOff,
    Fault::DiskStalled,
];

impl Fault {
    /// Returns the longest acceptable unavailability, with headroom for a busy machine.
    fn max_downtime(self) -> Duration {
        Duration::from_secs(match self {
            Self::LeaderKilled | Self::ControllerKilled | Self::LeaderRestarted => 5,
            Self::DiskFull => 8,
            Self::LeaderStopped | Self::LeaderCutOff | Self::DiskStalled => 15,
        })
    }
}

/// The fault injection facilities available on this system.
struct FaultInjectors<'a> {
    network: Option<&'a PrivateNetwork>,
    small: Option<PrivateDisk>,
    stalling: Option<PrivateDisk>,
}

impl<'a> FaultInjectors<'a> {
    fn allow(&self, fault: Fault) -> bool {
        match fault {
            Fault::LeaderCutOff => self.network.is_some(),
            Fault::DiskFull => self.small.is_some(),
            Fault::DiskStalled => self.stalling.is_some(),
            _ => true,
        }
    }

    /// Prepares the setups for three nodes.
    fn prepare(network: Option<&'a PrivateNetwork>) -> (Self, Vec<Setup>) {
        let setups = [Setup::new(), Setup::new(), Setup::new()];
        let stalling = PrivateDisk::stalling(&setups[1].data, STALLING_MEGABYTES);
        let small = PrivateDisk::small(&setups[2].data, DISK_MEGABYTES);
        if stalling.is_none() || small.is_none() {
            println!("skipped: this system cannot mount a disk that fills up or stalls");
        }
        let disks = [None, stalling.as_ref(), small.as_ref()];
        let placed = (1..).zip(setups).zip(disks).map(|((id, setup), disk)| {
            let group = network.map(|_| PrivateNetwork::prefix(id));
            // As on a large machine, some threads keep running while others wait for the disk.
            let threads = "env TOKIO_WORKER_THREADS=16".to_owned();
            let prefixes = [group, disk.map(PrivateDisk::prefix), Some(threads)];
            let prefix: Vec<String> = prefixes.into_iter().flatten().collect();
            setup.within(&prefix.join(" "))
        });
        let setups = placed.collect();
        (FaultInjectors { network, small, stalling }, setups)
    }
}

#[test]
fn faults_of_one_node_cost_no_record_and_little_time() {
    let name = "faults::faults_of_one_node_cost_no_record_and_little_time";
    let network = match PrivateNetwork::enter(name) {
        NetworkMode::Own(network) => Some(network),
        NetworkMode::Shared => None,
        NetworkMode::Elsewhere => return,
    };
    // Only now, because the test may have repeated itself in another process.
    let _exclusive = run_exclusively();
    let minutes = std::env::var("OTTLA_TEST_MINUTES").ok().and_then(|text| text.parse().ok());
    let duration = Duration::from_secs_f64(minutes.unwrap_or(0.0) * 60.0);
    let attempt = || run(network.as_ref(), duration);
    if duration.is_zero() {
        repeat_if_slow(attempt);
    } else {
        attempt().expect("every failover meets its limit");
    }
}

/// Injects faults into a new cluster for at least `duration`. Returns an error if a failover was too
/// slow, and panics on any other failure.
fn run(network: Option<&PrivateNetwork>, duration: Duration) -> Result<(), String> {
    let (injectors, setups) = FaultInjectors::prepare(network);
    // The probe's records are deleted quickly.
    let settings = "log.retention.check.interval.ms=2000\n";
    let mut cluster = Cluster::start_on(setups, Voters::InLog, settings);
    let safe = ("min.insync.replicas", "2");
    for topic in [TOPIC, COPY] {
        cluster.client(1).create_replicated(topic, 1, 3, &[safe]);
    }
    let short = [safe, ("segment.bytes", "4194304"), ("retention.bytes", "8388608")];
    cluster.client(1).create_replicated(PROBED, 1, 3, &short);
    let runtime = Runtime::new().expect("the runtime starts");
    let load = Load::start(&runtime, &cluster);
    let probe = Probe::start(PROBED, cluster.addresses());
    let mut downtimes: BTreeMap<Fault, Vec<Duration>> = BTreeMap::new();
    let started_at = Instant::now();
    let mut random = Random::new();
    let only = std::env::var("OTTLA_TEST_FAULT").ok();
    let is_selected =
        |fault: &Fault| only.as_ref().is_none_or(|only| format!("{fault:?}") == *only);
    let faults: Vec<Fault> = FAULTS.into_iter().filter(is_selected).collect();
    assert!(!faults.is_empty(), "no matching fault; available faults: {FAULTS:?}");
    let mut planned = faults.clone();
    while !planned.is_empty() || started_at.elapsed() < duration {
        let fault =
            if planned.is_empty() { faults[random.below(faults.len())] } else { planned.remove(0) };
        if !injectors.allow(fault) {
            continue;
        }
        let downtime = inject(&mut cluster, &probe, fault, &injectors);
        let at = started_at.elapsed().as_secs_f64();
        let silent_ms = downtime.as_millis();
        println!("{at:5.1} s: {fault:?}, silent for {silent_ms} ms");
        downtimes.entry(fault).or_default().push(downtime);
    }
    drop(probe);
    load.finish(&runtime, &cluster);
    for (fault, mut downtimes) in downtimes {
        downtimes.sort();
        let median = downtimes[downtimes.len() / 2];
        let longest = downtimes[downtimes.len() - 1];
        println!(
            "{fault:?}: {} times, silent for {} ms, at most {} ms",
            downtimes.len(),
            median.as_millis(),
            longest.as_millis()
        );
        // This is checked last, because data loss matters more than a slow failover.
        if longest >= fault.max_downtime() {
            return Err(format!("{fault:?}: unavailable for {longest:?}"));
        }
    }
    Ok(())
}

/// Injects a fault and waits for all nodes to recover. Returns how long the probed partition was
/// unavailable.
#[track_caller]
fn inject(
    cluster: &mut Cluster,
    probe: &Probe,
    fault: Fault,
    injectors: &FaultInjectors<'_>,
) -> Duration {
    let leader = cluster.leader(PROBED, 0);
    let downtime = match fault {
        Fault::LeaderKilled | Fault::ControllerKilled => {
            let victim = match fault {
                Fault::ControllerKilled => cluster.active_controller(),
                _ => leader,
            };
            let downtime = probe.measure_downtime(|| cluster.kill(victim));
            cluster.restart(victim);
            downtime
        }
        Fault::LeaderStopped => {
            let downtime = probe.measure_downtime(|| cluster.signal(leader, Signal::STOP));
            cluster.signal(leader, Signal::CONT);
            downtime
        }
        Fault::LeaderRestarted => probe.measure_downtime(|| {
            cluster.stop(leader);
            cluster.restart(leader);
        }),
        Fault::LeaderCutOff => {
            let network = injectors.network.expect("allowed");
            let downtime = probe.measure_downtime(|| network.cut_off(leader, &cluster.addresses()));
            network.heal();
            downtime
        }
        Fault::DiskFull => {
            let disk = injectors.small.as_ref().expect("allowed");
            probe.measure_downtime(|| {
                // A write hits the full disk, and the other replicas continue without this node.
                disk.fill_until("the node is out of the in-sync set", || {
                    let known = cluster.partition(PROBED, 0)?;
                    (!known.isr_nodes.contains(&3)).then_some(())
                });
            })
        }
        Fault::DiskStalled => {
            let disk = injectors.stalling.as_ref().expect("allowed");
            let mut stalled = None;
            let downtime = probe.measure_downtime(|| stalled = Some(disk.stall()));
            drop(stalled);
            downtime
        }
    };
    for topic in [TOPIC, COPY, PROBED] {
        cluster.wait_for_isr_size(topic, 0, 3);
    }
    downtime
}

/// Keeps the clusters of [`shapes`] from competing with the test that measures failovers, until the
/// file is dropped. The tests may run in different processes.
fn run_exclusively() -> std::fs::File {
    let path = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join("faults.lock");
    let file = std::fs::File::create(path).expect("cargo creates the directory");
    file.lock().expect("the file system supports locks");
    file
}
