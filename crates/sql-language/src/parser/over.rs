//! Parses `OVER` clauses and named windows.

use super::syntax::{
    AggregateExpr, Expr, FrameBound, FrameDistance, FrameExclusion, FrameUnit, Location, Over,
    SelectItem, WindowFrame,
};
use super::{Parser, TokenKind};
use crate::error::{Error, Result};
use crate::interval::Interval;

const FRAME_UNITS: [(&str, FrameUnit); 3] =
    [("ROWS", FrameUnit::Rows), ("RANGE", FrameUnit::Range), ("GROUPS", FrameUnit::Groups)];
const FRAME_HINT: &str = "Write ROWS, RANGE or GROUPS BETWEEN start AND end, with the start first. Each \
    is CURRENT ROW, or UNBOUNDED, an integer or an INTERVAL followed by PRECEDING or FOLLOWING.";

impl Parser<'_> {
    /// Parses `OVER name` or `OVER (…)` after a call.
    pub(super) fn over(&mut self, call: AggregateExpr) -> Result<Expr> {
        self.expect_keyword("OVER")?;
        let over = if self.is_symbol(0, "(") {
            self.window_definition(call)?
        } else {
            let window = Some(self.identifier()?);
            Over { call, partition_by: Vec::new(), order_by: Vec::new(), frame: None, window }
        };
        Ok(Expr::Over(Box::new(over)))
    }

    /// Returns true if `WINDOW name AS` comes next, which ksqlDB's `WINDOW` clause cannot start with.
    pub(super) fn is_named_window_next(&self) -> bool {
        self.is_keyword(0, "WINDOW") && self.is_keyword(2, "AS")
    }

    /// Parses `WINDOW name AS (…), …`, and copies the definitions into the calls that name them.
    pub(super) fn named_windows(&mut self, items: &mut [SelectItem]) -> Result<()> {
        self.expect_keyword("WINDOW")?;
        let windows = self.list(|parser| {
            let location = parser.peek().location;
            let name = parser.identifier()?;
            parser.expect_keyword("AS")?;
            parser.window_definition(AggregateExpr::new(name, Vec::new(), location))
        })?;
        let mut copied_terms = 0;
        let mut expand = |part: &Expr| {
            let Expr::Over(over) = part else { return Ok(None) };
            let is_named = |window: &&Over| over.window.as_ref() == Some(&window.call.name);
            let Some(base) = windows.iter().find(is_named) else { return Ok(None) };
            base.expressions().for_each(|value| value.visit(&mut |_| copied_terms += 1));
            if copied_terms > super::COPIED_TERMS_MAX {
                return Err(Error::new(
                    "The query is too large after expanding its named windows.",
                ));
            }
            let has_order = !over.order_by.is_empty();
            if !over.partition_by.is_empty() || has_order && !base.order_by.is_empty() {
                let construct = "Overriding the PARTITION BY or ORDER BY of a named window";
                return Err(self.unsupported(
                    over.call.location,
                    construct,
                    "Define another window.",
                ));
            }
            Ok(Some(Expr::Over(Box::new(Over {
                call: over.call.clone(),
                partition_by: base.partition_by.clone(),
                order_by: if has_order { &over.order_by } else { &base.order_by }.clone(),
                frame: over.frame.or(base.frame),
                window: base.window.clone(),
            }))))
        };
        for item in items {
            if let SelectItem::Expression(expression, _) = item {
                *expression = expression.replace(&mut expand)?;
            }
        }
        Ok(())
    }

    fn window_definition(&mut self, call: AggregateExpr) -> Result<Over> {
        self.expect_symbol("(")?;
        let starts_clause = self.is_keyword(1, "BY")
            || FRAME_UNITS.iter().any(|(word, _)| self.is_keyword(0, word));
        let window =
            (self.is_identifier(0) && !starts_clause).then(|| self.identifier()).transpose()?;
        let partition_by = if self.eat_keywords(&["PARTITION", "BY"]) {
            self.list(Self::expression)?
        } else {
            Vec::new()
        };
        let order_by = self.order_by()?;
        let frame = self.frame()?;
        self.expect_symbol(")")?;
        Ok(Over { call, partition_by, order_by, frame, window })
    }

    fn frame(&mut self) -> Result<Option<WindowFrame>> {
        let location = self.peek().location;
        let Some((_, unit)) = FRAME_UNITS.into_iter().find(|(word, _)| self.eat_keyword(word))
        else {
            return Ok(None);
        };
        let has_end = self.eat_keyword("BETWEEN");
        let start = self.frame_bound(unit, "PRECEDING", location)?;
        let mut end = FrameBound::CurrentRow;
        if has_end {
            self.expect_keyword("AND")?;
            end = self.frame_bound(unit, "FOLLOWING", location)?;
        }
        let is_reversed = matches!(
            (start, end),
            (FrameBound::CurrentRow | FrameBound::Following(_), FrameBound::Preceding(_))
                | (FrameBound::Following(_), FrameBound::CurrentRow)
        );
        if is_reversed {
            return Err(self.unsupported(location, "This frame", FRAME_HINT));
        }
        let exclusion =
            FrameExclusion::ALL.into_iter().find(|rows| self.eat_keywords(rows.keywords()));
        if exclusion.is_none() {
            self.eat_keywords(&["EXCLUDE", "NO", "OTHERS"]);
        }
        Ok(Some(WindowFrame { unit, start, end, exclusion }))
    }

    /// Parses a bound, which can be unbounded only in the direction `outward`.
    fn frame_bound(
        &mut self,
        unit: FrameUnit,
        outward: &str,
        location: Location,
    ) -> Result<FrameBound> {
        if self.eat_keywords(&["UNBOUNDED", outward]) {
            return Ok(FrameBound::Unbounded);
        }
        if self.eat_keywords(&["CURRENT", "ROW"]) {
            return Ok(FrameBound::CurrentRow);
        }
        let distance = if self.peek().kind == TokenKind::Integer {
            Some(FrameDistance::Count(self.integer_literal()?))
        } else if unit == FrameUnit::Range && self.is_interval_next() {
            let length = self.interval()?;
            (length.length_ms() >= 0).then_some(FrameDistance::Interval(length))
        } else if let TokenKind::Text(text) = &self.peek().kind
            && unit == FrameUnit::Range
            && let Some(length) =
                Interval::parse(text).filter(|_| text.trim().parse::<f64>().is_err())
        {
            self.next();
            (length.length_ms() >= 0).then_some(FrameDistance::Interval(length))
        } else {
            None
        };
        if matches!(distance, Some(FrameDistance::Interval(_))) && self.eat_symbol("::") {
            self.expect_keyword("INTERVAL")?;
        }
        match distance {
            Some(distance) if self.eat_keyword("PRECEDING") => Ok(FrameBound::Preceding(distance)),
            Some(distance) if self.eat_keyword("FOLLOWING") => Ok(FrameBound::Following(distance)),
            _ => Err(self.unsupported(location, "This frame", FRAME_HINT)),
        }
    }
}
