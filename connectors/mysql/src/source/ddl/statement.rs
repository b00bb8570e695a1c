//! Classifies statements and extracts the tables they refer to. Performs no I/O.

use super::table::{self, Clause, UnloggedRows};
use super::tokens::{Cursor, Dialect, Token, tokens};
use crate::source::definition::{TableName, is_same};

/// Columns of a MariaDB sequence, which is a table with one row.
const SEQUENCE: &str = "next_not_cached_value BIGINT NOT NULL, minimum_value BIGINT NOT NULL, \
    maximum_value BIGINT NOT NULL, start_value BIGINT NOT NULL, increment BIGINT NOT NULL, \
    cache_size BIGINT UNSIGNED NOT NULL, cycle_option TINYINT(1) UNSIGNED NOT NULL, cycle_count BIGINT NOT NULL";

/// Modifiers between `CREATE` or `ALTER` and the object type.
const MODIFIERS: [&str; 4] = ["OR REPLACE", "ONLINE", "OFFLINE", "IGNORE"];

/// `ALTER TABLE` clauses that add or remove rows without logging them. A table whose tablespace is
/// discarded cannot be read until another is imported.
const UNLOGGED_ROWS: [&str; 7] = [
    "TRUNCATE PARTITION",
    "DROP PARTITION",
    "EXCHANGE PARTITION",
    "CONVERT PARTITION",
    "CONVERT TABLE",
    "IMPORT TABLESPACE",
    "IMPORT PARTITION",
];

/// A parsed statement. If its clauses cannot be parsed, it holds the error instead.
#[derive(Debug)]
pub enum Statement {
    Begin,
    Commit,
    Rollback,
    Savepoint(String),
    RollbackTo(String),
    /// The outcomes of an XA transaction. The XID is formatted as in the prepare event.
    XaCommit(String),
    XaRollback(String),
    /// Row changes that were logged in statement format, with the tables that they may target.
    Rows(Vec<TableName>),
    Truncate(TableName),
    /// `SET character_set_server`, the first statement in a schema history.
    ServerCharset(String),
    CreateDatabase {
        name: String,
        charset: Option<String>,
        if_not_exists: bool,
    },
    AlterDatabase {
        name: String,
        charset: Option<String>,
    },
    DropDatabase(String),
    /// `if_not_exists` means `IF NOT EXISTS`.
    CreateTable {
        name: TableName,
        if_not_exists: bool,
        body: Body,
    },
    AlterTable {
        name: TableName,
        to: Option<TableName>,
        clauses: Result<Vec<Clause>, String>,
    },
    /// A non-unique index.
    CreateIndex(TableName),
    RenameTables(Vec<(TableName, TableName)>),
    DropTables(Vec<TableName>),
    Other,
}

/// The source of a new table's definition.
#[derive(Debug)]
pub enum Body {
    Like(TableName),
    Clauses(Result<Vec<Clause>, String>),
}

/// A statement's tokens and its default database.
struct Parser<'a> {
    cursor: Cursor<'a>,
    database: &'a str,
    /// [`Dialect::coerces`]
    coerces: bool,
}

impl Statement {
    /// Parses a statement whose default database is `database`.
    pub fn parse(sql: &str, database: &str, dialect: Dialect) -> Statement {
        match sql {
            "BEGIN" => Statement::Begin,
            _ => {
                let tokens = tokens(sql, dialect);
                let mut parser =
                    Parser { cursor: Cursor(&tokens), database, coerces: dialect.coerces };
                parser.statement().unwrap_or(Statement::Other)
            }
        }
    }

    /// Returns the table and the operation if the statement changes rows without logging them.
    pub fn unlogged_rows(&self) -> Option<(&TableName, &UnloggedRows)> {
        let Statement::AlterTable { name, clauses: Ok(clauses), .. } = self else { return None };
        let Clause::UnloggedRows(operation) = clauses.first()? else { return None };
        Some((name, operation))
    }
}

