//! Schemas keep their IDs, whether a mirror copies `_schemas` or imports them over REST.

use std::net::SocketAddrV4;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::fixture::{Pair, start_cluster};
use crate::clients::http::server::{HttpServer, RecordedRequest};
use crate::harness::child::ChildProcess;
use crate::harness::cluster::Cluster;
use crate::harness::node::unique_host;
use crate::harness::service::{Service, request};
use crate::harness::wait::{WAIT_TIMEOUT, retry, until, until_true};

const REGISTRY_PORT: u16 = 8081;
const CONNECT_PORT: u16 = 8083;
const SQL_PORT: u16 = 8088;

const PROMOTE: &str = "--promote --mirror m --topics .*";
const STOP: &str = "--stop --mirror m --topics .*";
const VERIFY: &str = "--verify --mirror m";

/// A schema that changes when it is formatted or normalized.
const UNFORMATTED: &str = r#"{ "type": "object",  "title": "T" }"#;

/// A registry or a SQL server.
#[derive(Clone, Copy)]
struct Rest(SocketAddrV4);

impl Rest {
    fn embedded(cluster: &Cluster, port: u16) -> Rest {
        Rest(SocketAddrV4::new(*cluster.setup(1).address().ip(), port))
    }

    fn send(self, method: &str, path: &str, body: &Value) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (_, response) = until("a response", || request(self.0, method, path, &body));
        serde_json::from_str(&response).expect("the response is JSON")
    }

    fn get(self, path: &str) -> Value {
        self.send("GET", path, &Value::Null)
    }

    #[track_caller]
    fn change(self, method: &str, path: &str, body: &Value) {
        let response = self.send(method, path, body);
        assert!(response["error_code"].is_null(), "{method} {path}: {response}");
    }

    /// Registers the schema that [`record`] returns for `name`.
    fn register(self, subject: &str, name: &str) -> Value {
        self.send(
            "POST",
            &format!("/subjects/{subject}/versions"),
            &json!({ "schema": record(name) }),
        )
    }

    /// Returns all versions, without the times at which they were written.
    fn versions(self) -> Value {
        let mut versions = self.get("/schemas?deleted=true&subjectPrefix=:*:");
        for version in versions.as_array_mut().expect("a list of versions") {
            version["ts"].take();
        }
        versions
    }

    #[track_caller]
    fn wait_until_equal(self, other: Rest) {
        let expected = other.versions();
        retry(WAIT_TIMEOUT, || match self.versions() {
            found if found == expected => Ok(()),
            found => Err(format!("{found} instead of {expected}")),
        });
    }

    fn as_source(self) -> String {
        format!("ottla.schemas.url=http://{}\n", self.0)
    }
}

