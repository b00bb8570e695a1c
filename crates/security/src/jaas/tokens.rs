//! A tokenizer that splits words, quoted strings and punctuation like Java's `StreamTokenizer`.
//!
//! Its quirks are part of the format: a number is not a word, and an unquoted slash starts a
//! comment.

use std::iter::Peekable;
use std::str::Chars;

/// A token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A word or a quoted string.
    Text(String),
    /// A number, which is not valid anywhere in the grammar.
    Number,
    Symbol(char),
}

impl Token {
    pub(super) fn into_text(self) -> Option<String> {
        match self {
            Self::Text(text) => Some(text),
            Self::Number | Self::Symbol(_) => None,
        }
    }
}

/// Reads tokens one by one, and counts lines.
#[derive(Debug)]
pub(super) struct Tokens<'a> {
    rest: Peekable<Chars<'a>>,
    /// The 1-based line number of the next character.
    pub(super) line: usize,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { rest: text.chars().peekable(), line: 1 }
    }

    fn bump(&mut self) -> Option<char> {
        let next = self.rest.next();
        self.line += usize::from(next == Some('\n'));
        next
    }

    fn skip_line(&mut self) {
        while self.rest.peek().is_some_and(|next| !matches!(next, '\n' | '\r')) {
            self.bump();
        }
    }

    /// Skips a comment whose first slash has been consumed.
    fn skip_comment(&mut self) {
        if self.rest.peek() != Some(&'*') {
            return self.skip_line();
        }
        self.bump();
        let mut last = ' ';
        while let Some(next) = self.bump() {
            if last == '*' && next == '/' {
                return;
            }
            last = next;
        }
    }

    fn word(&mut self, first: char) -> String {
        let mut word = String::from(first);
        while let Some(next) = self.rest.next_if(|next| is_letter(*next) || is_digit(*next)) {
            word.push(next);
        }
        word
    }

    /// Reads a quoted string, which ends at the closing quote or at the end of the line.
    fn quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        while let Some(next) = self.rest.next_if(|next| !matches!(next, '\n' | '\r')) {
            match next {
                next if next == quote => break,
                '\\' => text.extend(self.escaped()),
                next => text.push(next),
            }
        }
        text
    }

    fn escaped(&mut self) -> Option<char> {
        let next = self.bump()?;
        Some(match next {
            '0'..='7' => self.octal(next),
            'a' => '\u{7}',
            'b' => '\u{8}',
            'f' => '\u{c}',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\u{b}',
            other => other,
        })
    }

    /// Reads an octal escape of up to three digits. A third digit is allowed only if the first is
    /// less than 4.
    fn octal(&mut self, first: char) -> char {
        let mut value = first.to_digit(8).unwrap_or(0);
        let more = if first <= '3' { 2 } else { 1 };
        for _ in 0..more {
            let Some(digit) = self.rest.next_if(|next| next.is_digit(8)) else { break };
            value = value * 8 + digit.to_digit(8).unwrap_or(0);
        }
        char::from_u32(value).unwrap_or(char::REPLACEMENT_CHARACTER)
    }

    /// Reads a token that starts like a number: either a lone minus sign, or digits and dots.
    fn number(&mut self, first: char) -> Token {
        if first == '-'
            && !self.rest.peek().is_some_and(|next| *next == '.' || next.is_ascii_digit())
        {
            return Token::Symbol('-');
        }
        while self.rest.next_if(|next| *next == '.' || next.is_ascii_digit()).is_some() {}
        Token::Number
    }
}

fn is_letter(letter: char) -> bool {
    letter.is_ascii_alphabetic() || matches!(letter, '-' | '_' | '$') || letter >= '\u{a0}'
}

fn is_digit(letter: char) -> bool {
    letter.is_ascii_digit() || matches!(letter, '.' | '-')
}

impl Iterator for Tokens<'_> {
    type Item = Token;

    fn next(&mut self) -> Option<Token> {
        loop {
            let first = self.bump()?;
            return Some(match first {
                '\0'..=' ' => continue,
                '/' => {
                    self.skip_comment();
                    continue;
                }
                '"' | '\'' => Token::Text(self.quoted(first)),
                first if is_digit(first) => self.number(first),
                first if is_letter(first) => Token::Text(self.word(first)),
                sign => Token::Symbol(sign),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokenization_matches_java() {
        let text = |text: &str| Token::Text(text.to_owned());
        let cases = [
            ("a.b.C$d required;", vec![text("a.b.C$d"), text("required"), Token::Symbol(';')]),
            (
                r#"k="v;'w" l='x"y'"#,
                vec![
                    text("k"),
                    Token::Symbol('='),
                    text("v;'w"),
                    text("l"),
                    Token::Symbol('='),
                    text("x\"y"),
                ],
            ),
            (r#""a\"b\\c\101\n\q""#, vec![text("a\"b\\cA\nq")]),
            (
                "a=12.5 b=-3 c=x1",
                vec![
                    text("a"),
                    Token::Symbol('='),
                    Token::Number,
                    text("b"),
                    Token::Symbol('='),
                    Token::Number,
                    text("c"),
                    Token::Symbol('='),
                    text("x1"),
                ],
            ),
            ("a /* b\n* */ c // d\ne / f\ng", vec![text("a"), text("c"), text("e"), text("g")]),
            ("\"open\nnext", vec![text("open"), text("next")]),
            ("- x", vec![Token::Symbol('-'), text("x")]),
        ];
        for (input, expected) in cases {
            assert_eq!(Tokens::new(input).collect::<Vec<_>>(), expected, "{input}");
        }
    }
}
