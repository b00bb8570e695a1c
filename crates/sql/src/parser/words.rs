//! The parser's token cursor and syntax errors.

use super::lexer::{Token, TokenKind, tokens};
use super::syntax::{Expr, Location};
use super::{NamedTypes, RESERVED};
use crate::error::{Error, Result};
use crate::stack::with_room;

/// Maximum nesting depth of expressions, types and queries.
const DEPTH_MAX: usize = 200;
/// Maximum height of an operator tree. Each operator in `a OR b OR c` adds a level.
const HEIGHT_MAX: usize = 1000;

/// The tokens of the input and the current position.
pub(super) struct Parser<'t> {
    pub(super) text: &'t str,
    pub(super) tokens: Vec<Token>,
    pub(super) at: usize,
    pub(super) types: &'t mut NamedTypes,
    pub(super) depth: usize,
    /// Memory used so far by expanded custom types.
    pub(super) copied_type_bytes: usize,
    /// Tree height of the operands parsed so far in the current expression.
    pub(super) height: usize,
    /// Variables of the lambdas that enclose the current token.
    pub(super) lambda: Vec<String>,
}

impl<'t> Parser<'t> {
    pub(super) fn new(text: &'t str, types: &'t mut NamedTypes) -> Result<Self> {
        let tokens = tokens(text)?;
        let lambda = Vec::new();
        Ok(Self { text, tokens, at: 0, types, depth: 0, copied_type_bytes: 0, height: 0, lambda })
    }
}

impl Parser<'_> {
    pub(super) fn peek(&self) -> &Token {
        self.ahead(0)
    }

    pub(super) fn ahead(&self, count: usize) -> &Token {
        &self.tokens[(self.at + count).min(self.tokens.len() - 1)]
    }

    pub(super) fn next(&mut self) -> Token {
        let token = self.peek().clone();
        self.at = (self.at + 1).min(self.tokens.len() - 1);
        token
    }

    pub(super) fn is_word(&self, ahead: usize, word: &str) -> bool {
        matches!(&self.ahead(ahead).kind, TokenKind::Word(found) if found == word)
    }

    pub(super) fn is_symbol(&self, ahead: usize, symbol: &str) -> bool {
        matches!(self.ahead(ahead).kind, TokenKind::Symbol(found) if found == symbol)
    }

    /// Consumes the keyword if it comes next.
    pub(super) fn takes(&mut self, word: &str) -> bool {
        let is_next = self.is_word(0, word);
        self.at += usize::from(is_next);
        is_next
    }

    /// Consumes a sequence of keywords if the whole sequence comes next.
    pub(super) fn takes_all(&mut self, words: &[&str]) -> bool {
        let are_next = words.iter().enumerate().all(|(ahead, word)| self.is_word(ahead, word));
        self.at += if are_next { words.len() } else { 0 };
        are_next
    }

    pub(super) fn takes_symbol(&mut self, symbol: &str) -> bool {
        let is_next = self.is_symbol(0, symbol);
        self.at += usize::from(is_next);
        is_next
    }

    pub(super) fn expect(&mut self, word: &str) -> Result<()> {
        if self.takes(word) { Ok(()) } else { Err(self.expecting(&format!("'{word}'"))) }
    }

    pub(super) fn expect_symbol(&mut self, symbol: &str) -> Result<()> {
        if self.takes_symbol(symbol) { Ok(()) } else { Err(self.expecting(&format!("'{symbol}'"))) }
    }

    /// Returns an error at a location, including the statement's text.
    pub(super) fn error_at(&self, at: Location, problem: &str) -> Error {
        let Location { line, column } = at;
        Error::parse(format!(
            "line {line}:{column}: {problem}\nStatement: {}",
            self.statement_text()
        ))
    }

    /// Returns an error that lists the tokens expected at the current position.
    pub(super) fn expecting(&self, expected: &str) -> Error {
        self.error_at(self.peek().at, &format!("Syntax Error\nExpecting {expected}"))
    }

    /// Returns an error for an unexpected token at the current position.
    pub(super) fn unexpected(&self) -> Error {
        let token = self.peek();
        let Location { line, column } = token.at;
        let problem = match token.kind {
            TokenKind::End => "Syntax Error\nThe statement ends too early".to_owned(),
            _ => format!(
                "Syntax Error\nSyntax error at or near '{}' at line {line}:{column}",
                token.text
            ),
        };
        self.error_at(token.at, &problem)
    }

    /// Returns the text of the statement that contains the current token.
    fn statement_text(&self) -> &str {
        let is_semicolon = |token: &Token| token.kind == TokenKind::Symbol(";");
        let before = self.tokens[..self.at].iter().rposition(is_semicolon);
        let start = self.tokens[before.map_or(0, |index| index + 1)].bytes.0;
        let after = self.tokens[self.at..].iter().find(|token| is_semicolon(token));
        &self.text[start..after.map_or(self.text.len(), |token| token.bytes.1)]
    }

    /// Parses an identifier, which is either quoted or not a reserved word.
    pub(super) fn name(&mut self) -> Result<String> {
        match &self.peek().kind {
            TokenKind::Word(word) if RESERVED.contains(&&word[..]) => Err(self.error_at(
                self.peek().at,
                &format!(
                    "Syntax Error\nSyntax error at or near '{0}' at line {1}:{2}\n\"{0}\" is a reserved keyword and \
                     it can't be used as an identifier. You can use it as an identifier by escaping it as `{0}`",
                    self.peek().text,
                    self.peek().at.line,
                    self.peek().at.column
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
        self.name().map(|_| written)
    }

    pub(super) fn is_name(&self, ahead: usize) -> bool {
        match &self.ahead(ahead).kind {
            TokenKind::Word(word) => !RESERVED.contains(&&word[..]),
            TokenKind::Quoted(_) => true,
            _ => false,
        }
    }

    pub(super) fn text(&mut self) -> Result<String> {
        match &self.peek().kind {
            TokenKind::Text(text) => {
                let text = text.clone();
                self.next();
                Ok(text)
            }
            _ => Err(self.expecting("STRING")),
        }
    }

    pub(super) fn whole(&mut self) -> Result<i64> {
        let number = self.peek().text.parse().ok();
        match number.filter(|_| self.peek().kind == TokenKind::Whole) {
            Some(number) => {
                self.next();
                Ok(number)
            }
            None => Err(self.expecting("INTEGER_VALUE")),
        }
    }

    /// Parses a comma-separated list.
    pub(super) fn list<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.takes_symbol(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Parses a recursive construct and enforces the nesting limit.
    pub(super) fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.check_depth(self.depth)?;
        self.depth += 1;
        let parsed = with_room(|| parse(self));
        self.depth -= 1;
        parsed
    }

    /// Fails if `depth` has reached the nesting limit.
    pub(super) fn check_depth(&self, depth: usize) -> Result<()> {
        if depth < DEPTH_MAX {
            return Ok(());
        }
        Err(self.error_at(self.peek().at, "Syntax Error\nThe statement is nested too deeply"))
    }

    /// Parses an operator's right operand.
    pub(super) fn operand(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let before = std::mem::take(&mut self.height);
        let parsed = parse(self)?;
        self.height = before.max(self.height);
        self.grow()?;
        Ok(parsed)
    }

    /// Adds one level to the current expression's height and enforces the limit.
    pub(super) fn grow(&mut self) -> Result<()> {
        self.height += 1;
        if self.height <= HEIGHT_MAX {
            return Ok(());
        }
        let message = format!("Syntax Error\nMore than {HEIGHT_MAX} operators in a row");
        Err(self.error_at(self.peek().at, &message))
    }
}
