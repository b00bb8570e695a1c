//! Protobuf schemas, given as `.proto` text or as the Base64 file descriptor that some clients
//! send.

mod legacy;
pub(crate) mod source;
mod tags;
mod well_known;

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use protox::file::{File, FileResolver, GoogleFileResolver};
use protox::prost_reflect::prost_types::FileDescriptorProto;
use protox::prost_reflect::{DescriptorPool, FileDescriptor, Kind, MessageDescriptor};

use super::{Dependency, InvalidSchema};
use source::names::Names;
use source::{Message, Source, describe, encode, normal, read, write};

/// The file name under which the schema itself is compiled.
const NAME: &str = "schema";

/// A parsed Protobuf file.
#[derive(Clone, Debug)]
pub struct ProtobufSchema {
    source: Arc<Source>,
    /// The referenced files, with their names.
    references: Arc<Vec<(String, Source)>>,
    normal: Arc<Source>,
    /// The original text or descriptor, if it compiles.
    compiled: Option<Arc<str>>,
    file: FileDescriptor,
}

impl ProtobufSchema {
    /// Parses a file and the files that it references. Google's and Confluent's well-known types
    /// are always available.
    ///
    /// Undefined options are accepted, as are missing imports whose types are not used.
    ///
    /// # Errors
    /// Fails if the text cannot be parsed or a type cannot be resolved.
    pub fn parse(text: &str, dependencies: &[Dependency]) -> Result<Self, InvalidSchema> {
        Self::parse_as(text, dependencies, true)
    }

    /// Like `parse`, but allows unresolved types unless the schema is `new`, because older
    /// registries did not check them.
    pub(super) fn parse_as(
        text: &str,
        dependencies: &[Dependency],
        new: bool,
    ) -> Result<Self, InvalidSchema> {
        let source = parse_source(text)?;
        // A descriptor can hold names and nesting that the stored text could not express.
        if new && let Some(described) = parse_descriptor(text) {
            read::source(&write::text(&described)).map_err(|error| {
                InvalidSchema::new(format!("the descriptor is not a valid .proto file: {error}"))
            })?;
        }
        let references = dependencies
            .iter()
            .map(|dependency| Ok((dependency.name.clone(), parse_source(&dependency.schema)?)))
            .collect::<Result<Vec<_>, InvalidSchema>>()?;
        let names = Names::value(&source, references.iter().map(|(_, source)| source));
        let normal = match normal::source(&source, text, &names) {
            Err(_) if !new => source.clone(),
            normal => normal?,
        };
        let compiled = compile(text, dependencies).ok();
        let is_compiled = compiled.is_some();
        let file = compiled.or_else(|| {
            let others =
                dependencies.iter().zip(&references).filter_map(|(dependency, (_, reference))| {
                    Some((
                        dependency.name.as_str(),
                        normal::source(reference, &dependency.schema, &names).ok()?,
                    ))
                });
            compile_normal(&normal, others.collect()).ok()
        });
        // A schema that does not compile can be stored, but cannot be used to decode messages.
        let file = file.map_or_else(|| compile("", &[]), Ok)?;
        Ok(Self {
            source: Arc::new(source),
            references: Arc::new(references),
            normal: Arc::new(normal),
            compiled: is_compiled.then(|| Arc::from(text)),
            file,
        })
    }

    /// Returns the compiled file descriptor. It has no messages if the schema does not compile.
    #[must_use]
    pub fn file(&self) -> &FileDescriptor {
        &self.file
    }

    /// Returns the text in canonical formatting, without comments.
    #[must_use]
    pub fn canonical_text(&self) -> String {
        write::text(&self.source)
    }

    /// Returns the text with fully qualified type names, and with imports, fields and options
    /// sorted.
    #[must_use]
    pub fn normalized_text(&self) -> String {
        write::text(&self.normal)
    }

    /// Returns the text that Ottla 0.1.0 stored for this schema, or `None` if that version rejected
    /// the schema.
    #[must_use]
    pub fn earlier_text(&self, is_normalized: bool) -> Option<String> {
        let text = self.compiled.as_ref()?;
        Some(match protox_parse::parse(NAME, text) {
            Ok(written) if !is_normalized => legacy::written(&written),
            _ => legacy::resolved(&self.file, is_normalized),
        })
    }

    /// Returns the text that Ottla 0.1.0 stored for this schema if it was sent as a descriptor. That
    /// version dropped Confluent's meta options, so the text must never be registered in its place.
    #[must_use]
    pub fn earlier_text_without_meta(&self, is_normalized: bool) -> Option<String> {
        parse_descriptor(self.compiled.as_ref()?)?;
        // These descriptor types have no place for custom options.
        let files = self.file.parent_pool().file_descriptor_protos().cloned();
        let mut pool = DescriptorPool::new();
        pool.add_file_descriptor_protos(files).ok()?;
        Some(legacy::resolved(&pool.get_file_by_name(NAME)?, is_normalized))
    }

