//! Detects a server that was restored from a disk copy.
//!
//! Such a server keeps its timeline and slot, and writes new WAL at LSNs that the connector has
//! already passed. Its slot is then behind the offset, but an ordinary crash has the same effect.
//! The difference lies in the WAL between the slot and the offset, which the slot retains. After a
//! crash, decoding that WAL again yields the transactions that the connector has read.
//!
//! Each offset therefore has a [`Witness`]: the commit LSN and time of the last transaction that
//! the stream delivered. If the slot has not passed the witness, the server must deliver it again.
//! In any case, the server must deliver nothing between the witness and the offset. A slot that has
//! reached the offset needs no check, because the copy was made after the offset was confirmed.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use ottla_connectors_common::hex::from_hex;

use super::catalog::{self, Slot, identifier, literal};
use super::config::SourceConfig;
use super::pgoutput::{self, Lsn, Message};
use super::position::Position;
use super::snapshot::NO_TIME_LIMITS;
use crate::connection::{Connection, Purpose};
use crate::error::{PgError, UNDEFINED_OBJECT};

const ACTION: &str = "cannot check whether the server was restored from a copy";

/// The last transaction that the stream delivered, which identifies the WAL up to an offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Witness {
    /// The publication and plugin options, which determine the delivered transactions.
    pub stream: Arc<str>,
    /// LSN of the commit record, or the start of a stream that has delivered no transaction.
    pub lsn: Lsn,
    /// The commit time, if there was a transaction.
    pub commit_us: Option<i64>,
}

impl Witness {
    /// Returns true if the WAL is the same. `last` is the commit LSN and time of the last
    /// transaction between the slot's position and the offset.
    fn agrees_with(&self, slot: Lsn, last: Option<(Lsn, i64)>) -> bool {
        let expected = self.commit_us.filter(|_| self.lsn >= slot).map(|time| (self.lsn, time));
        last.filter(|(lsn, _)| *lsn >= self.lsn) == expected
    }
}

/// Gives `position` a witness for the configured stream, which is about to start.
pub fn ensure_witness(position: &mut Position, slot: &Slot, config: &SourceConfig) {
    if witness(position, config).is_none() {
        let lsn = position.start().max(slot.confirmed);
        position.witness = Some(Witness { stream: stream(config).into(), lsn, commit_us: None });
    }
}

/// Returns true if the server's WAL up to `position` is not the WAL that the connector has read.
pub async fn is_restored(
    position: &Position,
    slot: &Slot,
    config: &SourceConfig,
) -> Result<bool, ConnectError> {
    let Some(witness) = witness(position, config) else { return Ok(false) };
    // An offset within a transaction lies before the transaction's commit record.
    let end = match witness.commit_us {
        Some(_) => position.start().max(Lsn(witness.lsn.0.saturating_add(1))),
        None => position.start(),
    };
    if !config.checks_position || slot.confirmed >= end {
        return Ok(false);
    }
    match last_commit_before(end, config).await {
        Ok(last) => Ok(!witness.agrees_with(slot.confirmed, last)),
        // Unlike the stream, the query needs temporary disk space and the right to call a function.
        Err(error) if matches!(error.code(), "53100" | "53400" | "42501") => {
            warnings::warn(ACTION, format!("{ACTION}: {error}"));
            Ok(false)
        }
        // The publication is newer than the slot's position. The stream reports it if that matters.
        Err(error) if error.code() == UNDEFINED_OBJECT => Ok(false),
        Err(error) => Err(error.into_connect(ACTION)),
    }
}

fn witness<'a>(position: &'a Position, config: &SourceConfig) -> Option<&'a Witness> {
    position.witness.as_ref().filter(|witness| *witness.stream == stream(config))
}

fn stream(config: &SourceConfig) -> String {
    let options = config.stream_options.iter().map(|(name, value)| format!(";{name}={value}"));
    std::iter::once(config.publication.clone()).chain(options).collect()
}

/// Returns the options for the `pgoutput` plugin. The stream and the check must use the same options.
pub async fn plugin_options(
    queries: &mut Connection,
    config: &SourceConfig,
) -> Result<Vec<(String, String)>, PgError> {
    let mut options = vec![
        ("proto_version".to_owned(), "1".to_owned()),
        ("publication_names".to_owned(), identifier(&config.publication)),
    ];
    if catalog::version(queries).await? >= 140_000 {
        options.push(("messages".to_owned(), "true".to_owned()));
    }
    options.extend_from_slice(&config.stream_options);
    Ok(options)
}

/// Decodes the WAL from the slot's position to `end`, without advancing the slot. Returns the commit
/// LSN and time of the last transaction.
async fn last_commit_before(
    end: Lsn,
    config: &SourceConfig,
) -> Result<Option<(Lsn, i64)>, PgError> {
    // A separate session has the stream's privileges, whatever `database.initial.statements` does.
    let mut connection = Connection::open(&config.server, Purpose::Queries).await?;
    let options = plugin_options(&mut connection, config).await?;
    let options: Vec<String> =
        options.iter().flat_map(|(name, value)| [literal(name), literal(value)]).collect();
    connection.query(&format!("BEGIN; {NO_TIME_LIMITS}")).await?;
    // A Begin message starts with its big-endian commit LSN, so the messages sort in commit order.
    let sql = format!(
        "SELECT encode(data, 'hex') FROM pg_logical_slot_peek_binary_changes({}, '{end}', NULL, {}) \
         WHERE get_byte(data, 0) = ascii('B') ORDER BY data DESC LIMIT 1; COMMIT",
        literal(&config.slot),
        options.join(", ")
    );
    let message = catalog::value(&mut connection, &sql).await?;
    connection.close().await;
    match from_hex(&message).and_then(|bytes| pgoutput::message(&bytes)) {
        Some(Message::Begin { commit, commit_us, .. }) => Ok(Some((commit, commit_us))),
        _ if message.is_empty() => Ok(None),
        _ => Err(PgError::protocol("cannot decode the start of a transaction")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_different_last_transaction_indicates_a_restore() {
        for (commit_us, slot, last, agrees) in [
            (Some(7), 10, Some((20, 7)), true),
            (Some(7), 20, Some((20, 7)), true),
            // The offset has advanced while the captured tables were idle.
            (Some(7), 30, None, true),
            (None, 10, None, true),
            // The transaction precedes the start of the stream.
            (None, 10, Some((15, 1)), true),
            // The witness is gone.
            (Some(7), 20, None, false),
            (Some(7), 10, Some((15, 1)), false),
            (Some(7), 10, Some((20, 8)), false),
            // Resuming would skip a transaction.
            (Some(7), 30, Some((40, 8)), false),
            (None, 20, Some((20, 8)), false),
        ] {
            let witness = Witness { stream: "p".into(), lsn: Lsn(20), commit_us };
            let last = last.map(|(lsn, time)| (Lsn(lsn), time));
            assert_eq!(witness.agrees_with(Lsn(slot), last), agrees, "{witness:?} {slot} {last:?}");
        }
    }
}
