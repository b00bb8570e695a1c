//! Prepares statements: finds their sources, the types of their parameters, and their columns.

use std::sync::{Arc, OnceLock};

use ottla_sql::budget::Reservation;
use ottla_sql::expression::Compiler;
use ottla_sql::names;
use ottla_sql::parser::request::Command;
use ottla_sql::parser::syntax::{Expr, Query, Statement as Sql};
use ottla_sql::parser::{Parameter, Placeholder};
use ottla_sql::rules::Rules;
use ottla_sql::types::{Column, ColumnRole, SqlType};
use ottla_sql_server::connection::QueryContext;
use parking_lot::Mutex;

use super::Session;
use super::results::{Field, query_fields};
use crate::catalog;
use crate::error::{Error, RESULT_CHANGED, Result, SqlState};
use crate::statement::{Resolved, Statement, resolve};
use crate::types::WireType;

/// The OIDs with which a client leaves a parameter's type to the server.
const UNSPECIFIED: [u32; 2] = [0, 705];
/// The memory for a prepared statement, apart from its text.
const OVERHEAD_BYTES: usize = 2048;

/// A prepared statement.
pub(super) struct Prepared {
    pub statement: Statement,
    pub parameter_types: Vec<WireType>,
    /// The statement's names as of its last use.
    resolved: Mutex<Option<Arc<Resolved>>>,
    /// The names and the types of the columns that the client expects.
    described: OnceLock<Vec<(String, u32)>>,
    _memory: Reservation,
}

impl Prepared {
    /// Fails if a result has other columns than before, because a client keeps their description.
    pub fn check_fields(&self, fields: &[Field]) -> Result<()> {
        let current = || fields.iter().map(|field| (field.name.clone(), field.kind.oid()));
        let described = self.described.get_or_init(|| current().collect());
        if described.iter().cloned().eq(current()) {
            return Ok(());
        }
        Err(Error::unsupported(RESULT_CHANGED))
    }

    /// Returns parameters that have their types, but no values.
    pub fn placeholders(&self) -> Vec<Parameter> {
        self.parameter_types
            .iter()
            .map(|kind| Parameter::Untyped(placeholder(Some(*kind))))
            .collect()
    }
}

fn placeholder(kind: Option<WireType>) -> Placeholder {
    let placeholder = Placeholder::default();
    if let Some(kind) = kind {
        placeholder.infer(&kind.to_sql());
    }
    placeholder
}

impl Session {
    /// Reads a statement whose first parameters have the given types.
    pub(super) async fn prepare(
        &mut self,
        text: String,
        oids: &[u32],
        is_simple: bool,
    ) -> Result<Prepared> {
        self.check_login()?;
        self.apply_time_zone();
        let text = self.connection.substitute(text)?;
        let (statement, used_count) = Statement::parse(&text)?;
        self.check_usable(&statement)?;
        if used_count > 0 && (is_simple || !matches!(statement, Statement::Sql(_))) {
            let message = format!("there is no parameter ${used_count}");
            return Err(Error::new(SqlState::UndefinedParameter, message));
        }
        let count = used_count.max(oids.len());
        let memory =
            self.reserve(OVERHEAD_BYTES + 2 * text.len() + count * size_of::<WireType>())?;
        let declared = (0..count).map(|index| declared_type(oids.get(index).copied()));
        let declared = declared.collect::<Result<Vec<_>>>()?;
        let placeholders: Vec<_> = declared.iter().copied().map(placeholder).collect();
        let mut resolved = None;
        if let Statement::Sql(text) = &statement {
            let found =
                self.client.supervise(resolve(&self.connection, text, used_count)).await??;
            if declared.contains(&None) {
                self.infer_types(&found, &placeholders).await?;
            }
            resolved = Some(Arc::new(found));
        }
        let inferred = placeholders
            .iter()
            .map(|placeholder| WireType::from_sql(placeholder.kind().unwrap_or(&SqlType::String)));
        let types = declared
            .into_iter()
            .zip(inferred)
            .map(|(declared, inferred)| declared.unwrap_or(inferred));
        Ok(Prepared {
            statement,
            parameter_types: types.collect(),
            resolved: Mutex::new(resolved),
            described: OnceLock::new(),
            _memory: memory,
        })
    }

    /// Gives the SQL server the time zone, which any statement or the end of a transaction can change.
    pub(super) fn apply_time_zone(&mut self) {
        self.connection.set_time_zone(self.settings.zone_name());
    }

    pub(super) fn reserve(&self, bytes: usize) -> Result<Reservation> {
        let reservation = self.memory.reserve();
        reservation.resize(bytes).map_err(|message| Error::new(SqlState::OutOfMemory, message))?;
        Ok(reservation)
    }

    /// Rejects a statement in a failed transaction block, unless it ends the failure.
    pub(super) fn check_usable(&self, statement: &Statement) -> Result<()> {
        match statement {
            Statement::Empty => Ok(()),
            Statement::Control(control) if control.ends_failure() => Ok(()),
            _ => self.transaction.check_usable(),
        }
    }

