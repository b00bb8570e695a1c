//! A machine: its disk, its wall clock, and a supervisor that keeps restarting the node.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::OTTLA_AUTO_FORMAT;
use ottla_node::{Environment, FixedLogLevels};
use ottla_object_store::ObjectStore;
use ottla_sim_support::SimRng;
use ottla_supervision::JobMonitor;
use ottla_wire::ErrorCode;
use ottla_world::memory::{DiskCall, Faults, MemoryDisk, SeededRandom};
use ottla_world::{Disk as _, Random as _};
use tokio::task::AbortHandle;

use super::config::server_config;
use super::damage::{self, FlippedBit};
use super::process::{Process, Program, Started};
use super::storage;
use crate::coverage::{self, NO_SPACE_FOR_REPLAY, OFFLINE_AT_STARTUP};
use crate::exemptions::Exemption;
use crate::invariants::{RunningNode, lock_holds};
use crate::scenario::{CrashPoint, NodeSpec, Scenario};
use crate::world::{Bucket, Host, HostClock, HostId, Interface, Network, START_MS, charge_sync};
use crate::{Violation, trace};

/// How long the supervisor waits after the node has exited by itself.
const RESTART_DELAY: Duration = Duration::from_millis(700);

/// A node that is to crash during a disk operation crashes after this time even if it is idle.
const CRASH_DELAY_MAX: Duration = Duration::from_secs(2);

const NO_FAULTS: &str = "the disk of a stopped node has no faults";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Crash {
    Kill,
    PowerLoss,
}

/// Whether a machine is part of the cluster. Only a present machine runs its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The machine has not joined yet.
    Pending,
    Present,
    Dead,
    /// The node has exited successfully because it was decommissioned, and again after a restart.
    Left,
}

/// The consequences of a request to decommission a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decommissioning {
    Required,
    /// The operator cancels it, but may be too late, or a delayed request may start it again.
    Possible,
}

pub(crate) struct DiskFault {
    pub directory: PathBuf,
    pub faults: Faults,
    pub until: Duration,
    /// Whether the operator has to restart the node after the repair.
    pub needs_restart: bool,
}

pub(crate) struct Machine {
    pub spec: NodeSpec,
    pub presence: Presence,
    pub decommission: Option<Decommissioning>,
    /// Whether the node has completed a startup with its current disks.
    pub has_joined: bool,
    /// Whether the node has exited once because it was decommissioned.
    has_exited: bool,
    /// The same for the nodes that lose power together.
    machine_id: String,
    config: ServerConfig,
    pub(super) disk: MemoryDisk,
    interface: Interface,
    store: Arc<dyn ObjectStore>,
    random: Arc<SeededRandom>,
    clock_offset_ms: Arc<AtomicI64>,
    process: Option<Process>,
    incarnation: u32,
    /// Whether the next process restores the cluster from the bucket before it starts.
    restores: bool,
    /// Whether the indexes are deleted before the next process starts.
    loses_indexes: bool,
    /// How long the node stays down after its next exit, if that exit has been requested.
    downtime: Option<Duration>,
    down_until: Duration,
    /// The tasks that unregister this broker. The node stays down until they have finished.
    unregistrations: Vec<AbortHandle>,
    frozen_until: Duration,
    /// The crash that follows when the disk halts, and its deadline.
    pending_crash: Option<(Crash, Duration)>,
    disk_fault: Option<DiskFault>,
    /// Whether the current process has had a faulty disk, which entitles it to exit.
    may_fail: bool,
    /// Whether the current process could not replay its write-ahead log on a full volume.
    pub lacks_space_for_replay: bool,
    hashed_operations: u64,
}

