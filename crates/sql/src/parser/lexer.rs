//! The lexer, which splits SQL text into tokens.

use super::syntax::Location;
use crate::error::{Error, Result};

/// The type of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TokenKind {
    /// A keyword or an unquoted identifier, in uppercase.
    Word(String),
    /// A quoted identifier, with its case preserved.
    Quoted(String),
    /// A string literal in single quotes.
    Text(String),
    /// An integer literal.
    Whole,
    /// A number with a decimal point.
    Exact,
    /// A number with an exponent.
    Floating,
    /// An operator or a bracket.
    Symbol(&'static str),
    /// End of the text.
    End,
}

/// A token and its location.
#[derive(Clone, Debug)]
pub(super) struct Token {
    pub kind: TokenKind,
    /// The token's source text.
    pub text: String,
    pub at: Location,
    /// Start (inclusive) and end (exclusive) byte offsets.
    pub bytes: (usize, usize),
}

const SYMBOLS: [&str; 28] = [
    ":=", "->", "=>", "<>", "!=", "<=", ">=", "||", "(", ")", "[", "]", "{", "}", ",", ".", ";",
    "=", "<", ">", "+", "-", "*", "/", "%", ":", "?", "$",
];

/// Splits the input into tokens.
pub(super) fn tokens(text: &str) -> Result<Vec<Token>> {
    let mut lexer = Lexer { text, at: 0, line: 1, column: 1 };
    let mut tokens = Vec::new();
    loop {
        lexer.skip_space()?;
        let token = lexer.next()?;
        let is_end = token.kind == TokenKind::End;
        tokens.push(token);
        if is_end {
            return Ok(tokens);
        }
    }
}

/// Yields tokens lazily until the end of the input or the first error.
pub(super) fn scan(text: &str) -> impl Iterator<Item = Token> {
    let mut lexer = Lexer { text, at: 0, line: 1, column: 1 };
    std::iter::from_fn(move || {
        lexer.skip_space().ok()?;
        lexer.next().ok().filter(|token| token.kind != TokenKind::End)
    })
}

struct Lexer<'t> {
    text: &'t str,
    at: usize,
    line: usize,
    column: usize,
}

impl Lexer<'_> {
    fn rest(&self) -> &str {
        &self.text[self.at..]
    }

    fn location(&self) -> Location {
        Location { line: self.line, column: self.column }
    }

    /// Advances by `bytes` and updates the line and column.
    fn advance(&mut self, bytes: usize) {
        let passed = &self.text[self.at..self.at + bytes];
        self.line += passed.matches('\n').count();
        self.column = match passed.rfind('\n') {
            Some(newline) => passed[newline..].chars().count(),
            None => self.column + passed.chars().count(),
        };
        self.at += bytes;
    }

    fn skip_space(&mut self) -> Result<()> {
        loop {
            let rest = self.rest();
            let space = rest.len() - rest.trim_start().len();
            let length = if space > 0 {
                space
            } else if rest.starts_with("--") {
                rest.find('\n').unwrap_or(rest.len())
            } else if rest.starts_with("/*") {
                let end = rest.find("*/").ok_or_else(|| self.unfinished("comment"))?;
                end + 2
            } else {
                return Ok(());
            };
            self.advance(length);
        }
    }

    fn unfinished(&self, what: &str) -> Error {
        let Location { line, column } = self.location();
        Error::parse(format!("line {line}:{column}: Syntax Error\nThe {what} is not terminated"))
    }

    fn next(&mut self) -> Result<Token> {
        let at = self.location();
        let start = self.at;
        let rest = self.rest();
        let kind = match rest.chars().next() {
            None => TokenKind::End,
            Some(quote @ ('\'' | '"' | '`')) => {
                let (content, length) = self.quoted(quote)?;
                self.advance(length);
                match quote {
                    '\'' => TokenKind::Text(content),
                    _ => TokenKind::Quoted(content),
                }
            }
            Some(first) if first.is_alphanumeric() || first == '_' => {
                let (kind, length) = word_or_number(rest);
                self.advance(length);
                kind
            }
            Some('.') if rest[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                let (kind, length) = word_or_number(rest);
                self.advance(length);
                kind
            }
            Some(first) => {
                let symbol =
                    SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)).ok_or_else(|| {
                        let Location { line, column } = at;
                        Error::parse(format!(
                            "line {line}:{column}: Syntax Error\nUnexpected character '{first}'"
                        ))
                    })?;
                self.advance(symbol.len());
                TokenKind::Symbol(symbol)
            }
        };
        let text = self.text[start..self.at].to_owned();
        Ok(Token { kind, text, at, bytes: (start, self.at) })
    }

    /// Returns the unescaped content of a quoted token and the token's length in bytes. A quote is
    /// escaped by doubling it.
    fn quoted(&self, quote: char) -> Result<(String, usize)> {
        let mut content = String::new();
        let mut characters = self.rest().char_indices().skip(1).peekable();
        while let Some((index, character)) = characters.next() {
            if character != quote {
                content.push(character);
            } else if characters.peek().is_some_and(|(_, next)| *next == quote) {
                content.push(quote);
                characters.next();
            } else {
                return Ok((content, index + 1));
            }
        }
        Err(self.unfinished(if quote == '\'' { "text" } else { "name" }))
    }
}

