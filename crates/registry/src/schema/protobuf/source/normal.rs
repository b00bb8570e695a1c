//! Normalizes a Protobuf file: fully qualifies names, and sorts elements whose order is
//! insignificant.
//!
//! Normalization also serves as the registry's validation, because every type must resolve.

use std::collections::HashMap;

use super::names::{Names, Scope, is_scalar, map_types};
use super::read::position;
use super::{
    Enumeration, Extend, Extensions, Field, Group, Label, Message, Method, Oneof, Reserved,
    Service, Setting, Source, Type, Value, merge_extends,
};
use crate::schema::InvalidSchema;

type ParseResult<T> = Result<T, InvalidSchema>;

/// Returns the normalized file. Error messages refer to positions in `text`.
///
/// # Errors
/// Fails if a type cannot be resolved.
pub(in crate::schema::protobuf) fn source(
    source: &Source,
    text: &str,
    names: &Names<'_>,
) -> ParseResult<Source> {
    let scope =
        Scope { package: source.package.as_deref().unwrap_or_default(), messages: Vec::new() };
    let at = Normalizer { names, text, scope };
    let services = source.services.iter().map(|service| at.service(service));
    Ok(Source {
        syntax: source.syntax.clone().filter(|syntax| syntax == "proto3"),
        package: source.package.clone(),
        imports: distinct(&source.imports),
        public_imports: distinct(&source.public_imports),
        options: at.options(&source.options),
        types: at.types(&source.types)?,
        extends: at.extends(&source.extends)?,
        services: services.collect::<ParseResult<_>>()?,
    })
}

fn distinct(files: &[String]) -> Vec<String> {
    let mut files = files.to_vec();
    files.sort();
    files.dedup();
    files
}

/// Normalizes the declarations in one scope, which is a file or a message.
struct Normalizer<'n> {
    names: &'n Names<'n>,
    text: &'n str,
    scope: Scope<'n>,
}