impl Machine {
    pub(super) fn new(
        scenario: &Scenario,
        spec: &NodeSpec,
        network: &Network,
        bucket: &Bucket,
        seed: u64,
    ) -> Self {
        let random = Arc::new(SeededRandom::new(seed));
        // Retention judges a segment that compaction has emptied by its modification time.
        let disk = MemoryDisk::new(random.next_u64()).with_file_time(START_MS);
        // Each miss is a point where faults and other tasks can overtake a reader.
        disk.set_cache_misses([0, 100, 10][(seed % 3) as usize]);
        disk.set_observer(|call, path| {
            lock_holds::observe_call(call, path);
            if call == DiskCall::Sync {
                charge_sync();
            }
        });
        let host = HostId::Node(spec.id);
        let interface = Interface { network: network.clone(), host, disk: Some(disk.clone()) };
        Self {
            spec: spec.clone(),
            presence: Presence::Present,
            decommission: None,
            has_joined: false,
            has_exited: false,
            machine_id: scenario.cluster.machine_of(spec.id).to_string(),
            config: server_config(scenario, spec),
            disk,
            store: bucket.client(interface.clone()),
            interface,
            random,
            clock_offset_ms: Arc::default(),
            process: None,
            incarnation: 0,
            restores: false,
            loses_indexes: false,
            downtime: None,
            down_until: Duration::ZERO,
            unregistrations: Vec::new(),
            frozen_until: Duration::ZERO,
            pending_crash: None,
            disk_fault: None,
            may_fail: false,
            lacks_space_for_replay: false,
            hashed_operations: 0,
        }
    }

    pub fn host(&self) -> HostId {
        self.interface.host
    }

