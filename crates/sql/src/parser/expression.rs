//! Parses expressions, with one function per precedence level.

use ottla_java::decimal::Decimal;

use super::syntax::{Arithmetic, Comparison, Expr, Location};
use super::{Parser, TokenKind};
use crate::datum::Datum;
use crate::error::{Error, Result};
use crate::time;

const UNITS: [&str; 10] = [
    "DAY",
    "DAYS",
    "HOUR",
    "HOURS",
    "MINUTE",
    "MINUTES",
    "SECOND",
    "SECONDS",
    "MILLISECOND",
    "MILLISECONDS",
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

    fn predicate(&mut self) -> Result<Expr> {
        let mut left = self.value_expression()?;
        loop {
            let comparison = match self.peek().kind {
                TokenKind::Symbol("=") => Comparison::Equal,
                TokenKind::Symbol("<>" | "!=") => Comparison::NotEqual,
                TokenKind::Symbol("<") => Comparison::Less,
                TokenKind::Symbol("<=") => Comparison::LessOrEqual,
                TokenKind::Symbol(">") => Comparison::Greater,
                TokenKind::Symbol(">=") => Comparison::GreaterOrEqual,
                _ => match self.word_predicate(left)? {
                    (parsed, true) => {
                        self.increase_height()?;
                        left = parsed;
                        continue;
                    }
                    (parsed, false) => return Ok(parsed),
                },
            };
            self.next();
            let right = self.operand(Self::value_expression)?;
            left = Expr::Compare(comparison, Box::new(left), Box::new(right));
        }
    }

    /// Parses a predicate that starts with a keyword. The flag is false if there is no such
    /// predicate.
    fn word_predicate(&mut self, left: Expr) -> Result<(Expr, bool)> {
        self.reject_truth_test()?;
        if self.eat_keyword("IS") {
            let is_negated = self.eat_keyword("NOT");
            if self.eat_keyword("NULL") {
                let left = Box::new(left);
                return Ok((
                    if is_negated { Expr::IsNotNull(left) } else { Expr::IsNull(left) },
                    true,
                ));
            }
            self.expect_keyword("DISTINCT")?;
            self.expect_keyword("FROM")?;
            let comparison =
                if is_negated { Comparison::NotDistinct } else { Comparison::Distinct };
            let right = self.value_expression()?;
            return Ok((Expr::Compare(comparison, Box::new(left), Box::new(right)), true));
        }
        let is_negated = self.is_keyword(0, "NOT")
            && ["BETWEEN", "IN", "LIKE"].iter().any(|word| self.is_keyword(1, word));
        if is_negated {
            self.next();
        }
        if !["BETWEEN", "IN", "LIKE"].iter().any(|word| self.is_keyword(0, word)) {
            return Ok((left, false));
        }
        let value = Box::new(left);
        let parsed = if self.eat_keyword("BETWEEN") {
            let low = self.value_expression()?;
            self.expect_keyword("AND")?;
            Expr::Between(value, Box::new(low), Box::new(self.value_expression()?))
        } else if self.eat_keyword("IN") {
            self.in_predicate(*value)?
        } else {
            self.expect_keyword("LIKE")?;
            let pattern = Box::new(self.value_expression()?);
            let escape = if self.eat_keyword("ESCAPE") { Some(self.escape()?) } else { None };
            Expr::Like(value, pattern, escape)
        };
        Ok((if is_negated { Expr::Not(Box::new(parsed)) } else { parsed }, true))
    }

    /// Parses the list or the query after `IN`.
    fn in_predicate(&mut self, value: Expr) -> Result<Expr> {
        if self.is_query_next() {
            return self.subquery_test(Some(value));
        }
        self.expect_symbol("(")?;
        if self.is_symbol(0, ")") {
            return Err(self.unexpected());
        }
        let items = self.list(Self::expression)?;
        self.expect_symbol(")")?;
        Ok(Expr::In(Box::new(value), items))
    }

    fn escape(&mut self) -> Result<char> {
        let location = self.peek().location;
        let text = self.string_literal()?;
        let mut characters = text.chars();
        match (characters.next(), characters.next()) {
            (Some(escape), None) => Ok(escape),
            _ => Err(self
                .error_at(location, &format!("ESCAPE must be a single character, but was {text}"))),
        }
    }

    /// Parses an expression that has no comparisons outside parentheses.
    pub(super) fn value_expression(&mut self) -> Result<Expr> {
        let mut left = self.product()?;
        loop {
            let operator = match self.peek().kind {
                TokenKind::Symbol("+") => Arithmetic::Add,
                TokenKind::Symbol("-") => Arithmetic::Subtract,
                TokenKind::Symbol("||") => {
                    self.next();
                    left =
                        Expr::Call("CONCAT".to_owned(), vec![left, self.operand(Self::product)?]);
                    continue;
                }
                _ => return Ok(left),
            };
            self.next();
            left =
                Expr::Arithmetic(operator, Box::new(left), Box::new(self.operand(Self::product)?));
        }
    }

    fn product(&mut self) -> Result<Expr> {
        let mut left = self.unary()?;
        loop {
            let operator = match self.peek().kind {
                TokenKind::Symbol("*") => Arithmetic::Multiply,
                TokenKind::Symbol("/") => Arithmetic::Divide,
                TokenKind::Symbol("%") => Arithmetic::Modulo,
                _ => return Ok(left),
            };
            self.next();
            left = Expr::Arithmetic(operator, Box::new(left), Box::new(self.operand(Self::unary)?));
        }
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
                let index = self.operand(Self::value_expression)?;
                self.expect_symbol("]")?;
                inner = Expr::Subscript(Box::new(inner), Box::new(index));
            } else if self.is_symbol(0, "->") && !self.is_symbol(1, "*") {
                self.next();
                self.increase_height()?;
                inner = Expr::Field(Box::new(inner), self.identifier()?);
            } else {
                return Ok(inner);
            }
        }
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
                Err(_) => Datum::Bigint(text.parse::<i64>().map_err(|_| too_large(()))?),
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
            TokenKind::Symbol("(") => {
                if let Some(lambda) = self.lambda()? {
                    return Ok(lambda);
                }
                self.reject_scalar_subquery()?;
                self.next();
                let inner = self.expression()?;
                if self.is_symbol(0, ",") {
                    self.reject_row_in_subquery(token.location)?;
                    return Err(
                        self.error_at(self.peek().location, "Syntax Error\nmissing ')' at ','")
                    );
                }
                self.expect_symbol(")")?;
                Ok(inner)
            }
            TokenKind::Word(_) if self.is_interval_next() => {
                Ok(Expr::Interval(self.interval()?, token.location))
            }
            TokenKind::Word(_) if self.is_next(&["EXISTS", "("]) => {
                self.next();
                self.subquery_test(None)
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
                let inner = Box::new(self.expression()?);
                self.expect_keyword("AS")?;
                let kind = self.sql_type()?;
                self.expect_symbol(")")?;
                Ok(Expr::Cast(inner, kind))
            }
            "DATE" | "TIME" | "TIMESTAMP"
                if matches!(self.peek_nth(1).kind, TokenKind::Text(_)) =>
            {
                self.next();
                let location = self.peek().location;
                let text = self.string_literal()?;
                let value = match word {
                    "DATE" => time::parse_date(&text).map(Datum::Date),
                    "TIME" => time::parse_time(&text).map(Datum::Time),
                    // Standard SQL separates the date and the time with a space.
                    _ => time::parse_timestamp(&text)
                        .or_else(|| time::parse_timestamp(&text.replacen(' ', "T", 1)))
                        .map(Datum::Timestamp),
                };
                value.map(Expr::Literal).ok_or_else(|| {
                    self.error_at(
                        location,
                        &format!("invalid input syntax for type {word}: \"{text}\""),
                    )
                })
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
            _ => self.identifier()?,
        };
        if is_call {
            self.next();
            return self.call(name.to_uppercase(), location);
        }
        if self.is_symbol(0, ".") && self.is_identifier(1) {
            self.next();
            return Ok(Expr::Column(Some(name), self.identifier()?, location));
        }
        if self.lambda_variables.contains(&name) {
            return Ok(Expr::Variable(name));
        }
        Ok(Expr::Column(None, name, location))
    }

    pub(super) fn arguments(&mut self, function: &str) -> Result<Vec<Expr>> {
        if self.eat_symbol(")") {
            return Ok(Vec::new());
        }
        if self.is_symbol(0, "*") && self.is_symbol(1, ")") {
            self.position += 2;
            // Only COUNT counts rows.
            let is_count = function.eq_ignore_ascii_case("COUNT");
            return Ok(if is_count { vec![Expr::column("*")] } else { Vec::new() });
        }
        let takes_unit =
            ["DATEADD", "DATESUB", "TIMEADD", "TIMESUB", "TIMESTAMPADD", "TIMESTAMPSUB"]
                .contains(&&function.to_uppercase()[..]);
        let arguments = self.list(|parser| match &parser.peek().kind {
            TokenKind::Word(word)
                if takes_unit && UNITS.contains(&&word[..]) && parser.is_symbol(1, ",") =>
            {
                let unit = word.clone();
                parser.next();
                Ok(Expr::Unit(unit))
            }
            _ => parser.expression(),
        })?;
        self.expect_symbol(")")?;
        Ok(arguments)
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
        assert_eq!(printed("(a + b) % 2 || 'x'"), "CONCAT(((A + B) % 2), 'x')");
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
