//! Writes records to one server, as a pipeline or a transaction.

use ottla_connect_api::ConnectError;
use redis::{Pipeline, Value, cmd};

use crate::commands::Commands;
use crate::connection::Connection;
use crate::errors::{Cause, cause, error_of};

/// Records that were not written, by their index in the batch.
pub type RejectedRecords = Vec<(usize, ConnectError)>;

/// A record's commands and its index in the batch.
pub struct Write {
    pub index: usize,
    pub commands: Commands,
}

/// Writes records in a single pipeline.
///
/// # Errors
/// The connection is lost, or the server replies with an error that is not caused by a record.
pub async fn write_pipeline(
    connection: &Connection,
    writes: &[Write],
) -> Result<RejectedRecords, ConnectError> {
    let mut pipeline = Pipeline::new();
    append(&mut pipeline, writes);
    rejected_records(connection, writes, &connection.send(&pipeline).await?)
}

/// Writes records between `MULTI` and `EXEC`. If the server rejects a command before `EXEC`, it
/// discards the transaction, which is then resent without that command. A command that fails during
/// `EXEC` does not affect the others.
///
/// # Errors
/// See [`write_pipeline`].
pub async fn write_transaction(
    connection: &Connection,
    mut writes: Vec<Write>,
) -> Result<RejectedRecords, ConnectError> {
    let mut rejected = Vec::new();
    loop {
        let mut pipeline = Pipeline::new();
        pipeline.add_command(cmd("MULTI"));
        append(&mut pipeline, &writes);
        pipeline.add_command(cmd("EXEC"));
        let replies = connection.send(&pipeline).await?;
        let [multi_reply, queued @ .., executed] = replies.as_slice() else {
            return Err(connection.malformed());
        };
        if let Some(error) = error_of(multi_reply) {
            return Err(connection.server_error(&error));
        }
        let unqueued = rejected_records(connection, &writes, queued)?;
        match (executed, error_of(executed)) {
            (Value::Array(results), _) if unqueued.is_empty() && results.len() == queued.len() => {
                rejected.extend(rejected_records(connection, &writes, results)?);
                return Ok(rejected);
            }
            (_, Some(error)) if unqueued.is_empty() => return Err(connection.server_error(&error)),
            (_, Some(_)) => {
                writes.retain(|write| {
                    unqueued.binary_search_by_key(&write.index, |item| item.0).is_err()
                });
                rejected.extend(unqueued);
            }
            (_, None) => return Err(connection.malformed()),
        }
    }
}

/// Returns why the server rejected a record, given the error replies to its commands.
///
/// # Errors
/// Fails if any of the errors was not caused by the record.
pub fn record_error(
    connection: &Connection,
    errors: &[String],
) -> Result<Option<ConnectError>, ConnectError> {
    if let Some(error) = errors.iter().find(|error| cause(error) != Cause::Command) {
        return Err(connection.server_error(error));
    }
    Ok(errors.first().map(|error| {
        let message = format!("Redis refused the record: {error}");
        // A quoted part can be the key.
        let unquoted = message.split(" '").next().unwrap_or_default();
        ConnectError::data(unquoted).with_sensitive_message(&message)
    }))
}

fn append(pipeline: &mut Pipeline, writes: &[Write]) {
    for command in writes.iter().flat_map(|write| &write.commands.list) {
        pipeline.add_command(command.clone());
    }
}

fn rejected_records(
    connection: &Connection,
    writes: &[Write],
    replies: &[Value],
) -> Result<RejectedRecords, ConnectError> {
    let mut replies = replies.iter();
    let mut rejected = Vec::new();
    for write in writes {
        let own = replies.by_ref().take(write.commands.list.len());
        let errors: Vec<String> = own.filter_map(error_of).collect();
        rejected.extend(record_error(connection, &errors)?.map(|error| (write.index, error)));
    }
    Ok(rejected)
}