    /// Returns the node if it has started and is not stopping.
    pub fn running(&self) -> Option<RunningNode<'_>> {
        let Started { inspector, cluster_id } = self.process.as_ref()?.started()?;
        Some(RunningNode { id: self.spec.id, incarnation: self.incarnation, cluster_id, inspector })
    }

    /// Returns true if the node is running, its disk works, and no exit is pending.
    pub fn is_healthy(&self) -> bool {
        self.running().is_some() && self.downtime.is_none() && self.disk_fault.is_none()
    }

    pub fn is_down(&self) -> bool {
        self.process.is_none()
    }

    pub fn is_frozen(&self) -> bool {
        trace::now() < self.frozen_until
    }

    /// Returns true if the machine is present, and nobody has asked to decommission its node.
    pub fn is_staying(&self) -> bool {
        self.presence == Presence::Present && self.decommission.is_none()
    }

    pub fn join(&mut self) {
        assert_eq!(self.presence, Presence::Pending, "a machine joins only once");
        self.presence = Presence::Present;
    }

    pub fn die(&mut self, crash: Crash) {
        self.end_process(crash);
        self.presence = Presence::Dead;
    }

    pub fn expect_decommission(&mut self, is_canceled: bool) {
        self.decommission =
            Some(if is_canceled { Decommissioning::Possible } else { Decommissioning::Required });
    }

    /// Turns the machine of a decommissioned node into a new machine with the same node ID.
    pub fn replace(&mut self) {
        for directory in self.spec.all_directories() {
            self.erase(&directory);
        }
        self.presence = Presence::Pending;
        self.decommission = None;
        self.has_exited = false;
    }

    pub fn stop(&mut self, downtime: Duration) {
        if let Some(process) = &mut self.process {
            process.stop();
            self.downtime = Some(downtime);
        }
    }

    pub fn crash(&mut self, crash: Crash, point: CrashPoint, downtime: Duration) {
        self.downtime = Some(downtime);
        match point {
            CrashPoint::AfterOperations(operations) if !self.is_down() => {
                self.disk.stop_after(operations);
            }
            CrashPoint::AfterEvent(event, operations) if !self.is_down() => {
                self.disk.stop_after_change(storage::paths_of(event), operations);
            }
            _ => return self.end_process(crash),
        }
        self.pending_crash = Some((crash, trace::now() + CRASH_DELAY_MAX));
    }

    /// The delay lets the old cluster's last uploads finish, which would look like a running cluster.
    pub(super) fn schedule_restore(&mut self) {
        self.restores = true;
        self.down_until = trace::now() + RESTART_DELAY;
    }

    pub fn delay_start(&mut self, delay: Duration) {
        self.down_until = trace::now() + delay;
    }

    pub fn await_unregistration(&mut self, task: AbortHandle) {
        self.unregistrations.push(task);
    }

    /// Returns true if a client has ever asked to unregister this broker.
    pub fn has_unregistration_request(&self) -> bool {
        !self.unregistrations.is_empty()
    }

    pub fn erase(&mut self, directory: &str) {
        assert!(self.process.is_none(), "a disk is replaced only while the node is down");
        storage::erase(&self.disk, directory);
        self.has_joined = false;
        if directory == self.spec.metadata_directory() && !self.config.flag(OTTLA_AUTO_FORMAT) {
            storage::format_replacement(&self.disk, &self.spec);
        }
        storage::format_empty_log_directories(&self.disk, &self.spec);
    }

    pub fn lose_indexes(&mut self, downtime: Duration) {
        self.loses_indexes = true;
        self.stop(downtime);
    }

    pub fn flip_bits(&self, rng: &SimRng) -> Vec<FlippedBit> {
        assert!(self.is_down(), "files are damaged only while the node is down");
        let flip = |path: &String| damage::flip_bits(&self.disk, path.as_ref(), rng);
        self.spec.log_directories().iter().flat_map(|path| flip(path).expect(NO_FAULTS)).collect()
    }

    pub fn restore_files(&self, flipped: &[FlippedBit]) {
        assert!(self.is_down(), "files are restored only while the node is down");
        flipped.iter().try_for_each(|bit| bit.restore(&self.disk)).expect(NO_FAULTS);
    }

    /// Leaves `free_bytes` in each log directory, or lifts the limits.
    pub fn limit_volumes(&self, free_bytes: Option<u64>) {
        for directory in self.spec.log_directories() {
            self.disk.limit_volume(directory.as_ref(), free_bytes);
        }
    }

    /// Returns the free space in each log directory.
    pub fn free_bytes(&self) -> Vec<u64> {
        let free = |path: &String| self.disk.space(path.as_ref()).map_or(0, |it| it.free_bytes);
        self.spec.log_directories().iter().map(free).collect()
    }

    /// Does nothing if the machine already has a faulty disk.
    pub fn break_disk(&mut self, fault: DiskFault) {
        self.disk_fault.get_or_insert(fault);
        self.apply_disk_fault();
    }

    pub fn freeze(&mut self, duration: Duration) {
        self.frozen_until = trace::now() + duration;
    }

    pub fn set_clock_offset(&self, offset_ms: i64) {
        self.clock_offset_ms.store(offset_ms, Ordering::Relaxed);
    }

    pub fn hash_files(&self) {
        storage::hash_files(&self.disk, Path::new("/")).expect("reads do not fail");
    }

    pub(super) fn tick(&mut self) -> Result<(), Violation> {
        let now = trace::now();
        if let Some(fault) = self.disk_fault.take_if(|fault| fault.until <= now) {
            self.disk.set_faults(Faults::default());
            if fault.needs_restart {
                self.stop(Duration::ZERO);
            }
        }
        self.restart_if_unregistered();
        if self.process.is_none()
            && self.presence == Presence::Present
            && self.down_until <= now
            && self.unregistrations.iter().all(AbortHandle::is_finished)
        {
            self.start_process();
        }
        let Some(process) = self.process.as_mut().filter(|_| self.frozen_until <= now) else {
            return Ok(());
        };
        let offline_before = coverage::count(OFFLINE_AT_STARTUP);
        let failed_replays = coverage::count(NO_SPACE_FOR_REPLAY);
        let exit = process.tick();
        self.lacks_space_for_replay |= coverage::count(NO_SPACE_FOR_REPLAY) > failed_replays;
        self.has_joined |= process.started().is_some();
        let has_offline_log = coverage::count(OFFLINE_AT_STARTUP) > offline_before;
        if Exemption::RestartAfterFaultyDisk.applies_if(self.may_fail && has_offline_log) {
            self.restart_after_repair();
        }
        self.hash_operations();
        if let Some((crash, deadline)) = self.pending_crash
            && (self.disk.is_stopped() || deadline <= now)
        {
            trace::event(format_args!("{} crashes: {crash:?}", self.host()));
            if self.disk.is_stopped() {
                coverage::hit("crash during a disk operation");
            }
            self.end_process(crash);
        } else if let Some(result) = exit {
            self.handle_exit(result)?;
        }
        Ok(())
    }

    fn restart_after_repair(&mut self) {
        match &mut self.disk_fault {
            Some(fault) => fault.needs_restart = true,
            None => self.stop(Duration::ZERO),
        }
    }

    fn restart_if_unregistered(&mut self) {
        let is_unregistered =
            |node: RunningNode| node.inspector.image().broker(NodeId(node.id)).is_none();
        if self.spec.is_broker
            && self.has_unregistration_request()
            && self.running().is_some_and(is_unregistered)
        {
            Exemption::RestartAfterUnregistration.record();
            self.stop(Duration::ZERO);
        }
    }

    fn start_process(&mut self) {
        trace::event(format_args!("{} starts", self.host()));
        self.incarnation += 1;
        self.may_fail = false;
        self.lacks_space_for_replay = false;
        if std::mem::take(&mut self.loses_indexes) {
            // A disk can break while its node is down. The fault is applied again below.
            self.disk.set_faults(Faults::default());
            self.remove_indexes();
        }
        self.apply_disk_fault();
        self.interface.network.power_on(self.host());
        let host = Host::new(self.host());
        let clock = Arc::new(HostClock::new(&host, Arc::clone(&self.clock_offset_ms)));
        let store = Arc::clone(&self.store);
        let environment = Environment {
            disk: Arc::new(self.disk.clone()),
            jobs: JobMonitor::new(clock.clone()),
            clock,
            random: self.random.clone(),
            network: Arc::new(self.interface.clone()),
            open_store: Arc::new(move |_| Ok(Arc::clone(&store))),
            log_levels: Arc::new(FixedLogLevels),
            machine_id: Some(self.machine_id.clone()),
            interceptor: None,
            brokers_start_together: false,
        };
        let restores = std::mem::take(&mut self.restores);
        let program = Program { config: self.config.clone(), environment, restores };
        self.process = Some(Process::start(host, program));
    }

    fn remove_indexes(&self) {
        for directory in self.spec.log_directories() {
            let path = Path::new(&directory);
            // A node that has never been formatted may lack the directory.
            if self.disk.exists(path).expect(NO_FAULTS) {
                damage::remove_indexes(&self.disk, path).expect(NO_FAULTS);
            }
        }
    }

    fn handle_exit(&mut self, result: Result<(), String>) -> Result<(), Violation> {
        let host = self.host();
        let was_stopped = self.process.as_ref().is_some_and(Process::is_stop_requested);
        match result {
            Ok(()) if was_stopped => trace::event(format_args!("{host} has stopped")),
            Ok(()) if self.decommission.is_some() => {
                trace::event(format_args!("{host} exits because it is decommissioned"));
                // A supervisor such as Kubernetes restarts the node, which then has to exit again.
                if std::mem::replace(&mut self.has_exited, true) {
                    coverage::hit("decommissioned node exits");
                    self.presence = Presence::Left;
                }
            }
            Ok(()) => {
                let detail = format!("{host} exits successfully without a request");
                return Err(Violation::new("no unexplained exit", detail));
            }
            Err(error) if self.is_exit_excused(&error) => {
                trace::event(format_args!("{host} exits: {error}"))
            }
            Err(error) => {
                return Err(Violation::new("no unexplained exit", format!("{host}: {error}")));
            }
        }
        self.end_process(Crash::Kill);
        Ok(())
    }

    fn is_exit_excused(&self, error: &str) -> bool {
        // A request to unregister the broker can still take effect after its client has timed out.
        let was_unregistered = self.has_unregistration_request()
            && [ErrorCode::StaleBrokerEpoch, ErrorCode::BrokerIdNotRegistered]
                .iter()
                .any(|code| error.contains(code.name()));
        Exemption::ExitWithFaultyDisk.applies_if(self.may_fail)
            || Exemption::RestartAfterUnregistration.applies_if(was_unregistered)
    }

    fn end_process(&mut self, crash: Crash) {
        self.disk.stop();
        if let Some(process) = self.process.take() {
            process.destroy();
        }
        match crash {
            Crash::Kill => {
                self.interface.network.close_sockets(self.host());
                self.disk.kill();
            }
            Crash::PowerLoss => {
                self.interface.network.power_off(self.host());
                self.disk.crash();
            }
        }
        self.pending_crash = None;
        self.frozen_until = Duration::ZERO;
        self.down_until = trace::now() + self.downtime.take().unwrap_or(RESTART_DELAY);
    }

    fn apply_disk_fault(&mut self) {
        if let Some(fault) = &self.disk_fault {
            self.disk.set_faults_under(&fault.directory, fault.faults);
            self.may_fail = true;
        }
    }

    fn hash_operations(&mut self) {
        let operations = self.disk.operations();
        if operations != self.hashed_operations {
            trace::hash(&operations.to_le_bytes());
            self.hashed_operations = operations;
        }
    }
}