    /// Returns the statement's names, which are found again after any change to the catalog.
    pub(super) async fn resolved(
        &mut self,
        prepared: &Prepared,
        text: &str,
    ) -> Result<Arc<Resolved>> {
        let cached = prepared.resolved.lock().clone();
        if let Some(cached) = cached.filter(|cached| self.connection.is_current(&cached.snapshot)) {
            return Ok(cached);
        }
        let count = prepared.parameter_types.len();
        let found = Arc::new(self.client.supervise(resolve(&self.connection, text, count)).await??);
        *prepared.resolved.lock() = Some(Arc::clone(&found));
        Ok(found)
    }

    /// Like [`resolved`](Self::resolved). The next execution samples undeclared topics again.
    pub(super) async fn resolved_for_execution(
        &mut self,
        prepared: &Prepared,
        text: &str,
    ) -> Result<Arc<Resolved>> {
        let resolved = self.resolved(prepared, text).await?;
        prepared.resolved.lock().take_if(|cached| !cached.is_declared);
        Ok(resolved)
    }

    /// Lets the compiler give each placeholder the type that its context requires.
    async fn infer_types(
        &mut self,
        resolved: &Resolved,
        placeholders: &[Placeholder],
    ) -> Result<()> {
        let parameters: Vec<_> = placeholders.iter().cloned().map(Parameter::Untyped).collect();
        let Command::Statement(parsed) = resolved.parse(&parameters)? else { return Ok(()) };
        // Without values, a valid statement can fail too. Its execution reports any real error.
        match parsed.statement {
            Sql::Select(query) => match self.describe_query(*query, resolved, parameters).await {
                Err(error) if error.is_fatal || error.state == SqlState::QueryCanceled => {
                    return Err(error);
                }
                _ => {}
            },
            Sql::InsertValues { target, columns, rows } => {
                let engine = resolved.snapshot.engine();
                let columns = insert_columns(resolved, &target, &columns)?;
                for (value, column) in rows.iter().flat_map(|row| row.iter().zip(&columns)) {
                    if let Expr::Placeholder(placeholder) = value {
                        placeholder.infer(&column.kind);
                    }
                    let mut compiler = Compiler::new(&[], &engine.functions, &engine.settings);
                    compiler.rules = Rules::Postgresql;
                    drop(compiler.compile(value));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Plans a query, and returns its columns.
    pub(super) async fn describe_query(
        &mut self,
        mut query: Query,
        resolved: &Resolved,
        parameters: Vec<Parameter>,
    ) -> Result<Vec<Field>> {
        let context = self.query_context(&mut query, resolved, parameters).await?;
        let columns = self.client.supervise(self.connection.describe(&query, context)).await??;
        Ok(query_fields(&query, &columns))
    }

    /// Adds the catalog to a query that needs it, and returns the query's other inputs.
    pub(super) async fn query_context(
        &mut self,
        query: &mut Query,
        resolved: &Resolved,
        parameters: Vec<Parameter>,
    ) -> Result<QueryContext> {
        let mut functions = None;
        if resolved.uses_catalog {
            let attach = catalog::attach(
                &self.connection,
                &self.settings,
                query,
                &resolved.text,
                &parameters,
            );
            functions = Some(self.client.supervise(attach).await??);
        }
        let on_error = self.settings.on_error();
        Ok(QueryContext { parameters, inferred: resolved.inferred.clone(), functions, on_error })
    }
}

fn declared_type(oid: Option<u32>) -> Result<Option<WireType>> {
    let Some(oid) = oid.filter(|oid| !UNSPECIFIED.contains(oid)) else { return Ok(None) };
    WireType::from_oid(oid).map(Some).ok_or_else(|| {
        Error::unsupported(format!("A parameter whose type has the OID {oid} is not supported."))
    })
}

/// Returns the columns that an `INSERT` statement writes.
pub(super) fn insert_columns(
    resolved: &Resolved,
    target: &str,
    names: &[String],
) -> Result<Vec<Column>> {
    let source = resolved.snapshot.engine().catalog.sources.get(target).ok_or_else(|| {
        let message = format!(
            "The stream or table {target} does not exist. To write to a topic, declare it with \
             CREATE STREAM or CREATE TABLE."
        );
        Error::new(SqlState::UndefinedTable, message)
    })?;
    let writable =
        source.visible_columns().filter(|column| !matches!(column.role, ColumnRole::Header(_)));
    let writable: Vec<_> = writable.cloned().collect();
    if names.is_empty() {
        return Ok(writable);
    }
    let find = |(index, name): (usize, &String)| match names::find(
        name,
        writable.iter().map(|column| &column.name[..]),
    ) {
        _ if names[..index].contains(name) => Err(Error::new(
            SqlState::DuplicateColumn,
            format!("The column {name} is listed twice."),
        )),
        Some(index) => Ok(writable[index].clone()),
        None if name.eq_ignore_ascii_case("ROWTIME") => {
            Ok(Column::value("ROWTIME", SqlType::Bigint))
        }
        None => Err(Error::new(
            SqlState::UndefinedColumn,
            format!("{target} has no column {name} to write."),
        )),
    };
    names.iter().enumerate().map(find).collect()
}
