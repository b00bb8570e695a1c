//! The command topic, which is the source of truth for all servers in a service.
//!
//! Each record holds a statement's text and the plan made by the server that accepted the
//! statement. Every server executes the statement from that plan, both immediately and after each
//! restart. Records from earlier releases have no plan. The first server of this release plans
//! those statements again and appends a record with each plan: a [`Command`] whose `target_offset` field
//! is the offset of the original command.
//!
//! Servers write concurrently, using optimistic concurrency control. A plan is valid only for the
//! catalog that it was made against, so each record states how far its server had read the topic.
//! If another command was accepted in between, the record is void, and its server plans the
//! statement again. Whether a record is void depends only on the records before it, so all servers
//! agree without a lock or a leader.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{
    AlterConfigOp, ConfigAlteration, ConfigResource, ConfigResourceKind, IsolationLevel, NewTopic,
};
use ottla_client::{
    Admin, ApiError, Consumer, ConsumerRecord, Error, ErrorCode, Producer, ProducerConfig,
    ProducerRecord, TopicPartition,
};
use ottla_sql::engine::{StatementPlan, TopicSize};
use ottla_sql::json::Json;
use ottla_state_topic::{Replication, StateTopic};

use crate::config::SqlConfig;
use crate::json::{map, number, object, text};

/// Timeout for writing a command, and for reading it back.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Topic configuration, which retains all records forever.
const CONFIGS: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];

/// The ID for `ALTER SYSTEM` commands, which change a setting on all servers.
pub(crate) const ALTER_SYSTEM: &str = "cluster/ksql/alter";

/// A statement that changes the service's state.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Command {
    /// Command ID, such as `stream/CLICKS/create`.
    pub id: String,
    /// Statement text, including the semicolon.
    pub statement: String,
    /// Session settings.
    pub properties: BTreeMap<String, String>,
    /// Sizes of the statement's topics when the command was written. Replay must give the same
    /// result even if the topics have been deleted.
    pub topics: BTreeMap<String, TopicSize>,
    /// The statement's plan, or `None` for a command from an earlier release.
    pub planned: Option<CommandPlan>,
    /// The statement's sender, if ACLs restricted it.
    pub principal: Option<String>,
}

/// The planning result from the server that accepted a statement.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct CommandPlan {
    /// The plan, or why this release cannot read it.
    pub plan: Result<StatementPlan, String>,
    /// Offset after the last command that the server had read.
    pub read_offset: i64,
    /// Offset of the earlier command that the plan belongs to, or `None` if it belongs to this
    /// command.
    pub target_offset: Option<i64>,
}

impl Command {
    fn encode(&self) -> (String, String) {
        let topic = |(name, size): (&String, &TopicSize)| {
            let size = Json::Array(vec![number(size.partitions), number(size.replicas)]);
            (name.clone(), size)
        };
        let mut value = object([
            ("statement", text(&self.statement)),
            ("streamsProperties", map(&self.properties)),
            ("originalProperties", Json::Object(Vec::new())),
            ("topics", Json::Object(self.topics.iter().map(topic).collect())),
        ]);
        if let (Json::Object(members), Some(planned)) = (&mut value, &self.planned) {
            members.push(("after".to_owned(), number(planned.read_offset)));
            members
                .extend(planned.target_offset.map(|offset| ("decides".to_owned(), number(offset))));
            members.extend(planned.plan.iter().map(|plan| ("plan".to_owned(), plan.to_json())));
        }
        if let (Json::Object(members), Some(principal)) = (&mut value, &self.principal) {
            members.push(("principal".to_owned(), text(principal)));
        }
        (text(&self.id).to_string(), value.to_string())
    }

