//! Encodes a syntax tree as a file descriptor, which is the form that most clients read.
//!
//! Clients find the fields that a rule masks or encrypts by the tags in this descriptor. It is
//! therefore built from the syntax tree, and does not depend on whether a compiler accepts the
//! file. As in Confluent Schema Registry, it has the standard options and Confluent's meta options,
//! but no other custom options.
//!
//! The tree is first converted to option values whose members are named like the fields of
//! `descriptor.proto`, so that declarations and options share one encoder.

mod wire;

use std::collections::HashSet;

use super::names::{Names, Scope, is_scalar, map_types};
use super::{
    Enumeration, Extend, Field, Group, Label, Message, Reserved, Service, Setting, Source, Type,
    Value, describe, normal,
};
use crate::schema::protobuf::{NAME, legacy};

/// Encodes `source`. `files` are the files that it can import, with their names.
pub(in crate::schema::protobuf) fn descriptor(
    source: &Source,
    names: &Names<'_>,
    files: &[(&str, &Source)],
) -> Vec<u8> {
    let package = source.package.as_deref().unwrap_or_default();
    let is_proto3 = source.syntax.as_deref() == Some("proto3");
    let mut encoder = Encoder { names, is_proto3, used_files: HashSet::new() };
    let scope = Scope { package, messages: Vec::new() };
    let mut file = Element::named(NAME);
    file.add_all("package", source.package.as_ref());
    file.add_all("syntax", source.syntax.as_ref());
    file.add_all("options", encoder.options(&source.options, &scope));
    encoder.add_types(&mut file, "message_type", &source.types, &scope);
    encoder.add_extends(&mut file, &source.extends, &scope);
    for service in &source.services {
        file.add("service", encoder.service(service, &scope));
    }
    for (index, name) in (0..).zip(imports(source, files, &encoder.used_files)) {
        file.add("dependency", name);
        if source.public_imports.iter().any(|public| public == name) {
            file.add("public_dependency", index);
        }
    }
    wire::encode(describe::file_type(), &file.0.iter().collect::<Vec<_>>())
}

/// Returns the imports that let a client load the descriptor. The registry accepts imports of
/// unknown files, and types from files that are not imported, but clients accept neither.
fn imports<'f>(
    source: &Source,
    files: &[(&'f str, &Source)],
    used_files: &HashSet<*const Source>,
) -> Vec<&'f str> {
    let find = |name: &String| files.iter().find(|(known, _)| known == name);
    let mut listed = HashSet::new();
    let declared = source.imports.iter().chain(&source.public_imports).filter_map(find);
    let mut next: Vec<_> = declared.filter(|(name, _)| listed.insert(*name)).collect();
    let mut imports: Vec<&str> = next.iter().map(|(name, _)| *name).collect();
    while let Some((_, file)) = next.pop() {
        let public = file.public_imports.iter().filter_map(find);
        next.extend(public.filter(|(name, _)| listed.insert(*name)));
    }
    let used = files.iter().filter(|(_, file)| used_files.contains(&std::ptr::from_ref(*file)));
    imports.extend(used.map(|(name, _)| *name).filter(|name| listed.insert(*name)));
    imports
}

/// A message of `descriptor.proto`. A repeated field has one member per item.
#[derive(Default)]
struct Element(Vec<(String, Value)>);

impl Element {
    fn named(name: &str) -> Self {
        let mut element = Self::default();
        element.add("name", name);
        element
    }

    fn add(&mut self, name: &str, value: impl IntoValue) {
        self.0.push((name.to_owned(), value.into_value()));
    }

    fn add_all(&mut self, name: &str, values: impl IntoIterator<Item = impl IntoValue>) {
        values.into_iter().for_each(|value| self.add(name, value));
    }

    /// Adds reserved numbers and names. `end_offset` is 1 if the end of a range is exclusive.
    fn add_reserved(&mut self, reserved: &[Vec<Reserved>], end_offset: i32) {
        for reserved in reserved.iter().flatten() {
            match reserved {
                Reserved::Name(name) => self.add("reserved_name", name),
                numbers => self.add("reserved_range", range(numbers, end_offset)),
            }
        }
    }
}

/// A member of an [`Element`].
trait IntoValue {
    fn into_value(self) -> Value;
}

impl IntoValue for Element {
    fn into_value(self) -> Value {
        Value::Map(self.0)
    }
}

/// The encoder parses the text according to the type of the field.
impl<T: ToString> IntoValue for T {
    fn into_value(self) -> Value {
        Value::Text(self.to_string())
    }
}

struct Encoder<'n> {
    names: &'n Names<'n>,
    is_proto3: bool,
    /// The files that declare the types which have been resolved so far.
    used_files: HashSet<*const Source>,
}

