//! Prints a Protobuf file in the format that Ottla 0.1.0 stored, which differs from Confluent's.
//!
//! Schemas registered by 0.1.0 are looked up by this text, so that they keep their stored text and
//! IDs.

mod options;

use std::collections::HashMap;
use std::fmt::Write as _;

use protox::prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use protox::prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    ServiceDescriptorProto, UninterpretedOption,
};
use protox::prost_reflect::{DynamicMessage, FileDescriptor};

use options::{NamedOption, declarations, in_brackets, quoted, resolved_options, written_option};

/// Numbers of the descriptor fields that hold messages and enums, as used in source location paths.
#[derive(Clone, Copy)]
struct TypeTags {
    message: i32,
    enumeration: i32,
}

const IN_FILE: TypeTags = TypeTags { message: 4, enumeration: 5 };
const IN_MESSAGE: TypeTags = TypeTags { message: 3, enumeration: 4 };

/// Exclusive upper bound on field numbers.
const FIELD_NUMBER_END: i32 = 536_870_912;

/// Prints the file with names, options and the order of types as they were written.
pub(super) fn written(file: &FileDescriptorProto) -> String {
    let locations = file.source_code_info.iter().flat_map(|info| &info.location);
    let begin = |span: &[i32]| Some((*span.first()?, *span.get(1)?));
    let positions =
        locations.filter_map(|location| Some((&*location.path, begin(&location.span)?))).collect();
    Printer { file, resolved: None, sorted: false, positions }.file()
}

/// Prints the file with fully qualified type names. If `sorted` is set, imports and options are
/// sorted by name.
pub(super) fn resolved(file: &FileDescriptor, sorted: bool) -> String {
    let proto = file.file_descriptor_proto();
    Printer { file: proto, resolved: Some(file), sorted, positions: HashMap::new() }.file()
}

struct Printer<'a> {
    file: &'a FileDescriptorProto,
    /// The file with resolved options, or `None` to print options as they were written.
    resolved: Option<&'a FileDescriptor>,
    sorted: bool,
    /// The line and column of each type, by source location path.
    positions: HashMap<&'a [i32], (i32, i32)>,
}

