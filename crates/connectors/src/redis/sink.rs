//! The connector, and its task: a batch is one pipeline, and counts as written when all its replies are read.

use std::time::Duration;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SinkConnector, SinkPartition, SinkTask,
};
use ottla_tls::ClientTls;

use super::commands::commands;
use super::config::{SinkConfig, definition};
use super::connection::Connection;
use super::protocol::{Cause, Commands, Reply, cause};
use super::server::URI;
use crate::cdc::marks::{Marks, PLACEHOLDER};
use crate::outbound::Backoff;

/// Pause after the first failure.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// Records that were not written, by their index in the batch.
type Refused = Vec<(usize, ConnectError)>;

/// Redis's `RedisSinkConnector`.
pub struct RedisSink;

impl Connector for RedisSink {
    fn class(&self) -> &'static str {
        "com.redis.kafka.connect.RedisSinkConnector"
    }

    fn task_class(&self) -> &'static str {
        "com.redis.kafka.connect.sink.RedisSinkTask"
    }

    fn version(&self) -> &'static str {
        crate::VERSION
    }

    fn config(&self) -> ConfigDef {
        definition()
    }

    /// The URI may hold a password, and answers about a configuration show the values of listed keys.
    fn has_key(&self, name: &str) -> bool {
        name == URI
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        SinkConfig::new(config, &definition().parse(config)?)?;
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for RedisSink {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let settings = definition().parse(properties)?;
            let config = SinkConfig::new(properties, &settings)?;
            let task = RedisTask {
                tls: config.server.tls(&settings)?,
                config,
                marks: Marks::new(PLACEHOLDER),
                connection: None,
                backoff: Backoff::new(FIRST_PAUSE, None),
                refused: Vec::new(),
                awaits_replicas: false,
            };
            Ok(Box::new(task) as Box<dyn SinkTask>)
        })
    }
}

struct RedisTask {
    config: SinkConfig,
    tls: Option<ClientTls>,
    marks: Marks,
    connection: Option<Connection>,
    backoff: Backoff,
    refused: Refused,
    /// True while the batch is written over this connection, and only replicas are missing. Writing it at each attempt
    /// would fill streams and lists with copies.
    awaits_replicas: bool,
}

impl SinkTask for RedisTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.backoff.ready().await?;
            self.write(records).await.map_err(|error| self.backoff.failed(error))?;
            self.backoff.succeeded();
            Ok(())
        })
    }

    fn refused_records(&mut self) -> Refused {
        std::mem::take(&mut self.refused)
    }

    fn assigned<'a>(
        &'a mut self,
        _: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        // Without the records of these partitions the next batch is another one.
        self.awaits_replicas &= taken.is_empty();
        Box::pin(std::future::ready(Ok(())))
    }
}

impl RedisTask {
    async fn write(&mut self, records: &[ConnectRecord]) -> Result<(), ConnectError> {
        let (config, marks) = (&self.config, &self.marks);
        let is_written = std::mem::take(&mut self.awaits_replicas);
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let patience = config.timeout.saturating_add(config.replicas_timeout);
                Connection::open(&config.server, self.tls.as_ref(), patience).await?
            }
        };
        if !is_written {
            self.refused = write_batch(&mut connection, config, marks, records).await?;
        }
        let replicas = count_replicas(&mut connection, config).await?;
        self.connection = Some(connection);
        if replicas < config.replicas {
            self.awaits_replicas = true;
            return Err(ConnectError::retriable(format!(
                "{replicas} replicas of Redis at {} have the records, and redis.wait.replicas is {}",
                config.server.address, config.replicas
            )));
        }
        Ok(())
    }
}

async fn write_batch(
    connection: &mut Connection,
    config: &SinkConfig,
    marks: &Marks,
    records: &[ConnectRecord],
) -> Result<Refused, ConnectError> {
    let (mut batch, mut refused) = (Vec::new(), Vec::new());
    for (index, record) in records.iter().enumerate() {
        match commands(config, marks, record) {
            Ok(commands) => batch.push((index, commands)),
            Err(error) => refused.push((index, error)),
        }
    }
    if config.is_transactional {
        refused.extend(write_transaction(connection, batch).await?);
    } else {
        let mut pipeline = Commands::default();
        batch.iter().for_each(|(_, commands)| pipeline.append(commands));
        connection.send(&pipeline).await?;
        refused.extend(read_replies(connection, &batch).await?);
    }
    refused.sort_by_key(|(index, _)| *index);
    Ok(refused)
}

/// Writes between MULTI and EXEC. A command that the server refuses before EXEC discards all, which are then sent again
/// without it; one that fails during EXEC fails alone.
async fn write_transaction(
    connection: &mut Connection,
    mut batch: Vec<(usize, Commands)>,
) -> Result<Refused, ConnectError> {
    let mut refused = Vec::new();
    loop {
        let mut pipeline = Commands::default();
        pipeline.push("MULTI", &[]);
        batch.iter().for_each(|(_, commands)| pipeline.append(commands));
        pipeline.push("EXEC", &[]);
        connection.send(&pipeline).await?;
        connection.success().await?;
        let unqueued = read_replies(connection, &batch).await?;
        match (connection.receive().await?, unqueued.is_empty()) {
            (Reply::Array, true) => {
                refused.extend(read_replies(connection, &batch).await?);
                return Ok(refused);
            }
            (Reply::Error(error), true) => return Err(connection.failure(&error)),
            (Reply::Error(_), false) => {
                batch.retain(|(index, _)| {
                    unqueued.binary_search_by_key(index, |one| one.0).is_err()
                });
                refused.extend(unqueued);
            }
            _ => return Err(connection.malformed()),
        }
    }
}

/// Reads the replies to the commands of records. An error that is not a record's own ends the attempt.
async fn read_replies(
    connection: &mut Connection,
    batch: &[(usize, Commands)],
) -> Result<Refused, ConnectError> {
    let mut refused = Vec::new();
    for (index, commands) in batch {
        let mut refusal = None;
        for _ in 0..commands.count {
            match connection.receive().await? {
                Reply::Error(error) if cause(&error) == Cause::Command => {
                    refusal = refusal.or(Some(error))
                }
                Reply::Error(error) => return Err(connection.failure(&error)),
                Reply::Array => return Err(connection.malformed()),
                Reply::Success | Reply::Integer(_) => {}
            }
        }
        let refusal = refusal.map(|error| format!("Redis refused the record: {error}"));
        refused.extend(refusal.map(|message| (*index, ConnectError::data(message))));
    }
    Ok(refused)
}

/// Waits for the replicas that the settings ask for, and counts those with all writes of this connection.
async fn count_replicas(
    connection: &mut Connection,
    config: &SinkConfig,
) -> Result<i64, ConnectError> {
    if config.replicas == 0 {
        return Ok(0);
    }
    let (wanted, ms) =
        (config.replicas.to_string(), config.replicas_timeout.as_millis().to_string());
    let mut wait = Commands::default();
    wait.push("WAIT", &[wanted.as_bytes(), ms.as_bytes()]);
    connection.send(&wait).await?;
    match connection.success().await? {
        Reply::Integer(count) => Ok(count),
        _ => Err(connection.malformed()),
    }
}
