//! Classifies the SQL server's statements by their effects, and names them as PostgreSQL does.

use ottla_sql::parser::request::{Command, Request};
use ottla_sql::parser::syntax::Statement;

/// The effect of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The statement only returns rows.
    Rows,
    /// The statement has no rows, and changes at most the session.
    Session,
    Write,
}

impl Effect {
    pub fn of_command(command: &Command) -> Self {
        match command {
            Command::Statement(parsed) => match parsed.statement {
                Statement::Select(_) | Statement::Explain(_) | Statement::ExplainQuery(_) => {
                    Self::Rows
                }
                Statement::Set(..)
                | Statement::Unset(_)
                | Statement::Define(..)
                | Statement::Undefine(_)
                | Statement::Assert(_) => Self::Session,
                _ => Self::Write,
            },
            Command::Request(Request::Flush, _) => Self::Session,
            Command::Request(request, _) if request.only_reads() => Self::Rows,
            _ => Self::Write,
        }
    }
}

/// Returns the tag that reports a statement's completion, such as `CREATE STREAM`.
pub(crate) fn command_tag(command: &Command) -> String {
    const OBJECTS: [&str; 8] =
        ["CONNECTOR", "INDEX", "MATERIALIZED", "STREAM", "SYSTEM", "TABLE", "TYPE", "VIEW"];
    if let Command::Statement(parsed) = command {
        match &parsed.statement {
            Statement::InsertValues { rows, .. } => return format!("INSERT 0 {}", rows.len()),
            Statement::InsertSelect { .. } => return "INSERT 0 0".to_owned(),
            _ => {}
        }
    }
    let words = command.text().split(|next: char| !next.is_ascii_alphabetic());
    let mut words = words.filter(|word| !word.is_empty()).map(str::to_ascii_uppercase);
    let verb = words.next().unwrap_or_default();
    let has_object = ["ALTER", "CREATE", "DROP"].contains(&&verb[..]);
    match words.find(|word| has_object && OBJECTS.contains(&&word[..])).as_deref() {
        Some("MATERIALIZED") => format!("{verb} MATERIALIZED VIEW"),
        Some(object) => format!("{verb} {object}"),
        None => verb,
    }
}
