//! Sessions for a protocol other than HTTP. Their statements pass the same checks as those of
//! requests.
//!
//! The futures of the server are boxed here. They are large, and an unoptimized build has a copy on
//! the stack for each caller.

use std::sync::Arc;

use ottla_http_server::Login;
use ottla_sql::Engine;
use ottla_sql::SqlState;
use ottla_sql::datetime::ZONE_SETTING;
use ottla_sql::datum::{Datum, Row};
use ottla_sql::functions::FunctionRegistry;
use ottla_sql::json::Json;
use ottla_sql::parser::request::{Command, Print};
use ottla_sql::parser::syntax::{Expr, Query};
use ottla_sql::parser::{Parameter, substitute};
use ottla_sql::row_error::{ON_ERROR_SETTING, OnError};
use ottla_sql::rules::{LANGUAGE_PROPERTY, Language};
use ottla_sql::types::{Column, SqlType};
use ottla_sql::undeclared::{InferredSource, TopicName};
use tokio::sync::mpsc;

use crate::SqlConfig;
use crate::error::{ApiError, BAD_REQUEST, SERVER_ERROR};
use crate::http::App;
pub use crate::http::inserts::json_value;
pub use crate::json::datum as datum_json;
use crate::overrides;
use crate::rights::{Rights, Scope};
use crate::select::{self, ResultItem, RowStream};
use crate::server::{Metastore, Server};
pub use crate::statements::insert::InsertOutcome;
use crate::statements::{self, Session, insert};

/// Maximum total size of a session's settings and variables.
const SESSION_BYTES_MAX: usize = 1 << 20;

/// A handle to a SQL server, which opens sessions.
#[derive(Clone)]
pub struct SqlService(pub(crate) Arc<App>);

impl SqlService {
    /// Returns the server's settings.
    #[must_use]
    pub fn config(&self) -> &SqlConfig {
        &self.0.config
    }

    /// Opens a session for an authenticated client.
    ///
    /// # Errors
    /// Fails if the server cannot read its stored statements.
    pub async fn connect(&self, login: &Login) -> Result<Connection, ApiError> {
        let server = Arc::clone(Box::pin(self.0.server()).await?);
        let session = Session {
            keeps_types: true,
            language: Some(Language::Postgresql),
            ..Session::for_login(login.clone())
        };
        Ok(Connection { server, session })
    }
}

/// The streams, tables, views and functions that a caller may see at one point in time.
#[derive(Clone)]
pub struct Snapshot {
    visible: Arc<Metastore>,
    /// The server's state, of which `visible` is a part.
    origin: Arc<Metastore>,
}

impl Snapshot {
    /// Returns the engine, which has the catalog.
    #[must_use]
    pub fn engine(&self) -> &Engine {
        &self.visible.engine
    }

    /// Returns the statement that created a stream, a table or a materialized view.
    #[must_use]
    pub fn statement(&self, name: &str) -> Option<&str> {
        self.visible.statements.get(name).map(String::as_str)
    }
}

/// The inputs of a query besides its syntax tree.
#[derive(Clone, Default)]
pub struct QueryContext {
    /// The parameters with which the query was parsed, for the servers to which it is forwarded.
    pub parameters: Vec<Parameter>,
    /// The undeclared topics that have already been sampled.
    pub inferred: Vec<InferredSource>,
    /// Replaces the server's functions.
    pub functions: Option<Arc<FunctionRegistry>>,
    /// Replaces the server's choice for failed rows.
    pub on_error: Option<OnError>,
}

/// A client's session.
pub struct Connection {
    server: Arc<Server>,
    session: Session,
}

impl Connection {
    /// Returns the streams, tables and views that the caller may see.
    ///
    /// # Errors
    /// Fails if the ACLs cannot be read.
    pub async fn snapshot(&self) -> Result<Snapshot, ApiError> {
        let origin = self.server.metastore();
        let Some(rights) = Rights::of(&self.server, &self.session)? else {
            return Ok(Snapshot { visible: Arc::clone(&origin), origin });
        };
        let topics = Box::pin(Scope::topics_for_listing(&self.server, &origin.engine)).await;
        let scope = Scope::new(&rights, &origin.engine).with_topics(topics.as_ref());
        Ok(Snapshot { visible: Arc::new(scope.visible_part(&origin)), origin })
    }

