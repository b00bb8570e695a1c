//! Runs sequences of requests against a registry and checks each response. Records are encoded and
//! decoded before they are applied.

use std::collections::BTreeMap;

use ottla_registry::compatibility::Level;
use ottla_registry::schema::SchemaType;
use ottla_registry::schema::protobuf::ProtobufSchema;
use ottla_registry::schema::tags::{Entity, EntityKind, EntityTags, TagChanges};
use ottla_registry::state::content::{Metadata, Reference, Rule, RuleSet};
use ottla_registry::state::settings::{ConfigChange, PolicyName};
use ottla_registry::state::tags::TagRequest;
use ottla_registry::state::{
    Config, Entry, Mode, Record, Registry, Request, Response, SchemaRequest, Subject, VersionNumber,
};

const A: &str = r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"}]}"#;
/// Backward compatible with `A`.
const A_B: &str = r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":"int","default":0}]}"#;
/// Not backward compatible with `A`.
const A_C: &str = r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"c","type":"int"}]}"#;

fn avro(schema: &str) -> SchemaRequest {
    SchemaRequest { schema: schema.to_owned(), ..SchemaRequest::default() }
}

fn register(subject: &str, schema: &str) -> Request {
    Request::Register {
        subject: Subject::parse(subject),
        schema: avro(schema),
        id: None,
        version: None,
    }
}

fn import(subject: &str, schema: &str, id: i32, version: i32) -> Request {
    let id = Some(id);
    let version = Some(version);
    Request::Register { subject: Subject::parse(subject), schema: avro(schema), id, version }
}

fn referring(subject: &str, schema: &str, to: &str, name: &str) -> Request {
    let references = vec![Reference { name: name.to_owned(), subject: to.to_owned(), version: 1 }];
    let schema = SchemaRequest { references, ..avro(schema) };
    Request::Register { subject: Subject::parse(subject), schema, id: None, version: None }
}

fn delete(subject: &str, permanent: bool) -> Request {
    Request::DeleteSubject { subject: Subject::parse(subject), permanent }
}

fn delete_version(subject: &str, version: i32, permanent: bool) -> Request {
    Request::DeleteVersion {
        subject: Subject::parse(subject),
        version: VersionNumber::Number(version),
        permanent,
    }
}

fn level(subject: Option<&str>, level: Level) -> Request {
    let config = Config { compatibility_level: Some(level), ..Config::default() };
    Request::UpdateConfig { subject: subject.map(Subject::parse), change: config.into() }
}

fn mode(subject: Option<&str>, mode: Mode) -> Request {
    Request::SetMode { subject: subject.map(Subject::parse), mode, force: false }
}

/// Executes a request. Returns `id/version` for a registration, and the error code for a failure.
fn run(registry: &mut Registry, request: Request) -> String {
    match registry.decide_request(request) {
        Err(error) => error.number().to_string(),
        Ok((response, records)) => {
            for record in records {
                let (key, value) = record.encode();
                let read = Record::decode(&key, value.as_deref())
                    .expect("an encoded record should decode")
                    .expect("an encoded record should decode");
                assert_eq!(read, record);
                registry.apply(&read);
            }
            match response {
                Response::Registered { id, version } => format!("{id}/{version}"),
                Response::SubjectDeleted(versions) => format!("{versions:?}"),
                Response::VersionDeleted(version) => version.to_string(),
                Response::Config(_) | Response::Mode(_) | Response::ContextDeleted => {
                    "done".to_owned()
                }
            }
        }
    }
}

fn check(rows: Vec<(Request, &str)>) -> Registry {
    let mut registry = Registry::default();
    for (number, (request, expected)) in rows.into_iter().enumerate() {
        let shown = format!("row {number}: {request:?}");
        assert_eq!(run(&mut registry, request), expected, "{shown}");
    }
    registry
}

#[test]
fn identical_schemas_share_an_id() {
    check(vec![
        (register("s", A), "1/1"),
        (register("s", A), "1/1"),
        (register("s", &A.replace(',', " , ")), "1/1"),
        (register("t", A), "1/1"),
        (register("s", A_B), "2/2"),
        (register("t", A_B), "2/2"),
        (register("u", "\"string\""), "3/1"),
        (register("u", "{\"type\":\"string\"}"), "3/1"),
    ]);
}

#[test]
fn ids_belong_to_a_context() {
    let registry = check(vec![
        (register("s", A), "1/1"),
        (register("t", "\"int\""), "2/1"),
        (register(":.eu:s", "\"int\""), "1/1"),
        (Request::DeleteContext { context: ".eu".to_owned() }, "42211"),
        (delete(":.eu:s", false), "[1]"),
        (delete(":.eu:s", true), "[1]"),
        (Request::DeleteContext { context: ".eu".to_owned() }, "done"),
    ]);
    assert_eq!(registry.contexts().into_iter().collect::<Vec<_>>(), ["."]);
    assert_eq!(registry.schema(".", 2).unwrap().0.schema, "\"int\"");
}

#[test]
fn invalid_and_incompatible_schemas_are_rejected() {
    check(vec![
        (register("s", "{\"type\":\"nothing\"}"), "42201"),
        (register("", A), "42208"),
        (register("s", A), "1/1"),
        (register("s", A_C), "409"),
        (level(Some("s"), Level::Forward), "done"),
        (register("s", A_C), "2/2"),
        (level(Some("s"), Level::None), "done"),
        (register("s", "\"int\""), "3/3"),
        (level(Some("s"), Level::BackwardTransitive), "done"),
        (register("s", "\"long\""), "409"),
        (Request::DeleteConfig { subject: Some(Subject::parse("s")) }, "done"),
        (Request::DeleteConfig { subject: Some(Subject::parse("s")) }, "40408"),
        (register("s", "\"long\""), "4/4"),
        (level(None, Level::None), "done"),
        (register("s", "\"double\""), "5/5"),
    ]);
}

