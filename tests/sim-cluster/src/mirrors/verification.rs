//! Checks both clusters after a topic's last switch, when the faults and the applications have stopped.

use anyhow::{Result, bail};
use ottla_mirror::state::{Handover, Phase};
use ottla_wire::TopicPartition;

use super::logs::Log;
use super::migration::Migration;
use super::records::TopicScan;
use super::side::Side;
use crate::history::{Event, GroupId};
use crate::invariants::require;
use crate::{Violation, coverage};

impl Migration<'_> {
    pub async fn verify(&self) -> Result<(), Violation> {
        let last_leg = self.plan.switches.len() - 1;
        let to = 1 - last_leg;
        let settle =
            |side| self.operator.retry("last stable offset moves", move || self.settled_logs(side));
        let copies = settle(to).await?;
        let originals = settle(last_leg).await?;
        for leg in 0..=last_leg {
            self.verify_records(leg).await?;
        }
        // A cluster that loses records can differ from the other cluster after a stop.
        if !self.is_lossy(0) {
            let ends = self.mirrored_ends(to).await?;
            for ((copies, originals), end) in copies.iter().zip(&originals).zip(ends) {
                copies.iter().try_for_each(|copy| copy.check_equal(&originals[0], end))?;
            }
            for (copies, handover) in copies.iter().zip(self.handovers(to).await?) {
                copies.iter().try_for_each(|copy| copy.check_stop(handover.epoch))?;
            }
            self.verify_early_group().await?;
            self.verify_moving_group(last_leg).await?;
        }
        if !self.is_lossy(to) {
            // The last request of a producer whose `close` timed out may have arrived since.
            self.verify_new_producers(to, &settle(to).await?).await?;
        }
        Ok(())
    }

    async fn verify_records(&self, leg: usize) -> Result<(), Violation> {
        let to = 1 - leg;
        if self.is_lossy(to) {
            return Ok(());
        }
        let scan = self.scan(to).await?;
        self.check_log_starts(&scan)?;
        let observed: Vec<_> = self.generations.iter().map(|it| self.observe(it)).collect();
        observed.iter().try_for_each(|observed| scan.check_none_aborted(observed))?;
        scan.check_contains("no lost write", &observed[leg + 1])?;
        scan.check_handover(&observed[leg], &self.mirrored_ends(to).await?)?;
        if leg == 0 && !self.may_truncate {
            scan.check_contains("mirror keeps its records", &self.early)?;
        }
        if !self.is_lossy(leg) {
            for promotion in self.promotions[..=leg].iter().rev().map_while(Option::as_ref) {
                scan.check_contains("promotion keeps every record", &promotion.observed)?;
            }
        }
        Ok(())
    }

    /// The other checks excuse the records before the log start offset.
    fn check_log_starts(&self, scan: &TopicScan) -> Result<(), Violation> {
        let sites = self.operator.sites.iter();
        let events: Vec<_> = sites.flat_map(|site| site.operator.journal()).collect();
        for (index, contents) in (0..).zip(&scan.partitions) {
            let own = TopicPartition::new(self.spec.name.as_str(), index);
            let is_requested = events.iter().any(|event| {
                matches!(event, Event::DeletionRequested { partition, offset, .. }
                    if *partition == own && *offset >= contents.start)
            });
            require!(
                contents.start == 0 || self.spec.has_retention || is_requested,
                "no unrequested deletion",
                "{own} starts at {} on side {}",
                contents.start,
                scan.side
            );
        }
        Ok(())
    }

    async fn verify_early_group(&self) -> Result<(), Violation> {
        let fetch = || self.operator.sites[1].committed(GroupId(self.plan.early_group));
        let found = self.operator.retry("offsets are readable", fetch).await?;
        for (partition, offset) in &self.early.committed {
            require!(
                found.get(partition) >= Some(offset),
                "no commit is set back",
                "the group committed {offset} in partition {partition}, but has {found:?}"
            );
            coverage::hit("commit on a mirror survives");
        }
        Ok(())
    }

    async fn verify_moving_group(&self, leg: usize) -> Result<(), Violation> {
        let promotion = self.promotions[leg].as_ref().filter(|it| !it.offsets.is_empty());
        let Some(promotion) = promotion else { return Ok(()) };
        let to = 1 - leg;
        let resume = || self.operator.sites[to].scan(&self.spec.name, Some(self.moving_group()));
        let received = self.operator.retry("group makes progress", resume).await?;
        coverage::hit("group continues after a promotion");
        self.scan(to).await?.check_resumed(&promotion.offsets, &received)
    }

    /// Writes as new producers with the IDs that only the mirrored records have.
    async fn verify_new_producers(&self, side: usize, logs: &[Vec<Log>]) -> Result<(), Violation> {
        for ((index, logs), end) in (0..).zip(logs).zip(self.mirrored_ends(side).await?) {
            let partition = TopicPartition::new(self.spec.name.as_str(), index);
            let log = &logs[0];
            if log.reuses_producer_id(end) {
                coverage::hit("application gets a mirrored producer ID");
            }
            for id in log.producers_before(end).into_iter().take(2) {
                let write = || async {
                    match self.operator.sites[side].write_as(&partition, id).await? {
                        Err(code) if code.is_retriable() => bail!("{code:?}"),
                        result => Ok(result),
                    }
                };
                let result = self.operator.retry("stopped topic is writable", write).await?;
                require!(
                    result.is_ok_and(|offset| offset >= log.end),
                    "new producer is accepted",
                    "{} ends at {}, but producer {id} gets {result:?}",
                    log.name,
                    log.end
                );
                coverage::hit("mirrored producer ID probed");
            }
        }
        Ok(())
    }

    /// Returns where the cluster claims that the mirrored records end. The records before each offset
    /// are compared with the source, and no record after it may come from the source.
    async fn mirrored_ends(&self, side: usize) -> Result<Vec<i64>, Violation> {
        Ok(self.handovers(side).await?.iter().map(|handover| handover.offset).collect())
    }

    async fn handovers(&self, side: usize) -> Result<Vec<Handover>, Violation> {
        let states = self.inspect(side, Side::states).await;
        let ends = states.iter().map(|state| match state.phase {
            Phase::Stopped(handover) => Ok(handover),
            phase => Err(Violation::new("stopped topic stays stopped", format!("{phase:?}"))),
        });
        ends.collect()
    }
}