/// Reads an identifier or a number. An identifier may start with digits if it also has other
/// characters.
fn word_or_number(text: &str) -> (TokenKind, usize) {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let whole = digits(text);
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '@';
    let exponent = |text: &str| {
        let mut rest = text.strip_prefix(['e', 'E'])?;
        rest = rest.strip_prefix(['+', '-']).unwrap_or(rest);
        let count = digits(rest);
        (count > 0 && !rest[count..].starts_with(is_word)).then(|| text.len() - rest.len() + count)
    };
    if text[whole..].starts_with('.') {
        let fraction = digits(&text[whole + 1..]);
        let length = whole + 1 + fraction;
        if let Some(exponent) = exponent(&text[length..]) {
            return (TokenKind::Floating, length + exponent);
        }
        if whole + fraction > 0 {
            return (TokenKind::Exact, length);
        }
    }
    if let Some(exponent) = exponent(&text[whole..]).filter(|_| whole > 0) {
        return (TokenKind::Floating, whole + exponent);
    }
    let length = text.find(|c| !is_word(c)).unwrap_or(text.len());
    if length == whole {
        return (TokenKind::Whole, whole);
    }
    (TokenKind::Word(text[..length].to_uppercase()), length)
}

#[cfg(test)]
mod tests {
    use super::{TokenKind, tokens};

    #[test]
    fn names_may_begin_with_digits_and_numbers_may_not_end_with_letters() {
        let kinds = |text| -> Vec<_> {
            tokens(text).expect(text).into_iter().map(|token| token.kind).collect()
        };
        let word = |word: &str| TokenKind::Word(word.to_owned());
        assert_eq!(
            kinds("1e3 1x 1.5 .5e-2 7"),
            [
                TokenKind::Floating,
                word("1X"),
                TokenKind::Exact,
                TokenKind::Floating,
                TokenKind::Whole,
                TokenKind::End
            ]
        );
        assert_eq!(
            kinds("'a''b' -- c\n`d``e`")[..2],
            [TokenKind::Text("a'b".to_owned()), TokenKind::Quoted("d`e".to_owned())]
        );
    }

    #[test]
    fn locations_count_characters_from_one() {
        let tokens = tokens("ä b\n /* x\n */ c").expect("words");
        let places: Vec<_> = tokens.iter().map(|token| (token.at.line, token.at.column)).collect();
        assert_eq!(places, [(1, 1), (1, 3), (3, 5), (3, 6)]);
    }
}
