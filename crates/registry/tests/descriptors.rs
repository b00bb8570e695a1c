//! Converts generated Protobuf schemas from text to a descriptor and back, and registers damaged
//! descriptors.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_registry::compatibility::protobuf::differences;
use ottla_registry::decoding::decode_message;
use ottla_registry::model::Model;
use ottla_registry::schema::protobuf::ProtobufSchema;
use ottla_registry::schema::{Dependency, ParsedSchema, SchemaType};
use ottla_sim_support::{SimRng, seeds};
use protox::prost_reflect::DescriptorPool;
use protox::prost_reflect::prost::Message as _;
use protox::prost_reflect::prost_types::FileDescriptorProto;

const OTHER: &str = r#"syntax = "proto3"; package other; message Cash { int32 cents = 1; }"#;

/// Options that are neither defined nor kept in a descriptor. They stop a compiler.
const UNDEFINED: &str = "(validate.rules).string = { min_len: 1 }";

fn dependencies() -> [Dependency; 1] {
    [Dependency { name: "other.proto".to_owned(), schema: OTHER.to_owned() }]
}

fn parse(text: &str) -> ProtobufSchema {
    ProtobufSchema::parse(text, &dependencies()).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn decode(schema: &ProtobufSchema) -> Vec<u8> {
    STANDARD.decode(schema.descriptor_text()).expect("the descriptor is Base64")
}

/// Generates files in which any element can have any option that a descriptor keeps.
struct Generator {
    random: SimRng,
    is_proto3: bool,
    has_undefined_options: bool,
    names: i32,
}

impl Generator {
    fn new(seed: u64, has_undefined_options: bool) -> Self {
        let random = SimRng::new(seed);
        Self { is_proto3: random.below(2) == 0, random, has_undefined_options, names: 0 }
    }

    fn number(&mut self) -> i32 {
        self.names += 1;
        self.names
    }

    /// Returns a random subset of the `standard` options, and a meta option in some notation.
    fn options(&mut self, element: &str, standard: &[&str]) -> Vec<String> {
        let chosen = standard.iter().filter(|_| self.random.below(3) == 0);
        let mut options: Vec<String> = chosen.map(|option| (*option).to_owned()).collect();
        let name = format!("(confluent.{element}_meta)");
        let tag = format!("\"T{}\"", self.number());
        match self.random.below(6) {
            _ if element.is_empty() => {}
            0 => options.push(format!("{name}.tags = {tag}")),
            1 => options.extend([format!("{name}.tags = {tag}"), format!("{name}.tags = 'PII'")]),
            2 => options.push(format!(r#"{name} = {{ doc: "a \"ü\"\n", tags: [{tag}, "B"] }}"#)),
            3 => options.push(format!(
                r#"{name} = {{ params: [{{ key: "a", value: "" }}, {{ value: "2", key: "scale" }}],
                   rules: {{ name: {tag}, doc: "d", expr: "this > 0", sql: "x" }} }}"#
            )),
            _ => {}
        }
        if self.has_undefined_options {
            options.push(UNDEFINED.to_owned());
        }
        options
    }

    fn declared(&mut self, element: &str, standard: &[&str]) -> String {
        self.options(element, standard).iter().map(|option| format!("option {option};\n")).collect()
    }

    fn in_brackets(&mut self, element: &str, standard: &[&str]) -> String {
        let options = self.options(element, standard);
        if options.is_empty() { String::new() } else { format!("[{}]", options.join(", ")) }
    }

    fn file(&mut self) -> String {
        let syntax = if self.is_proto3 { "proto3" } else { "proto2" };
        let package = self.random.pick(&["", "package com.acme;"]);
        let standard = ["java_package = 'a.b'", "optimize_for = CODE_SIZE", "deprecated = false"];
        format!(
            r#"syntax = "{syntax}"; {package} import "confluent/meta.proto";
            import "google/protobuf/timestamp.proto"; import public "other.proto";
            {} {} {} message Root {{}}
            service S {{ {} rpc Call (Root) returns (stream other.Cash) {{ {} }} }}"#,
            self.declared("file", &standard),
            self.message(0),
            self.enumeration("Color"),
            self.declared("", &["deprecated = true"]),
            self.declared("", &["idempotency_level = IDEMPOTENT"]),
        )
    }

    fn message(&mut self, depth: u64) -> String {
        let mut body = self.declared("message", &["deprecated = true"]);
        for _ in 0..self.random.below(6) {
            let number = self.number();
            body += &match self.random.below(9) {
                0 if depth < 3 => self.message(depth + 1),
                1 => self.enumeration(&format!("E{number}")),
                2 => format!("oneof o{number} {{ {} {} }}", self.field(""), self.field("")),
                3 => format!("reserved {number}; reserved \"r{number}\";"),
                4 => self.field("map"),
                5 => self.field("repeated"),
                6 if !self.is_proto3 => {
                    let first = 10_000 + number * 2;
                    format!("{} extensions {first} to {};", self.field("required"), first + 1)
                }
                6 | 7 if self.is_proto3 => self.field(""),
                _ => self.field("optional"),
            };
        }
        format!("message M{} {{ {body} }}\n", self.number())
    }

    fn field(&mut self, label: &str) -> String {
        let kinds =
            ["string", "sint64", "Color", "Root", "other.Cash", "google.protobuf.Timestamp"];
        let kind = self.random.pick(&kinds);
        let number = self.number();
        let json_name = format!("json_name = 'j{number}'");
        let mut standard = vec![
            "deprecated = true",
            "debug_redact = true",
            "retention = RETENTION_SOURCE",
            "edition_defaults = { value: 'x', edition: 900 }",
            &json_name,
        ];
        match (label, kind) {
            ("repeated", "sint64") => standard.extend(["packed = false", "jstype = JS_STRING"]),
            ("optional", "string") if !self.is_proto3 => standard.push("default = 'a\\tb'"),
            ("optional", "sint64") if !self.is_proto3 => standard.push("default = -0x10"),
            _ => {}
        }
        let head =
            if label == "map" { format!("map<int32, {kind}>") } else { format!("{label} {kind}") };
        format!("{head} f_{number} = {number} {};\n", self.in_brackets("field", &standard))
    }

    fn enumeration(&mut self, name: &str) -> String {
        format!(
            "enum {name} {{ {} reserved 5 to 7; {name}_A = 0 {}; {name}_B = -1 {}; }}\n",
            self.declared("enum", &["deprecated = true"]),
            self.in_brackets("enum_value", &["debug_redact = true"]),
            self.in_brackets("enum_value", &["deprecated = true"]),
        )
    }
}

#[test]
fn descriptor_keeps_every_declaration_and_option() {
    for seed in seeds(100) {
        let text = Generator::new(seed, false).file();
        let schema = parse(&text);
        let descriptor = schema.descriptor_text();
        let converted = parse(&descriptor);
        assert_eq!(converted.normalized_text(), schema.normalized_text(), "seed {seed}");

        // A schema that was registered as a descriptor is found by the descriptor that is served.
        let stored = converted.canonical_text();
        assert_eq!(
            parse(&parse(&stored).descriptor_text()).canonical_text(),
            stored,
            "seed {seed}"
        );

        let with_undefined = parse(&Generator::new(seed, true).file());
        assert_eq!(
            parse(&with_undefined.descriptor_text()).canonical_text(),
            stored,
            "seed {seed}"
        );

        // A client can load the descriptor next to the files that it imports.
        let mut pool = DescriptorPool::new();
        let files = schema.file().parent_pool().file_descriptor_protos();
        pool.add_file_descriptor_protos(files.filter(|file| file.name() != "schema").cloned())
            .unwrap();
        pool.decode_file_descriptor_proto(&*decode(&schema)).unwrap();
    }
}

#[test]
fn descriptor_imports_exactly_the_files_that_a_client_can_load_and_needs() {
    let schema = parse(
        r#"syntax = "proto3"; import "missing.proto";
        message A { other.Cash cash = 1 [(confluent.field_meta).tags = "PII"];
          google.type.Date day = 2; }"#,
    );
    let file = FileDescriptorProto::decode(&*decode(&schema)).unwrap();
    assert_eq!(file.dependency, ["other.proto", "google/type/date.proto"]);
    assert!(parse(&schema.descriptor_text()).canonical_text().contains("\"PII\""));
}

#[test]
fn descriptor_keeps_groups_extensions_and_the_indexes_of_nested_messages() {
    let schema = parse(
        r#"message A { map<string, int32> by_name = 1; message B {} extensions 9 to max;
          repeated group Line = 2 { optional bytes data = 1 [default = "\001a"]; } }
        extend A { optional A.B more = 9; }"#,
    );
    let mut pool = DescriptorPool::new();
    pool.decode_file_descriptor_proto(&*decode(&schema)).unwrap();
    let message = pool.get_message_by_name("A").unwrap();
    let nested: Vec<_> = message.child_messages().collect();
    assert_eq!(
        nested.iter().map(|one| one.name()).collect::<Vec<_>>(),
        ["B", "ByNameEntry", "Line"]
    );
    assert!(message.get_field_by_name("line").unwrap().is_group());
    let default = nested[2].get_field(1).unwrap().default_value();
    assert_eq!(default.as_bytes().unwrap().as_ref(), b"\x01a");
    assert_eq!(message.get_extension(9).unwrap().full_name(), "more");
}

