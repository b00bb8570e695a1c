//! The JDBC connectors' connection to MySQL or MariaDB, and its error classification.

use ottla_connect_api::ConnectError;
use ottla_connectors_mysql::client::{Connection, MySqlError, Row, Server, failed};

use crate::{DatabaseError, Dialect};

/// Error codes for a table or column that already exists.
const ALREADY_EXISTS: [u16; 2] = [1050, 1060];
/// Error codes for a row that is too large, fails a view's check option, or has a geometry with the
/// wrong SRID.
const ROW_ERRORS: [u16; 3] = [1118, 1369, 3643];
/// Codes of row errors whose message names a column, constraint or limit, but quotes no value.
const WITHOUT_VALUES: [u16; 10] = [1048, 1153, 1264, 1265, 1364, 1406, 1451, 1452, 3819, 4025];

/// A connection to MySQL or MariaDB.
pub struct MySql {
    pub(super) connection: Connection,
    /// Whether the source's current query has more rows.
    pub(super) has_rows: bool,
}

impl Dialect for MySql {
    type Server = Server;
    type Error = MySqlError;
    const QUOTE: char = '`';

    async fn open(server: &Server) -> Result<MySql, ConnectError> {
        let context = format!("cannot connect to database {} on {}", server.database, server.host);
        let connection =
            Connection::open_in_default_zone(server).await.map_err(failed(&context))?;
        Ok(MySql { connection, has_rows: false })
    }

    async fn begin(&mut self) -> Result<(), MySqlError> {
        self.run("BEGIN").await
    }

    async fn query(&mut self, sql: &str) -> Result<Vec<Row>, MySqlError> {
        self.connection.query(sql).await
    }

    async fn run(&mut self, sql: &str) -> Result<(), MySqlError> {
        self.connection.execute(sql).await.map(drop)
    }

    async fn close(self) {
        self.connection.close().await;
    }
}

impl DatabaseError for MySqlError {
    fn is_row_error(&self) -> bool {
        self.is_row_error() || ROW_ERRORS.contains(&self.code())
    }

    fn is_already_exists(&self) -> bool {
        ALREADY_EXISTS.contains(&self.code())
    }

    fn into_task_error(self, action: &str) -> ConnectError {
        if !matches!(self, MySqlError::Server { .. }) || WITHOUT_VALUES.contains(&self.code()) {
            return self.into_connect(action);
        }
        let complete = format!("{action}: {self}");
        let error = self.without_values().into_connect(action);
        if error.message == complete { error } else { error.with_sensitive_message(complete) }
    }
}

/// Returns a value from a row, or an empty string for null.
pub(super) fn cell(row: &Row, index: usize) -> &str {
    row.get(index).and_then(Option::as_deref).unwrap_or_default()
}
