//! Parses intervals, window table functions and the frames of `OVER`.

use super::query::unit_milliseconds;
use super::syntax::{Expr, Frame, WindowFunction, WindowKind};
use super::{Parser, TokenKind};
use crate::error::Result;

pub(super) const WINDOW_HINT: &str = "Write TABLE(TUMBLE(TABLE s, DESCRIPTOR(time), size)), \
    TABLE(HOP(TABLE s, DESCRIPTOR(time), slide, size)) or \
    TABLE(SESSION(TABLE s PARTITION BY k, DESCRIPTOR(time), gap)).";
const INTERVAL_HINT: &str =
    "Write INTERVAL 'n' SECOND, MINUTE, HOUR or DAY, where n is an integer from 0 to 4294967295.";
const FRAME_HINT: &str = "Write ROWS or RANGE BETWEEN start AND CURRENT ROW. The start is UNBOUNDED \
    PRECEDING, n PRECEDING for ROWS, or INTERVAL 'n' unit PRECEDING for RANGE.";

impl Parser<'_> {
    /// Returns true if `INTERVAL` comes next and cannot be a name.
    pub(super) fn is_interval_next(&self) -> bool {
        self.is_keyword(0, "INTERVAL")
            && matches!(self.peek_nth(1).kind, TokenKind::Text(_) | TokenKind::Integer)
    }

    /// Parses an interval and returns it in milliseconds.
    pub(super) fn interval(&mut self) -> Result<i64> {
        let location = self.peek().location;
        self.expect_keyword("INTERVAL")?;
        let unit = self.peek_nth(1).text.to_uppercase();
        let unit_ms = unit_milliseconds(&unit).filter(|unit_ms| *unit_ms > 1);
        let count = match &self.peek().kind {
            TokenKind::Text(text) => text.parse::<u32>().ok(),
            _ => None,
        };
        let Some((count, unit_ms)) = count.zip(unit_ms) else {
            let construct = format!("INTERVAL {} {unit}", self.peek().text);
            return Err(self.unsupported(location, &construct, INTERVAL_HINT));
        };
        self.position += 2;
        if self.is_symbol(0, "(") || self.is_keyword(0, "TO") && self.is_identifier(1) {
            return Err(self.unsupported(
                location,
                "INTERVAL with a precision or TO",
                INTERVAL_HINT,
            ));
        }
        Ok(i64::from(count) * unit_ms)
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
            intervals.push(self.interval()?);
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

    /// Parses the optional frame at the end of an `OVER` clause.
    pub(super) fn frame(&mut self) -> Result<Option<Frame>> {
        if !["ROWS", "RANGE", "GROUPS"].iter().any(|word| self.is_keyword(0, word)) {
            return Ok(None);
        }
        let start = self.position;
        let unit = self.identifier()?;
        let has_end = self.eat_keyword("BETWEEN");
        let frame = match &unit[..] {
            "ROWS" if self.eat_keyword("UNBOUNDED") => Some(Frame::Rows(None)),
            "RANGE" if self.eat_keyword("UNBOUNDED") => Some(Frame::Range(None)),
            "ROWS" if self.peek().kind == TokenKind::Integer => {
                Some(Frame::Rows(usize::try_from(self.integer_literal()?).ok()))
            }
            "RANGE" if self.is_interval_next() => Some(Frame::Range(Some(self.interval()?))),
            _ => None,
        };
        if frame.is_some()
            && self.eat_keyword("PRECEDING")
            && (!has_end || self.eat_keywords(&["AND", "CURRENT", "ROW"]))
            && !self.is_keyword(0, "EXCLUDE")
        {
            return Ok(frame);
        }
        let tokens = &self.tokens[start..];
        let words = tokens.iter().map(|token| token.text.to_uppercase());
        let words: Vec<_> = words.take_while(|word| word != ")" && word != ";").collect();
        let construct = format!("OVER with the frame {}", words.join(" "));
        Err(self.unsupported(tokens[0].location, &construct, FRAME_HINT))
    }
}