impl Printer<'_> {
    fn file(&self) -> String {
        let file = self.file;
        let mut out = format!("syntax = \"{}\";\n", file.syntax.as_deref().unwrap_or("proto2"));
        let package = file.package.as_deref().unwrap_or_default();
        if !package.is_empty() {
            let _ = writeln!(out, "package {package};");
        }
        self.imports(&mut out);
        let written = file.options.as_ref().map(|options| &*options.uninterpreted_option);
        let options = self.options(written, |file| Some(file.options()));
        let mut blocks = vec![declarations(&options)];
        blocks.extend(self.types(&file.message_type, &file.enum_type, package, &[], IN_FILE));
        blocks.extend(self.extensions(&file.extension, package));
        blocks.extend(file.service.iter().map(|service| self.service(service, package)));
        for block in blocks.iter().filter(|block| !block.is_empty()) {
            out.push('\n');
            out.push_str(block);
        }
        out
    }

    fn imports(&self, out: &mut String) {
        let is_public = |index: usize| {
            self.file.public_dependency.iter().any(|public| usize::try_from(*public) == Ok(index))
        };
        let mut imports: Vec<_> = self
            .file
            .dependency
            .iter()
            .enumerate()
            .map(|(index, name)| (is_public(index), name))
            .collect();
        if self.sorted {
            imports.sort();
        } else {
            imports.sort_by_key(|(public, _)| *public);
        }
        if !imports.is_empty() {
            out.push('\n');
        }
        for (public, name) in imports {
            let _ = writeln!(out, "import {}\"{name}\";", if public { "public " } else { "" });
        }
    }

    /// Prints messages and enums in source order. Without source locations, messages come first.
    fn types(
        &self,
        messages: &[DescriptorProto],
        enums: &[EnumDescriptorProto],
        scope: &str,
        path: &[i32],
        tags: TypeTags,
    ) -> Vec<String> {
        let path = |tag: i32, index: usize| {
            [path, &[tag, i32::try_from(index).unwrap_or(i32::MAX)]].concat()
        };
        let position = |path: &[i32]| self.positions.get(path).copied().unwrap_or_default();
        let mut types = Vec::new();
        for (index, message) in
            messages.iter().enumerate().filter(|(_, message)| !is_map_entry(message))
        {
            let path = path(tags.message, index);
            types.push((position(&path), self.message(message, scope, &path)));
        }
        for (index, enumeration) in enums.iter().enumerate() {
            types.push((
                position(&path(tags.enumeration, index)),
                self.enumeration(enumeration, scope),
            ));
        }
        types.sort_by_key(|(position, _)| *position);
        types.into_iter().map(|(_, text)| text).collect()
    }

    fn message(&self, message: &DescriptorProto, scope: &str, path: &[i32]) -> String {
        block(&format!("message {}", message.name()), &self.body(message, scope, path))
    }

    /// Returns the body of a message as groups of lines, to be separated by blank lines.
    fn body(&self, message: &DescriptorProto, scope: &str, path: &[i32]) -> Vec<String> {
        let name = join(scope, message.name());
        let written = message.options.as_ref().map(|options| &*options.uninterpreted_option);
        let options = self.options(written, |file| {
            Some(file.parent_pool().get_message_by_name(&name)?.options())
        });
        let ranges = message.reserved_range.iter().map(|range| (range.start(), range.end() - 1));
        let mut groups = vec![
            reserved(ranges, FIELD_NUMBER_END - 1, &message.reserved_name),
            declarations(&options),
        ];
        let in_oneof =
            |field: &FieldDescriptorProto| field.oneof_index.filter(|_| !field.proto3_optional());
        let fields = |oneof: Option<i32>| -> String {
            let fields = message.field.iter().filter(|field| in_oneof(field) == oneof);
            fields.map(|field| self.field(field, message, &name, path, oneof.is_some())).collect()
        };
        groups.push(fields(None));
        let oneofs = message
            .oneof_decl
            .iter()
            .zip(0..)
            .map(|(oneof, index)| (oneof, fields(Some(index))))
            .filter(|(_, fields)| !fields.is_empty());
        groups.push(
            oneofs
                .map(|(oneof, fields)| block(&format!("oneof {}", oneof.name()), &[fields]))
                .collect(),
        );
        let extensions =
            message.extension_range.iter().map(|range| (range.start(), range.end() - 1));
        groups.push(ranges_of("extensions", extensions, FIELD_NUMBER_END - 1));
        groups.extend(self.extensions(&message.extension, &name));
        let groups_of_fields: Vec<&str> = message
            .field
            .iter()
            .filter(|field| field.r#type() == Type::Group)
            .map(last_name)
            .collect();
        let is_type = |nested: &&DescriptorProto| !groups_of_fields.contains(&nested.name());
        if groups_of_fields.is_empty() {
            groups.extend(self.types(
                &message.nested_type,
                &message.enum_type,
                &name,
                path,
                IN_MESSAGE,
            ));
        } else {
            let nested: Vec<_> = message.nested_type.iter().filter(is_type).cloned().collect();
            groups.extend(self.types(&nested, &message.enum_type, &name, path, IN_MESSAGE));
        }
        groups
    }

    fn field(
        &self,
        field: &FieldDescriptorProto,
        message: &DescriptorProto,
        scope: &str,
        path: &[i32],
        in_oneof: bool,
    ) -> String {
        let written = field.options.as_ref().map(|options| &*options.uninterpreted_option);
        let number = u32::try_from(field.number()).unwrap_or_default();
        let options = self.options(written, |file| {
            Some(file.parent_pool().get_message_by_name(scope)?.get_field(number)?.options())
        });
        let nested = message
            .nested_type
            .iter()
            .find(|nested| field.type_name.is_some() && nested.name() == last_name(field));
        if let Some(entry) = nested.filter(|nested| is_map_entry(nested)) {
            let types: Vec<String> = entry.field.iter().map(type_name).collect();
            return line(&format!("map<{}>", types.join(", ")), field, options);
        }
        let label = match field.label() {
            _ if in_oneof => "",
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() || self.is_proto2() => "optional ",
            Label::Optional => "",
        };
        match nested.filter(|_| field.r#type() == Type::Group) {
            Some(group) => {
                let header = format!("{label}group {} = {}", group.name(), field.number());
                block(&header, &self.body(group, scope, path))
            }
            None => line(&format!("{label}{}", type_name(field)), field, options),
        }
    }

    fn is_proto2(&self) -> bool {
        self.file.syntax.as_deref().is_none_or(|syntax| syntax == "proto2")
    }

    fn enumeration(&self, enumeration: &EnumDescriptorProto, scope: &str) -> String {
        let name = join(scope, enumeration.name());
        let resolved = |file: &FileDescriptor| file.parent_pool().get_enum_by_name(&name);
        let written = enumeration.options.as_ref().map(|options| &*options.uninterpreted_option);
        let options = self.options(written, |file| Some(resolved(file)?.options()));
        let ranges = enumeration.reserved_range.iter().map(|range| (range.start(), range.end()));
        let mut text =
            reserved(ranges, i32::MAX, &enumeration.reserved_name) + &declarations(&options);
        for value in &enumeration.value {
            let written = value.options.as_ref().map(|options| &*options.uninterpreted_option);
            let options = self.options(written, |file| {
                Some(resolved(file)?.get_value_by_name(value.name())?.options())
            });
            let _ =
                writeln!(text, "{} = {}{};", value.name(), value.number(), in_brackets(&options));
        }
        block(&format!("enum {}", enumeration.name()), &[text])
    }

    /// Prints extensions, with one block for each run of adjacent extensions of the same message.
    fn extensions(&self, extensions: &[FieldDescriptorProto], scope: &str) -> Vec<String> {
        let same = |a: &FieldDescriptorProto, b: &FieldDescriptorProto| a.extendee == b.extendee;
        let extend = |fields: &[FieldDescriptorProto]| {
            let lines = fields.iter().map(|field| {
                let name = join(scope, field.name());
                let written = field.options.as_ref().map(|options| &*options.uninterpreted_option);
                let options = self.options(written, |file| {
                    Some(file.parent_pool().get_extension_by_name(&name)?.options())
                });
                let label = match field.label() {
                    Label::Repeated => "repeated ",
                    _ if field.proto3_optional() || self.is_proto2() => "optional ",
                    _ => "",
                };
                line(&format!("{label}{}", type_name(field)), field, options)
            });
            block(&format!("extend {}", fields[0].extendee()), &[lines.collect()])
        };
        extensions.chunk_by(same).map(extend).collect()
    }

    fn service(&self, service: &ServiceDescriptorProto, scope: &str) -> String {
        let name = join(scope, service.name());
        let resolved = |file: &FileDescriptor| file.parent_pool().get_service_by_name(&name);
        let written = service.options.as_ref().map(|options| &*options.uninterpreted_option);
        let options = self.options(written, |file| Some(resolved(file)?.options()));
        let mut methods = String::new();
        for method in &service.method {
            let written = method.options.as_ref().map(|options| &*options.uninterpreted_option);
            let options = self.options(written, |file| {
                Some(
                    resolved(file)?
                        .methods()
                        .find(|found| found.name() == method.name())?
                        .options(),
                )
            });
            let stream = |streaming: bool| if streaming { "stream " } else { "" };
            let header = format!(
                "rpc {} ({}{}) returns ({}{})",
                method.name(),
                stream(method.client_streaming()),
                method.input_type(),
                stream(method.server_streaming()),
                method.output_type()
            );
            if options.is_empty() {
                let _ = writeln!(methods, "{header};");
            } else {
                methods.push_str(&block(&header, &[declarations(&options)]));
            }
        }
        block(&format!("service {}", service.name()), &[declarations(&options), methods])
    }

    /// Returns an element's options, either as written or as `find` returns them from the resolved
    /// file.
    fn options(
        &self,
        written: Option<&[UninterpretedOption]>,
        find: impl FnOnce(&FileDescriptor) -> Option<DynamicMessage>,
    ) -> Vec<NamedOption> {
        let Some(file) = self.resolved else {
            return written.unwrap_or_default().iter().map(written_option).collect();
        };
        let mut options = find(file).map(|options| resolved_options(&options)).unwrap_or_default();
        if self.sorted {
            options.sort();
        }
        options
    }
}

