//! Tests the ClickHouse sink against clickhouse-server, using only statements that Debian's version
//! 18 supports.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use ottla_client::ProducerRecord;

use crate::clients::stores::{
    DEAD_LETTERS, Platform, STRING_CONVERTERS, fixture, headers, json, until,
};
use crate::harness::server::{Server, program};
use crate::harness::wait::until_true;

/// The basic configuration from the upstream connector's manual, except for the address and topic.
const BASIC: &str = "connector.class=com.clickhouse.kafka.connect.ClickHouseSinkConnector
    tasks.max=1
    consumer.override.max.poll.records=5000
    consumer.override.max.partition.fetch.bytes=5242880
    database=default
    errors.retry.timeout=60
    exactlyOnce=false
    hostname=127.0.0.1
    ssl=true
    username=default
    password=xyzzy
    value.converter=org.apache.kafka.connect.json.JsonConverter
    value.converter.schemas.enable=false
    key.converter=org.apache.kafka.connect.storage.StringConverter
    clickhouseSettings=";

struct ClickHouse {
    server: Server,
    /// Reserves the TLS port.
    secure: Server,
}

impl ClickHouse {
    /// Starts a server, or returns `None` if ClickHouse is not installed.
    fn start() -> Option<ClickHouse> {
        let program = program("clickhouse-server", "apt-get install clickhouse-server")?;
        let mut server = Server::prepare();
        let secure = Server::prepare();
        let port = server.port;
        let secure_port = secure.port;
        let chain = fixture("chain.pem");
        let key = fixture("key.pem");
        let config = format!(
            "<yandex><logger><console>1</console><level>warning</level></logger><path>./</path>
            <listen_host>127.0.0.1</listen_host><http_port>{port}</http_port><https_port>{secure_port}</https_port>
            <openSSL><server><certificateFile>{chain}</certificateFile><privateKeyFile>{key}</privateKeyFile>
            <verificationMode>none</verificationMode></server></openSSL>
            <mark_cache_size>5368709120</mark_cache_size><timezone>Asia/Tokyo</timezone>
            <users_config>config.xml</users_config><profiles><default/></profiles><quotas><default/></quotas>
            <users><default><password>xyzzy</password><networks><ip>127.0.0.1</ip></networks>
            <profile>default</profile><quota>default</quota></default></users></yandex>"
        );
        std::fs::write(server.directory().join("config.xml"), config).expect("the write succeeds");
        server.start(&program, &["--config-file=config.xml".to_owned()]);
        until_true("the TLS port is open", || {
            TcpStream::connect(("127.0.0.1", secure_port)).is_ok()
        });
        Some(ClickHouse { server, secure })
    }

