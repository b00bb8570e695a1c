//! Tests that unusual field names survive a copy, and that IDs made from offsets do not collide.

use super::{EVENTS, Mongo, SINK, SOURCE, await_offset, values};
use crate::clients::stores::{Platform, STRING_CONVERTERS, json};

/// Makes the transform `r` depend on each record.
const UNLESS_TOMBSTONE: &str = "transforms.r.predicate=p\ntransforms.r.negate=true\npredicates=p
    predicates.p.type=org.apache.kafka.connect.transforms.predicates.RecordIsTombstone";

#[test]
fn documents_keep_their_field_names_and_do_not_replace_each_other() {
    let Some(mongo) = Mongo::primary() else { return };
    let platform = Platform::start(&["d.a", "e.a", "app1", "app2", "other", "shared", "f.a"]);
    field_names(&mongo, &platform);
    replaced_collections(&mongo, &platform);
    dropped_views(&mongo, &platform);
    offset_ids(&mongo, &platform);
    preflight(&mongo, &platform);
}

fn field_names(mongo: &Mongo, platform: &Platform) {
    let common = format!("{}\n{STRING_CONVERTERS}\ndatabase=d", mongo.uri());
    platform.configure("source", &format!("{SOURCE}\n{common}\ncollection=a"));
    platform.configure("sink", &format!("{SINK}\n{common}\ntopics=d.a\ncollection=b\n{EVENTS}"));
    await_offset(platform, "source", "_data");
    // The server reports an update as a replacement unless most of the document is unchanged.
    let long = format!("'{}'", "x".repeat(200));
    let list = |number: u32| format!("[{long}, {{long: {long}, 'x.y': {number}}}, {long}]");
    let fields = format!("a: {{b: 1, '0': 1}}, 'a.b': 1, $p: 1, list: {0}, $list: {0}", list(1));
    mongo.insert("d", "a", 0..1, &fields);
    let update = |change: &str| {
        mongo.run("d", &format!("{{update: 'a', updates: [{{q: {{}}, u: {change}}}]}}"));
        mongo.expect_copy("d", "a", "b");
    };
    update("{$set: {'a.b': 2, 'a.0': 2}}");
    for (name, value) in [
        ("a.b", "3"),
        ("$p", "{$literal: '$a'}"),
        ("list", &format!("{{$literal: {}}}", list(2))),
        ("$list", &format!("[{long}]")),
        ("$list", &format!("[{long}, 5]")),
        ("a.b", "'$$REMOVE'"),
    ] {
        let field = format!("field: {{$literal: '{name}'}}, input: '$$ROOT', value: {value}");
        update(&format!("[{{$replaceWith: {{$setField: {{{field}}}}}}}]"));
    }
    let records = platform.read("d.a", |records| records.len() >= 8);
    let events = values(&records);
    assert!(events[1..].iter().all(|event| event.contains("updatedFields")), "{events:?}");
    assert!(!events[0].contains("updateDescription"), "{events:?}");
    for added in ["collectionUUID", "disambiguatedPaths"] {
        assert!(!events[1].contains(added), "{}", events[1]);
    }
}

