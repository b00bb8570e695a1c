//! Parses a single `SELECT`.

use super::syntax::{
    Expr, FromBody, FromSource, JoinClause, JoinType, Query, SelectItem, WindowClause, WindowKind,
    Within,
};
use super::unsupported::JOIN_HINT;
use super::{Parser, TokenKind};
use crate::error::{Error, Result};

impl Parser<'_> {
    /// Parses a `SELECT` up to and including its `HAVING` clause.
    pub(super) fn select(&mut self) -> Result<Query> {
        let location = self.peek().location;
        self.expect_keyword("SELECT")?;
        self.reject_unsupported_clause()?;
        let distinct = self.eat_keyword("DISTINCT");
        let items = self.list(Self::select_item)?;
        let from = if self.ends_clause() || self.is_keyword(0, "WHERE") {
            FromSource { location, ..FromSource::default() }
        } else {
            self.expect_keyword("FROM")?;
            self.source()?
        };
        let mut joins = Vec::new();
        while let Some(join) = self.join()? {
            joins.push(join);
        }
        let window = if self.eat_keyword("WINDOW") { Some(self.window()?) } else { None };
        self.is_in_where = self.eat_keyword("WHERE");
        let filter = self.is_in_where.then(|| self.expression());
        self.is_in_where = false;
        let filter = filter.transpose()?;
        let group_by =
            if self.eat_keywords(&["GROUP", "BY"]) { Some(self.expressions()?) } else { None };
        let partition_by =
            if self.eat_keywords(&["PARTITION", "BY"]) { Some(self.expressions()?) } else { None };
        let having = if self.eat_keyword("HAVING") { Some(self.expression()?) } else { None };
        Ok(Query {
            location,
            distinct,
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
        let expression = self.expression()?;
        if self.is_symbol(0, "->") && self.is_symbol(1, "*") {
            self.position += 2;
            return Ok(SelectItem::Fields(expression));
        }
        let alias =
            if self.eat_keyword("AS") || self.is_alias() { Some(self.identifier()?) } else { None };
        Ok(SelectItem::Expression(expression, alias))
    }

    /// Returns true if the next token is an alias without `AS`.
    fn is_alias(&self) -> bool {
        let clauses = ["EMIT", "PARTITION", "GRACE"];
        self.is_identifier(0)
            && !clauses.iter().any(|word| self.is_keyword(0, word))
            && !self.is_standard_clause()
    }

    /// Returns true if a clause that ksqlDB lacks comes next. Its first word is not reserved, so
    /// the second token must be one that cannot follow an alias.
    fn is_standard_clause(&self) -> bool {
        self.is_next(&["ORDER", "BY"])
            || self.is_next(&["UNION", "ALL"])
            || self.is_keyword(0, "OFFSET")
                && matches!(self.peek_nth(1).kind, TokenKind::Integer | TokenKind::Symbol("-"))
            || self.is_unsupported_clause()
    }

    fn source(&mut self) -> Result<FromSource> {
        let location = self.peek().location;
        self.reject_unsupported_source()?;
        let mut source = if self.is_next(&["TABLE", "("]) {
            let function = self.window_function()?;
            let alias = function.input.alias.clone();
            let body = FromBody::Windows(Box::new(function));
            FromSource { name: String::new(), alias, location, body }
        } else {
            self.name_or_subquery()?
        };
        if self.is_symbol(0, "(") {
            return Err(self.unexpected());
        }
        if self.eat_keyword("AS") || self.is_alias() {
            source.alias = self.identifier()?;
        }
        self.reject_unsupported_clause()?;
        self.reject_alias_columns()?;
        Ok(source)
    }

    pub(super) fn name_or_subquery(&mut self) -> Result<FromSource> {
        let location = self.peek().location;
        let (name, body) = if self.is_symbol(0, "(") {
            (String::new(), FromBody::Subquery(Box::new(self.parenthesized_query()?)))
        } else {
            (self.identifier()?, FromBody::Named)
        };
        Ok(FromSource { alias: name.clone(), name, location, body })
    }

    fn join_type(&mut self) -> Result<Option<JoinType>> {
        let kind = match () {
            () if self.eat_keyword("JOIN") => return Ok(Some(JoinType::Inner)),
            () if self.eat_keyword("INNER") => JoinType::Inner,
            () if self.eat_keyword("LEFT") => JoinType::Left,
            () if self.eat_keyword("RIGHT") => JoinType::Right,
            () if self.eat_keyword("FULL") => JoinType::Full,
            () => return Ok(None),
        };
        if kind != JoinType::Inner {
            self.eat_keyword("OUTER");
        }
        self.expect_keyword("JOIN")?;
        Ok(Some(kind))
    }

    /// Parses a `JOIN` clause, if one comes next.
    fn join(&mut self) -> Result<Option<JoinClause>> {
        let start = self.position;
        if self.is_symbol(0, ",") {
            return Err(self.unsupported(self.peek().location, "A comma join", JOIN_HINT));
        }
        self.reject_join_without_condition(start)?;
        let Some(kind) = self.join_type()? else { return Ok(None) };
        let source = self.source()?;
        let within = if self.eat_keyword("WITHIN") { Some(self.within()?) } else { None };
        if !self.is_keyword(0, "ON") {
            // In `a CROSS JOIN b ON …`, ksqlDB reads `CROSS` as an alias.
            self.reject_join_without_condition(start - 1)?;
        }
        self.expect_keyword("ON")?;
        let on = self.expression()?;
        Ok(Some(JoinClause { source, kind, within, on }))
    }

    fn within(&mut self) -> Result<Within> {
        let (before, after) = if self.eat_symbol("(") {
            let before = self.duration()?;
            self.expect_symbol(",")?;
            let after = self.duration()?;
            self.expect_symbol(")")?;
            (before, after)
        } else {
            let size = self.duration()?;
            (size, size)
        };
        let grace =
            if self.eat_keywords(&["GRACE", "PERIOD"]) { Some(self.duration()?) } else { None };
        Ok(Within { before, after, grace })
    }

    /// Parses a duration and returns it in milliseconds.
    pub(super) fn duration(&mut self) -> Result<i64> {
        let number = self.integer_literal()?;
        let location = self.peek().location;
        let unit = self.identifier()?;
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
        let name = self.identifier()?;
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
    fn expressions(&mut self) -> Result<Vec<Expr>> {
        let start = self.position;
        if self.eat_symbol("(") {
            if self.eat_symbol(")") {
                return Ok(Vec::new());
            }
            let items = self.list(Self::key_expression);
            if items.is_ok()
                && self.eat_symbol(")")
                && !self.is_symbol(0, ",")
                && self.ends_clause()
            {
                return items;
            }
            self.position = start;
        }
        let items = self.list(Self::key_expression)?;
        if self.is_keyword(0, "AND") || self.is_keyword(0, "OR") {
            return Err(self.unexpected());
        }
        Ok(items)
    }

    /// Parses a key expression. Operators in earlier expressions do not count toward its limit.
    fn key_expression(&mut self) -> Result<Expr> {
        let siblings = std::mem::take(&mut self.height);
        let parsed = self.value_expression();
        self.height = siblings.max(self.height);
        parsed
    }

    fn ends_clause(&self) -> bool {
        let words = ["PARTITION", "HAVING", "EMIT", "LIMIT"];
        self.is_symbol(0, ";")
            || self.is_symbol(0, ")")
            || self.is_standard_clause()
            || words.iter().any(|word| self.is_keyword(0, word))
    }
}

/// Returns the length of a time unit in milliseconds.
pub(crate) fn unit_milliseconds(unit: &str) -> Option<i64> {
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
pub(crate) fn parse_duration(text: &str) -> Result<i64> {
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
