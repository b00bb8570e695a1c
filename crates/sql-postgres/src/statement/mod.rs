//! Classifies a statement, and finds its sources.

mod control;
mod cursor;
mod effect;
mod resolved;

use ottla_sql::parser::{Token, TokenKind, check_size, tokenize};

use crate::copy::CopyStatement;
use crate::error::{Error, Result, SqlState};
pub(crate) use control::Control;
pub(crate) use cursor::Cursor;
pub(crate) use effect::{Effect, command_tag};
pub(crate) use resolved::{Resolved, relation_columns, resolve};

/// The protocol counts parameters in 16 bits.
const PARAMETERS_MAX: usize = u16::MAX as usize;

/// A statement of a client.
#[derive(Debug)]
pub(crate) enum Statement {
    Empty,
    /// A statement that concerns only the session.
    Control(Control),
    Copy(CopyStatement),
    /// The text for the SQL server, with its semicolon.
    Sql(String),
}

impl Statement {
    /// Reads a single statement. Also returns its highest parameter number.
    pub fn parse(text: &str) -> Result<(Self, usize)> {
        check_size(text)?;
        let mut tokens = tokenize(text)?;
        let is_end = |kind: &TokenKind| matches!(kind, TokenKind::End | TokenKind::Symbol(";"));
        while tokens.pop_if(|token| is_end(&token.kind)).is_some() {}
        let numbers = tokens.iter().filter_map(|token| match token.kind {
            TokenKind::Parameter(number) => Some(number),
            _ => None,
        });
        let parameter_count = numbers.max().unwrap_or(0);
        if parameter_count > PARAMETERS_MAX {
            let message = format!("A statement may have {PARAMETERS_MAX} parameters.");
            return Err(Error::new(SqlState::ProgramLimitExceeded, message));
        }
        if tokens.iter().any(|token| is_end(&token.kind)) {
            let message = "cannot insert multiple commands into a prepared statement";
            return Err(Error::new(SqlState::SyntaxError, message));
        }
        let statement = if tokens.is_empty() {
            Self::Empty
        } else if let Some(control) = Control::parse(Cursor::new(&tokens))? {
            Self::Control(control)
        } else if let Some(copy) = CopyStatement::parse(text, Cursor::new(&tokens))? {
            Self::Copy(copy)
        } else {
            Self::Sql(format!("{};", text_of(text, &tokens)))
        };
        Ok((statement, parameter_count))
    }
}

/// Returns the text from the first of some tokens to the last.
pub(crate) fn text_of<'t>(text: &'t str, tokens: &[Token]) -> &'t str {
    tokens.first().zip(tokens.last()).map_or("", |(first, last)| &text[first.bytes.0..last.bytes.1])
}
