//! Parses `.proto` text.

use std::collections::{HashMap, HashSet};

use super::{
    Constant, Enumeration, Extend, Extensions, Field, Group, Label, Message, Method, NUMBER_MAX,
    Oneof, Reserved, Service, Setting, Source, Type, Value,
};
use crate::schema::InvalidSchema;

type ParseResult<T> = Result<T, InvalidSchema>;

/// Maximum nesting depth of messages, values and types. This is the limit that `protoc` applies to
/// messages.
const DEPTH_MAX: usize = 32;

/// Parses a file.
pub(in crate::schema::protobuf) fn source(text: &str) -> ParseResult<Source> {
    Reader { text, offset: 0, is_proto3: false, is_bytes_field: false, depth: 0 }.source()
}

/// Returns the 1-based line and column of a byte offset.
pub(super) fn position(text: &str, offset: usize) -> (usize, usize) {
    let before = &text[..offset];
    let line = before.matches('\n').count() + 1;
    (line, before.rsplit('\n').next().unwrap_or_default().chars().count() + 1)
}

struct Reader<'t> {
    text: &'t str,
    /// Offset of the next character.
    offset: usize,
    is_proto3: bool,
    /// True while the options of a `bytes` field are read.
    is_bytes_field: bool,
    depth: usize,
}

/// Tokens.
impl<'t> Reader<'t> {
    fn fail<T>(&self, problem: impl std::fmt::Display) -> ParseResult<T> {
        let (line, column) = position(self.text, self.offset);
        Err(InvalidSchema::new(format!("{line}:{column}: {problem}")))
    }

    /// Runs `read` with the nesting depth increased by `levels`.
    fn inside<T>(
        &mut self,
        levels: usize,
        read: impl FnOnce(&mut Self) -> ParseResult<T>,
    ) -> ParseResult<T> {
        if self.depth + levels > DEPTH_MAX {
            return self.fail("types or values are nested too deeply");
        }
        self.depth += levels;
        let found = read(self)?;
        self.depth -= levels;
        Ok(found)
    }