#[test]
fn message_of_an_incompatible_schema_names_the_version_and_its_text() {
    let registry = check(vec![(register("s", A), "1/1")]);
    let error = registry.decide_request(register("s", A_C)).unwrap_err();
    assert_eq!(error.status(), 409);
    let expected = format!(
        "Schema being registered is incompatible with an earlier schema for subject \"s\", details: \
         [{{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', description:'/fields/1: field c of the new schema \
         needs a default value, because the old schema has no such field', additionalInfo:'c'}}, {{oldSchemaVersion: 1}}, \
         {{oldSchema: '{A}'}}, {{validateFields: 'false', compatibility: 'BACKWARD'}}]"
    );
    assert_eq!(error.message, expected);
}

#[test]
fn deletion_has_two_steps() {
    let registry = check(vec![
        (delete("s", false), "40401"),
        (register("s", A), "1/1"),
        (register("s", A_B), "2/2"),
        (delete_version("s", 3, false), "40402"),
        (delete_version("s", 1, true), "40407"),
        (delete_version("s", 1, false), "1"),
        (delete_version("s", 1, false), "40406"),
        (delete("s", true), "40405"),
        (delete("s", false), "[2]"),
        (delete("s", false), "40404"),
        // The ID of a soft-deleted version is reused, but its version number is not. The new
        // version replaces the deleted version.
        (register("s", A), "1/3"),
        (delete_version("s", 1, true), "40402"),
        (delete("s", false), "[3]"),
        (delete("s", true), "[2, 3]"),
        (delete("s", true), "40401"),
        (register("s", A_C), "3/1"),
    ]);
    assert_eq!(registry.schema(".", 1).unwrap_err().number(), 40403);
}

#[test]
fn ids_are_not_reused_after_the_newest_was_deleted_and_the_topic_compacted() {
    let mut registry = Registry::default();
    let mut topic = BTreeMap::new();
    for request in
        [register("s", A), register("t", "\"int\""), delete("t", false), delete("t", true)]
    {
        let records = registry.decide_request(request).unwrap().1;
        records.iter().for_each(|record| registry.apply(record));
        topic.extend(records.iter().map(Record::encode));
    }
    let mut restarted = Registry::default();
    for (key, value) in topic.iter().filter(|(_, value)| value.is_some()) {
        restarted.apply(&Record::decode(key, value.as_deref()).unwrap().unwrap());
    }
    assert_eq!(run(&mut restarted, register("t", "\"long\"")), "3/1");
}

#[test]
fn modes_of_a_context_are_deleted_with_those_of_its_subjects() {
    let context = Some(Subject::parse(":.eu:"));
    let registry = check(vec![
        (mode(Some(":.eu:"), Mode::Readonly), "done"),
        (mode(Some(":.eu:s"), Mode::Import), "done"),
        (mode(Some("s"), Mode::Import), "done"),
        (Request::DeleteMode { subject: context, recursive: true }, "done"),
    ]);
    let mode = |name| registry.mode_in_scope(Some(&Subject::parse(name)));
    assert_eq!((mode(":.eu:s"), mode("s")), (Mode::Readwrite, Mode::Import));
}

#[test]
fn referenced_schema_is_not_deleted() {
    let uses = r#"{"type":"record","name":"U","fields":[{"name":"r","type":"R"}]}"#;
    let registry = check(vec![
        (register("u", uses), "42201"),
        (referring("u", uses, "missing", "R"), "42201"),
        (register("r", A), "1/1"),
        (referring("u", uses, "r", "R"), "2/1"),
        (delete_version("r", 1, false), "42206"),
        (delete("r", false), "42206"),
        (delete("u", false), "[1]"),
        (delete("r", false), "[1]"),
        // A soft-deleted schema can be restored until it is hard-deleted.
        (delete("r", true), "42206"),
    ]);
    assert_eq!(registry.schema(".", 2).unwrap().0.schema, uses);
}

#[test]
fn mode_determines_who_assigns_ids() {
    let registry = check(vec![
        (import("s", A, 7, 3), "42205"),
        (mode(Some("s"), Mode::Import), "done"),
        (register("s", A), "42205"),
        (import("s", A, 7, 3), "7/3"),
        (import("s", A_B, 7, 4), "42205"),
        // Imports are not checked for compatibility.
        (import("s", A_C, 9, 4), "9/4"),
        (mode(Some("s"), Mode::Readonly), "done"),
        (register("s", A_B), "42205"),
        (delete("s", false), "42205"),
        (Request::DeleteMode { subject: Some(Subject::parse("s")), recursive: false }, "done"),
        (Request::DeleteMode { subject: Some(Subject::parse("s")), recursive: false }, "40409"),
        (register("t", "\"int\""), "10/1"),
        (mode(None, Mode::Import), "42205"),
        (mode(None, Mode::Readonly), "done"),
        (register("t", "\"long\""), "42205"),
        (mode(Some("t"), Mode::Readwrite), "done"),
        (register("t", "\"long\""), "11/2"),
        (mode(None, Mode::ReadonlyOverride), "done"),
        (register("t", "\"double\""), "42205"),
    ]);
    assert_eq!(registry.mode_in_scope(None), Mode::ReadonlyOverride);
}

#[test]
fn settings_come_from_the_nearest_scope() {
    let registry = check(vec![
        (level(None, Level::Full), "done"),
        (level(Some(":.eu:"), Level::Forward), "done"),
        (level(Some(":.eu:s"), Level::None), "done"),
    ]);
    // The global settings apply only to the default context. Another context uses its own settings
    // or those of `.__GLOBAL`.
    for (subject, expected) in [
        ("s", Some(Level::Full)),
        (":.eu:t", Some(Level::Forward)),
        (":.eu:s", Some(Level::None)),
        (":.us:s", None),
    ] {
        let config = registry.config_in_scope(Some(&Subject::parse(subject)));
        assert_eq!(config.compatibility_level, expected, "{subject}");
    }
    let mut registry = registry;
    assert_eq!(run(&mut registry, level(Some(":.__GLOBAL:"), Level::FullTransitive)), "done");
    let config = registry.config_in_scope(Some(&Subject::parse(":.us:s")));
    assert_eq!(config.compatibility_level, Some(Level::FullTransitive));
    assert_eq!(registry.config(Some(&Subject::parse("s"))).unwrap_err().number(), 40408);
}

