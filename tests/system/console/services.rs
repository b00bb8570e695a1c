//! Connectors, schemas and queries, and how a topic's data flows through them.

use std::fs;
use std::net::{SocketAddrV4, TcpListener};

use ottla_client::ProducerRecord;

use super::browser::{Browser, Page, address, with_console};
use super::messages::write;
use crate::harness::client::{Client, now_ms};
use crate::harness::node::Setup;
use crate::harness::service::Service;
use crate::harness::wait::until_true;
use crate::workers::worker;

fn service_address(setup: &Setup, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), port)
}

/// Returns a node with a console, with the setting `key` pointing to `port` on the node's host.
fn with_address(key: &str, port: u16) -> Setup {
    let setup = with_console(Setup::new()).set("group.initial.rebalance.delay.ms", 0);
    let address = service_address(&setup, port);
    setup.set(key, address)
}

fn topic_with(setup: &Setup, topic: &str, values: &[&[u8]]) -> Client {
    let mut client = Client::connect(setup.address().into());
    client.create_topic(topic, 1, &[]);
    client.produce(topic, values).expect("the server responds").expect("the write succeeds");
    client
}

#[track_caller]
fn assert_rejected(page: &Page) -> &Page {
    assert!(page.html.contains("role=\"alert\""), "{}", page.text());
    page
}