fn line(head: &str, field: &FieldDescriptorProto, options: Vec<NamedOption>) -> String {
    let mut all = Vec::new();
    if let Some(default) = &field.default_value {
        let is_text =
            matches!(field.r#type(), Type::String | Type::Bytes) && field.type_name.is_none();
        let value = if is_text { quoted(default.as_bytes()) } else { default.clone() };
        all.push(("default".to_owned(), value));
    }
    if let Some(json_name) =
        field.json_name.as_ref().filter(|name| **name != camel_case(field.name()))
    {
        all.push(("json_name".to_owned(), quoted(json_name.as_bytes())));
    }
    all.extend(options);
    format!("{head} {} = {}{};\n", field.name(), field.number(), in_brackets(&all))
}

/// Returns the default JSON name of a field.
pub(super) fn camel_case(name: &str) -> String {
    let mut upper = false;
    let mut out = String::new();
    for character in name.chars() {
        if character == '_' {
            upper = true;
        } else {
            out.push(if upper { character.to_ascii_uppercase() } else { character });
            upper = false;
        }
    }
    out
}

fn type_name(field: &FieldDescriptorProto) -> String {
    match &field.type_name {
        Some(name) => name.clone(),
        None => field.r#type().as_str_name().trim_start_matches("TYPE_").to_ascii_lowercase(),
    }
}

fn last_name(field: &FieldDescriptorProto) -> &str {
    field.type_name().rsplit('.').next().unwrap_or_default()
}

fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| options.map_entry())
}