    /// Returns the canonical text without extensions and without custom options other than
    /// Confluent's.
    #[must_use]
    pub fn text_without_extensions(&self) -> String {
        write::text(&self.source.without_extensions())
    }

    /// Returns the Base64-encoded file descriptor.
    #[must_use]
    pub fn descriptor_text(&self) -> String {
        let references = self.references.iter().map(|(name, source)| (name.as_str(), source));
        let known = well_known::sources().iter().map(|(name, source)| (*name, source));
        let files: Vec<_> = references.chain(known).collect();
        STANDARD.encode(encode::descriptor(&self.source, &self.names(), &files))
    }

    /// Returns true if any top-level message has a field named `name`.
    #[must_use]
    pub fn has_top_level_field(&self, name: &str) -> bool {
        let mut messages = self.visible().messages();
        messages.any(|message| message.fields.iter().any(|field| field.name == name))
    }

    /// Returns the message that a record's message indexes select, or `None` if there is no such
    /// message. The first index selects a top-level message, and each further index selects a
    /// nested message. Map entries are not counted.
    #[must_use]
    pub fn message_at(&self, indexes: &[usize]) -> Option<MessageDescriptor> {
        let (first, inner) = indexes.split_first()?;
        let source = self.visible();
        let mut message = source.messages().nth(*first)?;
        let mut name =
            source.package.as_ref().map_or(String::new(), |package| format!("{package}."));
        name.push_str(&message.name);
        for index in inner {
            message = message.messages().nth(*index)?;
            name = format!("{name}.{}", message.name);
        }
        self.file.parent_pool().get_message_by_name(&name)
    }

    /// Returns the message indexes for `name`, which may omit the file's package. Returns `None` if
    /// there is no such message.
    #[must_use]
    pub fn indexes_of(&self, name: &str) -> Option<Vec<usize>> {
        let source = self.visible();
        let package = source.package.as_ref().map(|package| format!("{package}."));
        let local = package.and_then(|package| name.strip_prefix(&package)).unwrap_or(name);
        let mut indexes = Vec::new();
        let mut messages: Vec<&Message> = source.messages().collect();
        for part in local.split('.') {
            let index = messages.iter().position(|message| message.name == part)?;
            indexes.push(index);
            messages = messages[index].messages().collect();
        }
        Some(indexes)
    }

    /// Returns the file that message indexes refer to. This is the schema itself, unless it
    /// consists only of a single public import.
    fn visible(&self) -> &Source {
        let source = &*self.source;
        let is_empty = source.types.is_empty()
            && source.imports.is_empty()
            && source.extends.is_empty()
            && source.services.is_empty();
        match &*source.public_imports {
            [file] if is_empty => {
                let known = well_known::sources()
                    .iter()
                    .find(|(name, _)| name == file)
                    .map(|(_, source)| source);
                self.references.last().map(|(_, source)| source).or(known).unwrap_or(source)
            }
            _ => source,
        }
    }

    pub(crate) fn source(&self) -> &Source {
        &self.source
    }

    pub(crate) fn names(&self) -> Names<'_> {
        Names::value(&self.source, self.references.iter().map(|(_, source)| source))
    }
}

/// Parses either `.proto` text or a Base64 file descriptor.
fn parse_source(text: &str) -> Result<Source, InvalidSchema> {
    read::source(text).or_else(|error| parse_descriptor(text).ok_or(error))
}

fn parse_descriptor(text: &str) -> Option<Source> {
    let bytes = STANDARD.decode(text.trim()).ok().filter(|bytes| !bytes.is_empty())?;
    describe::source(&bytes)
}

/// Compiles a file with the files that it imports.
fn compile(text: &str, dependencies: &[Dependency]) -> Result<FileDescriptor, InvalidSchema> {
    let texts =
        dependencies.iter().map(|dependency| (dependency.name.clone(), dependency.schema.clone()));
    let mut files = Files { texts: texts.collect(), google: GoogleFileResolver::new() };
    files.texts.insert(NAME.to_owned(), text.to_owned());
    let mut compiler = protox::Compiler::with_file_resolver(files);
    compiler.open_file(NAME).map_err(|error| InvalidSchema::new(format!("{error:?}")))?;
    let pool: DescriptorPool = compiler.descriptor_pool();
    if pool.all_messages().any(|message| message.is_map_entry() && !is_valid_entry(&message)) {
        return Err(InvalidSchema::new("a message with the option map_entry is not a map entry"));
    }
    pool.get_file_by_name(NAME).ok_or_else(|| InvalidSchema::new("the schema is empty"))
}

