//! Builds a syntax tree from a file descriptor, which some clients send instead of `.proto` text.

use std::sync::OnceLock;

use protox::prost_reflect::{
    DynamicMessage, Kind, MapKey, MessageDescriptor, ReflectMessage as _, Value as Data,
};

use super::{
    Constant, Enumeration, Extend, Extensions, Field, Label, Message, Method, Oneof, Reserved,
    Service, Setting, Source, Type, Value, merge_extends,
};
use crate::schema::protobuf::compile;

/// The options kept for each kind of element, in print order. Other options are dropped.
const FILE_OPTIONS: [&str; 20] = [
    "java_package",
    "java_outer_classname",
    "java_multiple_files",
    "java_generate_equals_and_hash",
    "java_string_check_utf8",
    "optimize_for",
    "go_package",
    "cc_generic_services",
    "java_generic_services",
    "py_generic_services",
    "deprecated",
    "cc_enable_arenas",
    "objc_class_prefix",
    "csharp_namespace",
    "swift_prefix",
    "php_class_prefix",
    "php_namespace",
    "php_metadata_namespace",
    "ruby_package",
    "features",
];
const MESSAGE_OPTIONS: [&str; 4] =
    ["no_standard_descriptor_accessor", "deprecated", "map_entry", "features"];
const FIELD_OPTIONS: [&str; 10] = [
    "ctype",
    "packed",
    "jstype",
    "deprecated",
    "debug_redact",
    "retention",
    "targets",
    "edition_defaults",
    "features",
    "feature_support",
];
const ENUM_OPTIONS: [&str; 3] = ["allow_alias", "deprecated", "features"];
const ENUM_VALUE_OPTIONS: [&str; 4] = ["deprecated", "debug_redact", "features", "feature_support"];
const RANGE_OPTIONS: [&str; 3] = ["declaration", "features", "verification"];
const METHOD_OPTIONS: [&str; 3] = ["deprecated", "idempotency_level", "features"];
const SERVICE_OPTIONS: [&str; 2] = ["deprecated", "features"];

/// Returns the type of a file descriptor, in a pool that also has Confluent's options.
pub(super) fn file_type() -> &'static MessageDescriptor {
    static TYPE: OnceLock<MessageDescriptor> = OnceLock::new();
    TYPE.get_or_init(|| {
        let file = compile("import \"confluent/meta.proto\";", &[]).expect("the file is bundled");
        let found = file.parent_pool().get_message_by_name("google.protobuf.FileDescriptorProto");
        found.expect("the file imports descriptor.proto")
    })
}

/// Converts an encoded file descriptor. Returns `None` if the bytes are not a descriptor.
pub(in crate::schema::protobuf) fn source(bytes: &[u8]) -> Option<Source> {
    let file = Part(DynamicMessage::decode(file_type().clone(), bytes).ok()?);
    let public = file.numbers("public_dependency");
    let weak = file.numbers("weak_dependency");
    let mut imports = Vec::new();
    let mut public_imports = Vec::new();
    for (index, name) in (0..).zip(file.texts("dependency")) {
        if public.contains(&index) {
            public_imports.push(name);
        } else if !weak.contains(&index) {
            imports.push(name);
        }
    }
    let syntax = file.text("syntax");
    let is_proto3 = syntax == "proto3";
    Some(Source {
        package: Some(file.text("package")).filter(|package| !package.is_empty()),
        imports,
        public_imports,
        options: file.options(&FILE_OPTIONS),
        types: file.types("message_type", is_proto3),
        extends: file.extends(is_proto3),
        services: file.parts("service").iter().map(service).collect(),
        // Confluent Schema Registry treats a file with an edition as one without a syntax line.
        syntax: Some(syntax).filter(|syntax| is_proto3 || syntax == "proto2"),
    })
}

/// A message within a descriptor, accessed by field name.
struct Part(DynamicMessage);

impl Part {
    fn value(&self, name: &str) -> Option<Data> {
        let is_present = self.0.has_field_by_name(name);
        is_present.then(|| self.0.get_field_by_name(name).map(|value| value.into_owned()))?
    }

    fn text(&self, name: &str) -> String {
        let value = self.value(name);
        value.as_ref().and_then(Data::as_str).unwrap_or_default().to_owned()
    }

    fn flag(&self, name: &str) -> bool {
        self.value(name).as_ref().and_then(Data::as_bool).unwrap_or_default()
    }

    fn number(&self, name: &str) -> i32 {
        let value = self.value(name);
        value.and_then(|value| value.as_i32().or(value.as_enum_number())).unwrap_or_default()
    }

    fn list(&self, name: &str) -> Vec<Data> {
        match self.value(name) {
            Some(Data::List(items)) => items,
            _ => Vec::new(),
        }
    }