    /// Returns true if no statement has been applied since the snapshot was taken.
    #[must_use]
    pub fn is_current(&self, snapshot: &Snapshot) -> bool {
        Arc::ptr_eq(&snapshot.origin, &self.server.metastore())
    }

    /// Rejects a stream or table that the caller may not write, before any rows are converted for it.
    ///
    /// # Errors
    /// Fails if the caller lacks the right, or if the ACLs cannot be read.
    pub fn authorize_insert(&self, target: &str) -> Result<(), ApiError> {
        insert::authorize(&self.server, &self.session, &self.server.metastore(), target)
    }

    /// Replaces each `${name}`. The text of a session without variables stays the same, because
    /// some drivers put their users' data into it.
    ///
    /// # Errors
    /// Fails if a variable is not defined.
    pub fn substitute(&self, text: String) -> Result<String, ApiError> {
        let variables = &self.session.variables;
        if variables.is_empty() || !self.session.substitutes_variables(&self.server) {
            return Ok(text);
        }
        substitute(&text, variables).map_err(ApiError::from)
    }

    /// Returns the topics that a query may read without a declaration, sorted by name.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable.
    pub async fn topics(&self) -> Result<Vec<String>, ApiError> {
        Ok(Box::pin(select::visible_topics(&self.server, &self.session))
            .await?
            .into_keys()
            .collect())
    }

    /// Infers the columns of the topics that some of a query's names refer to.
    ///
    /// # Errors
    /// Fails if a name is ambiguous, or a topic cannot be read.
    pub async fn infer(
        &self,
        query: &Query,
        names: &[&str],
    ) -> Result<Vec<InferredSource>, ApiError> {
        let names = TopicName::all_in(query, names);
        Box::pin(select::infer_sources_for(
            &self.server,
            &self.session,
            &names,
            Language::Postgresql,
        ))
        .await
    }

    /// Plans a query without running it, and returns its columns.
    ///
    /// # Errors
    /// Fails if the query is invalid.
    pub async fn describe(
        &self,
        query: &Query,
        context: QueryContext,
    ) -> Result<Vec<Column>, ApiError> {
        Box::pin(select::describe(&self.server, query, self.session_for(context))).await
    }

    /// Starts a query. Dropping the result stops it.
    ///
    /// # Errors
    /// Fails if the query is invalid or cannot start.
    pub async fn query(
        &self,
        query: &Query,
        text: &str,
        context: QueryContext,
    ) -> Result<Rows, ApiError> {
        self.check_on_error(&context)?;
        let session = self.session_for(context);
        let (result, notices) = Box::pin(select::start(&self.server, query, text, session)).await?;
        Ok(Rows {
            columns: result.columns,
            notices: notices.lines().cloned().collect(),
            is_continuous: query.emit.is_some(),
            source: RowSource::Query(result.rows),
        })
    }

    /// Starts `PRINT`, whose rows are lines of text.
    ///
    /// # Errors
    /// Fails if the topic cannot be read.
    pub async fn print(&self, print: &Print, text: &str) -> Result<Rows, ApiError> {
        let printed =
            Box::pin(select::print::run(&self.server, print, text, &self.session)).await?;
        Ok(Rows {
            columns: vec![Column::value("LINE", SqlType::String)],
            notices: Vec::new(),
            is_continuous: true,
            source: RowSource::Print(printed.lines),
        })
    }

    /// Executes any other statement, and returns its response entity if it has one.
    ///
    /// # Errors
    /// Fails if the statement is invalid, is not allowed or fails.
    pub async fn execute(&mut self, command: Command) -> Result<Option<Json>, ApiError> {
        statements::check_overrides(&self.server.config, &command)?;
        let mut next = self.session.clone();
        if let Command::Statement(parsed) = &command {
            next.apply(&parsed.statement)?;
        }
        if next.language != self.session.language {
            let message = format!("{LANGUAGE_PROPERTY} applies only to requests over HTTP.");
            return Err(ApiError::new(BAD_REQUEST, message));
        }
        if next.properties.get(ZONE_SETTING) != self.session.properties.get(ZONE_SETTING) {
            return Err(ApiError::new(BAD_REQUEST, "Use SET TIME ZONE to change the time zone."));
        }
        let entries = next.properties.iter().chain(&next.variables);
        if entries.map(|(name, value)| name.len() + value.len()).sum::<usize>() > SESSION_BYTES_MAX
        {
            let message =
                format!("A session's settings and variables may have {SESSION_BYTES_MAX} bytes.");
            return Err(ApiError::new(BAD_REQUEST, message));
        }
        let session = self.session.clone();
        let mut entities =
            Box::pin(statements::run_parsed(&self.server, vec![command], session)).await?;
        self.session = next;
        Ok(entities.pop())
    }

