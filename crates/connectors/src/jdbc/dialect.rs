//! A kind of database, as far as sink and source need the same of it.

use std::fmt::Display;

use ottla_connect_api::ConnectError;

/// An open connection that speaks the SQL of its kind of database.
pub trait Dialect: Sized + Send + 'static {
    /// A database with its user.
    type Server: Send + Sync + 'static;
    type Error: DatabaseError;
    /// Character around names.
    const QUOTE: char;

    /// Connects and logs in. The session keeps the server's time zone, so that queries, views, defaults and triggers mean the
    /// same as for the database's other clients.
    fn open(server: &Self::Server) -> impl Future<Output = Result<Self, ConnectError>> + Send;

    /// Runs a statement without parameters and rows.
    fn run(&mut self, sql: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Ends the connection. The server rolls back what was begun.
    fn close(self) -> impl Future<Output = ()> + Send;
}

/// A failure of a connection or statement.
pub trait DatabaseError: Display + Send + Sized {
    /// True if the values of a row are at fault, so that the statement may succeed with other rows.
    fn is_of_row(&self) -> bool;

    /// True if a table or column that was to be made is there already.
    fn is_made_already(&self) -> bool;

    /// The failure of a task, with what was attempted: one that is repeated, or its end.
    fn of_task(self, action: &str) -> ConnectError;
}

/// A table, in its schema or the default one. MySQL's word for a schema is database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableName {
    pub schema: Option<String>,
    pub name: String,
}

impl TableName {
    /// The last part of a name with points, in the schema before it, and the number of parts. A part in quotes may have points.
    pub fn parse(full: &str, quote: char) -> (TableName, usize) {
        let mut parts = Vec::new();
        let mut rest = full;
        while !rest.is_empty() {
            let quoted = rest.strip_prefix(quote).and_then(|inner| inner.split_once(quote));
            let (part, behind) = match quoted {
                Some((part, "")) => (part, ""),
                Some((part, behind)) if behind.starts_with('.') => (part, &behind[1..]),
                _ => rest.split_once('.').unwrap_or((rest, "")),
            };
            parts.push(part);
            rest = behind;
        }
        let is_whole = full.ends_with('.') || parts.iter().any(|part| part.is_empty());
        let (schema, name) = match parts.as_slice() {
            [.., schema, name] if !is_whole => (Some((*schema).to_owned()), *name),
            [name] if !is_whole => (None, *name),
            _ => (None, full),
        };
        (TableName { schema, name: name.to_owned() }, parts.len())
    }

    /// Name for messages and offsets.
    pub fn full_name(&self) -> String {
        Quotes(None).table(self)
    }
}

/// Character around names in SQL, if they have any.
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
