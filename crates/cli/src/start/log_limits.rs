//! Limits logging so that clients cannot fill the disk. Each call site is rate-limited, and each
//! line has a maximum length. Levels below INFO are not rate-limited.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, Format, Full, Writer, format};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The number of lines from one call site before rate limiting starts. At startup, a node logs one
/// line per partition.
const BURST: u32 = 1_000;

/// The minimum interval between lines from one call site after a burst.
const REFILL_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum size of a message and its fields, which may contain names from requests.
const FIELDS_BYTES_MAX: usize = 8 << 10;

/// Formats log lines and suppresses lines that exceed the rate limit.
pub struct RateLimitedFormat {
    format: Format<Full>,
    rates: Mutex<HashMap<Identifier, TokenBucket>>,
}

impl RateLimitedFormat {
    /// Creates a format with a full burst allowance.
    pub fn new() -> Self {
        Self { format: format().with_target(false), rates: Mutex::default() }
    }

    fn take(&self, kind: Identifier) -> Permit {
        let now = Instant::now();
        let mut rates = self.rates.lock().unwrap_or_else(PoisonError::into_inner);
        rates.entry(kind).or_insert_with(|| TokenBucket::new(now)).take(now)
    }
}

impl<S, N> FormatEvent<S, N> for RateLimitedFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let metadata = event.metadata();
        let permit = if *metadata.level() > Level::INFO {
            Permit::Written
        } else {
            self.take(metadata.callsite())
        };
        if matches!(permit, Permit::Suppressed) {
            return Ok(());
        }
        let mut line = String::new();
        self.format.format_event(context, Writer::new(&mut line), event)?;
        writer.write_str(line.trim_end_matches('\n'))?;
        match permit {
            Permit::Last => {
                writer.write_str("; too many lines like this: at most one per second from now on")
            }
            Permit::WrittenAfter { suppressed } => write!(writer, " withheld={suppressed}"),
            Permit::Written | Permit::Suppressed => Ok(()),
        }?;
        writer.write_char('\n')
    }
}

/// The rate limiter's decision for a line.
#[derive(Debug, PartialEq, Eq)]
enum Permit {
    Written,
    /// Written as the last line of a burst.
    Last,
    /// Written after `suppressed` lines were suppressed.
    WrittenAfter {
        suppressed: u64,
    },
    Suppressed,
}

/// A call site's token bucket.
struct TokenBucket {
    tokens: u32,
    /// Time up to which `tokens` has been refilled.
    refilled_at: Instant,
    suppressed: u64,
}

impl TokenBucket {
    fn new(now: Instant) -> Self {
        Self { tokens: BURST, refilled_at: now, suppressed: 0 }
    }

    fn take(&mut self, now: Instant) -> Permit {
        let intervals =
            now.saturating_duration_since(self.refilled_at).as_secs() / REFILL_INTERVAL.as_secs();
        let intervals = u32::try_from(intervals).unwrap_or(u32::MAX);
        self.tokens = self.tokens.saturating_add(intervals).min(BURST);
        self.refilled_at =
            if self.tokens == BURST { now } else { self.refilled_at + REFILL_INTERVAL * intervals };
        if self.tokens == 0 {
            self.suppressed += 1;
            return Permit::Suppressed;
        }
        self.tokens -= 1;
        match std::mem::take(&mut self.suppressed) {
            0 if self.tokens == 0 => Permit::Last,
            0 => Permit::Written,
            suppressed => Permit::WrittenAfter { suppressed },
        }
    }
}

/// Formats an event's message and fields as one line of bounded length.
pub struct BoundedFields(DefaultFields);

impl BoundedFields {
    /// Wraps the default field format.
    pub fn new() -> Self {
        Self(DefaultFields::new())
    }
}

impl<'writer> FormatFields<'writer> for BoundedFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'writer>,
        fields: R,
    ) -> fmt::Result {
        let mut cut =
            TruncatingWriter { writer: &mut writer, left: FIELDS_BYTES_MAX, is_full: false };
        let written = self.0.format_fields(Writer::new(&mut cut), fields);
        if cut.is_full { writer.write_str("... (cut off)") } else { written }
    }
}

/// A writer that fails after `left` bytes. Control characters are escaped, so that a name with a line break cannot
/// forge a log line.
struct TruncatingWriter<'a, 'writer> {
    writer: &'a mut Writer<'writer>,
    left: usize,
    is_full: bool,
}

