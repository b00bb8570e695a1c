//! Parses function calls, including their special notations, `DISTINCT`, `ORDER BY` and `FILTER`.

use super::from::array_function;
use super::syntax::{AggregateExpr, ELEMENTS, Expr, Location};
use super::{Parser, TokenKind};
use crate::datetime;
use crate::datum::Datum;
use crate::error::Result;
use crate::time::FIELDS;
use crate::types::SqlType;

/// The functions whose first argument is a unit of time.
const UNIT_FUNCTIONS: [&str; 6] =
    ["DATEADD", "DATESUB", "TIMEADD", "TIMESUB", "TIMESTAMPADD", "TIMESTAMPSUB"];
/// The functions that accept `WITHIN GROUP`. Their arguments are the value, the direct arguments,
/// and whether the order is descending.
const ORDERED_SET_FUNCTIONS: [&str; 3] = ["MODE", "PERCENTILE_CONT", "PERCENTILE_DISC"];
/// The first word in the notation of `TRIM`, and the function that it selects.
const TRIM_SIDES: [(&str, &str); 3] =
    [("BOTH", "BTRIM"), ("LEADING", "LTRIM"), ("TRAILING", "RTRIM")];

impl Parser<'_> {
    /// Parses a call after its opening parenthesis.
    pub(super) fn call(&mut self, name: String, location: Location) -> Result<Expr> {
        match &name[..] {
            "POSITION" => return Ok(Expr::Call(name, self.nested(Self::position_arguments)?)),
            "EXTRACT" if self.is_keyword(1, "FROM") => {
                return Ok(Expr::Call(name, self.extract_arguments()?));
            }
            "OVERLAY" if self.has_keyword_argument("PLACING") => return self.overlay(),
            "TRIM" if self.has_keyword_argument("FROM") => return self.trim(),
            "SUBSTRING"
                if self.has_keyword_argument("FROM") || self.has_keyword_argument("FOR") =>
            {
                return self.substring();
            }
            "MAKE_INTERVAL" if !self.is_ksqldb => return self.make_interval(),
            _ => {}
        }
        let is_distinct = self.eat_keyword("DISTINCT");
        if !is_distinct
            && (self.is_all_quantifier() || self.is_keyword(0, "ALL") && self.is_identifier(1))
        {
            self.next();
        }
        let arguments = self.arguments(&name)?;
        let order_by = self.order_by()?;
        self.expect_symbol(")")?;
        let mut call = AggregateExpr {
            is_distinct,
            order_by,
            ..AggregateExpr::new(name, arguments, location)
        };
        if self.is_next(&["WITHIN", "GROUP", "("]) {
            self.within_group(&mut call)?;
        }
        if self.is_next(&["FILTER", "(", "WHERE"]) {
            self.position += 3;
            call.filter = Some(self.expression()?);
            self.expect_symbol(")")?;
        }
        if self.is_next(&["IGNORE", "NULLS"]) {
            let hint = "Filter the rows with IS NOT NULL.";
            return Err(self.unsupported(self.peek().location, "IGNORE NULLS", hint));
        }
        if self.is_keyword(0, "OVER") && (self.is_symbol(1, "(") || self.is_identifier(1)) {
            return self.over(call);
        }
        Ok(if call.is_distinct || call.filter.is_some() || !call.order_by.is_empty() {
            Expr::Aggregate(Box::new(call))
        } else if self.is_ksqldb {
            Expr::Call(call.name, call.arguments)
        } else {
            expanded(call.name, call.arguments)
        })
    }

    /// Parses the arguments of `MAKE_INTERVAL`, which can have names.
    fn make_interval(&mut self) -> Result<Expr> {
        const NAMES: [&str; 7] = ["YEARS", "MONTHS", "WEEKS", "DAYS", "HOURS", "MINS", "SECS"];
        let mut arguments = [const { None }; NAMES.len()];
        let mut next = 0;
        while !self.eat_symbol(")") {
            if next > 0 {
                self.expect_symbol(",")?;
            }
            let is_named = self.is_symbol(1, "=>") || self.is_symbol(1, ":=");
            let named = NAMES.iter().position(|name| self.is_keyword(0, name));
            let index = if is_named { named } else { Some(next) };
            let Some(index) = index.filter(|index| arguments.get(*index) == Some(&None)) else {
                return Err(self.unexpected());
            };
            self.position += if is_named { 2 } else { 0 };
            arguments[index] = Some(self.expression()?);
            next += 1;
        }
        let or_zero = |value: Option<Expr>| value.unwrap_or(Expr::Literal(Datum::Integer(0)));
        Ok(Expr::call("MAKE_INTERVAL", arguments.map(or_zero)))
    }

    fn arguments(&mut self, function: &str) -> Result<Vec<Expr>> {
        if self.is_symbol(0, ")") {
            return Ok(Vec::new());
        }
        if self.is_next(&["*", ")"]) {
            self.next();
            // Only COUNT counts rows.
            return Ok(if function == "COUNT" { vec![Expr::column("*")] } else { Vec::new() });
        }
        let takes_unit = UNIT_FUNCTIONS.contains(&function);
        self.list(|parser| match &parser.peek().kind {
            TokenKind::Word(word)
                if takes_unit
                    && super::query::unit_milliseconds(word).is_some()
                    && parser.is_symbol(1, ",") =>
            {
                let unit = word.clone();
                parser.next();
                Ok(Expr::Unit(unit))
            }
            _ => parser.expression(),
        })
    }

    /// Moves the sort key of `WITHIN GROUP (ORDER BY …)` into the arguments.
    fn within_group(&mut self, call: &mut AggregateExpr) -> Result<()> {
        self.position += 3;
        let mut order = self.order_by()?;
        self.expect_symbol(")")?;
        let is_supported = ORDERED_SET_FUNCTIONS.contains(&&call.name[..]) && order.len() == 1;
        let Some(item) = order.pop().filter(|_| is_supported) else {
            let hint =
                format!("It needs one sort key, and one of {}.", ORDERED_SET_FUNCTIONS.join(", "));
            return Err(self.unsupported(call.location, "This use of WITHIN GROUP", &hint));
        };
        call.arguments.insert(0, item.expression);
        call.arguments.extend(item.is_descending.then_some(Expr::Literal(Datum::Boolean(true))));
        Ok(())
    }

    /// Returns true if a keyword separates two of the current call's arguments.
    fn has_keyword_argument(&self, keyword: &str) -> bool {
        let mut index = 0;
        while self.peek_nth(index).kind != TokenKind::End && !self.is_symbol(index, ")") {
            // In `a IS DISTINCT FROM b`, or as the first token, the word separates nothing.
            if self.is_keyword(index, keyword)
                && (keyword == "FROM" || index > 0 && self.starts_operand(index + 1))
            {
                return index == 0 || !self.is_keyword(index - 1, "DISTINCT");
            }
            index =
                if self.is_symbol(index, "(") { self.after_parentheses(index) } else { index + 1 };
        }
        false
    }

    /// Parses `[BOTH | LEADING | TRAILING] [characters] FROM text)`.
    fn trim(&mut self) -> Result<Expr> {
        let side = TRIM_SIDES.into_iter().find(|(word, _)| self.eat_keyword(word));
        let characters = (!self.is_keyword(0, "FROM")).then(|| self.expression()).transpose()?;
        self.expect_keyword("FROM")?;
        let arguments: Vec<_> = [self.expression()?].into_iter().chain(characters).collect();
        self.expect_symbol(")")?;
        Ok(Expr::call(side.map_or("BTRIM", |(_, function)| function), arguments))
    }

    /// Parses `text [FROM start] [FOR length])`.
    fn substring(&mut self) -> Result<Expr> {
        let text = self.expression()?;
        let start = self.eat_keyword("FROM").then(|| self.expression()).transpose()?;
        let mut arguments = vec![text, start.unwrap_or(Expr::Literal(Datum::Integer(1)))];
        if self.eat_keyword("FOR") {
            arguments.push(self.expression()?);
        }
        self.expect_symbol(")")?;
        Ok(Expr::call("SUBSTR", arguments))
    }

    /// Parses `text PLACING replacement FROM start [FOR length])`.
    fn overlay(&mut self) -> Result<Expr> {
        let mut arguments = vec![self.expression()?];
        for keyword in ["PLACING", "FROM"] {
            self.expect_keyword(keyword)?;
            arguments.push(self.expression()?);
        }
        if self.eat_keyword("FOR") {
            arguments.push(self.expression()?);
        }
        self.expect_symbol(")")?;
        Ok(Expr::call("OVERLAY", arguments))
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
        let name = token.text.trim_matches('\'').to_uppercase();
        let known = if self.is_ksqldb {
            FIELDS.into_iter().find(|field| *field == name)
        } else {
            datetime::field(&name).ok()
        };
        let Some(field) = known else {
            let hint = format!("The fields are {}.", FIELDS.join(", "));
            return Err(self.unsupported(token.location, &format!("EXTRACT of {name}"), &hint));
        };
        self.expect_keyword("FROM")?;
        let value = self.expression()?;
        self.expect_symbol(")")?;
        Ok(vec![Expr::Unit(field.to_owned()), value])
    }
}

