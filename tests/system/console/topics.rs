//! The list of topics, a topic's configuration, and the cluster's name.

use ottla_wire::messages::MetadataRequest;

use super::browser::{Browser, Page, address, with_console};
use crate::harness::client::Client;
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

#[test]
fn new_topic_has_retention_and_compaction_and_described_settings() {
    let setup = with_console(Setup::new());
    let _node = setup.start();
    let mut browser = Browser::new(address(&setup));
    let sized = |size| [("name", "large"), ("retention-time", "2w"), ("retention-size", size)];
    browser.post("/topics", "create", &sized("10")).assert_contains("10 is not a value such as");
    browser
        .post("/topics", "create", &sized("1TB"))
        .assert_contains("Its retention is 14 d or 1.0 TB per partition.");
    let mut create = |cleanup, time, settings| {
        let fields = [
            ("name", "orders"),
            ("cleanup", cleanup),
            ("retention-time", time),
            ("retention-size", "10 GB"),
            ("settings", settings),
        ];
        browser.post("/topics", "create", &fields)
    };
    create("", "7", "").assert_contains("Retention time: 7 is not a value such as");
    create("", "6M", "").assert_contains("Retention time: 6M is not a value such as 30min");
    create("", "7d", "retention.ms=1").assert_contains("retention.ms is also set in its own field");
    create("compact", "7d", "").assert_contains("Retention has no effect");
    create("compact,delete", "36h", "").assert_contains("--config retention.ms=129600000");
    browser.get("/topics").assert_contains("compacted, 1 d 12 h, 10.0 GB per partition");

    let page = browser.get("/topics/orders/config");
    page.assert_contains(
        "Overridden settings Setting Value Source Overrides retention.ms How long a segment is kept",
    ).assert_contains("Common settings Setting Value Source Overrides min.insync.replicas")
    .assert_contains("compact delete compact,delete (restore the default)")
    .assert_contains("ottla.diskless.enable Whether records are acknowledged");
    assert!(page.html.contains(r#"<option value="compact,delete" selected>"#));
    let shown_rows = |page: &Page| {
        page.html.matches("scope=\"row\"").count() - page.html.matches(" hidden><th").count()
    };
    assert!(shown_rows(&page) > 30);
    assert_eq!(shown_rows(&browser.get("/topics/orders/config?filter=TOMBSTONE")), 1);
}

#[test]
fn header_and_title_name_the_cluster() {
    let mut setup = with_console(Setup::new());
    let node = setup.start();
    let metadata = Client::connect(node.address).call(&MetadataRequest::default(), 12);
    let id = metadata.expect("the server responds").cluster_id.expect("a cluster ID");
    // This page sends no separate request to the brokers.
    let page = Browser::new(address(&setup)).get("/schemas");
    page.assert_contains(&format!("Schemas · {id} · Ottla"))
        .assert_contains(&format!("ottla Cluster {id}"));

    node.stop();
    setup.change("ottla.console.cluster.name", "<shop> EU");
    let _node = setup.start();
    let page = Browser::new(address(&setup)).get("/topics");
    page.assert_contains("Topics · <shop> EU · Ottla").assert_not_contains(&id);
    assert!(!page.html.contains("<shop>"));
}