impl Normalizer<'_> {
    /// Rejects the schema with `problem`, prefixed with the line and column if the offset is known.
    fn fail<T>(&self, offset: Option<usize>, problem: &str) -> ParseResult<T> {
        let offset = offset
            .map(|offset| position(self.text, offset))
            .map(|(line, column)| format!("{line}:{column}: "))
            .unwrap_or_default();
        Err(InvalidSchema::new(format!("{offset}{problem}")))
    }

    /// Returns the fully qualified name of a type, with a leading dot.
    fn full(&self, name: &str, offset: Option<usize>) -> ParseResult<String> {
        if let Some((full, _)) = self.names.resolve(&self.scope, name) {
            return Ok(format!(".{full}"));
        }
        self.fail(offset, &format!("Could not resolve type: {name}"))
    }

    fn types(&self, types: &[Type]) -> ParseResult<Vec<Type>> {
        let is_entry =
            |kind: &&Type| kind.message().is_some_and(|message| message.map_entry().is_some());
        let types = types.iter().filter(|kind| !is_entry(kind));
        types
            .map(|kind| {
                let inside = Normalizer {
                    names: self.names,
                    text: self.text,
                    scope: self.scope.inside(kind.name()),
                };
                Ok(match kind {
                    Type::Message(message) => Type::Message(inside.message(message)?),
                    Type::Enumeration(found) => Type::Enumeration(inside.enumeration(found)),
                })
            })
            .collect()
    }

    fn message(&self, message: &Message) -> ParseResult<Message> {
        let mut oneofs = Vec::new();
        for oneof in message.oneofs.iter().filter(|oneof| !oneof.fields.is_empty()) {
            oneofs.push(Oneof {
                name: oneof.name.clone(),
                options: self.options(&oneof.options),
                fields: self.fields(&oneof.fields)?,
                groups: self.groups(&oneof.groups)?,
            });
        }
        oneofs.sort_by_key(|oneof| oneof.fields[0].number);
        let mut extensions = Vec::new();
        for found in &message.extensions {
            let options = self.options(&found.options);
            let single = |range: &Reserved| Extensions {
                ranges: vec![shortest(range)],
                options: options.clone(),
            };
            extensions.extend(found.ranges.iter().map(single));
        }
        extensions.sort_by_key(|found| first_number(&found.ranges[0]));
        Ok(Message {
            name: message.name.clone(),
            options: self.options(&message.options),
            reserved: reserved(&message.reserved),
            fields: self.fields(&message.fields)?,
            oneofs,
            groups: self.groups(&message.groups)?,
            extensions,
            extends: self.extends(&message.extends)?,
            types: self.types(&message.types)?,
        })
    }

    fn groups(&self, groups: &[Group]) -> ParseResult<Vec<Group>> {
        let with_fields =
            |group: &Group| Ok(Group { fields: self.fields(&group.fields)?, ..group.clone() });
        let mut groups = groups.iter().map(with_fields).collect::<ParseResult<Vec<_>>>()?;
        groups.sort_by_key(|group| group.number);
        Ok(groups)
    }

    fn fields(&self, fields: &[Field]) -> ParseResult<Vec<Field>> {
        let mut fields =
            fields.iter().map(|field| self.field(field)).collect::<ParseResult<Vec<_>>>()?;
        fields.sort_by_key(|field| field.number);
        Ok(fields)
    }

    fn field(&self, field: &Field) -> ParseResult<Field> {
        let mut kind = field.kind.clone();
        let mut label = field.label;
        if !is_scalar(&kind) && map_types(&kind).is_none() {
            kind = self.full(&kind, field.place)?;
            let target = self.names.resolve(&self.scope, &kind);
            if let Some((key, value)) = target.and_then(|(_, target)| target.map_entry()) {
                kind = format!("map<{}, {}>", key.kind, value.kind);
            }
        }
        if let Some((key, value)) = map_types(&kind) {
            if !is_scalar(key) || ["bytes", "double", "float"].contains(&key) {
                let problem = format!("map keys must be integers, booleans or strings, not {key}");
                return self.fail(field.place, &problem);
            }
            // An unresolved value type is left as written.
            let value = match self.names.resolve(&self.scope, value) {
                Some((full, _)) => format!(".{full}"),
                None => value.to_owned(),
            };
            kind = format!("map<{key}, {value}>");
            label = None;
        }
        let mut options = field.options.clone();
        options.extend(field.special_options(&kind));
        Ok(Field {
            label,
            kind,
            name: field.name.clone(),
            number: field.number,
            default: None,
            json_name: None,
            options: self.options(&options),
            place: None,
        })
    }

    /// Merges the `extend` blocks of each message.
    fn extends(&self, extends: &[Extend]) -> ParseResult<Vec<Extend>> {
        let extends = extends.iter().filter(|extend| !extend.fields.is_empty());
        let named = extends.map(|extend| {
            Ok(Extend { name: self.full(&extend.name, None)?, fields: extend.fields.clone() })
        });
        let mut found = merge_extends(named.collect::<ParseResult<Vec<_>>>()?.into_iter());
        for extend in &mut found {
            extend.fields = self.fields(&extend.fields)?;
        }
        Ok(found)
    }

    fn enumeration(&self, enumeration: &Enumeration) -> Enumeration {
        let mut constants = enumeration.constants.clone();
        for constant in &mut constants {
            constant.options = self.options(&constant.options);
        }
        constants.sort_by(|a, b| (a.number, &a.name).cmp(&(b.number, &b.name)));
        Enumeration {
            name: enumeration.name.clone(),
            options: self.options(&enumeration.options),
            reserved: reserved(&enumeration.reserved),
            constants,
        }
    }

    fn service(&self, service: &Service) -> ParseResult<Service> {
        let method = |method: &Method| {
            Ok(Method {
                request: self.full(&method.request, None)?,
                response: self.full(&method.response, None)?,
                options: self.options(&method.options),
                ..method.clone()
            })
        };
        Ok(Service {
            name: service.name.clone(),
            options: self.options(&service.options),
            methods: service.methods.iter().map(method).collect::<ParseResult<_>>()?,
        })
    }

    /// Sorts options by name, and merges separate assignments to the subfields of an option.
    fn options(&self, options: &[Setting]) -> Vec<Setting> {
        let full = |option: &Setting| {
            let extension = option.is_custom.then(|| self.extension(&option.name)).flatten();
            match extension {
                Some((name, _)) => Setting { name, value: whole(&option.value), ..option.clone() },
                None => option.clone(),
            }
        };
        let mut options: Vec<Setting> = options.iter().map(full).collect();
        options.sort_by(|a, b| a.name.cmp(&b.name));
        let mut merged: Vec<Setting> = Vec::new();
        for same in options.chunk_by(|one, other| one.name == other.name) {
            let field = self.extension(&same[0].name).map(|(_, field)| field);
            match field.filter(|field| field.label != Some(Label::Repeated)) {
                Some(field) => merged.push(self.one_of(field, same)),
                None => merged.extend_from_slice(same),
            }
        }
        for option in &mut merged {
            option.value = self.value(&option.value, false);
        }
        merged
    }

    /// Merges assignments to the same option. Maps are merged, and any other value replaces the
    /// previous value.
    fn one_of(&self, field: &Field, same: &[Setting]) -> Setting {
        let (first, others) = same.split_first().expect("the group of options is not empty");
        let mut value = first.value.clone();
        let mut members = Vec::new();
        for other in others {
            match whole(&other.value) {
                Value::Map(more) if matches!(value, Value::Map(_)) => members.extend(more),
                other => {
                    value = other;
                    members = Vec::new();
                }
            }
        }
        if let Value::Map(before) = value {
            value = Value::Map(self.merge(Some(field), before, members));
        }
        Setting { value, ..first.clone() }
    }

    /// Resolves the extension that defines the option `name`.
    fn extension(&self, name: &str) -> Option<(String, &Field)> {
        self.names.extension(&self.scope, name)
    }

    fn merge(
        &self,
        container: Option<&Field>,
        mut before: Vec<(String, Value)>,
        after: Vec<(String, Value)>,
    ) -> Vec<(String, Value)> {
        let named = before.iter().enumerate().rev();
        let mut indexes: HashMap<String, usize> =
            named.map(|(index, (name, _))| (name.clone(), index)).collect();
        for (name, value) in after {
            let Some(index) = indexes.get(&name).copied() else {
                indexes.insert(name.clone(), before.len());
                before.push((name, value));
                continue;
            };
            let known = &mut before[index].1;
            let field = container.and_then(|container| self.member(container, &name));
            let is_single = field.is_some_and(|field| field.label != Some(Label::Repeated));
            let first = std::mem::replace(known, Value::List(Vec::new()));
            *known = match (first, value) {
                (Value::Map(first), Value::Map(second)) if is_single => {
                    Value::Map(self.merge(field, first, second))
                }
                (_, second) if is_single => second,
                (first, second) => {
                    let mut items: Vec<Value> = Vec::new();
                    for value in [first, second] {
                        let more = match value {
                            Value::List(more) => more,
                            one => vec![one],
                        };
                        for item in more {
                            if !items.contains(&item) {
                                items.push(item);
                            }
                        }
                    }
                    Value::List(items)
                }
            };
        }
        before
    }

    /// Returns the field `name` in `container`'s message type.
    fn member(&self, container: &Field, name: &str) -> Option<&Field> {
        let (_, target) = self.names.resolve(&self.scope, &container.kind)?;
        let message = target.kind.message()?;
        let inside = message.oneofs.iter().flat_map(|oneof| &oneof.fields);
        message.fields.iter().chain(inside).find(|field| field.name == name)
    }

    /// Sorts the members of a value and normalizes its numbers. A nested single-item list is
    /// replaced by its item.
    fn value(&self, value: &Value, is_inside: bool) -> Value {
        match value {
            Value::Number(text) => Value::Number(number(text)),
            Value::List(items) => match &**items {
                [item] if is_inside => self.value(item, true),
                items => Value::List(items.iter().map(|item| self.value(item, true)).collect()),
            },
            Value::Part(part) => {
                let value = self.value(&part.value, is_inside);
                Value::Part(Box::new(Setting { value, ..Setting::clone(part) }))
            }
            Value::Map(members) => {
                let members = members.iter().filter(|(_, value)| *value != Value::List(Vec::new()));
                let full = |name: &str| {
                    let extension = name.strip_prefix('[')?.strip_suffix(']')?;
                    self.extension(extension).map(|(full, _)| format!("[{full}]"))
                };
                let mut members: Vec<(String, Value)> = members
                    .map(|(name, value)| {
                        (full(name).unwrap_or_else(|| name.clone()), self.value(value, true))
                    })
                    .collect();
                members.sort_by(|a, b| a.0.cmp(&b.0));
                members.dedup_by(|next, first| next.0 == first.0);
                Value::Map(members)
            }
            other => other.clone(),
        }
    }
}

