//! Simulates a producer and checks what it wrote.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::Error;
use ottla_client::producer::{Acks, Producer, ProducerConfig, ProducerRecord, RecordMetadata};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::cluster::{Damage, Dice, FaultRates, SimulatedCluster, TOPIC, in_virtual_time, pass};
use crate::network::connect;

/// Tolerance for timers and tasks.
const LATE: Duration = Duration::from_millis(20);
/// Virtual time allowed for an acknowledgement after the last fault. Connections must time out
/// first.
const RECOVERY: Duration = Duration::from_secs(30);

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
    pace: Duration,
}

impl ProducerScenario {
    fn draw(dice: &Dice) -> ProducerScenario {
        let mut config = ProducerConfig::new("n1:9092");
        let rate = |high: u64| if dice.in_thousand(500) { dice.below(high) } else { 0 };
        let has_sequence_errors = dice.in_thousand(300);
        let faults = FaultRates {
            retriable_error: rate(200),
            fatal_error: rate(50),
            lost_acknowledgement: rate(100),
            sequence_error: if has_sequence_errors { dice.below(150) } else { 0 },
            connection_loss: rate(100),
            delay: rate(300),
            hang: rate(20),
            connect_failure: rate(200),
            throttle: rate(50),
            serves_closed_connections: dice.in_thousand(300),
        };
        config.client.request_timeout = dice.millis(100, 3000);
        config.client.connect_timeout = dice.millis(50, 2000);
        config.client.retry_backoff = dice.millis(0, 100);
        config.client.retry_backoff_max = dice.millis(100, 1000);
        config.client.metadata_max_age = dice.millis(100, 10_000);
        config.client.retries = dice.pick(&[i32::MAX as u32, i32::MAX as u32, 3]);
        config.in_flight_max = dice.between(1, 5) as usize;
        config.batch_size = dice.between(80, 500) as usize;
        config.linger = dice.millis(0, 20);
        config.request_size_max = dice.between(600, 2000) as usize;
        config.buffer_memory = dice.pick(&[32 << 20, 4000]);
        let least = config.linger + config.client.request_timeout;
        config.delivery_timeout = match dice.below(3) {
            0 => least,
            1 => least + dice.millis(0, 3000),
            _ => Duration::from_mins(2),
        };
        if dice.in_thousand(150) {
            config.idempotence = false;
            config.acks = dice.pick(&[Acks::All, Acks::Leader, Acks::None]);
        }
        ProducerScenario {
            config,
            faults,
            has_sequence_errors,
            records: dice.between(10, 120) as usize,
            partitions: dice.between(1, 4) as usize,
            nodes: dice.between(1, 3) as i32,
            pace: dice.millis(20, 1500),
        }
    }
}

impl ProducerScenario {
    /// Whether a record may expire although the cluster has recovered.
    fn may_fail(&self) -> bool {
        self.config.delivery_timeout < RECOVERY || self.config.client.retries < u32::from(u16::MAX)
    }
}

/// Runs the simulation for one seed and returns the violations found.
pub fn simulate_seed(seed: u64) -> Vec<String> {
    in_virtual_time(simulate(Dice::new(seed)))
}

async fn simulate(dice: Dice) -> Vec<String> {
    let scenario = ProducerScenario::draw(&dice);
    let simulated =
        SimulatedCluster::new(dice.clone(), scenario.nodes, scenario.partitions, scenario.faults);
    let simulated = Arc::new(simulated);
    let producer =
        Producer::over(connect(&simulated, &scenario.config.client), scenario.config.clone());
    let faults_task = {
        let kind = if scenario.has_sequence_errors {
            Damage::ForgottenProducers
        } else {
            Damage::UncleanElections
        };
        let simulated = Arc::clone(&simulated);
        let pace = scenario.pace;
        tokio::spawn(async move { simulated.inject_faults(pace, kind).await })
    };
    let mut run =
        ProducerRun { scenario, producer, dice, watchers: JoinSet::new(), sent: HashMap::new() };
    let mut findings = run.send_all().await;
    faults_task.abort();
    let _ = faults_task.await;
    simulated.recover();
    findings.extend(run.send_after_recovery().await);
    let closed = timeout(Duration::from_mins(10), run.producer.close(Duration::from_mins(5))).await;
    match closed {
        Ok(Ok(())) => {}
        Ok(Err(error)) => findings.push(format!("close: {error}")),
        Err(_) => findings.push("close does not end".to_owned()),
    }
    let mut results = Vec::new();
    while let Some(one) = run.watchers.join_next().await {
        results.push(one.expect("watchers do not panic"));
    }
    findings.extend(check(&simulated, &run.scenario, &results));
    findings.append(&mut simulated.state.lock().findings);
    findings
}

