//! Reads earlier parts of the binary log on a second connection, while the main connection waits.
//!
//! This is needed for a transaction that was too large to buffer, and for an XA transaction
//! prepared before the main connection's starting point (that is, before a restart, a failover or
//! the initial snapshot). The offset therefore needs no XA state.

use ottla_connect_api::ConnectError;

use super::reader::Reader;
use super::server::{self, FIRST_POS};
use super::stream::{SERVER_HEARTBEAT, StreamState};
use super::transaction::{
    Assembler, BUFFERED_BYTES_MAX, PreparedTransactions, Transaction, TransactionOutcome,
};
use crate::binlog::{Dump, Start, Stream};
use crate::client::{Connection, failed};

/// The server normally disconnects a replica when another connects with the same ID. This ID is
/// exempt.
const ANONYMOUS_SERVER_ID: u32 = 0;

impl Reader {
    /// Adds the events for a transaction whose items were dropped from memory.
    pub(super) async fn reread(
        &mut self,
        log: &mut StreamState,
        transaction: &Transaction,
    ) -> Result<(), ConnectError> {
        let start = transaction.first.position().map_or(FIRST_POS, u64::from);
        let mut stream = self.open_earlier(&transaction.file, start).await?;
        let mut assembler = Assembler::new(self.dialect(), usize::MAX);
        loop {
            let event = stream.next().await.map_err(|error| self.interrupted(error))?;
            let mut ended = assembler.push(&event, &self.config, &self.catalog);
            let ended_transaction = ended.as_mut().map(|ended| &mut ended.transaction);
            let Some(again) = ended_transaction.or(assembler.current()) else { continue };
            if again.first != transaction.first || again.gtid != transaction.gtid {
                return Err(ConnectError::retriable(format!(
                    "the binary log now has a different transaction at {}:{start}",
                    transaction.file
                )));
            }
            let items = again.take_items().unwrap_or_default();
            self.add_items(log, transaction, items).await?;
            if ended.is_some() {
                return Ok(());
            }
        }
    }

    /// Searches the log backward, file by file, for the prepared transaction that `commit` refers
    /// to.
    ///
    /// Other prepared transactions found along the way are cached, so a single search covers them
    /// all.
    pub(super) async fn find_prepared(
        &mut self,
        log: &mut StreamState,
        commit: &Transaction,
        xid: &str,
    ) -> Result<Option<Transaction>, ConnectError> {
        tracing::info!(
            connector = self.config.cdc.name,
            xid,
            "searching the binary log for the rows of an XA transaction that was prepared earlier"
        );
        let mut queries = self.connect_to_same_server().await?;
        let files = server::log_files(&mut queries).await;
        queries.close().await;
        let files = files.map_err(failed("cannot list the binary logs"))?;
        for file in files.iter().rev().skip_while(|file| **file != commit.file) {
            log.prepared.add_earlier(self.prepared_in(file, commit).await?);
            if let Some(prepared) = log.prepared.remove(xid) {
                return Ok(Some(prepared));
            }
        }
        Ok(None)
    }

    /// Returns the transactions that were prepared in a file and are still incomplete at the end of
    /// the file, or at `limit`.
    async fn prepared_in(
        &mut self,
        file: &str,
        limit: &Transaction,
    ) -> Result<PreparedTransactions, ConnectError> {
        let mut stream = self.open_earlier(file, FIRST_POS).await?;
        let mut assembler = Assembler::new(self.dialect(), BUFFERED_BYTES_MAX);
        let mut prepared = PreparedTransactions::default();
        loop {
            let event = stream.next().await.map_err(|error| self.interrupted(error))?;
            let ended = assembler.push(&event, &self.config, &self.catalog);
            // The server names the file in its first event.
            if assembler.file() != file || (file == limit.file && event.header == limit.first) {
                return Ok(prepared);
            }
            let Some(ended) = ended else { continue };
            match ended.outcome {
                TransactionOutcome::Final => {}
                TransactionOutcome::Prepare(xid) => prepared.insert(xid, ended.transaction),
                TransactionOutcome::CommitPrepared(xid)
                | TransactionOutcome::RollBackPrepared(xid) => {
                    prepared.remove(&xid);
                }
            }
        }
    }

    async fn open_earlier(&mut self, file: &str, position: u64) -> Result<Stream, ConnectError> {
        self.open_anonymously(Start::Position { file: file.to_owned(), position }).await
    }

    /// Requests the binlog without disconnecting the reader that uses `database.server.id`.
    pub(super) async fn open_anonymously(&mut self, start: Start) -> Result<Stream, ConnectError> {
        let dump = Dump {
            server_id: ANONYMOUS_SERVER_ID,
            start,
            heartbeat: SERVER_HEARTBEAT,
            wants_statements: self.config.has_queries,
        };
        let connection = self.connect_to_same_server().await?;
        Stream::open(connection, &dump).await.map_err(|error| self.interrupted(error))
    }

    /// Opens another connection to the server being read. File names and positions are meaningless
    /// on any other server.
    pub(super) async fn connect_to_same_server(&self) -> Result<Connection, ConnectError> {
        let mut queries = self.connect().await?;
        if server::server_info(&mut queries).await?.identity != self.server_info.identity {
            return Err(ConnectError::retriable("database.hostname now points to another server"));
        }
        Ok(queries)
    }
}
