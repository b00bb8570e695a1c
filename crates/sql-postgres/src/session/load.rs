//! `COPY … FROM STDIN`, which writes rows in batches while the client sends them.

use ottla_sql::parser::request::Command;
use ottla_sql::parser::syntax::{Parsed, Statement};
use ottla_sql_server::connection::InsertOutcome;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::copy::CopyInResponse;

use super::Session;
use super::prepared::insert_columns;
use super::results::column_count;
use crate::client::Incoming;
use crate::copy::{CopyOptions, DecodedRow, RowDecoder};
use crate::error::{Error, Result, SqlState};
use crate::statement::Resolved;

/// The input is decoded in pieces of this size, because its rows take much more memory.
const PIECE_BYTES: usize = 4 << 10;
/// A batch is written once it has this many values or bytes of input.
const BATCH_VALUES: usize = 16 << 10;
const BATCH_BYTES: usize = 1 << 20;
/// The memory for a value in a batch, apart from its text.
const VALUE_BYTES: usize = 128;

/// The progress of a load.
struct Load {
    target: String,
    columns: Vec<String>,
    decoder: RowDecoder,
    batch: Vec<DecodedRow>,
    batch_bytes: usize,
    written: u64,
    /// The lines that were written although an earlier one failed.
    later_lines: Vec<u64>,
}

impl Session {
    /// Writes the rows up to the first invalid one, and returns their number.
    pub(super) async fn load(&mut self, insert: &Resolved, options: &CopyOptions) -> Result<u64> {
        let Command::Statement(Parsed {
            statement: Statement::InsertValues { target, columns, .. },
            ..
        }) = insert.parse(&[])?
        else {
            return Err(Error::new(SqlState::SyntaxError, "COPY needs a table and its columns."));
        };
        self.connection.authorize_insert(&target)?;
        let columns = insert_columns(insert, &target, &columns)?;
        let count = columns.len();
        self.client.send(&CopyInResponse::new(0, column_count(count)?, vec![0; count]))?;
        let mut load = Load {
            target,
            columns: columns.iter().map(|column| column.name.clone()).collect(),
            decoder: RowDecoder::new(options.clone(), columns, self.settings.zone()),
            batch: Vec::new(),
            batch_bytes: 0,
            written: 0,
            later_lines: Vec::new(),
        };
        let received = self.receive(&mut load).await;
        let outcome = self.write_batch(&mut load).await.and(received);
        if load.written > 0 {
            self.transaction.record_write();
        }
        if let Some(warning) = load.decoder.warning() {
            self.send_warning(&warning)?;
        }
        outcome.map(|()| load.written).map_err(|error| load.with_progress(error))
    }

    async fn receive(&mut self, load: &mut Load) -> Result<()> {
        let memory = self.reserve(0)?;
        loop {
            let data = match self.client.read().await? {
                Incoming::Message(Frontend::CopyData(message)) => message.data,
                Incoming::Message(Frontend::CopyDone(_)) => {
                    return load.decoder.decode(&[], true, &mut load.batch);
                }
                Incoming::Message(Frontend::CopyFail(failure)) => {
                    let message = format!("COPY from stdin failed: {}", failure.message);
                    return Err(Error::new(SqlState::QueryCanceled, message));
                }
                Incoming::Message(Frontend::Flush(_) | Frontend::Sync(_)) => continue,
                _ => {
                    return Err(Error::fatal(
                        SqlState::ProtocolViolation,
                        "COPY data was expected.",
                    ));
                }
            };
            for piece in data.chunks(PIECE_BYTES) {
                self.client.check_interrupts()?;
                load.decoder.decode(piece, false, &mut load.batch)?;
                load.batch_bytes += piece.len();
                let values = load.batch.len() * load.columns.len();
                let bytes = load.decoder.pending_bytes() + load.batch_bytes + values * VALUE_BYTES;
                memory
                    .resize(bytes)
                    .map_err(|message| Error::new(SqlState::OutOfMemory, message))?;
                if values >= BATCH_VALUES || load.batch_bytes >= BATCH_BYTES {
                    self.write_batch(load).await?;
                }
            }
        }
    }

    async fn write_batch(&self, load: &mut Load) -> Result<()> {
        load.batch_bytes = 0;
        if load.batch.is_empty() {
            return Ok(());
        }
        let (lines, rows): (Vec<_>, Vec<_>) =
            load.batch.drain(..).map(|row| (row.line, row.values)).unzip();
        let InsertOutcome { written, failure } =
            self.connection.insert(&load.target, &load.columns, rows).await;
        load.written += written.iter().map(|rows| rows.len() as u64).sum::<u64>();
        let Some((failed, error)) = failure else { return Ok(()) };
        let later = written.into_iter().flatten().filter(|index| *index > failed);
        load.later_lines = later.map(|index| lines[index]).collect();
        Err(Error::from(error).context(&format!("line {}", lines[failed])))
    }
}

impl Load {
    /// Adds the number of written rows to an error.
    fn with_progress(&self, mut error: Error) -> Error {
        error.message += &match self.written {
            0 => "\nNo rows were written.".to_owned(),
            1 => "\n1 row was written.".to_owned(),
            count => format!("\n{count} rows were written."),
        };
        if !self.later_lines.is_empty() {
            let lines: Vec<_> = self.later_lines.iter().map(u64::to_string).collect();
            error.message += &format!(" They include these later lines: {}.", lines.join(", "));
        }
        error
    }
}