#[test]
fn lookup_finds_a_schema_by_its_text_or_its_meaning() {
    let json = |schema: &str, normalize| SchemaRequest {
        schema_type: SchemaType::Json,
        normalize: Some(normalize),
        ..avro(schema)
    };
    let schema = json(r#"{"type":"string","title":"t"}"#, false);
    let subject = Subject::parse("s");
    let registry = check(vec![(
        Request::Register { subject: subject.clone(), schema, id: None, version: None },
        "1/1",
    )]);
    let find = |subject: &str, schema| {
        registry
            .lookup(&Subject::parse(subject), schema, false)
            .map(|(number, _)| number)
            .map_err(|error| error.number())
    };
    assert_eq!(find("s", json(r#"{ "type": "string", "title": "t" }"#, false)), Ok(1));
    assert_eq!(find("s", json(r#"{"title":"t","type":"string"}"#, false)), Err(40403));
    assert_eq!(find("s", json(r#"{"title":"t","type":"string"}"#, true)), Ok(1));
    assert_eq!(find("t", json("{}", false)), Err(40401));
}

#[test]
fn reserved_fields_stay_unused() {
    let reserving = |schema: &str, names: &str| {
        let properties = [("confluent:reserved".to_owned(), names.to_owned())].into();
        let metadata = Some(Metadata { properties, ..Metadata::default() });
        let schema = SchemaRequest { metadata, ..avro(schema) };
        Request::Register { subject: Subject::parse("s"), schema, id: None, version: None }
    };
    let config = Config { validate_fields: Some(true), ..Config::default() };
    check(vec![
        (Request::UpdateConfig { subject: None, change: config.into() }, "done"),
        (reserving(A, "b, x"), "1/1"),
        (reserving(A_B, "b, x"), "409"),
        (reserving(A, "b"), "409"),
        (reserving(A, "b,x,y"), "2/2"),
        // A request without metadata inherits the previous version's metadata.
        (register("s", A), "2/2"),
        (register("s", A_B), "409"),
    ]);
}

/// Builds a request that updates a subject's settings from JSON.
fn change(subject: &str, members: &str) -> Request {
    let members = serde_json::from_str(members).expect("an object");
    let change = ConfigChange::new(members).expect("valid settings");
    Request::UpdateConfig { subject: Some(Subject::parse(subject)), change }
}

#[test]
fn names_are_reserved_whatever_the_level() {
    let reserving = |subject: &str, schema: &str, names: &str| {
        let properties = [("confluent:reserved".to_owned(), names.to_owned())].into();
        let metadata = Some(Metadata { properties, ..Metadata::default() });
        let schema = SchemaRequest { metadata, ..avro(schema) };
        Request::Register { subject: Subject::parse(subject), schema, id: None, version: None }
    };
    check(vec![
        (change("s", r#"{"validateFields":true,"compatibilityLevel":"NONE"}"#), "done"),
        // The first schema is also checked, although it has no predecessor.
        (reserving("s", A_B, "b"), "409"),
        (reserving("s", A, "b"), "1/1"),
        (reserving("s", A_B, "b"), "409"),
        (reserving("s", A, "x"), "409"),
        (reserving("s", "\"int\"", "b"), "2/2"),
    ]);
}

#[test]
fn null_removes_a_setting_and_others_stay() {
    let registry = check(vec![
        (change("s", r#"{"alias":"t","normalize":true,"aliasForDeks":"k"}"#), "done"),
        (change("s", r#"{"alias":null,"compatibilityPolicy":"LENIENT"}"#), "done"),
    ]);
    let config = registry.config(Some(&Subject::parse("s"))).expect("the subject has a config");
    assert_eq!((config.alias, config.normalize), (None, Some(true)));
    assert_eq!(config.alias_for_deks.as_deref(), Some("k"));
    assert_eq!(config.compatibility_policy, Some(PolicyName::Lenient));
}

#[test]
fn new_schemas_are_validated_unless_disabled() {
    let invalid =
        r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":"x"}]}"#;
    check(vec![
        (register("s", invalid), "42201"),
        (change("s", r#"{"validateNewSchemas":false}"#), "done"),
        (register("s", invalid), "1/1"),
        (change("s", r#"{"compatibilityPolicy":"LOGICAL"}"#), "42203"),
    ]);
}

#[test]
fn settings_add_and_replace_metadata() {
    let metadata = |pairs: &[(&str, &str)]| {
        let properties =
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Some(Metadata { properties: properties.collect(), ..Metadata::default() })
    };
    let config = Config {
        default_metadata: metadata(&[("owner", "default"), ("team", "a")]),
        override_metadata: metadata(&[("region", "eu")]),
        ..Config::default()
    };
    let schema =
        SchemaRequest { metadata: metadata(&[("owner", "me"), ("region", "us")]), ..avro(A) };
    let subject = Subject::parse("s");
    let registry = check(vec![
        (Request::UpdateConfig { subject: None, change: config.into() }, "done"),
        (Request::Register { subject: subject.clone(), schema, id: None, version: None }, "1/1"),
    ]);
    let (_, version) = registry.version(&subject, VersionNumber::Latest, false).unwrap();
    assert_eq!(
        version.content.metadata,
        metadata(&[("owner", "me"), ("region", "eu"), ("team", "a")])
    );
}

#[test]
fn records_have_the_bytes_of_confluent() {
    let text = |record: &Record| {
        let (key, value) = record.encode();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        (text(key), value.map(text))
    };
    let mut registry = Registry::default();
    let records = |registry: &mut Registry, request| {
        let records = registry.decide_request(request).unwrap().1;
        records.iter().for_each(|record| registry.apply(record));
        records.iter().map(text).collect::<Vec<_>>()
    };
    let row = |key: &str, value: &str| (key.to_owned(), Some(value.to_owned()));
    let tombstone = |key: &str| (key.to_owned(), None);
    let mut all = Vec::new();
    for request in [
        register("s", "\"string\""),
        referring("u", "\"int\"", "s", "n"),
        level(None, Level::Full),
        level(Some("s"), Level::None),
        mode(Some("s"), Mode::Readwrite),
        delete_version("u", 1, false),
        delete_version("u", 1, true),
        delete("s", false),
        delete("s", true),
    ] {
        all.extend(records(&mut registry, request));
    }
    assert_eq!(
        all,
        [
            row(
                r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#,
                r#"{"subject":"s","version":1,"id":1,"schema":"\"string\"","deleted":false}"#
            ),
            row(
                r#"{"keytype":"SCHEMA","subject":"u","version":1,"magic":1}"#,
                r#"{"subject":"u","version":1,"id":2,"references":[{"name":"n","subject":"s","version":1}],"schema":"\"int\"","deleted":false}"#
            ),
            row(
                r#"{"keytype":"CONFIG","subject":null,"magic":0}"#,
                r#"{"compatibilityLevel":"FULL"}"#
            ),
            row(
                r#"{"keytype":"CONFIG","subject":"s","magic":0}"#,
                r#"{"compatibilityLevel":"NONE"}"#
            ),
            row(r#"{"keytype":"MODE","subject":"s","magic":0}"#, r#"{"mode":"READWRITE"}"#),
            row(
                r#"{"keytype":"SCHEMA","subject":"u","version":1,"magic":1}"#,
                r#"{"subject":"u","version":1,"id":2,"references":[{"name":"n","subject":"s","version":1}],"schema":"\"int\"","deleted":true}"#
            ),
            row(r#"{"keytype":"NOOP","magic":0}"#, r#"{"lastIds":{".":2}}"#),
            tombstone(r#"{"keytype":"SCHEMA","subject":"u","version":1,"magic":1}"#),
            row(
                r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}"#,
                r#"{"subject":"s","version":1}"#
            ),
            row(r#"{"keytype":"NOOP","magic":0}"#, r#"{"lastIds":{".":2}}"#),
            tombstone(r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#),
            tombstone(r#"{"keytype":"MODE","subject":"s","magic":0}"#),
            tombstone(r#"{"keytype":"CONFIG","subject":"s","magic":0}"#),
        ]
    );
    assert_eq!(text(&Record::Noop), tombstone(r#"{"keytype":"NOOP","magic":0}"#));
    assert_eq!(
        text(&Record::ClearSubject { subject: Subject::parse(":.eu:s") }),
        row(
            r#"{"keytype":"CLEAR_SUBJECT","subject":":.eu:s","magic":0}"#,
            r#"{"subject":":.eu:s"}"#
        )
    );
}

#[test]
fn existing_schema_is_returned_in_every_mode() {
    check(vec![
        (register("s", A), "1/1"),
        (mode(Some("s"), Mode::Readonly), "done"),
        (register("s", A), "1/1"),
        (register("s", A_B), "42205"),
        (mode(Some("s"), Mode::Forward), "42204"),
    ]);
}

#[test]
fn import_begins_without_what_was_deleted() {
    let registry = check(vec![
        (register("s", A), "1/1"),
        (register("t", "\"int\""), "2/1"),
        (mode(Some("s"), Mode::Import), "42205"),
        (delete("s", false), "[1]"),
        (mode(Some("s"), Mode::Import), "done"),
        (import("s", A_B, 9, 1), "9/1"),
    ]);
    assert_eq!(registry.schema(".", 1).unwrap_err().number(), 40403);
}

#[test]
fn new_version_reuses_the_schema_and_records_its_number() {
    let request = |schema: SchemaRequest, version| Request::Register {
        subject: Subject::parse("s"),
        schema,
        id: None,
        version,
    };
    let rules = RuleSet {
        domain_rules: vec![Rule {
            name: Some("mask".to_owned()),
            rule_type: Some("CEL".to_owned()),
            ..Rule::default()
        }],
        ..RuleSet::default()
    };
    let with_rules = SchemaRequest { rule_set: Some(rules), ..avro("") };
    let registry = check(vec![
        (request(avro(""), None), "42201"),
        (request(avro(A), Some(3)), "42201"),
        (request(avro(A), Some(-1)), "1/1"),
        // The same schema without the version property matches the same version.
        (register("s", A), "1/1"),
        (request(with_rules, None), "2/2"),
    ]);
    let (_, version) =
        registry.version(&Subject::parse("s"), VersionNumber::Latest, false).unwrap();
    assert_eq!(version.content.schema, A);
    assert_eq!(version.content.property("confluent:version"), Some("2"));
}

#[test]
fn incompatible_schema_can_be_forced() {
    let forced = SchemaRequest { force: true, ..avro("\"int\"") };
    let subject = Subject::parse("s");
    check(vec![
        (register("s", A), "1/1"),
        (register("s", "\"int\""), "409"),
        (Request::Register { subject, schema: forced, id: None, version: None }, "2/2"),
    ]);
}

/// Executes a request and applies all of its entries. Returns the error code on failure.
fn execute(registry: &mut Registry, request: Request) -> Result<Response, u32> {
    let (response, entries) = registry.decide_change(request).map_err(|error| error.number)?;
    apply(registry, &entries);
    Ok(response)
}

fn apply(registry: &mut Registry, entries: &[Entry]) {
    for entry in entries {
        let (key, value) = entry.encode();
        let read =
            Entry::decode(&key, value.as_deref()).expect("valid").expect("a known record type");
        assert_eq!(read, *entry);
        registry.apply_entry(&read);
    }
}

#[test]
fn context_stays_until_it_is_deleted() {
    let mut registry = Registry::default();
    for request in [register(":.eu:s", A), delete(":.eu:s", false), delete(":.eu:s", true)] {
        execute(&mut registry, request).unwrap();
    }
    assert!(registry.contexts().contains(".eu"));
    execute(&mut registry, Request::DeleteContext { context: ".eu".to_owned() }).unwrap();
    assert!(!registry.contexts().contains(".eu"));
    let (key, value) = Entry::Context { name: ".eu".to_owned(), exists: true }.encode();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    assert_eq!(text(key), r#"{"keytype":"CONTEXT","tenant":"default","context":".eu","magic":0}"#);
    assert_eq!(value.map(text).as_deref(), Some(r#"{"tenant":"default","context":".eu"}"#));
}

#[test]
fn tags_make_a_new_version() {
    let mut registry = check(vec![(register("s", A), "1/1")]);
    let field = |tag: &str| EntityTags {
        schema_entity: Entity { entity_path: "R.a".to_owned(), entity_type: EntityKind::Field },
        tags: vec![tag.to_owned()],
    };
    let subject = Subject::parse("s");
    let tags = TagChanges { added: vec![field("PII")], removed: Vec::new() };
    let request = TagRequest { tags, ..TagRequest::default() };
    let (response, entries) =
        registry.decide_tags(&subject, VersionNumber::Latest, request).unwrap();
    assert_eq!(response, Response::Registered { id: 2, version: 2 });
    apply(&mut registry, &entries);
    let (_, version) = registry.version(&subject, VersionNumber::Latest, false).unwrap();
    assert!(version.content.schema.contains(r#""confluent:tags":["PII"]"#));
    assert_eq!(version.content.property("confluent:version"), Some("2"));
    let missing = TagRequest { new_version: Some(7), ..TagRequest::default() };
    let error = registry.decide_tags(&subject, VersionNumber::Latest, missing).unwrap_err();
    assert_eq!(error.number, 42201);
}

#[test]
fn retried_tag_request_creates_no_second_version() {
    let mut registry = check(vec![(register("s", A), "1/1")]);
    let subject = Subject::parse("s");
    let tags = |tag: &str| TagChanges {
        added: vec![EntityTags {
            schema_entity: Entity { entity_path: "R.a".to_owned(), entity_type: EntityKind::Field },
            tags: vec![tag.to_owned()],
        }],
        removed: Vec::new(),
    };
    let tagged = |registry: &Registry, tag: &str| {
        let request = TagRequest { tags: tags(tag), ..TagRequest::default() };
        registry
            .decide_tags(&subject, VersionNumber::Number(1), request)
            .expect("the request is accepted")
    };
    let registered = |id, version| Response::Registered { id, version };
    let (response, entries) = tagged(&registry, "PII");
    let first = registry.without_repetition(response, entries);
    assert_eq!(
        (&first.0, first.1.is_empty()),
        (&registered(2, 2), false),
        "the first attempt creates a version"
    );
    apply(&mut registry, &first.1);
    let (response, entries) = tagged(&registry, "PII");
    assert_eq!(response, registered(3, 3), "should match Confluent Schema Registry");
    assert_eq!(registry.without_repetition(response, entries), (registered(2, 2), Vec::new()));
    let (response, entries) = tagged(&registry, "PUBLIC");
    assert_eq!(registry.without_repetition(response, entries).0, registered(3, 3));

    // Tags can also be set in the registration request.
    let Request::Register { subject, schema, id, version } = register("s", A) else {
        panic!("expected a registration");
    };
    let schema = SchemaRequest { tags: tags("PII"), ..schema };
    let request = Request::Register { subject, schema, id, version };
    let (response, entries) = registry.decide_change(request).expect("the request is accepted");
    assert_eq!(registry.without_repetition(response, entries), (registered(2, 2), Vec::new()));
}

#[test]
fn unknown_records_are_skipped() {
    assert!(
        Record::decode(br#"{"keytype":"CONTEXT","tenant":"t","magic":0}"#, Some(b"{}"))
            .unwrap()
            .is_none()
    );
    assert!(Entry::decode(br#"{"keytype":"LATER","magic":0}"#, Some(b"{}")).unwrap().is_none());
    assert!(Record::decode(b"no JSON", None).is_err());
    // Newer registries write fields that Ottla ignores.
    let value = br#"{"subject":"s","version":1,"id":1,"guid":"x","schemaType":"JSON","schema":"{}","deleted":false,"ts":1}"#;
    let key = br#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
    assert!(matches!(
        Record::decode(key, Some(value)),
        Ok(Some(Record::Schema { value: Some(_), .. }))
    ));
}

/// Applies raw key-value records, as if read from the topic.
fn topic(registry: &mut Registry, records: &[(&str, Option<&str>)]) {
    for (key, value) in records {
        let entry = Entry::decode(key.as_bytes(), value.map(str::as_bytes)).expect("readable");
        if let Some(entry) = entry {
            registry.apply_written(key.as_bytes(), &entry, 7);
        }
    }
}

/// Executes a request, and returns the keys that it writes tombstones for.
fn tombstone_keys(registry: &mut Registry, request: Request) -> Vec<String> {
    let (_, entries) = registry.decide_change(request).expect("the request is accepted");
    let mut written: Vec<(Vec<u8>, Option<Vec<u8>>)> =
        registry.unfinished_keys().into_iter().map(|key| (key, None)).collect();
    for entry in &entries {
        let value = entry.encode().1;
        written.extend(registry.keys_of(entry).into_iter().map(|key| (key, value.clone())));
    }
    for (key, value) in &written {
        let entry =
            Entry::decode(key, value.as_deref()).expect("readable").expect("a known record type");
        registry.apply_written(key, &entry, 8);
    }
    let tombstone_keys = written.into_iter().filter(|(_, value)| value.is_none());
    tombstone_keys.map(|(key, _)| String::from_utf8(key).expect("a valid string")).collect()
}

#[test]
fn deletions_tombstone_the_exact_keys_of_other_implementations() {
    let old_schema = r#"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#;
    let old_config = r#"{"keytype": "CONFIG", "subject": "s", "magic": 0}"#;
    let old_mode = r#"{"magic":0,"keytype":"MODE","subject":"s"}"#;
    let value = r#"{"subject":"s","version":1,"id":1,"schema":"\"string\"","deleted":false}"#;
    let mut registry = Registry::default();
    topic(
        &mut registry,
        &[
            (old_schema, Some(value)),
            (old_config, Some(r#"{"compatibilityLevel":"FULL"}"#)),
            (old_mode, Some(r#"{"mode":"READWRITE"}"#)),
        ],
    );
    assert_eq!(registry.written_ms(&Subject::parse("s"), 1), Some(7));
    assert_eq!(tombstone_keys(&mut registry, delete("s", false)), Vec::<String>::new());
    let keys = tombstone_keys(&mut registry, delete("s", true));
    for old in [old_schema, old_config, old_mode] {
        assert!(keys.iter().any(|key| key == old), "{old} is missing from {keys:?}");
    }
    assert!(registry.unfinished_keys().is_empty());
    // The next schema reuses the key and needs no tombstone.
    assert_eq!(tombstone_keys(&mut registry, register("s", A)), Vec::<String>::new());
}

#[test]
fn stale_keys_get_tombstones_with_the_next_change() {
    let old = r#"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#;
    let value = r#"{"subject":"s","version":1,"id":1,"schema":"\"string\"","deleted":true}"#;
    let mut registry = Registry::default();
    let own = r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
    topic(&mut registry, &[(old, Some(value)), (own, None)]);
    assert!(registry.subjects(true).next().is_none());
    assert_eq!(tombstone_keys(&mut registry, register("t", A)), [old, own]);
    assert!(registry.unfinished_keys().is_empty());
}

#[test]
fn schemas_are_found_in_the_text_of_other_programs_and_of_version_0_1_0() {
    let protobuf = |schema: &str| SchemaRequest {
        schema_type: SchemaType::Protobuf,
        schema: schema.to_owned(),
        ..SchemaRequest::default()
    };
    let register = |subject: &str, schema: SchemaRequest| Request::Register {
        subject: Subject::parse(subject),
        schema,
        id: None,
        version: None,
    };
    let mut registry = Registry::default();
    // Avro with a different member order, and Protobuf in the 0.1.0 format.
    let avro_text = r#"{"fields":[{"type":"int","name":"a"}],"name":"R","type":"record"}"#;
    let value = |id: i32, kind: &str, schema: &str| {
        let value = serde_json::json!({
            "subject": kind, "version": 1, "id": id, "schemaType": kind, "schema": schema, "deleted": false,
        });
        value.to_string()
    };
    let earlier = "syntax = \"proto2\";\n\nmessage M {\n  reserved 1, 2;\n}\n\nmessage N {}\n";
    topic(
        &mut registry,
        &[
            (
                r#"{"keytype":"SCHEMA","subject":"AVRO","version":1,"magic":1}"#,
                Some(&value(1, "AVRO", avro_text)),
            ),
            (
                r#"{"keytype":"SCHEMA","subject":"PROTOBUF","version":1,"magic":1}"#,
                Some(&value(2, "PROTOBUF", earlier)),
            ),
        ],
    );
    let sent = "message M { reserved 1; reserved 2; } message N {}";
    for (subject, schema, id, version) in [
        ("AVRO", avro(A), 1, 1),
        ("PROTOBUF", protobuf(sent), 2, 1),
        // The schema keeps its ID under another subject.
        ("other", protobuf(sent), 2, 1),
    ] {
        let found = registry.lookup(&Subject::parse(subject), schema.clone(), false);
        assert_eq!(found.is_ok(), subject != "other", "{subject}");
        let response =
            registry.decide_change(register(subject, schema)).expect("the request is accepted").0;
        assert_eq!(response, Response::Registered { id, version }, "{subject}");
    }
}

#[test]
fn schemas_of_two_types_with_one_text_are_both_found() {
    let mut registry = Registry::default();
    for (id, kind) in [(1, "JSON"), (2, "AVRO")] {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{kind}","version":1,"magic":1}}"#);
        let value = serde_json::json!({
            "subject": kind, "version": 1, "id": id, "schemaType": kind, "schema": r#"{"type":"string"}"#,
        });
        topic(&mut registry, &[(&key, Some(&value.to_string()))]);
    }
    let find = |subject: &str, schema_type: SchemaType, schema: &str| {
        let schema = SchemaRequest { schema_type, ..avro(schema) };
        registry.lookup(&Subject::parse(subject), schema, false).is_ok()
    };
    assert!(!find("JSON", SchemaType::Json, r#"{"type":"number"}"#));
    // The stored text is not in Avro's canonical form.
    assert!(find("AVRO", SchemaType::Avro, "\"string\""));
}

#[test]
fn long_reference_chains_are_rejected() {
    let mut registry = Registry::default();
    let schema = |number: i32| match number {
        0 => "message M0 {}".to_owned(),
        _ => {
            format!("import \"{0}\"; message M{number} {{ optional M{0} before = 1; }}", number - 1)
        }
    };
    let references = |number: i32| match number {
        0 => Vec::new(),
        _ => {
            let name = (number - 1).to_string();
            vec![Reference { name: name.clone(), subject: name, version: 1 }]
        }
    };
    for number in 0..5_000 {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{number}","version":1,"magic":1}}"#);
        let value = serde_json::json!({
            "subject": number.to_string(), "version": 1, "id": number + 1, "schemaType": "PROTOBUF",
            "references": references(number), "schema": schema(number), "deleted": false,
        });
        topic(&mut registry, &[(&key, Some(&value.to_string()))]);
    }
    for (number, response) in [(200, "5001/1"), (202, "42201"), (5_000, "42201")] {
        let schema = SchemaRequest {
            schema_type: SchemaType::Protobuf,
            references: references(number),
            ..avro(&schema(number).replace("before", "other"))
        };
        let subject = Subject::parse("new");
        let request = Request::Register { subject, schema, id: None, version: None };
        assert_eq!(run(&mut registry, request), response, "{number}");
    }
}

#[test]
fn ids_and_versions_of_records_that_cannot_be_read_are_not_reused() {
    let key = br#"{"keytype":"SCHEMA","subject":":.eu:s","version":1,"magic":1}"#;
    let value: &[u8] =
        br#"{"subject":":.eu:s","version":1,"id":7,"schemaType":"OWN","schema":"?"}"#;
    assert!(Record::decode(key, Some(value)).is_err());
    let mut registry = Registry::default();
    registry.apply_unread(br#"{"keytype":"MODE","magic":0}"#, Some(value));
    registry.apply_unread(key, Some(value));
    assert_eq!((registry.last_id(".eu"), registry.last_id(".")), (7, 0));
    assert!(registry.subjects(true).next().is_none());
    // Reusing the version would reuse the key, and compaction would drop the unreadable record.
    let mut other = registry.clone();
    assert_eq!(run(&mut registry, register(":.eu:s", A)), "8/2");
    assert_eq!(run(&mut registry, register(":.eu:t", A)), "8/1");
    run(&mut other, mode(Some(":.eu:s"), Mode::Import));
    assert_eq!(run(&mut other, import(":.eu:s", A, 9, 1)), "42205");
    // A record without a readable ID still reserves its version.
    other.apply_unread(&key.map(|byte| if byte == b'1' { b'3' } else { byte }), Some(b"?"));
    assert_eq!(run(&mut other, import(":.eu:s", A, 9, 2)), "9/2");
    // A later record with the same key releases the version.
    topic(&mut other, &[(std::str::from_utf8(key).expect("a valid string"), None)]);
    assert_eq!(run(&mut other, import(":.eu:s", A, 9, 1)), "9/1");
}

#[test]
fn schemas_keep_their_ids_when_they_are_imported_again_after_an_upgrade() {
    let mut registry = Registry::default();
    // The 0.1.0 format.
    let earlier = "syntax = \"proto2\";\n\nmessage A {}\n\nmessage N {}\n";
    let value = serde_json::json!({
        "subject": "a", "version": 1, "id": 2, "schemaType": "PROTOBUF", "schema": earlier, "deleted": false,
    });
    let key = r#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#;
    topic(&mut registry, &[(key, Some(&value.to_string()))]);
    for subject in ["b", "c"] {
        run(&mut registry, mode(Some(subject), Mode::Import));
    }
    let protobuf = |subject: &str, schema: &str| Request::Register {
        subject: Subject::parse(subject),
        schema: SchemaRequest { schema_type: SchemaType::Protobuf, ..avro(schema) },
        id: Some(2),
        version: Some(1),
    };
    assert_eq!(run(&mut registry, protobuf("b", "message A{} message N{}")), "2/1");
    let (_, stored) = registry
        .version(&Subject::parse("b"), VersionNumber::Latest, false)
        .expect("the value is present");
    assert_eq!(stored.content.schema, earlier, "an ID maps to one schema");
    assert_eq!(run(&mut registry, protobuf("c", "message A{} message M{}")), "42205");
}

#[test]
fn tag_that_is_added_in_a_descriptor_makes_a_new_version() {
    let descriptor = |options: &str| {
        let text = format!(
            r#"syntax = "proto3"; import "confluent/meta.proto";
            message A {{ string card = 1 {options}; }}"#
        );
        let schema = ProtobufSchema::parse(&text, &[]).unwrap().descriptor_text();
        SchemaRequest { schema_type: SchemaType::Protobuf, ..avro(&schema) }
    };
    let register = |subject: &str, schema: &SchemaRequest| Request::Register {
        subject: Subject::parse(subject),
        schema: schema.clone(),
        id: None,
        version: None,
    };
    let plain = descriptor("");
    let tagged = descriptor(r#"[(confluent.field_meta).tags = "PII"]"#);
    let mut registry = check(vec![(register("s", &plain), "1/1")]);
    let found = |registry: &Registry| {
        registry.lookup(&Subject::parse("s"), tagged.clone(), false).unwrap().1.id
    };
    // Version 0.1.0 stored the tagged descriptor in this form.
    assert_eq!(found(&registry), 1);
    assert_eq!(run(&mut registry, register("t", &tagged)), "2/1");
    assert_eq!(run(&mut registry, register("s", &tagged)), "2/2");
    assert_eq!(found(&registry), 2);
}

#[test]
fn patterns_are_accepted_whether_or_not_the_engine_supports_them() {
    let register = |subject: &str, schema: serde_json::Value| Request::Register {
        subject: Subject::parse(subject),
        schema: SchemaRequest { schema_type: SchemaType::Json, ..avro(&schema.to_string()) },
        id: None,
        version: None,
    };
    let string = |pattern: &str| serde_json::json!({"type": "string", "pattern": pattern});
    let object = |name: &str| {
        let names = serde_json::json!({r"^\p{L}{1,255}$": {"type": "string"}});
        let properties = serde_json::json!({name: {"type": "string"}});
        serde_json::json!({"type": "object", "patternProperties": names, "properties": properties})
    };
    check(vec![
        (register("a", string(r"^[\p{L}\p{N} ]{1,255}$")), "1/1"),
        (register("a", serde_json::json!({"type": "string"})), "2/2"),
        (register("b", string(r"[^\uD800-\uDFFF]\p{javaMirrored}")), "3/1"),
        (register("c", string("(")), "42201"),
        (register("d", object("a")), "4/1"),
        (register("d", object("ä")), "5/2"),
        (register("d", object("1")), "6/3"),
        // The pattern covers the removed property "ä", but not "1".
        (register("d", object("b")), "409"),
    ]);
}

#[test]
fn unreadable_records_keep_their_ids_and_versions() {
    let key = |version: i32| {
        format!(r#"{{"keytype":"SCHEMA","subject":"s","version":{version},"magic":1}}"#)
    };
    let mut registry = check(vec![(register("s", A), "1/1")]);
    // One record with an unknown format and ID 7, and one without a readable ID.
    let strange = r#"{"subject":"s","version":2,"id":7,"schemaType":"OWN","schema":"?"}"#;
    for (version, value) in [(2, strange), (3, r#"{"id":"#)] {
        assert!(Entry::decode(key(version).as_bytes(), Some(value.as_bytes())).is_err());
        registry.apply_unread(key(version).as_bytes(), Some(value.as_bytes()));
    }
    for other in [r#"{"keytype":"MODE","magic":0}"#, "?"] {
        registry.apply_unread(other.as_bytes(), Some(b"?"));
    }
    assert_eq!((registry.last_id("."), registry.last_id(".eu")), (8, 0));
    assert_eq!(
        registry.versions(&Subject::parse("s"), true).expect("the value is present").len(),
        1
    );
    let mut topic = BTreeMap::new();
    for (request, expected) in [(register("s", A_B), (9, 4)), (register("t", "\"int\""), (10, 1))] {
        let (response, entries) = registry.decide_change(request).expect("the request is accepted");
        let (id, version) = expected;
        assert_eq!(response, Response::Registered { id, version });
        apply(&mut registry, &entries);
        topic.extend(entries.iter().map(Entry::encode));
    }
    // After compaction, only these records follow the record without an ID.
    let mut restarted = Registry::default();
    restarted.apply_unread(key(3).as_bytes(), Some(b"?"));
    for (key, value) in &topic {
        let entry =
            Entry::decode(key, value.as_deref()).expect("readable").expect("a known record type");
        restarted.apply_written(key, &entry, 1);
    }
    assert_eq!(run(&mut restarted, register("s", "\"long\"")), "409");
    assert_eq!(run(&mut restarted, register("u", "\"long\"")), "11/1");
}

#[test]
fn ids_that_an_import_replaces_are_not_reused() {
    let mut registry = check(vec![
        (mode(Some("s"), Mode::Import), "done"),
        (import("s", A, 7, 1), "7/1"),
        (import("t", A, 7, 1), "42205"),
    ]);
    let (_, entries) =
        registry.decide_change(import("s", A_B, 3, 1)).expect("the request is accepted");
    apply(&mut registry, &entries);
    // The record for ID 7 is compacted away.
    let mut restarted = Registry::default();
    apply(&mut restarted, &entries);
    assert_eq!(run(&mut restarted, register("t", "\"int\"")), "8/1");
}

#[test]
fn schema_with_several_ids_has_the_same_one_in_every_order_of_records() {
    let value = |subject: &str, id: i32| {
        let value = format!(
            r#"{{"subject":"{subject}","version":1,"id":{id},"schema":"\"int\"","deleted":false}}"#
        );
        (format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#), value)
    };
    let records = [value("a", 5), value("b", 3), value("c", 9)];
    for order in [[0, 1, 2], [2, 0, 1], [1, 2, 0]] {
        let mut registry = Registry::default();
        let records = order.map(|index| &records[index]);
        topic(&mut registry, &records.map(|(key, value)| (key.as_str(), Some(value.as_str()))));
        assert_eq!(run(&mut registry, register("d", "\"int\"")), "3/1");
        assert_eq!(run(&mut registry, delete("d", false)), "[1]");
        assert_eq!(run(&mut registry, delete("b", false)), "[1]");
        // A soft-deleted schema keeps its ID until it is hard-deleted.
        assert_eq!(run(&mut registry, register("e", "\"int\"")), "3/1");
    }
}

#[test]
fn ids_and_versions_do_not_overflow() {
    let mut registry = check(vec![
        (mode(Some("s"), Mode::Import), "done"),
        (import("s", A, i32::MAX, i32::MAX), "2147483647/2147483647"),
        (mode(Some("s"), Mode::Readwrite), "done"),
        (register("t", "\"int\""), "42205"),
    ]);
    assert_eq!(run(&mut registry, register("s", A_B)), "42205");
}

#[test]
fn second_deletion_returns_confluents_error_message() {
    let registry = check(vec![(register("s", A), "1/1"), (delete("s", false), "[1]")]);
    let error = registry.decide_request(delete("s", false)).expect_err("already deleted");
    let expected = "Subject 's' was soft deleted.Set permanent=true to delete permanently";
    assert_eq!((error.number(), error.message.as_str()), (40404, expected));
}

#[test]
fn old_avro_schemas_may_have_names_that_are_rejected_today() {
    let text = |namespace: &str, name: &str, more: &str| {
        format!(
            r#"{{"type":"record","name":"{name}","namespace":"{namespace}","fields":[{{"name":"a","type":"int"}}{more}]}}"#
        )
    };
    let old = text("my-app", "Order-1", "");
    let key = |subject: &str| {
        format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#)
    };
    let value = |subject: &str, id: i32, schema: &str| {
        let value = serde_json::json!({
            "subject": subject, "version": 1, "id": id, "schema": schema, "deleted": false,
        });
        value.to_string()
    };
    let mut registry = Registry::default();
    let space = text("my-app", "Order", "");
    topic(
        &mut registry,
        &[(&key("s"), Some(&value("s", 1, &old))), (&key("t"), Some(&value("t", 2, &space)))],
    );
    let found = registry
        .lookup(&Subject::parse("s"), avro(&old), false)
        .expect("the lookup should succeed");
    assert_eq!((found.0, found.1.id), (1, 1));
    assert_eq!(run(&mut registry, register("s", &old)), "1/1");
    assert_eq!(run(&mut registry, register("u", &old)), "42201");
    // Compatibility checks ignore namespaces, so the schema can switch to a valid namespace.
    let more = r#",{"name":"b","type":"int"}"#;
    assert_eq!(run(&mut registry, register("t", &text("my_app", "Order", more))), "409");
    assert_eq!(run(&mut registry, register("t", &text("my_app", "Order", ""))), "3/2");
}

#[test]
fn schema_that_inherited_metadata_is_found_in_every_mode() {
    let properties = BTreeMap::from([("owner".to_owned(), "billing".to_owned())]);
    let metadata = Some(Metadata { properties, ..Metadata::default() });
    for mode in [Mode::Import, Mode::Readonly] {
        let schema = SchemaRequest { metadata: metadata.clone(), ..avro(A) };
        let config = Config { default_metadata: metadata.clone(), ..Config::default() };
        check(vec![
            (
                Request::Register { subject: Subject::parse("s"), schema, id: None, version: None },
                "1/1",
            ),
            (register("s", A_B), "2/2"),
            (
                Request::UpdateConfig { subject: Some(Subject::parse("t")), change: config.into() },
                "done",
            ),
            (register("t", A), "1/1"),
            (Request::SetMode { subject: None, mode, force: true }, "done"),
            (register("s", A_B), "2/2"),
            (register("t", A), "1/1"),
            (register("t", A_B), "42205"),
        ]);
    }
}

#[test]
fn latest_reservation_covers_the_ids_of_all_contexts() {
    let mut registry = Registry::default();
    registry.apply(&registry.reserve_ids_up_to(".", 7).expect("a record"));
    assert_eq!(registry.reserve_ids_up_to(".", 7), None);
    let mut compacted = Registry::default();
    compacted.apply(&registry.reserve_ids_up_to(".eu", 3).expect("a record"));
    assert_eq!(run(&mut compacted, register("s", A)), "8/1");
    assert_eq!(run(&mut compacted, register(":.eu:s", A)), "4/1");
}

#[test]
fn redpanda_record_that_is_later_than_its_sequence_has_lost_a_race() {
    let key = |seq: i64| format!(r#"{{"keytype":"SCHEMA","subject":"s","version":1,"seq":{seq}}}"#);
    let mut original = Registry::default();
    assert!(!original.has_lost_race(key(0).as_bytes(), 0));
    assert!(original.has_lost_race(key(0).as_bytes(), 1));
    assert!(!original.has_lost_race(br#"{"keytype":"NOOP"}"#, 2));

    // A copy of the topic has other offsets throughout.
    let mut copy = Registry::default();
    assert!(!copy.has_lost_race(key(0).as_bytes(), 5));
    assert!(!copy.has_lost_race(key(1).as_bytes(), 6));
}