    fn rest(&self) -> &'t str {
        &self.text[self.offset..]
    }

    /// Skips whitespace and comments.
    fn skip(&mut self) -> ParseResult<()> {
        loop {
            let rest = self.rest();
            let blank = rest.len() - rest.trim_start_matches([' ', '\t', '\r', '\n']).len();
            self.offset += blank;
            let rest = self.rest();
            if rest.starts_with("//") {
                self.offset += rest.find('\n').unwrap_or(rest.len());
            } else if let Some(comment) = rest.strip_prefix("/*") {
                let Some(end) = comment.find("*/") else {
                    return self.fail("unterminated comment");
                };
                self.offset += end + 4;
            } else {
                return Ok(());
            }
        }
    }

    fn is_at_end(&mut self) -> ParseResult<bool> {
        self.skip()?;
        Ok(self.rest().is_empty())
    }

    fn peek(&mut self) -> ParseResult<char> {
        self.skip()?;
        match self.rest().chars().next() {
            Some(next) => Ok(next),
            None => self.fail("unexpected end of file"),
        }
    }

    fn next(&mut self) -> ParseResult<char> {
        let next = self.peek()?;
        self.offset += next.len_utf8();
        Ok(next)
    }

    /// Consumes the next character if it matches, and returns whether it did.
    fn eat(&mut self, expected: char) -> ParseResult<bool> {
        let is_next = self.peek()? == expected;
        if is_next {
            self.offset += expected.len_utf8();
        }
        Ok(is_next)
    }

    fn require(&mut self, expected: char) -> ParseResult<()> {
        if self.eat(expected)? {
            return Ok(());
        }
        let found = self.peek()?;
        self.fail(format_args!("expected '{expected}', not '{found}'"))
    }

    fn word(&mut self) -> ParseResult<&'t str> {
        self.characters(|other| other.is_ascii_alphanumeric() || matches!(other, '_' | '-' | '.'))
    }

    fn characters(&mut self, belongs: impl Fn(char) -> bool) -> ParseResult<&'t str> {
        let found = self.peek()?;
        let rest = self.rest();
        let word = &rest[..rest.find(|other| !belongs(other)).unwrap_or(rest.len())];
        if word.is_empty() {
            return self.fail(format_args!("expected a name, not '{found}'"));
        }
        self.offset += word.len();
        Ok(word)
    }

    /// Reads the name of a field or enum constant, which cannot start with a digit.
    fn own_name(&mut self) -> ParseResult<&'t str> {
        if self.peek()?.is_ascii_digit() {
            return self.fail("names of fields and constants cannot begin with a digit");
        }
        self.word()
    }

    fn number(&mut self) -> ParseResult<i32> {
        let word = self.word()?;
        let hexadecimal = word.strip_prefix("0x").or_else(|| word.strip_prefix("0X"));
        let number = hexadecimal.map_or_else(|| word.parse(), |word| i32::from_str_radix(word, 16));
        match number {
            Ok(number) => Ok(number),
            Err(_) => self.fail(format_args!("expected a whole number, not {word}")),
        }
    }

    /// Reads a string literal. Adjacent literals are concatenated.
    fn quoted(&mut self) -> ParseResult<String> {
        let mut text = String::new();
        loop {
            let quote = self.next()?;
            if !matches!(quote, '"' | '\'') {
                return self.fail("expected a quoted string");
            }
            loop {
                let Some(next) = self.rest().chars().next() else {
                    return self.fail("unterminated string");
                };
                self.offset += next.len_utf8();
                match next {
                    next if next == quote => break,
                    '\\' => text.push(self.escaped()?),
                    next => text.push(next),
                }
            }
            if !matches!(self.peek()?, '"' | '\'') {
                return Ok(text);
            }
        }
    }

    fn escaped(&mut self) -> ParseResult<char> {
        let Some(next) = self.rest().chars().next() else {
            return self.fail("unterminated string");
        };
        let (radix, digits_max) = match next {
            'x' | 'X' => (16, 2),
            '0'..='7' => (8, 3),
            _ => {
                self.offset += next.len_utf8();
                return Ok(match next {
                    'a' => '\u{7}',
                    'b' => '\u{8}',
                    'f' => '\u{c}',
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    'v' => '\u{b}',
                    other => other,
                });
            }
        };
        self.offset += usize::from(radix == 16);
        let rest = self.rest();
        let digits = rest.bytes().take(digits_max);
        let count = digits.take_while(|digit| char::from(*digit).is_digit(radix)).count();
        self.offset += count;
        match u32::from_str_radix(&rest[..count], radix).ok().and_then(char::from_u32) {
            Some(character) => Ok(character),
            None => self.fail("expected a digit after \\x"),
        }
    }

    /// Reads a type, such as `a.B` or `map<string, a.B>`.
    fn kind(&mut self) -> ParseResult<String> {
        let first = self.word()?;
        self.kind_from(first)
    }

    /// Reads the rest of a type whose first word has been consumed.
    fn kind_from(&mut self, first: &str) -> ParseResult<String> {
        if first == "map" {
            self.require('<')?;
            return self.inside(1, |reader| {
                let key = reader.kind()?;
                reader.require(',')?;
                let value = reader.kind()?;
                reader.require('>')?;
                Ok(format!("map<{key}, {value}>"))
            });
        }
        let mut kind = first.to_owned();
        while self.eat('.')? {
            kind.push('.');
            kind.push_str(self.word()?);
        }
        Ok(kind)
    }

    /// Reads a block in braces, calling `one` for each declaration.
    fn block(&mut self, mut one: impl FnMut(&mut Self) -> ParseResult<()>) -> ParseResult<()> {
        self.require('{')?;
        self.inside(1, |reader| {
            while !reader.eat('}')? {
                if !reader.eat(';')? {
                    one(reader)?;
                }
            }
            Ok(())
        })
    }
}

