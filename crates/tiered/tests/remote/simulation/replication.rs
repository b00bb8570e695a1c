//! Simulates follower fetches using the replica manager's rules.
use ottla_log::{AppendError, EpochEnd, Isolation, Log, ReadOptions};
use ottla_tiered::{Error, LeaderStart};
use ottla_world::Clock;

use super::cluster::Cluster;
use crate::node::partition;

impl Cluster<'_> {
    /// Runs a few fetches from a follower to the leader. A record is committed once two replicas
    /// have it. Log errors can only come from a failed disk.
    pub async fn fetch(&mut self, index: usize) {
        if index == self.leader {
            return;
        }
        self.brokers[index].leader = None;
        self.node(index).replica.lock().epoch = self.epoch;
        for _ in 0..4 {
            if [index, self.leader].iter().any(|each| self.node(*each).disk.is_stopped()) {
                return;
            }
            let leader = self.node(self.leader).log(|log| log.offsets());
            let end = self.node(index).log(|log| log.log_end_offset());
            let now_ms = self.world.now_ms();
            let start = self.node(index).log(|log| log.log_start_offset());
            if end <= leader.log_start && start < leader.log_start {
                let _ = self
                    .node(index)
                    .log(|log| log.truncate_fully_and_start_at(leader.log_start, now_ms));
            } else if let Some(offset) =
                self.divergence(index).or((end > leader.log_end).then_some(leader.log_end))
            {
                let _ = self.node(index).log(|log| log.truncate_to(offset, now_ms));
            } else if end < self.node(self.leader).log(|log| log.local_log_start_offset()) {
                self.bootstrap_follower(index).await;
            } else if !self.append_fetched(index, end) {
                return;
            }
        }
    }

    /// Returns the offset to truncate to if the follower's log diverges from the leader's.
    fn divergence(&self, index: usize) -> Option<i64> {
        let (epoch, end) = self.node(index).log(|log| (log.latest_epoch(), log.log_end_offset()));
        let theirs = self.node(self.leader).log(|log| log.end_offset_for_epoch(epoch?))?;
        if Some(theirs.leader_epoch) == epoch && theirs.end_offset >= end {
            return None;
        }
        let own = self.node(index).log(|log| log.end_offset_for_epoch(theirs.leader_epoch));
        Some(own.map_or(end, |own: EpochEnd| own.end_offset).min(theirs.end_offset))
    }

    async fn bootstrap_follower(&mut self, index: usize) {
        self.check_log_starts();
        let leader = self.node(self.leader);
        let follower = self.node(index);
        let from_pending = self.rng.one_in(3);
        let start = leader.log(|log| {
            let pending = log
                .highest_remote_offset()
                .filter(|_| from_pending)
                .map_or(0, |highest| highest + 1);
            LeaderStart {
                log_start: log.log_start_offset(),
                fetch_from: pending.max(log.local_log_start_offset()),
            }
        });
        if self.rng.one_in(10) {
            follower.disk.stop_after(self.rng.below(50));
        }
        let epoch_end =
            |epoch| std::future::ready(Ok(leader.log(|log| log.end_offset_for_epoch(epoch))));
        match follower
            .storage
            .bootstrap_follower(&partition(), &follower.handle(), start, epoch_end)
            .await
        {
            Ok(end) => {
                assert!(end >= start.fetch_from);
                self.coverage.follower_bootstraps += 1;
            }
            Err(Error::Store(_) | Error::OutOfRange { .. }) => {}
            Err(error) => assert!(follower.disk.is_stopped(), "{error}"),
        }
    }

    /// Appends the leader's next records to the follower. Returns false if there were none.
    fn append_fetched(&self, index: usize, end: i64) -> bool {
        let options = ReadOptions {
            start_offset: end,
            max_bytes: 4096,
            min_one_batch: true,
            isolation: Isolation::LogEnd,
        };
        let (records, leader) = self.node(self.leader).log(|log| {
            log.update_high_watermark(end.max(log.high_watermark())).unwrap();
            let read = log.read(options).unwrap();
            (read.slice.read().unwrap(), read.offsets)
        });
        let has_records = !records.is_empty();
        let append = |log: &mut Log| {
            if has_records {
                log.append_as_follower(records, self.epoch, self.world.now_ms())?;
            }
            let high_watermark =
                log.update_high_watermark(leader.high_watermark.max(log.high_watermark()))?;
            log.increment_log_start_offset(leader.log_start.min(high_watermark))
        };
        if let Err(AppendError::Rejected(error)) = self.node(index).log(append) {
            panic!("the follower refuses the leader's records: {error}");
        }
        has_records
    }
}
