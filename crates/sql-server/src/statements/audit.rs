//! Records statements that change the server's state in the cluster's audit log.
//!
//! Only the kind of statement and the objects that it changes are recorded. The statement's text and
//! its error message can contain passwords and data.

use ottla_audit::{Caller, Effects, Outcome, Report, Resource, Status};
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::Statement;

use crate::error::{ApiError, NOT_AUDITED};
use crate::server::Server;

/// A change as the audit log names it.
pub(crate) struct Change {
    operation: String,
    resource: Resource,
}

impl Change {
    pub(crate) fn new(operation: &str, kind: &str, name: &str) -> Self {
        Self { operation: operation.to_owned(), resource: Resource::new(kind, name) }
    }

    /// Describes a statement. Returns `None` if it only reads, writes rows or changes the session.
    pub(super) fn from_statement(command: &Parsed) -> Option<Self> {
        let query = |operation, id: &Option<String>| {
            Self::new(operation, "query", id.as_deref().unwrap_or("ALL"))
        };
        match command {
            Parsed::Request(request, _) => Some(match request {
                Request::Pause(id) => query("pause_query", id),
                Request::Resume(id) => query("resume_query", id),
                Request::AlterSystem(key, _) => Self::new("alter_system", "setting", key),
                Request::CreateConnector { name, .. } => {
                    Self::new("create_connector", "connector", name)
                }
                Request::DropConnector { name, .. } => {
                    Self::new("drop_connector", "connector", name)
                }
                _ => return None,
            }),
            Parsed::Statement(parsed) => Self::from_syntax(&parsed.statement),
            _ => None,
        }
    }

    fn from_syntax(statement: &Statement) -> Option<Self> {
        let (verb, kind, name) = match statement {
            Statement::Create(create) => ("create", create.kind.name(), create.name.as_str()),
            Statement::CreateAs(create) => ("create", create.kind.name(), create.name.as_str()),
            Statement::CreateView(create) => ("create", "view", create.name.as_str()),
            Statement::AlterView { name, .. } => ("alter", "view", name.as_str()),
            Statement::DropView { name, .. } => ("drop", "view", name.as_str()),
            // The index may not have a name yet. The statement's effects have its name.
            Statement::CreateIndex(create) => {
                return Some(Self::new("create_index", "view", &create.view));
            }
            Statement::DropIndex { name, .. } => ("drop", "index", name.as_str()),
            Statement::InsertSelect { target, .. } => ("insert", "stream", target.as_str()),
            Statement::Drop { kind, name, .. } => ("drop", kind.name(), name.as_str()),
            Statement::Alter { kind, name, .. } => ("alter", kind.name(), name.as_str()),
            Statement::CreateType { name, .. } => ("create", "type", name.as_str()),
            Statement::DropType { name, .. } => ("drop", "type", name.as_str()),
            Statement::Terminate(id) => ("terminate", "query", id.as_deref().unwrap_or("ALL")),
            _ => return None,
        };
        let mut change = Self::new(&format!("{verb}_{kind}"), kind, name);
        if matches!(statement, Statement::Drop { deletes_topic: true, .. }) {
            change.resource.change = "delete its topic".to_owned();
        }
        Some(change)
    }

    /// Runs the change between its announcement and the record of its `effects`. `is_queued` returns
    /// true for a result that does not show yet whether the change will succeed.
    pub(crate) async fn run<T>(
        self,
        server: &Server,
        caller: Caller,
        effects: Effects,
        change: impl Future<Output = Result<T, ApiError>>,
        is_queued: impl Fn(&T) -> bool,
    ) -> Result<T, ApiError> {
        let report = |result: &Result<T, ApiError>| {
            let outcome = match result {
                Ok(value) if is_queued(value) => {
                    Outcome::new(Status::Unknown, "The statement is queued.")
                }
                _ => outcome(result.as_ref().err()),
            };
            Report { outcome, effects }
        };
        let audit = &server.config.http.audit;
        let recorded = audit.change(caller, &self.operation, vec![self.resource], change, report);
        recorded.await.map_err(|error| ApiError::new(NOT_AUDITED, error.to_string()))?
    }

    /// Records a change that failed validation, or that finished after it was reported as queued.
    pub(super) fn record(
        self,
        server: &Server,
        caller: &Caller,
        effects: Effects,
        error: Option<&ApiError>,
    ) {
        let report = Report { outcome: outcome(error), effects };
        let audit = &server.config.http.audit;
        audit.record_change(caller, &self.operation, vec![self.resource], report);
    }
}

fn outcome(error: Option<&ApiError>) -> Outcome {
    Outcome::from_http_status(error.map_or(200, ApiError::status))
}

#[cfg(test)]
mod tests {
    use ottla_sql::parser::{CustomTypes, parse};

    use super::*;

    #[test]
    fn statement_gives_the_operation_and_the_name() {
        for (text, expected) in [
            ("create or replace table t as select a from s;", Some("create_table T")),
            ("CREATE INDEX ON v (a);", Some("create_index V")),
            ("DROP INDEX v_a_idx;", Some("drop_index v_a_idx")),
            ("DROP STREAM source DELETE TOPIC;", Some("drop_stream SOURCE")),
            ("DROP STREAM IF EXISTS `a b`;", Some("drop_stream a b")),
            ("INSERT INTO s SELECT secret FROM t;", Some("insert_stream S")),
            ("TERMINATE CSAS_S_1;", Some("terminate_query CSAS_S_1")),
            ("INSERT INTO s VALUES ('secret');", None),
        ] {
            let parsed = parse(text, &mut CustomTypes::default()).expect(text);
            let change = Change::from_syntax(&parsed[0].statement);
            let found = change.map(|found| format!("{} {}", found.operation, found.resource.name));
            assert_eq!(found.as_deref(), expected);
        }
    }
}