#[test]
fn default_values_of_bytes_fields_survive_in_stored_text() {
    for default in ["", "abc", "a b]", r"\001\377"] {
        for other in ["", ", deprecated = true", ", json_name = 'j'"] {
            let text =
                format!("message A {{ optional bytes a = 1 [default = '{default}'{other}]; }}");
            let schema = parse(&text);
            let stored = parse(&schema.descriptor_text()).canonical_text();
            assert_eq!(parse(&stored).descriptor_text(), schema.descriptor_text(), "{stored}");
        }
    }
}

#[test]
fn descriptor_with_an_edition_is_a_file_without_a_syntax_line() {
    let text = "\noption features = {\n  field_presence: IMPLICIT\n};\n\n\
                message A {\n  optional string note = 1;\n}\n";
    // The fields `syntax` and `edition`.
    let descriptor = [&decode(&parse(text))[..], b"\x62\x08editions\x70\xe8\x07"].concat();
    let schema = parse(&STANDARD.encode(descriptor));
    assert_eq!(schema.canonical_text(), text);
    assert!(schema.message_at(&[0]).unwrap().get_field_by_name("note").is_some());
}

#[test]
fn malformed_map_entry_is_read_as_an_ordinary_message() {
    for fields in ["", "double key = 1; int32 other = 2;"] {
        let schema = parse(&format!(
            r#"syntax = "proto3";
            message A {{ repeated E e = 1; message E {{ option map_entry = true; {fields} }} }}"#
        ));
        let schema = parse(&schema.descriptor_text());
        assert!(!schema.message_at(&[0]).unwrap().get_field(1).unwrap().is_map());
    }
}

