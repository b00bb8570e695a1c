//! The lexer, which splits SQL text into tokens.

use super::strings::{read_string, starts_string};
use super::syntax::Location;
use crate::error::{Error, Result};

/// The type of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// A keyword or an unquoted identifier, in uppercase.
    Word(String),
    /// A quoted identifier, with its case preserved.
    Quoted(String),
    /// A string literal in single quotes.
    Text(String),
    /// An integer literal.
    Integer,
    /// A number with a decimal point.
    Decimal,
    /// A number with an exponent.
    Float,
    /// A parameter such as `$1`, with its number.
    Parameter(usize),
    /// An operator or a bracket.
    Symbol(&'static str),
    /// End of the text.
    End,
}

/// A token and its location.
#[derive(Clone, Debug)]
pub struct Token {
    pub kind: TokenKind,
    /// The token's source text.
    pub text: String,
    pub location: Location,
    /// Start (inclusive) and end (exclusive) byte offsets.
    pub bytes: (usize, usize),
}

/// A symbol precedes the shorter ones that it starts with.
const SYMBOLS: [&str; 47] = [
    "!~~*", "!~~", "~~*", "~~", "->>", "#>>", "#>", "#-", "@>", "<@", "?|", "?&", "&&", "!~*",
    "!~", "~*", "~", "^", "::", ":=", "->", "=>", "<>", "!=", "<=", ">=", "||", "(", ")", "[", "]",
    "{", "}", ",", ".", ";", "=", "<", ">", "+", "-", "*", "/", "%", ":", "?", "$",
];

/// Splits the input into tokens, the last of which is [`TokenKind::End`].
pub fn tokenize(text: &str) -> Result<Vec<Token>> {
    let mut lexer = Lexer { text, position: 0, line: 1, column: 1 };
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
    let mut lexer = Lexer { text, position: 0, line: 1, column: 1 };
    std::iter::from_fn(move || {
        lexer.skip_space().ok()?;
        lexer.next().ok().filter(|token| token.kind != TokenKind::End)
    })
}

struct Lexer<'t> {
    text: &'t str,
    position: usize,
    line: usize,
    column: usize,
}

impl Lexer<'_> {
    fn rest(&self) -> &str {
        &self.text[self.position..]
    }

    fn location(&self) -> Location {
        Location { line: self.line, column: self.column, is_folded: false }
    }

    /// Advances by `bytes` and updates the line and column.
    fn advance(&mut self, bytes: usize) {
        let consumed = &self.text[self.position..self.position + bytes];
        self.line += consumed.matches('\n').count();
        self.column = match consumed.rfind('\n') {
            Some(newline) => consumed[newline..].chars().count(),
            None => self.column + consumed.chars().count(),
        };
        self.position += bytes;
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
                let end = rest.find("*/").ok_or_else(|| self.unterminated_error("comment"))?;
                end + 2
            } else {
                return Ok(());
            };
            self.advance(length);
        }
    }

    fn unterminated_error(&self, what: &str) -> Error {
        let Location { line, column, .. } = self.location();
        Error::parse(format!("line {line}:{column}: Syntax Error\nThe {what} is not terminated"))
    }

    fn next(&mut self) -> Result<Token> {
        let location = self.location();
        let start = self.position;
        let rest = self.rest();
        let kind = match rest.chars().next() {
            None => TokenKind::End,
            Some(_) if starts_string(rest) => {
                let (content, length) = read_string(rest).ok_or_else(|| {
                    let Location { line, column, .. } = location;
                    Error::parse(format!(
                        "line {line}:{column}: Syntax Error\nThe text is not terminated, or has \
                         an invalid escape sequence"
                    ))
                })?;
                self.advance(length);
                TokenKind::Text(content)
            }
            Some('$') if rest[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                let length = 1 + rest[1..].bytes().take_while(u8::is_ascii_digit).count();
                let number = rest[1..length].parse().unwrap_or(usize::MAX);
                self.advance(length);
                TokenKind::Parameter(number)
            }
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
                        let Location { line, column, .. } = location;
                        Error::parse(format!(
                            "line {line}:{column}: Syntax Error\nUnexpected character '{first}'"
                        ))
                    })?;
                self.advance(symbol.len());
                TokenKind::Symbol(symbol)
            }
        };
        let text = self.text[start..self.position].to_owned();
        Ok(Token { kind, text, location, bytes: (start, self.position) })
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
        Err(self.unterminated_error(if quote == '\'' { "text" } else { "name" }))
    }
}

/// Reads an identifier or a number. An identifier may start with digits if it also has other
/// characters.
fn word_or_number(text: &str) -> (TokenKind, usize) {
    let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
    let integer_digits = digits(text);
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '@';
    let exponent = |text: &str| {
        let mut rest = text.strip_prefix(['e', 'E'])?;
        rest = rest.strip_prefix(['+', '-']).unwrap_or(rest);
        let count = digits(rest);
        (count > 0 && !rest[count..].starts_with(is_word)).then(|| text.len() - rest.len() + count)
    };
    if text[integer_digits..].starts_with('.') {
        let fraction = digits(&text[integer_digits + 1..]);
        let length = integer_digits + 1 + fraction;
        if let Some(exponent) = exponent(&text[length..]) {
            return (TokenKind::Float, length + exponent);
        }
        if integer_digits + fraction > 0 {
            return (TokenKind::Decimal, length);
        }
    }
    if let Some(exponent) = exponent(&text[integer_digits..]).filter(|_| integer_digits > 0) {
        return (TokenKind::Float, integer_digits + exponent);
    }
    let mut length = text.find(|c| !is_word(c)).unwrap_or(text.len());
    // The operator `@>` needs no space before it.
    length -= usize::from(text[..length].ends_with('@') && text[length..].starts_with('>'));
    if length == integer_digits {
        return (TokenKind::Integer, integer_digits);
    }
    (TokenKind::Word(text[..length].to_uppercase()), length)
}

#[cfg(test)]
mod tests {
    use super::{TokenKind, tokenize};

    #[test]
    fn names_may_begin_with_digits_and_numbers_may_not_end_with_letters() {
        let kinds = |text| -> Vec<_> {
            tokenize(text).expect(text).into_iter().map(|token| token.kind).collect()
        };
        let word = |word: &str| TokenKind::Word(word.to_owned());
        assert_eq!(
            kinds("1e3 1x 1.5 .5e-2 7"),
            [
                TokenKind::Float,
                word("1X"),
                TokenKind::Decimal,
                TokenKind::Float,
                TokenKind::Integer,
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
        let tokens = tokenize("ä b\n /* x\n */ c").expect("valid tokens");
        let locations: Vec<_> =
            tokens.iter().map(|token| (token.location.line, token.location.column)).collect();
        assert_eq!(locations, [(1, 1), (1, 3), (3, 5), (3, 6)]);
    }
}
