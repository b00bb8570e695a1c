//! Parses expressions, with one function per precedence level.

use std::sync::Arc;

use ottla_java::decimal::Decimal;

use super::syntax::{
    Arithmetic, CONCATENATION, Expr, FromSource, Location, Query, SLICE, SelectItem, Subquery,
    SubqueryKind, TYPE_LIMIT, is_operator,
};
use super::{Parser, TokenKind};
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState, refuse};
use crate::types::SqlType;
use crate::{numeric, time};

/// PostgreSQL's types for the objects in its catalog. A cast to one of them calls the function of
/// the same name, which only its protocol provides.
const OBJECT_TYPES: [&str; 3] = ["REGCLASS", "REGNAMESPACE", "REGTYPE"];

/// The types, other than those of times, whose name can precede a string literal.
const LITERAL_TYPES: [&str; 19] = [
    "BIGINT", "BOOL", "BOOLEAN", "BYTEA", "DECIMAL", "FLOAT", "FLOAT8", "INT", "INT2", "INT4",
    "INT8", "INTEGER", "JSON", "JSONB", "NUMERIC", "SMALLINT", "TEXT", "UUID", "VARCHAR",
];

impl Parser<'_> {
    /// Parses an expression.
    pub(super) fn expression(&mut self) -> Result<Expr> {
        let siblings = std::mem::take(&mut self.height);
        let parsed = self.nested(|parser| {
            let mut left = parser.conjunction()?;
            while parser.eat_keyword("OR") {
                left = Expr::Or(Box::new(left), Box::new(parser.operand(Self::conjunction)?));
            }
            Ok(left)
        });
        self.height = siblings.max(self.height + 1);
        parsed
    }

    fn conjunction(&mut self) -> Result<Expr> {
        let mut left = self.negation()?;
        while self.eat_keyword("AND") {
            left = Expr::And(Box::new(left), Box::new(self.operand(Self::negation)?));
        }
        Ok(left)
    }

    fn negation(&mut self) -> Result<Expr> {
        if self.eat_keyword("NOT") {
            return self.nested(|parser| Ok(Expr::Not(Box::new(parser.negation()?))));
        }
        self.predicate()
    }

    /// Parses an expression that has no comparisons outside parentheses.
    pub(super) fn value_expression(&mut self) -> Result<Expr> {
        let mut left = self.sum()?;
        loop {
            left = match self.peek().kind {
                TokenKind::Symbol("||") => {
                    self.next();
                    let name = if self.is_ksqldb { "CONCAT" } else { CONCATENATION };
                    let concatenation = Expr::call(name, [left, self.operand(Self::product)?]);
                    self.terms(concatenation, !self.is_ksqldb)?
                }
                TokenKind::Symbol(symbol) if is_operator(symbol) && !self.is_next(&["->", "*"]) => {
                    self.next();
                    Expr::call(symbol, [left, self.operand(Self::sum)?])
                }
                _ => return Ok(left),
            };
        }
    }

    fn sum(&mut self) -> Result<Expr> {
        let first = self.product()?;
        self.terms(first, false)
    }

    /// Parses the terms that are added to `left` or subtracted from it. See
    /// [`Expr::with_concatenation_last`] for the marks.
    fn terms(&mut self, mut left: Expr, marks_left: bool) -> Result<Expr> {
        loop {
            let operator = match self.peek().kind {
                TokenKind::Symbol("+") => Arithmetic::Add,
                TokenKind::Symbol("-") => Arithmetic::Subtract,
                _ => return Ok(left),
            };
            self.next();
            if marks_left {
                self.increase_height()?;
                left = Expr::Plus(Box::new(left));
            }
            left =
                Expr::Arithmetic(operator, Box::new(left), Box::new(self.operand(Self::product)?));
        }
    }

    fn product(&mut self) -> Result<Expr> {
        let mut left = self.power()?;
        loop {
            let operator = match self.peek().kind {
                TokenKind::Symbol("*") => Arithmetic::Multiply,
                TokenKind::Symbol("/") => Arithmetic::Divide,
                TokenKind::Symbol("%") => Arithmetic::Modulo,
                _ => return Ok(left),
            };
            self.next();
            left = Expr::Arithmetic(operator, Box::new(left), Box::new(self.operand(Self::power)?));
        }
    }

    fn power(&mut self) -> Result<Expr> {
        let mut left = self.unary()?;
        while self.eat_symbol("^") {
            left = Expr::call("POWER", [left, self.operand(Self::unary)?]);
        }
        Ok(left)
    }

    fn unary(&mut self) -> Result<Expr> {
        if self.is_symbol(0, "-") {
            let is_number = matches!(
                self.peek_nth(1).kind,
                TokenKind::Integer | TokenKind::Decimal | TokenKind::Float
            );
            self.next();
            if is_number {
                let number = self.number(true)?;
                return self.suffixes(number);
            }
            return self.nested(|parser| Ok(Expr::Negate(Box::new(parser.unary()?))));
        }
        if self.eat_symbol("+") {
            return self.nested(|parser| Ok(Expr::Plus(Box::new(parser.unary()?))));
        }
        let primary = self.primary()?;
        self.suffixes(primary)
    }

    fn suffixes(&mut self, mut inner: Expr) -> Result<Expr> {
        loop {
            if self.eat_symbol("[") {
                inner = self.subscript(inner)?;
            } else if self.eat_symbol("::") {
                self.increase_height()?;
                inner = self.cast(inner)?;
            } else if self.is_symbol(0, "->") && self.is_field_next()
                || self.is_symbol(0, ".") && self.is_identifier(1)
            {
                self.next();
                self.increase_height()?;
                inner = Expr::Field(Box::new(inner), self.identifier()?);
            } else if self.is_next(&["AT", "TIME", "ZONE"]) {
                let hint = "Use CONVERT_TZ, or the time zone argument of DATE_TRUNC.";
                return Err(self.unsupported(self.peek().location, "AT TIME ZONE", hint));
            } else {
                return Ok(inner);
            }
        }
    }

    /// Returns true if the next `->` reads a struct's field, and is not JSON's operator.
    fn is_field_next(&self) -> bool {
        !self.is_symbol(1, "*")
            && (self.is_ksqldb || self.is_identifier(1) && !self.is_symbol(2, "("))
    }

    /// Parses `index]` or `[first]:[last]]`.
    fn subscript(&mut self, collection: Expr) -> Result<Expr> {
        let bound = |parser: &mut Self, end: &str, default: i64| {
            if parser.is_symbol(0, end) {
                parser.increase_height().map(|()| Expr::Literal(Datum::Bigint(default)))
            } else {
                parser.operand(Self::value_expression)
            }
        };
        let first = bound(self, ":", 1)?;
        let parsed = if self.eat_symbol(":") {
            Expr::call(SLICE, [collection, first, bound(self, "]", i64::MAX)?])
        } else {
            Expr::Subscript(Box::new(collection), Box::new(first))
        };
        self.expect_symbol("]")?;
        Ok(parsed)
    }

    /// Parses the type of a cast, which can be one that a column cannot have.
    fn cast(&mut self, value: Expr) -> Result<Expr> {
        let is_builtin =
            |parser: &Self, word| parser.is_keyword(0, word) && !parser.types.contains_key(word);
        if ["DECIMAL", "NUMERIC"].into_iter().any(|word| is_builtin(self, word))
            && !self.is_symbol(1, "(")
            && !self.is_symbol(1, "[")
        {
            self.next();
            return Ok(Expr::call("NUMERIC", [value]));
        }
        if let Some(name) = OBJECT_TYPES.into_iter().find(|name| is_builtin(self, name)) {
            self.next();
            return Ok(Expr::call(name, [value]));
        }
        let is_padded = (is_builtin(self, "CHAR") || is_builtin(self, "CHARACTER"))
            && !self.is_keyword(1, "VARYING");
        if is_padded {
            refuse!(
                FeatureNotSupported,
                "A cast to CHAR is not supported. Cast to TEXT, and use RPAD to set a length."
            );
        }
        let limit = self.type_limit().filter(|_| !self.is_ksqldb);
        let kind = self.sql_type()?;
        if value == Expr::Array(Vec::new()) && matches!(kind, SqlType::Array(_)) {
            return Ok(Expr::constant(Datum::array([]), &kind));
        }
        let limit = limit.filter(|_| !kind.is_nested()).map(Datum::Integer);
        let cast = Expr::Cast(Box::new(value), kind);
        Ok(match limit {
            Some(limit) => Expr::call(TYPE_LIMIT, [cast, Expr::Literal(limit)]),
            None => cast,
        })
    }

    /// Returns the argument of [`TYPE_LIMIT`] for the type that comes next, if it has one.
    fn type_limit(&self) -> Option<i32> {
        let TokenKind::Word(name) = &self.peek().kind else { return None };
        let start = 1 + usize::from(self.is_keyword(1, "VARYING"));
        match &name[..] {
            "INT2" | "SMALLINT" if !self.types.contains_key(name) => Some(i16::MAX.into()),
            "CHAR" | "CHARACTER" | "TIMESTAMP" | "TIMESTAMPTZ" | "VARCHAR"
                if self.is_symbol(start, "(") =>
            {
                self.peek_nth(start + 1).text.parse().ok()
            }
            _ => None,
        }
    }

    /// Parses the subquery of `ARRAY(query)`, as an aggregate of its rows.
    fn array_of_rows(&mut self, location: Location) -> Result<Expr> {
        let from = FromSource { columns: vec!["ELEMENT".to_owned()], ..self.name_or_subquery()? };
        let elements =
            Expr::call("ARRAY_AGG", [Expr::Column(None, "ELEMENT".to_owned(), location)]);
        let items = vec![SelectItem::Expression(elements, None)];
        let query = Arc::new(Query { items, from, location, ..Query::default() });
        let kind = SubqueryKind::Scalar;
        let rows = Subquery { kind, value: None, query, location, bound: None };
        let empty = Expr::Literal(Datum::string("{}"));
        Ok(Expr::call("COALESCE", [Expr::Subquery(Box::new(rows)), empty]))
    }

    fn number(&mut self, is_negative: bool) -> Result<Expr> {
        let token = self.next();
        let text = if is_negative { format!("-{}", token.text) } else { token.text };
        let too_large = |_| {
            let Location { line, column } = token.location;
            Error::parse(format!("Line: {line}, Col: {column}: Invalid numeric literal: {text}"))
        };
        let value = match token.kind {
            TokenKind::Integer => match text.parse::<i32>() {
                Ok(number) => Datum::Integer(number),
                Err(_) if let Ok(number) = text.parse() => Datum::Bigint(number),
                Err(_) => {
                    let number = numeric::parse(&text).filter(|_| !self.is_ksqldb);
                    Datum::Decimal(number.ok_or_else(|| too_large(()))?)
                }
            },
            TokenKind::Decimal => {
                Datum::Decimal(Decimal::parse(&text).ok_or_else(|| too_large(()))?)
            }
            _ => {
                let number = text.parse::<f64>().ok().filter(|number| number.is_finite());
                Datum::Double(number.ok_or_else(|| {
                    let Location { line, column } = token.location;
                    Error::parse(format!(
                        "Line: {line}, Col: {column}: Number overflows DOUBLE: {text}"
                    ))
                })?)
            }
        };
        Ok(Expr::Literal(value))
    }

    fn primary(&mut self) -> Result<Expr> {
        let token = self.peek().clone();
        match &token.kind {
            TokenKind::Integer | TokenKind::Decimal | TokenKind::Float => self.number(false),
            TokenKind::Text(text) => {
                self.next();
                Ok(Expr::Literal(Datum::string(text)))
            }
            TokenKind::Parameter(_) => self.parameter(),
            TokenKind::Symbol("(") => {
                if let Some(lambda) = self.lambda()? {
                    return Ok(lambda);
                }
                if self.is_parenthesized_query(0) {
                    return self.subquery(SubqueryKind::Scalar, None, token.location);
                }
                let start = self.expanded_position();
                self.next();
                let inner = self.expression()?;
                if self.is_symbol(0, ",") {
                    self.reject_row_in_subquery(token.location)?;
                    return self.row_comparison(inner, start);
                }
                self.expect_symbol(")")?;
                Ok(inner)
            }
            TokenKind::Word(_) if self.is_interval_next() => {
                Ok(Expr::Interval(self.interval()?, token.location))
            }
            TokenKind::Word(_) if self.is_next(&["EXISTS", "("]) => {
                self.next();
                self.subquery(SubqueryKind::Exists, None, token.location)
            }
            TokenKind::Word(_)
                if self.is_next(&["ARRAY", "("]) && self.is_parenthesized_query(1) =>
            {
                self.next();
                self.array_of_rows(token.location)
            }
            TokenKind::Word(word) => self.word(word),
            TokenKind::Quoted(_) => self.column_or_call(),
            _ => Err(self.unexpected()),
        }
    }

    /// Parses an expression that starts with a keyword or an identifier.
    fn word(&mut self, word: &str) -> Result<Expr> {
        self.reject_unsupported_expression()?;
        let literal = |parser: &mut Self, value| {
            parser.next();
            Ok(Expr::Literal(value))
        };
        match word {
            "NULL" => literal(self, Datum::Null),
            "TRUE" => literal(self, Datum::Boolean(true)),
            "FALSE" => literal(self, Datum::Boolean(false)),
            "CASE" => self.case(),
            "CAST" => {
                self.next();
                self.expect_symbol("(")?;
                let inner = self.expression()?;
                self.expect_keyword("AS")?;
                let cast = self.cast(inner)?;
                self.expect_symbol(")")?;
                Ok(cast)
            }
            "DATE" | "TIME" | "TIMESTAMP" | "TIMESTAMPTZ"
                if let Some(length) = self.time_type_length() =>
            {
                self.position += length;
                let location = self.peek().location;
                let text = self.string_literal()?;
                let value = match word {
                    "DATE" => time::parse_date_part(&text).map(Datum::Date),
                    "TIME" => time::parse_time(&text).map(Datum::Time),
                    _ => time::parse_timestamp(&text).map(Datum::Timestamp),
                };
                value.map(Expr::Literal).ok_or_else(|| {
                    self.error_at(
                        location,
                        &format!("invalid input syntax for type {word}: \"{text}\""),
                    )
                    .with_state(SqlState::InvalidDatetimeFormat)
                })
            }
            _ if LITERAL_TYPES.contains(&word)
                && let TokenKind::Text(text) = &self.peek_nth(1).kind =>
            {
                let value = Expr::Literal(Datum::string(text));
                let cast = self.cast(value)?;
                self.next();
                Ok(cast)
            }
            "ARRAY" if self.is_symbol(1, "[") => {
                self.position += 2;
                let items =
                    if self.is_symbol(0, "]") { Vec::new() } else { self.list(Self::expression)? };
                self.expect_symbol("]")?;
                Ok(Expr::Array(items))
            }
            "MAP" if self.is_symbol(1, "(") => {
                self.position += 2;
                let entry = |parser: &mut Self| {
                    let key = parser.expression()?;
                    parser.expect_symbol(":=")?;
                    Ok((key, parser.expression()?))
                };
                let entries = if self.is_symbol(0, ")") { Vec::new() } else { self.list(entry)? };
                self.expect_symbol(")")?;
                Ok(Expr::Map(entries))
            }
            "STRUCT" if self.is_symbol(1, "(") => {
                self.position += 2;
                let field = |parser: &mut Self| {
                    let name = parser.identifier()?;
                    parser.expect_symbol(":=")?;
                    Ok((name, parser.expression()?))
                };
                let fields = if self.is_symbol(0, ")") { Vec::new() } else { self.list(field)? };
                self.expect_symbol(")")?;
                Ok(Expr::Struct(fields))
            }
            _ => self.column_or_call(),
        }
    }

    /// Returns the number of words in the next type name, if a string literal follows it.
    fn time_type_length(&self) -> Option<usize> {
        let has_zone_clause = (self.is_keyword(1, "WITH") || self.is_keyword(1, "WITHOUT"))
            && self.is_keyword(2, "TIME")
            && self.is_keyword(3, "ZONE");
        let length = if has_zone_clause { 4 } else { 1 };
        matches!(self.peek_nth(length).kind, TokenKind::Text(_)).then_some(length)
    }

    fn case(&mut self) -> Result<Expr> {
        self.next();
        let operand =
            if self.is_keyword(0, "WHEN") { None } else { Some(Box::new(self.expression()?)) };
        let mut whens = Vec::new();
        while self.eat_keyword("WHEN") {
            let when = self.expression()?;
            self.expect_keyword("THEN")?;
            whens.push((when, self.expression()?));
        }
        let otherwise =
            if self.eat_keyword("ELSE") { Some(Box::new(self.expression()?)) } else { None };
        self.expect_keyword("END")?;
        if whens.is_empty() {
            return Err(self.unexpected());
        }
        Ok(match operand {
            Some(operand) => Expr::SimpleCase(operand, whens, otherwise),
            None => Expr::Case(whens, otherwise),
        })
    }

    fn column_or_call(&mut self) -> Result<Expr> {
        if self.is_symbol(1, "=>")
            && let Some(lambda) = self.lambda()?
        {
            return Ok(lambda);
        }
        let location = self.peek().location;
        // Some reserved words are allowed as function names.
        let is_call = self.is_symbol(1, "(");
        let name = match &self.peek().kind {
            TokenKind::Word(word)
                if is_call && matches!(&word[..], "REPLACE" | "LEFT" | "RIGHT") =>
            {
                let word = word.clone();
                self.next();
                word
            }
            _ if is_call => self.term()?,
            _ => self.identifier()?,
        };
        if is_call {
            self.next();
            return self.call(name.to_uppercase(), location);
        }
        if self.is_symbol(0, ".") && self.is_identifier(1) && !self.lambda_variables.contains(&name)
        {
            self.next();
            return Ok(Expr::Column(Some(name), self.identifier()?, location));
        }
        if self.lambda_variables.contains(&name) {
            return Ok(Expr::Variable(name));
        }
        Ok(Expr::Column(None, name, location))
    }

    /// Parses a lambda, `x => …` or `(x, y) => …`, if one comes next.
    fn lambda(&mut self) -> Result<Option<Expr>> {
        let mut lookahead = 0;
        let mut names = Vec::new();
        let has_brackets = self.is_symbol(0, "(");
        lookahead += usize::from(has_brackets);
        loop {
            match &self.peek_nth(lookahead).kind {
                TokenKind::Word(name) | TokenKind::Quoted(name) => names.push(name.clone()),
                _ => return Ok(None),
            }
            lookahead += 1;
            if !has_brackets || !self.is_symbol(lookahead, ",") {
                break;
            }
            lookahead += 1;
        }
        if has_brackets && !self.is_symbol(lookahead, ")") {
            return Ok(None);
        }
        lookahead += usize::from(has_brackets);
        if !self.is_symbol(lookahead, "=>") {
            return Ok(None);
        }
        self.position += lookahead + 1;
        let outer = self.lambda_variables.len();
        self.lambda_variables.extend(names.iter().cloned());
        let body = self.expression();
        self.lambda_variables.truncate(outer);
        Ok(Some(Expr::Lambda(names, Box::new(body?))))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::super::parse;
    use super::super::syntax::{SelectItem, Statement};

    fn printed(expression: &str) -> String {
        let text = format!("SELECT {expression} FROM a;");
        let parsed = parse(&text, &mut HashMap::new()).expect(&text);
        let Statement::Select(query) = &parsed[0].statement else { panic!("expected a query") };
        let SelectItem::Expression(expression, _) = &query.items[0] else {
            panic!("expected an expression")
        };
        expression.to_string()
    }

    #[test]
    fn operators_follow_precedence() {
        assert_eq!(
            printed("a or b and not c = 1 + 2 * -3"),
            "(A OR (B AND (NOT (C = (1 + (2 * -3))))))"
        );
        assert_eq!(printed("a->b[1] not between 1 and 2"), "(NOT (A->B[1] BETWEEN 1 AND 2))");
        assert_eq!(printed("(a + b) % 2 || 'x'"), "TEXTCAT(((A + B) % 2), 'x')");
    }

    #[test]
    fn lambdas_know_their_variables() {
        assert_eq!(
            printed("reduce(m, 0, (s, k, v) => s + v)"),
            "REDUCE(M, 0, (S, K, V) => (S + V))"
        );
        assert_eq!(printed("transform(a, x => x + y)"), "TRANSFORM(A, X => (X + Y))");
    }
}
