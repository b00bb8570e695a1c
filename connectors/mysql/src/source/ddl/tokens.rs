//! Splits a statement into keywords, identifiers, strings and parenthesized groups. Performs no
//! I/O.

use std::iter::Peekable;
use std::str::Chars;

/// Maximum nesting depth. Deeper parentheses do not form groups.
const DEPTH_MAX: usize = 64;

/// The server flavor and SQL modes that affect parsing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Dialect {
    pub is_mariadb: bool,
    /// `ANSI_QUOTES`: double quotes delimit identifiers.
    pub has_ansi_quotes: bool,
    /// `NO_BACKSLASH_ESCAPES`
    pub has_plain_backslashes: bool,
    /// Whether the mode is not strict, so that the server changes values to fit their columns.
    pub coerces: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Token {
    /// A keyword, a number, or an unquoted identifier.
    Word(String),
    /// A quoted identifier.
    Name(String),
    Text(String),
    Symbol(char),
    /// Tokens in parentheses.
    Group(Vec<Token>),
}

type Characters<'a> = Peekable<Chars<'a>>;

/// Tokenizes a statement, including the contents of executable comments such as `/*!50100 … */`.
pub fn tokens(sql: &str, dialect: Dialect) -> Vec<Token> {
    let mut characters = sql.chars().peekable();
    let mut tokens = Vec::new();
    let mut outer = Vec::<Vec<Token>>::new();
    let mut too_deep = 0_usize;
    let mut is_in_code_comment = false;
    while let Some(character) = characters.next() {
        match character {
            _ if character.is_ascii_whitespace() => {}
            '#' => skip_line(&mut characters),
            '-' if is_dash_comment(characters.clone()) => skip_line(&mut characters),
            '/' if characters.next_if_eq(&'*').is_some() => {
                is_in_code_comment |= begin_comment(&mut characters, dialect);
            }
            '*' if is_in_code_comment && characters.next_if_eq(&'/').is_some() => {
                is_in_code_comment = false;
            }
            '`' => tokens.push(Token::Name(quoted(&mut characters, character, false))),
            '"' if dialect.has_ansi_quotes => {
                tokens.push(Token::Name(quoted(&mut characters, character, false)));
            }
            '\'' | '"' => {
                let text = quoted(&mut characters, character, !dialect.has_plain_backslashes);
                tokens.push(Token::Text(text));
            }
            '(' if outer.len() == DEPTH_MAX => too_deep += 1,
            '(' => outer.push(std::mem::take(&mut tokens)),
            ')' if too_deep > 0 => too_deep -= 1,
            ')' => {
                if let Some(before) = outer.pop() {
                    let group = std::mem::replace(&mut tokens, before);
                    tokens.push(Token::Group(group));
                }
            }
            _ if is_word_character(character) => {
                tokens.push(Token::Word(word(character, &mut characters)))
            }
            _ => tokens.push(Token::Symbol(character)),
        }
    }
    outer.into_iter().next().unwrap_or(tokens)
}

fn is_word_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '_' | '$') || !character.is_ascii()
}

/// Reads a word, or a number including its decimal point and exponent.
fn word(first: char, characters: &mut Characters<'_>) -> String {
    let mut word = String::from(first);
    let is_number = |text: &str| text.chars().all(|digit| digit.is_ascii_digit() || digit == '.');
    while let Some(character) = characters.next_if(|character| match character {
        '.' => is_number(&word),
        '+' | '-' => word.len() > 1 && word.strip_suffix(['e', 'E']).is_some_and(is_number),
        _ => is_word_character(*character),
    }) {
        word.push(character);
    }
    word
}

fn is_dash_comment(mut characters: Characters<'_>) -> bool {
    characters.next() == Some('-') && characters.next().is_none_or(|character| character <= ' ')
}

fn skip_line(characters: &mut Characters<'_>) {
    while characters.next_if(|character| *character != '\n').is_some() {}
}

