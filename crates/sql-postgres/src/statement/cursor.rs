//! Reads the tokens of the statements that the SQL server does not know.

use ottla_sql::parser::{Token, TokenKind};

use crate::error::{Error, Result, SqlState};

/// The remaining tokens of a statement.
#[derive(Clone, Copy)]
pub(crate) struct Cursor<'t> {
    pub rest: &'t [Token],
}

impl<'t> Cursor<'t> {
    pub fn new(tokens: &'t [Token]) -> Self {
        Self { rest: tokens }
    }

    pub fn is_at_end(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns true if these keywords and symbols come next. They are separated by spaces.
    pub fn is_next(mut self, words: &str) -> bool {
        self.eat(words)
    }

    /// Consumes these keywords and symbols if all of them come next.
    pub fn eat(&mut self, words: &str) -> bool {
        let mut rest = self.rest.iter();
        let are_next = words.split(' ').all(|word| match rest.next().map(|token| &token.kind) {
            Some(TokenKind::Word(found)) => found == word,
            Some(TokenKind::Symbol(found)) => *found == word,
            _ => false,
        });
        if are_next {
            self.rest = rest.as_slice();
        }
        are_next
    }

    /// Consumes the first of the alternatives that comes next.
    pub fn eat_any(&mut self, alternatives: &[&str]) -> bool {
        alternatives.iter().any(|words| self.eat(words))
    }

    pub fn expect(&mut self, words: &str) -> Result<()> {
        if self.eat(words) { Ok(()) } else { Err(self.unexpected()) }
    }

    pub fn expect_end(&self) -> Result<()> {
        if self.is_at_end() { Ok(()) } else { Err(self.unexpected()) }
    }

    /// Consumes a name, a string or a number. A name without quotes folds to lowercase.
    pub fn value(&mut self) -> Result<String> {
        let sign = if self.eat("-") { "-" } else { "" };
        let value = match self.rest.first().map(|token| (&token.kind, &token.text)) {
            Some((TokenKind::Word(_), text)) => text.to_lowercase(),
            Some((TokenKind::Quoted(text) | TokenKind::Text(text), _)) => text.clone(),
            Some((TokenKind::Integer | TokenKind::Decimal, text)) => text.clone(),
            _ => return Err(self.unexpected()),
        };
        self.rest = &self.rest[1..];
        Ok(format!("{sign}{value}"))
    }

    /// Consumes parentheses if they come next, and returns the tokens in them.
    pub fn parenthesized(&mut self) -> Option<&'t [Token]> {
        if !self.is_next("(") {
            return None;
        }
        let mut depth = 0;
        let end = self.rest.iter().position(|token| {
            match token.kind {
                TokenKind::Symbol("(") => depth += 1,
                TokenKind::Symbol(")") => depth -= 1,
                _ => {}
            }
            depth == 0
        })?;
        let inner = &self.rest[1..end];
        self.rest = &self.rest[end + 1..];
        Some(inner)
    }

    pub fn unexpected(&self) -> Error {
        let message = match self.rest.first() {
            Some(token) => format!("syntax error at or near \"{}\"", token.text),
            None => "syntax error at end of input".to_owned(),
        };
        Error::new(SqlState::SyntaxError, message)
    }
}