    /// Runs a statement and returns the response as space-separated words.
    fn query(&self, statement: &str) -> String {
        let mut stream =
            TcpStream::connect(("127.0.0.1", self.server.port)).expect("the server is listening");
        let head = format!("POST /?password=xyzzy HTTP/1.0\r\nContent-Length: {}", statement.len());
        stream
            .write_all(format!("{head}\r\n\r\n{statement}").as_bytes())
            .expect("the send succeeds");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("the server responds");
        let (_, body) = response.split_once("\r\n\r\n").expect("HTTP");
        body.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn create(&self, table: &str, columns: &str) {
        let statement = format!("CREATE TABLE {table} ({columns}) ENGINE MergeTree ORDER BY id");
        assert_eq!(self.query(&statement), "");
    }

    fn expect(&self, query: &str, response: &str) {
        until(
            || format!("{query}: {}", self.query(query)),
            |text| text == format!("{query}: {response}"),
        );
    }

    /// Returns the configuration for a single-topic sink that connects over TLS.
    fn sink(&self, topic: &str) -> String {
        let trust = format!(
            "jdbcConnectionProperties=?ssl=true&sslmode=strict&sslrootcert={}",
            fixture("root.pem")
        );
        format!("{BASIC}\nport={}\ntopics={topic}\n{trust}", self.secure.port)
    }
}

#[test]
fn the_rewritten_delete_of_a_former_key_is_skipped() {
    let Some(clickhouse) = ClickHouse::start() else { return };
    let platform = Platform::start(&["rows"]);
    clickhouse.create("rows", "id UInt32, __deleted String");
    let row = |id: u32, is_deleted: bool| {
        ProducerRecord::new("rows", format!(r#"{{"id":{id},"__deleted":"{is_deleted}"}}"#))
    };
    let former = row(1, true).with_header("__ottla.former.key", "retyped");
    platform.send([row(1, false), former, row(2, true)]);
    platform.configure("rows", &clickhouse.sink("rows"));
    clickhouse.expect("SELECT * FROM rows ORDER BY id", "1 false 2 true");
}

#[test]
fn basic_configuration_schemas_and_texts_work_as_pasted() {
    let Some(clickhouse) = ClickHouse::start() else { return };
    let platform = Platform::start(&["plain", "typed.rows", "lines"]);
    clickhouse.create("plain", "id UInt32, name Nullable(String), tags Array(String)");
    clickhouse.create(
        "typed",
        "id Int32, day Date, at DateTime, price Decimal(10, 2), bytes String, clock String, us Int64",
    );
    clickhouse.create("lines", "id UInt32, name String");
    let rows =
        [r#"{"id":1,"name":"ä😀","tags":["a"],"unknown":{"a":1}}"#, "", r#"{"id":2,"name":null}"#];
    platform.write("plain", rows.map(|row| ("key", row)));
    let logical = "org.apache.kafka.connect.data";
    let micros = r#""type":"int64","name":"io.debezium.time.MicroTime""#;
    let typed = format!(
        r#"{{"schema":{{"type":"struct","fields":[{{"field":"id","type":"int32"}},{{"field":"bytes","type":"bytes"}},
        {{"field":"day","type":"int32","name":"{logical}.Date"}},{{"field":"at","type":"int64","name":"{logical}.Timestamp"}},
        {{"field":"clock",{micros}}},{{"field":"us",{micros}}},
        {{"field":"price","type":"bytes","name":"{logical}.Decimal","parameters":{{"scale":"2"}}}}]}},
        "payload":{{"id":1,"bytes":"AP8i","day":18000,"at":1600000000999,"price":"/ww=",
        "clock":45296123456,"us":45296123456}}}}"#
    );
    platform.write("typed.rows", [("key", typed.as_str())]);
    platform.write("lines", [("key", "1,\"a,b\"\n"), ("key", "2,c")]);
    let plain = clickhouse.sink("plain");
    platform.configure("plain", &plain);
    let with_schemas = "value.converter.schemas.enable=true\ntopic2TableMap=typed.rows=typed";
    platform.configure("typed", &format!("{}\n{with_schemas}", clickhouse.sink("typed.rows")));
    platform.configure(
        "lines",
        &format!(
            "{}\n{STRING_CONVERTERS}\ncustomInsertFormat=true\ninsertFormat=CSV",
            clickhouse.sink("lines")
        ),
    );
    platform.configure("wrong", &format!("{plain}\npassword=xyzzy2"));
    let distrust = format!("jdbcConnectionProperties=?sslrootcert={}", fixture("names.pem"));
    platform.configure("distrustful", &format!("{plain}\n{distrust}"));
    clickhouse.expect("SELECT * FROM plain ORDER BY id", r"1 ä😀 ['a'] 2 \N []");
    clickhouse.expect(
        "SELECT id, day, at, price, hex(bytes), clock, us FROM typed",
        "1 2019-04-14 2020-09-13 21:26:40 -2.44 00FF22 12:34:56.123456 45296123456",
    );
    clickhouse.expect("SELECT * FROM lines ORDER BY id", "1 a,b 2 c");
    let worker = platform.worker();
    for (name, reason) in [("wrong", "answered 40"), ("distrustful", "could not connect")] {
        let status = worker.wait_for_states(name, "RUNNING,FAILED");
        assert!(status.contains(reason) && !status.contains("xyzzy"), "{status}");
    }
    platform.write("lines", [("key", "4294967296,wrapped")]);
    let status = worker.wait_for_states("lines", "RUNNING,FAILED");
    assert!(status.contains("outside the range"), "{status}");
    let exact = json("exact", &format!("{plain}\nexactlyOnce=true"));
    let (status, response) = worker.send("PUT", "/connectors/exact/config", Some(&exact));
    assert!(status == 400 && response.contains("KeeperMap"), "{response}");
}

