//! A single-pass JSON parser.

use std::collections::HashSet;

use indexmap::IndexMap;

use super::Json;

/// Maximum nesting depth.
const DEPTH_MAX: usize = 500;

/// Objects up to this size are checked for duplicate names pairwise, which is cheaper than hashing.
const COMPARED_MAX: usize = 16;

/// A recursive descent parser.
pub(super) struct Reader<'t> {
    text: &'t [u8],
    position: usize,
    depth: usize,
    /// Converts a number literal to a value.
    number: fn(&str) -> Json,
}

impl<'t> Reader<'t> {
    pub fn new(text: &'t [u8], number: fn(&str) -> Json) -> Self {
        Self { text, position: 0, depth: 0, number }
    }

    /// Parses one value and rejects trailing text.
    pub fn parse_document(mut self) -> Result<Json, String> {
        let value = self.value()?;
        self.skip_whitespace();
        if self.position == self.text.len() { Ok(value) } else { Err(self.unexpected()) }
    }

    /// Reads the next value.
    pub fn value(&mut self) -> Result<Json, String> {
        self.skip_whitespace();
        match self.text.get(self.position) {
            Some(b'"') => self.string().map(Json::String),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b'{') => {
                let members = self.items(b'}', |reader| {
                    let name = reader.string()?;
                    reader.expect(b':')?;
                    Ok((name, reader.value()?))
                })?;
                Ok(Json::Object(deduplicate(members)))
            }
            Some(b'[') => self.items(b']', Self::value).map(Json::Array),
            Some(b't') => self.keyword("true", Json::Boolean(true)),
            Some(b'f') => self.keyword("false", Json::Boolean(false)),
            Some(b'n') => self.keyword("null", Json::Null),
            _ => Err(self.unexpected()),
        }
    }

    fn unexpected(&self) -> String {
        match self.text.get(self.position) {
            Some(byte) => format!("unexpected {:?} at byte {}", char::from(*byte), self.position),
            None => "unexpected end of JSON".to_owned(),
        }
    }

    fn skip_whitespace(&mut self) {
        while matches!(self.text.get(self.position), Some(b' ' | b'\n' | b'\r' | b'\t')) {
            self.position += 1;
        }
    }

    /// Consumes `byte` if it is next, and returns whether it did.
    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.text.get(self.position) == Some(&byte);
        self.position += usize::from(is_next);
        is_next
    }

    fn expect(&mut self, byte: u8) -> Result<(), String> {
        self.skip_whitespace();
        if self.eat(byte) { Ok(()) } else { Err(self.unexpected()) }
    }

    /// Reads an array or an object up to its `end`.
    fn items<T>(
        &mut self,
        end: u8,
        read: impl Fn(&mut Self) -> Result<T, String>,
    ) -> Result<Vec<T>, String> {
        self.position += 1;
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err("the JSON is nested too deeply".to_owned());
        }
        let mut items = Vec::new();
        self.skip_whitespace();
        while !self.eat(end) {
            if !items.is_empty() {
                self.expect(b',')?;
                self.skip_whitespace();
            }
            items.push(read(self)?);
            self.skip_whitespace();
        }
        self.depth -= 1;
        Ok(items)
    }

    fn keyword(&mut self, word: &str, value: Json) -> Result<Json, String> {
        if !self.text[self.position..].starts_with(word.as_bytes()) {
            return Err(self.unexpected());
        }
        self.position += word.len();
        Ok(value)
    }

    fn number(&mut self) -> Result<Json, String> {
        let start = self.position;
        self.eat(b'-');
        // A leading zero cannot be followed by more digits.
        if !self.eat(b'0') {
            self.digits()?;
        }
        if self.eat(b'.') {
            self.digits()?;
        }
        if self.eat(b'e') || self.eat(b'E') {
            let _ = self.eat(b'+') || self.eat(b'-');
            self.digits()?;
        }
        utf8(&self.text[start..self.position]).map(self.number)
    }

    fn digits(&mut self) -> Result<(), String> {
        let rest = &self.text[self.position..];
        let count = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        self.position += count;
        if count > 0 { Ok(()) } else { Err(self.unexpected()) }
    }

    fn string(&mut self) -> Result<String, String> {
        if !self.eat(b'"') {
            return Err(self.unexpected());
        }
        let mut string = String::new();
        loop {
            let rest = &self.text[self.position..];
            let plain = rest
                .iter()
                .position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))
                .unwrap_or(rest.len());
            string.push_str(utf8(&rest[..plain])?);
            self.position += plain;
            if self.eat(b'"') {
                return Ok(string);
            }
            if !self.eat(b'\\') {
                return Err(self.unexpected());
            }
            string.push(self.escaped()?);
        }
    }

    /// Parses the escape sequence after a backslash.
    fn escaped(&mut self) -> Result<char, String> {
        let character = match self.text.get(self.position) {
            Some(byte @ (b'"' | b'\\' | b'/')) => char::from(*byte),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(),
            _ => return Err(self.unexpected()),
        };
        self.position += 1;
        Ok(character)
    }

    /// Parses a Unicode escape or a surrogate pair. A lone surrogate becomes `?`, as when Java
    /// encodes it in UTF-8.
    fn unicode(&mut self) -> Result<char, String> {
        let first = self.unit()?;
        let after_first = self.position;
        if (0xd800..0xdc00).contains(&first) && self.eat(b'\\') && self.eat(b'u') {
            self.position -= 1;
            if let second @ 0xdc00..0xe000 = self.unit()? {
                let number = 0x1_0000 + ((first - 0xd800) << 10) + (second - 0xdc00);
                return Ok(char::from_u32(number).unwrap_or('?'));
            }
        }
        self.position = after_first;
        Ok(char::from_u32(first).unwrap_or('?'))
    }

    /// Parses `u` and four hexadecimal digits.
    fn unit(&mut self) -> Result<u32, String> {
        let mut unit = 0;
        for _ in 0..4 {
            self.position += 1;
            let digit =
                self.text.get(self.position).and_then(|byte| char::from(*byte).to_digit(16));
            unit = unit * 16 + digit.ok_or_else(|| self.unexpected())?;
        }
        self.position += 1;
        Ok(unit)
    }
}

fn utf8(text: &[u8]) -> Result<&str, String> {
    str::from_utf8(text).map_err(|error| error.to_string())
}

/// Removes duplicate names, keeping the last value at the position of the first.
fn deduplicate(members: Vec<(String, Json)>) -> Vec<(String, Json)> {
    let is_repeated = if members.len() <= COMPARED_MAX {
        let mut names = members.iter().map(|(name, _)| name).enumerate();
        names.any(|(index, name)| members[..index].iter().any(|(other, _)| other == name))
    } else {
        let mut names = HashSet::with_capacity(members.len());
        !members.iter().all(|(name, _)| names.insert(name))
    };
    if is_repeated {
        members.into_iter().collect::<IndexMap<_, _>>().into_iter().collect()
    } else {
        members
    }
}
