//! Simulates a producer and checks what it wrote.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use history::{Expect, Guarantee, check_records};
use ottla_client::Error;
use ottla_client::producer::{Acks, Producer, ProducerConfig, ProducerRecord, RecordMetadata};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::cluster::{
    DataLoss, FaultRates, SimRng, SimulatedCluster, TOPIC, advance_time, in_virtual_time,
};
use crate::network::connect;

/// Tolerance for timers and tasks.
const TIMER_TOLERANCE: Duration = Duration::from_millis(20);
/// Virtual time allowed for an acknowledgement after the last fault. Connections must time out
/// first.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The numbers of the records that are sent after the recovery.
const LAST_NUMBERS: [usize; 2] = [usize::MAX - 1, usize::MAX];

/// Result of sending one record.
struct SendResult {
    partition: usize,
    number: usize,
    outcome: Result<RecordMetadata, Error>,
    is_in_time: bool,
}

struct ProducerScenario {
    config: ProducerConfig,
    faults: FaultRates,
    has_sequence_errors: bool,
    records: usize,
    partitions: usize,
    nodes: i32,
    fault_interval: Duration,
}

impl ProducerScenario {
    fn random(rng: &SimRng) -> ProducerScenario {
        let mut config = ProducerConfig::new("n1:9092");
        let rate = |high: u64| if rng.chance_per_mille(500) { rng.below(high) } else { 0 };
        let has_sequence_errors = rng.chance_per_mille(300);
        let faults = FaultRates {
            retriable_error: rate(200),
            fatal_error: rate(50),
            lost_acknowledgement: rate(100),
            sequence_error: if has_sequence_errors { rng.below(150) } else { 0 },
            connection_loss: rate(100),
            delay: rate(300),
            hang: rate(20),
            connect_failure: rate(200),
            throttle: rate(50),
            serves_closed_connections: rng.chance_per_mille(300),
        };
        config.client.request_timeout = rng.millis(100, 3000);
        config.client.connect_timeout = rng.millis(50, 2000);
        // The simulated network never repeats a connection attempt that it has dropped.
        config.client.connect_timeout_max = RECOVERY_TIMEOUT / 3;
        config.client.retry_backoff = rng.millis(0, 100);
        config.client.retry_backoff_max = rng.millis(100, 1000);
        config.client.metadata_max_age = rng.millis(100, 10_000);
        config.client.retries = rng.pick(&[i32::MAX as u32, i32::MAX as u32, 3]);
        config.in_flight_max = rng.between(1, 5) as usize;
        config.batch_size = rng.between(80, 500) as usize;
        config.linger = rng.millis(0, 20);
        config.request_size_max = rng.between(600, 2000) as usize;
        config.buffer_memory = rng.pick(&[32 << 20, 4000]);
        let min = config.linger + config.client.request_timeout;
        config.delivery_timeout = match rng.below(3) {
            0 => min,
            1 => min + rng.millis(0, 3000),
            _ => Duration::from_mins(2),
        };
        if rng.chance_per_mille(150) {
            config.idempotence = false;
            config.acks = rng.pick(&[Acks::All, Acks::Leader, Acks::None]);
        }
        ProducerScenario {
            config,
            faults,
            has_sequence_errors,
            records: rng.between(10, 120) as usize,
            partitions: rng.between(1, 4) as usize,
            nodes: rng.between(1, 3) as i32,
            fault_interval: rng.millis(20, 1500),
        }
    }
}

impl ProducerScenario {
    /// Whether a record may expire even though the cluster has recovered.
    fn may_fail(&self) -> bool {
        self.config.delivery_timeout < RECOVERY_TIMEOUT
            || self.config.client.retries < u32::from(u16::MAX)
    }
}

/// Runs the simulation for one seed and returns the violations found.
pub fn simulate_seed(seed: u64) -> Vec<String> {
    in_virtual_time(simulate(SimRng::new(seed)))
}

async fn simulate(rng: SimRng) -> Vec<String> {
    let scenario = ProducerScenario::random(&rng);
    let simulated =
        SimulatedCluster::new(rng.clone(), scenario.nodes, scenario.partitions, scenario.faults);
    let simulated = Arc::new(simulated);
    let producer = Producer::with_cluster(
        connect(&simulated, &scenario.config.client),
        scenario.config.clone(),
    );
    let faults_task = {
        let kind = if scenario.has_sequence_errors {
            DataLoss::ForgottenProducers
        } else {
            DataLoss::UncleanElections
        };
        let simulated = Arc::clone(&simulated);
        let fault_interval = scenario.fault_interval;
        tokio::spawn(async move { simulated.inject_faults(fault_interval, kind).await })
    };
    let mut run =
        ProducerRun { scenario, producer, rng, watchers: JoinSet::new(), sent: HashMap::new() };
    let mut violations = run.send_all().await;
    faults_task.abort();
    let _ = faults_task.await;
    simulated.recover();
    violations.extend(run.send_after_recovery().await);
    let closed = timeout(Duration::from_mins(10), run.producer.close(Duration::from_mins(5))).await;
    match closed {
        Ok(Ok(())) => {}
        Ok(Err(error)) => violations.push(format!("close: {error}")),
        Err(_) => violations.push("close does not end".to_owned()),
    }
    let mut results = Vec::new();
    while let Some(one) = run.watchers.join_next().await {
        results.push(one.expect("watchers do not panic"));
    }
    results.sort_by_key(|result| result.number);
    violations.extend(check(&simulated, &run.scenario, &results));
    violations.append(&mut simulated.state.lock().violations);
    violations
}

