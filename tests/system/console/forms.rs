//! A form does what its page shows, once, and an outage never yields a result that only looks right.

use std::net::TcpListener;

use ottla_client::ProducerRecord;

use super::browser::{Browser, Page, address, with_console};
use super::messages::{address_in, events_until, write};
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::until_true;

/// Submits a page's form with the hidden fields in `kept` and the user's input.
fn submit(
    browser: &mut Browser,
    (path, action): (&str, &str),
    (page, kept): (&Page, &[&str]),
    input: &[(&str, &str)],
) -> Page {
    let values: Vec<String> = kept.iter().map(|name| page.field(name)).collect();
    let hidden = kept.iter().copied().zip(values.iter().map(String::as_str));
    browser.post(path, action, &hidden.chain(input.iter().copied()).collect::<Vec<_>>())
}

fn recreate(setup: &Setup, client: &mut Client, topic: &str) {
    let tools = Tools::at(setup, setup.address().port(), "");
    tools.run("topics", &["--delete", "--topic", topic]).expect("deleted");
    client.create_topic(topic, 1, &[]);
}

#[test]
fn records_are_deleted_only_if_both_the_fields_and_the_preview_select_them() {
    const FORM: (&str, &str) = ("/topics/t/delete", "delete");
    let setup = with_console(Setup::new());
    let node = setup.start();
    Client::connect(node.address).create_topic("t", 2, &[]);
    write(&setup, (0..20).map(|index| ProducerRecord::new("t", "x").with_partition(index % 2)));
    let mut browser = Browser::new(address(&setup));
    let everything = browser.get(FORM.0);
    let few = browser.post(FORM.0, FORM.1, &[("partition", "0"), ("before", "2"), ("preview", "")]);
    few.assert_contains("up to 2 records in 1 partition");
    let mut delete = |page: &Page, partition, before| {
        let kept = ["offsets", "previewed-partition", "previewed-before"];
        let input = [("partition", partition), ("before", before), ("confirmation", "t")];
        submit(&mut browser, FORM, (page, &kept), &input)
    };
    for (partition, before) in [("0", "3"), ("0", ""), ("1", "2"), ("", "2")] {
        assert_eq!(delete(&few, partition, before).status, 409, "{partition} {before}");
    }
    delete(&everything, "0", "-1").assert_contains("enter 0 or a greater offset");
    delete(&everything, "0", "4").assert_contains("before offset 4 of partition 0");
    browser.get(FORM.0).assert_contains("up to 16 records in 2 partitions");
}

#[test]
fn a_form_is_applied_once_as_typed_and_only_to_the_state_that_it_showed() {
    const PRODUCE: (&str, &str) = ("/topics/t", "produce");
    let setup = with_console(Setup::new());
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("t", 1, &[("retention.ms", "70000")]);
    let mut browser = Browser::new(address(&setup));
    let form = browser.get("/topics/t?produce");
    let kept = (&form, &["instance", "topic-id"][..]);
    let record = [("value", "x"), ("headers", "ce:type=order.created")];
    submit(&mut browser, PRODUCE, kept, &record).assert_contains("Wrote the record");
    let repeat = submit(&mut browser, PRODUCE, kept, &record);
    assert_eq!(repeat.assert_contains("already submitted").status, 409);
    assert_eq!(client.end_offset("t"), 1);
    submit(&mut browser, PRODUCE, (&repeat, kept.1), &record).assert_contains("offset 1");
    browser.get("/topics/t/export?as=json").assert_contains(r#""key":"ce:type","value":"order."#);
    browser
        .post("/topics", "create", &[("name", "u"), ("partitions", "1,5")])
        .assert_contains("1,5 is not a valid number");

    let edit = [("value.retention.ms", "90000"), ("shown.retention.ms", "80000")];
    let conflict = browser.post("/topics/t/config", "save", &edit);
    assert_eq!(conflict.assert_contains(r#"retention.ms has been changed to "70000""#).status, 409);
    assert_eq!(conflict.field("shown.retention.ms"), "70000");

    recreate(&setup, &mut client, "t");
    let deletion = ("/topics/t/config", "delete");
    let conflict = submit(&mut browser, deletion, kept, &[("confirmation", "t")]);
    assert_eq!(conflict.assert_contains("deleted and created again").status, 409);
}

#[test]
fn live_view_resumes_at_the_beginning_of_a_recreated_topic() {
    let setup = with_console(Setup::new());
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("t", 1, &[]);
    write(&setup, [ProducerRecord::new("t", "old")]);
    let mut browser = Browser::new(address(&setup));
    let page = browser.get("/topics/t?live=on");
    recreate(&setup, &mut client, "t");
    write(&setup, ["first-new", "second-new"].map(|value| ProducerRecord::new("t", value)));

    let events = address_in(&page, r#"data-events="([^"]*)""#).expect("events");
    let (text, _) = events_until(&setup, &events, "second-new");
    let (_, new) = text.split_once("deleted and created again").expect("a divider");
    assert!(new.contains("first-new"), "{text}");
    let old_row = address_in(&page, r#"data-expands="([^"]*)""#).expect("a row");
    browser.get(&old_row).assert_contains("deleted and created again").assert_not_contains("-new");
}

#[test]
fn registry_outage_fails_exports_and_writes_that_need_a_schema() {
    // The socket holds the port, and each connection is closed at once.
    let registry = TcpListener::bind("127.0.0.1:0").expect("a port");
    registry.set_nonblocking(true).expect("a socket option");
    let url = format!("http://{}", registry.local_addr().expect("an address"));
    let setup = with_console(Setup::new()).set("ottla.console.registry.url", url);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    for topic in ["avro", "empty", "json"] {
        client.create_topic(topic, 1, &[]);
    }
    let json = r#"{"n":1}"#;
    let avro = ProducerRecord::new("avro", vec![0, 0, 0, 0, 1, 2]);
    write(&setup, [avro, ProducerRecord::new("avro", json), ProducerRecord::new("json", json)]);
    let mut browser = Browser::new(address(&setup));
    std::thread::scope(|scope| {
        let user = scope.spawn(|| {
            let export = browser.get("/topics/avro/export?as=json&filter=value.n%3D1");
            assert_eq!(export.assert_contains("would be incomplete").status, 503);
            browser.get("/topics/json/export?as=json").assert_contains(json);
            browser
                .post("/topics/empty", "produce", &[("value", json)])
                .assert_contains("Nothing was written");
            browser
                .post("/topics/empty", "produce", &[("value", json), ("write-as", "text")])
                .assert_contains("offset 0");
            browser
                .await_text("/", "Could not check schemas at")
                .assert_contains("Needs attention");
        });
        until_true("the user has finished", || {
            while registry.accept().is_ok() {}
            user.is_finished()
        });
    });
}