impl Parser<'_> {
    fn statement(&mut self) -> Option<Statement> {
        let cursor = &mut self.cursor;
        if cursor.eat("SET STATEMENT") {
            while !cursor.eat("FOR") {
                cursor.take()?;
            }
        }
        Some(if cursor.eat("CREATE") {
            self.create()?
        } else if cursor.eat("ALTER") {
            self.alter()?
        } else if cursor.eat("DROP") {
            self.removal()?
        } else if cursor.eat_any(&["RENAME TABLE", "RENAME TABLES"]) {
            cursor.eat("IF EXISTS");
            let pair = |mut part: Parser<'_>| {
                let from = part.table()?;
                part.cursor.eat("TO");
                Some((from, part.table()?))
            };
            Statement::RenameTables(self.parts().map(pair).collect::<Option<_>>()?)
        } else if cursor.eat_any(&["TRUNCATE TABLE", "TRUNCATE"]) {
            Statement::Truncate(self.table()?)
        } else if cursor.eat("SET character_set_server") {
            cursor.symbol('=');
            Statement::ServerCharset(cursor.name()?.to_owned())
        } else if cursor.eat_any(&["BEGIN", "XA START"]) {
            Statement::Begin
        } else if cursor.eat("SAVEPOINT") {
            Statement::Savepoint(cursor.name()?.to_owned())
        } else if cursor.eat("ROLLBACK TO") {
            Statement::RollbackTo(cursor.name()?.to_owned())
        } else if cursor.eat("ROLLBACK") {
            Statement::Rollback
        } else if cursor.eat("COMMIT") {
            Statement::Commit
        } else if cursor.eat("XA COMMIT") {
            Statement::XaCommit(xid(cursor.0)?)
        } else if cursor.eat("XA ROLLBACK") {
            Statement::XaRollback(xid(cursor.0)?)
        } else if cursor.is_at(&["INSERT", "UPDATE", "DELETE", "REPLACE", "LOAD", "WITH"]) {
            Statement::Rows(self.targets().unwrap_or_default())
        } else if cursor.is_at(&["SELECT", "DO"]) {
            // A query is logged only if it calls a function that changes rows.
            Statement::Rows(Vec::new())
        } else {
            Statement::Other
        })
    }

    /// Returns the tables that a statement may change, without those that it certainly only reads.
    fn targets(&mut self) -> Option<Vec<TableName>> {
        const OPTIONS: [&str; 7] =
            ["LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE", "INTO", "FROM"];
        if self.cursor.eat("LOAD") {
            return Some(vec![self.other_table()?]);
        }
        let is_insert = self.cursor.eat_any(&["INSERT", "REPLACE"]);
        while !is_insert && !self.cursor.eat_any(&["UPDATE", "DELETE"]) {
            self.cursor.take()?;
        }
        while self.cursor.eat_any(&OPTIONS) {}
        if is_insert {
            return Some(vec![self.table()?]);
        }
        let mut tables = self.joined_tables();
        let changed: Option<Vec<String>> = if self.cursor.eat("SET") {
            self.cursor.parts().map(assigned_table).collect()
        } else if self.cursor.eat_any(&["FROM", "USING"]) {
            let listed = tables.iter().map(|(name, _)| name.table.clone()).collect();
            tables.extend(self.joined_tables());
            Some(listed)
        } else {
            None
        };
        let is_changed = |name: &str| {
            changed.as_ref().is_none_or(|names| names.iter().any(|other| is_same(other, name)))
        };
        tables.retain(|(name, alias)| is_changed(&name.table) || is_changed(alias));
        Some(tables.into_iter().map(|(name, _)| name).collect())
    }

    /// Parses a list or join of tables. Returns each table with the next word, which may be an alias.
    fn joined_tables(&mut self) -> Vec<(TableName, String)> {
        let mut tables = Vec::new();
        let mut is_at_table = true;
        let mut is_join = false;
        loop {
            if is_at_table && let Some(name) = self.table() {
                let mut ahead = self.cursor;
                if ahead.eat("PARTITION") {
                    ahead.take();
                }
                ahead.eat("AS");
                tables.push((name, ahead.name().unwrap_or_default().to_owned()));
            }
            let cursor = &mut self.cursor;
            let joins = cursor.eat_any(&["JOIN", "STRAIGHT_JOIN"]);
            is_join |= joins;
            is_at_table = joins || cursor.symbol(',');
            let is_end = cursor.is_at(&["SET", "FROM", "WHERE", "ORDER", "RETURNING"])
                || (!is_join && cursor.is_at(&["USING"]));
            if !is_at_table && (is_end || cursor.take().is_none()) {
                return tables;
            }
        }
    }

    fn create(&mut self) -> Option<Statement> {
        let cursor = &mut self.cursor;
        while cursor.eat_any(&MODIFIERS) {}
        if cursor.eat_any(&["DATABASE", "SCHEMA"]) {
            let if_not_exists = cursor.eat("IF NOT EXISTS");
            let name = cursor.name()?.to_owned();
            return Some(Statement::CreateDatabase {
                name,
                charset: cursor.charset_option(),
                if_not_exists,
            });
        }
        let index = *cursor;
        let is_unique = cursor.eat("UNIQUE");
        if cursor.eat_any(&["INDEX", "FULLTEXT INDEX", "SPATIAL INDEX"]) {
            let name = self.indexed()?;
            if !is_unique {
                return Some(Statement::CreateIndex(name));
            }
            let clauses = Ok(vec![Clause::AddKey(table::key(Cursor(&index.0[2..]), None))]);
            return Some(Statement::AlterTable { name, to: None, clauses });
        }
        let is_sequence = cursor.eat("SEQUENCE");
        if !is_sequence && !cursor.eat("TABLE") {
            return None;
        }
        let if_not_exists = cursor.eat("IF NOT EXISTS");
        let name = self.table()?;
        let body = if is_sequence {
            Body::Clauses(table::parts(Cursor(&tokens(SEQUENCE, Dialect::default())), false))
        } else {
            self.body()?
        };
        Some(Statement::CreateTable { name, if_not_exists, body })
    }

    fn body(&mut self) -> Option<Body> {
        let group = self.cursor.group();
        let mut inner = Parser { cursor: group.unwrap_or(self.cursor), ..*self };
        if inner.cursor.eat("LIKE") {
            return inner.table().map(Body::Like);
        }
        let Some(group) = group else {
            return Some(Body::Clauses(Err("the statement does not list the columns".to_owned())));
        };
        let charset = self.cursor.charset_option();
        Some(Body::Clauses(table::parts(group, false).map(|mut clauses| {
            clauses.extend(charset.map(|name| Clause::Charset { name, converts: false }));
            clauses
        })))
    }

    fn alter(&mut self) -> Option<Statement> {
        let cursor = &mut self.cursor;
        let is_ignoring = cursor.is_at(&["IGNORE", "ONLINE IGNORE"]);
        while cursor.eat_any(&MODIFIERS) {}
        if cursor.eat_any(&["DATABASE", "SCHEMA"]) {
            let is_named = !cursor.is_at(&["DEFAULT", "CHARACTER", "CHARSET", "COLLATE"]);
            let name = if is_named { cursor.name()? } else { self.database }.to_owned();
            return Some(Statement::AlterDatabase { name, charset: cursor.charset_option() });
        }
        if !cursor.eat("TABLE") {
            return None;
        }
        cursor.eat("IF EXISTS");
        let name = self.table()?;
        if self.cursor.is_at(&UNLOGGED_ROWS) {
            let adds_rows = self.cursor.is_at(&["EXCHANGE", "IMPORT", "CONVERT TABLE"]);
            let creates_other_table = self.cursor.is_at(&["CONVERT PARTITION"]);
            let is_truncation = self.cursor.is_at(&["TRUNCATE", "DROP"]);
            let partition = self.cursor.eat("EXCHANGE PARTITION").then(|| self.cursor.name());
            let partition = partition.flatten().map(str::to_owned);
            let operation = UnloggedRows {
                other_table: self.other_table(),
                adds_rows,
                creates_other_table,
                is_truncation,
                partition,
            };
            let clauses = Ok(vec![Clause::UnloggedRows(operation)]);
            return Some(Statement::AlterTable { name, to: None, clauses });
        }
        let mut to = None;
        let mut clauses = Vec::new();
        for mut part in self.parts() {
            if !part.cursor.is_at(&["RENAME COLUMN", "RENAME INDEX", "RENAME KEY"])
                && part.cursor.eat_any(&["RENAME TO", "RENAME AS", "RENAME"])
            {
                part.cursor.symbol('=');
                to = part.table();
            } else {
                clauses.push(table::clause(part.cursor));
            }
        }
        if is_ignoring || self.coerces {
            clauses.push(Ok(vec![Clause::Coercion { deletes_duplicates: is_ignoring }]));
        }
        let clauses = clauses.into_iter().collect::<Result<Vec<_>, _>>().map(|all| all.concat());
        Some(Statement::AlterTable { name, to, clauses })
    }

    fn removal(&mut self) -> Option<Statement> {
        let cursor = &mut self.cursor;
        if cursor.eat_any(&["DATABASE", "SCHEMA"]) {
            cursor.eat("IF EXISTS");
            return Some(Statement::DropDatabase(cursor.name()?.to_owned()));
        }
        if cursor.eat("INDEX") {
            cursor.eat("IF EXISTS");
            let clauses = Ok(vec![Clause::DropKey(cursor.name()?.to_owned())]);
            return Some(Statement::AlterTable { name: self.indexed()?, to: None, clauses });
        }
        if !cursor.eat_any(&["TABLE", "TABLES", "SEQUENCE"]) {
            return None;
        }
        cursor.eat("IF EXISTS");
        Some(Statement::DropTables(self.parts().filter_map(|mut part| part.table()).collect()))
    }

    /// Parses the name after the next `TABLE` keyword.
    fn other_table(&mut self) -> Option<TableName> {
        while !self.cursor.eat("TABLE") {
            self.cursor.take()?;
        }
        self.table()
    }

    /// Parses the table name after `ON`.
    fn indexed(&mut self) -> Option<TableName> {
        while !self.cursor.eat("ON") {
            self.cursor.take()?;
        }
        self.table()
    }

    /// Parses a table name and skips MariaDB's `WAIT` or `NOWAIT` option.
    fn table(&mut self) -> Option<TableName> {
        let cursor = &mut self.cursor;
        let first = cursor.name()?;
        // A delete from several tables may list each of them as `table.*`.
        let name = if cursor.symbol('.') && !cursor.symbol('*') {
            TableName::new(first, cursor.name()?)
        } else {
            TableName::new(self.database, first)
        };
        if !cursor.eat("NOWAIT") && cursor.eat("WAIT") {
            cursor.take();
        }
        Some(name)
    }

    fn parts(&self) -> impl Iterator<Item = Parser<'_>> {
        self.cursor.parts().map(|cursor| Parser { cursor, ..*self })
    }
}