struct ProducerRun {
    scenario: ProducerScenario,
    producer: Producer,
    rng: SimRng,
    watchers: JoinSet<SendResult>,
    /// Number of records sent so far, by partition.
    sent: HashMap<usize, usize>,
}

impl ProducerRun {
    async fn send_all(&mut self) -> Vec<String> {
        for _ in 0..self.scenario.records {
            let partition = self.rng.below(self.scenario.partitions as u64) as usize;
            self.send(partition).await;
            if self.rng.chance_per_mille(300) {
                advance_time(self.rng.millis(0, 60)).await;
            }
            if self.rng.chance_per_mille(10) {
                let limit = self.scenario.config.delivery_timeout + Duration::from_mins(2);
                if timeout(limit, self.producer.flush()).await.is_err() {
                    return vec!["flush does not end".to_owned()];
                }
            }
        }
        Vec::new()
    }

    async fn send(&mut self, partition: usize) {
        let number = self.sent.entry(partition).or_default();
        *number += 1;
        let number = *number;
        let mut record = ProducerRecord::new(TOPIC, format!("{partition}-{number}"));
        record.partition = Some(partition as i32);
        // The record is not sent if waiting for buffer space or metadata times out.
        let Ok(delivery) = self.producer.send(record).await else { return };
        let limit = self.scenario.config.delivery_timeout + TIMER_TOLERANCE;
        self.watchers.spawn(async move {
            tokio::pin!(delivery);
            let settled = timeout(limit, &mut delivery).await;
            let (is_in_time, result) = match settled {
                Ok(result) => (true, result),
                Err(_) => (false, Err(Error::Closed)),
            };
            SendResult { partition, number, outcome: result, is_in_time }
        });
    }

    /// Sends a record to each partition after the recovery.
    async fn send_after_recovery(&mut self) -> Vec<String> {
        let mut violations = Vec::new();
        let started_at = Instant::now();
        for partition in 0..self.scenario.partitions {
            let send = async |number: usize| {
                let mut record = ProducerRecord::new(TOPIC, format!("{partition}-{number}"));
                record.partition = Some(partition as i32);
                match self.producer.send(record).await {
                    Ok(delivery) => timeout(RECOVERY_TIMEOUT, delivery).await,
                    Err(error) => Ok(Err(error)),
                }
            };
            let mut sent = send(LAST_NUMBERS[0]).await;
            // A record that joins a batch from before the recovery expires with it.
            if let Ok(Err(Error::Expired { .. })) = sent {
                sent = send(LAST_NUMBERS[1]).await;
            }
            let elapsed = started_at.elapsed();
            match sent {
                Ok(Ok(_)) => {}
                Ok(Err(_)) if self.scenario.may_fail() => {}
                Ok(Err(error)) => {
                    violations.push(format!("partition {partition}: after recovery: {error}"))
                }
                Err(_) if self.scenario.config.delivery_timeout < RECOVERY_TIMEOUT => {}
                Err(_) => violations.push(format!("partition {partition}: silent for {elapsed:?}")),
            }
        }
        violations
    }
}

fn check(
    simulated: &SimulatedCluster,
    scenario: &ProducerScenario,
    results: &[SendResult],
) -> Vec<String> {
    let mut violations = Vec::new();
    for SendResult { partition, number, is_in_time, .. } in results {
        if !is_in_time {
            violations.push(format!("{partition}-{number} was not settled in time"));
        }
    }
    // A batch may be appended long after it expired, because no epoch fences its sequence numbers.
    // The Kafka protocol prevents this only with transactions.
    if scenario.has_sequence_errors
        || scenario.faults.serves_closed_connections
        || !scenario.config.idempotence
    {
        return violations;
    }
    let state = simulated.state.lock();
    for (index, partition) in state.partitions.iter().enumerate() {
        let sent = results.iter().filter(|result| result.partition == index).map(|result| {
            let value = format!("{index}-{}", result.number);
            let expect = match &result.outcome {
                Ok(_) if partition.lost.contains(&value) => Expect::Optional,
                Ok(metadata) if metadata.offset >= 0 => Expect::At(metadata.offset),
                Ok(_) => Expect::Present,
                Err(_) => Expect::Optional,
            };
            (value, expect)
        });
        let last = LAST_NUMBERS.map(|number| (format!("{index}-{number}"), Expect::Optional));
        let found = (0..).zip(partition.log.iter().flat_map(|batch| batch.values.clone()));
        if let Err(violation) = check_records(TOPIC, Guarantee::InOrder, sent.chain(last), found) {
            violations.push(violation.to_string());
        }
    }
    violations
}