#[test]
fn the_failure_of_a_sink_quotes_no_masked_record() {
    let setup =
        with_address("ottla.console.connect.url", 8083).set("ottla.console.masks", "orders:card");
    let _node = setup.start();
    topic_with(&setup, "orders", &[br#"{"card":"xyzzy"}"#]);
    let mut worker = worker(&setup, "");
    worker.start();
    let config = format!(
        r#"{{"connector.class": "FileStreamSink", "topics": "orders", "file": "{}",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter.schemas.enable": "false", "transforms": "cast",
            "transforms.cast.type": "org.apache.kafka.connect.transforms.Cast$Value",
            "transforms.cast.spec": "card:int32", "errors.log.include.messages": "true"}}"#,
        setup.directory().join("out.txt").display()
    );
    worker.request_ok("PUT", "/connectors/out/config", &config);
    let matching = config.replace(r#""topics": "orders""#, r#""topics.regex": "ord.*""#);
    worker.request_ok("PUT", "/connectors/matching/config", &matching);
    for name in ["out", "matching"] {
        until_true("the worker quotes the record", || {
            let status = worker.request("GET", &format!("/connectors/{name}/status"), "");
            status.is_some_and(|(_, body)| body.contains("xyzzy"))
        });
    }
    let by_default = config.replace(r#", "errors.log.include.messages": "true""#, "");
    worker.request_ok("PUT", "/connectors/default/config", &by_default);
    until_true("the status has the reason without the value", || {
        let status = worker.request("GET", "/connectors/default/status", "");
        status.is_some_and(|(_, body)| body.contains("out of range") && !body.contains("xyzzy"))
    });
    let mut browser = Browser::new(address(&setup));
    for page in ["/connectors?name=out", "/connectors?name=matching", "/connectors", "/"] {
        browser.await_text(page, "the reason is hidden").assert_not_contains("xyzzy");
    }
}

#[test]
fn statements_quote_no_masked_record_on_which_a_query_has_failed() {
    let setup =
        with_address("ottla.console.sql.url", 8088).set("ottla.console.masks", "orders:card");
    let _node = setup.start();
    topic_with(&setup, "orders", &[br#"{"card":"xyzzy"}"#]);
    topic_with(&setup, "open", &[br#"{"card":"plugh"}"#]);
    let settings = format!("bootstrap.servers={}\nksql.streams.state.dir=state\n", setup.address());
    let mut server =
        Service::sql(&setup.directory().join("sql"), service_address(&setup, 8088), &settings);
    server.start();
    for topic in ["orders", "open"] {
        let script = format!(
            "CREATE STREAM {topic} (card INT) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON');
             SET 'deserialization.exception.handler' = 'org.apache.kafka.streams.errors.LogAndFailExceptionHandler';
             CREATE MATERIALIZED VIEW {topic}_total AS SELECT SUM(card) AS total FROM {topic};"
        );
        server.run(&script).expect("the statements succeed");
    }
    let mut browser = Browser::new(address(&setup));
    let mut assert_shown = |action: &str, statement: &str, expected: &str| {
        // A failed query starts again, and has no cause until it fails again.
        until_true(statement, || {
            let fields = [("statement", statement), ("as", "csv")];
            let page = browser.post("/queries", action, &fields);
            page.assert_not_contains("xyzzy");
            // The lists below the result also show causes.
            page.html.split("Filter queries").next().is_some_and(|top| top.contains(expected))
        });
    };
    for statement in [
        "SHOW QUERIES;",
        "SHOW QUERIES EXTENDED;",
        "SHOW VIEWS;",
        "EXPLAIN VIEW_ORDERS_TOTAL_1;",
        "DESCRIBE orders;",
        "DESCRIBE orders_total EXTENDED;",
        "SELECT * FROM orders_total;",
    ] {
        assert_shown("run", statement, "the reason is hidden");
    }
    assert_shown("export", "SELECT * FROM orders_total;", "the reason is hidden");
    for statement in ["SHOW QUERIES;", "SHOW VIEWS;", "SELECT * FROM open_total;"] {
        assert_shown("run", statement, "plugh");
    }
}

#[test]
fn a_sink_that_fails_on_a_record_shows_it_and_runs_again_after_the_fix() {
    const PAGE: &str = "/connectors?name=out%20%3Cb%3E";
    let setup = with_address("ottla.console.connect.url", 8083);
    let _node = setup.start();
    let mut client = topic_with(&setup, "orders", &[b"{}", b"no JSON", b"{\"id\":3}"]);
    let mut browser = Browser::new(address(&setup));
    browser
        .get("/connectors")
        .assert_contains(&service_address(&setup, 8083).to_string())
        .assert_contains("connect-distributed");
    let mut worker = worker(&setup, "offset.flush.interval.ms=100\n");
    worker.start();

    let file = setup.directory().join("out.txt");
    let config = |tasks: &str, password: &str| {
        format!(
            r#"{{"name": "out <b>", "connector.class": "FileStreamSink", "topics": "orders", "file": "{}",
                "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": false,
                "tasks.max": "{tasks}", "connection.password": "{password}"}}"#,
            file.display()
        )
    };
    browser.get("/connectors?new=").assert_contains("Plugin settings");
    let error = browser.post("/connectors?new=", "create", &[("config", &config("many", ""))]);
    assert_rejected(&error)
        .assert_contains("tasks.max: Invalid value many")
        .assert_contains("\"tasks.max\": \"many\"");
    browser
        .post("/connectors?new=", "create", &[("config", &config("1", "xyzzy"))])
        .assert_contains("Created")
        .assert_not_contains("xyzzy");
    let failed = browser.await_text(PAGE, "Task 0 has failed");
    failed
        .assert_contains("FAILED")
        .assert_contains("On the record orders 0, offset 1")
        .assert_contains("Lag: 3")
        .assert_not_contains("xyzzy");
    assert!(failed.html.contains("/topics/orders/record?partition=0&amp;offset=1"));
    assert_eq!(failed.html.matches("Restart").count(), 1);
    browser.get("/connectors").assert_contains("out <b> FAILED");
    browser.get("/topics/orders/flow").assert_contains("Connector out <b> FAILED");
    browser.get("/topics/orders/record?partition=0&offset=1").assert_contains("failed here");

    client.delete_records("orders", 2);
    browser.post(PAGE, "restart", &[]).assert_contains("restart?includeTasks=true");
    until_true("the sink writes", || {
        fs::read_to_string(&file).is_ok_and(|text| text.contains("id=3"))
    });
    browser.await_text(PAGE, "Lag: 0").assert_contains("RUNNING").assert_not_contains("FAILED");
    browser.get("/topics/orders/record?partition=0&offset=2").assert_contains("has read it");
    browser.await_text(PAGE, "Condition connector settings that have no effect");
    browser.get("/connectors").assert_contains("RUNNING with");
    browser.await_text("/", "no effect: connection.password");
    let invalid = config("many", "[hidden]");
    assert_rejected(&browser.post(PAGE, "save", &[("config", &invalid), ("unchecked", "on")]))
        .assert_contains("Connector configuration is invalid");

    // Two users have opened the form, and the first one saves.
    let shown = browser.get(PAGE).field("shown-state");
    browser
        .post(PAGE, "save", &[("config", &config("2", "[hidden]")), ("shown-state", &shown)])
        .assert_contains("Saved")
        .assert_not_contains("xyzzy");
    let outdated = config("1", "[hidden]");
    let conflict = browser.post(PAGE, "save", &[("config", &outdated), ("shown-state", &shown)]);
    assert_eq!(conflict.assert_contains("the configuration has been changed").status, 409);
    assert_ne!(conflict.field("shown-state"), shown);
    let stored = worker.request_ok("GET", "/connectors/out%20%3Cb%3E/config", "");
    assert!(stored.contains("xyzzy") && stored.contains(r#""tasks.max":"2""#), "{stored}");
    let offsets = format!("{PAGE}&offsets=");
    let name = [("confirmation", "out <b>")];
    browser
        .get(&offsets)
        .assert_contains("\"kafka_offset\":3")
        .assert_contains("while the connector is stopped");
    browser.post(PAGE, "stop", &[]);
    browser.await_text(PAGE, "STOPPED");
    until_true("the tasks have left their group", || {
        browser.post(&offsets, "reset", &name).text().contains("Removed the offsets")
    });
    browser.get(&offsets).assert_contains("no offsets");
    assert_rejected(&browser.post(PAGE, "delete", &[("confirmation", "out")]));
    browser.post(PAGE, "delete", &name).assert_contains("Deleted the connector");
    browser.await_text("/connectors", "No connectors yet");
}

#[test]
fn schemas_show_their_difference_and_an_incompatible_one_is_rejected() {
    const PAGE: &str = "/schemas?subject=orders-value";
    let setup = with_address("ottla.registry.listener", 8081);
    let _node = setup.start();
    topic_with(&setup, "orders", &[b"a"]);
    let mut browser = Browser::new(address(&setup));
    browser.await_text("/topics/orders/schema", "no subject for this topic");
    let schema = |extra: &str| {
        format!(
            r#"{{"type":"record","name":"Order","fields":[{{"name":"id","type":"long"}}{extra}]}}"#
        )
    };
    let first = schema("");
    browser
        .post("/schemas", "register", &[("new", "orders-value"), ("schema", &first)])
        .assert_contains("version 1 of orders-value")
        .assert_contains("Used by orders");

    let shown = browser.get(PAGE).field("shown-state");
    browser
        .post("/schemas", "register", &[("new", "orders-value"), ("schema", &first)])
        .assert_contains("orders-value already exists");

    let incompatible = schema(r#",{"name":"note","type":"string"}"#);
    let error = browser.post(PAGE, "register", &[("schema", &incompatible)]);
    assert_rejected(&error)
        .assert_contains("READER_FIELD_MISSING_DEFAULT_VALUE")
        .assert_contains(&incompatible);
    let second = schema(r#",{"name":"total","type":"long","default":9007199254740993}"#);
    browser
        .post(PAGE, "register", &[("schema", &second), ("check", "")])
        .assert_contains("not registered yet")
        .assert_contains("1 version ");
    let registered = browser.post(PAGE, "register", &[("schema", &second)]);
    registered
        .assert_contains("Difference from version 1 to 2 5 lines added, 0 removed")
        .assert_contains("+ \"default\": 9007199254740993");
    let stale = [("schema", &*first), ("confirmation", "orders-value"), ("shown-state", &shown)];
    for action in ["register", "delete"] {
        assert_eq!(browser.post(PAGE, action, &stale).status, 409, "{action}");
    }
    browser.get("/schemas").assert_contains("orders-value AVRO 2 2");
    browser
        .get("/topics/orders/schema")
        .assert_contains("version 2")
        .assert_contains("\"name\": \"total\"");

    browser
        .post(PAGE, "level", &[("compatibility", "NONE")])
        .assert_contains("compatibility NONE")
        .assert_not_contains("inherited");
    browser
        .post(PAGE, "register", &[("schema", &incompatible)])
        .assert_contains("version 3 of orders-value");
    let mut delete =
        |only| browser.post(PAGE, "delete", &[("only", only), ("confirmation", "orders-value")]);
    delete("3").assert_contains("Deleted version 3").assert_contains("2 versions");
    delete("").assert_contains("No schemas yet");
}

#[test]
fn statements_run_and_their_query_shows_the_record_that_it_skipped() {
    let setup = with_address("ottla.console.sql.url", 8088);
    let _node = setup.start();
    topic_with(&setup, "orders", &[br#"{"id":9007199254740993,"total":1.10}"#, b"no JSON"]);
    let settings = format!(
        "bootstrap.servers={}\nksql.streams.state.dir=state\nksql.logging.processing.topic.auto.create=true\n\
         ksql.streams.commit.interval.ms=100\nksql.max.push.queries=1\n",
        setup.address()
    );
    let mut server =
        Service::sql(&setup.directory().join("sql"), service_address(&setup, 8088), &settings);
    server.start();
    let mut browser = Browser::new(address(&setup));
    let mut run = |statement: &str| browser.post("/queries", "run", &[("statement", statement)]);

    assert_rejected(&run("SELEC 1 FROM <b>")).assert_contains("SELEC 1 FROM <b>");
    run("SELECT id FROM orders;").assert_contains("Cannot read the record in topic orders");
    run("SET ottla.on_error = 'skip'; SELECT id FROM orders;")
        .assert_contains("id 9007199254740993")
        .assert_contains("is read as a stream with inferred columns")
        .assert_contains("1 record could not be read");
    run("DESCRIBE orders;").assert_contains("CREATE STREAM ORDERS (rowkey STRING KEY, id BIGINT,");
    let script = "CREATE STREAM orders (id BIGINT, total DECIMAL(4, 2)) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');\r\n\
                  SET 'auto.offset.reset' = 'earliest';\r\n\
                  CREATE TABLE sums AS SELECT id, SUM(total) AS total FROM orders GROUP BY id; DESCRIBE nothing;";
    assert_rejected(&run(script))
        .assert_contains("Open the query")
        .assert_contains("Could not find STREAM/TABLE");
    run("DESCRIBE orders -- without an end").assert_contains("TOTAL DECIMAL(4, 2)");
    run("SELECT * FROM orders EMIT CHANGES;")
        .assert_contains("ID TOTAL 9007199254740993 1.10")
        .assert_contains("ended after 5 s");
    // The server allows only one push query at a time.
    until_true("the query has ended", || {
        run("SELECT id FROM orders EMIT CHANGES LIMIT 1;").text().contains("1 row")
    });
    run("SET ottla.on_error = 'skip'; SELECT COUNT(*) AS n, MAX(total) AS top FROM orders;")
        .assert_contains("n top 1 1.10");
    until_true("the table has its row", || {
        run("SELECT * FROM sums;").text().contains("9007199254740993 1.10")
    });
    run("CREATE TABLE stock (item STRING PRIMARY KEY, n INT) WITH (KAFKA_TOPIC='stock', VALUE_FORMAT='JSON', PARTITIONS=1);
         INSERT INTO stock VALUES ('nail', 1); INSERT INTO stock VALUES ('nail', 0);");
    until_true("a push query shows the deletion", || {
        let query =
            "SET 'cache.max.bytes.buffering' = '0'; SELECT * FROM stock WHERE n > 0 EMIT CHANGES;";
        run(query).text().contains("2 rows")
    });

    browser
        .get("/queries?action=run&statement=TERMINATE%20ALL%3B")
        .assert_contains("TERMINATE ALL;");
    let list = browser.await_text("/queries", "RUNNING 0 1").text();
    let id =
        list.split(' ').find(|word| word.starts_with("CTAS_SUMS")).expect("the query is listed");
    let page = format!("/queries?id={id}");
    browser.get(&page).assert_contains("orders 0, offset 1").assert_contains("Lag: 0");
    browser
        .get("/topics/orders/flow")
        .assert_contains(&format!("Query {id} RUNNING lag 0 to SUMS"))
        .assert_not_contains("_confluent");
    browser.get("/topics/SUMS/flow").assert_contains("from orders");
    browser.get("/topics/orders/record?partition=0&offset=1").assert_contains("skipped it");
    browser.post(&page, "pause", &[]).assert_contains("PAUSED").assert_contains("Resume");
    browser
        .post(&page, "terminate", &[("confirmation", id)])
        .assert_contains("Terminated")
        .assert_not_contains("PAUSED");
}

#[test]
fn an_export_has_all_rows_of_a_result_and_runs_nothing_but_its_query() {
    let setup = with_address("ottla.console.sql.url", 8088);
    let _node = setup.start();
    let mut values: Vec<&[u8]> = vec![br#"{"n":1,"s":"=1+1"}"#, br#"{"n":2}"#];
    values.resize(600, br#"{"n":3,"s":"null"}"#);
    topic_with(&setup, "cells", &values);
    let settings = format!("bootstrap.servers={}\nksql.streams.state.dir=state\n", setup.address());
    let mut server =
        Service::sql(&setup.directory().join("sql"), service_address(&setup, 8088), &settings);
    server.start();
    let mut browser = Browser::new(address(&setup));

    let script = "DEFINE source = 'cells';
        CREATE STREAM cells (n INT, s STRING) WITH (KAFKA_TOPIC='cells', VALUE_FORMAT='JSON');
        SELECT n, s FROM ${source} ORDER BY n";
    let page = browser.post("/queries", "run", &[("statement", script)]);
    page.assert_contains("500 rows").assert_contains("save all rows");
    let exported = "DEFINE source = 'cells';\nSELECT n, s FROM ${source} ORDER BY n";
    assert!(page.html.contains(&format!("value=\"{exported}\"")), "{}", page.html);

    let mut export = |statement: &str, format: &str| {
        browser.post("/queries", "export", &[("statement", statement), ("as", format)])
    };
    let expected = "\u{feff}\"n\",\"s\"\r\n1,\"'=1+1\"\r\n2,\r\n".to_owned();
    assert_eq!(export(exported, "csv").html, expected + &"3,\"null\"\r\n".repeat(598));
    let json = export("SELECT n, s FROM cells WHERE n < 3 ORDER BY n;", "json").html;
    assert_eq!(json, "{\"n\":1,\"s\":\"=1+1\"}\n{\"n\":2,\"s\":null}\n");
    assert_rejected(&export("SELECT missing FROM cells;", "csv")).assert_contains("'missing'");
    for statement in [
        "DROP STREAM cells;",
        "DROP STREAM cells; SELECT n FROM cells;",
        "SELECT n FROM cells EMIT CHANGES;",
    ] {
        assert_rejected(&export(statement, "csv")).assert_contains("Only a single SELECT");
    }
}

#[test]
fn registry_with_separate_users_requires_their_credentials() {
    let setup = with_address("ottla.console.registry.url", 8081);
    let _node = setup.start();
    let [users, logins, settings] =
        ["users", "logins", "settings"].map(|name| setup.directory().join(name));
    fs::write(&users, "carol=opensesame\n").expect("the write succeeds");
    let class = "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
    fs::write(&logins, format!("Users {{ {class} required file=\"{}\"; }};", users.display()))
        .expect("the write succeeds");
    let text = format!(
        "listeners=http://{}\nkafkastore.bootstrap.servers={}\nauthentication.method=BASIC\nauthentication.realm=Users\n\
         authentication.roles=**\njava.security.auth.login.config={}\n",
        service_address(&setup, 8081),
        setup.address(),
        logins.display()
    );
    fs::write(&settings, text).expect("the write succeeds");
    let mut registry =
        Service::registry(&setup.directory().join("registry"), service_address(&setup, 8081), "");
    registry.process.arguments[1] = settings.display().to_string();
    let mut browser = Browser::new(address(&setup));
    registry
        .process
        .start(|_| Browser::new(address(&setup)).get("/schemas").text().contains("Log in to"));

    let mut log_in = |password| {
        let fields = [("service", "registry"), ("user", "carol"), ("password", password)];
        browser.post("/schemas", "log-in-to-service", &fields)
    };
    assert_rejected(&log_in("wrong")).assert_contains("Log in to the schema registry");
    log_in("opensesame").assert_contains("No schemas yet").assert_not_contains("opensesame");
    // The login applies only to this browser.
    let mut other = Browser::new(address(&setup));
    let fields = [("new", "a"), ("schema", "\"int\"")];
    other.post("/schemas", "register", &fields).assert_contains("Log in to the schema registry");
    browser.get("/schemas").assert_contains("No schemas yet");
}

#[test]
fn a_record_leads_to_those_that_came_of_it_and_no_reason_quotes_masked_fields() {
    let setup =
        with_address("ottla.console.sql.url", 8088).set("ottla.console.masks", "orders:card");
    let node = setup.start();
    Client::connect(node.address).create_topic("orders", 1, &[]);
    let start_ms = now_ms() - 600_000;
    let order = |after_ms: i64, value: &'static str| {
        ProducerRecord::new("orders", value).with_timestamp(start_ms + after_ms)
    };
    let large = r#"{"total":9}"#;
    let small = r#"{"total":1}"#;
    write(
        &setup,
        [
            order(0, large).with_key("a").with_header("traceparent", "00-1"),
            order(0, large).with_key("a").with_header("traceparent", "00-2"),
            order(1, large).with_key("b"),
            order(2, small).with_key("c"),
            order(3, large),
            order(4, r#"{"card":xyzzy}"#).with_key("d"),
            order(120_000, large).with_key("c"),
        ],
    );
    let settings = format!(
        "bootstrap.servers={}\nksql.streams.state.dir=state\nksql.logging.processing.topic.auto.create=true\n",
        setup.address()
    );
    let mut server =
        Service::sql(&setup.directory().join("sql"), service_address(&setup, 8088), &settings);
    server.start();
    let mut browser = Browser::new(address(&setup));
    let script = "CREATE STREAM orders (id STRING KEY, total INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');\
                  SET 'auto.offset.reset' = 'earliest'; CREATE STREAM large AS SELECT * FROM orders WHERE total > 5;";
    const MASKED: &str = "Nothing was run: ottla.console.masks hides fields";
    browser.post("/queries", "run", &[("statement", script)]).assert_contains(MASKED);
    server.run(script).expect("the statements succeed");
    for action in ["run", "export"] {
        let fields = [("statement", "SELECT * FROM orders;"), ("as", "csv")];
        browser.post("/queries", action, &fields).assert_contains(MASKED);
    }
    let page = |offset: i64| format!("/topics/orders/record?partition=0&offset={offset}");

    browser.await_text(&page(6), "LARGE 0, offset 4 probably");
    browser
        .await_text(&page(1), "LARGE 0, offset 1 same traceparent")
        .assert_not_contains("LARGE 0, offset 0");
    browser.await_text(&page(2), "LARGE 0, offset 2 probably: same key");
    browser.await_text(&page(3), "In LARGE: none within a minute");
    browser.await_text(&page(4), "neither a key nor a traceparent header");
    browser.await_text(&page(5), "skipped it: the reason is hidden").assert_not_contains("xyzzy");
    let list = browser.get("/queries").text();
    let id = list.split(' ').find(|word| word.starts_with("CSAS_LARGE")).expect("a query");
    browser
        .await_text(&format!("/queries?id={id}"), "the reason is hidden")
        .assert_not_contains("xyzzy");
    browser.await_text("/", "the reason is hidden").assert_not_contains("xyzzy");
    let log = "default_ksql_processing_log";
    browser.await_text(&format!("/topics/{log}"), id).assert_not_contains("xyzzy");
    let from_log = format!("SELECT * FROM {log};");
    browser.post("/queries", "run", &[("statement", &from_log)]).assert_contains(MASKED);

    server.run("CREATE VIEW renamed AS SELECT * FROM orders;").expect("the view is created");
    let quoted = [("statement", r#"SELECT * FROM "renamed";"#)];
    browser.post("/queries", "run", &quoted).assert_contains(MASKED);

    // Reloading a result repeats a query, but not a change.
    let mut run =
        |statement| browser.post("/queries", "run", &[("statement", statement), ("instance", "1")]);
    let insert = "INSERT INTO large VALUES ('z', 7);";
    assert_eq!([run(insert).status, run(insert).status], [200, 409]);
    for _ in 0..2 {
        run("SELECT SUM(total) AS n FROM large WHERE id = 'z';").assert_contains("n 7");
    }
}

#[test]
fn a_page_gives_up_on_a_silent_server() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = silent.local_addr().expect("an address");
    let setup = with_console(Setup::new()).set("ottla.console.sql.url", url);
    let _node = setup.start();
    assert_rejected(&Browser::new(address(&setup)).get("/queries"))
        .assert_contains("within 10000 ms");
}