    /// Decodes a record. A command from a later release is accepted even if its plan is unreadable,
    /// because its position in the sequence is known.
    pub fn decode(record: &ConsumerRecord) -> Result<Self, String> {
        let read =
            |content: Option<&str>| Json::parse_exact(content.ok_or("it is not a UTF-8 string")?);
        let key = read(record.key_str())?;
        let value = read(record.value_str())?;
        let planned = value.get("after").and_then(Json::as_i64).map(|read_offset| CommandPlan {
            plan: value
                .get("plan")
                .ok_or("the plan is missing".to_owned())
                .and_then(StatementPlan::from_json),
            read_offset,
            target_offset: value.get("decides").and_then(Json::as_i64),
        });
        let statement = value.get("statement").and_then(Json::as_str);
        let unknown = planned.as_ref().map(|_| "");
        let statement = statement.or(unknown).ok_or("it has no statement")?;
        let texts = |(key, value): &(String, Json)| {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            (key.clone(), value)
        };
        let size = |(name, size): &(String, Json)| {
            let [partitions, replicas] = size.elements() else { return None };
            let size = TopicSize {
                partitions: i32::try_from(partitions.as_i64()?).ok()?,
                replicas: i16::try_from(replicas.as_i64()?).ok()?,
            };
            Some((name.clone(), size))
        };
        let members = |name: &str| value.get(name).map_or(&[][..], Json::members).iter();
        Ok(Self {
            id: key.as_str().unwrap_or_default().to_owned(),
            statement: statement.to_owned(),
            properties: members("streamsProperties").map(texts).collect(),
            topics: members("topics").filter_map(size).collect(),
            planned,
            principal: value.get("principal").and_then(Json::as_str).map(str::to_owned),
        })
    }
}

/// Appends to the command topic and looks up its end offset.
pub(crate) struct CommandLog {
    topic: StateTopic,
    producer: Producer,
}

impl CommandLog {
    /// Creates the topic if it does not exist. The returned consumer reads the topic from the
    /// beginning.
    pub async fn open(config: &SqlConfig, admin: &Admin) -> Result<(Self, Consumer), Error> {
        let topic = config.command_topic();
        create(admin, &topic).await?;
        let client = config.client.clone();
        let topic = StateTopic::find(admin, &topic, client, IsolationLevel::ReadCommitted).await?;
        let producer = Producer::with_cluster(
            admin.cluster().clone(),
            ProducerConfig {
                client: config.client.clone(),
                linger: Duration::ZERO,
                max_block: WRITE_TIMEOUT,
                delivery_timeout: WRITE_TIMEOUT,
                create_topics: false,
                ..ProducerConfig::new("")
            },
        );
        let consumer = topic.reader().await?;
        Ok((Self { topic, producer }, consumer))
    }

    /// Creates a consumer that reads the topic from the beginning.
    pub async fn reader(&self) -> Result<Consumer, Error> {
        self.topic.reader().await
    }

    /// Writes a command and returns its offset.
    ///
    /// # Errors
    /// Fails if the write is rejected, or if the topic was deleted or truncated below the servers'
    /// read position. The servers would then never read the command.
    pub async fn append(&self, command: &Command) -> Result<i64, Error> {
        let read_offset = command.planned.as_ref().map_or(0, |planned| planned.read_offset);
        let (key, value) = command.encode();
        let record = ProducerRecord::new(self.topic.name.clone(), value.clone())
            .with_key(key.clone())
            .with_partition(self.partition().partition);
        let write = Box::pin(async move { self.producer.send(record).await?.await });
        match self.topic.with_verification(write).await?.offset {
            // The response for a duplicate batch has no offset.
            -1 => self.find(&key, &value, read_offset).await,
            offset if offset < read_offset => {
                let message = "the command topic was truncated; hint: restart the SQL server";
                let code = ErrorCode::OffsetOutOfRange;
                Err(ApiError { code, message: Some(message.to_owned()) }.into())
            }
            offset => Ok(offset),
        }
    }

    /// Returns the offset of the first record with this key and value at or after `from`.
    async fn find(&self, key: &str, value: &str, from: i64) -> Result<i64, Error> {
        let end = self.end_offset().await?;
        let mut reader = self.reader().await?;
        reader.seek(self.partition(), from)?;
        while reader.position(self.partition()).await? < end {
            let records = reader.poll(WRITE_TIMEOUT).await?;
            if records.is_empty() {
                break;
            }
            let found = records
                .iter()
                .find(|record| record.key_str() == Some(key) && record.value_str() == Some(value));
            if let Some(found) = found {
                return Ok(found.offset);
            }
        }
        Err(ErrorCode::OffsetNotAvailable.into())
    }

    /// Checks that a reader still reads the topic that this server started with.
    pub fn check_reader(&self, reader: &Consumer) -> Result<(), Error> {
        self.topic.check_reader(reader)
    }

    /// Returns the offset after the last command.
    pub async fn end_offset(&self) -> Result<i64, Error> {
        let ends = self.topic.end_offsets(IsolationLevel::ReadCommitted).await?;
        Ok(ends.get(&self.partition().partition).copied().unwrap_or_default())
    }

