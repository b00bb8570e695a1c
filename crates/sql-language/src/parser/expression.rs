//! Parses expressions, with one function per precedence level.

use std::sync::Arc;

use ottla_java::decimal::Decimal;

use super::label::type_label;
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

/// The first words of the types whose name can precede a string literal.
const LITERAL_TYPES: [&str; 31] = [
    "BIGINT",
    "BOOL",
    "BOOLEAN",
    "BPCHAR",
    "BYTEA",
    "CHAR",
    "CHARACTER",
    "DATE",
    "DECIMAL",
    "DOUBLE",
    "FLOAT",
    "FLOAT4",
    "FLOAT8",
    "INT",
    "INT2",
    "INT4",
    "INT8",
    "INTEGER",
    "INTERVAL",
    "JSON",
    "JSONB",
    "NAME",
    "NUMERIC",
    "REAL",
    "SMALLINT",
    "TEXT",
    "TIME",
    "TIMESTAMP",
    "TIMESTAMPTZ",
    "UUID",
    "VARCHAR",
];
/// The collations that compare strings by code point.
const COLLATIONS: [&str; 3] = ["default", "C", "POSIX"];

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
                // In ksqlDB's language, the operator has the precedence of `+`.
                TokenKind::Symbol("||") if self.is_ksqldb => {
                    self.next();
                    let concatenation = Expr::call("CONCAT", [left, self.operand(Self::product)?]);
                    self.terms(concatenation)?
                }
                TokenKind::Symbol("||") => {
                    self.next();
                    Expr::call(CONCATENATION, [left, self.operand(Self::sum)?])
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
        self.terms(first)
    }

    /// Parses the terms that are added to `left` or subtracted from it.
    fn terms(&mut self, mut left: Expr) -> Result<Expr> {
        loop {
            let operator = match self.peek().kind {
                TokenKind::Symbol("+") => Arithmetic::Add,
                TokenKind::Symbol("-") => Arithmetic::Subtract,
                _ => return Ok(left),
            };
            self.next();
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
        let mut left = self.zoned()?;
        while self.eat_symbol("^") {
            left = Expr::call("POWER", [left, self.operand(Self::zoned)?]);
        }
        Ok(left)
    }

    fn zoned(&mut self) -> Result<Expr> {
        let start = self.position;
        let mut time = self.unary()?;
        while self.is_next(&["AT", "TIME", "ZONE"]) {
            if self.is_ksqldb {
                let hint = "Use CONVERT_TZ, or the time zone argument of DATE_TRUNC.";
                return Err(self.unsupported(self.peek().location, "AT TIME ZONE", hint));
            }
            self.position += 3;
            time = Expr::call("TIMEZONE", [self.operand(Self::unary)?, time]);
            self.set_label(start, "timezone");
        }
        Ok(time)
    }

    fn unary(&mut self) -> Result<Expr> {
        if self.is_symbol(0, "-") {
            let is_number = matches!(
                self.peek_nth(1).kind,
                TokenKind::Integer | TokenKind::Decimal | TokenKind::Float
            );
            self.next();
            // In PostgreSQL's language, a cast applies before the sign.
            if is_number && (self.is_ksqldb || !self.is_symbol(1, "::")) {
                let start = self.position;
                let number = self.number(true)?;
                return self.suffixes(number, start);
            }
            return self.nested(|parser| Ok(Expr::Negate(Box::new(parser.unary()?))));
        }
        if self.eat_symbol("+") {
            return self.nested(|parser| Ok(Expr::Plus(Box::new(parser.unary()?))));
        }
        let start = self.position;
        let primary = self.primary()?;
        self.label_primary(start, &primary);
        self.suffixes(primary, start)
    }

    /// Parses what follows an operand, whose first token is `start`.
    fn suffixes(&mut self, mut inner: Expr, start: usize) -> Result<Expr> {
        loop {
            let operand = start..self.position;
            if self.is_symbol(0, "[") {
                let label = self.label.clone();
                self.next();
                inner = self.subscript(inner)?;
                self.label = label;
                self.extend_label(start, operand);
            } else if self.is_symbol(0, "::") {
                let inherited = self.strong_label_from(start);
                self.next();
                self.increase_height()?;
                let (cast, own) = self.cast(inner)?;
                self.set_label_or(start, inherited, &own);
                inner = cast;
            } else if self.is_symbol(0, "->") && self.is_field_next()
                || self.is_symbol(0, ".") && self.is_identifier(1)
            {
                self.next();
                self.increase_height()?;
                let name = self.identifier()?;
                self.set_label(start, &name);
                inner = Expr::Field(Box::new(inner), name);
            } else if self.collation()? {
                self.extend_label(start, operand);
            } else {
                return Ok(inner);
            }
        }
    }

    /// Consumes `COLLATE name`, which has no effect, if it comes next.
    pub(super) fn collation(&mut self) -> Result<bool> {
        if self.is_ksqldb || !self.is_keyword(0, "COLLATE") || !self.is_identifier(1) {
            return Ok(false);
        }
        let location = self.next().location;
        let name = self.identifier()?;
        if COLLATIONS.contains(&&name[..]) {
            return Ok(true);
        }
        Err(self.unsupported(
            location,
            &format!("The collation {name}"),
            "Strings compare by code point.",
        ))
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

    /// Parses the type of a cast, which can be one that a column cannot have. Also returns the
    /// type's name as a label.
    fn cast(&mut self, value: Expr) -> Result<(Expr, String)> {
        let is_builtin =
            |parser: &Self, word| parser.is_keyword(0, word) && !parser.types.contains_key(word);
        if ["DECIMAL", "NUMERIC"].into_iter().any(|word| is_builtin(self, word))
            && !self.is_symbol(1, "(")
            && !self.is_symbol(1, "[")
        {
            self.next();
            return Ok((Expr::call("NUMERIC", [value]), "numeric".to_owned()));
        }
        if let Some(name) = OBJECT_TYPES.into_iter().find(|name| is_builtin(self, name)) {
            self.next();
            return Ok((Expr::call(name, [value]), name.to_lowercase()));
        }
        let is_varying = self.is_keyword(1, "VARYING");
        let is_padded = (is_builtin(self, "CHAR") || is_builtin(self, "CHARACTER")) && !is_varying;
        if is_padded && self.is_ksqldb {
            refuse!(
                FeatureNotSupported,
                "A cast to CHAR is not supported. Cast to TEXT, and use RPAD to set a length."
            );
        }
        let limit = self.type_limit().filter(|_| !self.is_ksqldb);
        let first = self.peek().clone();
        let kind = self.sql_type()?;
        let label = type_label(first.text.trim_matches('"'), is_varying, &kind);
        let cast = match limit.map(|limit| Datum::Integer(limit.try_into().unwrap_or(i32::MAX))) {
            _ if value == Expr::Array(Vec::new()) && matches!(kind, SqlType::Array(_)) => {
                Expr::constant(Datum::array([]), &kind)
            }
            Some(limit) => {
                Expr::call(TYPE_LIMIT, [Expr::Cast(Box::new(value), kind), Expr::Literal(limit)])
            }
            None => Expr::Cast(Box::new(value), kind),
        };
        Ok((cast, label))
    }

    /// Returns the lookahead of the string in a literal such as `NUMERIC(4, 2) '1.5'`.
    fn typed_literal_text(&self, word: &str) -> Option<usize> {
        if self.is_ksqldb || !LITERAL_TYPES.contains(&word) {
            return None;
        }
        let mut index =
            1 + usize::from(self.is_keyword(1, "PRECISION") || self.is_keyword(1, "VARYING"));
        if self.is_symbol(index, "(") && self.peek_nth(index + 1).kind == TokenKind::Integer {
            index = self.after_parentheses(index);
        }
        if self.is_keyword(index + 1, "TIME") && self.is_keyword(index + 2, "ZONE") {
            index += 3;
        }
        matches!(self.peek_nth(index).kind, TokenKind::Text(_)).then_some(index)
    }

    /// Parses a function that SQL calls without parentheses, if one comes next.
    fn bare_function(&mut self, word: &str) -> Result<Option<Expr>> {
        let function = match word {
            _ if self.is_ksqldb => return Ok(None),
            "CURRENT_TIME" => {
                let hint = "Its type is TIME WITH TIME ZONE. Use LOCALTIME or NOW().";
                return Err(self.unsupported(self.peek().location, word, hint));
            }
            "CURRENT_TIMESTAMP" => "NOW",
            "CURRENT_ROLE" => "CURRENT_USER",
            "CURRENT_CATALOG" | "CURRENT_DATE" | "CURRENT_SCHEMA" | "CURRENT_USER"
            | "LOCALTIME" | "LOCALTIMESTAMP" | "SESSION_USER" => word,
            _ => return Ok(None),
        };
        self.next();
        let mut call = Expr::call(function, []);
        if self.eat_symbol("(") {
            if !self.is_symbol(0, ")") {
                call = Expr::call(TYPE_LIMIT, [call, self.number(false)?]);
            }
            self.expect_symbol(")")?;
        }
        Ok(Some(call))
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
            let Location { line, column, .. } = token.location;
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
            _ if !self.is_ksqldb => {
                Datum::Decimal(numeric::parse(&text).ok_or_else(|| too_large(()))?)
            }
            _ => {
                let number = text.parse::<f64>().ok().filter(|number| number.is_finite());
                Datum::Double(number.ok_or_else(|| {
                    let Location { line, column, .. } = token.location;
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
                let first_token = self.position;
                let start = self.expanded_position();
                self.next();
                let inner = self.expression()?;
                if self.is_symbol(0, ",") {
                    self.reject_row_in_subquery(token.location)?;
                    return self.row_comparison(inner, first_token, start);
                }
                self.expect_symbol(")")?;
                Ok(inner)
            }
            TokenKind::Word(_) if self.is_interval_next() => {
                let location = self.name_location();
                Ok(Expr::Interval(self.interval()?, location))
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
        if let Some(call) = self.bare_function(word)? {
            return Ok(call);
        }
        let start = self.position;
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
                let inherited = self.strong_label_from(start + 2);
                self.expect_keyword("AS")?;
                let (cast, own) = self.cast(inner)?;
                self.expect_symbol(")")?;
                self.set_label_or(start, inherited, &own);
                Ok(cast)
            }
            _ if let Some(index) = self.typed_literal_text(word)
                && let TokenKind::Text(text) = &self.peek_nth(index).kind =>
            {
                let (cast, own) = self.cast(Expr::Literal(Datum::string(text)))?;
                self.string_literal()?;
                self.set_label_or(start, None, &own);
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
            "ARRAY" if self.is_symbol(1, "[") => {
                self.next();
                self.array()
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

    /// Parses `[…]`, whose elements can be further brackets.
    fn array(&mut self) -> Result<Expr> {
        self.expect_symbol("[")?;
        let element = |parser: &mut Self| {
            if parser.is_symbol(0, "[") { parser.nested(Self::array) } else { parser.expression() }
        };
        let items = if self.is_symbol(0, "]") { Vec::new() } else { self.list(element)? };
        self.expect_symbol("]")?;
        Ok(Expr::Array(items))
    }

    fn case(&mut self) -> Result<Expr> {
        let start = self.position;
        self.next();
        let operand =
            if self.is_keyword(0, "WHEN") { None } else { Some(Box::new(self.expression()?)) };
        let mut whens = Vec::new();
        while self.eat_keyword("WHEN") {
            let when = self.expression()?;
            self.expect_keyword("THEN")?;
            whens.push((when, self.expression()?));
        }
        let default_start = self.position + 1;
        let otherwise =
            if self.eat_keyword("ELSE") { Some(Box::new(self.expression()?)) } else { None };
        let inherited = self.strong_label_from(default_start);
        self.expect_keyword("END")?;
        self.set_label_or(start, inherited, "case");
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
        let mut location = self.name_location();
        if !self.is_ksqldb && (self.is_symbol(3, ".") || self.is_symbol(3, "(")) {
            self.eat_schema();
        }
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
            location.is_folded = self.name_location().is_folded;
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
                TokenKind::Word(name) | TokenKind::Quoted(name) => {
                    names.push(self.written_name(lookahead).unwrap_or_else(|| name.clone()));
                }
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
        printed_with(expression, "EMIT CHANGES")
    }

    /// The clause selects the language.
    fn printed_with(expression: &str, clause: &str) -> String {
        let text = format!("SELECT {expression} FROM a {clause};");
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
        assert_eq!(printed("(a + b) % 2 || 'x'"), "CONCAT(((A + B) % 2), 'x')");
        assert_eq!(printed_with("(1 + 2) % 3 || 'x'", ""), "TEXTCAT(((1 + 2) % 3), 'x')");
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
