//! The main loop of the simulation: start the node, check its logs, run the workload, and take the
//! node down.
//!
//! The node is a log directory with its logs, driven as the broker would drive them. It can be
//! killed or lose power during any operation, including recovery.
use std::path::Path;
use std::sync::Arc;

use ottla_log::{Durability, Log, LogConfig, LogDirectory, RECOVERY_MARKER_FILE};
use ottla_sim_support::SimRng;
use ottla_wire::TopicPartition;
use ottla_world::Disk;
use ottla_world::memory::{Faults, MemoryDisk};

use crate::history::History;
use crate::node::DIRECTORY;
use crate::scenario::{EPOCH_MS, Scenario};

const TOPIC: &str = "topic";

/// Why the node's run was interrupted.
#[derive(Debug)]
pub(crate) enum Interruption {
    /// An injected disk fault.
    Fault,
    /// The log violated an invariant.
    Violation(String),
}

/// Simulation counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Number of disk operations.
    pub operations: u64,
    /// Number of acknowledged batches.
    pub batches: u64,
    /// Number of power losses.
    pub crashes: u64,
    /// Number of times that the process was killed.
    pub kills: u64,
    /// Number of clean shutdowns.
    pub closes: u64,
    /// Number of cleaner runs that took effect.
    pub cleaner_runs: u64,
    /// Number of write-ahead log commits.
    pub commits: u64,
    /// Appends that found the disk full.
    pub rejections: u64,
    /// Number of times that a log resumed writes after space was freed.
    pub resumptions: u64,
    /// Number of logs that lost an index and were tried with a flipped bit.
    pub damaged_logs: u64,
}

/// A partition: its settings, its log while the node is up, and its history.
#[derive(Debug)]
pub(crate) struct Partition {
    pub(crate) name: TopicPartition,
    pub(crate) config: Arc<LogConfig>,
    pub(crate) log: Option<Log>,
    pub(crate) history: History,
}

/// A seeded simulation of a node on a faulty disk.
#[derive(Debug)]
pub struct Simulation {
    pub(crate) rng: SimRng,
    pub(crate) disk: MemoryDisk,
    pub(crate) now_ms: i64,
    pub(crate) partitions: Vec<Partition>,
    pub(crate) directory: Option<LogDirectory>,
    pub(crate) report: Report,
    pub(crate) scenario: Scenario,
    /// True to print the steps to standard error.
    is_verbose: bool,
    /// Whether faults have been injected, so errors are expected.
    faults: bool,
    /// Whether the injected faults can prevent a file from being created.
    directory_ops_may_fail: bool,
    /// The currently active disk faults.
    disk_faults: Faults,
    /// Whether the logs have not been checked since the last power loss.
    pub(crate) is_unchecked: bool,
}

/// How the node's run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShutdownKind {
    Closed,
    Killed,
    PowerLost,
}

impl Simulation {
    /// Creates the simulation for a seed, with this `ottla.durability`.
    pub fn new(seed: u64, durability: Durability) -> Simulation {
        let rng = SimRng::new(seed);
        let scenario = Scenario::new(&rng, durability);
        let disk = MemoryDisk::new(seed.rotate_left(17));
        let disk =
            if scenario.ordered_directory_ops { disk.with_ordered_directory_ops() } else { disk };
        let partitions = (0..)
            .zip(&scenario.partitions)
            .map(|(number, config)| Partition {
                name: TopicPartition::new(TOPIC, number),
                config: Arc::new(config.clone()),
                log: None,
                history: History::default(),
            })
            .collect();
        Simulation {
            rng,
            disk,
            now_ms: EPOCH_MS,
            partitions,
            directory: None,
            report: Report::default(),
            scenario,
            is_verbose: false,
            is_unchecked: false,
            faults: false,
            directory_ops_may_fail: false,
            disk_faults: Faults::default(),
        }
    }

    /// Prints the steps to standard error.
    #[must_use]
    pub fn verbose(self) -> Simulation {
        Simulation { is_verbose: true, ..self }
    }

    pub(crate) fn trace(&self, what: impl FnOnce() -> String) {
        if self.is_verbose {
            eprintln!("{:>5} {}", self.disk.operations(), what());
        }
    }

