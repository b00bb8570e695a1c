//! The parser's token cursor and syntax errors.

use std::collections::BTreeMap;

use super::label::Label;
use super::lexer::{Token, TokenKind, tokenize};
use super::syntax::{Expr, Location};
use super::{Context, CustomTypes, RESERVED};
use crate::error::{Error, Result};
use crate::stack::ensure_stack;

/// Maximum nesting depth of expressions, types and queries.
const DEPTH_MAX: usize = 200;
/// Maximum height of an operator tree. Each operator in `a OR b OR c` adds a level.
const HEIGHT_MAX: usize = 1000;

/// The input tokens and the current position.
pub(super) struct Parser<'t> {
    pub(super) text: &'t str,
    pub(super) tokens: Vec<Token>,
    pub(super) position: usize,
    pub(super) types: &'t mut CustomTypes,
    pub(super) depth: usize,
    /// Memory used so far by expanded custom types.
    pub(super) copied_type_bytes: usize,
    /// The number of tokens that row comparisons have repeated so far.
    pub(super) copied_tokens: usize,
    /// Tree height of the operands parsed so far in the current expression.
    pub(super) height: usize,
    /// Variables of the lambdas that enclose the current token.
    pub(super) lambda_variables: Vec<String>,
    /// The number of set operations in the current statement. Each nests its left operand.
    pub(super) set_operations: usize,
    /// Whether the current statement has ksqlDB's language.
    pub(super) is_ksqldb: bool,
    pub(super) context: Context<'t>,
    /// The name that PostgreSQL gives the column of the latest expression that has one.
    pub(super) label: Option<Label>,
    /// The names of the `WITH` queries in scope.
    pub(super) with_names: Vec<String>,
    /// The relations that earlier statements create, and whether each is PostgreSQL's table.
    pub(super) created: BTreeMap<String, bool>,
    /// The end and the exact name for the start of each name in the current statement that needs
    /// the catalog to be found.
    pub(super) respelled: BTreeMap<usize, (usize, String)>,
}

impl<'t> Parser<'t> {
    pub(super) fn new(
        text: &'t str,
        types: &'t mut CustomTypes,
        context: Context<'t>,
    ) -> Result<Self> {
        let tokens = without_system_schemas(tokenize(text)?);
        let lambda_variables = Vec::new();
        Ok(Self {
            text,
            tokens,
            position: 0,
            types,
            depth: 0,
            copied_type_bytes: 0,
            copied_tokens: 0,
            height: 0,
            lambda_variables,
            set_operations: 0,
            is_ksqldb: true,
            context,
            label: None,
            with_names: Vec::new(),
            created: BTreeMap::new(),
            respelled: BTreeMap::new(),
        })
    }
}

/// Removes the schemas before PostgreSQL's own names, and the `OPERATOR(…)` around its operators.
fn without_system_schemas(mut tokens: Vec<Token>) -> Vec<Token> {
    let is = |token: &Token, name: &str| match &token.kind {
        TokenKind::Word(text) | TokenKind::Quoted(text) => text.eq_ignore_ascii_case(name),
        TokenKind::Symbol(symbol) => *symbol == name,
        _ => false,
    };
    if !tokens.iter().any(|token| is(token, "pg_catalog") || is(token, "information_schema")) {
        return tokens;
    }
    let mut is_kept = vec![true; tokens.len()];
    for start in 0..tokens.len() {
        let has = |names: &[&str]| {
            let fits = |(index, name): (usize, &&str)| {
                tokens.get(start + index).is_some_and(|token| name.is_empty() || is(token, name))
            };
            names.iter().enumerate().all(fits)
        };
        let dropped: &[_] = if has(&["operator", "(", "pg_catalog", ".", "", ")"]) {
            &[0, 1, 5]
        } else if has(&["pg_catalog", ".", ""]) || has(&["information_schema", ".", "", "("]) {
            &[0, 1]
        } else {
            &[]
        };
        dropped.iter().for_each(|index| is_kept[start + index] = false);
    }
    let mut is_kept = is_kept.into_iter();
    tokens.retain(|_| is_kept.next() == Some(true));
    tokens
}