/// Returns the table or alias that qualifies the column of an assignment.
fn assigned_table(mut assignment: Cursor<'_>) -> Option<String> {
    let mut table = None;
    loop {
        let name = assignment.name()?;
        if !assignment.symbol('.') {
            return table;
        }
        table = Some(name.to_owned());
    }
}

/// Reads an XID as the server logs it: `X'6162',X'',1`.
fn xid(tokens: &[Token]) -> Option<String> {
    let [_, Token::Text(global), _, _, Token::Text(branch), _, Token::Word(format), ..] = tokens
    else {
        return None;
    };
    // The prepare event stores the format ID in only 32 bits.
    let format = format.parse::<u64>().ok()? as i32;
    Some(format!("X'{}',X'{}',{format}", global.to_ascii_lowercase(), branch.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_that_change_rows_without_row_events_are_recognized() {
        let parse = |sql| Statement::parse(sql, "d", Dialect::default());
        for (sql, expected) in [
            ("SELECT `d`.`f`()", ""),
            ("DO f()", ""),
            ("WITH c AS (SELECT 1) DELETE FROM t", "d.t"),
            ("REPLACE INTO percona.checksums (a) SELECT COUNT(*) FROM t", "percona.checksums"),
            ("UPDATE IGNORE t a JOIN e.u ON a.id = u.id SET x = 1, y = 2", "d.t e.u"),
            ("UPDATE t AS a JOIN e.u USING (id) SET a.x = u.x, a.y = 2", "d.t"),
            ("UPDATE t, e.u SET e.u.x = t.x WHERE t.id = u.id", "e.u"),
            ("DELETE a.* FROM t a LEFT JOIN e.u ON a.id = u.id", "d.a d.t"),
            ("DELETE FROM b USING t JOIN v USING (id) JOIN e.u b", "d.b e.u"),
            ("LOAD DATA INFILE 'f' REPLACE INTO TABLE t", "d.t"),
        ] {
            let Statement::Rows(tables) = parse(sql) else { panic!("{sql}") };
            let tables: Vec<String> = tables.iter().map(ToString::to_string).collect();
            assert_eq!(tables.join(" "), expected, "{sql}");
        }
        for (sql, expected) in [
            ("ALTER TABLE t TRUNCATE PARTITION p0, p1", Some((false, None, None))),
            ("ALTER TABLE t DROP PARTITION p0", Some((false, None, None))),
            (
                "ALTER TABLE t EXCHANGE PARTITION p0 WITH TABLE e.u",
                Some((true, Some("p0"), Some("u"))),
            ),
            ("ALTER TABLE t IMPORT TABLESPACE", Some((true, None, None))),
            ("ALTER TABLE t ADD PARTITION (PARTITION p2 VALUES LESS THAN (9))", None),
        ] {
            let statement = parse(sql);
            let found = statement.unlogged_rows().map(|(_, operation)| {
                let other = operation.other_table.as_ref().map(|name| name.table.as_str());
                (operation.adds_rows, operation.partition.as_deref(), other)
            });
            assert_eq!(found, expected, "{sql}");
        }
    }
}
