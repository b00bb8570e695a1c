//! Simulates the members of a consumer group and checks what they read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::OffsetAndMetadata;
use ottla_client::consumer::{
    Assignor, Consumer, ConsumerConfig, ConsumerRecord, GroupProtocol, OffsetReset,
    RebalanceListener,
};
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::cluster::{
    DataLoss, FaultRates, SimRng, SimulatedCluster, TOPIC, advance_time, in_virtual_time,
};
use crate::deliveries::Deliveries;
use crate::network::connect;
use crate::partition::Partition;

/// Virtual time allowed for the group to read everything after the last fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Clone)]
struct ConsumerScenario {
    config: ConsumerConfig,
    faults: FaultRates,
    members: usize,
    partitions: usize,
    nodes: i32,
    fault_interval: Duration,
    duration: Duration,
    /// The consumer assigns all partitions manually, without a group.
    assigns_manually: bool,
}

impl ConsumerScenario {
    fn random(rng: &SimRng) -> ConsumerScenario {
        let assigns_manually = rng.chance_per_mille(200);
        let mut config = ConsumerConfig::new("n1:9092", (!assigns_manually).then_some("g"));
        let faults = FaultRates::for_consumers(rng);
        config.client.request_timeout = rng.millis(300, 3000);
        config.client.connect_timeout = rng.millis(50, 2000);
        config.client.retry_backoff = rng.millis(1, 100);
        config.client.retry_backoff_max = rng.millis(100, 1000);
        config.client.metadata_max_age = rng.millis(100, 10_000);
        config.client.api_timeout = rng.millis(2000, 20_000);
        config.client.rack = if rng.chance_per_mille(500) { "r".to_owned() } else { String::new() };
        config.offset_reset = OffsetReset::Earliest;
        config.session_timeout = Duration::from_millis(2000);
        config.heartbeat_interval = rng.millis(50, 500);
        config.poll_interval_max = rng.millis(1500, 6000);
        config.poll_records_max = rng.between(1, 20) as usize;
        config.fetch_wait_max = rng.millis(0, 200);
        config.auto_commit = if assigns_manually || rng.chance_per_mille(400) {
            None
        } else {
            Some(rng.millis(10, 2000))
        };
        config.group_protocol = rng.pick(&[GroupProtocol::Classic, GroupProtocol::Consumer]);
        config.assignors = match rng.below(4) {
            0 => vec![Assignor::Range],
            1 => vec![Assignor::RoundRobin],
            2 => vec![Assignor::CooperativeSticky],
            _ => vec![Assignor::Sticky, Assignor::Range],
        };
        ConsumerScenario {
            config,
            faults,
            members: if assigns_manually { 1 } else { rng.between(1, 3) as usize },
            partitions: rng.between(1, 5) as usize,
            nodes: rng.between(1, 3) as i32,
            fault_interval: rng.millis(20, 1500),
            duration: rng.millis(2000, 15_000),
            assigns_manually,
        }
    }
}

/// Runs the simulation for one seed and returns the violations found.
pub fn simulate_seed(seed: u64) -> Vec<String> {
    in_virtual_time(simulate(SimRng::new(seed)))
}

