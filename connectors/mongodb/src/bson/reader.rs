//! Parses JSON in MongoDB shell syntax, as found in pipelines and records: unquoted names,
//! single-quoted strings, `/patterns/` and calls such as `ObjectId("…")`. Error messages never
//! quote the input.

use std::collections::BTreeMap;

use super::wrappers::{from_constructor, regex, unwrap_extended_json};
use super::{Bson, DEPTH_MAX, Document};

impl Bson {
    /// Parses a single value.
    ///
    /// # Errors
    /// Returns the position of the syntax error.
    pub fn parse(text: &str) -> Result<Bson, String> {
        let mut reader = Reader(text);
        let value = reader.value(0).filter(|_| reader.0.trim_start().is_empty());
        value.ok_or_else(|| format!("invalid JSON before byte {}", text.len() - reader.0.len() + 1))
    }
}

impl Document {
    /// Parses a single object.
    ///
    /// # Errors
    /// Fails if the text is not a valid JSON object.
    pub fn parse(text: &str) -> Result<Document, String> {
        match Bson::parse(text)? {
            Bson::Document(document) => Ok(document),
            _ => Err("expected a JSON object".to_owned()),
        }
    }
}

/// The remaining input text.
struct Reader<'a>(&'a str);

impl<'a> Reader<'a> {
    fn value(&mut self, depth: usize) -> Option<Bson> {
        if depth >= DEPTH_MAX {
            None
        } else if self.eat('{') {
            unwrap_extended_json(self.fields(depth)?)
        } else if self.eat('[') {
            let mut items = Vec::new();
            while !self.eat(']') {
                items.push(self.value(depth + 1)?);
                self.eat(',');
            }
            Some(Bson::Array(items))
        } else {
            self.scalar()
        }
    }

    fn fields(&mut self, depth: usize) -> Option<Document> {
        let mut fields = Vec::<(String, Bson)>::new();
        let mut indexes = BTreeMap::new();
        while !self.eat('}') {
            let name = self.name().filter(|_| self.eat(':'))?;
            let value = self.value(depth + 1)?;
            // The server would store duplicate names, so keep only the last value.
            let slot = *indexes.entry(name.clone()).or_insert(fields.len());
            match fields.get_mut(slot) {
                Some(field) => field.1 = value,
                None => fields.push((name, value)),
            }
            self.eat(',');
        }
        Some(Document(fields))
    }

    fn name(&mut self) -> Option<String> {
        self.0 = self.0.trim_start();
        if self.0.starts_with(['"', '\'']) { self.string() } else { self.word().map(str::to_owned) }
    }

    fn scalar(&mut self) -> Option<Bson> {
        if self.eat('/') {
            return self.pattern();
        }
        if self.0.starts_with(['"', '\'']) {
            return self.string().map(Bson::String);
        }
        Some(match self.word()? {
            "true" => Bson::Boolean(true),
            "false" => Bson::Boolean(false),
            "null" => Bson::Null,
            function if self.eat('(') => {
                from_constructor(function, &self.name().filter(|_| self.eat(')'))?)?
            }
            digits if digits.contains(['.', 'e', 'E', 'N', 'I']) => {
                Bson::Double(digits.parse().ok()?)
            }
            digits => {
                let number: i64 = digits.parse().ok()?;
                i32::try_from(number).map_or(Bson::Int64(number), Bson::Int32)
            }
        })
    }

    /// Skips whitespace, then consumes `character` if it is next. Returns whether it was consumed.
    fn eat(&mut self, character: char) -> bool {
        self.0 = self.0.trim_start();
        self.0.strip_prefix(character).inspect(|rest| self.0 = rest).is_some()
    }

    fn word(&mut self) -> Option<&'a str> {
        let is_end = |character: char| !character.is_alphanumeric() && !"$_.+-".contains(character);
        let word;
        (word, self.0) = self.0.split_at(self.0.find(is_end).unwrap_or(self.0.len()));
        (!word.is_empty()).then_some(word)
    }

    fn character(&mut self) -> Option<char> {
        let character = self.0.chars().next()?;
        self.0 = &self.0[character.len_utf8()..];
        Some(character)
    }

    fn string(&mut self) -> Option<String> {
        let quote = self.character()?;
        let mut text = String::new();
        loop {
            let plain;
            (plain, self.0) = self.0.split_at(self.0.find([quote, '\\'])?);
            text.push_str(plain);
            if self.character()? == quote {
                return Some(text);
            }
            match self.character()? {
                'b' => text.push('\u{8}'),
                'f' => text.push('\u{c}'),
                'n' => text.push('\n'),
                'r' => text.push('\r'),
                't' => text.push('\t'),
                'u' => text.push_str(&self.code_units()?),
                same @ ('"' | '\'' | '\\' | '/') => text.push(same),
                // Patterns in settings contain `\.`, which the Java connector keeps unchanged.
                other => text.extend(['\\', other]),
            }
        }
    }

    /// Reads the digits of `\uXXXX`, and all such escapes that follow.
    fn code_units(&mut self) -> Option<String> {
        let mut units = Vec::new();
        loop {
            let (digits, rest) = self.0.split_at_checked(4)?;
            units.push(u16::from_str_radix(digits, 16).ok()?);
            self.0 = rest.strip_prefix("\\u").unwrap_or(rest);
            if self.0.len() == rest.len() {
                return Some(String::from_utf16_lossy(&units));
            }
        }
    }

    fn pattern(&mut self) -> Option<Bson> {
        let mut pattern = String::new();
        loop {
            match self.character()? {
                '/' => return Some(regex(&pattern, self.word().unwrap_or_default())),
                '\\' => pattern.extend(['\\', self.character()?]),
                other => pattern.push(other),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_json_is_rejected() {
        let deep = format!("{{a: {}", "[".repeat(100_000));
        for text in [
            "",
            "7",
            "{a}",
            "{a: b}",
            "{a: 'x}",
            "{a: 1} {a: 2}",
            r"{a: '\u12ä4'}",
            "{a: 99999999999999999999}",
            "{a: {$oid: 'x'}}",
            "{a: {$numberDecimal: '1.0000000000000000000000000000000001'}}",
            &deep,
        ] {
            assert!(Document::parse(text).is_err(), "{text}");
        }
    }
}
