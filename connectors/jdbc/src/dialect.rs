//! The database-specific behavior that both the sink and the source need.

use std::fmt::Display;

use ottla_connect_api::ConnectError;

/// An open connection that implements its database's SQL dialect.
pub trait Dialect: Sized + Send + 'static {
    /// A database's address and credentials.
    type Server: Send + Sync + 'static;
    type Error: DatabaseError;
    /// The identifier quote character.
    const QUOTE: char;

    /// Connects and logs in. The session keeps the server's time zone, so that queries, views,
    /// defaults and triggers behave as they do for the database's other clients.
    fn open(server: &Self::Server) -> impl Future<Output = Result<Self, ConnectError>> + Send;

    /// Begins a transaction, which the caller ends with `COMMIT`.
    fn begin(&mut self) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Runs a query with a small result. `None` represents null.
    fn query(
        &mut self,
        sql: &str,
    ) -> impl Future<Output = Result<Vec<Vec<Option<String>>>, Self::Error>> + Send;

    /// Runs a statement that takes no parameters and returns no rows.
    fn run(&mut self, sql: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Closes the connection. The server rolls back any open transaction.
    fn close(self) -> impl Future<Output = ()> + Send;
}

/// A connection or statement error.
pub trait DatabaseError: Display + Send + Sized {
    /// Returns true if a row's values caused the error, so the statement may succeed with other
    /// rows.
    fn is_row_error(&self) -> bool;

    /// Returns true if a table or column to be created already exists.
    fn is_already_exists(&self) -> bool;

    /// Converts the error to a retriable or fatal task error. `action` describes what failed.
    fn into_task_error(self, action: &str) -> ConnectError;
}

/// A table name, optionally qualified by a schema, which MySQL calls a database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableName {
    pub schema: Option<String>,
    pub name: String,
}

impl TableName {
    /// Parses a dotted name whose last two parts are the schema and table, and also returns the
    /// number of parts. A quoted part may contain dots.
    pub fn parse(full: &str, quote: char) -> (TableName, usize) {
        let mut parts = Vec::new();
        let mut rest = full;
        while !rest.is_empty() {
            let quoted = rest.strip_prefix(quote).and_then(|inner| inner.split_once(quote));
            let (part, remainder) = match quoted {
                Some((part, "")) => (part, ""),
                Some((part, remainder)) if remainder.starts_with('.') => (part, &remainder[1..]),
                _ => rest.split_once('.').unwrap_or((rest, "")),
            };
            parts.push(part);
            rest = remainder;
        }
        let is_whole = full.ends_with('.') || parts.iter().any(|part| part.is_empty());
        let (schema, name) = match parts.as_slice() {
            [.., schema, name] if !is_whole => (Some((*schema).to_owned()), *name),
            [name] if !is_whole => (None, *name),
            _ => (None, full),
        };
        (TableName { schema, name: name.to_owned() }, parts.len())
    }

    /// Returns the name used in messages and offsets.
    pub fn full_name(&self) -> String {
        Quotes(None).table(self)
    }
}

/// The identifier quote character, or `None` if identifiers are not quoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quotes(pub Option<char>);

impl Quotes {
    pub fn name(self, name: &str) -> String {
        match self.0 {
            Some(quote) => {
                format!("{quote}{}{quote}", name.replace(quote, &format!("{quote}{quote}")))
            }
            None => name.to_owned(),
        }
    }

    pub fn table(self, table: &TableName) -> String {
        match &table.schema {
            Some(schema) => format!("{}.{}", self.name(schema), self.name(&table.name)),
            None => self.name(&table.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_named_as_in_sql() {
        let name = |full: &str| Quotes(Some('"')).table(&TableName::parse(full, '"').0);
        assert_eq!(name("srv.public.a"), r#""public"."a""#);
        assert_eq!(name(r#"shop."Orders""#), r#""shop"."Orders""#);
        assert_eq!(name(r#""srv.public.a""#), r#""srv.public.a""#);
        assert_eq!(name(r#""my shop"."a.b""#), r#""my shop"."a.b""#);
        assert_eq!(name("orders"), r#""orders""#);
        assert_eq!(name(r#"a"b"#), r#""a""b""#);
    }
}