/// Returns a call in PostgreSQL's language, in terms of the functions that the compiler has.
fn expanded(name: String, mut arguments: Vec<Expr>) -> Expr {
    let cast = match &name[..] {
        _ if let Some(function) = array_function(&name) => {
            return Expr::call("UNNEST", [Expr::call(function, arguments)]);
        }
        _ if arguments.len() != 1 => None,
        "UNNEST" => return Expr::call("UNNEST", [Expr::call(ELEMENTS, arguments)]),
        "ROW_TO_JSON" => return Expr::call("TO_JSON", arguments),
        "AGE" => {
            arguments.insert(0, Expr::call("CURRENT_DATE", []));
            None
        }
        "BOOL" => Some(SqlType::Boolean),
        "FLOAT4" => Some(SqlType::Real),
        "FLOAT8" => Some(SqlType::Double),
        "INT2" => Some(SqlType::Smallint),
        "INT4" => Some(SqlType::Integer),
        "INT8" => Some(SqlType::Bigint),
        "TEXT" => Some(SqlType::String),
        "TIMESTAMPTZ" => Some(SqlType::Timestamptz),
        _ => None,
    };
    match cast {
        Some(kind) => Expr::Cast(Box::new(arguments.remove(0)), kind),
        None => Expr::Call(name, arguments),
    }
}
