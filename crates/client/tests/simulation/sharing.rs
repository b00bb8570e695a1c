//! Simulates the members of a share group and checks what happens to their records.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_client::consumer::{AcknowledgementMode, AcquireMode};
use ottla_client::{AcknowledgeType, Error, ShareConsumer, ShareConsumerConfig, ShareRecord};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

use crate::cluster::{
    DataLoss, FaultRates, SimRng, SimulatedCluster, TOPIC, advance_time, in_virtual_time,
};
use crate::deliveries::Deliveries;
use crate::network::connect;
use crate::share_group::{ACCEPT, GAP, PartitionOffset, REJECT, RELEASE, RENEW, is_control};

/// Virtual time allowed for the group to finish every record after the last fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(2);

/// Runs a series of members, starting the next when the previous member closes.
#[derive(Clone)]
struct Worker {
    simulated: Arc<SimulatedCluster>,
    config: ShareConsumerConfig,
    deliveries: Arc<Deliveries>,
    /// Every acknowledgement that the application has made.
    decided: Arc<Mutex<HashSet<(PartitionOffset, i8)>>>,
    faults_end: Instant,
}

/// Runs the simulation for one seed and returns the violations found.
pub fn simulate_seed(seed: u64) -> Vec<String> {
    in_virtual_time(simulate(SimRng::new(seed)))
}

async fn simulate(rng: SimRng) -> Vec<String> {
    let faults = FaultRates::for_consumers(&rng);
    let nodes = rng.between(1, 3) as i32;
    let partitions = rng.between(1, 4) as usize;
    let simulated = Arc::new(SimulatedCluster::new(rng.clone(), nodes, partitions, faults));
    let faults_end = Instant::now() + rng.millis(1000, 6000);
    let deliveries = Arc::default();
    let decided = Arc::default();
    let mut workers = JoinSet::new();
    for _ in 0..rng.between(1, 3) {
        let simulated = Arc::clone(&simulated);
        let deliveries = Arc::clone(&deliveries);
        let decided = Arc::clone(&decided);
        let config = config(&rng);
        workers.spawn(Worker { simulated, config, deliveries, decided, faults_end }.run());
    }
    let fill = async {
        loop {
            simulated.append_records();
            advance_time(rng.millis(1, 200)).await;
        }
    };
    let faults = simulated.inject_faults(rng.millis(20, 1500), DataLoss::Retention);
    let _ = timeout_at(faults_end, async { tokio::join!(faults, fill) }).await;
    simulated.recover();
    let stopped = timeout(RECOVERY_TIMEOUT * 3, workers.join_all()).await;
    let mut state = simulated.state.lock();
    let mut violations = std::mem::take(&mut state.violations);
    violations.extend(stopped.err().map(|_| "a member does not stop".to_owned()));
    let checked = deliveries.check(&state.partitions, is_control);
    violations.extend(checked.err().map(|violation| violation.to_string()));
    // The history checker does not know about acknowledgement types.
    for (index, partition) in (0..).zip(&state.partitions) {
        for batch in &partition.log {
            for position in (batch.base_offset..batch.end()).map(|offset| (index, offset)) {
                match state.share_group.finished.get(&position) {
                    Some(&GAP) if is_control(batch) => {}
                    Some(&code)
                        if !is_control(batch) && decided.lock().contains(&(position, code)) => {}
                    other => violations.push(format!("{position:?} has ended as {other:?}")),
                }
            }
        }
    }
    violations
}

fn config(rng: &SimRng) -> ShareConsumerConfig {
    let mut config = ShareConsumerConfig::new("n1:9092", "g");
    config.client.request_timeout = rng.millis(300, 3000);
    config.client.connect_timeout = rng.millis(50, 2000);
    config.client.retry_backoff = rng.millis(1, 100);
    config.poll_interval_max = rng.millis(1500, 6000);
    config.poll_records_max = rng.between(1, 20) as usize;
    config.fetch_wait_max = rng.millis(20, 200);
    config.acknowledgement_mode =
        rng.pick(&[AcknowledgementMode::Implicit, AcknowledgementMode::Explicit]);
    config.acquire_mode = rng.pick(&[AcquireMode::BatchOptimized, AcquireMode::RecordLimit]);
    config
}

