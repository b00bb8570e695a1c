//! Prints a Protobuf file in the format that Confluent Schema Registry stores. Whitespace must
//! match exactly, because schemas are looked up by their text.

use std::fmt::Write as _;

use super::{
    Constant, Enumeration, Extend, Extensions, Field, Group, Label, Message, Method, NUMBER_MAX,
    Oneof, Reserved, Service, Setting, Source, Type, Value,
};

/// Prints a file.
pub(in crate::schema::protobuf) fn text(source: &Source) -> String {
    let mut out = String::new();
    if let Some(syntax) = &source.syntax {
        let _ = writeln!(out, "syntax = \"{syntax}\";");
    }
    if let Some(package) = &source.package {
        let _ = writeln!(out, "package {package};");
    }
    let imports = source.imports.iter().map(|file| format!("import \"{file}\";\n"));
    let public = source.public_imports.iter().map(|file| format!("import public \"{file}\";\n"));
    for group in [
        imports.chain(public).collect::<String>(),
        source.options.iter().map(declared).collect(),
        types(&source.types).concat(),
        source.extends.iter().map(extend).collect(),
        source.services.iter().map(service).collect(),
    ] {
        if !group.is_empty() {
            out.push('\n');
            out.push_str(&group);
        }
    }
    out
}

/// Prints the messages, then the enums.
fn types(types: &[Type]) -> Vec<String> {
    let messages = types.iter().filter_map(Type::message).map(message);
    let enumerations = types.iter().filter_map(|kind| match kind {
        Type::Enumeration(found) => Some(enumeration(found)),
        Type::Message(_) => None,
    });
    messages.chain(enumerations).collect()
}

/// Prints a header and groups of declarations, with a blank line between groups.
fn block(header: &str, groups: &[Vec<String>]) -> String {
    let mut out = format!("{header} {{");
    for group in groups.iter().filter(|group| !group.is_empty()) {
        out.push('\n');
        group.iter().for_each(|declaration| indent(declaration, &mut out));
    }
    out + "}\n"
}

/// Appends `text` with every line indented by two spaces, including blank lines.
fn indent(text: &str, out: &mut String) {
    let text = text.trim_end_matches('\n');
    for line in text.split('\n') {
        let _ = writeln!(out, "  {line}");
    }
}

fn message(message: &Message) -> String {
    let groups = [
        message.reserved.iter().map(|found| reserved(found)).collect(),
        message.options.iter().map(declared).collect(),
        message.fields.iter().map(field).collect(),
        message.oneofs.iter().map(oneof).collect(),
        message.groups.iter().map(group).collect(),
        message.extensions.iter().map(extensions).collect(),
        message.extends.iter().map(extend).collect(),
        types(&message.types),
    ];
    block(&format!("message {}", message.name), &groups)
}

fn oneof(oneof: &Oneof) -> String {
    let groups = [
        oneof.options.iter().map(declared).collect(),
        oneof.fields.iter().map(field).collect(),
        oneof.groups.iter().map(group).collect(),
    ];
    block(&format!("oneof {}", oneof.name), &groups)
}

fn group(group: &Group) -> String {
    let header = format!("{}group {} = {}", label(group.label), group.name, group.number);
    block(&header, &[group.fields.iter().map(field).collect()])
}

fn extend(extend: &Extend) -> String {
    block(&format!("extend {}", extend.name), &[extend.fields.iter().map(field).collect()])
}

fn enumeration(enumeration: &Enumeration) -> String {
    let reserved = enumeration.reserved.iter().map(|found| reserved(found));
    let options = enumeration.options.iter().map(declared);
    let constants = enumeration.constants.iter().map(constant);
    let all = reserved.chain(options).chain(constants).collect();
    block(&format!("enum {}", enumeration.name), &[all])
}

fn constant(constant: &Constant) -> String {
    format!("{} = {}{};\n", constant.name, constant.number, in_brackets(&constant.options))
}

fn service(service: &Service) -> String {
    let options = service.options.iter().map(declared).collect();
    let methods = service.methods.iter().map(method).collect();
    block(&format!("service {}", service.name), &[options, methods])
}

fn method(method: &Method) -> String {
    let stream = |streams: bool| if streams { "stream " } else { "" };
    let header = format!(
        "rpc {} ({}{}) returns ({}{})",
        method.name,
        stream(method.streams_requests),
        method.request,
        stream(method.streams_responses),
        method.response
    );
    if method.options.is_empty() {
        return format!("{header};\n");
    }
    let options = block(&header, &[method.options.iter().map(declared).collect()]);
    format!("{};\n", options.trim_end())
}

