//! Parses `SELECT` queries.

use super::syntax::{
    Emit, Expr, FromSource, JoinClause, JoinType, Query, SelectItem, WindowClause, WindowKind,
    Within,
};
use super::{Parser, TokenKind};
use crate::error::{Error, Result};

impl Parser<'_> {
    pub(super) fn query(&mut self) -> Result<Query> {
        self.expect("SELECT")?;
        let items = self.list(Self::select_item)?;
        self.expect("FROM")?;
        let from = self.source()?;
        let mut joins = Vec::new();
        while let Some(kind) = self.join_type()? {
            joins.push(self.join(kind)?);
        }
        let window = if self.takes("WINDOW") { Some(self.window()?) } else { None };
        let filter = if self.takes("WHERE") { Some(self.expression()?) } else { None };
        let group_by =
            if self.takes_all(&["GROUP", "BY"]) { Some(self.expressions()?) } else { None };
        let partition_by =
            if self.takes_all(&["PARTITION", "BY"]) { Some(self.expressions()?) } else { None };
        let having = if self.takes("HAVING") { Some(self.expression()?) } else { None };
        let emit = if !self.takes("EMIT") {
            None
        } else if self.takes("CHANGES") {
            Some(Emit::Changes)
        } else if self.takes("FINAL") {
            Some(Emit::Final)
        } else {
            return Err(self.expecting("{'CHANGES', 'FINAL'}"));
        };
        let limit = if self.takes("LIMIT") { Some(self.limit()?) } else { None };
        Ok(Query {
            items,
            from,
            joins,
            window,
            filter,
            group_by,
            partition_by,
            having,
            emit,
            limit,
        })
    }

    /// Parses the number after `LIMIT`. A negative number is rejected later, because the message
    /// depends on the statement.
    fn limit(&mut self) -> Result<i64> {
        let is_negative = self.takes_symbol("-");
        if matches!(self.peek().kind, TokenKind::Exact | TokenKind::Floating) {
            return Err(Error::new(
                "Failed to prepare statement: Value must be integer for command: LIMIT",
            ));
        }
        self.whole().map(|number| if is_negative { -number } else { number })
    }

    fn select_item(&mut self) -> Result<SelectItem> {
        let at = self.peek().at;
        if self.takes_symbol("*") {
            return Ok(SelectItem::Star(None, at));
        }
        if self.is_name(0) && self.is_symbol(1, ".") && self.is_symbol(2, "*") {
            let source = self.name()?;
            self.at += 2;
            return Ok(SelectItem::Star(Some(source), at));
        }
        let expression = self.expression()?;
        if self.is_symbol(0, "->") && self.is_symbol(1, "*") {
            self.at += 2;
            return Ok(SelectItem::Fields(expression));
        }
        let alias = if self.takes("AS") || self.is_alias() { Some(self.name()?) } else { None };
        Ok(SelectItem::Expression(expression, alias))
    }

    /// Returns true if the next token is an alias without `AS`.
    fn is_alias(&self) -> bool {
        let clauses = ["EMIT", "PARTITION", "GRACE"];
        self.is_name(0) && !clauses.iter().any(|word| self.is_word(0, word))
    }

    fn source(&mut self) -> Result<FromSource> {
        let at = self.peek().at;
        let name = self.name()?;
        if self.is_symbol(0, "(") {
            return Err(self.unexpected());
        }
        let alias = if self.takes("AS") || self.is_alias() { self.name()? } else { name.clone() };
        Ok(FromSource { name, alias, at })
    }

    fn join_type(&mut self) -> Result<Option<JoinType>> {
        let kind = match () {
            () if self.takes("JOIN") => return Ok(Some(JoinType::Inner)),
            () if self.takes("INNER") => JoinType::Inner,
            () if self.takes("LEFT") => JoinType::Left,
            () if self.takes("RIGHT") => JoinType::Right,
            () if self.takes("FULL") => JoinType::Full,
            () => return Ok(None),
        };
        if kind != JoinType::Inner {
            self.takes("OUTER");
        }
        self.expect("JOIN")?;
        Ok(Some(kind))
    }

    fn join(&mut self, kind: JoinType) -> Result<JoinClause> {
        let source = self.source()?;
        let within = if self.takes("WITHIN") { Some(self.within()?) } else { None };
        self.expect("ON")?;
        let on = self.expression()?;
        Ok(JoinClause { source, kind, within, on })
    }

    fn within(&mut self) -> Result<Within> {
        let (before, after) = if self.takes_symbol("(") {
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
            if self.takes_all(&["GRACE", "PERIOD"]) { Some(self.duration()?) } else { None };
        Ok(Within { before, after, grace })
    }

    /// Parses a duration and returns it in milliseconds.
    pub(super) fn duration(&mut self) -> Result<i64> {
        let number = self.whole()?;
        let at = self.peek().at;
        let unit = self.name()?;
        let milliseconds = unit_milliseconds(&unit).ok_or_else(|| {
            self.error_at(at, &format!("Syntax Error\nUnknown unit of time '{unit}'"))
        })?;
        number
            .checked_mul(milliseconds)
            .ok_or_else(|| self.error_at(at, "The duration is too long"))
    }

    fn window(&mut self) -> Result<WindowClause> {
        // A window may have a name, which is ignored.
        let kinds = ["TUMBLING", "HOPPING", "SESSION"];
        if !kinds.iter().any(|kind| self.is_word(0, kind) && self.is_symbol(1, "(")) {
            self.name()?;
        }
        let at = self.peek().at;
        let name = self.name()?;
        self.expect_symbol("(")?;
        let kind = match &name[..] {
            "SESSION" => WindowKind::Session(self.duration()?),
            "TUMBLING" => {
                self.expect("SIZE")?;
                WindowKind::Tumbling(self.duration()?)
            }
            "HOPPING" => {
                self.expect("SIZE")?;
                let size = self.duration()?;
                self.expect_symbol(",")?;
                self.expect("ADVANCE")?;
                self.expect("BY")?;
                WindowKind::Hopping(size, self.duration()?)
            }
            _ => {
                return Err(
                    self.error_at(at, "Syntax Error\nExpecting {'TUMBLING', 'HOPPING', 'SESSION'}")
                );
            }
        };
        let mut window = WindowClause { kind, retention: None, grace: None };
        while self.takes_symbol(",") {
            if self.takes("RETENTION") {
                window.retention = Some(self.duration()?);
            } else if self.takes_all(&["GRACE", "PERIOD"]) {
                window.grace = Some(self.duration()?);
            } else {
                return Err(self.expecting("{'RETENTION', 'GRACE'}"));
            }
        }
        self.expect_symbol(")")?;
        Ok(window)
    }

    /// Parses the optionally parenthesized expression list after `GROUP BY` or `PARTITION BY`.
    fn expressions(&mut self) -> Result<Vec<Expr>> {
        let start = self.at;
        if self.takes_symbol("(") {
            if self.takes_symbol(")") {
                return Ok(Vec::new());
            }
            let items = self.list(Self::key_expression);
            if items.is_ok()
                && self.takes_symbol(")")
                && !self.is_symbol(0, ",")
                && self.ends_clause()
            {
                return items;
            }
            self.at = start;
        }
        let items = self.list(Self::key_expression)?;
        if self.is_word(0, "AND") || self.is_word(0, "OR") {
            return Err(self.unexpected());
        }
        Ok(items)
    }

    /// Parses one key expression. The operators of earlier expressions do not count toward its
    /// limit.
    fn key_expression(&mut self) -> Result<Expr> {
        self.height = 0;
        self.value_expression()
    }

    fn ends_clause(&self) -> bool {
        let words = ["PARTITION", "HAVING", "EMIT", "LIMIT"];
        self.is_symbol(0, ";") || words.iter().any(|word| self.is_word(0, word))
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
