//! Tests the Redis sink against redis-server, reading the results with redis-cli.

mod failover;

use std::process::Command;

use ottla_client::producer::ProducerRecord;

use crate::clients::stores::{
    DEAD_LETTERS, Platform, STRING_CONVERTERS, fixture, headers, json, output, until,
};
use crate::harness::server::{Server, program};

const CLASS: &str = "connector.class=com.redis.kafka.connect.RedisSinkConnector";
const PLAIN_JSON: &str = "key.converter=org.apache.kafka.connect.storage.StringConverter
    value.converter=org.apache.kafka.connect.json.JsonConverter
    value.converter.schemas.enable=false";

struct Redis(Server);

impl Redis {
    /// Starts a server with additional configuration lines, or returns `None` if Redis is not
    /// installed.
    fn start(extra: &str) -> Option<Redis> {
        let program = program("redis-server", "apt-get install redis-server")?;
        let mut server = Server::prepare();
        let config = format!("bind 127.0.0.1\nport {}\nsave \"\"\n{extra}\n", server.port);
        std::fs::write(server.directory().join("redis.conf"), config).expect("the write succeeds");
        server.start(&program, &["redis.conf".to_owned()]);
        Some(Redis(server))
    }

    /// Runs a command and returns the response as space-separated words.
    fn query(&self, command: &str) -> String {
        let mut client = Command::new("redis-cli");
        client.args(["-h", "127.0.0.1", "-p", &self.0.port.to_string()]).args(command.split(' '));
        output(&mut client).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn expect(&self, command: &str, response: &str) {
        until(
            || format!("{command}: {}", self.query(command)),
            |text| text == format!("{command}: {response}"),
        );
    }

    /// Returns the base configuration for a single-topic sink.
    fn sink(&self, topic: &str) -> String {
        format!("{CLASS}\ntasks.max=1\ntopics={topic}\nredis.uri=redis://127.0.0.1:{}", self.0.port)
    }
}

#[test]
fn a_former_key_is_deleted_unless_the_transforms_can_make_it_the_current_key() {
    let Some(redis) = Redis::start("") else { return };
    let platform = Platform::start(&["rows"]);
    platform.write("rows", [(r#"{"id":1}"#, "old"), (r#"{"k":1}"#, "new")]);
    // With several partitions, the delete can follow all of the row's current records.
    let former = ProducerRecord::new("rows", "").with_key(r#"{"id":1}"#);
    let former = former.with_header("__ottla.former.key", "renamed");
    platform.send([ProducerRecord { value: None, ..former }]);
    platform.write("rows", [(r#"{"k":2}"#, "last")]);
    let rename = "transforms.r.type=org.apache.kafka.connect.transforms.ReplaceField$Key
        transforms.r.renames=k:id";
    let extract = "transforms.e.type=org.apache.kafka.connect.transforms.ExtractField$Key
        transforms.e.field=id";
    for (name, transforms, keys) in [
        ("plain", String::new(), ["{k=1}", "{k=2}"]),
        ("renamed", format!("transforms=r\n{rename}"), ["{id=1}", "{id=2}"]),
        ("extracted", format!("transforms=r,e\n{rename}\n{extract}"), ["1", "2"]),
    ] {
        let settings = format!(
            "{STRING_CONVERTERS}\nkey.converter=JsonConverter\nkey.converter.schemas.enable=false
            redis.type=STRING\nredis.keyspace={name}\n{transforms}"
        );
        platform.configure(name, &format!("{}\n{settings}", redis.sink("rows")));
        redis.expect(&format!("MGET {name}:{} {name}:{}", keys[0], keys[1]), "new last");
    }
    assert_eq!(redis.query("DBSIZE"), "6");
}

#[test]
fn quick_start_and_each_kind_of_key_work_as_pasted() {
    let Some(redis) = Redis::start("") else { return };
    let platform = Platform::start(&["pageviews", "scores"]);
    let view = r#"{"viewtime":1451,"userid":"User_6","pageid":"Page_35"}"#;
    platform.write("pageviews", [(r#"{"schema":{"type":"int64"},"payload":1451}"#, view)]);
    platform
        .write("scores", [("a", "1"), ("b", "2.5"), ("a", ""), ("c", "3"), ("c", ""), ("c", "-4")]);
    let pageviews = redis.sink("pageviews");
    platform.configure("redis-sink", &format!("{pageviews}\n{PLAIN_JSON}\nredis.key.ttl=3600"));
    let documents = "redis.type=JSON
        key.converter=org.apache.kafka.connect.json.JsonConverter
        value.converter=org.apache.kafka.connect.storage.StringConverter
        value.converter.schemas.enable=false
        transforms=Cast
        transforms.Cast.type=org.apache.kafka.connect.transforms.Cast$Key
        transforms.Cast.spec=string";
    platform.configure("redis-sink-json", &format!("{pageviews}\n{documents}"));
    for (name, kind, converters) in [
        ("string", "redis.type=STRING", STRING_CONVERTERS),
        ("list", "redis.command=LPUSH", STRING_CONVERTERS),
        ("set", "redis.type=SET", STRING_CONVERTERS),
        ("sorted", "redis.type=ZSET", PLAIN_JSON),
    ] {
        let keyspace = format!("redis.keyspace={name}:${{topic}}");
        platform.configure(
            name,
            &format!("{}\n{kind}\n{keyspace}\n{converters}", redis.sink("scores")),
        );
    }
    redis.expect("XLEN pageviews", "1");
    let entry = redis.query("XRANGE pageviews - +");
    for field in ["viewtime 1451", "userid User_6", "pageid Page_35"] {
        assert!(entry.contains(field), "{entry}");
    }
    until(
        || redis.query("TTL pageviews"),
        |seconds| seconds.starts_with("35") || seconds == "3600",
    );
    redis.expect("MGET string:scores:a string:scores:b string:scores:c", "2.5 -4");
    redis.expect("LRANGE list:scores 0 -1", "c b");
    redis.expect("SORT set:scores ALPHA", "b c");
    redis.expect("ZRANGE sorted:scores 0 -1 WITHSCORES", "c -4 b 2.5");
    if redis.query("COMMAND INFO JSON.SET").is_empty() {
        let status = platform.worker().wait_for_states("redis-sink-json", "RUNNING,FAILED");
        assert!(status.contains("RedisJSON") && !status.contains("User_6"), "{status}");
        for (settings, expected) in [(documents, "RedisJSON"), ("", r#""error_count":0"#)] {
            let config = json("checked", &format!("{pageviews}\n{settings}"));
            let path = "/connector-plugins/RedisSink/config/validate";
            let (_, response) = platform.worker().send("PUT", path, Some(&config));
            assert!(response.contains(expected), "{response}");
        }
    } else {
        redis.expect("JSON.GET pageviews:1451", view);
    }
}

#[test]
fn hashes_follow_their_topic_over_crashes_bad_records_and_new_fields() {
    // Redis delays writes to its file during an fsync, so `kill -9` could otherwise lose
    // acknowledged writes.
    let Some(mut redis) = Redis::start("appendonly yes\nappendfsync no") else { return };
    let mut platform = Platform::start(&["rows", "dead"]);
    let rows = |keys: std::ops::Range<u32>, extra: &'static str| {
        keys.map(move |key| (key.to_string(), format!(r#"{{"n":{key}{extra}}}"#)))
    };
    redis.expect("SET rows:taken text", "OK");
    platform.write("rows", rows(0..100, r#","old":true"#));
    platform.write("rows", [("taken", r#"{"n":1}"#), ("plain", "7")]);
    platform.write("rows", rows(100..200, ""));
    let sink = format!("{}\nredis.type=HASH\n{PLAIN_JSON}\n{DEAD_LETTERS}", redis.sink("rows"));
    platform.configure("rows", &sink);
    let dead = platform.read("dead", |records| records.len() >= 2);
    assert!(headers(&dead[0]).contains("WRONGTYPE"), "{dead:?}");
    assert!(headers(&dead[1]).contains("a struct or a map"), "{dead:?}");
    redis.expect("DBSIZE", "201");

    // A server that temporarily rejects writes causes no dead-letter records.
    redis.expect("CONFIG SET min-replicas-to-write 1", "OK");
    platform.write("rows", rows(50..250, r#","old":null,"new":"x""#));
    until(|| redis.query("INFO errorstats"), |errors| errors.contains("NOREPLICAS"));
    redis.0.kill();
    redis.0.restart();
    redis.expect("HGET rows:249 new", "x");

    redis.0.kill();
    platform.write("rows", [("0", "")]);
    platform.send([ProducerRecord::new("rows", r#"{"n":1}"#)
        .with_key("last")
        .with_header("redis.key.ttl", "900")]);
    platform.kill_worker();
    platform.start_worker();
    redis.0.restart();
    until(
        || redis.query("TTL rows:last"),
        |seconds| seconds.parse::<i32>().is_ok_and(|left| left > 800),
    );
    redis.expect("DBSIZE", "251");
    redis.expect("HMGET rows:49 n old new", "49 true");
    redis.expect("HMGET rows:50 n old new", "50 x");
    platform.worker().wait_for_states("rows", "RUNNING,RUNNING");
}

#[test]
fn transactions_go_over_tls_with_hidden_credentials() {
    let second = Server::prepare();
    let port = second.port;
    let root = fixture("root.pem");
    let chain = fixture("chain.pem");
    let key = fixture("key.pem");
    let config = format!(
        "tls-port {port}\ntls-cert-file {chain}\ntls-key-file {key}\ntls-ca-cert-file {root}\nuser ann on >xyzzy@1 ~t:ok* +@all"
    );
    let Some(redis) = Redis::start(&config) else { return };
    let platform = Platform::start(&["t", "dead"]);
    redis.expect("-n 2 SET t:ok-taken text", "OK");
    platform.write("t", ["ok1", "forbidden", "ok-taken", "ok2"].map(|key| (key, r#"{"n":1}"#)));
    let sink = format!(
        "{CLASS}\ntopics=t\nredis.uri=rediss://ann:xyzzy%401@127.0.0.1:{port}/2\nredis.type=HASH\nredis.multiexec=true
        redis.cacert={root}\nredis.key.cert={chain}\nredis.key.file={}\nredis.key.password=secret
        {PLAIN_JSON}\n{DEAD_LETTERS}",
        fixture("key-pbes2.pem")
    );
    platform.configure("right", &sink);
    platform.configure("wrong", &sink.replace("%401", "2"));
    platform.configure("distrustful", &format!("{sink}\nredis.cacert={}", fixture("names.pem")));
    let dead = platform.read("dead", |records| records.len() >= 2);
    assert!(
        headers(&dead[0]).contains("NOPERM") && headers(&dead[1]).contains("WRONGTYPE"),
        "{dead:?}"
    );
    redis.expect("-n 2 EXISTS t:ok1 t:ok2 t:forbidden", "2");
    assert!(redis.query("INFO commandstats").contains("cmdstat_exec:"));
    let worker = platform.worker();
    let error = worker.wait_for_states("wrong", "RUNNING,FAILED");
    assert!(error.contains("WRONGPASS") && !error.contains("xyzzy"), "{error}");
    let distrusted = worker.wait_for_states("distrustful", "RUNNING,FAILED");
    assert!(distrusted.contains("TLS with Redis"), "{distrusted}");
    let path = "/connector-plugins/RedisSink/config/validate";
    let (status, validated) = worker.send("PUT", path, Some(&json("right", &sink)));
    assert!(status == 200 && !validated.contains("xyzzy"), "{validated}");
}

#[test]
fn batches_wait_for_replicas_and_are_written_once_meanwhile() {
    let Some(redis) = Redis::start("repl-diskless-sync-delay 0") else { return };
    let platform = Platform::start(&["t"]);
    let sink = format!("{}\nredis.type=LIST\n{STRING_CONVERTERS}", redis.sink("t"));
    platform.configure("t", &format!("{sink}\nredis.wait.replicas=1\nredis.wait.timeout=50"));
    platform.write("t", [("a", "1")]);
    let has_repeated =
        |calls: &str| calls.contains("wait:calls=") && !calls.contains("wait:calls=1,");
    until(|| redis.query("INFO commandstats"), has_repeated);
    platform.write("t", [("b", "1")]);
    assert_eq!(redis.query("LRANGE t 0 -1"), "a");
    let replica = Redis::start(&format!("replicaof 127.0.0.1 {}", redis.0.port));
    replica.expect("installed").expect("LRANGE t 0 -1", "a b");
}
