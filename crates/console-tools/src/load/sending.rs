//! Produces the records of a load, and says how far a load that failed has come.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_client::{Error, ErrorCode, Producer, ProducerConfig, RecordMetadata};
use ottla_cluster_view::format::count;
use ottla_tool_options::options::EarlyExit;
use parking_lot::Mutex;

use super::Row;
use super::destination::Destination;
use super::error::{FileError, FileResult};
use crate::cluster_options::failed;
use crate::in_flight::InFlight;
use crate::interrupt::Interrupt;

/// The number of records after which the producer's task gets a turn on this thread.
const RECORDS_PER_TURN: usize = 256;

/// The results of the records that were sent.
#[derive(Default)]
struct Results {
    written: u64,
    /// The lines of the records in flight.
    pending: BTreeSet<u64>,
    /// The earliest line whose record failed, and the reason.
    failure: Option<(u64, Error)>,
}

impl Results {
    fn add(&mut self, line: u64, result: Result<RecordMetadata, Error>) {
        self.pending.remove(&line);
        match result {
            Ok(_) => self.written += 1,
            Err(error) if self.failure.as_ref().is_none_or(|(first, _)| line < *first) => {
                self.failure = Some((line, error));
            }
            Err(_) => {}
        }
    }
}

/// Why a load stopped sending.
enum Stop {
    Finished,
    RecordFailed,
    FileChanged(FileError),
    /// The record of this line was not sent.
    Interrupted {
        line: u64,
        code: u8,
    },
    /// A signal ended the wait for the acknowledgments.
    Abandoned {
        line: u64,
        code: u8,
    },
}

/// Sends the rows until one fails, and waits for all acknowledgments. `total` is the number of rows
/// that were checked.
pub(super) async fn send(
    config: ProducerConfig,
    destination: &Destination,
    rows: impl Iterator<Item = FileResult<Row>>,
    total: u64,
) -> Result<(), EarlyExit> {
    let producer = Producer::new(config).map_err(failed)?;
    let mut interrupt = Interrupt::new()?;
    let results = Arc::new(Mutex::new(Results::default()));
    let reported = Arc::clone(&results);
    let mut in_flight = InFlight::new(move |line, result| reported.lock().add(line, result));
    let mut line = 0;
    let sending = async {
        for (index, row) in rows.enumerate() {
            let record = match row.and_then(|row| Ok((row.line, destination.record(&row)?))) {
                Ok((row_line, record)) => {
                    line = row_line;
                    record
                }
                Err(error) => return Stop::FileChanged(error),
            };
            if index % RECORDS_PER_TURN == 0 {
                tokio::task::yield_now().await;
            }
            if results.lock().failure.is_some() {
                return Stop::RecordFailed;
            }
            let sent = producer.send(record).await;
            results.lock().pending.insert(line);
            in_flight.add(line, sent);
        }
        Stop::Finished
    };
    let stop = tokio::select! {
        stop = sending => stop,
        code = interrupt.recv() => Stop::Interrupted { line, code },
    };
    let completion = async {
        producer.flush().await;
        in_flight.finish().await;
    };
    let stop = tokio::select! {
        () = completion => stop,
        code = interrupt.recv() => Stop::Abandoned { line, code },
    };
    let results = std::mem::take(&mut *results.lock());
    report(stop, results, total)
}

fn report(stop: Stop, results: Results, total: u64) -> Result<(), EarlyExit> {
    let code = match stop {
        Stop::Interrupted { code, .. } | Stop::Abandoned { code, .. } => code,
        _ => 1,
    };
    let written_before = |line: u64| {
        let line = results.pending.first().map_or(line, |pending| line.min(*pending));
        format!("All records before line {line} were written, and later ones may have been.")
    };
    let cause = match (results.failure, stop) {
        (Some((line, error)), _) => {
            let is_denied = error.code() == Some(ErrorCode::TopicAuthorizationFailed);
            let hint =
                if is_denied { "\n  hint: the user needs a Write ACL for the topic" } else { "" };
            let written = written_before(line);
            format!("cannot write the record of line {line}: {error}{hint}\n  {written}")
        }
        (None, Stop::Abandoned { line, .. }) => format!("interrupted\n  {}", written_before(line)),
        (None, Stop::Interrupted { line, .. }) => {
            format!("interrupted\n  Exactly the records before line {line} were written.")
        }
        (None, Stop::FileChanged(error)) => {
            format!("the file changed after it was checked: {error}")
        }
        (None, _) if results.written == total => return Ok(()),
        (None, _) => "the file changed after it was checked".to_owned(),
    };
    let written = count(results.written);
    let err = format!("error: {cause}\n{written} of {} records were acknowledged.\n", count(total));
    Err(EarlyExit { out: String::new(), err, code })
}