/// Skips a comment, or returns true at the start of an executable comment. In the binlog, the
/// server removes the `!` from comments meant for later versions.
fn begin_comment(characters: &mut Characters<'_>, dialect: Dialect) -> bool {
    characters.next_if(|character| dialect.is_mariadb && *character == 'M');
    if characters.next_if_eq(&'!').is_some() {
        while characters.next_if(char::is_ascii_digit).is_some() {}
        return true;
    }
    while let Some(character) = characters.next() {
        if character == '*' && characters.next_if_eq(&'/').is_some() {
            break;
        }
    }
    false
}

/// Reads up to the closing quote. A doubled quote is a literal quote.
fn quoted(characters: &mut Characters<'_>, quote: char, has_escapes: bool) -> String {
    let mut text = String::new();
    while let Some(character) = characters.next() {
        match character {
            '\\' if has_escapes => match characters.next() {
                Some('0') => text.push('\0'),
                Some('b') => text.push('\u{8}'),
                Some('n') => text.push('\n'),
                Some('r') => text.push('\r'),
                Some('t') => text.push('\t'),
                Some('Z') => text.push('\u{1a}'),
                Some(wildcard @ ('%' | '_')) => text.extend(['\\', wildcard]),
                other => text.extend(other),
            },
            _ if character == quote && characters.next_if_eq(&quote).is_none() => break,
            _ => text.push(character),
        }
    }
    text
}

/// The remaining tokens.
#[derive(Clone, Copy, Debug)]
pub struct Cursor<'a>(pub &'a [Token]);

impl<'a> Cursor<'a> {
    /// Consumes the next token.
    pub fn take(&mut self) -> Option<&'a Token> {
        let (first, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(first)
    }

    /// Consumes these space-separated keywords if all of them come next.
    pub fn eat(&mut self, keywords: &str) -> bool {
        let mut ahead = *self;
        let follow = keywords.split(' ').all(|keyword| {
            matches!(ahead.take(), Some(Token::Word(word)) if word.eq_ignore_ascii_case(keyword))
        });
        if follow {
            *self = ahead;
        }
        follow
    }

    /// Consumes the first choice that matches.
    pub fn eat_any(&mut self, choices: &[&str]) -> bool {
        choices.iter().any(|keywords| self.eat(keywords))
    }

    /// Returns true if one of the choices comes next.
    pub fn is_at(mut self, choices: &[&str]) -> bool {
        self.eat_any(choices)
    }

    /// Consumes this symbol if it comes next.
    pub fn symbol(&mut self, symbol: char) -> bool {
        self.0.first() == Some(&Token::Symbol(symbol)) && self.take().is_some()
    }

    /// Consumes an identifier or string if one comes next.
    pub fn name(&mut self) -> Option<&'a str> {
        let (Token::Word(name) | Token::Name(name) | Token::Text(name)) = self.0.first()? else {
            return None;
        };
        self.take();
        Some(name)
    }

    /// Consumes a parenthesized group if one comes next.
    pub fn group(&mut self) -> Option<Cursor<'a>> {
        let Token::Group(tokens) = self.0.first()? else { return None };
        self.take();
        Some(Cursor(tokens))
    }

    /// Splits the tokens at commas.
    pub fn parts(self) -> impl Iterator<Item = Cursor<'a>> {
        self.0.split(|token| *token == Token::Symbol(',')).map(Cursor)
    }

    /// Consumes `CHARACTER SET x` or `COLLATE x_y` if it comes next. The inner option is the
    /// character set, if the clause implies one.
    pub fn charset(&mut self) -> Option<Option<String>> {
        let is_collation = self.eat("COLLATE");
        if !is_collation && !self.eat_any(&["CHARACTER SET", "CHAR SET", "CHARSET"]) {
            return None;
        }
        self.symbol('=');
        let name = self.name().unwrap_or_default().to_ascii_lowercase();
        let charset = name.split('_').next().unwrap_or_default();
        // MariaDB's newer collations are not tied to one character set.
        let is_named = !is_collation || !["uca1400", "default"].contains(&charset);
        Some(is_named.then(|| charset.to_owned()))
    }

    /// Returns the character set specified in table or database options, which may be `default`.
    pub fn charset_option(mut self) -> Option<String> {
        while !self.0.is_empty() {
            match self.charset() {
                Some(Some(charset)) => return Some(charset),
                Some(None) => {}
                None => _ = self.take(),
            }
        }
        None
    }
}