impl Parser<'_> {
    pub(super) fn peek(&self) -> &Token {
        self.peek_nth(0)
    }

    pub(super) fn peek_nth(&self, count: usize) -> &Token {
        &self.tokens[(self.position + count).min(self.tokens.len() - 1)]
    }

    pub(super) fn next(&mut self) -> Token {
        let token = self.peek().clone();
        self.position = (self.position + 1).min(self.tokens.len() - 1);
        token
    }

    pub(super) fn is_keyword(&self, lookahead: usize, word: &str) -> bool {
        matches!(&self.peek_nth(lookahead).kind, TokenKind::Word(found) if found == word)
    }

    pub(super) fn is_symbol(&self, lookahead: usize, symbol: &str) -> bool {
        matches!(self.peek_nth(lookahead).kind, TokenKind::Symbol(found) if found == symbol)
    }

    /// Returns true if these keywords and symbols come next.
    pub(super) fn is_next(&self, tokens: &[&str]) -> bool {
        let mut tokens = tokens.iter().enumerate();
        tokens.all(|(index, token)| self.is_keyword(index, token) || self.is_symbol(index, token))
    }

    /// Returns the lookahead of the token after the parentheses that open at `start`.
    pub(super) fn after_parentheses(&self, start: usize) -> usize {
        let mut depth = 0;
        let mut index = start;
        loop {
            match self.peek_nth(index).kind {
                TokenKind::Symbol("(") => depth += 1,
                TokenKind::Symbol(")") if depth == 1 => return index + 1,
                TokenKind::Symbol(")") => depth -= 1,
                TokenKind::End => return index,
                _ => {}
            }
            index += 1;
        }
    }

    /// Returns true if a token starts an operand, and cannot follow a name.
    pub(super) fn starts_operand(&self, lookahead: usize) -> bool {
        const OPERANDS: [&str; 7] = ["CASE", "CAST", "EXISTS", "FALSE", "LEFT", "NULL", "TRUE"];
        match &self.peek_nth(lookahead).kind {
            TokenKind::Word(word) if RESERVED.contains(&&word[..]) => OPERANDS.contains(&&word[..]),
            TokenKind::Word(_) => !self.is_clause_at(lookahead),
            TokenKind::Symbol(symbol) => *symbol == "(",
            TokenKind::End => false,
            _ => true,
        }
    }

    /// Consumes the keyword if it comes next.
    pub(super) fn eat_keyword(&mut self, word: &str) -> bool {
        let is_next = self.is_keyword(0, word);
        self.position += usize::from(is_next);
        is_next
    }

    /// Consumes a sequence of keywords if the whole sequence comes next.
    pub(super) fn eat_keywords(&mut self, words: &[&str]) -> bool {
        let are_next =
            words.iter().enumerate().all(|(lookahead, word)| self.is_keyword(lookahead, word));
        self.position += if are_next { words.len() } else { 0 };
        are_next
    }

    pub(super) fn eat_symbol(&mut self, symbol: &str) -> bool {
        let is_next = self.is_symbol(0, symbol);
        self.position += usize::from(is_next);
        is_next
    }

    pub(super) fn expect_keyword(&mut self, word: &str) -> Result<()> {
        if self.eat_keyword(word) { Ok(()) } else { Err(self.expected_error(&format!("'{word}'"))) }
    }

    pub(super) fn expect_symbol(&mut self, symbol: &str) -> Result<()> {
        if self.eat_symbol(symbol) {
            Ok(())
        } else {
            Err(self.expected_error(&format!("'{symbol}'")))
        }
    }

    /// Returns an error at a location, including the start of the statement's text.
    pub(super) fn error_at(&self, location: Location, message: &str) -> Error {
        const QUOTED_BYTES_MAX: usize = 1000;
        let Location { line, column, .. } = location;
        let statement = self.statement_text();
        let quoted = &statement[..statement.floor_char_boundary(QUOTED_BYTES_MAX)];
        let ellipsis = if quoted.len() < statement.len() { " …" } else { "" };
        Error::parse(format!("line {line}:{column}: {message}\nStatement: {quoted}{ellipsis}"))
    }

    /// Returns an error that lists the tokens expected at the current position.
    pub(super) fn expected_error(&self, expected: &str) -> Error {
        self.error_at(self.peek().location, &format!("Syntax Error\nExpecting {expected}"))
    }

    /// Returns an error for an unexpected token at the current position.
    pub(super) fn unexpected(&self) -> Error {
        let token = self.peek();
        let Location { line, column, .. } = token.location;
        let message = match token.kind {
            TokenKind::End => "Syntax Error\nThe statement ends too early".to_owned(),
            _ => format!(
                "Syntax Error\nSyntax error at or near '{}' at line {line}:{column}",
                token.text
            ),
        };
        self.error_at(token.location, &message)
    }

    /// Returns the text of the statement that contains the current token.
    fn statement_text(&self) -> &str {
        let is_semicolon = |token: &Token| token.kind == TokenKind::Symbol(";");
        let before = self.tokens[..self.position].iter().rposition(is_semicolon);
        let start = self.tokens[before.map_or(0, |index| index + 1)].bytes.0;
        let after = self.tokens[self.position..].iter().find(|token| is_semicolon(token));
        &self.text[start..after.map_or(self.text.len(), |token| token.bytes.1)]
    }

    /// Parses an identifier, which is either quoted or not a reserved word.
    pub(super) fn identifier(&mut self) -> Result<String> {
        let written = self.written_name(0);
        self.term().map(|name| written.unwrap_or(name))
    }

    /// Returns the lowercase form of a word in PostgreSQL's language.
    pub(super) fn written_name(&self, lookahead: usize) -> Option<String> {
        let token = self.peek_nth(lookahead);
        (!self.is_ksqldb && matches!(token.kind, TokenKind::Word(_)))
            .then(|| token.text.to_lowercase())
    }

    /// Returns the location of the name that comes next.
    pub(super) fn name_location(&self) -> Location {
        let is_folded = !self.is_ksqldb && matches!(self.peek().kind, TokenKind::Word(_));
        Location { is_folded, ..self.peek().location }
    }

    /// Returns a name in the case of the statement's language.
    pub(super) fn folded(&self, name: &str) -> String {
        if self.is_ksqldb { name.to_uppercase() } else { name.to_lowercase() }
    }

    /// Like [`identifier`](Self::identifier), for a function, a type, a unit or a property, which
    /// fold to uppercase in both languages.
    pub(super) fn term(&mut self) -> Result<String> {
        match &self.peek().kind {
            TokenKind::Word(word) if RESERVED.contains(&&word[..]) => Err(self.error_at(
                self.peek().location,
                &format!(
                    "Syntax Error\nSyntax error at or near '{0}' at line {1}:{2}\n\"{0}\" is a reserved keyword and \
                     it can't be used as an identifier. You can use it as an identifier by escaping it as `{0}`",
                    self.peek().text,
                    self.peek().location.line,
                    self.peek().location.column
                ),
            )),
            TokenKind::Word(word) | TokenKind::Quoted(word) => {
                let name = word.clone();
                self.next();
                Ok(name)
            }
            _ => Err(self.unexpected()),
        }
    }

    /// Parses a variable name, preserving its case.
    pub(super) fn variable(&mut self) -> Result<String> {
        let written = self.peek().text.clone();
        self.term().map(|_| written)
    }

    pub(super) fn is_identifier(&self, lookahead: usize) -> bool {
        match &self.peek_nth(lookahead).kind {
            TokenKind::Word(word) => !RESERVED.contains(&&word[..]),
            TokenKind::Quoted(_) => true,
            _ => false,
        }
    }

    pub(super) fn string_literal(&mut self) -> Result<String> {
        match &self.peek().kind {
            TokenKind::Text(text) => {
                let text = text.clone();
                self.next();
                Ok(text)
            }
            _ => Err(self.expected_error("STRING")),
        }
    }

    pub(super) fn integer_literal(&mut self) -> Result<i64> {
        let number = self.peek().text.parse().ok();
        match number.filter(|_| self.peek().kind == TokenKind::Integer) {
            Some(number) => {
                self.next();
                Ok(number)
            }
            None => Err(self.expected_error("INTEGER_VALUE")),
        }
    }

    /// Parses a comma-separated list.
    pub(super) fn list<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.eat_symbol(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Parses `(expression, …)`.
    pub(super) fn parenthesized_list(&mut self) -> Result<Vec<Expr>> {
        self.expect_symbol("(")?;
        let items = self.list(Self::expression)?;
        self.expect_symbol(")")?;
        Ok(items)
    }

    /// Parses a recursive construct and enforces the nesting limit.
    pub(super) fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.check_depth(self.depth)?;
        self.depth += 1;
        let parsed = ensure_stack(|| parse(self));
        self.depth -= 1;
        parsed
    }

    /// Fails if `depth` has reached the nesting limit.
    pub(super) fn check_depth(&self, depth: usize) -> Result<()> {
        if depth < DEPTH_MAX {
            return Ok(());
        }
        Err(self.error_at(self.peek().location, "Syntax Error\nThe statement is nested too deeply"))
    }

    /// Parses an operator's right operand.
    pub(super) fn operand(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let before = std::mem::take(&mut self.height);
        let parsed = parse(self)?;
        self.height = before.max(self.height);
        self.increase_height()?;
        Ok(parsed)
    }

    /// Adds one level to the current expression's height and enforces the limit.
    pub(super) fn increase_height(&mut self) -> Result<()> {
        self.height += 1;
        if self.height <= HEIGHT_MAX {
            return Ok(());
        }
        let message = format!("Syntax Error\nMore than {HEIGHT_MAX} operators in a row");
        Err(self.error_at(self.peek().location, &message))
    }
}