fn code(kind: AcknowledgeType) -> i8 {
    match kind {
        AcknowledgeType::Accept => ACCEPT,
        AcknowledgeType::Release => RELEASE,
        AcknowledgeType::Reject => REJECT,
        _ => RENEW,
    }
}

impl Worker {
    async fn run(self) {
        while !self.is_done() {
            if let Err(error) = self.member().await {
                self.report_violation(format!("a call failed: {error}"));
                return;
            }
        }
    }

    async fn member(&self) -> Result<(), Error> {
        let rng = &self.simulated.rng;
        let cluster = connect(&self.simulated, &self.config.client);
        let mut consumer = ShareConsumer::with_cluster(cluster, self.config.clone())?;
        consumer.subscribe([TOPIC]).await?;
        let mut sent = 0;
        let reported = self.count_reports(&mut consumer);
        while !self.is_done() {
            let Ok(records) = timeout(rng.millis(0, 600), consumer.poll(rng.millis(0, 300))).await
            else {
                continue;
            };
            let records = records?;
            for record in &records {
                self.deliveries.add(record, None);
            }
            let is_limited = self.config.acquire_mode == AcquireMode::RecordLimit;
            if is_limited && records.len() > self.config.poll_records_max {
                self.report_violation(format!("a poll has returned {} records", records.len()));
            }
            let has_faults = Instant::now() < self.faults_end;
            advance_time(
                rng.millis(0, if has_faults && rng.chance_per_mille(20) { 7000 } else { 10 }),
            )
            .await;
            if has_faults && rng.chance_per_mille(20) {
                break;
            }
            self.decide(&mut consumer, &records)?;
            sent += records.len();
            let is_implicit = self.config.acknowledgement_mode == AcknowledgementMode::Implicit;
            match rng.below(4) {
                0 => drop(timeout(rng.millis(0, 50), consumer.commit_sync()).await),
                1 => consumer.commit_async(),
                _ if is_implicit && self.is_done() => consumer.commit_async(),
                _ => {}
            }
        }
        // The final commits may fail, which is reported to the callback.
        if let Err(error @ Error::Timeout { .. }) = consumer.close(RECOVERY_TIMEOUT).await {
            return Err(error);
        }
        let reported = reported.load(Ordering::Relaxed);
        if reported != sent {
            self.report_violation(format!(
                "the callback has heard of {reported} of {sent} decisions"
            ));
        }
        Ok(())
    }

    /// Counts the offsets reported to the callback and verifies the reported successes.
    fn count_reports(&self, consumer: &mut ShareConsumer) -> Arc<AtomicUsize> {
        let reported = Arc::new(AtomicUsize::new(0));
        let worker = self.clone();
        let counter = Arc::clone(&reported);
        consumer.set_acknowledgement_commit_callback(move |commit| {
            counter.fetch_add(commit.offsets.len(), Ordering::Relaxed);
            for (offset, kind) in commit.offsets.into_iter().filter(|_| commit.result.is_ok()) {
                let position = (commit.partition.partition, offset);
                let ended =
                    worker.simulated.state.lock().share_group.finished.get(&position).copied();
                if [ACCEPT, REJECT].contains(&code(kind)) && ended != Some(code(kind)) {
                    worker.report_violation(format!(
                        "{position:?} is reported as {kind:?}, and is {ended:?}"
                    ));
                }
            }
        });
        reported
    }

    fn decide(&self, consumer: &mut ShareConsumer, records: &[ShareRecord]) -> Result<(), Error> {
        use AcknowledgeType::{Accept, Reject, Release, Renew};
        for record in records {
            let mut kind = Accept;
            if self.config.acknowledgement_mode == AcknowledgementMode::Explicit {
                kind = self.simulated.rng.pick(&[Accept, Accept, Accept, Release, Reject, Renew]);
                consumer.acknowledge(record, kind)?;
            }
            self.decided.lock().insert(((record.partition, record.offset), code(kind)));
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        let state = self.simulated.state.lock();
        let now = Instant::now();
        let offsets: i64 = state.partitions.iter().map(|partition| partition.next_offset()).sum();
        let is_finished = state.share_group.finished.len() as i64 == offsets;
        now > self.faults_end && is_finished || now > self.faults_end + RECOVERY_TIMEOUT
    }

    fn report_violation(&self, violation: String) {
        self.simulated.state.lock().violations.push(violation);
    }
}
