//! The clients of one cluster in a run with mirrors, where applications come and go with their topics.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use ottla_client::admin::ConfigResourceKind;
use ottla_client::{Cluster, TopicPartition, Uuid};
use ottla_wire::ErrorCode;
use ottla_wire::records::BatchOptions;
use tokio::time::Instant;

use super::actor::{API_TIMEOUT, Actor, Context, POLL_TIMEOUT};
use super::reader::{Reader, next_offsets};
use super::topics::{self, Topics};
use super::{ClientEnvironment, Workloads, admin, payload, probes, spawn_sessions};
use crate::history::{Event, GroupId, History, Value};
use crate::scenario::{AdminOperation, GroupProtocol, Scenario};
use crate::trace;

/// Offsets by partition index.
pub(crate) type Offsets = BTreeMap<i32, i64>;

/// The records that a `read_committed` consumer receives from one partition.
#[derive(Default)]
pub(crate) struct Contents {
    pub start: i64,
    pub records: BTreeMap<i64, Value>,
}

pub(crate) struct Site {
    pub scenario: Arc<Scenario>,
    environment: ClientEnvironment,
    /// Has no applications.
    pub operator: Workloads,
}

impl Workloads {
    /// Starts some of the scenario's workloads, with their own journal.
    fn journaled(
        scenario: &Arc<Scenario>,
        environment: &ClientEnvironment,
        history: &History,
        workloads: Range<usize>,
    ) -> Self {
        let context = Context::new(Arc::clone(scenario), environment.clone(), history.journaled());
        let context = Arc::new(context);
        let tasks = spawn_sessions(&Actor::new(&context, "setup"), workloads).into();
        Self { context, topics: Topics::default(), tasks, before_restore: Vec::new().into() }
    }

    /// Returns the events so far of workloads that a [`Site`] has started.
    pub(crate) fn journal(&self) -> Vec<Event> {
        self.context.history.journal()
    }
}

impl Site {
    pub fn new(scenario: Arc<Scenario>, environment: ClientEnvironment, history: &History) -> Self {
        let operator = Workloads::journaled(&scenario, &environment, history, 0..0);
        Self { scenario, environment, operator }
    }

    pub fn start(&self, workloads: Range<usize>) -> Workloads {
        let history = &self.operator.context.history;
        Workloads::journaled(&self.scenario, &self.environment, history, workloads)
    }

    pub fn connect(&self) -> Cluster {
        let actor = self.actor();
        actor.connect(&actor.client_config()).1
    }

    pub async fn create_topic(&self, topic: usize) -> Uuid {
        topics::create(&self.actor(), &self.scenario.topics[topic], None).await
    }

    pub async fn add_partition(&self, topic: usize) {
        self.operator.execute(AdminOperation::AddPartition { topic }).await;
    }

    pub async fn enable(&self, topic: &str, key: &str) -> Result<()> {
        admin::set_configs(&self.actor(), ConfigResourceKind::Topic, topic, &[(key, "true")]).await
    }

    /// Writes the first batch of a producer with this ID. Returns its offset, or the leader's error.
    pub async fn write_as(
        &self,
        partition: &TopicPartition,
        producer_id: i64,
    ) -> Result<Result<i64, ErrorCode>> {
        let actor = self.actor();
        let topic_id = topics::describe(&actor, &partition.topic).await?.topic_id;
        let leader = topics::describe_partition(&actor, partition).await?.leader;
        let leader = leader.context("the partition has no leader")?.id;
        let mut writer = probes::DirectWriter::new(&actor, leader);
        writer.options =
            BatchOptions { producer_id, producer_epoch: 0, base_sequence: 0, ..Default::default() };
        writer.write(topic_id, partition).await
    }

    /// Joins a group, and commits after the first record that it receives from each partition.
    /// Returns the offsets that it has committed.
    pub async fn consume_next(&self, group: GroupId, topic: &str) -> Result<Offsets> {
        let actor = self.actor();
        let mut reader = Reader::join(&actor, group, GroupProtocol::Classic, topic, true).await?;
        let result = async {
            let mut records = Vec::new();
            let deadline = Instant::now() + POLL_TIMEOUT * 2;
            while records.is_empty() && Instant::now() < deadline {
                records = reader.poll().await?;
            }
            records.reverse();
            let offsets = next_offsets(&records);
            if !offsets.is_empty() {
                reader.consumer.commit_existing(&offsets).await?;
            }
            Ok(offsets.iter().map(|(partition, next)| (partition.partition, next.offset)).collect())
        }
        .await;
        reader.consumer.close(POLL_TIMEOUT).await?;
        result
    }

    pub async fn committed(&self, group: GroupId) -> Result<Offsets> {
        let mut offsets = Offsets::new();
        let admin = self.actor().admin();
        for (partition, committed) in admin.list_group_offsets(&group.to_string(), None).await? {
            offsets.extend(committed?.map(|committed| (partition.partition, committed.offset)));
        }
        Ok(offsets)
    }

    /// Reads an idle topic to its end, from the offsets of `group` or else from its start.
    pub async fn scan(&self, topic: &str, group: Option<GroupId>) -> Result<Vec<Contents>> {
        let actor = self.actor();
        let (_, partitions) = topics::agreed_layout(&actor, topic).await?;
        let mut reader;
        if let Some(group) = group {
            reader = Reader::join(&actor, group, GroupProtocol::Classic, topic, true).await?;
        } else {
            reader = Reader::new(&actor, true);
            reader.consumer.assign(&partitions).await?;
        }
        let ends = reader.consumer.end_offsets(&partitions).await?;
        let mut contents: Vec<_> = partitions.iter().map(|_| Contents::default()).collect();
        let deadline = Instant::now() + API_TIMEOUT * 2;
        while let Some(partition) = reader.first_behind(&ends).await {
            ensure!(Instant::now() < deadline, "the consumer is stuck in {partition}");
            for record in reader.poll().await? {
                let found = contents.get_mut(record.partition as usize);
                let records = &mut found.context("a partition was added")?.records;
                records.insert(record.offset, payload::decode(&record)?);
            }
        }
        // Retention may have advanced the log start offsets during the scan.
        for (partition, start) in reader.consumer.beginning_offsets(&partitions).await? {
            contents[partition.partition as usize].start = start;
        }
        reader.consumer.close(POLL_TIMEOUT).await?;
        Ok(contents)
    }

    fn actor(&self) -> Actor {
        let mut actor = Actor::new(&self.operator.context, trace::now().as_millis().to_string());
        // A static member then replaces its predecessor instead of waiting for its session to expire.
        actor.name = "operator".to_owned();
        actor
    }
}
