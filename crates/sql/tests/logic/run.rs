//! Runs the records of a file, and counts their outcomes.

use std::collections::HashMap;
use std::error::Error;
use std::fmt;
use std::ops::AddAssign;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use ottla_sql::executor::statement_error;

use crate::database::{Answer, Database};
use crate::result::{FormattedRows, Fractions};
use crate::script::{self, Expectation, ExpectedRows, Record};

/// A record that takes longer is listed.
const SLOW: Duration = Duration::from_secs(1);
/// The number of lines of a result that a difference shows.
const SHOWN_LINES_MAX: usize = 30;

/// The outcomes of the queries, and of the statements that must fail or did fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub equal: usize,
    pub refused: usize,
    pub different: usize,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.equal += other.equal;
        self.refused += other.refused;
        self.different += other.different;
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} equal, {} refused, {} different", self.equal, self.refused, self.different)
    }
}

enum Failure {
    Refused(String),
    Different(String),
}

/// Runs a file on a new database, and prints each record that is refused, different or slow.
pub fn run_script(name: &str, text: &str, fractions: Fractions) -> Counts {
    let records = script::parse(text).unwrap_or_else(|error| panic!("{name}: {error}"));
    let mut runner = Runner { database: Database::new(), fractions, hashes: HashMap::new() };
    let mut counts = Counts::default();
    for record in &records {
        let print = |outcome: &str, details: &str| {
            println!("{outcome}: {name}:{}\n{}\n=> {details}\n", record.line, record.sql);
        };
        let start = Instant::now();
        let outcome = catch_unwind(AssertUnwindSafe(|| runner.check(record)));
        if start.elapsed() > SLOW {
            print("slow", &format!("{:.1?}", start.elapsed()));
        }
        match outcome.unwrap_or_else(|_| Err(Failure::Different("panicked".to_owned()))) {
            Ok(()) if matches!(record.expectation, Expectation::Success) => {}
            Ok(()) => counts.equal += 1,
            Err(Failure::Refused(message)) => {
                counts.refused += 1;
                print("refused", &message);
            }
            Err(Failure::Different(difference)) => {
                counts.different += 1;
                print("different", &difference);
            }
        }
    }
    counts
}

struct Runner {
    database: Database,
    fractions: Fractions,
    /// The hash of the first result with each label.
    hashes: HashMap<String, String>,
}

impl Runner {
    fn check(&mut self, record: &Record<'_>) -> Result<(), Failure> {
        let answer = self.database.run(&record.sql).map_err(|error| describe(&*error));
        match (&record.expectation, answer) {
            (Expectation::Error(part), Err(message)) if message.contains(part) => Ok(()),
            (Expectation::Error(part), Err(message)) => {
                Err(Failure::Different(format!("the error does not contain '{part}': {message}")))
            }
            (Expectation::Error(_), Ok(_)) => Err(Failure::Different("accepted".to_owned())),
            (_, Err(message)) => Err(Failure::Refused(message)),
            (Expectation::Success, Ok(_)) => Ok(()),
            (Expectation::Rows(expected), Ok(answer)) => self
                .check_rows(expected, &answer)
                .and_then(|()| check_reported(expected.reported, &answer.reported))
                .map_err(Failure::Different),
        }
    }

    fn check_rows(&mut self, expected: &ExpectedRows<'_>, answer: &Answer) -> Result<(), String> {
        if answer.column_count != expected.types.len() {
            return Err(format!("found {} columns", answer.column_count));
        }
        let rows = FormattedRows::new(&answer.rows, expected, self.fractions);
        if let Some(lines) = &expected.lines
            && !rows.matches(lines)
        {
            return Err(format!(
                "expected {:?}\n   found    {:?}\n   reported {:?}",
                shown(lines),
                shown(&rows.lines()),
                answer.reported.first()
            ));
        }
        let Some(label) = expected.label else { return Ok(()) };
        let hash = rows.hash();
        if *self.hashes.entry(label.to_owned()).or_insert_with(|| hash.clone()) != hash {
            return Err(format!("an earlier query with the label {label} had another result"));
        }
        Ok(())
    }
}

/// Returns an error's message, after its SQLSTATE if it has one.
fn describe(error: &(dyn Error + 'static)) -> String {
    let while_running = error.downcast_ref().and_then(statement_error);
    match while_running.as_ref().or(error.downcast_ref()) {
        Some(error) => format!("{}: {error}", error.state.code()),
        None => error.to_string(),
    }
}

/// A processing error means that a row was skipped, so an unexpected one is a difference.
fn check_reported(expected: Option<&str>, messages: &[String]) -> Result<(), String> {
    match expected {
        None if messages.is_empty() => Ok(()),
        None => Err(format!("the rows are equal, but the query reported {:?}", shown(messages))),
        Some(part) if messages.iter().any(|message| message.contains(part)) => Ok(()),
        Some(part) => Err(format!("'{part}' was not reported: {:?}", shown(messages))),
    }
}

fn shown<T>(lines: &[T]) -> &[T] {
    &lines[..lines.len().min(SHOWN_LINES_MAX)]
}