    /// Inserts the rows up to the first invalid one, and waits for their acknowledgments.
    pub async fn insert(
        &self,
        target: &str,
        columns: &[String],
        rows: Vec<Vec<Expr>>,
    ) -> InsertOutcome {
        Box::pin(insert::write_rows(&self.server, &self.session, target, columns, rows)).await
    }

    /// Returns the server's choice for failed rows.
    #[must_use]
    pub fn default_on_error(&self) -> OnError {
        self.session.on_error(&self.server.metastore().engine)
    }

    /// Checks that requests may override the server's choice for failed rows.
    fn check_on_error(&self, context: &QueryContext) -> Result<(), ApiError> {
        let Some(choice) = context.on_error.filter(|choice| *choice != self.default_on_error())
        else {
            return Ok(());
        };
        overrides::check(&self.server.config.settings, ON_ERROR_SETTING, choice.name())
            .map_err(|error| ApiError::new(BAD_REQUEST, error))
    }

    /// Sets the time zone of the following statements. `None` is UTC.
    pub fn set_time_zone(&mut self, name: Option<&str>) {
        match name {
            Some(name) => self.session.properties.insert(ZONE_SETTING.to_owned(), name.to_owned()),
            None => self.session.properties.remove(ZONE_SETTING),
        };
    }

    /// Removes the session's settings and variables.
    pub fn reset(&mut self) {
        self.session.properties.clear();
        self.session.variables.clear();
    }

    fn session_for(&self, context: QueryContext) -> Session {
        let QueryContext { parameters, inferred, functions, on_error } = context;
        let mut session = Session { parameters, inferred, functions, ..self.session.clone() };
        let on_error = on_error.filter(|choice| *choice != self.default_on_error());
        session
            .properties
            .extend(on_error.map(|choice| (ON_ERROR_SETTING.to_owned(), choice.name().to_owned())));
        session
    }
}

/// The result of a running query.
pub struct Rows {
    pub columns: Vec<Column>,
    /// Remarks that are known before the query runs.
    pub notices: Vec<String>,
    /// Whether the query waits for new records.
    pub is_continuous: bool,
    source: RowSource,
}

enum RowSource {
    Query(RowStream),
    Print(mpsc::Receiver<String>),
}

/// An item of a result.
#[derive(Debug)]
pub enum Item {
    Row(Row),
    /// A deleted row, in which only the key columns have values.
    Deletion(Row),
    /// All of the query's problems so far.
    Warning(String),
    /// The query has failed or was terminated.
    Error(Box<ApiError>),
}

impl Rows {
    /// Waits for further items, or returns `None` at the end. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Vec<Item>> {
        let convert = |item| match item {
            ResultItem::Row(row) => Some(Item::Row(row)),
            ResultItem::Deletion(row) => Some(Item::Deletion(row)),
            ResultItem::Warning(warning) => Some(Item::Warning(warning.to_string())),
            ResultItem::Error(error) => Some(Item::Error(error)),
            ResultItem::Final(select::TERMINATED) => {
                let error = ApiError::new(SERVER_ERROR, "The query was terminated.");
                Some(Item::Error(Box::new(error.with_state(SqlState::QueryCanceled))))
            }
            ResultItem::Final(_)
            | ResultItem::Progress(_)
            | ResultItem::SnapshotEnd
            | ResultItem::KeyFound(_)
            | ResultItem::Frontier(_) => None,
        };
        Some(match &mut self.source {
            RowSource::Query(rows) => rows.next().await?.into_iter().filter_map(convert).collect(),
            RowSource::Print(lines) => vec![Item::Row(vec![Datum::string(lines.recv().await?)])],
        })
    }
}
