//! Parses PostgreSQL's `CREATE TABLE`, which has no `WITH` clause.

use super::syntax::{ColumnDefinition, ColumnRule, Constraint, Expr};
use super::{Parser, TokenKind};
use crate::error::{Result, SqlState};

/// The words that start a constraint which nothing could enforce on a topic.
const UNENFORCED: [&str; 5] = ["CHECK", "EXCLUDE", "FOREIGN", "REFERENCES", "UNIQUE"];
const GENERATED: [&str; 4] = ["BIGSERIAL", "GENERATED", "SERIAL", "SMALLSERIAL"];

impl Parser<'_> {
    /// Returns true if the rest of the statement is a name and its columns.
    pub(super) fn is_plain_table_next(&self) -> bool {
        let start = if self.is_symbol(1, ".") { 3 } else { 1 };
        self.is_symbol(start, "(") && self.is_symbol(self.after_parentheses(start), ";")
    }

    /// Parses the columns and the constraints in parentheses.
    pub(super) fn table_elements(&mut self) -> Result<(Vec<ColumnDefinition>, Vec<ColumnRule>)> {
        let mut columns = Vec::new();
        let mut rules = Vec::new();
        let mut keys = Vec::new();
        self.expect_symbol("(")?;
        self.list(|parser| {
            let location = parser.peek().location;
            let is_named = parser.constraint_name()?;
            if parser.eat_keywords(&["PRIMARY", "KEY"]) {
                keys.push((parser.column_names()?, location));
                return Ok(());
            }
            if is_named || parser.is_symbol(1, "(") || parser.is_next(&["FOREIGN", "KEY"]) {
                parser.reject_unenforced()?;
            }
            let name = parser.identifier()?;
            parser.reject_unenforced()?;
            let mut rule = ColumnRule { limit: parser.type_limit(), ..ColumnRule::default() };
            let kind = parser.sql_type()?;
            while !parser.is_symbol(0, ",") && !parser.is_symbol(0, ")") {
                if parser.column_constraint(&mut rule)? {
                    keys.push((vec![name.clone()], location));
                }
            }
            columns.push(ColumnDefinition { name, kind, constraint: Constraint::None, location });
            rules.push(rule);
            Ok(())
        })?;
        self.expect_symbol(")")?;
        if let Some((_, location)) = keys.get(1) {
            return Err(self.error_at(*location, "A table can have only one PRIMARY KEY."));
        }
        for (names, location) in keys {
            for name in names {
                let Some(index) = columns.iter().position(|column| column.name == name) else {
                    let message = format!("The PRIMARY KEY names {name}, which is not a column.");
                    return Err(self
                        .error_at(location, &message)
                        .with_state(SqlState::UndefinedColumn));
                };
                columns[index].constraint = Constraint::PrimaryKey;
                rules[index].is_required = true;
            }
        }
        Ok((columns, rules))
    }

    fn constraint_name(&mut self) -> Result<bool> {
        Ok(self.eat_keyword("CONSTRAINT") && self.identifier().map(|_| true)?)
    }

    /// Parses one constraint of a column. Returns true for `PRIMARY KEY`.
    fn column_constraint(&mut self, rule: &mut ColumnRule) -> Result<bool> {
        self.constraint_name()?;
        self.reject_unenforced()?;
        if self.eat_keywords(&["PRIMARY", "KEY"]) {
            return Ok(true);
        }
        if self.eat_keywords(&["NOT", "NULL"]) {
            rule.is_required = true;
        } else if self.eat_keyword("DEFAULT") {
            let start = self.peek().bytes.0;
            let value = self.value_expression()?;
            rule.default = (!matches!(value, Expr::Literal(ref null) if null.is_null()))
                .then(|| self.exact_text(start));
        } else if !self.eat_keyword("NULL") && !self.collation()? {
            return Err(self.unexpected());
        }
        Ok(false)
    }

    fn reject_unenforced(&self) -> Result<()> {
        let TokenKind::Word(word) = &self.peek().kind else { return Ok(()) };
        let hint = if UNENFORCED.contains(&&word[..]) {
            "A table can have only PRIMARY KEY, NOT NULL and DEFAULT."
        } else if GENERATED.contains(&&word[..]) {
            "Use UUID DEFAULT GEN_RANDOM_UUID(), or a table without a PRIMARY KEY."
        } else {
            return Ok(());
        };
        Err(self.unsupported(self.peek().location, word, hint))
    }
}