/// Converts a subfield assignment to the equivalent map value.
pub(in crate::schema::protobuf) fn whole(value: &Value) -> Value {
    match value {
        Value::Part(part) => Value::Map(vec![(part.name.clone(), whole(&part.value))]),
        other => other.clone(),
    }
}

/// Splits `reserved` statements into one per number, range or name, and sorts them.
fn reserved(found: &[Vec<Reserved>]) -> Vec<Vec<Reserved>> {
    let mut found: Vec<Reserved> = found.iter().flatten().cloned().collect();
    let text = |reserved: &Reserved| match reserved {
        Reserved::Name(name) => name.clone(),
        Reserved::Number(number) => number.to_string(),
        Reserved::Range(first, last) => format!("{first}..{last}"),
    };
    found.sort_by_key(|reserved| (first_number(reserved), text(reserved)));
    found.iter().map(|reserved| vec![shortest(reserved)]).collect()
}

fn first_number(reserved: &Reserved) -> i32 {
    match reserved {
        Reserved::Name(_) => i32::MAX,
        Reserved::Number(number) | Reserved::Range(number, _) => *number,
    }
}

fn shortest(reserved: &Reserved) -> Reserved {
    match reserved {
        Reserved::Range(first, last) if first == last => Reserved::Number(*first),
        other => other.clone(),
    }
}

/// Formats a number without an exponent and with at most three decimal places.
pub(super) fn number(text: &str) -> String {
    let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
    let hexadecimal = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X"));
    let whole = match hexadecimal {
        Some(digits) => u128::from_str_radix(digits, 16).ok(),
        None if digits.len() > 1 && digits.starts_with('0') => u128::from_str_radix(digits, 8).ok(),
        None => digits.parse().ok(),
    };
    if let Some(whole) = whole {
        return format!("{sign}{whole}");
    }
    let decimals = digits.split(['e', 'E']).next().and_then(|digits| digits.split_once('.'));
    let is_short = decimals.is_none_or(|(_, decimals)| decimals.len() <= 7);
    let is_number = digits.starts_with(|first: char| first.is_ascii_digit() || first == '.');
    let parsed = if is_short {
        digits.parse::<f32>().map(f64::from).or_else(|_| digits.parse())
    } else {
        digits.parse::<f64>()
    };
    match parsed {
        Ok(number) if is_number && number.is_finite() => {
            let rounded = format!("{number:.3}");
            format!("{sign}{}", rounded.trim_end_matches('0').trim_end_matches('.'))
        }
        _ => text.to_owned(),
    }
}
