//! Reads dates, times and timestamps in PostgreSQL's notations, with `DateStyle` set to `ISO, MDY`.

mod date_fields;
mod reader;

use super::calendar::{checked_date, checked_timestamp, join};
use super::iso::IsoTimestamp;
use super::tokens::InputResult;
use super::zone::Zone;
use reader::Reader;

/// The session's time zone and, if it is available, the current time.
#[derive(Clone, Copy)]
pub struct Session<'z> {
    pub zone: &'z Zone,
    pub now_us: Option<i64>,
}

/// A date with a time, as it was written.
enum Written {
    Finite { day: i64, time_us: i64, zone: Option<Zone> },
    Infinite { is_negative: bool },
}

pub fn date(text: &str, session: Session<'_>) -> Result<i32, String> {
    match read(text, session).map_err(|error| error.message("date", text))? {
        Written::Finite { day, .. } => checked_date(day).map_err(|error| quoting(&error, text)),
        Written::Infinite { is_negative } => Ok(if is_negative { i32::MIN } else { i32::MAX }),
    }
}

pub fn time(text: &str, session: Session<'_>) -> Result<i64, String> {
    Reader::time(&text.to_ascii_lowercase(), session).map_err(|error| error.message("time", text))
}

/// Reads a timestamp without a time zone. A zone in the text is ignored.
pub fn local_timestamp(text: &str, session: Session<'_>) -> Result<i64, String> {
    timestamp(text, "timestamp", session, |local_us, _| checked_timestamp(local_us))
}

pub fn timestamptz(text: &str, session: Session<'_>) -> Result<i64, String> {
    timestamp(text, "timestamp with time zone", session, |local_us, zone| zone.to_instant(local_us))
}

fn timestamp(
    text: &str,
    kind: &str,
    session: Session<'_>,
    resolve: impl Fn(i128, &Zone) -> Result<i64, String>,
) -> Result<i64, String> {
    match read(text, session).map_err(|error| error.message(kind, text))? {
        Written::Finite { day, time_us, zone } => {
            resolve(join(day, time_us), zone.as_ref().unwrap_or(session.zone))
                .map_err(|error| quoting(&error, text))
        }
        Written::Infinite { is_negative } => Ok(if is_negative { i64::MIN } else { i64::MAX }),
    }
}

fn read(text: &str, session: Session<'_>) -> InputResult<Written> {
    if let Some(iso) = IsoTimestamp::parse(text).filter(IsoTimestamp::is_postgresql_notation) {
        let zone = iso.offset_us.map(Zone::from_offset_us);
        return Ok(Written::Finite { day: iso.day, time_us: iso.time_us, zone });
    }
    match text.to_ascii_lowercase().trim_ascii() {
        "infinity" => Ok(Written::Infinite { is_negative: false }),
        "-infinity" => Ok(Written::Infinite { is_negative: true }),
        "epoch" => Ok(Written::Finite { day: 0, time_us: 0, zone: Some(Zone::UTC) }),
        text => Reader::timestamp(text, session),
    }
}

fn quoting(message: &str, text: &str) -> String {
    format!("{message}: \"{text}\"")
}
