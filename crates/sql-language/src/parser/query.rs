//! Parses a single `SELECT`.

use super::syntax::{Expr, FromSource, Query, SelectItem, UNNAMED, WindowClause, WindowKind};
use super::{Parser, TokenKind};
use crate::error::{Error, Result};

impl Parser<'_> {
    /// Parses a `SELECT` up to and including its `HAVING` clause.
    pub(super) fn select(&mut self) -> Result<Query> {
        let location = self.peek().location;
        self.expect_keyword("SELECT")?;
        self.reject_unsupported_clause()?;
        let distinct_on = if self.eat_keywords(&["DISTINCT", "ON"]) {
            self.parenthesized_list()?
        } else {
            Vec::new()
        };
        let distinct = distinct_on.is_empty() && self.eat_keyword("DISTINCT");
        if !distinct && distinct_on.is_empty() && self.is_all_quantifier() {
            self.next();
        }
        let mut items = self.list(Self::select_item)?;
        let has_no_source =
            self.ends_clause() || self.is_keyword(0, "WHERE") || self.is_keyword(0, "GROUP");
        let (from, joins) = if has_no_source {
            (FromSource { location, ..FromSource::default() }, Vec::new())
        } else {
            self.expect_keyword("FROM")?;
            self.source_list()?
        };
        let has_window = !self.is_named_window_next() && self.eat_keyword("WINDOW");
        let window = if has_window { Some(self.window()?) } else { None };
        let filter = if self.eat_keyword("WHERE") { Some(self.expression()?) } else { None };
        let group_by =
            if self.eat_keywords(&["GROUP", "BY"]) { Some(self.group_by()?) } else { None };
        let partition_by =
            if self.eat_keywords(&["PARTITION", "BY"]) { Some(self.expressions()?) } else { None };
        let having = if self.eat_keyword("HAVING") { Some(self.expression()?) } else { None };
        if self.is_named_window_next() {
            self.named_windows(&mut items)?;
        }
        Ok(Query {
            location,
            distinct,
            distinct_on,
            items,
            from,
            joins,
            window,
            filter,
            group_by,
            partition_by,
            having,
            ..Query::default()
        })
    }

    /// Returns true if `ALL` comes next, and cannot be a column. The planners decide on `ALL x` and
    /// `ALL - x`: see [`Expr::reinterpreted`].
    pub(super) fn is_all_quantifier(&self) -> bool {
        if !self.is_keyword(0, "ALL") {
            return false;
        }
        if !self.is_ksqldb {
            return true;
        }
        let ends_item = |index| {
            self.is_symbol(index, ",")
                || self.is_keyword(index, "FROM")
                || self.ends_clause_at(index)
        };
        if self.is_symbol(1, "*") {
            ends_item(2)
        } else if self.is_keyword(1, "NOT") {
            !["BETWEEN", "ILIKE", "IN", "LIKE"].iter().any(|word| self.is_keyword(2, word))
        } else if self.is_identifier(1) {
            self.starts_operand(1) && !ends_item(2)
        } else {
            self.starts_operand(1)
        }
    }

    /// Parses the number after `LIMIT`. A negative number is rejected later, because the message
    /// depends on the statement.
    pub(super) fn limit(&mut self) -> Result<i64> {
        let is_negative = self.eat_symbol("-");
        if matches!(self.peek().kind, TokenKind::Decimal | TokenKind::Float) {
            return Err(Error::new(
                "Failed to prepare statement: Value must be integer for command: LIMIT",
            ));
        }
        self.integer_literal().map(|number| if is_negative { -number } else { number })
    }

    fn select_item(&mut self) -> Result<SelectItem> {
        let location = self.peek().location;
        if self.eat_symbol("*") {
            return Ok(SelectItem::Star(None, location));
        }
        if self.is_identifier(0) && self.is_symbol(1, ".") && self.is_symbol(2, "*") {
            let source = self.identifier()?;
            self.position += 2;
            return Ok(SelectItem::Star(Some(source), location));
        }
        let start = self.position;
        let expression = self.expression()?;
        let label = self.label_from(start).unwrap_or(UNNAMED).to_owned();
        if self.is_symbol(0, "->") && self.is_symbol(1, "*") {
            self.position += 2;
            return Ok(SelectItem::Fields(expression));
        }
        // After `AS`, PostgreSQL accepts any word.
        let ends_item = [",", ")", ";"].iter().any(|symbol| self.is_symbol(2, symbol))
            || self.is_keyword(2, "FROM");
        if let Some(word) = self.written_name(1)
            && self.is_keyword(0, "AS")
            && (ends_item || self.ends_clause_at(2))
        {
            self.position += 2;
            return Ok(SelectItem::Expression(expression, Some(word)));
        }
        if self.eat_keyword("AS") || self.is_alias() {
            return Ok(SelectItem::Expression(expression, Some(self.identifier()?)));
        }
        if self.is_ksqldb || matches!(expression, Expr::Column(..) | Expr::Field(..)) {
            return Ok(SelectItem::Expression(expression, None));
        }
        self.reject_unit_as_alias()?;
        Ok(SelectItem::Expression(expression, Some(label)))
    }

    /// Returns true if the next token is an alias without `AS`.
    pub(super) fn is_alias(&self) -> bool {
        self.is_identifier(0) && !self.is_clause_at(0) && !self.is_unsupported_clause()
    }

    /// Returns true if a word that is not reserved starts a clause. For a clause that ksqlDB lacks,
    /// the second token must be one that cannot follow an alias.
    pub(super) fn is_clause_at(&self, index: usize) -> bool {
        let TokenKind::Word(word) = &self.peek_nth(index).kind else { return false };
        let is_before = |tokens: &[&str]| {
            tokens
                .iter()
                .any(|next| self.is_keyword(index + 1, next) || self.is_symbol(index + 1, next))
        };
        match &word[..] {
            "EMIT" | "PARTITION" | "GRACE" => true,
            "ORDER" => is_before(&["BY"]),
            "UNION" | "INTERSECT" | "EXCEPT" => {
                is_before(&["SELECT", "VALUES", "DISTINCT", "ALL", "("])
            }
            "OFFSET" => {
                matches!(self.peek_nth(index + 1).kind, TokenKind::Integer | TokenKind::Symbol("-"))
                    || self.is_parameter(index + 1)
            }
            "FETCH" => is_before(&["FIRST", "NEXT"]),
            "FOR" => is_before(&["SYSTEM_TIME"]),
            "USING" => is_before(&["("]),
            _ => false,
        }
    }

    /// Parses a duration and returns it in milliseconds.
    pub(super) fn duration(&mut self) -> Result<i64> {
        let number = self.integer_literal()?;
        let location = self.peek().location;
        let unit = self.term()?;
        let milliseconds = unit_milliseconds(&unit).ok_or_else(|| {
            self.error_at(location, &format!("Syntax Error\nUnknown unit of time '{unit}'"))
        })?;
        number
            .checked_mul(milliseconds)
            .ok_or_else(|| self.error_at(location, "The duration is too long"))
    }

    fn window(&mut self) -> Result<WindowClause> {
        // A window may have a name, which is ignored.
        let kinds = ["TUMBLING", "HOPPING", "SESSION"];
        if !kinds.iter().any(|kind| self.is_keyword(0, kind) && self.is_symbol(1, "(")) {
            self.identifier()?;
        }
        let location = self.peek().location;
        let name = self.term()?;
        self.expect_symbol("(")?;
        let kind = match &name[..] {
            "SESSION" => WindowKind::Session(self.duration()?),
            "TUMBLING" => {
                self.expect_keyword("SIZE")?;
                WindowKind::Tumbling(self.duration()?)
            }
            "HOPPING" => {
                self.expect_keyword("SIZE")?;
                let size = self.duration()?;
                self.expect_symbol(",")?;
                self.expect_keyword("ADVANCE")?;
                self.expect_keyword("BY")?;
                WindowKind::Hopping(size, self.duration()?)
            }
            _ => {
                return Err(self.error_at(
                    location,
                    "Syntax Error\nExpecting {'TUMBLING', 'HOPPING', 'SESSION'}",
                ));
            }
        };
        let mut window = WindowClause { kind, retention: None, grace: None };
        while self.eat_symbol(",") {
            if self.eat_keyword("RETENTION") {
                window.retention = Some(self.duration()?);
            } else if self.eat_keywords(&["GRACE", "PERIOD"]) {
                window.grace = Some(self.duration()?);
            } else {
                return Err(self.expected_error("{'RETENTION', 'GRACE'}"));
            }
        }
        self.expect_symbol(")")?;
        Ok(window)
    }

    /// Parses the optionally parenthesized expression list after `GROUP BY` or `PARTITION BY`.
    pub(super) fn expressions(&mut self) -> Result<Vec<Expr>> {
        if self.is_next(&["(", ")"]) {
            self.position += 2;
            return Ok(Vec::new());
        }
        let is_parenthesized = self.is_symbol(0, "(")
            && !self.is_parenthesized_query(0)
            && self.ends_clause_at(self.after_parentheses(0));
        if is_parenthesized { self.parenthesized_list() } else { self.list(Self::key_expression) }
    }

    /// Parses a key. As in ksqlDB, `a AND b` needs parentheses, because it may be meant as `a, b`.
    pub(super) fn key_expression(&mut self) -> Result<Expr> {
        let location = self.peek().location;
        let closed_at = self.is_symbol(0, "(").then(|| self.position + self.after_parentheses(0));
        let key = self.expression()?;
        if matches!(key, Expr::And(..) | Expr::Or(..)) && closed_at != Some(self.position) {
            return Err(self.error_at(
                location,
                "Syntax Error\nSeparate keys with commas, or put a condition in parentheses.",
            ));
        }
        Ok(key)
    }

    fn ends_clause(&self) -> bool {
        self.ends_clause_at(0) || self.is_unsupported_clause() || self.is_named_window_next()
    }

    pub(super) fn ends_clause_at(&self, index: usize) -> bool {
        self.is_symbol(index, ";")
            || self.is_symbol(index, ")")
            || self.is_keyword(index, "HAVING")
            || self.is_keyword(index, "LIMIT")
            || self.is_clause_at(index)
    }
}

/// Returns the length of a time unit in milliseconds.
pub fn unit_milliseconds(unit: &str) -> Option<i64> {
    Some(match unit.strip_suffix('S').unwrap_or(unit) {
        "DAY" => 86_400_000,
        "HOUR" => 3_600_000,
        "MINUTE" => 60_000,
        "SECOND" => 1000,
        "MILLISECOND" => 1,
        _ => return None,
    })
}

/// Parses a duration such as `30 SECONDS` into milliseconds.
pub fn parse_duration(text: &str) -> Result<i64> {
    let invalid = || {
        Error::new(format!(
            "Invalid duration: '{text}'. Expected a number and a unit, such as '10 SECONDS'"
        ))
    };
    let mut words = text.split_whitespace();
    let number = words.next().ok_or_else(invalid)?;
    let unit = words.next().ok_or_else(invalid)?;
    let number: i64 = number.parse().map_err(|_| invalid())?;
    let unit = unit_milliseconds(&unit.to_uppercase()).ok_or_else(invalid)?;
    number.checked_mul(unit).ok_or_else(invalid)
}
