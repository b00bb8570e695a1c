//! Tests the MongoDB connectors against mongod.

mod fidelity;
mod large_events;
mod srv;
mod types;

use ottla_client::ConsumerRecord;
use ottla_connect::api::config::{Properties, Settings};
use ottla_connectors_mongodb::bson::{Bson, Document, Style};
use ottla_connectors_mongodb::client::Deployment;
use tokio::runtime::Runtime;

use crate::clients::stores::{
    DEAD_LETTERS, Platform, STRING_CONVERTERS, fixture, headers, json, until,
};
use crate::harness::server::{Server, program};

const SOURCE: &str = "connector.class=com.mongodb.kafka.connect.MongoSourceConnector";
const SINK: &str = "connector.class=com.mongodb.kafka.connect.MongoSinkConnector";
const EVENTS: &str =
    "change.data.capture.handler=com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler";

struct Mongo {
    server: Server,
    /// The `USER:PASSWORD@` prefix for commands that the test itself sends.
    login: &'static str,
    runtime: Runtime,
}

impl Mongo {
    /// Starts a server with additional arguments, or returns `None` if MongoDB is not installed.
    fn start(extra: &[&str]) -> Option<Mongo> {
        let program = program("mongod", "micromamba create -c conda-forge mongodb")?;
        let mut server = Server::prepare();
        let both = ["chain.pem", "key.pem"]
            .map(|name| std::fs::read(fixture(name)).expect("the read succeeds"));
        std::fs::write(server.directory().join("both.pem"), both.concat())
            .expect("the write succeeds");
        let usual = format!(
            "--dbpath . --bind_ip 127.0.0.1 --port {} --nounixsocket --wiredTigerCacheSizeGB 0.25
            --setParameter diagnosticDataCollectionEnabled=false --setParameter periodicNoopIntervalSecs=1",
            server.port
        );
        let arguments = usual.split_whitespace().chain(extra.iter().copied()).map(str::to_owned);
        server.start(&program, &arguments.collect::<Vec<_>>());
        Some(Mongo { server, login: "", runtime: Runtime::new().expect("the runtime starts") })
    }

