//! Connectors, schemas and queries, and the flow of a topic through them.

use std::fs;
use std::net::{SocketAddrV4, TcpListener};

use ottla_client::ProducerRecord;

use super::browser::{Browser, Page, address, with_console};
use super::messages::write;
use crate::harness::client::{Client, now_ms};
use crate::harness::node::Setup;
use crate::harness::part::Part;
use crate::harness::wait::until_true;
use crate::workers::worker;

fn beside(setup: &Setup, port: u16) -> SocketAddrV4 {
    SocketAddrV4::new(*setup.address().ip(), port)
}

/// Returns a node with a console, with the setting `key` pointing to `port` on the node's host.
fn with_address(key: &str, port: u16) -> Setup {
    let setup = with_console(Setup::new()).set("group.initial.rebalance.delay.ms", 0);
    let address = beside(&setup, port);
    setup.set(key, address)
}

fn topic_with(setup: &Setup, topic: &str, values: &[&[u8]]) -> Client {
    let mut client = Client::to(setup.address().into());
    client.create_topic(topic, 1, &[]);
    client.produce(topic, values).expect("the server responds").expect("the write succeeds");
    client
}

#[track_caller]
fn is_refused(page: &Page) -> &Page {
    assert!(page.html.contains("role=\"alert\""), "{}", page.text());
    page
}