    fn texts(&self, name: &str) -> Vec<String> {
        self.list(name).iter().filter_map(|item| item.as_str().map(str::to_owned)).collect()
    }

    fn numbers(&self, name: &str) -> Vec<i32> {
        self.list(name).iter().filter_map(Data::as_i32).collect()
    }

    fn parts(&self, name: &str) -> Vec<Part> {
        let items = self.list(name).into_iter();
        items
            .filter_map(|item| match item {
                Data::Message(message) => Some(Part(message)),
                _ => None,
            })
            .collect()
    }

    /// Returns the options listed in `names`, followed by Confluent's options.
    fn options(&self, names: &[&str]) -> Vec<Setting> {
        let Some(Data::Message(options)) = self.value("options") else { return Vec::new() };
        let mut found = Vec::new();
        let mut add = |name: &str, is_custom: bool, value: Value| {
            found.push(Setting { name: name.to_owned(), is_custom, value });
        };
        for name in names.iter().filter(|name| options.has_field_by_name(name)) {
            let Some(field) = options.descriptor().get_field_by_name(name) else { continue };
            match options.get_field(&field).as_ref() {
                Data::List(items) => {
                    items.iter().for_each(|item| add(name, false, value(&field.kind(), item)));
                }
                one => add(name, false, value(&field.kind(), one)),
            }
        }
        for (extension, data) in options.extensions() {
            if let Data::Message(meta) = data {
                match meta_value(&Part(meta.clone())) {
                    Value::Map(members) if members.is_empty() => {}
                    value => add(extension.full_name(), true, value),
                }
            }
        }
        found
    }

    fn types(&self, messages: &str, is_proto3: bool) -> Vec<Type> {
        let messages = self.parts(messages);
        let messages = messages.iter().map(|part| Type::Message(message(part, is_proto3)));
        let enumerations = self.parts("enum_type");
        let enumerations = enumerations.iter().map(|part| Type::Enumeration(enumeration(part)));
        messages.chain(enumerations).collect()
    }

    /// Returns the extensions, grouped by the message that they extend.
    fn extends(&self, is_proto3: bool) -> Vec<Extend> {
        let extend = |part: Part| Extend {
            name: part.text("extendee"),
            fields: vec![field(&part, is_proto3, false)],
        };
        merge_extends(self.parts("extension").into_iter().map(extend))
    }

    /// Converts a range from `start` to `end`. `end` is exclusive, except in enums.
    fn range(&self, is_end_inside: bool) -> Reserved {
        let first = self.number("start");
        let end = self.number("end");
        let last = if is_end_inside { end } else { end.saturating_sub(1) };
        if first == last { Reserved::Number(first) } else { Reserved::Range(first, last) }
    }

    fn reserved(&self, is_end_inside: bool) -> Vec<Vec<Reserved>> {
        let ranges = self.parts("reserved_range");
        let ranges = ranges.iter().map(|range| vec![range.range(is_end_inside)]);
        let names = self.texts("reserved_name").into_iter().map(|name| vec![Reserved::Name(name)]);
        ranges.chain(names).collect()
    }
}

fn message(part: &Part, is_proto3: bool) -> Message {
    let mut oneofs: Vec<Oneof> = part.parts("oneof_decl").iter().map(oneof).collect();
    let mut fields = Vec::new();
    for member in part.parts("field") {
        let index = usize::try_from(member.number("oneof_index")).unwrap_or_default();
        let is_inside = member.value("oneof_index").is_some() && !member.flag("proto3_optional");
        match oneofs.get_mut(index).filter(|_| is_inside) {
            Some(oneof) => oneof.fields.push(field(&member, is_proto3, true)),
            None => fields.push(field(&member, is_proto3, false)),
        }
    }
    oneofs.retain(|oneof| !oneof.fields.is_empty());
    let extensions = part.parts("extension_range");
    let extensions = extensions.iter().map(|range| Extensions {
        ranges: vec![range.range(false)],
        options: range.options(&RANGE_OPTIONS),
    });
    Message {
        name: part.text("name"),
        options: part.options(&MESSAGE_OPTIONS),
        reserved: part.reserved(false),
        fields,
        oneofs,
        groups: Vec::new(),
        extensions: extensions.collect(),
        extends: part.extends(is_proto3),
        types: part.types("nested_type", is_proto3),
    }
}

fn oneof(part: &Part) -> Oneof {
    Oneof { name: part.text("name"), options: part.options(&["features"]), ..Oneof::default() }
}