    pub fn partition(&self) -> &TopicPartition {
        &self.topic.partitions[0]
    }
}

async fn create(admin: &Admin, topic: &str) -> Result<(), Error> {
    let new = NewTopic {
        name: topic.to_owned(),
        partitions: Some(1),
        configs: CONFIGS.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        ..NewTopic::default()
    };
    if !ottla_state_topic::create_synced(admin, new, Replication::Default).await? {
        // This is not fatal: the server works as long as the topic retains its records.
        if let Err(error) = ensure_unlimited_retention(admin, topic).await {
            tracing::warn!(%error, topic, "cannot verify the retention settings of the command topic");
        }
    }
    Ok(())
}

/// Corrects the configuration of a command topic that was created elsewhere, for example by
/// mirroring the cluster. With the default retention, streams and queries would be lost after a
/// week.
async fn ensure_unlimited_retention(admin: &Admin, topic: &str) -> Result<(), Error> {
    let configs = ottla_state_topic::configs(admin, topic, &CONFIGS.map(|(key, _)| key)).await?;
    let is_invalid =
        |(key, expected): &(&str, &str)| configs.get(*key).is_none_or(|value| value != expected);
    let invalid = CONFIGS.into_iter().filter(is_invalid);
    let changes: Vec<_> = invalid
        .map(|(key, expected)| (key.to_owned(), AlterConfigOp::Set(expected.to_owned())))
        .collect();
    if changes.is_empty() {
        return Ok(());
    }
    let keys: Vec<_> = changes.iter().map(|(key, _)| key.clone()).collect();
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
    let altered = admin.alter_configs(&[ConfigAlteration { resource, changes }], false).await?;
    altered.into_iter().try_for_each(|(_, altered)| altered)?;
    tracing::warn!(
        topic,
        keys = keys.join(", "),
        "corrected the command topic's configuration so that it retains all records"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_client::{ConsumerRecord, TimestampType};

    use super::*;

    fn record(key: &str, value: &str) -> ConsumerRecord {
        ConsumerRecord {
            topic: "t".into(),
            partition: 0,
            offset: 0,
            timestamp: 0,
            timestamp_type: TimestampType::CreateTime,
            leader_epoch: None,
            key: Some(key.to_owned().into()),
            value: Some(value.to_owned().into()),
            headers: Vec::new(),
        }
    }

    fn command() -> Command {
        Command {
            id: "stream/A/create".to_owned(),
            statement: "CREATE STREAM a (b INT) WITH (KAFKA_TOPIC='ä');".to_owned(),
            properties: [("auto.offset.reset".to_owned(), "earliest".to_owned())].into(),
            topics: [("ä".to_owned(), TopicSize { partitions: 3, replicas: 1 })].into(),
            planned: None,
            principal: None,
        }
    }

    #[test]
    fn commands_round_trip() {
        let plan = StatementPlan::default();
        for planned in [
            None,
            Some(CommandPlan { plan: Ok(plan.clone()), read_offset: 7, target_offset: None }),
            Some(CommandPlan { plan: Ok(plan), read_offset: 8, target_offset: Some(0) }),
        ] {
            let principal = planned.as_ref().map(|_| "User:alice".to_owned());
            let command = Command { planned, principal, ..command() };
            let (key, value) = command.encode();
            assert_eq!(Command::decode(&record(&key, &value)).as_ref(), Ok(&command));
        }
        assert!(Command::decode(&record("\"a\"", "{}")).is_err());
    }

    #[test]
    fn commands_from_later_releases_keep_their_position() {
        for value in [r#"{"statement":"A;","after":1,"plan":{"version":99}}"#, r#"{"after":1}"#] {
            let command = Command::decode(&record("\"a\"", value)).expect("a command");
            let planned = command.planned.expect("planning metadata");
            assert!(planned.read_offset == 1 && planned.plan.is_err());
        }
    }

    #[test]
    fn commands_without_a_plan_are_read() {
        // A record from a release that did not store plans.
        let value = concat!(
            r#"{"statement":"CREATE STREAM a (b INT) WITH (KAFKA_TOPIC='ä');","#,
            r#""streamsProperties":{"auto.offset.reset":"earliest"},"originalProperties":{},"topics":{"ä":[3,1]}}"#,
        );
        assert_eq!(Command::decode(&record("\"stream/A/create\"", value)), Ok(command()));
        assert_eq!(command().encode().1, value);
    }
}
