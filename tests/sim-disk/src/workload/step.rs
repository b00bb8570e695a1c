//! Chooses a random workload step.
use ottla_log::{Durability, Log};

use crate::check::{self, Guarantees};
use crate::history::History;
use crate::simulation::{Interruption, Partition, Simulation};

impl Simulation {
    /// Performs a random operation on a partition.
    pub(crate) fn step(&mut self, index: usize) -> Result<(), Interruption> {
        if self.scenario.durability == Durability::Fsync && self.rng.one_in(4) {
            return self.commit();
        }
        let is_disk_full =
            |partition: &Partition| partition.log.as_ref().is_some_and(Log::is_disk_full);
        if is_disk_full(&self.partitions[index]) && self.rng.one_in(4) {
            return self.resume(index);
        }
        let roll = self.rng.below(100);
        self.trace(|| format!("  dice show {roll}"));
        match roll {
            0..36 => self.produce(index),
            36..44 => self.end_transaction(index),
            44..48 => self.retry_batch(index),
            48..50 => self.skip_a_sequence(index),
            50..54 => self.replicate(index),
            54..62 => self.flush(index),
            62..65 => self.roll(index),
            65..68 => self.truncate(index),
            68..71 => self.delete_records(index),
            71..75 => self.apply_retention(index),
            75..82 => self.compact(index),
            82..85 => self.lead(index),
            85..90 => self.checkpoint(),
            90..94 => {
                self.now_ms += self.rng.pick(&[1, 1_000, 120_000, 3_600_000]);
                Ok(())
            }
            94..96 => self.reconfigure(index),
            96 => self.expire(index),
            97 => self.check_open_log(index),
            98 => self.fill_disk(),
            _ => {
                if self.rng.one_in(3) {
                    self.fail_sometimes();
                }
                Ok(())
            }
        }
    }

    /// Returns the log and history of an online partition.
    pub(super) fn open(&mut self, index: usize) -> Result<(&mut Log, &mut History), Interruption> {
        let Partition { log, history, .. } = &mut self.partitions[index];
        Ok((log.as_mut().ok_or(Interruption::Fault)?, history))
    }

    /// Checks that an open log contains exactly the batches that were sent.
    pub(super) fn check_open_log(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let checked = self.without_faults(|simulation| {
            let Partition { log, history, name, .. } = &mut simulation.partitions[index];
            let log = log.as_ref().ok_or(Interruption::Fault)?;
            let guarantees = Guarantees {
                end: history.end,
                is_alive: true,
                ordered_directory_ops: true,
                now_ms,
            };
            let checked = check::check(log, history, guarantees, &simulation.rng);
            checked.map_err(|violation| Interruption::Violation(format!("{name}: {violation}")))
        });
        match checked {
            Ok(_) => Ok(()),
            Err(_) if self.disk.is_stopped() => Err(Interruption::Fault),
            Err(stop) => Err(stop),
        }
    }
}
