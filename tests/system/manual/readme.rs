//! The README's commands for one node. The suites `test-kit` and `mirrors` run its other examples.

use super::pages::{blocks, path, read, section};
use super::shell;
use crate::harness::node::Setup;

#[test]
fn record_of_the_quick_start_is_consumed_and_counted_in_sql() {
    let setup = Setup::new().set("group.initial.rebalance.delay.ms", 0);
    let host = setup.address().ip().to_string();
    let setup = setup.set("ottla.sql.listener", format!("{host}:8088"));
    let _node = setup.start();
    let page = read("README.md").replace("localhost", &host);

    let quick_start = blocks(section(&page, "Quick start"), "sh");
    let tools = &quick_start[quick_start.find("bin/").expect("the scripts follow the build")..];
    let script = format!("export OTTLA_BINARY=$(command -v ottla)\n{tools}");
    assert_eq!(shell::run(&path(""), &script), "Created topic greetings.\nhello\n");

    let question = section(&page, "Ask a topic a question");
    let command = format!("ottla sql http://{host}:8088");
    let output =
        shell::run(setup.directory(), &blocks(question, "sh").replace("ottla sql", &command));
    assert!(output.contains(&blocks(question, "text")), "{output}");
}
