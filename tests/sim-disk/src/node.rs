//! Startup and shutdown of the simulated node: a log directory, its logs and its write-ahead log
//! (WAL).
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use ottla_ids::BrokerEpoch;
use ottla_log::{Durability, Error, LoadOptions, Log, LogConfig, LogDirectory};
use ottla_wire::{TopicPartition, Uuid};
use ottla_world::Disk;

use crate::batches::read_all;
use crate::check::{self, Guarantees};
use crate::simulation::{Interruption, Partition, ShutdownKind, Simulation};

pub(crate) const DIRECTORY: &str = "/data";
const DIRECTORY_ID: Uuid = Uuid::from_halves(7, 7);
/// Identifies the logs in the WAL.
const TOPIC_ID: Uuid = Uuid::from_halves(1, 1);

impl Simulation {
    pub(crate) fn start(&mut self, before: ShutdownKind) -> Result<(), Interruption> {
        self.trace(|| format!("starts with {}", self.files()));
        let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
        let fault = |operation: &str, error: &Error| self.fault(operation, error);
        let mut directory = LogDirectory::open(disk, Path::new(DIRECTORY))
            .map_err(|error| fault("opening the directory", &error))?;
        if self.scenario.durability == Durability::Fsync {
            let wal = directory.open_wal(DIRECTORY_ID, self.scenario.wal);
            wal.map_err(|error| fault("opening the journal", &error))?;
        }
        let configs: BTreeMap<&TopicPartition, &Arc<LogConfig>> =
            self.partitions.iter().map(|partition| (&partition.name, &partition.config)).collect();
        let options = LoadOptions {
            config_for: &|name| Arc::clone(configs[name]),
            threads: 1,
            now_ms: self.now_ms,
        };
        let loaded = directory.load(&options).map_err(|error| fault("loading", &error))?;
        if let Some((name, error)) = loaded.failed.first() {
            return Err(fault(&format!("loading {name}"), error));
        }
        let mut logs: BTreeMap<TopicPartition, Log> =
            loaded.logs.into_iter().map(|log| (log.partition().clone(), log)).collect();
        for index in 0..self.partitions.len() {
            let name = &self.partitions[index].name;
            let log = match logs.remove(name) {
                Some(log) => self.with_topic_id(log)?,
                None => self.create(&directory, index)?,
            };
            self.check_survivors(index, &log, before)?;
            let partition = &mut self.partitions[index];
            // The controller has elected a leader again.
            partition.history.leader_epoch = partition.history.leader_epoch.next();
            partition.log = Some(log);
        }
        self.directory = Some(directory);
        self.is_unchecked = false;
        Ok(())
    }

    /// Lists the partitions' files.
    fn files(&self) -> String {
        let mut listed = Vec::new();
        for partition in &self.partitions {
            let directory = Path::new(DIRECTORY).join(partition.name.to_string());
            for entry in self.disk.read_dir(&directory).unwrap_or_default() {
                let path = directory.join(&entry.name);
                let len = self.disk.metadata(&path).map_or(0, |metadata| metadata.len);
                listed.push(format!("{}/{} ({len})", partition.name, entry.name));
            }
        }
        listed.join(", ")
    }

    fn topic_id(&self) -> Option<Uuid> {
        (self.scenario.durability == Durability::Fsync).then_some(TOPIC_ID)
    }

    /// Reassigns the topic ID, as the broker does, if a crash has lost it from an empty log.
    fn with_topic_id(&self, mut log: Log) -> Result<Log, Interruption> {
        match self.topic_id().filter(|_| log.topic_id().is_none()) {
            None => Ok(log),
            Some(id) => match log.assign_topic_id(id) {
                Ok(()) => Ok(log),
                Err(error) => Err(self.fault("naming a log's topic", &error)),
            },
        }
    }

    fn create(&mut self, directory: &LogDirectory, index: usize) -> Result<Log, Interruption> {
        let topic_id = self.topic_id();
        let Partition { name, config, history, .. } = &mut self.partitions[index];
        if history.synced > 0 {
            return Err(Interruption::Violation(format!(
                "{name} is gone, flushed to {}",
                history.synced
            )));
        }
        history.truncate_fully(0);
        let created = directory.create_log(name, topic_id, Arc::clone(config), self.now_ms);
        created.map_err(|error| self.fault("creating a log", &error))
    }

    fn check_survivors(
        &mut self,
        index: usize,
        log: &Log,
        before: ShutdownKind,
    ) -> Result<(), Interruption> {
        let history = &self.partitions[index].history;
        let end = match before {
            ShutdownKind::Closed | ShutdownKind::Killed => history.acked_end(),
            ShutdownKind::PowerLost => history.synced,
        };
        let guarantees = Guarantees {
            end,
            is_alive: false,
            ordered_directory_ops: self.scenario.ordered_directory_ops,
            now_ms: self.now_ms,
        };
        let checked = self.without_faults(|simulation| {
            let history = &mut simulation.partitions[index].history;
            if before == ShutdownKind::PowerLost {
                history.restore_failed(&read_all(log, 1 << 20)?);
            }
            history.failed.clear();
            check::check(log, history, guarantees, &simulation.rng)
        });
        self.trace(|| {
            let start = log.log_start_offset();
            let end = log.log_end_offset();
            format!("partition {index} starts: {start} to {end}, promised {guarantees:?}")
        });
        match checked {
            Ok(_) => Ok(()),
            Err(_) if self.disk.is_stopped() => Err(Interruption::Fault),
            Err(violation) => Err(Interruption::Violation(format!(
                "{}: {violation}",
                self.partitions[index].name
            ))),
        }
    }

    /// Closes every log as the broker does. Returns false if the disk failed during the shutdown.
    pub(crate) fn close(&mut self) -> Result<bool, Interruption> {
        match self.close_all() {
            Ok(()) => Ok(true),
            Err(Interruption::Fault) => Ok(false),
            Err(violation) => Err(violation),
        }
    }

    fn close_all(&mut self) -> Result<(), Interruption> {
        let Some(directory) = self.directory.take() else { return Err(Interruption::Fault) };
        let mut log_starts = BTreeMap::new();
        for index in 0..self.partitions.len() {
            // A failed log cannot be closed cleanly, and neither can its directory.
            let Some(mut log) = self.partitions[index].log.take() else {
                return Err(Interruption::Fault);
            };
            let name = self.partitions[index].name.clone();
            if log.log_start_is_within_segment() {
                log_starts.insert(name, log.log_start_offset());
            }
            let closed = log.close(self.now_ms);
            let point = closed.map_err(|error| self.fault("closing", &error))?;
            self.partitions[index].history.synced = point;
        }
        for partition in &mut self.partitions {
            let kept = &mut partition.history.durable_log_start;
            *kept = (*kept).min(log_starts.get(&partition.name).copied().unwrap_or(0));
        }
        let wal = directory.wal();
        let written = directory
            .write_checkpoints()
            .and_then(|()| wal.map_or(Ok(()), |wal| Ok(wal.close()?)))
            .and_then(|()| directory.mark_clean_shutdown(BrokerEpoch(1)));
        written.map_err(|error| self.fault("writing the last checkpoints", &error))?;
        for partition in &mut self.partitions {
            let start = log_starts.get(&partition.name);
            partition.history.durable_log_start = start.copied().unwrap_or(0);
        }
        self.report.closes += 1;
        Ok(())
    }
}
