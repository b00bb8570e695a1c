//! A client's session, which handles its messages in order.

mod control;
mod execute;
mod extended;
mod load;
mod prepared;
mod results;

use std::collections::HashMap;
use std::sync::Arc;

use ottla_http_server::Login;
use ottla_sql::budget::MemoryBudget;
use ottla_sql::parser::{check_size, statement_ranges};
use ottla_sql_server::connection::{Connection, SqlService};
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse, ReadyForQuery};
use pgwire::messages::startup::ParameterStatus;
use tokio::time::Instant;

use crate::client::{Client, Incoming, MEMORY, without_nulls};
use crate::error::{Error, Result, SqlState};
use crate::settings::Settings;
use crate::statement::Statement;
use crate::transaction::Transaction;
use execute::Outcome;
use extended::Portal;
use prepared::Prepared;

/// Maximum memory for the prepared statements and the parameters of one session.
const SESSION_BYTES_MAX: usize = 64 << 20;

/// An authenticated client and its state.
pub(crate) struct Session {
    client: Client,
    service: SqlService,
    connection: Connection,
    login: Login,
    settings: Settings,
    /// The values of the settings that the client was last told.
    reported: Vec<(&'static str, String)>,
    may_have_new_settings: bool,
    transaction: Transaction,
    statements: HashMap<String, Arc<Prepared>>,
    portals: HashMap<String, Portal>,
    memory: Arc<MemoryBudget>,
    /// Whether the client has sent nothing since `ReadyForQuery`.
    is_idle: bool,
    /// Whether an error in the extended protocol discards the messages before the next `Sync`.
    awaits_sync: bool,
}

impl Session {
    pub fn new(
        client: Client,
        service: SqlService,
        connection: Connection,
        login: Login,
        settings: Settings,
    ) -> Self {
        let message = format!(
            "The prepared statements and parameters of a connection may take {SESSION_BYTES_MAX} \
             bytes of memory. Close some statements."
        );
        Self {
            client,
            service,
            connection,
            login,
            settings,
            reported: Vec::new(),
            may_have_new_settings: true,
            transaction: Transaction::default(),
            statements: HashMap::new(),
            portals: HashMap::new(),
            memory: MemoryBudget::new(SESSION_BYTES_MAX, message, Some(Arc::clone(&MEMORY))),
            is_idle: true,
            awaits_sync: false,
        }
    }

    /// Serves the client until it disconnects.
    pub async fn run(mut self: Box<Self>) {
        if let Err(error) = self.serve().await {
            tracing::debug!(error.message, "the session of a PostgreSQL client has ended");
            self.portals.clear();
            self.client.close_with(&error).await;
        }
    }

    async fn serve(&mut self) -> Result<()> {
        self.send_ready()?;
        loop {
            self.client.flush_if_full().await?;
            let incoming = self.client.read().await?;
            if std::mem::take(&mut self.is_idle) {
                self.client.ignore_cancellations();
            }
            let is_simple = matches!(
                incoming,
                Incoming::Message(Frontend::Query(_)) | Incoming::InvalidText { is_simple: true }
            );
            let outcome = match incoming {
                Incoming::Message(Frontend::Terminate(_)) => return self.client.flush().await,
                Incoming::Message(Frontend::Sync(_)) => {
                    self.awaits_sync = false;
                    self.send_ready()?;
                    continue;
                }
                _ if self.awaits_sync => continue,
                Incoming::Message(message) => Box::pin(self.handle(message)).await,
                Incoming::InvalidText { .. } => Err(Error::new(
                    SqlState::CharacterNotInRepertoire,
                    "The statement is not UTF-8.",
                )),
            };
            match outcome {
                Ok(()) => {}
                Err(error) if error.is_fatal => return Err(error),
                Err(error) => {
                    self.client.send_error(&self.transaction.explain(error))?;
                    self.transaction.record_failure();
                    self.awaits_sync = !is_simple;
                }
            }
            if is_simple {
                self.send_ready()?;
            }
        }
    }

    async fn handle(&mut self, message: Frontend) -> Result<()> {
        self.start_timer();
        match message {
            Frontend::Query(query) => self.simple_query(&query.query).await,
            Frontend::Parse(parse) => self.parse(parse).await,
            Frontend::Bind(bind) => self.bind(bind),
            Frontend::Describe(describe) => self.describe(describe).await,
            Frontend::Execute(execute) => self.execute(execute).await,
            Frontend::Close(close) => self.close(close),
            Frontend::Flush(_) => self.client.flush().await,
            // A client learns of the failure of its load only after sending more data.
            Frontend::CopyData(_) | Frontend::CopyDone(_) | Frontend::CopyFail(_) => Ok(()),
            _ => {
                Err(Error::fatal(SqlState::ProtocolViolation, "The message is not expected here."))
            }
        }
    }

    async fn simple_query(&mut self, text: &str) -> Result<()> {
        self.statements.remove("");
        self.portals.remove("");
        check_size(text)?;
        let mut is_empty = true;
        for (start, end) in statement_ranges(text) {
            self.start_timer();
            self.client.flush_if_full().await?;
            let prepared = self.prepare(text[start..end].to_owned(), &[], true).await?;
            if matches!(prepared.statement, Statement::Empty) {
                continue;
            }
            is_empty = false;
            match self.start(&prepared, Vec::new()).await? {
                Outcome::Done(tag) => self.send_complete(tag)?,
                Outcome::Rows(mut result) => {
                    self.client.send(&result.description(&[])?)?;
                    self.send_rows(&mut result, &[], None).await?;
                }
            }
        }
        if is_empty { self.client.send(&EmptyQueryResponse::new()) } else { Ok(()) }
    }

    fn start_timer(&mut self) {
        self.client.deadline = self.settings.statement_timeout().map(|time| Instant::now() + time);
    }

    /// Ends the session if its user has lost access, like the next HTTP request would fail.
    fn check_login(&self) -> Result<()> {
        if self.service.config().http.still_accepts(&self.login) {
            return Ok(());
        }
        let message = "The password or the roles of this connection's user have changed.";
        Err(Error::fatal(SqlState::InvalidAuthorizationSpecification, message))
    }

    fn send_ready(&mut self) -> Result<()> {
        if !self.transaction.is_open() {
            self.transaction.commit();
            self.portals.clear();
        }
        if self.may_have_new_settings {
            if !self.transaction.is_open() {
                self.settings.commit();
                self.may_have_new_settings = false;
            }
            let current = self.settings.reported();
            for (name, value) in current.iter().filter(|entry| !self.reported.contains(entry)) {
                self.client
                    .send(&ParameterStatus::new((*name).to_owned(), without_nulls(value)))?;
            }
            self.reported = current;
        }
        self.is_idle = true;
        self.client.send(&ReadyForQuery::new(self.transaction.status()))
    }

    fn send_complete(&mut self, tag: String) -> Result<()> {
        self.transaction.record_completion();
        self.client.send(&CommandComplete::new(tag))
    }

    fn send_notice(&mut self, message: &str) -> Result<()> {
        if message.trim().is_empty() || !self.settings.shows("NOTICE") {
            return Ok(());
        }
        self.client.send_notice("NOTICE", SqlState::Success, message.trim_end())
    }

    fn send_warning(&mut self, message: &str) -> Result<()> {
        if !self.settings.shows("WARNING") {
            return Ok(());
        }
        self.client.send_notice("WARNING", SqlState::Warning, message)
    }
}
