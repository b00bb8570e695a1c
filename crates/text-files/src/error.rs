use std::fmt;

/// A parse error with its position. Lines and columns start at 1, and columns count characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    pub line: usize,
    pub column: usize,
    pub cause: String,
}

impl SyntaxError {
    /// Creates an error positioned at the end of `before`, the text that precedes it.
    #[must_use]
    pub fn after(before: &str, cause: impl Into<String>) -> Self {
        let line = before.split('\n').count();
        let column = before.chars().rev().take_while(|&character| character != '\n').count() + 1;
        Self { line, column, cause: cause.into() }
    }
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "line {}, column {}: {}", self.line, self.column, self.cause)
    }
}

impl std::error::Error for SyntaxError {}
