//! A topic's records in the console and in `ottla tail`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::time::Duration;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use ottla_http_client::escaped;
use ottla_serializers::{RegistryClient, RegistryClientConfig, Schema, SchemaType};
use ottla_wire::records::{BatchBuilder, BatchOptions, Compression, CompressionType};
use regex::Regex;
use tokio::runtime;

use super::browser::{Browser, Page, address, tools_for, with_console, with_logins};
use crate::harness::client::{Client, now_ms, produce_request};
use crate::harness::cluster::{Cluster, Voters};
use crate::harness::node::Setup;
use crate::harness::records;
use crate::harness::tools::Tools;
use crate::harness::wait::until;

const CONDITION: &str = "value.total > 200 and value.country = 'AT'";

fn block_on<T>(work: impl Future<Output = T>) -> T {
    runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("the runtime starts")
        .block_on(work)
}

pub fn write(setup: &Setup, records: impl IntoIterator<Item = ProducerRecord>) {
    block_on(records::write(&records::at(&setup.address().to_string()), Vec::from_iter(records)));
}

/// Returns orders spread round-robin over three partitions, one per second from `start_ms`.
fn orders(numbers: std::ops::Range<i64>, start_ms: i64) -> impl Iterator<Item = ProducerRecord> {
    numbers.map(move |number| {
        let country = if number % 50 == 0 { "AT" } else { "DE" };
        let value =
            format!(r#"{{"id":88213441870912315,"Total":{number}.10,"country":"{country}"}}"#);
        let record = ProducerRecord::new("orders", value).with_key(format!("order#{number}"));
        record.with_partition((number % 3) as i32).with_timestamp(start_ms + number * 1000)
    })
}

/// Returns the order numbers in `text`, in order of appearance.
fn numbers(text: &str) -> Vec<i64> {
    let keys = Regex::new(r"order#(\d+)").expect("the regex is valid");
    keys.captures_iter(text).map(|found| found[1].parse().expect("a number")).collect()
}

/// Returns the URL in the first attribute that matches `pattern`.
pub(super) fn address_in(page: &Page, pattern: &str) -> Option<String> {
    Some(
        Regex::new(pattern).expect("the regex is valid").captures(&page.html)?[1]
            .replace("&amp;", "&"),
    )
}

/// Loads a page together with the events that continue its search.
fn searched(browser: &mut Browser, path: &str) -> Page {
    let mut page = browser.get(path);
    if let Some(events) = address_in(&page, r#"data-events="([^"]*)""#) {
        page.html += &browser.get(&events).html.replace("\\\"", "\"");
    }
    page
}

/// Returns the order numbers from all pages of a search.
fn all_pages(browser: &mut Browser, first: &str) -> Vec<i64> {
    let mut found = Vec::new();
    let mut next = Some(first.to_owned());
    while let Some(path) = next {
        let page = searched(browser, &path);
        found.extend(numbers(&page.html));
        next = address_in(&page, r#"href="([^"]*)">(?:Older|Newer)"#);
    }
    found
}

/// Reads an event stream up to the first event that contains `expected`. Returns everything read,
/// and that event's position.
pub(super) fn events_until(setup: &Setup, path: &str, expected: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address(setup)).expect("the console is listening");
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", address(setup))
        .expect("the send succeeds");
    let mut text = String::new();
    let mut position = String::new();
    for line in BufReader::new(stream).lines() {
        let line = line.expect("expected an event before the timeout");
        position = line.strip_prefix("id: ").map_or(position, str::to_owned);
        text += &line;
        if line.contains(expected) {
            return (text, position);
        }
    }
    panic!("the event stream ended without {expected}: {text}");
}

#[test]
fn records_are_merged_by_time_filtered_paged_and_saved() {
    let setup = with_console(Setup::new());
    let node = setup.start();
    Client::connect(node.address).create_topic("orders", 4, &[]);
    let mut browser = Browser::new(address(&setup));
    browser.get("/topics/orders").assert_contains("No records yet");
    let start_ms = now_ms() - 3_600_000;
    write(&setup, orders(0..450, start_ms));

    browser
        .get("/topics/orders")
        .assert_contains(r#"{"id":88213441870912315,"Total":449.10,"#)
        .assert_contains("per bar, peak");
    assert_eq!(all_pages(&mut browser, "/topics/orders"), Vec::from_iter((0..450).rev()));
    assert_eq!(all_pages(&mut browser, "/topics/orders?from=oldest"), Vec::from_iter(0..450));
    assert_eq!(all_pages(&mut browser, "/topics/orders?from=148&partition=1"), [445, 448]);
    browser
        .get("/topics/orders?from=10m")
        .assert_contains("No records since")
        .assert_contains("The latest record is from");

    let search = |filter: &str| format!("/topics/orders?filter={}", escaped(filter));
    assert_eq!(all_pages(&mut browser, &search(CONDITION)), [400, 350, 300, 250, 200]);
    assert_eq!(all_pages(&mut browser, &search("ORDER#35 :\"at\"")), [350]);
    browser
        .get(&search("value.total >"))
        .assert_contains("it ends too early")
        .assert_not_contains("order#");
    searched(&mut browser, &search("value.totl > 1"))
        .assert_contains("value.totl was not found in")
        .assert_contains("No record matches");
    // An interrupted search resumes from its saved position.
    let events = browser.get(&format!(
        "/topics/orders/events?filter={}&resume=9-1-0-101.0.0.0",
        escaped(CONDITION)
    ));
    assert_eq!(numbers(&events.html), [300]);
    events.assert_contains("110 records read, to the end");

    let file = browser
        .get(&format!("/topics/orders/export?as=json&from=oldest&filter={}", escaped(CONDITION)));
    assert_eq!(numbers(&file.html), [200, 250, 300, 350, 400]);
    assert_eq!(browser.get("/topics/orders/export?as=csv").html.lines().count(), 1 + 450);

    browser
        .get("/topics/orders/delete?partition=1&before=100")
        .assert_contains("up to 100 records in 1 partition and leaves 50");
    let mut delete = |typed| {
        browser.post(
            "/topics/orders/delete",
            "delete",
            &[("offsets", ".100"), ("confirmation", typed)],
        )
    };
    delete("order").assert_contains("Nothing was deleted");
    delete("orders").assert_contains("Deleted the records before offset 100 of partition 1");
    assert_eq!(all_pages(&mut browser, "/topics/orders?partition=1").len(), 50);
    for path in ["record?partition=1&offset=99", "record?partition=9&offset=0", "other"] {
        assert_eq!(browser.get(&format!("/topics/orders/{path}")).status, 404, "{path}");
    }
}

#[test]
fn aborted_records_are_hidden_unless_asked_for_and_markers_end_no_search() {
    let setup = with_console(Setup::new());
    let node = setup.start();
    Client::connect(node.address).create_topic("orders", 1, &[]);
    block_on(async {
        let pairs =
            [("bootstrap.servers", node.address.to_string()), ("transactional.id", "t".to_owned())];
        let producer =
            Producer::new(ProducerConfig::from_pairs(pairs).expect("the config is valid"))
                .expect("a producer");
        producer.init_transactions().await.expect("ready");
        for (numbers, commits) in
            [(0..2, true), (2..600, false), (600..601, true), (601..602, false)]
        {
            producer.begin_transaction().expect("the transaction begins");
            for order in orders(numbers, now_ms()) {
                drop(producer.send(order.with_partition(0)).await.expect("the send succeeds"));
            }
            producer.flush().await;
            let ended = if commits {
                producer.commit_transaction().await
            } else {
                producer.abort_transaction().await
            };
            ended.expect("the operation completes");
        }
    });
    let mut browser = Browser::new(address(&setup));
    browser.await_text("/topics/orders", "order#600");
    assert_eq!(all_pages(&mut browser, "/topics/orders"), [600, 1, 0]);
    assert_eq!(all_pages(&mut browser, "/topics/orders?from=oldest"), [0, 1, 600]);
    assert_eq!(all_pages(&mut browser, "/topics/orders?uncommitted=on").len(), 602);
    browser
        .get("/topics/orders/record?partition=0&offset=3")
        .assert_contains("is not committed")
        .assert_contains("order#2");
    browser.get("/topics/orders/record?partition=0&offset=2").assert_contains("transaction marker");
}

#[test]
fn a_compacted_topic_is_read_to_its_end() {
    let setup = with_console(Setup::new()).set("log.cleaner.backoff.ms", 100);
    let node = setup.start();
    let compacted =
        [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    Client::connect(node.address).create_topic("orders", 1, &compacted);
    let key = |number: i64| ProducerRecord::new("orders", "").with_key(format!("order#{number}"));
    write(&setup, [key(1)].into_iter().chain((0..3000).map(|_| key(2))));
    let mut browser = Browser::new(address(&setup));
    until("the cleaner has left gaps", || {
        write(&setup, [key(3)]);
        let text = browser.get("/topics/orders?filter=order%232").text();
        (text.contains(" 1 found") && text.contains("to the end")).then_some(())
    });
    for from in ["newest", "oldest"] {
        let mut found = all_pages(&mut browser, &format!("/topics/orders?from={from}"));
        found.retain(|number| *number != 3);
        assert_eq!(found, if from == "newest" { [2, 1] } else { [1, 2] });
    }
    browser
        .get("/topics/orders/record?partition=0&offset=1")
        .assert_contains("deleted or compacted");
}

#[test]
fn partitions_of_a_dead_broker_are_named_and_no_file_lacks_them() {
    let setups = vec![with_console(Setup::new()), Setup::new(), Setup::new()];
    let mut cluster = Cluster::start_on(setups, Voters::Configured, "");
    cluster.retry_tool(
        1,
        "topics",
        &["--create", "--topic", "orders", "--replica-assignment", "1,2,3"],
    );
    write(cluster.setup(1), orders(0..6, now_ms()));
    let mut browser = Browser::new(address(cluster.setup(1)));
    cluster.kill(3);
    let page = searched(&mut browser, "/topics/orders");
    assert_eq!(
        numbers(&page.assert_contains("Skipped partitions whose leader did not respond: 2.").html),
        [4, 3, 1, 0]
    );
    browser.get("/topics/orders/export?as=csv").assert_contains("would be incomplete");
}

#[test]
fn live_continues_from_its_position_after_a_restart_and_reports_bursts() {
    let setup = with_console(Setup::new());
    let node = setup.start();
    Client::connect(node.address).create_topic("orders", 3, &[]);
    write(&setup, orders(0..2, now_ms()));
    let page = Browser::new(address(&setup)).get("/topics/orders?live=on");
    assert!(page.html.contains(r#"aria-pressed="true""#) && numbers(&page.html) == [1, 0]);
    write(&setup, orders(2..3, now_ms()));
    let events = address_in(&page, r#"data-events="([^"]*)""#).expect("events");
    let (text, position) = events_until(&setup, &events, "order#2");
    assert_eq!(numbers(&text), [2]);

    node.kill();
    let _node = setup.start();
    write(&setup, orders(3..4, now_ms()));
    let resumed = |position: &str| format!("/topics/orders/events?live=on&resume={position}");
    let (text, position) = events_until(&setup, &resumed(&position), "order#3");
    assert_eq!(numbers(&text), [3]);
    write(&setup, orders(4..3000, now_ms()));
    events_until(&setup, &resumed(&position), "arrived at once");
}

#[test]
fn records_are_written_and_read_by_their_schemas() {
    let setup = with_console(Setup::new());
    let url = format!("http://{}:8081", setup.address().ip());
    let setup = setup.set("ottla.registry.listener", &url);
    let node = setup.start();
    let mut browser = Browser::new(address(&setup));
    let avro = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
        {"name":"TOTAL","type":["null","long"]},{"name":"country","type":"string"}]}"#;
    let protobuf = r#"syntax = "proto3"; message Order { int64 id = 1; int64 TOTAL = 2; string country = 3; }"#;
    let json = r#"{"type":"object","properties":{"id":{"type":"integer"}}}"#;
    let order = |total| format!(r#"{{"id":88213441870912315,"TOTAL":{total},"country":"AT"}}"#);
    for (topic, schema) in [
        ("avro", Schema::new(SchemaType::Avro, avro)),
        ("protobuf", Schema::new(SchemaType::Protobuf, protobuf)),
        ("json", Schema::new(SchemaType::Json, json)),
    ] {
        let page = format!("/topics/{topic}");
        let subject = format!("{topic}-value");
        Client::connect(node.address).create_topic(topic, 1, &[]);
        let id = until("the registry takes a schema", || {
            let registry = RegistryClient::new(RegistryClientConfig::new(&url)).expect("a client");
            block_on(registry.register(&subject, &schema, false)).ok()
        });
        let lines = format!("{}\r\n{}\r\n", order(200), order(201));
        let wrong = format!("{lines}{{\"id\":\"x\"}}");
        browser
            .post(&page, "produce", &[("lines", &wrong)])
            .assert_contains("Line 3: does not fit")
            .assert_contains("No records yet");
        browser
            .post(&page, "produce", &[("lines", &lines)])
            .assert_contains(&format!("Wrote 2 records, using version 1 of {subject}"));
        let broken = format!("00 {id:08x} ff");
        browser
            .post(&page, "produce", &[("value", &broken), ("write-as", "hex")])
            .assert_contains("not decoded hex 00 00");

        let found = searched(&mut browser, &format!("{page}?filter={}", escaped(CONDITION)));
        found
            .assert_contains(&order(201))
            .assert_contains("1 record could not be decoded")
            .assert_not_contains(&order(200));
        let record = browser.get(&format!("{page}/record?partition=0&offset=1"));
        record
            .assert_contains("\"id\": 88213441870912315,")
            .assert_contains(&format!("{subject} , version 1"));
        let options =
            [topic, "--registry", &url, "--from", "oldest", "--where", CONDITION, "--count", "1"];
        let tail = Tools::at(&setup, setup.address().port(), "")
            .run("tail", &options)
            .expect("the command succeeds");
        assert!(tail.ends_with(&format!("null  {}\n", order(201))), "{tail}");
    }
}

#[test]
fn a_registry_that_is_silent_is_not_asked_for_each_record() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", silent.local_addr().expect("an address"));
    let setup = with_console(Setup::new()).set("ottla.console.registry.url", url);
    let node = setup.start();
    Client::connect(node.address).create_topic("orders", 1, &[]);
    write(&setup, (1..=90).map(|id| ProducerRecord::new("orders", vec![0, 0, 0, 0, id, 2])));
    let mut browser = Browser::new(address(&setup));
    searched(&mut browser, "/topics/orders")
        .assert_contains("90 records could not be decoded")
        .assert_contains("does not answer");
}

#[test]
fn masked_fields_show_nowhere() {
    let setup = with_console(Setup::new()).set("ottla.console.masks", "pay*:card.number");
    let node = setup.start();
    ["payments", "open"]
        .iter()
        .for_each(|topic| Client::connect(node.address).create_topic(topic, 1, &[]));
    let values = [r#"{"card":{"number":"secret","kind":"visa"}}"#, r#"{"card":{"number":"secret""#];
    write(&setup, values.map(|value| ProducerRecord::new("payments", value)));
    let mut browser = Browser::new(address(&setup));
    browser.get("/topics/payments").assert_contains("visa").assert_contains("hidden");
    for path in [
        "?",
        "/export?as=csv&",
        "/export?as=json&",
        "/events?",
        "/record?partition=0&offset=0&",
        "/record?partition=0&offset=1&",
    ] {
        for format in ["", "text", "hex"] {
            let page = browser.get(&format!("/topics/payments{path}format={format}"));
            assert_eq!(
                page.assert_not_contains("secret").assert_not_contains("73 65 63").status,
                200
            );
        }
    }
    for filter in ["secret", "value.card.number like 's%'", "value like '%secret%'"] {
        searched(&mut browser, &format!("/topics/payments?filter={}", escaped(filter)))
            .assert_contains("No record matches");
    }
    let mut repeat = |topic| {
        browser.post("/topics/payments/record?partition=0&offset=0", "repeat", &[("topic", topic)])
    };
    repeat("open").assert_contains("Nothing was written").assert_not_contains("secret");
    repeat("payments").assert_contains("offset 2").assert_not_contains("secret");
}

#[test]
fn users_read_write_and_repeat_as_themselves() {
    let setup = with_console(with_logins(Setup::new())).set("ottla.console.export.enable", false);
    let _node = setup.start();
    let tools = tools_for(&setup, "admin");
    for (topic, operation) in [("dead", "Read"), ("orders", "Write")] {
        tools.create_topic(topic).expect("creation succeeds");
        let rule = [
            "--add",
            "--allow-principal",
            "User:alice",
            "--operation",
            operation,
            "--topic",
            topic,
        ];
        tools.run("acls", &rule).expect("allowed");
    }
    let [mut admin, mut alice] =
        ["admin", "alice"].map(|user| Browser::logged_in(address(&setup), user));
    let long = format!("<b>\u{202e}{}end", "é".repeat(1500));
    let fields =
        [("key", "k"), ("value", long.as_str()), ("headers", "source=web\r\ntraceparent=00-4b")];
    admin
        .post("/topics/dead", "produce", &fields)
        .assert_contains("partition 0, offset 0")
        .assert_contains("all 3.0 KB <b><U+202E>é")
        .assert_not_contains("éend");

    const RECORD: &str = "/topics/dead/record?partition=0&offset=0";
    alice
        .get("/topics/dead")
        .assert_contains("all 3.0 KB")
        .assert_not_contains("Produce")
        .assert_not_contains("Delete old")
        .assert_not_contains("CSV");
    assert_eq!(alice.get("/topics/dead/export?as=csv").status, 403);
    alice.get("/topics/orders").assert_contains("You may not read").assert_contains("Produce");
    let record = alice.get(RECORD);
    assert!(
        record.assert_contains("éend").html.contains(r#"value="0" checked"#)
            && !record.html.contains(r#"value="1" checked"#)
    );
    alice.post(RECORD, "repeat", &[("topic", "dead")]).assert_contains("AUTHORIZATION_FAILED");
    alice
        .post(RECORD, "repeat", &[("topic", "orders"), ("header", "0")])
        .assert_contains("Wrote the record");
    alice
        .get("/topics/orders/record?partition=0&offset=0")
        .assert_contains("AUTHORIZATION_FAILED")
        .assert_not_contains("éend");
    admin
        .get("/topics/orders/record?partition=0&offset=0")
        .assert_contains("éend")
        .assert_contains("source web")
        .assert_not_contains("traceparent");
}

#[test]
fn tail_prints_old_and_new_records_and_ends_with_its_pipe() {
    let setup = Setup::new();
    let node = setup.start();
    Client::connect(node.address).create_topic("orders", 3, &[]);
    write(&setup, orders(0..300, now_ms() - 3_600_000));
    write(&setup, [ProducerRecord::new("orders", "\u{1b}[2J\u{9b}").with_key("k")]);
    let tools = Tools::at(&setup, setup.address().port(), "");
    let tail = |options: &[&str]| tools.run("tail", &[&["orders"][..], options].concat());
    let found = tail(&["--from", "oldest", "--where", CONDITION, "--count", "2", "--json"])
        .expect("the command succeeds");
    assert!(
        numbers(&found) == [200, 250] && found.contains(r#""value":{"id":88213441870912315,"#),
        "{found}"
    );
    for options in
        [&["--from", "10m", "--count", "1"][..], &["--from", "0", "--key", "k", "--count", "1"]]
    {
        assert!(tail(options).expect("the command succeeds").ends_with("  k  ␛[2J<U+009B>\n"));
    }
    let output = tail(&["--where", "total > 1"]).expect_err("an invalid filter should be rejected");
    assert!(
        output.starts_with("error: ")
            && output.contains("total is unknown")
            && output.lines().count() == 2,
        "{output}"
    );
    assert!(
        tools
            .run("tail", &["other"])
            .expect_err("an unknown topic should be an error")
            .contains("other does not exist\n  hint: ")
    );

    let mut command = setup.command();
    command.args([
        "tail",
        "orders",
        "--from",
        "10m",
        "--bootstrap-server",
        &node.address.to_string(),
    ]);
    let mut child =
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the tool starts");
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    let first = lines.next();
    write(&setup, orders(300..301, now_ms()));
    let second = lines.next();
    drop(lines);
    write(&setup, orders(301..302, now_ms()));
    let ended = child.wait_with_output().expect("the process exits");
    assert!(
        first.is_some()
            && second.is_some_and(|line| line.is_ok_and(|line| line.contains("order#300")))
    );
    assert!(ended.status.success() && ended.stderr.is_empty(), "{ended:?}");
    assert_eq!(tools.run("consumer-groups", &["--list"]).expect("listing succeeds").trim(), "");
}

#[test]
fn record_page_reports_an_oversized_record_as_too_large() {
    let setup = with_console(Setup::new());
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("large", 1, &[]);
    let compression = Compression::new(CompressionType::Zstd);
    let mut builder = BatchBuilder::new(BatchOptions { compression, ..BatchOptions::default() });
    for value in [b"xyzzy".to_vec(), vec![b'a'; 17 << 20]] {
        builder.append(now_ms(), None, Some(&value), &[]).expect("a record");
    }
    let batch = builder.build().expect("a batch").freeze();
    let response = client.call(&produce_request("large", batch), 9).expect("the server responds");
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    let mut browser = Browser::new(address(&setup));
    let page = |offset: i64| format!("/topics/large/record?partition=0&offset={offset}");
    browser.await_text(&page(0), "xyzzy");
    browser.get(&page(1)).assert_contains("cannot be shown").assert_contains("maximum record size");
    browser.get(&page(2)).assert_contains("has no record at offset 2");
}

#[test]
fn expanded_row_is_masked_and_bounded() {
    let setup = with_console(Setup::new()).set("ottla.console.masks", "cards:number");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("cards", 1, &[]);
    client.create_topic("large", 1, &[]);
    let card =
        ProducerRecord::new("cards", r#"{"number":"4111","id":88213441870912315,"note":"<b>"}"#);
    let large = ProducerRecord::new("large", "é".repeat(300_000));
    let large = (0..150)
        .fold(large, |record, index| record.with_header(format!("h{index}"), "x".repeat(2000)));
    write(&setup, [card, large]);
    let mut browser = Browser::new(address(&setup));
    let mut expanded = |topic: &str| {
        let list = browser.get(&format!("/topics/{topic}"));
        browser.get(&address_in(&list, r#"data-expands="([^"]*)""#).expect("a row"))
    };
    let card = expanded("cards");
    card.assert_contains(r#""id": 88213441870912315, "note": "<b>""#).assert_not_contains("4111");
    assert!(card.html.contains("data-syntax=\"json\"") && card.html.contains("&lt;b&gt;"));
    let large = expanded("large");
    large.assert_contains("Only the first 64.0 KB are shown").assert_contains("50 more headers");
    assert!(large.html.len() < 200_000, "{} bytes", large.html.len());
}

#[test]
fn expanded_row_reports_stored_sizes_and_altered_json() {
    let setup = with_console(Setup::new());
    let node = setup.start();
    Client::connect(node.address).create_topic("odd", 1, &[]);
    let record = |value: &'static str| ProducerRecord::new("odd", value);
    let records = [
        record("a").with_header("trace", vec![0_u8; 16]),
        ProducerRecord::new("odd", vec![1_u8; 30_000]),
        record(r#"{"a":1,"a":2}"#),
        record(r#"{"a":"\ud800"}"#),
        record(r#"{"a": "\ud83d\ude00 \\ud800", "b": [ ]}"#),
    ];
    write(&setup, records);
    let mut browser = Browser::new(address(&setup));
    let mut expanded =
        |offset: i64| browser.get(&format!("/topics/odd/expanded?partition=0&offset={offset}"));
    expanded(0).assert_contains("22 bytes");
    let binary = expanded(1);
    binary.assert_contains("Only the first 16.0 KB are shown");
    assert_eq!(binary.text().split(' ').filter(|word| *word == "01").count(), 16_000);
    expanded(2).assert_contains("duplicate names or unpaired surrogates");
    expanded(3).assert_contains("duplicate names or unpaired surrogates");
    expanded(4).assert_not_contains("duplicate names");
}