fn join(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.to_owned() } else { format!("{scope}.{name}") }
}

fn reserved(ranges: impl Iterator<Item = (i32, i32)>, max: i32, names: &[String]) -> String {
    let names: Vec<String> = names.iter().map(|name| quoted(name.as_bytes())).collect();
    let names =
        if names.is_empty() { String::new() } else { format!("reserved {};\n", names.join(", ")) };
    ranges_of("reserved", ranges, max) + &names
}

fn ranges_of(keyword: &str, ranges: impl Iterator<Item = (i32, i32)>, max: i32) -> String {
    let ranges: Vec<String> = ranges
        .map(|(first, last)| match last {
            last if last == first => first.to_string(),
            last if last >= max => format!("{first} to max"),
            last => format!("{first} to {last}"),
        })
        .collect();
    if ranges.is_empty() { String::new() } else { format!("{keyword} {};\n", ranges.join(", ")) }
}

/// Prints a header followed by groups of lines in braces, with a blank line between groups.
fn block(header: &str, groups: &[String]) -> String {
    let groups: Vec<String> =
        groups.iter().filter(|group| !group.is_empty()).map(|group| indented(group)).collect();
    if groups.is_empty() {
        format!("{header} {{}}\n")
    } else {
        format!("{header} {{\n{}}}\n", groups.join("\n"))
    }
}

fn indented(text: &str) -> String {
    text.lines()
        .map(|line| if line.is_empty() { "\n".to_owned() } else { format!("  {line}\n") })
        .collect()
}