async fn simulate(rng: SimRng) -> Vec<String> {
    let scenario = ConsumerScenario::random(&rng);
    let simulated = Arc::new(SimulatedCluster::new(
        rng.clone(),
        scenario.nodes,
        scenario.partitions,
        scenario.faults,
    ));
    simulated.state.lock().uses_consumer_protocol =
        scenario.config.group_protocol == GroupProtocol::Consumer;
    let faults_task = {
        let simulated = Arc::clone(&simulated);
        let fault_interval = scenario.fault_interval;
        let rng = rng.clone();
        tokio::spawn(async move {
            let fill = async {
                loop {
                    simulated.append_records();
                    advance_time(rng.millis(1, 200)).await;
                }
            };
            tokio::join!(simulated.inject_faults(fault_interval, DataLoss::Retention), fill)
        })
    };
    let end = Instant::now() + scenario.duration;
    let deliveries = Arc::default();
    let mut members = JoinSet::new();
    for number in 0..scenario.members {
        let member = MemberRun::new(&simulated, &deliveries, &scenario, &rng, number, end);
        members.spawn(member.run());
    }
    tokio::time::sleep_until(end).await;
    faults_task.abort();
    let _ = faults_task.await;
    simulated.recover();
    let mut violations = Vec::new();
    match timeout(RECOVERY_TIMEOUT + Duration::from_mins(5), async {
        let mut found = Vec::new();
        while let Some(one) = members.join_next().await {
            found.extend(one.expect("members do not panic"));
        }
        found
    })
    .await
    {
        Ok(found) => violations.extend(found),
        Err(_) => violations.push("a member does not stop".to_owned()),
    }
    let mut state = simulated.state.lock();
    violations.append(&mut state.violations);
    let checked = deliveries.check(&state.partitions, |_| false);
    violations.extend(checked.err().map(|violation| violation.to_string()));
    violations
}

/// The partitions that a member owns, each with the next expected offset.
#[derive(Default)]
struct Ownership {
    next: BTreeMap<i32, Option<i64>>,
    violations: Vec<String>,
}

struct OwnershipListener(Arc<Mutex<Ownership>>);

impl RebalanceListener for OwnershipListener {
    fn assigned(&mut self, partitions: &[TopicPartition]) -> Vec<(TopicPartition, i64)> {
        let mut owned = self.0.lock();
        for one in partitions {
            if owned.next.insert(one.partition, None).is_some() {
                owned.violations.push(format!("{one} assigned twice"));
            }
        }
        Vec::new()
    }

    fn revoked(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Vec<(TopicPartition, OffsetAndMetadata)> {
        self.lost(partitions);
        Vec::new()
    }

    fn lost(&mut self, partitions: &[TopicPartition]) {
        let mut owned = self.0.lock();
        for one in partitions {
            if owned.next.remove(&one.partition).is_none() {
                owned.violations.push(format!("{one} revoked though not owned"));
            }
        }
    }
}

struct MemberRun {
    simulated: Arc<SimulatedCluster>,
    deliveries: Arc<Deliveries>,
    scenario: ConsumerScenario,
    rng: SimRng,
    number: usize,
    end: Instant,
    owned: Arc<Mutex<Ownership>>,
}

impl MemberRun {
    fn new(
        simulated: &Arc<SimulatedCluster>,
        deliveries: &Arc<Deliveries>,
        scenario: &ConsumerScenario,
        rng: &SimRng,
        number: usize,
        end: Instant,
    ) -> MemberRun {
        let owned = Arc::default();
        let simulated = Arc::clone(simulated);
        let deliveries = Arc::clone(deliveries);
        let scenario = scenario.clone();
        let rng = rng.clone();
        MemberRun { simulated, deliveries, scenario, rng, number, end, owned }
    }

    async fn start(&self) -> Consumer {
        let cluster = connect(&self.simulated, &self.scenario.config.client);
        let mut consumer = Consumer::with_cluster(cluster, self.scenario.config.clone());
        if self.scenario.assigns_manually {
            let all: Vec<_> = self.partitions();
            consumer.assign(&all).await.expect("nothing is subscribed to");
            self.owned.lock().next = all.iter().map(|one| (one.partition, None)).collect();
        } else {
            consumer.subscribe([TOPIC]).await.expect("a topic");
            consumer
                .set_rebalance_listener(OwnershipListener(Arc::clone(&self.owned)))
                .expect("a subscription");
        }
        consumer
    }

    fn partitions(&self) -> Vec<TopicPartition> {
        (0..self.scenario.partitions as i32).map(|one| TopicPartition::new(TOPIC, one)).collect()
    }

