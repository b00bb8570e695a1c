//! Writes records to one server, as a pipeline or a transaction.

use ottla_connect_api::ConnectError;
use redis::{Pipeline, Value, cmd};

use crate::commands::Commands;
use crate::connection::Connection;
use crate::errors::{Cause, cause, error_of};

/// Records that were not written, by their index in the batch.
pub type Refused = Vec<(usize, ConnectError)>;

/// The commands of a record, with its index in the batch.
pub struct Write {
    pub index: usize,
    pub commands: Commands,
}

/// Writes records as one pipeline.
///
/// # Errors
/// The connection is lost, or the server replies with an error that is not caused by a record.
pub async fn write_pipeline(
    connection: &Connection,
    writes: &[Write],
) -> Result<Refused, ConnectError> {
    let mut pipeline = Pipeline::new();
    append(&mut pipeline, writes);
    refused_by(connection, writes, &connection.send(&pipeline).await?)
}

/// Writes records between `MULTI` and `EXEC`. A command that the server rejects before `EXEC` discards the transaction, which is
/// then sent again without it. A command that fails during `EXEC` does not affect the others.
///
/// # Errors
/// As [`write_pipeline`].
pub async fn write_transaction(
    connection: &Connection,
    mut writes: Vec<Write>,
) -> Result<Refused, ConnectError> {
    let mut refused = Vec::new();
    loop {
        let mut pipeline = Pipeline::new();
        pipeline.add_command(cmd("MULTI"));
        append(&mut pipeline, &writes);
        pipeline.add_command(cmd("EXEC"));
        let replies = connection.send(&pipeline).await?;
        let [begun, queued @ .., executed] = replies.as_slice() else {
            return Err(connection.malformed());
        };
        if let Some(error) = error_of(begun) {
            return Err(connection.server_error(&error));
        }
        let unqueued = refused_by(connection, &writes, queued)?;
        match (executed, error_of(executed)) {
            (Value::Array(results), _) if unqueued.is_empty() && results.len() == queued.len() => {
                refused.extend(refused_by(connection, &writes, results)?);
                return Ok(refused);
            }
            (_, Some(error)) if unqueued.is_empty() => return Err(connection.server_error(&error)),
            (_, Some(_)) => {
                writes.retain(|write| {
                    unqueued.binary_search_by_key(&write.index, |one| one.0).is_err()
                });
                refused.extend(unqueued);
            }
            (_, None) => return Err(connection.malformed()),
        }
    }
}

/// Returns why the server rejected a record, given the error replies to its commands.
///
/// # Errors
/// Fails if any of the errors was not caused by the record.
pub fn refusal(
    connection: &Connection,
    errors: &[String],
) -> Result<Option<ConnectError>, ConnectError> {
    if let Some(error) = errors.iter().find(|error| cause(error) != Cause::Command) {
        return Err(connection.server_error(error));
    }
    Ok(errors.first().map(|error| ConnectError::data(format!("Redis refused the record: {error}"))))
}

fn append(pipeline: &mut Pipeline, writes: &[Write]) {
    for command in writes.iter().flat_map(|write| &write.commands.list) {
        pipeline.add_command(command.clone());
    }
}

fn refused_by(
    connection: &Connection,
    writes: &[Write],
    replies: &[Value],
) -> Result<Refused, ConnectError> {
    let mut replies = replies.iter();
    let mut refused = Vec::new();
    for write in writes {
        let own = replies.by_ref().take(write.commands.list.len());
        let errors: Vec<String> = own.filter_map(error_of).collect();
        refused.extend(refusal(connection, &errors)?.map(|error| (write.index, error)));
    }
    Ok(refused)
}
