//! Parses `CREATE INDEX` and `DROP INDEX`.

use super::Parser;
use super::syntax::{CreateIndex, Statement};
use crate::error::Result;

/// The clauses that can follow the columns in PostgreSQL, with their names and alternatives.
const UNSUPPORTED_CLAUSES: [(&str, &str, &str); 3] = [
    ("WHERE", "A partial index", "Remove the condition, or index a view that has it."),
    ("INCLUDE", "INCLUDE", "Remove the clause. A query that uses an index can read all columns."),
    ("WITH", "A storage parameter of an index", "Remove the clause."),
];

impl Parser<'_> {
    /// Parses the rest of `CREATE [UNIQUE] INDEX`.
    pub(super) fn create_index(&mut self) -> Result<Statement> {
        self.is_ksqldb = false;
        if self.is_keyword(0, "UNIQUE") {
            let hint = "A view cannot reject the rows of its query, so remove UNIQUE.";
            return Err(self.unsupported(self.peek().location, "A unique index", hint));
        }
        self.expect_keyword("INDEX")?;
        // Building an index never blocks its view.
        self.eat_keyword("CONCURRENTLY");
        let if_not_exists = self.eat_keywords(&["IF", "NOT", "EXISTS"]);
        let has_name = if_not_exists || !self.is_keyword(0, "ON");
        let name = has_name.then(|| self.identifier()).transpose()?;
        self.expect_keyword("ON")?;
        let view = self.relation()?;
        if self.eat_keyword("USING") && !self.eat_keyword("BTREE") {
            let construct = "An index method other than btree";
            return Err(self.unsupported(self.peek().location, construct, "Remove USING."));
        }
        self.expect_symbol("(")?;
        let columns = self.list(Self::index_column)?;
        self.expect_symbol(")")?;
        let clause = UNSUPPORTED_CLAUSES.iter().find(|(word, ..)| self.is_keyword(0, word));
        if let Some((_, construct, hint)) = clause {
            return Err(self.unsupported(self.peek().location, construct, hint));
        }
        Ok(Statement::CreateIndex(CreateIndex { name, if_not_exists, view, columns }))
    }

    /// Parses a column. Its direction has no effect, because an index is read in both directions.
    fn index_column(&mut self) -> Result<String> {
        let is_end = self.is_symbol(1, ",")
            || self.is_symbol(1, ")")
            || ["ASC", "DESC", "NULLS"].iter().any(|word| self.is_keyword(1, word));
        if !is_end && self.starts_operand(0) {
            let hint = "Select the expression as a column of the view, and index that column.";
            return Err(self.unsupported(self.peek().location, "An index on an expression", hint));
        }
        let name = self.identifier()?;
        if !self.eat_keyword("ASC") {
            self.eat_keyword("DESC");
        }
        if self.eat_keyword("NULLS") && !self.eat_keyword("FIRST") {
            self.expect_keyword("LAST")?;
        }
        Ok(name)
    }

    /// Parses the rest of `DROP INDEX`.
    pub(super) fn drop_index(&mut self) -> Result<Statement> {
        self.is_ksqldb = false;
        self.eat_keyword("CONCURRENTLY");
        let if_exists = self.eat_keywords(&["IF", "EXISTS"]);
        self.eat_schema();
        Ok(Statement::DropIndex { name: self.identifier()?, if_exists })
    }
}