/// Continues with the connectors of `field_names`, and adds two with other formats.
fn replaced_collections(mongo: &Mongo, platform: &Platform) {
    let out = |database: &str, ids: std::ops::Range<u32>| {
        mongo.insert(database, "input", ids.clone(), "n: 1");
        let stages = format!("[{{$match: {{_id: {{$gte: {}}}}}}}, {{$out: 'a'}}]", ids.start);
        mongo.run(database, &format!("{{aggregate: 'input', pipeline: {stages}, cursor: {{}}}}"));
    };
    out("d", 1..4);
    mongo.expect_copy("d", "a", "b");
    mongo.run("d", "{drop: 'a'}");
    mongo.expect("d", "b", "[]");
    mongo.insert("d", "a", 9..10, "");
    mongo.expect_copy("d", "a", "b");

    // The collections `a` and `kept` share a topic.
    let uri = mongo.uri();
    let shared = r#"topic.namespace.map={"*": "shared"}"#;
    platform.configure("shared", &format!("{SOURCE}\n{uri}\ndatabase=f\n{shared}"));
    let sink = format!("{SINK}\n{uri}\ndatabase=g");
    platform.configure("events", &format!("{sink}\ntopics=shared\ncollection=events\n{EVENTS}"));
    let only = "database=f\ncollection=a\npublish.full.document.only=true
        publish.full.document.only.tombstone.on.delete=true";
    platform.configure("only", &format!("{SOURCE}\n{uri}\n{only}"));
    let keyed = "topics=f.a\ncollection=documents\ndelete.on.null.values=true
        document.id.strategy=com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInKeyStrategy";
    platform.configure("documents", &format!("{sink}\n{keyed}"));
    await_offset(platform, "shared", "_data");
    await_offset(platform, "only", "_data");
    mongo.insert("f", "a", 1..3, "");
    mongo.insert("f", "kept", 5..6, "");
    mongo.insert("f", "new", 2..4, "n: 1");
    mongo.run("admin", "{renameCollection: 'f.new', to: 'f.a', dropTarget: true}");
    let renamed = r#"{"_id": 2, "n": 1}, {"_id": 3, "n": 1}"#;
    mongo.expect("g", "events", &format!(r#"[{renamed}, {{"_id": 5}}]"#));
    mongo.expect("g", "documents", &format!("[{renamed}]"));
    mongo.run("admin", "{renameCollection: 'f.a', to: 'h.a'}");
    mongo.expect("g", "events", r#"[{"_id": 5}]"#);
    mongo.expect("g", "documents", "[]");
    for name in ["source", "sink", "shared", "events", "only", "documents"] {
        let status = platform.worker().wait_for_states(name, "RUNNING,RUNNING");
        assert!(!status.contains("warnings"), "{status}");
    }
}

fn dropped_views(mongo: &Mongo, platform: &Platform) {
    let source = format!("{SOURCE}\n{}\n{STRING_CONVERTERS}\ndatabase=e", mongo.uri());
    platform.configure("views", &source);
    await_offset(platform, "views", "_data");
    mongo.run("e", "{create: 'a', viewOn: 'b'}");
    mongo.run("e", "{drop: 'a'}");
    mongo.insert("e", "a", 0..1, "n: 1");
    mongo.run("e", "{drop: 'a'}");
    let records = platform.read("e.a", |records| records.len() >= 2);
    let events = values(&records);
    assert!(events[0].contains("insert") && events[1].contains("drop"), "{events:?}");
}

fn offset_ids(mongo: &Mongo, platform: &Platform) {
    platform.write("app1", [("key", "{n: 1}")]);
    platform.write("app2", [("key", "{n: 2}")]);
    let sink = format!(
        "{SINK}\n{}\n{STRING_CONVERTERS}\ndatabase=d\nconsumer.override.metadata.max.age.ms=200
        document.id.strategy=com.mongodb.kafka.connect.sink.processor.id.strategy.KafkaMetaDataStrategy
        transforms=r\ntransforms.r.type=RegexRouter\ntransforms.r.regex=.*\ntransforms.r.replacement=logs",
        mongo.uri()
    );
    platform.configure("merged", &format!("{sink}\ntopics.regex=app.*\ntasks.max=2"));
    platform.configure("renamed", &format!("{sink}\ntopics=app1\ncollection=one"));
    platform.configure(
        "by-record",
        &format!("{sink}\ntopics=app2,other\ncollection=some\n{UNLESS_TOMBSTONE}"),
    );
    mongo.expect("d", "some", r#"[{"_id": "logs#0#0", "n": 2}]"#);
    platform.write("other", [("key", "{n: 4}")]);
    mongo.expect("d", "some", r#"[{"_id": "logs#0#0", "n": 2}, {"_id": "logs#0#0#1", "n": 4}]"#);
    mongo.expect("d", "logs", r#"[{"_id": "app1#0#0", "n": 1}, {"_id": "app2#0#0", "n": 2}]"#);
    mongo.expect("d", "one", r#"[{"_id": "logs#0#0", "n": 1}]"#);
    platform.worker().send("PUT", "/connectors/renamed/stop", None);
    platform.worker().wait_for_states("renamed", "STOPPED");
    mongo.runtime.block_on(platform.node.delete("app1"));
    platform.write("app1", [("key", "{n: 3}")]);
    platform.worker().send("PUT", "/connectors/renamed/resume", None);
    mongo.expect("d", "one", r#"[{"_id": "logs#0#0", "n": 1}, {"_id": "logs#0#0#1", "n": 3}]"#);
}

fn preflight(mongo: &Mongo, platform: &Platform) {
    for (setting, expected) in [
        ("", r#""error_count":0"#),
        ("server.api.version=1\nserver.api.strict=true", r#""error_count":0"#),
        ("pipeline=[{$nothing: 1}]", "Unrecognized pipeline stage"),
    ] {
        let config = json("checked", &format!("{SOURCE}\n{}\ndatabase=d\n{setting}", mongo.uri()));
        let path = "/connector-plugins/MongoSource/config/validate";
        let (_, response) = platform.worker().send("PUT", path, Some(&config));
        assert!(response.contains(expected), "{setting}: {response}");
    }
}