#[test]
fn a_sink_that_fails_on_a_record_shows_it_and_runs_again_after_the_mend() {
    const PAGE: &str = "/connectors?name=out%20%3Cb%3E";
    let setup = with_address("ottla.console.connect.url", 8083);
    let _node = setup.start();
    let mut client = topic_with(&setup, "orders", &[b"{}", b"no JSON", b"{\"id\":3}"]);
    let mut browser = Browser::new(address(&setup));
    browser.get("/connectors").says(&beside(&setup, 8083).to_string()).says("connect-distributed");
    let mut worker = worker(&setup, "offset.flush.interval.ms=100\n");
    worker.start();

    let file = setup.folder().join("out.txt");
    let config = |tasks: &str, password: &str| {
        format!(
            r#"{{"name": "out <b>", "connector.class": "FileStreamSink", "topics": "orders", "file": "{}",
                "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": false,
                "tasks.max": "{tasks}", "connection.password": "{password}"}}"#,
            file.display()
        )
    };
    browser.get("/connectors?new=").says("Plugin settings");
    let refused = browser.post("/connectors?new=", "create", &[("config", &config("many", ""))]);
    is_refused(&refused).says("tasks.max: Invalid value many").says("\"tasks.max\": \"many\"");
    browser
        .post("/connectors?new=", "create", &[("config", &config("1", "xyzzy"))])
        .says("Created")
        .lacks("xyzzy");
    let failed = browser.await_text(PAGE, "Task 0 has failed");
    failed.says("FAILED").says("On the record orders 0, offset 1").says("Lag: 3").lacks("xyzzy");
    assert!(failed.html.contains("/topics/orders/record?partition=0&amp;offset=1"));
    assert_eq!(failed.html.matches("Restart").count(), 1);
    browser.get("/connectors").says("out <b> FAILED");
    browser.get("/topics/orders/flow").says("Connector out <b> FAILED");
    browser.get("/topics/orders/record?partition=0&offset=1").says("failed here");

    client.delete_records("orders", 2);
    browser.post(PAGE, "restart", &[]).says("restart?includeTasks=true");
    until_true("the sink writes", || {
        fs::read_to_string(&file).is_ok_and(|text| text.contains("id=3"))
    });
    browser.await_text(PAGE, "Lag: 0").says("RUNNING").lacks("FAILED");
    browser.get("/topics/orders/record?partition=0&offset=2").says("has read it");

    browser
        .post(PAGE, "save", &[("config", &config("2", "[hidden]"))])
        .says("Saved")
        .lacks("xyzzy");
    let stored = worker.told("GET", "/connectors/out%20%3Cb%3E/config", "");
    assert!(stored.contains("xyzzy") && stored.contains(r#""tasks.max":"2""#), "{stored}");
    let offsets = format!("{PAGE}&offsets=");
    let name = [("confirmation", "out <b>")];
    browser.get(&offsets).says("\"kafka_offset\":3").says("while the connector is stopped");
    browser.post(PAGE, "stop", &[]);
    browser.await_text(PAGE, "STOPPED");
    until_true("the tasks have left their group", || {
        browser.post(&offsets, "reset", &name).text().contains("Removed the offsets")
    });
    browser.get(&offsets).says("no offsets");
    is_refused(&browser.post(PAGE, "delete", &[("confirmation", "out")]));
    browser.post(PAGE, "delete", &name).says("Deleted the connector");
    browser.await_text("/connectors", "No connectors yet");
}

#[test]
fn schemas_show_their_difference_and_an_incompatible_one_is_refused() {
    const PAGE: &str = "/schemas?subject=orders-value";
    let setup = with_address("ottla.registry.listener", 8081);
    let _node = setup.start();
    topic_with(&setup, "orders", &[b"a"]);
    let mut browser = Browser::new(address(&setup));
    browser.await_text("/topics/orders/schema", "no subject for this topic");
    let schema = |more: &str| {
        format!(
            r#"{{"type":"record","name":"Order","fields":[{{"name":"id","type":"long"}}{more}]}}"#
        )
    };
    let first = schema("");
    browser
        .post("/schemas", "register", &[("new", "orders-value"), ("schema", &first)])
        .says("version 1 of orders-value")
        .says("Used by orders");

    let incompatible = schema(r#",{"name":"note","type":"string"}"#);
    let refused = browser.post(PAGE, "register", &[("schema", &incompatible)]);
    is_refused(&refused).says("READER_FIELD_MISSING_DEFAULT_VALUE").says(&incompatible);
    let second = schema(r#",{"name":"total","type":"long","default":9007199254740993}"#);
    browser
        .post(PAGE, "register", &[("schema", &second), ("check", "")])
        .says("not registered yet")
        .says("1 version ");
    let registered = browser.post(PAGE, "register", &[("schema", &second)]);
    registered
        .says("Difference from version 1 to 2 5 lines added, 0 removed")
        .says("+ \"default\": 9007199254740993");
    browser.get("/schemas").says("orders-value AVRO 2 2");
    browser.get("/topics/orders/schema").says("version 2").says("\"name\": \"total\"");

    browser
        .post(PAGE, "level", &[("compatibility", "NONE")])
        .says("compatibility NONE")
        .lacks("inherited");
    browser.post(PAGE, "register", &[("schema", &incompatible)]).says("version 3 of orders-value");
    let mut delete =
        |only| browser.post(PAGE, "delete", &[("only", only), ("confirmation", "orders-value")]);
    delete("3").says("Deleted version 3").says("2 versions");
    delete("").says("No schemas yet");
}

#[test]
fn statements_run_and_their_query_shows_the_record_that_it_passed_over() {
    let setup = with_address("ottla.console.sql.url", 8088);
    let _node = setup.start();
    topic_with(&setup, "orders", &[br#"{"id":9007199254740993,"total":1.10}"#, b"no JSON"]);
    let settings = format!(
        "bootstrap.servers={}\nksql.streams.state.dir=state\nksql.logging.processing.topic.auto.create=true\n\
         ksql.streams.commit.interval.ms=100\nksql.max.push.queries=1\n",
        setup.address()
    );
    let mut server = Part::sql(&setup.folder().join("sql"), beside(&setup, 8088), &settings);
    server.start();
    let mut browser = Browser::new(address(&setup));
    let mut run = |statement: &str| browser.post("/queries", "run", &[("statement", statement)]);

    is_refused(&run("SELEC 1 FROM <b>")).says("SELEC 1 FROM <b>");
    let script = "CREATE STREAM orders (id BIGINT, total DECIMAL(4, 2)) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');\r\n\
                  SET 'auto.offset.reset' = 'earliest';\r\n\
                  CREATE TABLE sums AS SELECT id, SUM(total) AS total FROM orders GROUP BY id; DESCRIBE nothing;";
    is_refused(&run(script)).says("Open the query").says("Could not find STREAM/TABLE");
    run("DESCRIBE orders -- without an end").says("TOTAL DECIMAL(4, 2)");
    run("SELECT * FROM orders EMIT CHANGES;")
        .says("ID TOTAL 9007199254740993 1.10")
        .says("ended after 5 s");
    // The server has room for one push query only.
    until_true("the query has ended", || {
        run("SELECT id FROM orders EMIT CHANGES LIMIT 1;").text().contains("1 row")
    });
    until_true("the table has its row", || {
        run("SELECT * FROM sums;").text().contains("9007199254740993 1.10")
    });

    browser.get("/queries?action=run&statement=TERMINATE%20ALL%3B").says("TERMINATE ALL;");
    let list = browser.await_text("/queries", "RUNNING 0 1").text();
    let id =
        list.split(' ').find(|word| word.starts_with("CTAS_SUMS")).expect("the query is listed");
    let page = format!("/queries?id={id}");
    browser.get(&page).says("orders 0, offset 1").says("Lag: 0");
    browser
        .get("/topics/orders/flow")
        .says(&format!("Query {id} RUNNING lag 0 to SUMS"))
        .lacks("_confluent");
    browser.get("/topics/SUMS/flow").says("from orders");
    browser.get("/topics/orders/record?partition=0&offset=1").says("skipped it");
    browser.post(&page, "pause", &[]).says("PAUSED").says("Resume");
    browser.post(&page, "terminate", &[("confirmation", id)]).says("Terminated").lacks("PAUSED");
}

#[test]
fn a_registry_with_logins_of_its_own_asks_for_them() {
    let setup = with_address("ottla.console.registry.url", 8081);
    let _node = setup.start();
    let [users, logins, settings] =
        ["users", "logins", "settings"].map(|name| setup.folder().join(name));
    fs::write(&users, "carol=opensesame\n").expect("the write succeeds");
    let class = "org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule";
    fs::write(&logins, format!("Users {{ {class} required file=\"{}\"; }};", users.display()))
        .expect("the write succeeds");
    let text = format!(
        "listeners=http://{}\nkafkastore.bootstrap.servers={}\nauthentication.method=BASIC\nauthentication.realm=Users\n\
         authentication.roles=**\njava.security.auth.login.config={}\n",
        beside(&setup, 8081),
        setup.address(),
        logins.display()
    );
    fs::write(&settings, text).expect("the write succeeds");
    let mut registry = Part::registry(&setup.folder().join("registry"), beside(&setup, 8081), "");
    registry.process.arguments[1] = settings.display().to_string();
    let mut browser = Browser::new(address(&setup));
    registry
        .process
        .start(|_| Browser::new(address(&setup)).get("/schemas").text().contains("Log in to"));

    let mut log_in = |password| {
        let fields = [("service", "registry"), ("user", "carol"), ("password", password)];
        browser.post("/schemas", "log-in-to-service", &fields)
    };
    is_refused(&log_in("wrong")).says("Log in to the schema registry");
    log_in("opensesame").says("No schemas yet").lacks("opensesame");
    // The login applies only to this browser.
    let mut other = Browser::new(address(&setup));
    let fields = [("new", "a"), ("schema", "\"int\"")];
    other.post("/schemas", "register", &fields).says("Log in to the schema registry");
    browser.get("/schemas").says("No schemas yet");
}

#[test]
fn a_record_leads_to_those_that_came_of_it_and_no_reason_quotes_masked_fields() {
    let setup =
        with_address("ottla.console.sql.url", 8088).set("ottla.console.masks", "orders:card");
    let node = setup.start();
    Client::to(node.address).create_topic("orders", 1, &[]);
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
    let mut server = Part::sql(&setup.folder().join("sql"), beside(&setup, 8088), &settings);
    server.start();
    let mut browser = Browser::new(address(&setup));
    let script = "CREATE STREAM orders (id STRING KEY, total INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');\
                  SET 'auto.offset.reset' = 'earliest'; CREATE STREAM large AS SELECT * FROM orders WHERE total > 5;";
    browser.post("/queries", "run", &[("statement", script)]).says("Open the query");
    let page = |offset: i64| format!("/topics/orders/record?partition=0&offset={offset}");

    browser.await_text(&page(6), "LARGE 0, offset 4 probably");
    browser.await_text(&page(1), "LARGE 0, offset 1 same traceparent").lacks("LARGE 0, offset 0");
    browser.await_text(&page(2), "LARGE 0, offset 2 probably: same key");
    browser.await_text(&page(3), "In LARGE: none within a minute");
    browser.await_text(&page(4), "neither a key nor a traceparent header");
    browser.await_text(&page(5), "skipped it: the reason is hidden").lacks("xyzzy");
}

#[test]
fn a_page_gives_up_on_a_silent_server() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = silent.local_addr().expect("an address");
    let setup = with_console(Setup::new()).set("ottla.console.sql.url", url);
    let _node = setup.start();
    is_refused(&Browser::new(address(&setup)).get("/queries")).says("within 10000 ms");
}