fn record(name: &str) -> String {
    format!(r#"{{"type":"record","name":"{name}","fields":[]}}"#)
}

/// Starts two clusters with embedded services. Returns the source's and the destination's registry too.
fn start() -> (Pair, Rest, Rest) {
    let start = || {
        start_cluster(1, "transaction.state.log.num.partitions=1\n", |setup| {
            let host = *setup.address().ip();
            setup
                .set("ottla.registry.listener", format!("{host}:{REGISTRY_PORT}"))
                .set("ottla.sql.listener", format!("{host}:{SQL_PORT}"))
        })
    };
    let pair = Pair { source: start(), destination: start() };
    pair.source.client(1).create_topic("orders", 1, &[]);
    let source = Rest::embedded(&pair.source, REGISTRY_PORT);
    let destination = Rest::embedded(&pair.destination, REGISTRY_PORT);
    (pair, source, destination)
}

#[track_caller]
fn assert_read_only(registry: Rest, subject: &str, reason: &str) {
    let response = registry.register(subject, "Rejected");
    assert!(response["error_code"] == 42205 && response.to_string().contains(reason), "{response}");
}

#[test]
fn running_registries_follow_a_mirrored_topic_there_and_back() {
    let (pair, old, embedded) = start();
    let settings = format!("kafkastore.bootstrap.servers={}\n", pair.destination.bootstrap());
    let directory = pair.destination.setup(1).directory().join("registry");
    let standalone = Rest(SocketAddrV4::new(unique_host(), REGISTRY_PORT));
    let mut process = Service::registry(&directory, standalone.0, &settings);
    process.start();
    assert_eq!(embedded.versions(), json!([]));
    assert_eq!(old.register("a", "A")["id"], 1);

    pair.create("");
    embedded.wait_until_equal(old);
    standalone.wait_until_equal(old);
    assert_read_only(standalone, "b", "the mirror 'm'");
    process.process.stop();
    assert_read_only(embedded, "b", "the mirror 'm'");
    assert_eq!(embedded.register("a", "A")["id"], 1, "serializers can register a known schema");
    assert_eq!(old.register("b", "B")["id"], 2);
    pair.wait_until_copied("_schemas");
    pair.run(VERIFY).success();
    pair.run(PROMOTE).success();
    assert_eq!(embedded.register("c", "C")["id"], 3);

    assert_eq!(old.register("stray", "Stray")["id"], 3);
    let pair = pair.reversed();
    pair.create("");
    old.wait_until_equal(embedded);
    assert_eq!(old.get("/schemas/ids/3")["schema"], record("C"));
    assert_read_only(old, "d", "the mirror 'm'");
    pair.run(PROMOTE).success();
    assert_eq!(old.register("stray", "Stray")["id"], 4);
}

#[track_caller]
fn assert_exits_while_mirrored(pair: &Pair, subcommand: &str, settings: &str) {
    let setup = pair.destination.setup(1);
    let file = setup.directory().join(format!("{subcommand}.properties"));
    let text = format!("listeners=http://{}:0\n{settings}", unique_host());
    std::fs::write(&file, text).expect("the directory is writable");
    let mut child =
        ChildProcess::spawn(setup.command().arg(subcommand).arg(file)).expect("the server starts");
    let status = child.wait_for_exit(WAIT_TIMEOUT).expect("the server exits");
    let output = child.output();
    assert!(!status.success() && output.contains("the mirror 'm' still copies"), "{output}");
    assert!(output.contains("--promote"), "{output}");
}

#[test]
fn sql_and_connect_start_only_after_their_state_topics_have_stopped() {
    let (pair, ..) = start();
    let servers = format!("bootstrap.servers={}\n", pair.destination.bootstrap());
    let converter = "org.apache.kafka.connect.json.JsonConverter";
    let worker = format!(
        "{servers}group.id=connect\nkey.converter={converter}\nvalue.converter={converter}\n\
         config.storage.topic=configs\noffset.storage.topic=offsets\nstatus.storage.topic=statuses\n"
    );
    for topic in ["configs", "offsets", "statuses"] {
        pair.source.client(1).create_topic(topic, 1, &[("cleanup.policy", "compact")]);
    }
    let statement = json!({ "ksql": "CREATE TYPE amount AS INT;" });
    Rest::embedded(&pair.source, SQL_PORT).change("POST", "/ksql", &statement);
    pair.create("");
    pair.wait_until_copied("_confluent-ksql-default__command_topic");
    let sql = Rest::embedded(&pair.destination, SQL_PORT);
    let types = || sql.send("POST", "/ksql", &json!({ "ksql": "SHOW TYPES;" })).to_string();
    assert!(types().contains("the mirror 'm'"), "{}", types());
    assert_exits_while_mirrored(&pair, "sql-server", &servers);
    assert_exits_while_mirrored(&pair, "connect-distributed", &worker);

    pair.run(STOP).success();
    assert!(types().contains("AMOUNT"), "{}", types());
    let directory = pair.destination.setup(1).directory().join("connect");
    Service::connect(&directory, SocketAddrV4::new(unique_host(), CONNECT_PORT), &worker).start();
}

#[test]
fn import_copies_a_registry_and_locks_the_destination_until_a_failover() {
    let (pair, source, destination) = start();
    source.change("PUT", "/config", &json!({ "compatibility": "NONE" }));
    for (subject, name) in [("z%2Fpart", "Part"), ("b", "B1"), ("b", "B2"), (":.eu:b", "Eu")] {
        assert!(source.register(subject, name)["id"].is_number());
    }
    let references = json!([{ "name": "Part", "subject": "z/part", "version": 1 }]);
    let referrer = json!({ "schema": r#"["null","Part"]"#, "references": references });
    source.change("POST", "/subjects/a/versions", &referrer);
    for path in ["a", "z%2Fpart", "b/versions/1"] {
        source.change("DELETE", &format!("/subjects/{path}"), &Value::Null);
    }
    source.change("PUT", "/config/b", &json!({ "compatibility": "FULL" }));
    source.change("PUT", "/config/:.eu:", &json!({ "compatibility": "FORWARD" }));
    source.change("PUT", "/config/nickname", &json!({ "alias": "b" }));

    pair.create(&source.as_source()).prints("global compatibility level");
    destination.wait_until_equal(source);
    let warning = r#"compatibility level from "BACKWARD" to "NONE""#;
    pair.destination.wait_for_output(1, warning);
    for path in ["/config", "/config/b", "/config/:.eu:", "/config/nickname"] {
        until_true(path, || destination.get(path) == source.get(path));
    }
    assert_read_only(destination, "new", "not in read-write mode");
    assert_read_only(destination, ":.us:new", "not in read-write mode");
    pair.wait_until_copied("orders");
    pair.run(VERIFY).success();

    source.change("DELETE", "/config/b", &Value::Null);
    assert_eq!(source.register("b", "B3")["id"], 5);
    destination.wait_until_equal(source);
    until_true("the setting is removed", || destination.get("/config/b")["error_code"] == 40408);

    pair.source.signal(1, Signal::STOP);
    pair.run(STOP).success();
    assert_eq!(destination.register("new", "New")["id"], 6);
    assert_eq!(destination.register(":.eu:new", "New")["id"], 2);
    pair.source.signal(1, Signal::CONT);
    source.change("PUT", "/config/b", &json!({ "compatibility": "FULL" }));
    assert_eq!(source.register(":.us:late", "Late")["id"], 1);
    pair.run(VERIFY).failure().prints("':.us:late') is missing").prints("settings for subject 'b'");

    destination.change("PUT", "/mode?force=true", &json!({ "mode": "IMPORT" }));
    pair.run("--delete --mirror m").success();
    assert_eq!(destination.get("/mode")["mode"], "IMPORT", "an operator's mode stays");
}

#[test]
fn conflicting_ids_and_versions_are_never_overwritten_and_block_the_promotion() {
    let (pair, source, destination) = start();
    for (subject, name) in [("a", "A"), ("own", "B"), ("c", "C")] {
        source.register(subject, name);
    }
    assert_eq!(destination.register("own", "Own")["id"], 1);
    pair.create(&source.as_source());
    pair.wait_until_copied("orders");
    until_true("the rest is imported", || destination.get("/schemas/ids/3")["subject"] == "c");
    until_true("the fallback", || destination.get("/schemas/ids/2")["schema"] == record("B"));
    pair.run(VERIFY).failure().prints("uses this ID for another schema").prints("has ID 1");
    pair.run(&format!("{PROMOTE} --timeout 2")).failure();
    assert_eq!(destination.get("/subjects/own/versions/1")["schema"], record("Own"));

    destination.change("DELETE", "/subjects/own", &Value::Null);
    destination.change("DELETE", "/subjects/own?permanent=true", &Value::Null);
    pair.run(PROMOTE).success();
    assert_eq!(destination.versions(), source.versions());
    assert_eq!(destination.register("d", "D")["id"], 4);
}

#[test]
fn failover_never_reassigns_the_ids_of_conflicting_versions() {
    let (pair, source, destination) = start();
    let references = json!([{ "name": "Part", "subject": "own", "version": 1 }]);
    let referrer = json!({ "schema": r#"["null","Part"]"#, "references": references });
    for context in ["", ":.eu:"] {
        assert_eq!(destination.register(&format!("{context}own"), "Own")["id"], 1);
        assert_eq!(source.register(&format!("{context}a"), "Own")["id"], 1);
        assert_eq!(source.register(&format!("{context}own"), "Part")["id"], 2);
        source.change("POST", &format!("/subjects/{context}referrer/versions"), &referrer);
    }
    pair.create(&source.as_source());
    pair.wait_until_copied("orders");
    let by_id = |context, id| destination.get(&format!("/schemas/ids/{id}?subject={context}own"));
    until_true("the ID resolves", || by_id(":.eu:", 2)["schema"] == record("Part"));
    pair.run(VERIFY).failure().prints("has ID 1");
    pair.run(STOP).success();
    for context in ["", ":.eu:"] {
        assert_eq!(destination.register(&format!("{context}new"), "New")["id"], 4);
        assert_eq!(by_id(context, 2)["schema"], record("Part"));
        assert_eq!(by_id(context, 3)["error_code"], 40403, "its reference means another schema");
    }
}

#[test]
fn version_that_the_source_deleted_and_registered_again_is_soft_deleted() {
    let (pair, source, destination) = start();
    // The destination has the state of a round before the deletion.
    for registry in [source, destination] {
        assert_eq!(registry.register("a", "A")["version"], 1);
    }
    source.change("DELETE", "/subjects/a/versions/1", &Value::Null);
    assert_eq!(source.register("a", "A")["version"], 2);
    pair.create(&source.as_source());
    until_true("the deletion", || {
        destination.get("/subjects/a/versions?deletedAsNegative=true") == json!([-1, 2])
    });
}

/// Acts as an older hosted registry, with a login, a rate limit, pages of one version, no `deleted`
/// field, and a subject that `/schemas` omits.
fn hosted_registry(request: &RecordedRequest, earlier: &[RecordedRequest]) -> (u16, String) {
    if request.header("authorization") != "Basic a2V5OnNlY3JldA==" {
        return (
            401,
            json!({ "error_code": 401, "message": "Invalid login key:xyzzy" }).to_string(),
        );
    }
    if earlier.iter().all(|request| request.status != 429)
        && request.target.starts_with("/subjects")
    {
        return (429, String::new());
    }
    let listed = [
        json!({ "subject": "a", "version": 3, "id": 100_003, "schema": record("Old") }),
        json!({ "subject": "a", "version": 5, "id": 100_005, "schema": record("New") }),
    ];
    let (path, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
    let body = match path {
        "/subjects" => json!(["a", "b"]),
        "/schemas" => {
            let offset =
                query.split('&').find_map(|pair| pair.strip_prefix("offset=")?.parse().ok());
            let skipped = usize::from(!query.contains("deleted=true")) + offset.unwrap_or(0);
            listed.into_iter().skip(skipped).take(1).collect()
        }
        "/subjects/b/versions" => json!([1]),
        "/subjects/b/versions/1" => {
            json!({ "subject": "b", "version": 1, "id": 7, "schemaType": "JSON", "schema": UNFORMATTED })
        }
        "/config" => json!({ "compatibilityLevel": "FULL", "vendorSetting": true }),
        _ => return (404, String::new()),
    };
    (200, body.to_string())
}

#[test]
fn hosted_registry_is_imported_verbatim_and_a_deleted_mirror_unlocks_the_destination() {
    let (pair, _, destination) = start();
    let hosted = HttpServer::start(hosted_registry);
    let url = hosted.url("");
    let settings = |url: &str, login: &str| {
        format!(
            "topics.include=none\nottla.schemas.url={url}\nottla.schemas.basic.auth.user.info={login}\n"
        )
    };
    destination.change("PUT", "/config", &json!({ "normalize": true }));
    let with_login = url.replace("://", "://key:xyzzy@");
    let runs = [
        pair.configure("--create", &settings(&with_login, ""))
            .failure()
            .prints("without credentials"),
        pair.create(&settings(&url, "key:xyzzy")),
        pair.run(VERIFY).failure().prints("denied access with error 401"),
    ];
    assert!(!format!("{runs:?}").contains("xyzzy"), "{runs:?}");

    pair.configure("--alter", &settings(&url, "key:secret")).success();
    until_true("the import", || {
        destination.get("/config") == json!({ "compatibilityLevel": "FULL" })
    });
    assert_eq!(destination.get("/subjects/a/versions?deletedAsNegative=true"), json!([-3, 5]));
    assert_eq!(destination.get("/schemas/ids/7")["schema"], UNFORMATTED);

    let records = || pair.destination.client(1).end_offset("_schemas");
    let next_round =
        || hosted.wait_for_requests("/config?", hosted.wait_for_requests("/config?", 0).len() + 1);
    let before = records();
    next_round();
    next_round();
    assert_eq!(records(), before, "a round without changes writes nothing");

    pair.run("--delete --mirror m").success();
    assert_eq!(destination.register("c", "C")["id"], 100_006);
}

#[test]
fn import_rejects_registries_of_the_wrong_cluster() {
    let (mut pair, source, destination) = start();
    pair.create(&destination.as_source());
    pair.run(VERIFY).failure().prints("this cluster's own schema registry");

    pair.destination.restart_with(
        1,
        "confluent.schema.registry.url",
        format!("http://{}", source.0),
    );
    pair.configure("--alter", &source.as_source()).success();
    until_true("a failed round", || {
        format!("{:?}", pair.run("--describe")).contains("belongs to another cluster")
    });
    assert_eq!(source.get("/mode")["mode"], "READWRITE");
}
