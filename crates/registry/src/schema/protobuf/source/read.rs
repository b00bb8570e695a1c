//! Parses `.proto` text.

use std::collections::{HashMap, HashSet};

use super::{
    Constant, Enumeration, Extend, Extensions, Field, Group, Label, Message, Method, NUMBER_MAX,
    Oneof, Reserved, Service, Setting, Source, Type, Value,
};
use crate::schema::InvalidSchema;

type Outcome<T> = Result<T, InvalidSchema>;

/// Maximum nesting depth of messages, values and types. This is the limit that `protoc` applies to
/// messages.
const DEPTH_MAX: usize = 32;

/// Parses a file.
pub(in crate::schema::protobuf) fn source(text: &str) -> Outcome<Source> {
    Reader { text, place: 0, is_proto3: false, depth: 0 }.source()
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
    place: usize,
    is_proto3: bool,
    depth: usize,
}

/// Tokens.
impl<'t> Reader<'t> {
    fn refuse<T>(&self, problem: impl std::fmt::Display) -> Outcome<T> {
        let (line, column) = position(self.text, self.place);
        Err(InvalidSchema::new(format!("{line}:{column}: {problem}")))
    }

    /// Runs `read` with the nesting depth increased by `levels`.
    fn inside<T>(
        &mut self,
        levels: usize,
        read: impl FnOnce(&mut Self) -> Outcome<T>,
    ) -> Outcome<T> {
        if self.depth + levels > DEPTH_MAX {
            return self.refuse("types or values are nested too deeply");
        }
        self.depth += levels;
        let found = read(self)?;
        self.depth -= levels;
        Ok(found)
    }

