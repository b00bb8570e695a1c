//! A queries file whose schemas and topics change between starts.

use ottla_sql::json::{object, text};

use super::topics::create;
use super::*;

#[test]
fn queries_keep_their_inferred_columns_and_new_queries_see_new_fields() {
    let cluster = Cluster::start();
    let registry = cluster.registry(1, "127.0.0.1:0");
    let address = registry.addresses[0].to_string();
    let register = |names: &[&str]| {
        let field = |name: &&str| format!(r#"{{"name":"{name}","type":"string","default":"?"}}"#);
        let fields = names.iter().map(field).collect::<Vec<_>>().join(",");
        let schema = format!(r#"{{"type":"record","name":"C","fields":[{fields}]}}"#);
        let body = object([("schema", text(schema))]).to_string();
        let path = "/subjects/customers-value/versions";
        assert_eq!(cluster.send(&address, Method::POST, path, "*/*", body).0, 200);
    };
    let send = |topic: &str, value: &'static [u8]| {
        let record = ProducerRecord::new(topic, value).with_key("k");
        let sent = cluster.runtime.block_on(cluster.producer.send(record)).expect("accepted");
        cluster.runtime.block_on(sent).expect("written");
    };
    for name in ["customers", "orders"] {
        create(
            &cluster,
            NewTopic { name: name.to_owned(), partitions: Some(1), ..NewTopic::default() },
        );
    }
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("queries.sql");
    let start = |state: &str, more: &str| {
        let statements = format!(
            "CREATE TABLE c (id STRING PRIMARY KEY) WITH (KAFKA_TOPIC='customers', VALUE_FORMAT='AVRO');
             CREATE TABLE o (id STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='DELIMITED');
             CREATE TABLE ksqldb WITH (VALUE_FORMAT='JSON') AS SELECT o.id, n, email, city FROM o JOIN c ON o.id = c.id;
             CREATE MATERIALIZED VIEW viewed AS SELECT n, c.* FROM (SELECT * FROM o) o JOIN c ON o.id = c.id;
             {more}"
        );
        std::fs::write(&file, statements).expect("written");
        let mut config = cluster.config("headless_", &format!("http://{address}"), state);
        config.queries_file = Some(file.clone());
        TestServer::new(&cluster, config)
    };

    register(&["name", "email", "city"]);
    send("customers", b"\0\0\0\0\x01\x06Ann\x06a@x\x08Graz");
    send("orders", b"1");
    let mut sql = start("first", "");
    sql.wait_for("SELECT n, email, city FROM ksqldb;", r#"[1,"a@x","Graz"]"#);
    sql.stop();

    register(&["email", "city", "zip"]);
    let mut sql =
        start("second", "CREATE TABLE zips WITH (VALUE_FORMAT='JSON') AS SELECT id, zip FROM c;");
    send("orders", b"2");
    sql.wait_for("SELECT n, email, city FROM ksqldb;", r#"[2,"a@x","Graz"]"#);
    sql.wait_for("SELECT * FROM viewed;", r#"[2,"k","Ann","a@x","Graz"]"#);
    sql.wait_for("SELECT zip FROM zips;", r#"["?"]"#);
    sql.stop();
    cluster.runtime.block_on(registry.stop());
    cluster.stop();
}

#[test]
fn table_without_with_finds_its_own_topic_and_rejects_another_with_records() {
    let cluster = Cluster::start();
    let send = |topic: &str| {
        let record = ProducerRecord::new(topic, r#"{"id":1}"#).with_key(r#"{"id":1}"#);
        let sent = cluster.runtime.block_on(cluster.producer.send(record)).expect("accepted");
        cluster.runtime.block_on(sent).expect("written");
    };
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("queries.sql");
    let config = |state: &str, table: &str| {
        std::fs::write(&file, format!("CREATE TABLE {table} (id INT PRIMARY KEY);"))
            .expect("written");
        let mut config = cluster.config("tables_", "http://127.0.0.1:9", state);
        config.queries_file = Some(file.clone());
        config
    };
    TestServer::new(&cluster, config("first", "own")).stop();
    send("own");
    let mut sql = TestServer::new(&cluster, config("second", "own"));
    sql.wait_for("SELECT id FROM own;", "[1]");
    sql.stop();

    create(
        &cluster,
        NewTopic { name: "other".to_owned(), partitions: Some(1), ..NewTopic::default() },
    );
    send("other");
    let server =
        cluster.runtime.block_on(SqlServer::start(config("second", "other"))).expect("a server");
    let error = cluster.runtime.block_on(server.load()).expect_err("foreign records");
    assert!(error.to_string().contains("already has records"), "{error}");
    cluster.runtime.block_on(server.stop());
    cluster.stop();
}
