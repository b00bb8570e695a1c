//! The steps of a simulation run. Rounds are tasks, so they overlap with later steps and keep
//! running on deposed leaders.
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_log::{AppendError, AppendOrigin, LogConfig, TieringConfig};
use ottla_object_store::Faults;
use ottla_sim_support::SimRng;
use ottla_tiered::{Error, Leader};
use ottla_wire::records::{BatchHeader, BatchOptions, EndTransactionMarker, HEADER_BYTES};
use ottla_world::Clock;
use tokio::task::JoinHandle;

use super::Coverage;
use super::history::{Batch, History, last_of};
use crate::node::{Checkpoint, Node, World, batch, config, partition};
use crate::topic::advance_time;

pub const SEGMENT_BYTES_MAX: i64 = 600;
pub const HOUR: Duration = Duration::from_secs(3600);

pub struct Broker {
    pub node: Node,
    /// Kept until the broker learns of a new leader.
    pub leader: Option<Arc<tokio::sync::Mutex<Leader>>>,
    pub round: Option<JoinHandle<()>>,
}

pub struct Cluster<'a> {
    pub rng: SimRng,
    pub world: World,
    pub brokers: Vec<Broker>,
    pub leader: usize,
    pub epoch: LeaderEpoch,
    pub history: History,
    pub coverage: &'a mut Coverage,
    /// Whether to print the state before each step.
    pub is_verbose: bool,
    allows_unclean: bool,
    producers: i64,
}

impl<'a> Cluster<'a> {
    pub fn new(seed: u64, coverage: &'a mut Coverage) -> Self {
        let rng = SimRng::new(seed);
        let world = World::new(seed);
        let (retention_ms, retention_bytes) =
            rng.pick(&[(-1, -1), (-1, -1), (3_600_000, -1), (-1, 2000)]);
        let tiering = TieringConfig {
            local_retention_ms: rng.pick(&[-2, 5000]),
            local_retention_bytes: rng.pick(&[0, 0, 600]),
            copy_lag_ms: rng.pick(&[0, 0, -1]),
            ..TieringConfig::default()
        };
        let broker = |_| {
            let segment_bytes = rng.between(250, SEGMENT_BYTES_MAX) as i32;
            let config = LogConfig { retention_ms, retention_bytes, ..config(segment_bytes) };
            Broker {
                node: Node::new(&world, rng.below(u64::MAX), config, tiering),
                leader: None,
                round: None,
            }
        };
        let brokers = (0..3).map(broker).collect();
        let one_in = rng.pick(&[0, 60, 15]);
        world.store.set_faults(Faults {
            delay_max: Duration::from_millis(rng.pick(&[0, 300, 2000])),
            lost_request: one_in * 2,
            lost_response: one_in * 2,
            late: one_in * 2,
            repeated: one_in,
            late_max: Duration::from_secs(rng.pick(&[5, 900])),
        });
        *world.topic.failure_one_in.lock() = rng.pick(&[0, 1000, 12]);
        let history = History::default();
        let allows_unclean = rng.one_in(3);
        let mut cluster = Self {
            rng,
            world,
            brokers,
            leader: 0,
            epoch: LeaderEpoch::NONE,
            history,
            coverage,
            is_verbose: false,
            allows_unclean,
            producers: 0,
        };
        cluster.elect();
        cluster
    }

    pub async fn step(&mut self) {
        let any = self.rng.below(3) as usize;
        let choice = self.rng.below(100);
        if self.is_verbose {
            self.print_state(any, choice);
        }
        match choice {
            0..24 => (0..=self.rng.below(3)).for_each(|_| self.produce(self.leader)),
            24..26 => self.produce(any),
            // The last broker falls behind.
            26..46 => {
                self.fetch(if self.rng.one_in(4) { any } else { (self.leader + 1) % 2 }).await
            }
            46..60 => self.begin_round(self.leader).await,
            60..66 => self.begin_round(any).await,
            66..76 => self.maintain(self.leader),
            76..81 => self.maintain(any),
            81..89 => self.check_read(any).await,
            89..93 => self.elect(),
            93..95 => self.crash(any),
            95 => self.brokers[any].node.disk.stop_after(self.rng.below(40)),
            96 if self.rng.one_in(2) => self.delete_records(any),
            97 if self.rng.one_in(3) => {
                self.world.store.start_outage(HOUR * self.rng.pick(&[1, 2, 3]))
            }
            _ => advance_time(HOUR * self.rng.pick(&[1, 20, 100]) / 60).await,
        }
        advance_time(Duration::from_millis(self.rng.pick(&[1, 100, 1000, 4000]))).await;
        self.restart_stopped();
        self.check_log_starts();
    }