/// Declarations.
impl Reader<'_> {
    fn source(mut self) -> ParseResult<Source> {
        let mut source = Source::default();
        let mut is_first = true;
        while !self.is_at_end()? {
            let was_first = std::mem::take(&mut is_first);
            if self.eat(';')? {
                continue;
            }
            match self.word()? {
                "syntax" => {
                    self.require('=')?;
                    if !was_first {
                        return self.fail("'syntax' must be the first declaration");
                    }
                    let syntax = self.quoted()?;
                    if !["proto2", "proto3"].contains(&&*syntax) {
                        return self.fail(format_args!("unexpected syntax: {syntax}"));
                    }
                    self.is_proto3 = syntax == "proto3";
                    source.syntax = Some(syntax);
                    self.require(';')?;
                }
                "package" => {
                    source.package = Some(self.word()?.to_owned());
                    self.require(';')?;
                }
                "import" => self.import(&mut source)?,
                "option" => source.options.push(self.declared_setting()?),
                "reserved" => drop(self.reserved()?),
                "message" => source.types.push(Type::Message(self.message()?)),
                "enum" => source.types.push(Type::Enumeration(self.enumeration()?)),
                "service" => source.services.push(self.service()?),
                "extend" => source.extends.push(self.extend()?),
                other => return self.fail(format_args!("unexpected word: {other}")),
            }
        }
        let mut names = HashSet::new();
        if let Some(second) = source.types.iter().find(|found| !names.insert(found.name())) {
            return self.fail(format_args!("{} is declared twice", second.name()));
        }
        Ok(source)
    }

    fn import(&mut self, source: &mut Source) -> ParseResult<()> {
        let is_quoted = matches!(self.peek()?, '"' | '\'');
        let word = if is_quoted { "" } else { self.word()? };
        let file = normalize_path(&self.quoted()?);
        match word {
            "" => source.imports.push(file),
            "public" => source.public_imports.push(file),
            // Weak imports, which may be missing, are dropped.
            "weak" => {}
            _ => return self.fail("expected the name of a file in quotes"),
        }
        self.require(';')
    }

    fn message(&mut self) -> ParseResult<Message> {
        let mut message = Message { name: self.word()?.to_owned(), ..Message::default() };
        self.block(|reader| {
            reader.skip()?;
            let offset = reader.offset;
            match reader.word()? {
                "option" => message.options.push(reader.declared_setting()?),
                "reserved" => message.reserved.push(reader.reserved()?),
                "message" => message.types.push(Type::Message(reader.message()?)),
                "enum" => message.types.push(Type::Enumeration(reader.enumeration()?)),
                "extend" => message.extends.push(reader.extend()?),
                "oneof" => message.oneofs.push(reader.oneof()?),
                "extensions" => message.extensions.push(reader.extensions()?),
                word => match reader.member(word, offset)? {
                    Member::Field(field) => message.fields.push(field),
                    Member::Group(group) => message.groups.push(group),
                },
            }
            Ok(())
        })?;
        Ok(message)
    }

    /// Reads a field or group whose first word has been consumed.
    fn member(&mut self, word: &str, offset: usize) -> ParseResult<Member> {
        let label = match word {
            "required" if self.is_proto3 => {
                return self.fail("'required' is not allowed in proto3");
            }
            "required" => Some(Label::Required),
            "optional" => Some(Label::Optional),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        if label.is_none() && !self.is_proto3 && !(word == "map" && self.peek()? == '<') {
            return self.fail(format_args!("expected a field label, not {word}"));
        }
        let kind = if label.is_some() { self.kind()? } else { self.kind_from(word)? };
        if label.is_some() && kind.starts_with("map<") {
            return self.fail("a map cannot have a label");
        }
        if kind == "group" {
            return Ok(Member::Group(self.group(label)?));
        }
        Ok(Member::Field(self.field(label, kind, offset)?))
    }

    fn field(&mut self, label: Option<Label>, kind: String, offset: usize) -> ParseResult<Field> {
        let name = self.own_name()?.to_owned();
        self.require('=')?;
        let number = self.number()?;
        self.is_bytes_field = kind == "bytes";
        let mut options = self.settings()?;
        self.is_bytes_field = false;
        self.require(';')?;
        let mut take = |name: &str| {
            let found = options
                .iter()
                .rfind(|setting| setting.name == name)
                .map(|setting| setting.value.written());
            options.retain(|setting| setting.name != name);
            found
        };
        let default = take("default");
        let json_name = take("json_name");
        Ok(Field { label, kind, name, number, default, json_name, options, place: Some(offset) })
    }

    fn group(&mut self, label: Option<Label>) -> ParseResult<Group> {
        let name = self.word()?.to_owned();
        self.require('=')?;
        let number = self.number()?;
        let mut fields = Vec::new();
        self.block(|reader| {
            reader.skip()?;
            let offset = reader.offset;
            let word = reader.word()?;
            match reader.member(word, offset)? {
                Member::Field(field) => fields.push(field),
                Member::Group(_) => return reader.fail("expected a field"),
            }
            Ok(())
        })?;
        Ok(Group { label, name, number, fields })
    }

    fn oneof(&mut self) -> ParseResult<Oneof> {
        let mut oneof = Oneof { name: self.word()?.to_owned(), ..Oneof::default() };
        self.block(|reader| {
            reader.skip()?;
            let offset = reader.offset;
            match &*reader.kind()? {
                "option" => oneof.options.push(reader.declared_setting()?),
                "group" => oneof.groups.push(reader.group(None)?),
                kind => oneof.fields.push(reader.field(None, kind.to_owned(), offset)?),
            }
            Ok(())
        })?;
        Ok(oneof)
    }

    fn extend(&mut self) -> ParseResult<Extend> {
        let mut extend = Extend { name: self.word()?.to_owned(), fields: Vec::new() };
        self.block(|reader| {
            reader.skip()?;
            let offset = reader.offset;
            let word = reader.word()?;
            if let Member::Field(field) = reader.member(word, offset)? {
                extend.fields.push(field);
            }
            Ok(())
        })?;
        Ok(extend)
    }

    fn enumeration(&mut self) -> ParseResult<Enumeration> {
        let name = self.word()?.to_owned();
        let mut enumeration = Enumeration { name, ..Enumeration::default() };
        self.block(|reader| {
            match reader.own_name()? {
                "option" => enumeration.options.push(reader.declared_setting()?),
                "reserved" => enumeration.reserved.push(reader.reserved()?),
                name => {
                    reader.require('=')?;
                    let number = reader.number()?;
                    let options = reader.settings()?;
                    reader.require(';')?;
                    enumeration.constants.push(Constant { name: name.to_owned(), number, options });
                }
            }
            Ok(())
        })?;
        Ok(enumeration)
    }

    fn service(&mut self) -> ParseResult<Service> {
        let name = self.word()?.to_owned();
        let mut service = Service { name, options: Vec::new(), methods: Vec::new() };
        self.block(|reader| {
            match reader.word()? {
                "option" => service.options.push(reader.declared_setting()?),
                "rpc" => service.methods.push(reader.method()?),
                other => return reader.fail(format_args!("unexpected word: {other}")),
            }
            Ok(())
        })?;
        Ok(service)
    }

    fn method(&mut self) -> ParseResult<Method> {
        let name = self.word()?.to_owned();
        let (streams_requests, request) = self.streamed_type()?;
        if self.word()? != "returns" {
            return self.fail("expected 'returns'");
        }
        let (streams_responses, response) = self.streamed_type()?;
        let mut options = Vec::new();
        if self.peek()? == '{' {
            self.block(|reader| {
                match reader.word()? {
                    "option" => options.push(reader.declared_setting()?),
                    other => return reader.fail(format_args!("unexpected word: {other}")),
                }
                Ok(())
            })?;
        } else {
            self.require(';')?;
        }
        Ok(Method { name, request, response, streams_requests, streams_responses, options })
    }

    fn streamed_type(&mut self) -> ParseResult<(bool, String)> {
        self.require('(')?;
        let word = self.word()?;
        let is_stream = word == "stream" && self.peek()? != ')';
        let kind = if is_stream { self.kind()? } else { self.kind_from(word)? };
        self.require(')')?;
        Ok((is_stream, kind))
    }

    fn reserved(&mut self) -> ParseResult<Vec<Reserved>> {
        let mut found = Vec::new();
        loop {
            if matches!(self.peek()?, '"' | '\'') {
                found.push(Reserved::Name(self.quoted()?));
            } else {
                found.push(self.range()?);
            }
            if !self.eat(',')? {
                self.require(';')?;
                return Ok(found);
            }
        }
    }

    fn range(&mut self) -> ParseResult<Reserved> {
        let first = self.number()?;
        if matches!(self.peek()?, ',' | ';' | '[') {
            return Ok(Reserved::Number(first));
        }
        if self.word()? != "to" {
            return self.fail("expected ',', ';' or 'to'");
        }
        self.skip()?;
        if self.rest().starts_with("max") {
            self.word()?;
            return Ok(Reserved::Range(first, NUMBER_MAX));
        }
        Ok(Reserved::Range(first, self.number()?))
    }

    fn extensions(&mut self) -> ParseResult<Extensions> {
        let mut ranges = Vec::new();
        loop {
            ranges.push(self.range()?);
            if !self.eat(',')? {
                let options = self.settings()?;
                self.require(';')?;
                return Ok(Extensions { ranges, options });
            }
        }
    }
}