    fn rest(&self) -> &'t str {
        &self.text[self.place..]
    }

    /// Skips whitespace and comments.
    fn skip(&mut self) -> Outcome<()> {
        loop {
            let rest = self.rest();
            let blank = rest.len() - rest.trim_start_matches([' ', '\t', '\r', '\n']).len();
            self.place += blank;
            let rest = self.rest();
            if rest.starts_with("//") {
                self.place += rest.find('\n').unwrap_or(rest.len());
            } else if let Some(comment) = rest.strip_prefix("/*") {
                let Some(end) = comment.find("*/") else {
                    return self.refuse("unterminated comment");
                };
                self.place += end + 4;
            } else {
                return Ok(());
            }
        }
    }

    fn is_at_end(&mut self) -> Outcome<bool> {
        self.skip()?;
        Ok(self.rest().is_empty())
    }

    fn peek(&mut self) -> Outcome<char> {
        self.skip()?;
        match self.rest().chars().next() {
            Some(next) => Ok(next),
            None => self.refuse("unexpected end of file"),
        }
    }

    fn next(&mut self) -> Outcome<char> {
        let next = self.peek()?;
        self.place += next.len_utf8();
        Ok(next)
    }

    /// Consumes the next character if it matches, and returns whether it did.
    fn takes(&mut self, wanted: char) -> Outcome<bool> {
        let is_next = self.peek()? == wanted;
        if is_next {
            self.place += wanted.len_utf8();
        }
        Ok(is_next)
    }

    fn require(&mut self, wanted: char) -> Outcome<()> {
        if self.takes(wanted)? {
            return Ok(());
        }
        let found = self.peek()?;
        self.refuse(format_args!("expected '{wanted}', not '{found}'"))
    }

    fn word(&mut self) -> Outcome<&'t str> {
        self.characters(|other| other.is_ascii_alphanumeric() || matches!(other, '_' | '-' | '.'))
    }

    fn characters(&mut self, belongs: impl Fn(char) -> bool) -> Outcome<&'t str> {
        let found = self.peek()?;
        let rest = self.rest();
        let word = &rest[..rest.find(|other| !belongs(other)).unwrap_or(rest.len())];
        if word.is_empty() {
            return self.refuse(format_args!("expected a name, not '{found}'"));
        }
        self.place += word.len();
        Ok(word)
    }

    /// Reads the name of a field or enum constant, which cannot start with a digit.
    fn own_name(&mut self) -> Outcome<&'t str> {
        if self.peek()?.is_ascii_digit() {
            return self.refuse("names of fields and constants cannot begin with a digit");
        }
        self.word()
    }

    fn number(&mut self) -> Outcome<i32> {
        let word = self.word()?;
        let hexadecimal = word.strip_prefix("0x").or_else(|| word.strip_prefix("0X"));
        let number = hexadecimal.map_or_else(|| word.parse(), |word| i32::from_str_radix(word, 16));
        match number {
            Ok(number) => Ok(number),
            Err(_) => self.refuse(format_args!("expected a whole number, not {word}")),
        }
    }

    /// Reads a string literal. Adjacent literals are concatenated.
    fn quoted(&mut self) -> Outcome<String> {
        let mut text = String::new();
        loop {
            let quote = self.next()?;
            if !matches!(quote, '"' | '\'') {
                return self.refuse("expected a quoted string");
            }
            loop {
                let Some(next) = self.rest().chars().next() else {
                    return self.refuse("unterminated string");
                };
                self.place += next.len_utf8();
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

    fn escaped(&mut self) -> Outcome<char> {
        let Some(next) = self.rest().chars().next() else {
            return self.refuse("unterminated string");
        };
        let (radix, digits_max) = match next {
            'x' | 'X' => (16, 2),
            '0'..='7' => (8, 3),
            _ => {
                self.place += next.len_utf8();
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
        self.place += usize::from(radix == 16);
        let rest = self.rest();
        let digits = rest.bytes().take(digits_max);
        let count = digits.take_while(|digit| char::from(*digit).is_digit(radix)).count();
        self.place += count;
        match u32::from_str_radix(&rest[..count], radix).ok().and_then(char::from_u32) {
            Some(character) => Ok(character),
            None => self.refuse("expected a digit after \\x"),
        }
    }

    /// Reads a type, such as `a.B` or `map<string, a.B>`.
    fn kind(&mut self) -> Outcome<String> {
        let first = self.word()?;
        self.kind_from(first)
    }

    /// Reads the rest of a type whose first word has been consumed.
    fn kind_from(&mut self, first: &str) -> Outcome<String> {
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
        while self.takes('.')? {
            kind.push('.');
            kind.push_str(self.word()?);
        }
        Ok(kind)
    }

    /// Reads a block in braces, calling `one` for each declaration.
    fn block(&mut self, mut one: impl FnMut(&mut Self) -> Outcome<()>) -> Outcome<()> {
        self.require('{')?;
        self.inside(1, |reader| {
            while !reader.takes('}')? {
                if !reader.takes(';')? {
                    one(reader)?;
                }
            }
            Ok(())
        })
    }
}

/// Declarations.
impl Reader<'_> {
    fn source(mut self) -> Outcome<Source> {
        let mut source = Source::default();
        let mut is_first = true;
        while !self.is_at_end()? {
            let was_first = std::mem::take(&mut is_first);
            if self.takes(';')? {
                continue;
            }
            match self.word()? {
                "syntax" => {
                    self.require('=')?;
                    if !was_first {
                        return self.refuse("'syntax' must be the first declaration");
                    }
                    let syntax = self.quoted()?;
                    if !["proto2", "proto3"].contains(&&*syntax) {
                        return self.refuse(format_args!("unexpected syntax: {syntax}"));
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
                other => return self.refuse(format_args!("unexpected word: {other}")),
            }
        }
        let mut names = HashSet::new();
        if let Some(second) = source.types.iter().find(|found| !names.insert(found.name())) {
            return self.refuse(format_args!("{} is declared twice", second.name()));
        }
        Ok(source)
    }

    fn import(&mut self, source: &mut Source) -> Outcome<()> {
        let is_quoted = matches!(self.peek()?, '"' | '\'');
        let word = if is_quoted { "" } else { self.word()? };
        let file = normalize_path(&self.quoted()?);
        match word {
            "" => source.imports.push(file),
            "public" => source.public_imports.push(file),
            // Weak imports, which may be missing, are dropped.
            "weak" => {}
            _ => return self.refuse("expected the name of a file in quotes"),
        }
        self.require(';')
    }

    fn message(&mut self) -> Outcome<Message> {
        let mut message = Message { name: self.word()?.to_owned(), ..Message::default() };
        self.block(|reader| {
            reader.skip()?;
            let place = reader.place;
            match reader.word()? {
                "option" => message.options.push(reader.declared_setting()?),
                "reserved" => message.reserved.push(reader.reserved()?),
                "message" => message.types.push(Type::Message(reader.message()?)),
                "enum" => message.types.push(Type::Enumeration(reader.enumeration()?)),
                "extend" => message.extends.push(reader.extend()?),
                "oneof" => message.oneofs.push(reader.oneof()?),
                "extensions" => message.extensions.push(reader.extensions()?),
                word => match reader.member(word, place)? {
                    Member::Field(field) => message.fields.push(field),
                    Member::Group(group) => message.groups.push(group),
                },
            }
            Ok(())
        })?;
        Ok(message)
    }

    /// Reads a field or group whose first word has been consumed.
    fn member(&mut self, word: &str, place: usize) -> Outcome<Member> {
        let label = match word {
            "required" if self.is_proto3 => {
                return self.refuse("'required' is not allowed in proto3");
            }
            "required" => Some(Label::Required),
            "optional" => Some(Label::Optional),
            "repeated" => Some(Label::Repeated),
            _ => None,
        };
        if label.is_none() && !self.is_proto3 && !(word == "map" && self.peek()? == '<') {
            return self.refuse(format_args!("expected a field label, not {word}"));
        }
        let kind = if label.is_some() { self.kind()? } else { self.kind_from(word)? };
        if label.is_some() && kind.starts_with("map<") {
            return self.refuse("a map cannot have a label");
        }
        if kind == "group" {
            return Ok(Member::Group(self.group(label)?));
        }
        Ok(Member::Field(self.field(label, kind, place)?))
    }

    fn field(&mut self, label: Option<Label>, kind: String, place: usize) -> Outcome<Field> {
        let name = self.own_name()?.to_owned();
        self.require('=')?;
        let number = self.number()?;
        let mut options = self.settings()?;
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
        Ok(Field { label, kind, name, number, default, json_name, options, place: Some(place) })
    }

    fn group(&mut self, label: Option<Label>) -> Outcome<Group> {
        let name = self.word()?.to_owned();
        self.require('=')?;
        let number = self.number()?;
        let mut fields = Vec::new();
        self.block(|reader| {
            reader.skip()?;
            let place = reader.place;
            let word = reader.word()?;
            match reader.member(word, place)? {
                Member::Field(field) => fields.push(field),
                Member::Group(_) => return reader.refuse("expected a field"),
            }
            Ok(())
        })?;
        Ok(Group { label, name, number, fields })
    }

    fn oneof(&mut self) -> Outcome<Oneof> {
        let mut oneof = Oneof { name: self.word()?.to_owned(), ..Oneof::default() };
        self.block(|reader| {
            reader.skip()?;
            let place = reader.place;
            match &*reader.kind()? {
                "option" => oneof.options.push(reader.declared_setting()?),
                "group" => oneof.groups.push(reader.group(None)?),
                kind => oneof.fields.push(reader.field(None, kind.to_owned(), place)?),
            }
            Ok(())
        })?;
        Ok(oneof)
    }

    fn extend(&mut self) -> Outcome<Extend> {
        let mut extend = Extend { name: self.word()?.to_owned(), fields: Vec::new() };
        self.block(|reader| {
            reader.skip()?;
            let place = reader.place;
            let word = reader.word()?;
            if let Member::Field(field) = reader.member(word, place)? {
                extend.fields.push(field);
            }
            Ok(())
        })?;
        Ok(extend)
    }

    fn enumeration(&mut self) -> Outcome<Enumeration> {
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

    fn service(&mut self) -> Outcome<Service> {
        let name = self.word()?.to_owned();
        let mut service = Service { name, options: Vec::new(), methods: Vec::new() };
        self.block(|reader| {
            match reader.word()? {
                "option" => service.options.push(reader.declared_setting()?),
                "rpc" => service.methods.push(reader.method()?),
                other => return reader.refuse(format_args!("unexpected word: {other}")),
            }
            Ok(())
        })?;
        Ok(service)
    }

    fn method(&mut self) -> Outcome<Method> {
        let name = self.word()?.to_owned();
        let (streams_requests, request) = self.streamed_type()?;
        if self.word()? != "returns" {
            return self.refuse("expected 'returns'");
        }
        let (streams_responses, response) = self.streamed_type()?;
        let mut options = Vec::new();
        if self.peek()? == '{' {
            self.block(|reader| {
                match reader.word()? {
                    "option" => options.push(reader.declared_setting()?),
                    other => return reader.refuse(format_args!("unexpected word: {other}")),
                }
                Ok(())
            })?;
        } else {
            self.require(';')?;
        }
        Ok(Method { name, request, response, streams_requests, streams_responses, options })
    }

    fn streamed_type(&mut self) -> Outcome<(bool, String)> {
        self.require('(')?;
        let word = self.word()?;
        let is_stream = word == "stream" && self.peek()? != ')';
        let kind = if is_stream { self.kind()? } else { self.kind_from(word)? };
        self.require(')')?;
        Ok((is_stream, kind))
    }

    fn reserved(&mut self) -> Outcome<Vec<Reserved>> {
        let mut found = Vec::new();
        loop {
            if matches!(self.peek()?, '"' | '\'') {
                found.push(Reserved::Name(self.quoted()?));
            } else {
                found.push(self.range()?);
            }
            if !self.takes(',')? {
                self.require(';')?;
                return Ok(found);
            }
        }
    }

    fn range(&mut self) -> Outcome<Reserved> {
        let first = self.number()?;
        if matches!(self.peek()?, ',' | ';' | '[') {
            return Ok(Reserved::Number(first));
        }
        if self.word()? != "to" {
            return self.refuse("expected ',', ';' or 'to'");
        }
        self.skip()?;
        if self.rest().starts_with("max") {
            self.word()?;
            return Ok(Reserved::Range(first, NUMBER_MAX));
        }
        Ok(Reserved::Range(first, self.number()?))
    }

    fn extensions(&mut self) -> Outcome<Extensions> {
        let mut ranges = Vec::new();
        loop {
            ranges.push(self.range()?);
            if !self.takes(',')? {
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
    fn declared_setting(&mut self) -> Outcome<Setting> {
        let setting = self.setting('=')?;
        self.require(';')?;
        Ok(setting)
    }

    /// Reads a bracketed list of options, if present.
    fn settings(&mut self) -> Outcome<Vec<Setting>> {
        let mut found = Vec::new();
        if !self.takes('[')? {
            return Ok(found);
        }
        loop {
            found.push(self.setting('=')?);
            if self.takes(']')? {
                return Ok(found);
            }
            self.require(',')?;
        }
    }

    /// Reads a name that may be in parentheses or brackets. Returns the name and the opening
    /// character, if any.
    fn wrapped_name(&mut self, has_dots: bool) -> Outcome<(String, Option<char>)> {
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

    fn setting(&mut self, separator: char) -> Outcome<Setting> {
        let (name, opening) = self.wrapped_name(true)?;
        let name = if opening == Some('[') { format!("[{name}]") } else { name };
        let mut parts = Vec::new();
        while self.takes('.')? {
            parts.push(self.wrapped_name(false)?);
        }
        // Inside a value, the separator is optional before a brace.
        if !(separator == ':' && self.peek()? == '{') {
            self.require(separator)?;
        }
        let mut value = self.inside(parts.len(), Self::value)?;
        for (name, opening) in parts.into_iter().rev() {
            let name = if opening == Some('[') { format!("[{name}]") } else { name };
            value = Value::Part(Box::new(Setting { name, is_custom: opening == Some('('), value }));
        }
        Ok(Setting { name, is_custom: opening == Some('('), value })
    }

    fn value(&mut self) -> Outcome<Value> {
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

    fn map(&mut self) -> Outcome<Value> {
        let mut members = Vec::<(String, Value)>::new();
        let mut places = HashMap::<String, usize>::new();
        self.block(|reader| {
            let Setting { name, value, .. } = reader.setting(':')?;
            let place = *places.entry(name.clone()).or_insert(members.len());
            match (members.get_mut(place), value) {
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
            if !reader.takes(',')? {
                reader.takes(';')?;
            }
            Ok(())
        })?;
        Ok(Value::Map(members))
    }

    fn list(&mut self) -> Outcome<Value> {
        self.require('[')?;
        self.inside(1, |reader| {
            let mut items = Vec::new();
            while !reader.takes(']')? {
                items.push(reader.value()?);
                if !reader.takes(',')? && reader.peek()? != ']' {
                    return reader.refuse("expected ',' or ']'");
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