/// Returns true if a message has the fields of a map entry. The compiler does not check this, and
/// decoders panic without them.
fn is_valid_entry(message: &MessageDescriptor) -> bool {
    let (Some(key), Some(value)) = (message.get_field(1), message.get_field(2)) else {
        return false;
    };
    let has_valid_key = !matches!(
        key.kind(),
        Kind::Double | Kind::Float | Kind::Bytes | Kind::Message(_) | Kind::Enum(_)
    );
    has_valid_key && !key.is_list() && !value.is_list() && !value.is_map()
}

/// Compiles normalized files, stripped of anything that the compiler might not recognize. Their
/// names are fully qualified, so each file can safely import all preceding files.
fn compile_normal(
    schema: &Source,
    references: Vec<(&str, Source)>,
) -> Result<FileDescriptor, InvalidSchema> {
    let is_known = |name: &str| well_known::sources().iter().any(|(known, _)| *known == name);
    let mut dependencies: Vec<Dependency> = Vec::new();
    for (name, reference) in references {
        if !is_known(name) {
            let schema = plain_text(&reference, &dependencies);
            dependencies.push(Dependency { name: name.to_owned(), schema });
        }
    }
    compile(&plain_text(schema, &dependencies), &dependencies)
}

fn plain_text(source: &Source, imported: &[Dependency]) -> String {
    let mut plain = source.plain();
    let text = write::text(&plain);
    let is_used = |known: &Source| {
        let package = known.package.as_deref().unwrap_or_default();
        known.types.iter().any(|kind| text.contains(&format!(".{package}.{}", kind.name())))
    };
    let known = well_known::sources()
        .iter()
        .filter(|(_, known)| is_used(known))
        .map(|(name, _)| (*name).to_owned());
    plain.imports = imported.iter().map(|file| file.name.clone()).chain(known).collect();
    write::text(&plain)
}

/// The files that a schema can import. Nothing is read from disk.
struct Files {
    texts: HashMap<String, String>,
    google: GoogleFileResolver,
}

impl FileResolver for Files {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        if let Ok(file) = self.google.open_file(name) {
            return Ok(file);
        }
        let text = self
            .texts
            .get(name)
            .map(String::as_str)
            .or_else(|| well_known::text(name))
            .ok_or_else(|| protox::Error::file_not_found(name))?;
        // A client's descriptor is compiled as text, because the compiler panics on some malformed
        // descriptors.
        let printed = parse_descriptor(text).map(|source| write::text(&source));
        let file = protox_parse::parse(name, printed.as_deref().unwrap_or(text))?;
        // Drop the source locations. They are never reported, and computing each one costs a pass
        // over the file.
        let file = FileDescriptorProto { source_code_info: None, ..file };
        Ok(File::from_file_descriptor_proto(file))
    }
}

#[cfg(test)]
mod tests {
    use super::ProtobufSchema;
    use crate::schema::Dependency;

    const UNTIDY: &str = r#"// A comment.
syntax = "proto3"; package com.acme;
import "google/protobuf/timestamp.proto";
import "other.proto";
option java_package = "com.acme";
option java_multiple_files = true;
/* Another. */
enum Color { option allow_alias = true; RED = 0; ROT = 0 [deprecated = true]; }
message Order { reserved 9, 11 to 12; reserved "old";
  string id = 1 [json_name = "ID", deprecated = true]; optional int32 count = 2;
  map<string, Part> parts = 3; repeated Color colors = 4;
  oneof how { string card = 5; other.Cash cash = 6; }
  google.protobuf.Timestamp at = 7;
  message Part { } }
service Orders { rpc Place (Order) returns (stream Order); }
"#;

    const OTHER: &str = "syntax = \"proto3\"; package other; message Cash { int32 cents = 1; }";

    fn parse(text: &str) -> ProtobufSchema {
        ProtobufSchema::parse(
            text,
            &[Dependency { name: "other.proto".to_owned(), schema: OTHER.to_owned() }],
        )
        .unwrap()
    }