    /// Runs the whole simulation. An error names the run and the step.
    pub fn run(mut self) -> Result<Report, String> {
        let mut shutdown = ShutdownKind::Closed;
        self.trace(|| format!("{:#?}", self.scenario));
        for run in 0..self.scenario.runs {
            shutdown = self.run_node(shutdown).map_err(|violation| {
                format!("life {run} of {}, {shutdown:?} before: {violation}", self.scenario.runs)
            })?;
        }
        // Finish with a fault-free startup, which checks the logs once more.
        match self.start(shutdown) {
            Ok(()) => {}
            Err(Interruption::Fault) => {
                return Err("the last start fails without a fault".to_owned());
            }
            Err(Interruption::Violation(violation)) => {
                return Err(format!("last start, {shutdown:?} before: {violation}"));
            }
        }
        self.report.operations = self.disk.operations();
        Ok(self.report)
    }

    fn run_node(&mut self, before: ShutdownKind) -> Result<ShutdownKind, String> {
        if self.rng.one_in(5) {
            self.stop_soon(60);
        } else if self.rng.one_in(10) {
            // Read errors during recovery must not be mistaken for torn writes.
            let read_error_one_in = 1 + self.rng.below(40);
            self.set_faults(Faults { read_error_one_in, ..Faults::default() });
        } else if self.rng.one_in(12) {
            let sync_error_one_in = 1 + self.rng.below(20);
            let sync_error_stops = self.rng.one_in(2);
            self.set_faults(Faults { sync_error_one_in, sync_error_stops, ..Faults::default() });
        }
        let result = self.start(before).and_then(|()| {
            if !self.disk.is_stopped() && self.rng.one_in(2) {
                self.set_faults(Faults::default());
            }
            if self.rng.one_in(3) {
                self.stop_soon(400);
            }
            self.work()
        });
        let is_up = match result {
            Ok(()) => true,
            Err(Interruption::Fault) => false,
            Err(Interruption::Violation(violation)) => return Err(violation),
        };
        let closed =
            is_up && self.rng.one_in(4) && self.close().map_err(|stop| format!("{stop:?}"))?;
        let shutdown = self.end(closed)?;
        if shutdown == ShutdownKind::Closed {
            self.damage()?;
        }
        Ok(shutdown)
    }

    fn stop_soon(&mut self, operations: u64) {
        self.faults = true;
        self.disk.stop_after(self.rng.below(operations));
    }

    /// Enables random faults.
    pub(crate) fn fail_sometimes(&mut self) {
        let rng = &self.rng;
        let one_in = |bound: u64| if rng.one_in(2) { 0 } else { 1 + rng.below(bound) };
        let faults = Faults {
            pins_directories: false,
            write_error_one_in: one_in(60),
            sync_error_one_in: one_in(20),
            directory_error_one_in: one_in(60),
            read_error_one_in: one_in(60),
            short_one_in: one_in(10),
            capacity_bytes: if rng.one_in(4) { 1 + rng.below(60_000) } else { 0 },
            sync_reports_full: rng.one_in(2),
            sync_error_stops: rng.one_in(3),
        };
        self.set_faults(faults);
    }

    /// Limits the disk's capacity to slightly more than is in use.
    pub(crate) fn fill_disk(&mut self) -> Result<(), Interruption> {
        let space = self.disk.space(Path::new(DIRECTORY)).map_err(|_| Interruption::Fault)?;
        let used_bytes = space.total_bytes - space.free_bytes;
        let capacity_bytes = used_bytes + 1 + self.rng.below(4_000);
        self.trace(|| format!("  {capacity_bytes} bytes fit, {used_bytes} are used"));
        self.set_faults(Faults { capacity_bytes, ..self.disk_faults });
        Ok(())
    }

    /// Removes the capacity limit, as if the disk had been enlarged or cleaned up.
    pub(crate) fn free_disk(&mut self) {
        self.set_faults(Faults { capacity_bytes: 0, ..self.disk_faults });
    }

