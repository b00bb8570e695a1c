//! Parses comparisons and the other predicates.

use super::syntax::{ANY_OF, Comparison, Expr, PADDED, SubqueryKind};
use super::{Parser, TokenKind};
use crate::datum::Datum;
use crate::error::Result;

impl Parser<'_> {
    pub(super) fn predicate(&mut self) -> Result<Expr> {
        let start = self.expanded_position();
        let mut left = self.value_expression()?;
        loop {
            left = match self.peek().kind {
                TokenKind::Symbol("=") => self.comparison(Comparison::Equal, left)?,
                TokenKind::Symbol("<>" | "!=") => self.comparison(Comparison::NotEqual, left)?,
                TokenKind::Symbol("<") => self.comparison(Comparison::Less, left)?,
                TokenKind::Symbol("<=") => self.comparison(Comparison::LessOrEqual, left)?,
                TokenKind::Symbol(">") => self.comparison(Comparison::Greater, left)?,
                TokenKind::Symbol(">=") => self.comparison(Comparison::GreaterOrEqual, left)?,
                TokenKind::Symbol(symbol @ ("~" | "~*" | "!~" | "!~*")) => {
                    self.next();
                    let mut arguments =
                        vec![self.padded(left), self.operand(Self::value_expression)?];
                    arguments
                        .extend(symbol.ends_with('*').then(|| Expr::Literal(Datum::string("i"))));
                    negated_if(symbol.starts_with('!'), Expr::call("REGEXP_LIKE", arguments))
                }
                TokenKind::Symbol(symbol @ ("~~" | "~~*" | "!~~" | "!~~*")) => {
                    self.next();
                    let pattern = self.operand(Self::value_expression)?;
                    negated_if(
                        symbol.starts_with('!'),
                        self.like(left, pattern, None, symbol.ends_with('*')),
                    )
                }
                TokenKind::Word(ref word) if !self.is_ksqldb && word == "ISNULL" => {
                    self.next();
                    self.increase_height().map(|()| Expr::IsNull(Box::new(left)))?
                }
                TokenKind::Word(ref word) if !self.is_ksqldb && word == "NOTNULL" => {
                    self.next();
                    self.increase_height().map(|()| Expr::IsNotNull(Box::new(left)))?
                }
                _ if self.is_word_predicate_next() => {
                    let parsed = self.word_predicate(left, start)?;
                    self.increase_height()?;
                    parsed
                }
                _ => return Ok(left),
            };
        }
    }

    fn comparison(&mut self, operator: Comparison, left: Expr) -> Result<Expr> {
        self.next();
        let is_quantified = ["ANY", "SOME", "ALL"].iter().any(|word| self.is_keyword(0, word));
        let is_all = self.is_keyword(0, "ALL");
        let tests_membership =
            operator == if is_all { Comparison::NotEqual } else { Comparison::Equal };
        let has_array = is_quantified && self.is_symbol(1, "(") && !self.is_parenthesized_query(1);
        if has_array && (tests_membership || !self.is_ksqldb) {
            self.next();
            self.expect_symbol("(")?;
            let array = self.operand(Self::expression)?;
            self.expect_symbol(")")?;
            let is_member = match array {
                _ if !tests_membership => {
                    let tested = if is_all { operator.opposite() } else { operator };
                    let symbol = Expr::Literal(Datum::string(tested.to_string()));
                    Expr::call(ANY_OF, [left, array, symbol])
                }
                Expr::Array(items) if !items.is_empty() => Expr::In(Box::new(left), items),
                array => Expr::call("IN_ARRAY", [left, array]),
            };
            return Ok(negated_if(is_all, is_member));
        }
        if !is_quantified || !self.is_parenthesized_query(1) {
            return Ok(Expr::compare(operator, left, self.operand(Self::value_expression)?));
        }
        let location = self.next().location;
        let kind = SubqueryKind::Any(if is_all { operator.opposite() } else { operator });
        let any = self.operand(|parser| parser.subquery(kind, Some(left), location))?;
        Ok(negated_if(is_all, any))
    }

    fn is_word_predicate_next(&self) -> bool {
        let is_negated = self.is_keyword(0, "NOT");
        let index = usize::from(is_negated);
        self.is_keyword(0, "IS")
            || ["BETWEEN", "IN", "LIKE"].iter().any(|word| self.is_keyword(index, word))
            || self.is_keyword(index, "SIMILAR") && self.is_keyword(index + 1, "TO")
            // The word can also be an alias.
            || self.is_keyword(index, "ILIKE") && (is_negated || self.starts_operand(1))
    }

    /// `start` is the [expanded position](Self::expanded_position) of `left`.
    fn word_predicate(&mut self, left: Expr, start: usize) -> Result<Expr> {
        if self.eat_keyword("IS") {
            return self.is_predicate(left);
        }
        let is_negated = self.eat_keyword("NOT");
        let location = self.peek().location;
        let parsed = if self.eat_keyword("BETWEEN") {
            let low = self.value_expression()?;
            self.expect_keyword("AND")?;
            Expr::Between(Box::new(left), Box::new(low), Box::new(self.value_expression()?))
        } else if self.eat_keyword("IN") {
            if self.is_parenthesized_query(0) {
                self.subquery(SubqueryKind::Any(Comparison::Equal), Some(left), location)?
            } else {
                Expr::In(Box::new(left), self.parenthesized_list()?)
            }
        } else if self.eat_keyword("SIMILAR") {
            self.expect_keyword("TO")?;
            let mut arguments = vec![self.value_expression()?];
            if self.eat_keyword("ESCAPE") {
                arguments.push(self.value_expression()?);
            }
            Expr::call(
                "REGEXP_LIKE",
                [self.padded(left), Expr::call("SIMILAR_TO_ESCAPE", arguments)],
            )
        } else {
            let ignores_case = self.is_keyword(0, "ILIKE");
            self.next();
            if !self.is_ksqldb
                && ["ANY", "ALL"].iter().any(|word| self.is_next(&[word, "(", "ARRAY", "["]))
            {
                return self.quantified_like(left, start, ignores_case, is_negated);
            }
            let pattern = self.value_expression()?;
            let escape = if self.eat_keyword("ESCAPE") { Some(self.escape()?) } else { None };
            self.like(left, pattern, escape, ignores_case)
        };
        Ok(negated_if(is_negated, parsed))
    }

    /// Parses `ANY (ARRAY[patterns])` or `ALL (ARRAY[patterns])` into a test for each pattern.
    fn quantified_like(
        &mut self,
        text: Expr,
        start: usize,
        ignores_case: bool,
        is_negated: bool,
    ) -> Result<Expr> {
        let length = self.expanded_position() - start;
        let combine = if self.is_keyword(0, "ALL") { Expr::And } else { Expr::Or };
        self.position += 4;
        let tests = self.list(|parser| {
            let pattern = parser.operand(Self::expression)?;
            parser.count_copy(length)?;
            Ok(negated_if(is_negated, parser.like(text.clone(), pattern, None, ignores_case)))
        })?;
        self.expect_symbol("]")?;
        self.expect_symbol(")")?;
        (0..tests.len() + 2).try_for_each(|_| self.increase_height())?;
        let all = tests.into_iter().reduce(|left, right| combine(Box::new(left), Box::new(right)));
        Ok(all.expect("a list has an item"))
    }

    /// Parses the words after `IS`.
    fn is_predicate(&mut self, left: Expr) -> Result<Expr> {
        let is_negated = self.eat_keyword("NOT");
        if self.eat_keyword("NULL") || self.eat_keyword("UNKNOWN") {
            let left = Box::new(left);
            return Ok(if is_negated { Expr::IsNotNull(left) } else { Expr::IsNull(left) });
        }
        let (is_distinct, right) = if self.eat_keyword("TRUE") {
            (is_negated, Expr::Literal(Datum::Boolean(true)))
        } else if self.eat_keyword("FALSE") {
            (is_negated, Expr::Literal(Datum::Boolean(false)))
        } else {
            self.expect_keyword("DISTINCT")?;
            self.expect_keyword("FROM")?;
            (!is_negated, self.value_expression()?)
        };
        let operator = if is_distinct { Comparison::Distinct } else { Comparison::NotDistinct };
        Ok(Expr::compare(operator, left, right))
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

    fn like(&self, text: Expr, pattern: Expr, escape: Option<char>, ignores_case: bool) -> Expr {
        if !ignores_case {
            return Expr::Like(Box::new(text), Box::new(pattern), escape);
        }
        let lowercase = |text| Box::new(Expr::call("LOWER", [text]));
        let escape = escape.unwrap_or('\\').to_ascii_lowercase();
        Expr::Like(lowercase(self.padded(text)), lowercase(pattern), Some(escape))
    }

    /// Keeps the trailing spaces of a `CHAR`, which a function's argument loses.
    fn padded(&self, text: Expr) -> Expr {
        let is_untyped = matches!(text, Expr::Literal(Datum::String(_)) | Expr::Placeholder(_));
        if self.is_ksqldb || is_untyped { text } else { Expr::call(PADDED, [text]) }
    }
}

fn negated_if(is_negated: bool, condition: Expr) -> Expr {
    if is_negated { Expr::Not(Box::new(condition)) } else { condition }
}