    fn print_state(&self, any: usize, choice: u64) {
        let leader = self.leader;
        let epoch = self.epoch;
        let floor = self.history.floor;
        println!("step {choice} at {any}: broker {leader} leads in epoch {epoch}, floor {floor}");
        for broker in &self.brokers {
            broker.node.log(|log| {
                let local = log.local_log_start_offset();
                let highest = log.highest_remote_offset();
                let epochs = log.leader_epochs().iter();
                let epochs = Vec::from_iter(epochs.map(|at| (at.leader_epoch, at.start_offset)));
                println!("  {:?}, local {local}, remote {highest:?}, {epochs:?}", log.offsets());
            });
        }
    }

    pub fn node(&self, index: usize) -> &Node {
        &self.brokers[index].node
    }

    /// Appends a batch or a marker if the broker believes that it is the leader.
    pub fn produce(&mut self, index: usize) {
        if self.brokers[index].leader.is_none() {
            return;
        }
        let producers = self.node(index).log(|log| log.active_producers());
        let open = producers.iter().find(|producer| producer.current_transaction_start_offset >= 0);
        if let Some(open) = open.filter(|_| self.rng.one_in(2)) {
            return self.end_transaction(index, open.producer_id);
        }
        self.producers += 1;
        let batches = self.node(index).log(|log| self.history.for_log(log));
        let guaranteed_from = self.history.guaranteed_from(batches);
        let recent = batches
            .iter()
            .rev()
            .filter(|batch| !batch.header.is_control())
            .nth(self.rng.below(8) as usize);
        // A producer whose records were discarded may be unknown.
        let is_known = |id: &i64| {
            batches.iter().all(|batch| {
                batch.header.producer_id != *id || batch.header.base_offset >= guaranteed_from
            })
        };
        let producer_id =
            recent.map(|batch| batch.header.producer_id).filter(is_known).unwrap_or(self.producers);
        let last = batches
            .iter()
            .rfind(|batch| batch.header.producer_id == producer_id && !batch.header.is_control());
        let options = BatchOptions {
            producer_id,
            producer_epoch: 0,
            base_sequence: last.map_or(0, |last| last.header.last_sequence() + 1),
            is_transactional: producer_id % 3 == 0,
            ..BatchOptions::default()
        };
        let transaction_start = last_of(batches, producer_id).and_then(|last| last.transaction);
        let first = transaction_start.unwrap_or(self.node(index).log(|log| log.log_end_offset()));
        let now_ms = self.world.now_ms();
        let timestamps: Vec<i64> =
            (0..=self.rng.below(3)).map(|_| now_ms - self.rng.between(0, 9000)).collect();
        let records = batch(options, &timestamps, &self.producers.to_be_bytes());
        self.append(index, records, timestamps, (producer_id % 3 == 0).then_some(first), false);
    }

    pub fn end_transaction(&mut self, index: usize, producer_id: i64) {
        let marker = EndTransactionMarker { is_commit: self.rng.one_in(2), coordinator_epoch: 0 };
        let now_ms = self.world.now_ms();
        let records = marker.batch(producer_id, 0, now_ms).unwrap().freeze();
        self.append(index, records, vec![now_ms], None, !marker.is_commit);
    }

    fn append(
        &mut self,
        index: usize,
        records: bytes::Bytes,
        timestamps: Vec<i64>,
        transaction: Option<i64>,
        is_abort: bool,
    ) {
        let mut header = BatchHeader::read(&records).unwrap();
        let origin =
            if header.is_control() { AppendOrigin::Coordinator } else { AppendOrigin::Client };
        let node = self.node(index);
        header.base_offset = node.log(|log| log.log_end_offset());
        header.partition_leader_epoch = node.replica.lock().epoch.0;
        if node.log(|log| log.is_offline()) {
            return;
        }
        match node.append(records.clone(), origin) {
            Ok(base_offset) => assert_eq!(base_offset, header.base_offset),
            Err(AppendError::Rejected(error)) => {
                panic!("the leader has lost a producer: {error}")
            }
            // The batch may have reached the disk anyway.
            Err(AppendError::Storage(_)) => {}
        }
        let bytes = [&header.encode()[..], &records[HEADER_BYTES..]].concat().into();
        let is_forfeited = Cell::new(LeaderEpoch(header.partition_leader_epoch) < self.epoch);
        let batch =
            Rc::new(Batch { bytes, header, timestamps, transaction, is_abort, is_forfeited });
        self.history
            .by_epoch
            .get_mut(&LeaderEpoch(header.partition_leader_epoch))
            .unwrap()
            .push(batch);
    }

