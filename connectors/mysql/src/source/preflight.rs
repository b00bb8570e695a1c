//! Runs the checks with which a reader starts, without locking, copying or writing anything.

use ottla_connect_api::config::Properties;
use ottla_connect_api::{ConnectError, SourceOffsets};
use tokio::sync::mpsc;

use super::chunks::Signals;
use super::config::{SnapshotMode, SourceConfig};
use super::read_offset;
use super::reader::Reader;
use super::server::FIRST_POS;
use crate::binlog::Start;
use crate::client::Connection;

/// Returns the problems that would fail the task, each with the name of a related setting.
///
/// # Errors
/// The server cannot be reached, or a check fails for a temporary reason.
pub async fn run(
    properties: &Properties,
    connector: &'static str,
    offsets: &dyn SourceOffsets,
) -> Result<Vec<(String, String)>, ConnectError> {
    let mut properties = properties.clone();
    // The signal consumer could create its topic.
    properties.remove("signal.enabled.channels");
    let mut config = SourceConfig::new(&properties, connector)?;
    let offset = offsets.offset(&config.cdc.partition()).filter(|offset| !offset.is_null());
    let position = offset.as_ref().map(read_offset).transpose()?;
    config.cdc.keys.resume(offset.as_ref());
    let signals = Signals::start(&config.cdc, None)?;
    let mut reader = Reader::new(config, position, signals, mpsc::channel(1).0);
    let mut queries = reader.connect().await?;
    let outcomes = [
        ("database.hostname", reader.check_log(&mut queries).await),
        ("table.include.list", reader.check_current_tables(&mut queries).await),
    ];
    queries.close().await;
    let mut problems = Vec::new();
    for (setting, outcome) in outcomes {
        match outcome {
            Ok(()) => {}
            Err(error) if error.is_retriable() => return Err(error),
            Err(error) => problems.push((setting.to_owned(), error.message)),
        }
    }
    Ok(problems)
}

impl Reader {
    /// Checks that the server logs the changes, and that it sends its log from the offset onward.
    async fn check_log(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        self.check_server(queries).await?;
        let start = match self.config.snapshot_mode {
            SnapshotMode::InitialOnly => return Ok(()),
            SnapshotMode::Always | SnapshotMode::WhenNeeded => None,
            _ if self.position.is_snapshotting => None,
            _ => Some(self.start(queries).await?),
        };
        let oldest = Start::Position { file: String::new(), position: FIRST_POS };
        let mut stream = self.open_anonymously(start.unwrap_or(oldest)).await?;
        stream.next().await.map(drop).map_err(|error| self.interrupted(error))
    }

    async fn check_current_tables(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let mode = self.config.snapshot_mode;
        let takes_snapshot = mode == SnapshotMode::Always
            || (self.position.is_snapshotting && mode != SnapshotMode::Never);
        let (tables, statements) = match self.definitions(queries).await {
            // Streaming needs no privileges on the tables.
            Err(error) if !takes_snapshot && !error.is_retriable() => return Ok(()),
            definitions => definitions?,
        };
        self.apply_statements(statements);
        self.check_tables(queries, &tables, takes_snapshot).await
    }
}
