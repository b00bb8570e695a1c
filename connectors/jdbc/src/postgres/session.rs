//! The JDBC connectors' connection to PostgreSQL, and its error classification.
//!
//! A pooler such as PgBouncer rejects most startup parameters, and may run each transaction in a
//! different session that it shares with other clients. Settings are therefore local to each
//! transaction.

use ottla_connect_api::ConnectError;
use ottla_connectors_postgres::connection::{Connection, FORMATS, Purpose, Row};
use ottla_connectors_postgres::error::{PgError, failed};
use ottla_connectors_postgres::settings::Server;
use ottla_connectors_postgres::source::catalog::literal;
use ottla_connectors_postgres::source::types::PgTypes;

use crate::{DatabaseError, Dialect};

/// A connection to PostgreSQL.
pub struct Postgres {
    pub(super) connection: Connection,
    /// The database's types, loaded when the source first needs them.
    pub(super) types: PgTypes,
    /// Statements that begin a transaction and apply its settings. They return one row.
    pub(super) begin_sql: String,
}

/// The effect of row-level security on the rows that the user can select.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowSecurity {
    /// All rows are visible, or a policy for this user or its roles selects them.
    Intended,
    /// Only policies for all users select the rows.
    Filtered,
    /// No policy shows any row.
    Denied,
}

impl Postgres {
    /// Looks up the policies of a table, whose name is as written in SQL.
    pub(super) async fn row_security(&mut self, table: &str) -> Result<RowSecurity, PgError> {
        // All rows are visible if a permissive policy and all restrictive policies are `true`.
        let sql = format!(
            "WITH policies AS (SELECT polpermissive, pg_get_expr(polqual, polrelid) = 'true' AS is_open, \
                 0 <> ALL (polroles) AS is_named \
               FROM pg_policy WHERE polrelid = to_regclass({0}) AND polcmd IN ('r', '*') \
               AND EXISTS (SELECT FROM unnest(polroles) r WHERE r = 0 OR pg_has_role(r, 'USAGE'))) \
             SELECT EXISTS (SELECT FROM policies WHERE polpermissive) \
             WHERE row_security_active(to_regclass({0})::oid) \
             AND (NOT EXISTS (SELECT FROM policies WHERE polpermissive) \
               OR NOT EXISTS (SELECT FROM policies WHERE is_named) \
                 AND (NOT EXISTS (SELECT FROM policies WHERE polpermissive AND is_open) \
                   OR EXISTS (SELECT FROM policies WHERE NOT polpermissive AND NOT is_open)))",
            literal(table)
        );
        Ok(match self.connection.query(&sql).await?.concat().pop().flatten().as_deref() {
            None => RowSecurity::Intended,
            Some("t") => RowSecurity::Filtered,
            Some(_) => RowSecurity::Denied,
        })
    }
}

impl Dialect for Postgres {
    type Server = Server;
    type Error = PgError;
    const QUOTE: char = '"';

    async fn open(server: &Server) -> Result<Postgres, ConnectError> {
        let context = format!("cannot connect to database {} on {}", server.database, server.host);
        let mut server = server.clone();
        let search_path = server.session.extract_if(.., |(name, _)| *name == "search_path").last();
        let settings: Vec<String> = FORMATS
            .into_iter()
            // This keeps the order of day and month that is set for the database or role.
            .chain([("DateStyle", "ISO")])
            .chain(search_path.iter().map(|(name, path)| (*name, path.as_str())))
            .map(|(name, value)| format!("set_config('{name}', {}, true)", literal(value)))
            .collect();
        let begin_sql = format!("BEGIN; SELECT {}", settings.join(", "));
        let connection =
            Connection::open(&server, Purpose::UserQueries).await.map_err(failed(&context))?;
        Ok(Postgres { connection, types: PgTypes::new(), begin_sql })
    }

    async fn begin(&mut self) -> Result<(), PgError> {
        self.connection.query(&self.begin_sql).await.map(drop)
    }

    async fn query(&mut self, sql: &str) -> Result<Vec<Row>, PgError> {
        self.connection.query(sql).await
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
        PgError::is_row_error(self)
    }

    fn is_already_exists(&self) -> bool {
        ["42P07", "42701", "42710", "23505"].contains(&self.code())
    }

    fn into_task_error(self, action: &str) -> ConnectError {
        self.into_connect(action)
    }
}
