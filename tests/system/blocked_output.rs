//! `ottla console-consumer` writing to a pipe that is not being read, as with `| less`.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use crate::harness::child::ChildProcess;
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::tools::Tools;
use crate::harness::wait::until_true;

fn consumer(setup: &Setup, group: &str, session_ms: u32) -> ChildProcess {
    let mut command = setup.command();
    command.args(["console-consumer", "--bootstrap-server", &setup.address().to_string()]);
    command.args(["--topic", "lines", "--from-beginning", "--group", group]);
    let session = format!("session.timeout.ms={session_ms}");
    for property in ["group.protocol=classic", "heartbeat.interval.ms=200", &session] {
        command.args(["--command-property", property]);
    }
    ChildProcess::spawn_unlogged(command.stdout(Stdio::piped())).expect("the tool starts")
}

#[test]
fn a_consumer_whose_output_is_blocked_stays_in_its_group() {
    let setup = Setup::new()
        .set("group.initial.rebalance.delay.ms", 0)
        .set("group.min.session.timeout.ms", 1000);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("lines", 1, &[]);
    let line = "x".repeat(1000);
    client
        .produce("lines", &vec![line.as_bytes(); 500])
        .expect("the server responds")
        .expect("the write succeeds");
    let tools = Tools::at(&setup, setup.address().port(), "");
    let is = |group: &str, state: &str| {
        tools
            .run("consumer-groups", &["--describe", "--state", "--group", group])
            .is_ok_and(|output| output.contains(state))
    };
    let mut blocked = consumer(&setup, "blocked", 3000);
    let mut lines = BufReader::new(blocked.take_stdout()).lines();
    assert!(lines.next().is_some());

    // Once a longer session that started later has expired, the first session timeout must have
    // elapsed too.
    let witness = consumer(&setup, "witness", 4000);
    until_true("the witness has joined", || is("witness", "Stable"));
    drop(witness);
    until_true("the session of the witness has ended", || is("witness", "Empty"));
    assert!(is("blocked", "Stable"));
    assert!(lines.take(499).map(|read| read.expect("a line")).eq(vec![line; 499]));
}
