//! Simulates a transactional producer and checks what it committed.

use std::sync::Arc;
use std::time::Duration;

use history::{Expect, Guarantee, check_records};
use ottla_client::Error;
use ottla_client::producer::{Producer, ProducerConfig, ProducerRecord};
use tokio::time::{Instant, timeout};

use crate::cluster::{
    DataLoss, FaultRates, SimRng, SimulatedCluster, TOPIC, advance_time, in_virtual_time,
};
use crate::network::connect;

/// Virtual time within which every call must complete or time out.
const CALL_TIMEOUT: Duration = Duration::from_mins(10);

/// Runs the simulation for one seed and returns the violations found.
pub fn simulate_seed(seed: u64) -> Vec<String> {
    in_virtual_time(simulate(SimRng::new(seed)))
}

async fn simulate(rng: SimRng) -> Vec<String> {
    let mut config = ProducerConfig::new("n1:9092");
    config.transactional_id = Some("id".to_owned());
    config.max_block = rng.millis(500, 20_000);
    config.client.request_timeout = rng.millis(100, 3000);
    config.client.connect_timeout = rng.millis(50, 2000);
    config.client.retry_backoff = rng.millis(1, 100);
    config.linger = rng.millis(0, 20);
    config.batch_size = rng.between(80, 500) as usize;
    config.delivery_timeout = config.linger + config.client.request_timeout + rng.millis(0, 60_000);
    let rate = |high: u64| if rng.chance_per_mille(500) { rng.below(high) } else { 0 };
    let faults = FaultRates {
        retriable_error: rate(200),
        fatal_error: rate(30),
        lost_acknowledgement: rate(100),
        connection_loss: rate(100),
        delay: rate(300),
        connect_failure: rate(100),
        ..FaultRates::default()
    };
    let partitions = rng.between(1, 4) as usize;
    let nodes = rng.between(1, 3) as i32;
    let simulated = Arc::new(SimulatedCluster::new(rng.clone(), nodes, partitions, faults));
    {
        let mut state = simulated.state.lock();
        state.transaction.version = rng.below(3) as i16;
        // Produce v12 and later imply transaction version 2.
        state.max_version = if state.transaction.version == 2 { 13 } else { state.max_version };
    }
    let producer = Producer::with_cluster(connect(&simulated, &config.client), config);
    let faults_task = {
        let simulated = Arc::clone(&simulated);
        let fault_interval = rng.millis(20, 1500);
        tokio::spawn(
            async move { simulated.inject_faults(fault_interval, DataLoss::Retention).await },
        )
    };
    let mut run = Run { producer, rng, partitions, next: 0, sent: Vec::new() };
    let mut result = run.init().await;
    for round in 0..12 {
        if round == 10 {
            faults_task.abort();
            simulated.recover();
        }
        if result.is_ok() {
            result = run.transaction().await;
        }
    }
    let mut violations: Vec<String> = result.err().into_iter().collect();
    if timeout(CALL_TIMEOUT, run.producer.close(Duration::from_mins(1))).await.is_err() {
        violations.push("close does not end".to_owned());
    }
    let mut state = simulated.state.lock();
    let found = (0..).zip(std::mem::take(&mut state.transaction.committed));
    if let Err(violation) = check_records(TOPIC, Guarantee::ExactlyOnce, run.sent, found) {
        violations.push(violation.to_string());
    }
    violations.append(&mut state.violations);
    violations
}

struct Run {
    producer: Producer,
    rng: SimRng,
    partitions: usize,
    next: usize,
    sent: Vec<(String, Expect)>,
}

/// Retries a call that timed out.
macro_rules! until_known {
    ($what:literal, $call:expr) => {{
        let begun = Instant::now();
        loop {
            match timeout(CALL_TIMEOUT, $call).await {
                Ok(Err(error @ Error::Timeout { .. })) => {
                    if begun.elapsed() > CALL_TIMEOUT {
                        return Err(format!("{} does not end: {error}", $what));
                    }
                }
                Ok(known) => break known,
                Err(_) => return Err(format!("{} does not time out", $what)),
            }
        }
    }};
}

impl Run {
    async fn init(&self) -> Result<(), String> {
        let initialized = until_known!("init", self.producer.init_transactions());
        initialized.map_err(|error| format!("init: {error}"))
    }

    async fn transaction(&mut self) -> Result<(), String> {
        self.producer.begin_transaction().map_err(|error| format!("begin: {error}"))?;
        let first = self.sent.len();
        for _ in 0..self.rng.below(20) {
            self.next += 1;
            let value = format!("{:05}", self.next);
            let partition = self.rng.below(self.partitions as u64) as i32;
            let record = ProducerRecord::new(TOPIC, value.clone()).with_partition(partition);
            match self.producer.send(record).await {
                Ok(delivery) => drop(delivery),
                Err(_) => break,
            }
            self.sent.push((value, Expect::Absent("not committed")));
            if self.rng.chance_per_mille(200) {
                advance_time(self.rng.millis(0, 60)).await;
            }
        }
        if self.rng.chance_per_mille(700) {
            match until_known!("commit", self.producer.commit_transaction()) {
                Ok(()) => {
                    self.sent[first..].iter_mut().for_each(|(_, expect)| *expect = Expect::Present);
                    return Ok(());
                }
                Err(Error::TransactionFailed { .. }) => {}
                Err(error) => return Err(format!("commit: {error:?}")),
            }
        }
        let aborted = until_known!("abort", self.producer.abort_transaction());
        aborted.map_err(|error| format!("abort: {error:?}"))
    }
}
