//! PostgreSQL's dates, times, timestamps and time zones, with microseconds.
//!
//! A date counts days, and a timestamp counts microseconds, since the Unix epoch. The lowest and
//! highest integers are `-infinity` and `infinity`. Timestamps range from 4714 BC to the start of
//! the year 294247, which is 30 years short of PostgreSQL's range. ksqlDB's types, which count
//! milliseconds, are in [`time`](crate::time).

mod abbreviations;
mod arithmetic;
pub(crate) mod calendar;
mod cast;
mod field;
mod input;
mod iso;
mod output;
mod record;
pub(crate) mod tokens;
mod zone;

pub use arithmetic::shift;
pub(crate) use arithmetic::{add_days, days_between, difference};
pub use cast::{can_convert, clock_value, convert, round};
pub(crate) use field::Field;
pub use field::field;
pub(crate) use output::write_clock;
pub use output::{json_text, text};
pub use record::{client_text, has_offset, read_record_text, record_text};
pub use zone::{ZONE_SETTING, Zone, session_zone, setting_text, zone_name};