#[test]
fn damaged_descriptors_never_cause_a_panic() {
    let mut accepted = 0;
    for seed in seeds(30) {
        let original = parse(&Generator::new(seed, false).file());
        let descriptor = decode(&original);
        let random = SimRng::new(seed);
        for _ in 0..20 {
            let mut damaged = descriptor.clone();
            let position = random.below(damaged.len() as u64) as usize;
            damaged[position] = random.pick(&[0, 1, 2, 3, 10, 11, 0x7f, random.below(256) as u8]);
            let text = STANDARD.encode(damaged);
            let Ok(schema) = ProtobufSchema::parse(&text, &dependencies()) else { continue };
            accepted += 1;
            let stored = schema.canonical_text();
            let read = ParsedSchema::parse(SchemaType::Protobuf, &stored, &dependencies(), false);
            assert!(read.is_ok(), "seed {seed}: {stored}");
            let _ = (schema.descriptor_text(), differences(&original, &schema));
            let _ = (schema.earlier_text(true), schema.earlier_text_without_meta(false));
            if let Some(message) = schema.message_at(&[0]) {
                let _ = Model::from_protobuf(&message, Some(&schema));
                let _ = decode_message(message, &descriptor);
            }
        }
    }
    assert!(accepted > 0);
}

#[test]
fn format_without_extensions_keeps_confluents_options() {
    let schema = parse(&format!(
        r#"message A {{ optional string a = 1 [{UNDEFINED}, (confluent.field_meta).tags = "PII"];
          extensions 2; }} extend A {{ optional int32 b = 2; }}"#
    ));
    let expected =
        "\nmessage A {\n  optional string a = 1 [(confluent.field_meta).tags = \"PII\"];\n}\n";
    assert_eq!(schema.text_without_extensions(), expected);
}