    async fn run(self) -> Vec<String> {
        let mut consumer = self.start().await;
        while !self.is_over() {
            self.step(&mut consumer).await;
            if !self.scenario.assigns_manually
                && Instant::now() < self.end
                && self.rng.chance_per_mille(10)
            {
                let _ = consumer.close(Duration::from_secs(5)).await;
                self.owned.lock().next.clear();
                consumer = self.start().await;
            }
        }
        let paused = consumer.paused();
        let _ = consumer.resume(&paused);
        let _ = consumer.close(Duration::from_mins(1)).await;
        std::mem::take(&mut self.owned.lock().violations)
    }

    /// Returns whether all records have been read or the deadline has passed.
    fn is_over(&self) -> bool {
        let now = Instant::now();
        let state = self.simulated.state.lock();
        let is_read = !state.partitions.iter().any(Partition::is_unread);
        now > self.end && (is_read || now > self.end + RECOVERY_TIMEOUT)
    }

    async fn step(&self, consumer: &mut Consumer) {
        let is_recovered = Instant::now() >= self.end;
        match consumer.poll(self.rng.millis(0, 300)).await {
            Ok(records) => self.check(consumer, &records),
            Err(error) => {
                let violation = format!("member {}: poll: {error}", self.number);
                self.owned.lock().violations.push(violation);
            }
        }
        let owned: Vec<TopicPartition> = consumer.assignment();
        if is_recovered {
            let paused = consumer.paused();
            let _ = consumer.resume(&paused);
            return;
        }
        match self.rng.below(40) {
            0..=2 if !owned.is_empty() => {
                let one = &owned[self.rng.below(owned.len() as u64) as usize];
                let _ = consumer.pause(std::slice::from_ref(one));
            }
            3..=6 => {
                let paused = consumer.paused();
                let _ = consumer.resume(&paused);
            }
            // After a failed commit the records are committed later or read again.
            7..=9 if !self.scenario.assigns_manually => drop(consumer.commit().await),
            10 => advance_time(self.rng.millis(0, 3000)).await,
            11 if !self.scenario.assigns_manually => drop(consumer.enforce_rebalance()),
            12 if !owned.is_empty() => self.seek(consumer, &owned),
            _ => advance_time(self.rng.millis(0, 50)).await,
        }
    }

    /// Seeks to an offset that was read before, so that no record is skipped.
    fn seek(&self, consumer: &mut Consumer, owned: &[TopicPartition]) {
        let one = &owned[self.rng.below(owned.len() as u64) as usize];
        let read = self.simulated.state.lock().partitions[one.partition as usize].read;
        let to = self.rng.below(read as u64 + 1) as i64;
        consumer.seek(one, to).expect("it is assigned");
        self.owned.lock().next.insert(one.partition, Some(to));
    }

    /// Checks that the records are from partitions that the member may read, and records them.
    fn check(&self, consumer: &Consumer, records: &[ConsumerRecord]) {
        let paused = consumer.paused();
        let mut owned = self.owned.lock();
        let mut state = self.simulated.state.lock();
        for record in records {
            let index = record.partition;
            let offset = record.offset;
            let partition = &mut state.partitions[index as usize];
            let next = owned.next.insert(index, Some(offset + 1));
            let member = self.number;
            if next.is_none() {
                owned.violations.push(format!("member {member}: {index}-{offset} is not owned"));
            }
            if paused.iter().any(|one| one.partition == index) {
                owned.violations.push(format!("member {member}: {index}-{offset} is paused"));
            }
            // After an assignment, a member may start anywhere within what the group has read.
            let next = next.flatten().unwrap_or(offset.min(partition.read));
            // A member may skip only the records that retention has deleted by now.
            let position = next.max(offset.min(partition.log_start));
            self.deliveries.add(record, Some(position));
            if offset <= partition.read.max(partition.log_start) {
                partition.read = partition.read.max(offset + 1);
            }
        }
    }
}
