//! The list of topics, and a topic's configuration.

use super::browser::{Browser, address, with_console};
use crate::harness::node::Setup;
use crate::harness::tools::Tools;

#[test]
fn topics_are_created_changed_and_deleted() {
    let setup = with_console(Setup::new());
    let _node = setup.start();
    let tools = Tools::at(&setup, setup.address().port(), "");
    let mut browser = Browser::new(address(&setup));
    browser.get("/topics").assert_contains("No topics yet");

    let error = browser.post("/topics", "create", &[("name", "<b>"), ("partitions", "3")]);
    error.assert_contains("INVALID_TOPIC_EXCEPTION").assert_not_contains("<b>\"");
    assert!(
        error.html.contains("name=\"partitions\" value=\"3\""),
        "the user's input should be preserved"
    );
    let fields =
        [("name", "orders"), ("partitions", "3"), ("settings", "retention.ms=3600000\r\n")];
    browser
        .post("/topics", "create", &fields)
        .assert_contains("--create --topic orders --partitions 3");
    browser.get("/topics").assert_contains("orders 3 0 0 B 0 1 h");
    browser.get("/topics?filter=RDER").assert_contains("orders");
    browser.get("/topics?filter=other").assert_contains("No topic matches the filter");

    // Another user changes a setting while the form is open.
    tools
        .run("configs", &["--alter", "--topic", "orders", "--add-config", "segment.ms=70000"])
        .expect("the change succeeds");
    let form = [
        ("value.retention.ms", ""),
        ("shown.retention.ms", "3600000"),
        ("value.segment.ms", "604800000"),
        ("shown.segment.ms", "604800000"),
        ("value.max.message.bytes", "5000"),
        ("shown.max.message.bytes", "1048588"),
    ];
    browser
        .post("/topics/orders/config", "save", &form)
        .assert_contains("retention.ms is reset to its default (was 3600000)");
    let described = tools
        .run("topics", &["--describe", "--topic", "orders"])
        .expect("the describe request succeeds");
    assert!(described.contains("segment.ms=70000") && described.contains("max.message.bytes=5000"));
    assert!(!described.contains("retention.ms"), "{described}");

    let mut delete =
        |typed| browser.post("/topics/orders/config", "delete", &[("confirmation", typed)]);
    delete("order").assert_contains("Nothing was deleted");
    delete("orders").assert_contains("Deleted the topic orders").assert_contains("No topics yet");
    assert_eq!(browser.get("/topics/orders").status, 404);
}