/// Removes empty and `.` segments from an import path, and converts backslashes to slashes.
fn normalize_path(path: &str) -> String {
    let path = path.replace('\\', "/");
    let steps: Vec<&str> =
        path.split('/').filter(|step| !step.is_empty() && *step != ".").collect();
    let root = if path.starts_with('/') { "/" } else { "" };
    format!("{root}{}", steps.join("/"))
}

enum Member {
    Field(Field),
    Group(Group),
}

/// Options.
impl Reader<'_> {
    /// Reads the rest of `option … = …;`.
    fn declared_setting(&mut self) -> ParseResult<Setting> {
        let setting = self.setting('=')?;
        self.require(';')?;
        Ok(setting)
    }

    /// Reads a bracketed list of options, if present.
    fn settings(&mut self) -> ParseResult<Vec<Setting>> {
        let mut found = Vec::new();
        if !self.eat('[')? {
            return Ok(found);
        }
        loop {
            found.push(self.setting('=')?);
            if self.eat(']')? {
                return Ok(found);
            }
            self.require(',')?;
        }
    }

    /// Reads a name that may be in parentheses or brackets. Returns the name and the opening
    /// character, if any.
    fn wrapped_name(&mut self, has_dots: bool) -> ParseResult<(String, Option<char>)> {
        let opening = self.peek()?;
        let closing = match opening {
            '(' => ')',
            '[' => ']',
            _ => {
                let belongs = |other: char| {
                    other.is_ascii_alphanumeric()
                        || matches!(other, '_' | '-')
                        || has_dots && other == '.'
                };
                return Ok((self.characters(belongs)?.to_owned(), None));
            }
        };
        self.next()?;
        let name = self.word()?.to_owned();
        self.require(closing)?;
        Ok((name, Some(opening)))
    }

    fn setting(&mut self, separator: char) -> ParseResult<Setting> {
        let (name, opening) = self.wrapped_name(true)?;
        let name = if opening == Some('[') { format!("[{name}]") } else { name };
        let mut parts = Vec::new();
        while self.eat('.')? {
            parts.push(self.wrapped_name(false)?);
        }
        // Inside a value, the separator is optional before a brace.
        if !(separator == ':' && self.peek()? == '{') {
            self.require(separator)?;
        }
        if self.is_bytes_field
            && (name.as_str(), opening, separator) == ("default", None, '=')
            && let Some(text) = self.unquoted_bytes()
        {
            return Ok(Setting { name, is_custom: false, value: Value::Text(text.to_owned()) });
        }
        let mut value = self.inside(parts.len(), Self::value)?;
        for (name, opening) in parts.into_iter().rev() {
            let name = if opening == Some('[') { format!("[{name}]") } else { name };
            value = Value::Part(Box::new(Setting { name, is_custom: opening == Some('('), value }));
        }
        Ok(Setting { name, is_custom: opening == Some('('), value })
    }

    /// Reads the default value of a `bytes` field in stored text, where it has no quotes and is the
    /// last value on its line.
    fn unquoted_bytes(&mut self) -> Option<&str> {
        let rest = self.rest().strip_prefix(' ')?;
        let line = &rest[..rest.find(['\n', ';'])?];
        let text = match &rest[line.len()..] {
            end if end.starts_with(";\n") => line.strip_suffix(']')?,
            end if end.starts_with('\n') => line.strip_suffix(',').unwrap_or(line),
            _ => return None,
        };
        if rest.trim_start().starts_with(['"', '\'']) {
            return None;
        }
        self.offset += 1 + text.len();
        Some(text)
    }

    fn value(&mut self) -> ParseResult<Value> {
        Ok(match self.peek()? {
            '{' => self.map()?,
            '[' => self.list()?,
            '"' | '\'' => Value::Text(self.quoted()?),
            first => {
                let word = self.word()?.to_owned();
                let is_number = first.is_ascii_digit() || first == '-';
                if is_number { Value::Number(word) } else { Value::Word(word) }
            }
        })
    }

    fn map(&mut self) -> ParseResult<Value> {
        let mut members = Vec::<(String, Value)>::new();
        let mut indexes = HashMap::<String, usize>::new();
        self.block(|reader| {
            let Setting { name, value, .. } = reader.setting(':')?;
            let index = *indexes.entry(name.clone()).or_insert(members.len());
            match (members.get_mut(index), value) {
                (None, Value::Part(part)) => members.push((name, part_of_map(*part))),
                (Some((_, Value::Map(known))), Value::Part(part)) => {
                    if let Value::Map(added) = part_of_map(*part) {
                        known.extend(added);
                    }
                }
                (None, value) => members.push((name, value)),
                // A repeated member becomes a list.
                (Some((_, known)), value) => {
                    let more = match value {
                        Value::List(items) => items,
                        value => vec![value],
                    };
                    match known {
                        Value::List(items) => items.extend(more),
                        known => {
                            let first = std::mem::replace(known, Value::List(Vec::new()));
                            *known = Value::List([first].into_iter().chain(more).collect());
                        }
                    }
                }
            }
            if !reader.eat(',')? {
                reader.eat(';')?;
            }
            Ok(())
        })?;
        Ok(Value::Map(members))
    }

    fn list(&mut self) -> ParseResult<Value> {
        self.require('[')?;
        self.inside(1, |reader| {
            let mut items = Vec::new();
            while !reader.eat(']')? {
                items.push(reader.value()?);
                if !reader.eat(',')? && reader.peek()? != ']' {
                    return reader.fail("expected ',' or ']'");
                }
            }
            Ok(Value::List(items))
        })
    }
}

/// Converts a subfield assignment inside a map to a nested map. Identifiers and numbers become
/// strings.
fn part_of_map(part: Setting) -> Value {
    let value = match part.value {
        Value::Word(text) | Value::Number(text) => Value::Text(text),
        value => value,
    };
    Value::Map(vec![(part.name, value)])
}

impl Value {
    /// Returns the text of an identifier, number or string value.
    pub(super) fn written(&self) -> String {
        match self {
            Self::Text(text) | Self::Word(text) | Self::Number(text) => text.clone(),
            Self::Map(_) | Self::List(_) | Self::Part(_) => String::new(),
        }
    }
}