    /// Returns whether the capacity limit is the only active fault.
    fn is_only_full(&self) -> bool {
        let Faults { capacity_bytes, .. } = self.disk_faults;
        capacity_bytes > 0 && self.disk_faults == Faults { capacity_bytes, ..Faults::default() }
    }

    fn set_faults(&mut self, faults: Faults) {
        self.faults |= faults != Faults::default();
        self.directory_ops_may_fail |= faults.directory_error_one_in > 0;
        self.disk_faults = faults;
        self.disk.set_faults(faults);
    }

    /// Runs `inspect` with faults disabled.
    pub(crate) fn without_faults<T>(&mut self, inspect: impl FnOnce(&mut Simulation) -> T) -> T {
        self.disk.set_faults(Faults::default());
        let seen = inspect(self);
        self.disk.set_faults(self.disk_faults);
        seen
    }

    /// Classifies an error. An expected error interrupts the node, and any other error fails the
    /// simulation.
    pub(crate) fn fault(&self, operation: &str, error: &dyn std::error::Error) -> Interruption {
        if self.faults {
            return Interruption::Fault;
        }
        let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
        Interruption::Violation(format!("{operation} fails: {error}{cause}"))
    }

    fn work(&mut self) -> Result<(), Interruption> {
        let steps = self.rng.below(self.scenario.steps_max) + 1;
        for step in 0..steps {
            let index = self.rng.below(self.partitions.len() as u64) as usize;
            self.trace(|| format!("step {step}, partition {index}"));
            match self.step(index) {
                Ok(()) => {}
                Err(Interruption::Violation(violation)) => {
                    return Err(Interruption::Violation(format!("step {step}: {violation}")));
                }
                // One log can fail while the others keep working.
                Err(Interruption::Fault)
                    if self.disk.is_stopped() || (!self.is_only_full() && self.rng.one_in(2)) =>
                {
                    return Err(Interruption::Fault);
                }
                Err(Interruption::Fault) => self.forget_offline(),
            }
        }
        Ok(())
    }

    /// Drops the logs that stay offline until the next restart.
    fn forget_offline(&mut self) {
        for partition in &mut self.partitions {
            partition.log.take_if(|log| log.is_offline() && !log.is_disk_full());
        }
    }

    /// Takes the node down.
    fn end(&mut self, closed: bool) -> Result<ShutdownKind, String> {
        for partition in &mut self.partitions {
            partition.log = None;
        }
        self.directory = None;
        let failed_syncs = self.disk.failed_syncs();
        self.disk.kill();
        let unnoted = failed_syncs.iter().find(|path| !self.is_noted(path));
        if let Some(path) = unnoted.filter(|_| !self.directory_ops_may_fail) {
            return Err(format!("nobody is told that {} could not be synced", path.display()));
        }
        let shutdown = if self.rng.one_in(2) && unnoted.is_none() {
            self.report.kills += u64::from(!closed);
            // A failed sync may have lost data that the page cache still shows, so treat it like a
            // power loss.
            self.is_unchecked |= !failed_syncs.is_empty();
            if self.is_unchecked {
                ShutdownKind::PowerLost
            } else if closed {
                ShutdownKind::Closed
            } else {
                ShutdownKind::Killed
            }
        } else {
            self.disk.crash();
            self.report.crashes += 1;
            self.is_unchecked = true;
            ShutdownKind::PowerLost
        };
        self.trace(|| format!("{shutdown:?}"));
        self.set_faults(Faults::default());
        self.faults = false;
        self.directory_ops_may_fail = false;
        self.now_ms += 1 + self.rng.below(100_000) as i64;
        Ok(shutdown)
    }

    /// Returns whether the next startup will know that the page cache may hold bytes of this file
    /// that are not on disk. Only a log's files need this, because other files are rewritten before
    /// use.
    fn is_noted(&self, file: &Path) -> bool {
        let name = file.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let directory = file.parent().unwrap_or(file);
        // A torn snapshot is recognized by its CRC.
        let is_unfinished =
            [".tmp", ".cleaned", ".snapshot"].iter().any(|suffix| name.ends_with(suffix));
        directory == Path::new(DIRECTORY)
            || is_unfinished
            || self.disk.exists(&directory.join(RECOVERY_MARKER_FILE)).unwrap_or(false)
    }
}