impl Encoder<'_> {
    fn add_types<'s>(
        &mut self,
        parent: &mut Element,
        messages: &str,
        types: &'s [Type],
        scope: &Scope<'s>,
    ) {
        for kind in types {
            let scope = scope.inside(kind.name());
            match kind {
                Type::Message(message) => parent.add(messages, self.message(message, &scope)),
                Type::Enumeration(found) => {
                    parent.add("enum_type", self.enumeration(found, &scope));
                }
            }
        }
    }

    fn add_extends(&mut self, parent: &mut Element, extends: &[Extend], scope: &Scope<'_>) {
        for extend in extends {
            for field in &extend.fields {
                let mut element = self.field(field, scope);
                self.add_type(&mut element, &field.kind, scope);
                element.add("extendee", self.full_name(&extend.name, scope));
                element.add_all("proto3_optional", self.is_proto3_optional(field).then_some(true));
                parent.add("extension", element);
            }
        }
    }

    fn message<'s>(&mut self, message: &'s Message, scope: &Scope<'s>) -> Element {
        let mut element = Element::named(&message.name);
        // Map entries and groups follow the declared types, which keep their message indexes.
        self.add_types(&mut element, "nested_type", &message.types, scope);
        let mut oneofs: Vec<Element> = Vec::new();
        let declared = message.oneofs.iter();
        let declared: Vec<_> =
            declared.filter(|oneof| !oneof.fields.is_empty() || !oneof.groups.is_empty()).collect();
        let mut taken: HashSet<String> = declared.iter().map(|oneof| oneof.name.clone()).collect();
        let fields = declared.iter().flat_map(|oneof| &oneof.fields).chain(&message.fields);
        taken.extend(fields.map(|field| field.name.clone()));
        for field in &message.fields {
            let mut member = self.member(&mut element, field, scope);
            if self.is_proto3_optional(field) {
                // Each such field is alone in a synthetic oneof, which follows the declared oneofs.
                member.add("proto3_optional", true);
                member.add("oneof_index", declared.len() + oneofs.len());
                let mut name = format!("_{}", field.name);
                while taken.contains(&name) {
                    name.insert(0, 'X');
                }
                oneofs.push(Element::named(&name));
            }
            element.add("field", member);
        }
        for group in &message.groups {
            let member = self.group(&mut element, group, scope);
            element.add("field", member);
        }
        for (index, oneof) in declared.iter().enumerate() {
            let fields = oneof.fields.iter().map(|field| self.member(&mut element, field, scope));
            let mut members: Vec<Element> = fields.collect();
            members.extend(oneof.groups.iter().map(|group| self.group(&mut element, group, scope)));
            members.iter_mut().for_each(|member| member.add("oneof_index", index));
            element.add_all("field", members);
            let mut declaration = Element::named(&oneof.name);
            declaration.add_all("options", self.options(&oneof.options, scope));
            element.add("oneof_decl", declaration);
        }
        element.add_all("oneof_decl", oneofs);
        for extensions in &message.extensions {
            for numbers in &extensions.ranges {
                let mut range = range(numbers, 1);
                range.add_all("options", self.options(&extensions.options, scope));
                element.add("extension_range", range);
            }
        }
        self.add_extends(&mut element, &message.extends, scope);
        element.add_reserved(&message.reserved, 1);
        element.add_all("options", self.options(&message.options, scope));
        element
    }

    /// Converts a field of a message. The entry type of a map is added to `message`.
    fn member(&mut self, message: &mut Element, field: &Field, scope: &Scope<'_>) -> Element {
        let mut element = self.field(field, scope);
        let Some((key, value)) = map_types(&field.kind) else {
            self.add_type(&mut element, &field.kind, scope);
            return element;
        };
        let name = legacy::camel_case(&format!("_{}Entry", field.name));
        let mut entry = Element::named(&name);
        for (number, name, kind) in [(1, "key", key), (2, "value", value)] {
            let field = Field { name: name.to_owned(), number, ..Field::default() };
            let mut member = self.field(&field, scope);
            self.add_type(&mut member, kind, scope);
            entry.add("field", member);
        }
        let mut options = Element::default();
        options.add("map_entry", true);
        entry.add("options", options);
        message.add("nested_type", entry);
        element.add("type", "TYPE_MESSAGE");
        element.add("type_name", nested_name(scope, &name));
        element
    }

    /// Converts a group to a field, and adds its type to `message`.
    fn group(&mut self, message: &mut Element, group: &Group, scope: &Scope<'_>) -> Element {
        let Group { label, name, number, fields } = group.clone();
        let field = Field { label, name: name.to_lowercase(), number, ..Field::default() };
        let mut element = self.field(&field, scope);
        element.add("type", "TYPE_GROUP");
        element.add("type_name", nested_name(scope, &name));
        let body = Message { name, fields, ..Message::default() };
        message.add("nested_type", self.message(&body, &scope.inside(&body.name)));
        element
    }

    /// Converts a field, except for its type.
    fn field(&self, field: &Field, scope: &Scope<'_>) -> Element {
        let mut element = Element::named(&field.name);
        element.add("number", field.number);
        let label = match field.label {
            Some(Label::Repeated) => "LABEL_REPEATED",
            Some(Label::Required) => "LABEL_REQUIRED",
            None if map_types(&field.kind).is_some() => "LABEL_REPEATED",
            None | Some(Label::Optional) => "LABEL_OPTIONAL",
        };
        element.add("label", label);
        let default = field.default.as_deref().map(|text| default_value(&field.kind, text));
        element.add_all("default_value", default);
        element.add_all("json_name", field.json_name.as_ref());
        element.add_all("options", self.options(&field.options, scope));
        element
    }

    fn is_proto3_optional(&self, field: &Field) -> bool {
        self.is_proto3 && field.label == Some(Label::Optional)
    }

    fn add_type(&mut self, field: &mut Element, kind: &str, scope: &Scope<'_>) {
        if is_scalar(kind) {
            field.add("type", format!("TYPE_{}", kind.to_ascii_uppercase()));
            return;
        }
        if let Some((_, target)) = self.names.resolve(scope, kind) {
            let is_message = target.kind.message().is_some();
            field.add("type", if is_message { "TYPE_MESSAGE" } else { "TYPE_ENUM" });
        }
        field.add("type_name", self.full_name(kind, scope));
    }

    /// Returns the fully qualified name of a type, or the name as written if it is unknown.
    fn full_name(&mut self, name: &str, scope: &Scope<'_>) -> String {
        let Some((full, target)) = self.names.resolve(scope, name) else { return name.to_owned() };
        self.used_files.insert(target.file);
        format!(".{full}")
    }

    fn enumeration(&self, enumeration: &Enumeration, scope: &Scope<'_>) -> Element {
        let mut element = Element::named(&enumeration.name);
        for constant in &enumeration.constants {
            let mut value = Element::named(&constant.name);
            value.add("number", constant.number);
            value.add_all("options", self.options(&constant.options, scope));
            element.add("value", value);
        }
        element.add_reserved(&enumeration.reserved, 0);
        element.add_all("options", self.options(&enumeration.options, scope));
        element
    }

    fn service(&mut self, service: &Service, scope: &Scope<'_>) -> Element {
        let mut element = Element::named(&service.name);
        for method in &service.methods {
            let mut member = Element::named(&method.name);
            member.add("input_type", self.full_name(&method.request, scope));
            member.add("output_type", self.full_name(&method.response, scope));
            member.add_all("client_streaming", method.streams_requests.then_some(true));
            member.add_all("server_streaming", method.streams_responses.then_some(true));
            member.add_all("options", self.options(&method.options, scope));
            element.add("method", member);
        }
        element.add_all("options", self.options(&service.options, scope));
        element
    }

    /// Converts options. An extension is named by its full name in brackets.
    fn options(&self, options: &[Setting], scope: &Scope<'_>) -> Option<Element> {
        let member = |option: &Setting| {
            let mut value = normal::whole(&option.value);
            if option.is_custom || option.name.starts_with("confluent.") {
                let resolved = self.names.extension(scope, &option.name);
                let name = resolved.as_ref().map_or(&option.name, |(full, _)| full);
                return (format!("[{name}]"), value);
            }
            // No standard option has more than one level, as in `features.enum_type`.
            let mut name = option.name.as_str();
            if let Some((outer, inner)) = name.split_once('.') {
                name = outer;
                value = Value::Map(vec![(inner.to_owned(), value)]);
            }
            (name.to_owned(), value)
        };
        (!options.is_empty()).then(|| Element(options.iter().map(member).collect()))
    }
}

/// Returns the fully qualified name of a type that is declared in `scope`.
fn nested_name(scope: &Scope<'_>, name: &str) -> String {
    let package = Some(scope.package).filter(|package| !package.is_empty());
    let parts = package.into_iter().chain(scope.messages.iter().copied()).chain([name]);
    parts.flat_map(|part| [".", part]).collect()
}

fn range(numbers: &Reserved, end_offset: i32) -> Element {
    let mut element = Element::default();
    if let Reserved::Number(first @ last) | Reserved::Range(first, last) = *numbers {
        element.add("start", first);
        element.add("end", last.saturating_add(end_offset));
    }
    element
}

/// Formats a default value as descriptors do: integers in decimal, and bytes with C escapes.
fn default_value(kind: &str, text: &str) -> String {
    match kind {
        "bytes" => {
            let escape = |character: char| match u8::try_from(character) {
                Ok(byte) if !(b' '..=b'~').contains(&byte) => format!("\\{byte:03o}"),
                _ => character.to_string(),
            };
            text.chars().map(escape).collect()
        }
        "bool" | "double" | "float" | "string" => text.to_owned(),
        _ if is_scalar(kind) => normal::number(text),
        _ => text.to_owned(),
    }
}