#[test]
fn rows_arrive_over_crashes_bad_records_and_changed_tables() {
    let Some(mut clickhouse) = ClickHouse::start() else { return };
    let mut platform = Platform::start(&["rows", "dead"]);
    let rows = |ids: std::ops::Range<u32>, extra: &'static str| {
        ids.map(move |id| (id.to_string(), format!(r#"{{"id":{id}{extra}}}"#)))
    };
    clickhouse.create("rows", "id UInt16, kind Enum8('a' = 1)");
    platform.write("rows", rows(0..100, ""));
    let bad = [r#"{"id":"x"}"#, r#"{"id":70000}"#, r#"{"id":1,"kind":"b"}"#, "7"];
    platform.write("rows", bad.map(|row| ("key", row)));
    platform.write("rows", rows(100..200, ""));
    let clear =
        format!("{BASIC}\nssl=false\nport={}\ntopics=rows\n{DEAD_LETTERS}", clickhouse.server.port);
    platform.configure("rows", &clear);
    let dead = platform.read("dead", |records| records.len() >= bad.len());
    let reasons = ["Cannot parse", "outside the range", "Unknown element", "must be a struct"];
    for (dead_letter, reason) in dead.iter().zip(reasons) {
        assert!(headers(dead_letter).contains(reason), "{reason}: {}", headers(dead_letter));
    }
    clickhouse.expect("SELECT count(), uniqExact(id) FROM rows", "200 200");

    // A temporarily missing table produces no dead-letter records.
    assert_eq!(clickhouse.query("RENAME TABLE rows TO changing"), "");
    platform.write("rows", rows(200..300, r#","new":"x""#));
    until(|| clickhouse.server.log(), |log| log.contains("Code: 60"));
    assert_eq!(clickhouse.query("ALTER TABLE changing ADD COLUMN new String"), "");
    assert_eq!(clickhouse.query("RENAME TABLE changing TO rows"), "");
    clickhouse.expect("SELECT count() FROM rows WHERE new = 'x'", "100");

    platform.write("rows", rows(300..400, ""));
    clickhouse.server.kill();
    platform.write("rows", rows(400..500, ""));
    clickhouse.server.restart();
    clickhouse.expect("SELECT uniqExact(id) FROM rows", "500");

    // A batch that a crash interrupts keeps its boundaries, and no earlier batch is repeated.
    let offsets =
        |platform: &Platform| platform.worker().send("GET", "/connectors/rows/offsets", None).1;
    until(|| offsets(&platform), |offsets| offsets.contains(r#""kafka_offset":504"#));
    assert_eq!(clickhouse.query("DROP TABLE rows"), "");
    let failures = || clickhouse.server.log().matches("Code: 60").count();
    let worker = platform.worker();
    worker.send("PUT", "/connectors/rows/stop", None);
    worker.wait_for_states("rows", "STOPPED");
    platform.write("rows", rows(500..600, ""));
    let before = failures();
    worker.send("PUT", "/connectors/rows/resume", None);
    until_true("the insert has failed", || failures() > before);
    platform.kill_worker();
    platform.write("rows", rows(600..700, ""));
    // Each insert of this table is one block.
    assert_eq!(clickhouse.query("CREATE TABLE rows (id UInt16) ENGINE Memory"), "");
    platform.start_worker();
    clickhouse.expect("SELECT count(), uniqExact(id), min(id) FROM rows", "200 200 500");
    assert_eq!(
        clickhouse.query("SELECT blockSize() FROM rows WHERE ignore(id) = 0 LIMIT 1"),
        "100"
    );
    platform.worker().wait_for_states("rows", "RUNNING,RUNNING");
}

#[test]
fn rows_are_not_duplicated_or_altered_unnoticed() {
    let Some(clickhouse) = ClickHouse::start() else { return };
    let platform = Platform::start(&["events", "raw", "orders", "dead"]);
    let worker = platform.worker();
    let events = format!("{}\n{DEAD_LETTERS}", clickhouse.sink("events"));
    let path = "/connector-plugins/ClickHouseSink/config/validate";
    let validate = || worker.send("PUT", path, Some(&json("events", &events))).1;
    assert!(validate().contains("events has no table"), "{}", validate());
    clickhouse.create("events", "id UInt32, amount String");
    assert!(validate().contains(r#""error_count":0"#), "{}", validate());

    let view =
        "CREATE MATERIALIZED VIEW amounts ENGINE Log AS SELECT toInt32(amount) AS n FROM events";
    assert_eq!(clickhouse.query(view), "");
    let rows = [r#"{"id":1,"amount":"1","extra":1}"#, r#"{"id":2,"amount":"n/a"}"#];
    platform.write("events", rows.map(|row| ("key", row)));
    platform.configure("events", &events);
    let dead = platform.read("dead", |records| !records.is_empty());
    assert_eq!(clickhouse.query("SELECT id FROM events ORDER BY id"), "1 2");
    assert!(headers(&dead[0]).contains("materialized view"), "{}", headers(&dead[0]));
    let status = || worker.send("GET", "/connectors/events/status", None).1;
    until(status, |status| status.contains("the field extra of events"));

    // A table that only feeds a view cannot get duplicates, so the bad row is isolated.
    assert_eq!(clickhouse.query("CREATE TABLE raw (id UInt32, amount String) ENGINE Null"), "");
    let view =
        "CREATE MATERIALIZED VIEW parsed ENGINE Memory AS SELECT toInt32(amount) AS n FROM raw";
    assert_eq!(clickhouse.query(view), "");
    platform.write("raw", rows.map(|row| ("key", row)));
    platform.configure("raw", &format!("{}\n{DEAD_LETTERS}", clickhouse.sink("raw")));
    clickhouse.expect("SELECT n FROM parsed", "1");

    clickhouse.create("orders", "id Int32, discount Nullable(Int32)");
    let order = r#"{"schema":{"type":"struct","fields":[{"field":"id","type":"int32"},
        {"field":"discount","type":"int32","optional":true,"default":10}]},"payload":{"id":1,"discount":null}}"#;
    platform.write("orders", [("key", order)]);
    let schemas = "value.converter.schemas.enable=true";
    platform.configure("orders", &format!("{}\n{schemas}", clickhouse.sink("orders")));
    clickhouse.expect("SELECT discount FROM orders", r"\N");
}