impl fmt::Write for TruncatingWriter<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for character in text.chars() {
            let bytes = character.len_utf8();
            if self.left < bytes {
                self.is_full = true;
                return Err(fmt::Error);
            }
            self.left -= bytes;
            if character.is_control() {
                write!(self.writer, "{}", character.escape_default())?
            } else {
                self.writer.write_char(character)?
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::sync::Arc;

    use tracing_subscriber::fmt::MakeWriter;

    use super::*;

    #[derive(Clone, Default)]
    struct Buffer(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Buffer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("the lock is not poisoned").write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    impl<'a> MakeWriter<'a> for Buffer {
        type Writer = Buffer;

        fn make_writer(&'a self) -> Buffer {
            self.clone()
        }
    }

    fn logged(log: impl FnOnce()) -> Vec<String> {
        let page = Buffer::default();
        let subscriber = tracing_subscriber::fmt()
            .with_max_level(Level::DEBUG)
            .with_writer(page.clone())
            .event_format(RateLimitedFormat::new())
            .fmt_fields(BoundedFields::new());
        tracing::subscriber::with_default(subscriber.finish(), log);
        let bytes = page.0.lock().expect("the lock is not poisoned").clone();
        String::from_utf8(bytes).expect("text").lines().map(str::to_owned).collect()
    }

    #[test]
    fn each_call_site_has_its_own_limit() {
        let lines = logged(|| {
            for number in 0..3 * BURST {
                tracing::warn!(number, "bad request");
            }
            for number in 0..3 * BURST {
                tracing::debug!(number, "verbose");
            }
            tracing::info!("stopped");
        });
        let count = |text: &str| lines.iter().filter(|line| line.contains(text)).count();
        let burst = BURST as usize;
        // On a slow machine, the allowance refills by a few lines while the test runs.
        assert!((burst..burst + 60).contains(&count("bad request")), "{}", count("bad request"));
        assert_eq!(count("too many lines like this"), 1);
        assert_eq!(count("verbose"), 3 * burst);
        assert!(lines[0].ends_with(" WARN bad request number=0"), "{}", lines[0]);
        assert!(lines.last().expect("at least one").ends_with(" INFO stopped"));
    }

    #[test]
    fn suppressed_lines_resume_once_per_second() {
        let started_at = Instant::now();
        let mut rate = TokenBucket::new(started_at);
        for _ in 1..BURST {
            assert_eq!(rate.take(started_at), Permit::Written);
        }
        assert_eq!(rate.take(started_at), Permit::Last);
        for millis in [0, 1, 999] {
            assert_eq!(rate.take(started_at + Duration::from_millis(millis)), Permit::Suppressed);
        }
        let next = started_at + Duration::from_millis(1_500);
        assert_eq!(rate.take(next), Permit::WrittenAfter { suppressed: 3 });
        assert_eq!(rate.take(next), Permit::Suppressed);
        // The half interval that had already elapsed carries over.
        let next = started_at + Duration::from_millis(2_000);
        assert_eq!(rate.take(next), Permit::WrittenAfter { suppressed: 1 });
        let later = started_at + REFILL_INTERVAL * (10 * BURST);
        assert_eq!((1..BURST).find(|_| rate.take(later) != Permit::Written), None);
        assert_eq!((rate.take(later), rate.take(later)), (Permit::Last, Permit::Suppressed));
    }

    #[test]
    fn client_names_cannot_forge_or_flood_lines() {
        let name = "t\n2026-01-01 ERROR the disk is on fire\u{1b}[2J\u{9b}1m";
        let long = "x".repeat(50_000_000);
        let lines = logged(|| {
            tracing::warn!(partition = %name, again = name, "not moved");
            tracing::warn!(names = ?[&long, &long], "cannot create");
            tracing::warn!(error = &io::Error::other(name) as &dyn std::error::Error, "failed");
        });
        assert_eq!(lines.len(), 3);
        assert!(lines[0].contains("partition=t\\n2026-01-01 ERROR the disk"), "{}", lines[0]);
        assert!(!lines.iter().any(|line| line.contains(char::is_control)));
        assert!(lines[1].ends_with("xxx... (cut off)"));
        assert!(lines[1].len() < FIELDS_BYTES_MAX + 100, "{}", lines[1].len());
    }
}
