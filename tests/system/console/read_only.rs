//! The read-only mode of the embedded console. The `console` suite tests `--read-only`, with Kafka
//! Connect, the schema registry and SQL.

use super::browser::{Browser, address, tools_for, with_logins};
use super::queues::{DEAD_LETTERS_PAGE, admin_settings, create_queue, small_node};

#[test]
fn super_user_can_log_in_and_read_but_change_nothing() {
    let setup = with_logins(small_node()).set("ottla.console.read.only", true);
    let _node = setup.start();
    create_queue(&tools_for(&setup, "admin"), &admin_settings(&setup), 3);
    let mut browser = Browser::logged_in(address(&setup), "admin");
    let fields = [
        ("name", "created"),
        ("confirmation", "jobs"),
        ("value", "x"),
        ("statement", "SHOW STREAMS; DROP STREAM s;"),
    ];
    for (path, action) in [
        ("/topics", "create"),
        ("/topics/jobs", "produce"),
        ("/topics/jobs/config", "delete"),
        ("/topics/jobs/partitions", "add"),
        ("/groups?id=workers", "reset"),
        (DEAD_LETTERS_PAGE, "redrive"),
        ("/brokers?id=1", "cordon"),
        ("/transactions", "abort"),
        ("/connectors", "restart"),
        ("/schemas", "register"),
        ("/queries", "run"),
        ("/queries?id=q", "terminate"),
        ("/security", "a-future-action"),
        ("/a-future-page", "run"),
    ] {
        let page = browser.post(path, action, &fields);
        assert_eq!(page.assert_contains("This console is read-only").status, 403, "{path}");
        let forms = page.html.matches("method=\"post\"").count();
        assert_eq!(forms, 1, "the only form on {path} logs out");
    }
    browser.get("/topics").assert_contains("2 topics");
    browser.await_text("/topics/jobs", "3 records").assert_not_contains("Produce");
    browser.post("/login", "out", &[]).assert_contains("Log in");
}
