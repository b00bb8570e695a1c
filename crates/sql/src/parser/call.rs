//! Parses function calls, including `DISTINCT`, `FILTER` and `OVER`.

use super::Parser;
use super::syntax::{AggregateExpr, Expr, Location, Over};
use crate::error::Result;
use crate::functions::extract::FIELDS;

const OVER_FUNCTIONS: [&str; 6] = ["COUNT", "SUM", "AVG", "MIN", "MAX", "LAG"];
const OVER_HINT: &str = "Write OVER ([PARTITION BY ...] ORDER BY ...) after ROW_NUMBER(), COUNT, \
    SUM, AVG, MIN, MAX or LAG.";

impl Parser<'_> {
    /// Parses a call after its opening parenthesis.
    pub(super) fn call(&mut self, name: String, location: Location) -> Result<Expr> {
        if name == "POSITION" {
            return Ok(Expr::Call(name, self.nested(Self::position_arguments)?));
        }
        if name == "EXTRACT" && self.is_keyword(1, "FROM") {
            return Ok(Expr::Call(name, self.extract_arguments()?));
        }
        let is_distinct = self.eat_keyword("DISTINCT");
        // `ALL` can be a column's name, so it is a quantifier only if parsing fails right after it.
        let after_all = self.is_keyword(0, "ALL").then_some(self.position + 1);
        let arguments = self.arguments(&name).map_err(|error| {
            if after_all != Some(self.position) {
                return error;
            }
            self.unsupported(location, &format!("{name}(ALL ...)"), "Omit ALL.")
        })?;
        let mut filter = None;
        if self.is_next(&["FILTER", "(", "WHERE"]) {
            self.position += 3;
            filter = Some(self.expression()?);
            self.expect_symbol(")")?;
        }
        if self.is_next(&["IGNORE", "NULLS"]) {
            let hint = "Filter the rows with IS NOT NULL.";
            return Err(self.unsupported(self.peek().location, "IGNORE NULLS", hint));
        }
        let is_plain = !is_distinct && filter.is_none();
        let call = AggregateExpr { name, arguments, is_distinct, filter, location };
        if self.is_keyword(0, "OVER") && (self.is_symbol(1, "(") || self.is_identifier(1)) {
            let is_row_number = call.name == "ROW_NUMBER" && is_plain && call.arguments.is_empty();
            if !is_row_number && !OVER_FUNCTIONS.contains(&&call.name[..]) {
                let construct = format!("{}(...) OVER", call.name);
                return Err(self.unsupported(location, &construct, OVER_HINT));
            }
            return self.over(call);
        }
        Ok(if is_plain {
            Expr::Call(call.name, call.arguments)
        } else {
            Expr::Aggregate(Box::new(call))
        })
    }

    fn position_arguments(&mut self) -> Result<Vec<Expr>> {
        let substring = self.operand(Self::value_expression)?;
        if !self.eat_symbol(",") {
            self.expect_keyword("IN")?;
        }
        let text = self.expression()?;
        self.expect_symbol(")")?;
        Ok(vec![substring, text])
    }

    fn extract_arguments(&mut self) -> Result<Vec<Expr>> {
        let token = self.next();
        let field = token.text.to_uppercase();
        if !FIELDS.contains(&&field[..]) {
            let hint = format!("The fields are {}.", FIELDS.join(", "));
            return Err(self.unsupported(token.location, &format!("EXTRACT of {field}"), &hint));
        }
        self.expect_keyword("FROM")?;
        let value = self.expression()?;
        self.expect_symbol(")")?;
        Ok(vec![Expr::Unit(field), value])
    }

    fn over(&mut self, call: AggregateExpr) -> Result<Expr> {
        let location = call.location;
        self.expect_keyword("OVER")?;
        if !self.eat_symbol("(") {
            return Err(self.unsupported(location, "OVER with a named window", OVER_HINT));
        }
        let partition_by = if self.eat_keywords(&["PARTITION", "BY"]) {
            self.list(Self::expression)?
        } else {
            Vec::new()
        };
        let order_by = self.order_by()?;
        let over = Over { call, partition_by, order_by, frame: self.frame()? };
        if over.is_row_number() && over.frame.is_some() {
            return Err(self.unsupported(location, "ROW_NUMBER with ROWS or RANGE", OVER_HINT));
        }
        self.expect_symbol(")")?;
        if over.order_by.is_empty() {
            let construct = format!("{} without ORDER BY in OVER", over.call.name);
            return Err(self.unsupported(location, &construct, OVER_HINT));
        }
        Ok(Expr::Over(Box::new(over)))
    }
}