    pub async fn begin_round(&mut self, index: usize) {
        let broker = &mut self.brokers[index];
        if let Some(round) = broker.round.take_if(|round| round.is_finished()) {
            round.await.unwrap();
        }
        if broker.round.is_some() {
            return;
        }
        let leader = broker.leader.clone();
        let log = broker.node.handle();
        let storage = Arc::clone(&broker.node.storage);
        let disk = broker.node.disk.clone();
        let check_outcome = move |outcome| match outcome {
            Ok(())
            | Err(
                Error::Cancelled | Error::Store(_) | Error::Metadata(_) | Error::NotCopied { .. },
            ) => {}
            Err(error) => assert!(disk.is_stopped(), "{error}"),
        };
        broker.round = Some(tokio::spawn(async move {
            let Some(leader) = leader else {
                return check_outcome(storage.follow(&partition(), &log).await);
            };
            let mut leader = leader.lock().await;
            check_outcome(leader.copy(&log).await.map(drop));
            check_outcome(leader.expire(&log).await);
        }));
    }

    /// Runs retention, a flush and a checkpoint. Errors can only come from a failed disk.
    pub fn maintain(&mut self, index: usize) {
        let node = &mut self.brokers[index].node;
        let now_ms = self.world.now_ms();
        node.feed.read_to_end();
        let _ = node.log(|log| {
            log.delete_old_segments(now_ms).and_then(|_| log.remove_deleted_files(now_ms))
        });
        if self.rng.one_in(2) && node.log(|log| log.flush(now_ms)).is_ok() {
            node.checkpoint = node.log(|log| Checkpoint {
                recovery_point: log.recovery_point(),
                log_start: log.log_start_offset(),
                high_watermark: log.high_watermark(),
            });
        }
    }

    fn delete_records(&mut self, index: usize) {
        let offsets = self.node(index).log(|log| log.offsets());
        if self.brokers[index].leader.is_some() {
            let offset = self.rng.between(offsets.log_start, offsets.high_watermark + 1);
            self.history.floor = self.history.floor.max(offset);
            let _ = self.node(index).log(|log| log.increment_log_start_offset(offset));
        }
    }

    /// Elects a leader. For a clean election, picks a broker that has all committed records, if
    /// there is one. The old leader finds out on its next fetch.
    pub fn elect(&mut self) {
        let committed = self.node(self.leader).log(|log| {
            self.history.before(log.latest_epoch(), log.high_watermark()).last().cloned()
        });
        self.elect_with(committed);
    }

    fn elect_with(&mut self, committed: Option<Rc<Batch>>) {
        let has_all = |index: &usize| {
            let batches = self.node(*index).log(|log| self.history.for_log(log));
            committed
                .as_ref()
                .is_none_or(|last| batches.iter().any(|batch| Rc::ptr_eq(batch, last)))
        };
        let online: Vec<usize> =
            (0..3).filter(|index| !self.node(*index).log(|log| log.is_offline())).collect();
        let clean: Vec<usize> = online.iter().copied().filter(has_all).collect();
        let is_free = clean.is_empty() || (self.allows_unclean && self.rng.one_in(2));
        self.leader = self.rng.pick(if is_free { &online } else { &clean });
        self.coverage.unclean_elections += u64::from(!clean.contains(&self.leader));
        self.epoch = self.epoch.next();
        let broker = &mut self.brokers[self.leader];
        broker.node.log(|log| self.history.elect(self.epoch, log));
        broker.leader = Some(Arc::new(tokio::sync::Mutex::new(broker.node.lead(self.epoch))));
        self.check_producers();
    }

    pub fn restart_stopped(&mut self) {
        for index in 0..3 {
            if self.node(index).disk.is_stopped() {
                self.crash(index);
            }
        }
    }

    pub fn crash(&mut self, index: usize) {
        self.check_log_starts();
        self.coverage.crashes += 1;
        let committed = self.node(index).log(|log| {
            self.history.before(log.latest_epoch(), log.high_watermark()).last().cloned()
        });
        let broker = &mut self.brokers[index];
        broker.round.take().inspect(|round| round.abort());
        broker.leader = None;
        if self.rng.one_in(2) {
            broker.node.disk.crash()
        } else {
            broker.node.disk.kill()
        }
        if self.rng.one_in(4) {
            broker.node.checkpoint = Checkpoint::default();
        }
        broker.node.restart();
        if index == self.leader {
            self.elect_with(committed);
        }
    }
}
