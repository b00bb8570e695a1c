//! Checks for restores and for a cluster that has healed.
use std::time::Duration;

use ottla_diskless::{SWEEP_GRACE, StoredLog};
use ottla_log::Log;
use ottla_object_store::Faults;

use super::cluster::{BROKERS, Cluster, wake};
use super::process::{assert_expected_error, stop};
use crate::node::{HOUR, partition};
use crate::topic::advance_time;

impl Cluster<'_> {
    /// Rebuilds a log from object storage only, which must work at any point in a run.
    pub async fn check_rebuild(&mut self, index: usize) {
        if let Err(error) = self.rebuild(index).await {
            assert_expected_error(&error, None);
        }
    }

    async fn rebuild(&mut self, index: usize) -> ottla_diskless::Result<Option<(StoredLog, Log)>> {
        let mut log = self.world.new_log(index);
        let Some(stored) = self.world.log_store().rebuild(&partition(index), &mut log).await?
        else {
            return Ok(None);
        };
        self.coverage.rebuilds += 1;
        assert_eq!(
            (stored.log_start, stored.log_end),
            (log.log_start_offset(), log.high_watermark())
        );
        self.world.histories[index].lock().check(&log).unwrap();
        Ok(Some((stored, log)))
    }

    pub async fn finish(mut self) {
        self.heal().await;
        for index in 0..self.assignments.len() {
            self.check_store_has_all(index).await;
        }
        self.check_only_needed_objects_are_left().await;
        for process in std::mem::take(&mut self.processes) {
            process.kill().await;
        }
        self.publish(|view| (view.topics, view.brokers) = Default::default());
        self.sweep_for_days().await;
        assert_eq!([self.world.keys("snapshots/"), self.world.keys("wal/")].concat(), [""; 0]);
    }

    /// Stops all faults and asserts that every partition acknowledges records again.
    async fn heal(&mut self) {
        self.world.store.set_faults(Faults::default());
        self.processes.iter().for_each(wake);
        for process in &self.processes[..BROKERS] {
            process.node.disk.stop_after(u64::MAX / 2);
        }
        self.restart_stopped().await;
        for index in 0..self.assignments.len() {
            if self.assignments[index].leader.is_none() {
                self.move_leadership(index, Some(0)).await;
            }
            if !self.assignments[index].snapshots_enabled {
                self.switch(index).await;
            }
        }
        advance_time(HOUR).await;
        for index in 0..self.assignments.len() {
            self.produce_everywhere(index).await;
        }
        advance_time(HOUR).await;
        for former in self.processes.split_off(BROKERS) {
            former.kill().await;
        }
        for broker in 0..BROKERS {
            self.learn_leaders(broker).await;
        }
        for sweep in std::mem::take(&mut self.sweeps) {
            stop(sweep).await;
        }
    }

    async fn check_store_has_all(&mut self, index: usize) {
        let node = &self.processes[self.assignments[index].leader.unwrap()].node;
        node.commit(index);
        let offsets = node.log(index, |log| log.offsets());
        let end = self.world.histories[index].lock().end();
        assert!(node.replicas[index].lock().is_serving, "partition {index} is not serving");
        assert_eq!(
            (offsets.high_watermark, offsets.log_end),
            (end, end),
            "partition {index} is stuck"
        );
        self.coverage.records += end as u64;
        node.feed.read_to_end();
        if self.assignments[index].is_diskless {
            assert_eq!(self.rebuild(index).await.unwrap().unwrap().0.log_end, end);
        }
        self.request_snapshots(index);
        advance_time(HOUR).await;
        let (stored, log) = self.rebuild(index).await.unwrap().unwrap();
        assert_eq!((stored.log_start, stored.log_end), (offsets.log_start, end));
        let segments = self.world.log_store().remote_segments(&partition(index)).await.unwrap();
        self.coverage.remote_segments += segments.len() as u64;
        let covered_end = |covered_end: i64, it: &ottla_tiered::RemoteSegment| {
            if it.start_offset <= covered_end {
                covered_end.max(it.next_offset())
            } else {
                covered_end
            }
        };
        // A crash may have undone an advance of the log start offset.
        let start = stored.log_start.max(self.world.histories[index].lock().floor);
        assert!(segments.iter().fold(start, covered_end) >= log.local_log_start_offset());
    }

    async fn check_only_needed_objects_are_left(&mut self) {
        for _ in 0..5 {
            for process in &self.processes {
                process.node.journal.trim().await.unwrap();
            }
        }
        self.sweep_for_days().await;
        assert_eq!(self.world.keys("/manifest-").len(), self.assignments.len());
        for key in self.world.keys("wal/") {
            let is_in = |id: ottla_diskless::JournalId| {
                key.starts_with(&format!("wal/{}/{}/", id.node_id, id.broker_epoch))
            };
            assert!(
                self.processes.iter().any(|process| is_in(process.node.id)),
                "{key} was left behind"
            );
        }
        for index in 0..self.assignments.len() {
            self.rebuild(index).await.unwrap().unwrap();
        }
    }

    async fn sweep_for_days(&self) {
        for _ in 0..3 {
            advance_time(25 * HOUR + Duration::from_secs(1)).await;
            self.world.log_store().sweep(self.views.last().unwrap(), SWEEP_GRACE).await.unwrap();
        }
    }
}
