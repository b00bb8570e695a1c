//! The JDBC connectors' connection to PostgreSQL, and its error classification.

use ottla_connect_api::ConnectError;
use ottla_connectors_postgres::connection::{Connection, Purpose};
use ottla_connectors_postgres::error::{PgError, failed};
use ottla_connectors_postgres::settings::Server;
use ottla_connectors_postgres::source::types::PgTypes;

use crate::{DatabaseError, Dialect};

/// A connection to PostgreSQL.
pub struct Postgres {
    pub(super) connection: Connection,
    /// The database's types, loaded when the source first needs them.
    pub(super) types: PgTypes,
}

impl Dialect for Postgres {
    type Server = Server;
    type Error = PgError;
    const QUOTE: char = '"';

    async fn open(server: &Server) -> Result<Postgres, ConnectError> {
        let context = format!("cannot connect to database {} on {}", server.database, server.host);
        let connection =
            Connection::open(server, Purpose::UserQueries).await.map_err(failed(&context))?;
        Ok(Postgres { connection, types: PgTypes::new() })
    }

    async fn run(&mut self, sql: &str) -> Result<(), PgError> {
        self.connection.query(sql).await.map(drop)
    }

    async fn close(self) {
        self.connection.close().await;
    }
}

impl DatabaseError for PgError {
    fn is_row_error(&self) -> bool {
        // Invalid values, constraint violations, view check options, and exceptions raised by
        // triggers.
        ["22", "23", "44", "P0"].iter().any(|class| self.code().starts_with(class))
    }

    fn is_already_exists(&self) -> bool {
        ["42P07", "42701", "42710", "23505"].contains(&self.code())
    }

    fn into_task_error(self, action: &str) -> ConnectError {
        self.into_connect(action)
    }
}