fn field(part: &Part, is_proto3: bool, is_in_oneof: bool) -> Field {
    let label = match part.number("label") {
        _ if is_in_oneof => None,
        _ if part.flag("proto3_optional") => Some(Label::Optional),
        3 => Some(Label::Repeated),
        _ if is_proto3 => None,
        2 => Some(Label::Required),
        _ => Some(Label::Optional),
    };
    let optional_text = |name: &str| part.value(name).map(|_| part.text(name));
    Field {
        label,
        kind: optional_text("type_name").unwrap_or_else(|| scalar(part.number("type")).to_owned()),
        name: part.text("name"),
        number: part.number("number"),
        default: optional_text("default_value").filter(|_| !is_proto3),
        json_name: optional_text("json_name"),
        options: part.options(&FIELD_OPTIONS),
        place: None,
    }
}

/// Returns the name of a scalar type, given its number in a descriptor.
fn scalar(number: i32) -> &'static str {
    const NAMES: [&str; 19] = [
        "", "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string",
        "group", "message", "bytes", "uint32", "enum", "sfixed32", "sfixed64", "sint32", "sint64",
    ];
    usize::try_from(number).ok().and_then(|number| NAMES.get(number).copied()).unwrap_or_default()
}

fn enumeration(part: &Part) -> Enumeration {
    let constants = part.parts("value");
    let constants = constants.iter().map(|value| Constant {
        name: value.text("name"),
        number: value.number("number"),
        options: value.options(&ENUM_VALUE_OPTIONS),
    });
    Enumeration {
        name: part.text("name"),
        options: part.options(&ENUM_OPTIONS),
        reserved: part.reserved(true),
        constants: constants.collect(),
    }
}

fn service(part: &Part) -> Service {
    let methods = part.parts("method");
    let methods = methods.iter().map(|method| Method {
        name: method.text("name"),
        request: method.text("input_type"),
        response: method.text("output_type"),
        streams_requests: method.flag("client_streaming"),
        streams_responses: method.flag("server_streaming"),
        options: method.options(&METHOD_OPTIONS),
    });
    Service {
        name: part.text("name"),
        options: part.options(&SERVICE_OPTIONS),
        methods: methods.collect(),
    }
}

fn value(kind: &Kind, data: &Data) -> Value {
    match data {
        Data::String(text) => Value::Text(text.clone()),
        Data::Bool(flag) => Value::Word(flag.to_string()),
        Data::EnumNumber(number) => {
            let name = kind.as_enum().and_then(|kind| kind.get_value(*number));
            Value::Word(name.map_or_else(|| number.to_string(), |name| name.name().to_owned()))
        }
        Data::Message(message) => {
            let members = message
                .fields()
                .map(|(field, data)| (field.name().to_owned(), value(&field.kind(), data)));
            Value::Map(members.collect())
        }
        Data::List(items) => Value::List(items.iter().map(|item| value(kind, item)).collect()),
        number => Value::Number(number.to_string()),
    }
}

/// Converts Confluent's meta option, which holds documentation, parameters, tags and rules.
fn meta_value(meta: &Part) -> Value {
    let text = |text: &str| Value::Text(text.to_owned());
    let mut members = Vec::new();
    let mut add = |name: &str, value: Option<Value>| {
        members.extend(value.map(|value| (name.to_owned(), value)));
    };
    add("doc", Some(meta.text("doc")).filter(|doc| !doc.is_empty()).map(Value::Text));
    if let Some(Data::Map(parameters)) = meta.value("params") {
        let mut parameters: Vec<(String, String)> = parameters
            .iter()
            .filter_map(|(name, value)| match name {
                MapKey::String(name) => Some((name.clone(), value.as_str()?.to_owned())),
                _ => None,
            })
            .collect();
        parameters.sort();
        let items = parameters.iter().map(|(name, value)| {
            let mut pair = vec![("key".to_owned(), text(name)), ("value".to_owned(), text(value))];
            // These parameters have always been printed with the value before the key.
            if ["precision", "scale"].contains(&name.as_str()) {
                pair.reverse();
            }
            Value::Map(pair)
        });
        add("params", Some(Value::List(items.collect())));
    }
    let tags: Vec<Value> = meta.texts("tags").into_iter().map(Value::Text).collect();
    add("tags", Some(Value::List(tags)).filter(|tags| *tags != Value::List(Vec::new())));
    let rules = meta.parts("rules");
    let rules = rules.iter().map(|rule| {
        let optional_text = ["name", "doc", "expr", "sql"].into_iter().filter_map(|name| {
            let text = rule.text(name);
            (!text.is_empty()).then(|| (name.to_owned(), Value::Text(text)))
        });
        Value::Map(optional_text.collect())
    });
    let rules: Vec<Value> = rules.filter(|rule| *rule != Value::Map(Vec::new())).collect();
    add("rules", Some(Value::List(rules)).filter(|rules| *rules != Value::List(Vec::new())));
    Value::Map(members)
}