struct ProducerRun {
    scenario: ProducerScenario,
    producer: Producer,
    dice: Dice,
    watchers: JoinSet<SendResult>,
    /// Number of records sent so far, by partition.
    sent: HashMap<usize, usize>,
}

impl ProducerRun {
    async fn send_all(&mut self) -> Vec<String> {
        for _ in 0..self.scenario.records {
            let partition = self.dice.below(self.scenario.partitions as u64) as usize;
            self.send(partition).await;
            if self.dice.in_thousand(300) {
                pass(self.dice.millis(0, 60)).await;
            }
            if self.dice.in_thousand(10) {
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
        let limit = self.scenario.config.delivery_timeout + LATE;
        self.watchers.spawn(async move {
            tokio::pin!(delivery);
            let settled = timeout(limit, &mut delivery).await;
            let (is_in_time, outcome) = match settled {
                Ok(outcome) => (true, outcome),
                Err(_) => (false, Err(Error::Closed)),
            };
            SendResult { partition, number, outcome, is_in_time }
        });
    }

    /// Sends a record to each partition after the recovery.
    async fn send_after_recovery(&mut self) -> Vec<String> {
        let mut findings = Vec::new();
        let begun = Instant::now();
        for partition in 0..self.scenario.partitions {
            let send = async |number: usize| {
                let mut record = ProducerRecord::new(TOPIC, format!("{partition}-{number}"));
                record.partition = Some(partition as i32);
                match self.producer.send(record).await {
                    Ok(delivery) => timeout(RECOVERY, delivery).await,
                    Err(error) => Ok(Err(error)),
                }
            };
            let mut sent = send(usize::MAX - 1).await;
            // A record that joins a batch from before the recovery expires with it.
            if let Ok(Err(Error::Expired { .. })) = sent {
                sent = send(usize::MAX).await;
            }
            let took = begun.elapsed();
            match sent {
                Ok(Ok(_)) => {}
                Ok(Err(_)) if self.scenario.may_fail() => {}
                Ok(Err(error)) => {
                    findings.push(format!("partition {partition}: after recovery: {error}"))
                }
                Err(_) if self.scenario.config.delivery_timeout < RECOVERY => {}
                Err(_) => findings.push(format!("partition {partition}: silent for {took:?}")),
            }
        }
        findings
    }
}

fn check(
    simulated: &SimulatedCluster,
    scenario: &ProducerScenario,
    results: &[SendResult],
) -> Vec<String> {
    let mut findings = Vec::new();
    for SendResult { partition, number, is_in_time, .. } in results {
        if !is_in_time {
            findings.push(format!("{partition}-{number} was not settled in time"));
        }
    }
    // A batch may be appended long after it expired, because no epoch fences its sequence numbers.
    // The Kafka protocol prevents this only with transactions.
    if scenario.has_sequence_errors
        || scenario.faults.serves_closed_connections
        || !scenario.config.idempotence
    {
        return findings;
    }
    let state = simulated.state.lock();
    for (index, partition) in state.partitions.iter().enumerate() {
        let values: Vec<&String> = partition.log.iter().flat_map(|one| &one.values).collect();
        let numbers: Vec<usize> = values
            .iter()
            .map(|value| value.rsplit('-').next().and_then(|n| n.parse().ok()).expect("a number"))
            .collect();
        if let Some(at) = numbers.windows(2).position(|pair| pair[0] >= pair[1]) {
            let around = &values[at.saturating_sub(2)..(at + 3).min(values.len())];
            findings.push(format!("out of order or twice: {around:?}"));
        }
        for one in results.iter().filter(|one| one.partition == index) {
            let value = format!("{index}-{}", one.number);
            let Ok(metadata) = &one.outcome else { continue };
            if partition.lost.contains(&value) {
                continue;
            }
            let found = values.iter().position(|known| **known == value);
            match found {
                None => findings.push(format!("{value} was acknowledged and is missing")),
                Some(at) if metadata.offset >= 0 && metadata.offset != at as i64 => {
                    findings.push(format!("{value} is at {at}, not at {}", metadata.offset));
                }
                Some(_) => {}
            }
        }
    }
    findings
}