    /// Starts the only member of a replica set.
    fn primary() -> Option<Mongo> {
        let mongo = Mongo::start(&["--replSet", "rs0", "--oplogSize", "50"])?;
        let members = format!("[{{_id: 0, host: '{}'}}]", mongo.address());
        mongo.run("admin", &format!("{{replSetInitiate: {{_id: 'rs0', members: {members}}}}}"));
        mongo.await_primary();
        Some(mongo)
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.server.port)
    }

    fn uri(&self) -> String {
        format!("connection.uri=mongodb://{}/?replicaSet=rs0", self.address())
    }

    /// Sends a command directly to this server. An error is returned in the `failure` field.
    fn query(&self, database: &str, command: &str) -> Document {
        let uri = format!("mongodb://{}{}/?directConnection=true", self.login, self.address());
        let properties = Properties::from([("connection.uri".to_owned(), uri)]);
        let deployment =
            Deployment::new(&properties, &Settings::default()).expect("the config is valid");
        let reply = self.runtime.block_on(async {
            let mut connection = match self.login {
                "" => deployment.handshake(&deployment.uri.seeds[0]).await?.0,
                _ => deployment.connect().await?,
            };
            connection.io_timeout = deployment.uri.socket_timeout;
            connection.run(database, Document::parse(command).expect(command)).await
        });
        reply.unwrap_or_else(|failure| {
            Document::from_field("failure", failure.error.message.as_str())
        })
    }

    fn run(&self, database: &str, command: &str) {
        let reply = self.query(database, command);
        let has_failed = ["failure", "writeErrors"].iter().any(|name| reply.get(name).is_some());
        assert!(!has_failed, "{command}: {}", reply.to_json(Style::Relaxed));
    }

    fn await_primary(&self) {
        let hello = || self.query("admin", "{hello: 1}").to_json(Style::Relaxed);
        until(hello, |hello| hello.contains(r#""isWritablePrimary": true"#));
    }

    /// Inserts documents with these IDs.
    fn insert(&self, database: &str, collection: &str, ids: std::ops::Range<u32>, extra: &str) {
        let documents: String = ids.map(|id| format!("{{_id: {id}, {extra}}},")).collect();
        self.run(database, &format!("{{insert: '{collection}', documents: [{documents}]}}"));
    }

    /// Returns all documents in a collection, sorted by ID.
    fn all(&self, database: &str, collection: &str, style: Style) -> String {
        let find = format!("{{find: '{collection}', sort: {{_id: 1}}, batchSize: 10000}}");
        let reply = self.query(database, &find);
        reply.get_path("cursor.firstBatch").unwrap_or(&Bson::Document(reply.clone())).to_json(style)
    }

    fn expect(&self, database: &str, collection: &str, documents: &str) {
        until(|| self.all(database, collection, Style::Relaxed), |all| all == documents);
    }

    /// Waits until the collection `copy` equals `original`, types included.
    fn expect_copy(&self, database: &str, original: &str, copy: &str) {
        let expected = self.all(database, original, Style::Canonical);
        assert!(expected.starts_with("[{"), "{expected}");
        until(|| self.all(database, copy, Style::Canonical), |all| all == expected);
    }
}

/// Waits until a source's offsets contain `text`.
fn await_offset(platform: &Platform, connector: &str, text: &str) -> String {
    let path = format!("/connectors/{connector}/offsets");
    until(|| platform.worker().send("GET", &path, None).1, |offsets| offsets.contains(text))
}

fn values(records: &[ConsumerRecord]) -> Vec<&str> {
    records.iter().map(|record| record.value_str().unwrap_or("null")).collect()
}

#[test]
fn quick_start_works_as_pasted_and_streams_survive_their_collections() {
    let Some(mongo) = Mongo::primary() else { return };
    let platform = Platform::start(&["quickstart.sampleData", "all", "__mongodb_heartbeats"]);
    let pipeline = r#"[{"$match": {"operationType": "insert"}}, {$addFields : {"fullDocument.travel":"MongoDB Kafka Connector"}}]"#;
    let source = format!("{SOURCE}\n{}\ndatabase=quickstart\ncollection=sampleData", mongo.uri());
    platform.configure("mongo-source", &format!("{source}\npipeline={pipeline}"));
    let sink = "database=quickstart\ncollection=topicData\ntopics=quickstart.sampleData";
    platform.configure("mongo-sink", &format!("{SINK}\n{}\n{sink}\n{EVENTS}", mongo.uri()));
    let partition = format!(r#"{{"ns":"mongodb://{}/quickstart.sampleData"}}"#, mongo.address());
    await_offset(&platform, "mongo-source", &partition);
    mongo.insert("quickstart", "sampleData", 1..2, "hello: 'world'");
    let first = r#"{"_id": 1, "hello": "world", "travel": "MongoDB Kafka Connector"}"#;
    mongo.expect("quickstart", "topicData", &format!("[{first}]"));
    mongo.run("quickstart", "{drop: 'sampleData'}");
    mongo.insert("quickstart", "sampleData", 2..3, "");
    let second = r#"{"_id": 2, "travel": "MongoDB Kafka Connector"}"#;
    mongo.expect("quickstart", "topicData", &format!("[{first}, {second}]"));

    mongo.insert("other", "c", 7..10, "n: NumberLong(1)");
    let everything = r#"startup.mode=copy_existing
        startup.mode.copy.existing.namespace.regex=^other\.|sample
        startup.mode.copy.existing.pipeline=[{$match: {_id: {$gt: 2, $lt: 9}}}]
        topic.namespace.map={"*": "all"}
        heartbeat.interval.ms=1
        poll.await.time.ms=100
        batch.size=1
        server.api.version=1"#;
    platform
        .configure("all", &format!("{SOURCE}\n{}\n{everything}\n{STRING_CONVERTERS}", mongo.uri()));
    await_offset(&platform, "all", r#""HEARTBEAT":"true""#);
    mongo.run("other", "{delete: 'c', deletes: [{q: {_id: 7}, limit: 1}]}");
    let records = platform.read("all", |records| records.len() >= 3);
    let copied = r#"{"_id": {"_id": 7, "copyingData": true}, "operationType": "insert", "documentKey": {"_id": 7}, "fullDocument": {"_id": 7, "n": {"$numberLong": "1"}}, "ns": {"db": "other", "coll": "c"}}"#;
    assert_eq!(values(&records)[0], copied);
    assert!(values(&records)[2].contains(r#""operationType": "delete""#), "{records:?}");
    assert_eq!(records[2].key.as_deref(), Some(&br#"{"_id": 7}"#[..]));
    let beat = platform.read("__mongodb_heartbeats", |records| !records.is_empty()).remove(0);
    assert!(beat.value.is_none() && beat.key.is_some_and(|key| key.starts_with(br#"{"_data": "#)));
}

#[test]
fn a_copy_follows_its_collection_over_crashes_bad_records_and_new_fields() {
    let Some(mut mongo) = Mongo::primary() else { return };
    let mut platform = Platform::start(&["d.a", "dead"]);
    let update = |mongo: &Mongo, filter: &str, change: &str| {
        mongo.run(
            "d",
            &format!("{{update: 'a', updates: [{{q: {filter}, u: {change}, multi: true}}]}}"),
        );
    };
    let long = format!("'{}'", "x".repeat(100));
    mongo.insert("d", "a", 0..300, "old: NumberDecimal('1.50'), at: {$date: -5}, n: NumberLong(1)");
    mongo.run("d", "{create: 'b', validator: {bad: {$exists: false}}}");
    let source = "database=d\ncollection=a\nstartup.mode=copy_existing\npoll.max.batch.size=7";
    platform
        .configure("source", &format!("{SOURCE}\n{}\n{source}\n{STRING_CONVERTERS}", mongo.uri()));
    let sink = format!(
        "topics=d.a\ndatabase=d\ncollection=b\n{EVENTS}\n{STRING_CONVERTERS}\n{DEAD_LETTERS}"
    );
    platform.configure("sink", &format!("{SINK}\n{}\n{sink}", mongo.uri()));
    mongo.expect_copy("d", "a", "b");

    platform.write("d.a", [("key", "no JSON")]);
    mongo.insert("d", "a", 300..301, "bad: true");
    mongo.insert("d", "a", 301..302, &format!("list: [{long}, {long}, {long}]"));
    mongo.run("d", "{delete: 'a', deletes: [{q: {_id: 300}, limit: 1}]}");
    update(&mongo, "{_id: 301}", "[{$set: {list: {$slice: ['$list', 2]}}}]");
    let dead = platform.read("dead", |records| records.len() >= 2);
    assert!(headers(&dead[0]).contains("invalid JSON"), "{dead:?}");
    assert!(headers(&dead[1]).contains("failed validation"), "{dead:?}");

    update(&mongo, "{_id: {$lt: 200}}", "{$set: {new: {a: [1.5]}}, $unset: {old: 1}}");
    mongo.server.kill();
    mongo.server.restart();
    mongo.await_primary();
    update(&mongo, "{_id: {$gt: 100}}", "{$inc: {n: 1}}");
    mongo.expect_copy("d", "a", "b");

    mongo.insert("d", "a", 400..500, "");
    platform.kill_worker();
    mongo.run("d", "{delete: 'a', deletes: [{q: {_id: {$mod: [3, 0]}}, limit: 0}]}");
    platform.start_worker();
    mongo.expect_copy("d", "a", "b");
    platform.worker().wait_for_states("source", "RUNNING,RUNNING");
}

#[test]
fn a_copy_that_is_broken_off_keeps_its_token_and_a_gap_is_an_error() {
    let Some(mongo) = Mongo::primary() else { return };
    let platform = Platform::start(&["d.a", "d.other"]);
    mongo.insert("d", "a", 0..6, "n: 1");
    mongo.insert("d", "a", 6..7, "n: 'text'");
    let source = format!(
        "{SOURCE}\n{}\n{STRING_CONVERTERS}\ndatabase=d\ncollection=a\noffset.partition.name=p\ncopy.existing=true\nbatch.size=2",
        mongo.uri()
    );
    let failing = r#"output.format.value=schema
        output.schema.value={"type":"record","name":"r","fields":[{"name":"fullDocument.n","type":"int"}]}"#;
    platform.configure("source", &format!("{source}\n{failing}"));
    let status = platform.worker().wait_for_states("source", "RUNNING,FAILED");
    assert!(status.contains("fullDocument.n does not fit"), "{status}");
    await_offset(&platform, "source", r#""copy":"true""#);
    mongo.run("d", "{delete: 'a', deletes: [{q: {_id: 0}, limit: 1}]}");
    platform.configure("source", &source);
    let has = |text: &'static str| {
        move |records: &[ConsumerRecord]| values(records).iter().any(|value| value.contains(text))
    };
    let records = platform.read("d.a", has(r#""operationType": "delete""#));
    assert!(has(r#""n": "text""#)(&records), "{records:?}");

    // An event's resume token is not valid for another collection's change stream.
    let event =
        Document::parse(values(&records).last().expect("the entry exists")).expect("an event");
    let token = event.document("_id").expect("a token").to_json(Style::Relaxed);
    let offsets =
        format!(r#"{{"offsets":[{{"partition":{{"ns":"p"}},"offset":{{"_id":{token:?}}}}}]}}"#);
    let worker = platform.worker();
    worker.send("PUT", "/connectors/source/stop", None);
    worker.wait_for_states("source", "STOPPED");
    let (status, response) = worker.send("PATCH", "/connectors/source/offsets", Some(&offsets));
    assert_eq!(status, 200, "{response}");
    let other = format!("{source}\ncollection=other\nerrors.tolerance=all");
    platform.configure("source", &other);
    mongo.insert("d", "other", 0..1, "");
    worker.send("PUT", "/connectors/source/resume", None);
    let status = worker.wait_for_states("source", "RUNNING,FAILED");
    assert!(status.contains("changes are missing"), "{status}");
    platform.configure("source", &format!("{other}\nmongo.errors.tolerance=all"));
    platform.read("d.other", has("copyingData"));
}

#[test]
fn connectors_find_the_primary_and_follow_it_when_it_steps_down() {
    let Some(first) = Mongo::primary() else { return };
    let second = Mongo::start(&["--replSet", "rs0", "--oplogSize", "50"]).expect("installed");
    let platform = Platform::start(&["d.a"]);
    let one = first.address();
    let other = second.address();
    let members = format!("[{{_id: 0, host: '{one}'}}, {{_id: 1, host: '{other}'}}]");
    let set = format!(
        "_id: 'rs0', version: 9, members: {members}, settings: {{heartbeatIntervalMillis: 200}}"
    );
    let succeed = |mongo: &Mongo, command: &str| {
        until(
            || mongo.query("admin", command).to_json(Style::Relaxed),
            |reply| !reply.contains("failure"),
        )
    };
    succeed(&first, &format!("{{replSetReconfig: {{{set}}}}}"));
    let common = format!("{}\n{STRING_CONVERTERS}\ndatabase=d", second.uri());
    let source = "collection=a\npublish.full.document.only=true\npublish.full.document.only.tombstone.on.delete=true";
    platform.configure("source", &format!("{SOURCE}\n{common}\n{source}"));
    let sink = "topics=d.a\ncollection=b\ndelete.on.null.values=true
        document.id.strategy=com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInKeyStrategy";
    platform.configure("sink", &format!("{SINK}\n{common}\n{sink}"));
    await_offset(&platform, "source", "_data");
    first.insert("d", "a", 0..50, "");
    first.expect_copy("d", "a", "b");
    succeed(&first, "{replSetStepDown: 600, secondaryCatchUpPeriodSecs: 5}");
    second.await_primary();
    second.insert("d", "a", 50..100, "");
    second.run("d", "{delete: 'a', deletes: [{q: {_id: {$lt: 10}}, limit: 0}]}");
    second.expect_copy("d", "a", "b");
}

#[test]
fn writes_go_over_tls_with_hidden_credentials() {
    let root = fixture("root.pem");
    let tls =
        ["--tlsMode", "preferTLS", "--tlsCertificateKeyFile", "both.pem", "--tlsCAFile", &root];
    let Some(mut mongo) = Mongo::start(&[&tls[..], &["--auth"]].concat()) else { return };
    mongo.run("admin", "{createUser: 'a,n=n', pwd: 'xyzzy@1', roles: ['root']}");
    mongo.login = "a%2Cn%3Dn:xyzzy%401@";
    mongo.run(
        "d",
        "{createUser: 'old', pwd: 'xyzzy', roles: ['readWrite'], mechanisms: ['SCRAM-SHA-1']}",
    );
    let platform = Platform::start(&["t", "dead"]);
    let deep = format!("{}1{}", "{a: ".repeat(210), "}".repeat(210));
    platform.write("t", ["{n: 1}", "{to: 'a$b'}", &deep, "{n: 2}"].map(|value| ("key", value)));
    let sink = |name: &str, login: &str, extra: &str| {
        let keys = fixture("keystore.p12");
        let trusted = fixture("truststore.jks");
        let lines = format!(
            "{SINK}\n{STRING_CONVERTERS}\ntopics=t\ndatabase=d\ncollection={name}\nmongo.errors.tolerance=data
            connection.uri=mongodb://{login}{}/d?tls=true{}
            connection.ssl.truststore={trusted}\nconnection.ssl.truststorePassword=secret
            connection.ssl.keystore={keys}\nconnection.ssl.keystorePassword=secret
            document.id.strategy=com.mongodb.kafka.connect.sink.processor.id.strategy.KafkaMetaDataStrategy
            namespace.mapper=com.mongodb.kafka.connect.sink.namespace.mapping.FieldPathNamespaceMapper
            namespace.mapper.value.collection.field=to\n{extra}",
            mongo.address(),
            if login == mongo.login { "&authSource=admin" } else { "" },
        );
        platform.configure(name, &lines);
        lines
    };
    let inserts = "writemodel.strategy=com.mongodb.kafka.connect.sink.writemodel.strategy.InsertOneDefaultStrategy";
    let right = sink("new", mongo.login, DEAD_LETTERS);
    sink("old", "old:xyzzy@", inserts);
    sink("wrong", "old:xyzzy2@", "");
    sink("anonymous", "", "");
    sink(
        "distrustful",
        mongo.login,
        &format!(
            "connection.ssl.truststore={}\nconnection.ssl.truststorePassword=",
            fixture("names.pem")
        ),
    );
    for name in ["new", "old"] {
        mongo.expect("d", name, r#"[{"_id": "t#0#0", "n": 1}, {"_id": "t#0#3", "n": 2}]"#);
    }
    assert_eq!(
        values(&platform.read("dead", |records| records.len() >= 2)),
        ["{to: 'a$b'}", &deep]
    );
    let worker = platform.worker();
    for (name, reason) in
        [("wrong", "error 18"), ("anonymous", "error 13"), ("distrustful", "TLS with MongoDB")]
    {
        let status = worker.wait_for_states(name, "RUNNING,FAILED");
        assert!(status.contains(reason) && !status.contains("xyzzy"), "{status}");
    }
    let path = "/connector-plugins/MongoSink/config/validate";
    let (status, validated) = worker.send("PUT", path, Some(&json("new", &right)));
    assert!(
        status == 200 && !validated.contains("xyzzy") && !validated.contains("\"secret\""),
        "{validated}"
    );
}
