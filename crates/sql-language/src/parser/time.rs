//! Parses intervals and window table functions.

use super::syntax::{Expr, WindowFunction, WindowKind};
use super::{Parser, TokenKind};
use crate::datetime;
use crate::datum::Datum;
use crate::error::{Result, SqlState};
use crate::interval::{Interval, Unit};

pub(super) const WINDOW_HINT: &str = "Write TABLE(TUMBLE(TABLE s, DESCRIPTOR(time), size)), \
    TABLE(HOP(TABLE s, DESCRIPTOR(time), slide, size)) or \
    TABLE(SESSION(TABLE s PARTITION BY k, DESCRIPTOR(time), gap)).";
const INTERVAL_HINT: &str = "Write INTERVAL '90' MINUTE or INTERVAL '1 day 2 hours'.";

impl Parser<'_> {
    /// Returns true if `INTERVAL` comes next and cannot be a name.
    pub(super) fn is_interval_next(&self) -> bool {
        self.is_keyword(0, "INTERVAL")
            && matches!(self.peek_nth(1).kind, TokenKind::Text(_) | TokenKind::Integer)
    }

    /// Rejects an item that ends with `INTERVAL '10' MINUTES`, which in PostgreSQL is ten seconds
    /// with an alias.
    pub(super) fn reject_unit_as_alias(&self) -> Result<()> {
        const FIELDS: [&str; 6] = ["YEAR", "MONTH", "DAY", "HOUR", "MINUTE", "SECOND"];
        let [.., keyword, text, unit] = &self.tokens[..self.position] else { return Ok(()) };
        match (&keyword.kind, &text.kind, &unit.kind) {
            (TokenKind::Word(keyword), TokenKind::Text(text), TokenKind::Word(name))
                if keyword == "INTERVAL"
                    && !FIELDS.contains(&&name[..])
                    && Unit::from_name(name).is_some() =>
            {
                let hint = format!(
                    "It could be a unit or an alias. Write INTERVAL '{text} {}'.",
                    name.to_lowercase()
                );
                Err(self.unsupported(
                    unit.location,
                    &format!("{name} at the end of a column"),
                    &hint,
                ))
            }
            _ => Ok(()),
        }
    }

    /// Parses `INTERVAL 'text' [unit [(precision)] [TO unit]]`.
    pub(super) fn interval(&mut self) -> Result<Interval> {
        let location = self.peek().location;
        self.expect_keyword("INTERVAL")?;
        let token = self.next();
        let text = match &token.kind {
            TokenKind::Text(text) => text,
            _ => &token.text,
        };
        let is_ksqldb = self.is_ksqldb;
        let qualified =
            if is_ksqldb { Interval::parse_qualified_ksqldb } else { Interval::parse_qualified };
        let mut precision = None;
        let interval = match self.interval_unit(&mut precision)? {
            None if token.kind == TokenKind::Integer => None,
            None if is_ksqldb => Interval::parse_ksqldb(text),
            None => Interval::parse(text),
            Some(first) if self.is_keyword(0, "TO") && self.is_identifier(1) => {
                self.next();
                let last = self.interval_unit(&mut precision)?.ok_or_else(|| self.unexpected())?;
                qualified(text, Some(first), last)
            }
            Some(unit) => qualified(text, None, unit),
        };
        match (interval, precision.filter(|_| !is_ksqldb)) {
            (Some(exact), Some(digits))
                if let Datum::Interval(rounded) =
                    datetime::round(&Datum::Interval(exact), digits) =>
            {
                Ok(rounded)
            }
            (Some(interval), _) => Ok(interval),
            (None, _) if is_ksqldb => {
                Err(self.unsupported(location, &format!("INTERVAL {}", token.text), INTERVAL_HINT))
            }
            (None, _) => {
                let message =
                    format!("INTERVAL {} is invalid or out of range. {INTERVAL_HINT}", token.text);
                Err(self.error_at(location, &message).with_state(SqlState::InvalidDatetimeFormat))
            }
        }
    }

    /// Parses an optional unit, and the precision of its seconds.
    fn interval_unit(&mut self, precision: &mut Option<u32>) -> Result<Option<Unit>> {
        let TokenKind::Word(word) = &self.peek().kind else { return Ok(None) };
        let Some(unit) = Unit::from_name(word) else { return Ok(None) };
        let is_second = word == "SECOND";
        self.next();
        if self.eat_symbol("(") {
            *precision = u32::try_from(self.integer_literal()?).ok().filter(|_| is_second);
            self.expect_symbol(")")?;
        }
        Ok(Some(unit))
    }

    /// Parses `TABLE(function(…))`.
    pub(super) fn window_function(&mut self) -> Result<WindowFunction> {
        let location = self.peek().location;
        let name = self.peek_nth(2).text.to_uppercase();
        let reject = |parser: &Self, detail: &str| {
            Err(parser.unsupported(location, &format!("TABLE({name}(...)){detail}"), WINDOW_HINT))
        };
        if !["TUMBLE", "HOP", "SESSION"].contains(&&name[..]) {
            return reject(self, "");
        }
        self.position += 3;
        self.expect_symbol("(")?;
        if !self.eat_keyword("TABLE") && !self.is_symbol(0, "(") {
            return reject(self, " without TABLE as its first argument");
        }
        let input = self.name_or_subquery()?;
        let partition_by = self.window_partition()?;
        if name != "SESSION" && !partition_by.is_empty() {
            return reject(self, " with PARTITION BY");
        }
        if !self.is_next(&[",", "DESCRIPTOR", "("]) {
            return reject(self, " without DESCRIPTOR as its second argument");
        }
        self.position += 3;
        let time = self.expression()?;
        self.expect_symbol(")")?;
        let mut intervals = Vec::new();
        while self.eat_symbol(",") {
            if !self.is_interval_next() {
                return reject(self, " with a duration that is not an INTERVAL");
            }
            match self.interval()?.fixed_ms() {
                Some(length_ms @ 0..) => intervals.push(length_ms),
                _ => return reject(self, " with a negative INTERVAL, or one of months or years"),
            }
        }
        self.expect_symbol(")")?;
        self.expect_symbol(")")?;
        let kind = match (&name[..], &intervals[..]) {
            ("TUMBLE", &[size]) => WindowKind::Tumbling(size),
            ("HOP", &[slide, size]) => WindowKind::Hopping(size, slide),
            ("SESSION", &[gap]) => WindowKind::Session(gap),
            (_, [] | [_]) => return reject(self, " with too few intervals"),
            _ => return reject(self, " with an offset"),
        };
        if intervals.contains(&0) {
            return reject(self, " with an INTERVAL of zero");
        }
        if !intervals.is_sorted() {
            return reject(self, " with a slide that exceeds its size");
        }
        Ok(WindowFunction { kind, input, partition_by, time })
    }

    /// Parses an optional `PARTITION BY`, whose list is in parentheses or ends before `DESCRIPTOR`.
    fn window_partition(&mut self) -> Result<Vec<Expr>> {
        if !self.eat_keywords(&["PARTITION", "BY"]) {
            return Ok(Vec::new());
        }
        let has_parentheses = self.eat_symbol("(");
        let mut values = vec![self.expression()?];
        while !self.is_next(&[",", "DESCRIPTOR", "("]) && self.eat_symbol(",") {
            values.push(self.expression()?);
        }
        if has_parentheses {
            self.expect_symbol(")")?;
        }
        Ok(values)
    }
}
