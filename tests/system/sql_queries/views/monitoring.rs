//! Views in the console and in `ottla status`.

use std::net::SocketAddrV4;

use harness::node::Setup;
use harness::service::request;
use harness::wait::{WAIT_TIMEOUT, retry};

use crate::sql_queries::server::{SqlNode, record};

const CONSOLE_PORT: u16 = 8090;

#[track_caller]
fn wait_for_page(console: SocketAddrV4, path: &str, parts: &[&str]) {
    retry(WAIT_TIMEOUT, || {
        let (_, page) = request(console, "GET", path, "").unwrap_or_default();
        if parts.iter().all(|part| page.contains(part)) { Ok(()) } else { Err(page) }
    });
}

#[test]
fn the_console_shows_a_view_in_its_flow_and_reports_a_value_that_does_not_fit() {
    let setup = Setup::new();
    let console = SocketAddrV4::new(*setup.address().ip(), CONSOLE_PORT);
    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let sql = runtime.block_on(SqlNode::start_on(setup.set("ottla.console.listener", console), ""));
    let produce = |value: &'static str| {
        let produced = runtime.block_on(sql.produce(vec![record("sales", 0, 0, "", value)]));
        produced.expect("the record is accepted");
    };
    produce(r#"{"price": 1}"#);
    sql.prompt("CREATE MATERIALIZED VIEW total AS SELECT SUM(price) AS price FROM sales;");
    wait_for_page(console, "/queries", &["<h2>Views</h2>", "TOTAL", "RUNNING", "/topics/sales"]);
    for topic in ["sales", "total"] {
        wait_for_page(console, &format!("/topics/{topic}/flow"), &["VIEW_TOTAL_"]);
    }

    produce(r#"{"price": 1.5}"#);
    wait_for_page(console, "/queries", &["ERROR", "does not fit the inferred type BIGINT"]);
    wait_for_page(console, "/", &["maintains the view TOTAL, which is unreadable"]);
    let error = runtime.block_on(sql.rows("SELECT * FROM total;")).expect_err("a failed row");
    assert!(error.contains("The view TOTAL has failed"), "{error}");
}