    #[test]
    fn canonical_text_has_one_layout_and_no_comments() {
        let text = parse(UNTIDY).canonical_text();
        assert_eq!(
            text,
            r#"syntax = "proto3";
package com.acme;

import "google/protobuf/timestamp.proto";
import "other.proto";

option java_package = "com.acme";
option java_multiple_files = true;

message Order {
  reserved 9, 11 to 12;
  reserved "old";

  string id = 1 [
    deprecated = true,
    json_name = "ID"
  ];
  optional int32 count = 2;
  map<string, Part> parts = 3;
  repeated Color colors = 4;
  google.protobuf.Timestamp at = 7;

  oneof how {
    string card = 5;
    other.Cash cash = 6;
  }

  message Part {}
}
enum Color {
  option allow_alias = true;
  RED = 0;
  ROT = 0 [deprecated = true];
}

service Orders {
  rpc Place (Order) returns (stream Order);
}
"#
        );
        assert_eq!(parse(&text).canonical_text(), text);
    }

    #[test]
    fn normalized_text_is_shared_by_schemas_of_the_same_meaning() {
        let normalized = parse(UNTIDY).normalized_text();
        let other = UNTIDY
            .replace(
                "import \"google/protobuf/timestamp.proto\";\nimport \"other.proto\";",
                "import \"other.proto\"; import \"google/protobuf/timestamp.proto\";",
            )
            .replace(
                "option java_package = \"com.acme\";\noption java_multiple_files = true;",
                "option java_multiple_files = true; option java_package = \"com.acme\";",
            )
            .replace("map<string, Part>", "map<string, .com.acme.Order.Part>");
        assert_ne!(parse(&other).canonical_text(), parse(UNTIDY).canonical_text());
        assert_eq!(parse(&other).normalized_text(), normalized);
        assert_eq!(parse(&normalized).normalized_text(), normalized);
    }

    #[test]
    fn descriptor_in_base64_is_a_schema() {
        let schema = parse(UNTIDY);
        assert_eq!(parse(&schema.descriptor_text()).normalized_text(), schema.normalized_text());
    }

    #[test]
    fn unknown_type_is_rejected_with_its_position() {
        let error =
            ProtobufSchema::parse("syntax = \"proto3\";\nmessage A { B b = 1; }", &[]).unwrap_err();
        assert_eq!(error.0, "2:13: Could not resolve type: B");
        let error = ProtobufSchema::parse("message A { optional int32 b }", &[]).unwrap_err();
        assert_eq!(error.0, "1:30: expected '=', not '}'");
    }

    #[test]
    fn stored_schema_with_an_unknown_type_can_be_read() {
        let text = "syntax = \"proto3\"; message A { B b = 1; int32 n = 2; }";
        let schema = ProtobufSchema::parse_as(text, &[], false).unwrap();
        assert!(schema.canonical_text().contains("  B b = 1;\n"));
        assert!(schema.has_top_level_field("n"));
    }

    #[test]
    fn undefined_options_and_missing_imports_are_accepted_and_records_can_be_read() {
        let text = r#"syntax = "proto3"; package p; import "google/api/annotations.proto"; import "x.proto";
            message A { string t = 1 [(validate.rules).string = { min_len: 1, in: ["a", "b"] }]; q.C c = 2;
              google.protobuf.Timestamp at = 3; }"#;
        // The reference name differs from the import name.
        let reference = "syntax = \"proto3\"; package q; message C { int32 n = 1; }";
        let dependency = Dependency { name: "other".to_owned(), schema: reference.to_owned() };
        let schema = ProtobufSchema::parse(text, &[dependency]).unwrap();
        let message = schema.message_at(&[0]).expect("compiled");
        let names: Vec<String> = message.fields().map(|field| field.name().to_owned()).collect();
        assert_eq!(names, ["t", "c", "at"]);
        assert!(schema.canonical_text().contains("import \"google/api/annotations.proto\";\n"));
        assert!(schema.canonical_text().contains(
            "  string t = 1 [(validate.rules).string = {\n    min_len: 1,\n    in: [\n      \"a\",\n      \"b\"\n    ]\n  }];\n"
        ));
    }

    #[test]
    fn entries_of_maps_do_not_count_among_nested_messages() {
        let text = "syntax = \"proto3\"; message Order { map<string, int32> stock = 5; message Line { int32 n = 1; } }";
        let schema = ProtobufSchema::parse(text, &[]).unwrap();
        let line = schema.message_at(&[0, 0]).expect("the value is present");
        assert_eq!(line.full_name(), "Order.Line");
        assert_eq!(schema.indexes_of("Order.Line"), Some(vec![0, 0]));
        assert!(schema.message_at(&[0, 1]).is_none());
    }

    #[test]
    fn empty_lines_inside_messages_are_indented() {
        let text = "message A { message B { option deprecated = true; optional int32 c = 1; } }";
        let schema = ProtobufSchema::parse(text, &[]).unwrap();
        let expected = "\nmessage A {\n  message B {\n    option deprecated = true;\n  \n    optional int32 c = 1;\n  }\n}\n";
        assert_eq!(schema.canonical_text(), expected);
    }
}