fn field(field: &Field) -> String {
    let mut options = field.options.clone();
    options.extend(field.special_options(&field.kind));
    format!(
        "{}{} {} = {}{};\n",
        label(field.label),
        field.kind,
        field.name,
        field.number,
        in_brackets(&options)
    )
}

impl Field {
    /// Returns the field's default value and JSON name as options. `kind` is the field's type.
    pub(super) fn special_options(&self, kind: &str) -> Vec<Setting> {
        let setting =
            |name: &str, value| Setting { name: name.to_owned(), is_custom: false, value };
        let default = self.default.clone().map(|text| match kind {
            "string" => Value::Text(text),
            _ if super::names::is_scalar(kind) && kind != "bool" => Value::Number(text),
            _ => Value::Word(text),
        });
        let json_name = self.json_name.clone().map(Value::Text);
        let special = [("default", default), ("json_name", json_name)];
        special.into_iter().filter_map(|(name, value)| Some(setting(name, value?))).collect()
    }
}

fn label(label: Option<Label>) -> &'static str {
    match label {
        None => "",
        Some(Label::Optional) => "optional ",
        Some(Label::Required) => "required ",
        Some(Label::Repeated) => "repeated ",
    }
}

fn reserved(found: &[Reserved]) -> String {
    format!("reserved {};\n", ranges(found))
}

fn extensions(extensions: &Extensions) -> String {
    format!("extensions {}{};\n", ranges(&extensions.ranges), in_brackets(&extensions.options))
}

fn ranges(found: &[Reserved]) -> String {
    let texts = found.iter().map(|found| match found {
        Reserved::Name(name) => format!("\"{name}\""),
        Reserved::Number(number) => number.to_string(),
        Reserved::Range(first, last) if *last >= NUMBER_MAX => format!("{first} to max"),
        Reserved::Range(first, last) => format!("{first} to {last}"),
    });
    texts.collect::<Vec<_>>().join(", ")
}

fn declared(option: &Setting) -> String {
    format!("option {};\n", setting(option))
}

fn setting(setting: &Setting) -> String {
    let name = if setting.is_custom { format!("({})", setting.name) } else { setting.name.clone() };
    match &setting.value {
        Value::Part(part) => format!("{name}.{}", self::setting(part)),
        Value::List(items) => format!("{name} = {}", list(items, true)),
        other => format!("{name} = {}", value(other)),
    }
}

fn value(option_value: &Value) -> String {
    match option_value {
        Value::Text(text) => format!("\"{}\"", escaped(text)),
        Value::Word(text) | Value::Number(text) => text.clone(),
        Value::List(items) => list(items, false),
        Value::Part(part) => setting(part),
        Value::Map(members) => {
            let mut out = String::from("{\n");
            for (index, (name, option_value)) in members.iter().enumerate() {
                let comma = if index + 1 < members.len() { "," } else { "" };
                indent(&format!("{name}: {}{comma}", value(option_value)), &mut out);
            }
            out + "}"
        }
    }
}

/// Prints a list with one item per line. If `is_short` is set, a single item stays inline.
fn list(items: &[Value], is_short: bool) -> String {
    if let ([item], true) = (items, is_short) {
        return format!("[{}]", value(item));
    }
    let mut out = String::from("[\n");
    for (index, item) in items.iter().enumerate() {
        let comma = if index + 1 < items.len() { "," } else { "" };
        indent(&format!("{}{comma}", value(item)), &mut out);
    }
    out + "]"
}

/// Prints the options that follow a field, enum constant or range.
fn in_brackets(options: &[Setting]) -> String {
    let options: Vec<Value> =
        options.iter().map(|option| Value::Part(Box::new(option.clone()))).collect();
    if options.is_empty() { String::new() } else { format!(" {}", list(&options, true)) }
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        let letter = match character {
            '\u{7}' => 'a',
            '\u{8}' => 'b',
            '\u{c}' => 'f',
            '\n' => 'n',
            '\r' => 'r',
            '\t' => 't',
            '\u{b}' => 'v',
            '\\' | '\'' | '"' => character,
            other => {
                out.push(other);
                continue;
            }
        };
        out.extend(['\\', letter]);
    }
    out
}
