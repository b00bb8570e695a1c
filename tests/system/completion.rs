//! Bash completion of subcommands, options and names from the cluster.

use std::net::TcpListener;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::commands::{OTTLA, text};
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::server;
use crate::harness::tools::Tools;
use crate::harness::wait::until;

/// Returns the completions at the cursor, which is at `^` or at the end of the line.
fn completed(line: &str) -> Vec<String> {
    let (before, after) = line.split_once('^').unwrap_or((line, ""));
    let script = r#"source <("$1" completion bash); COMP_WORDBREAKS=$' "\'=:'
        COMP_LINE="$1 $2"; COMP_POINT=${#COMP_LINE}; COMP_LINE+=$3
        _ottla; for word in "${COMPREPLY[@]}"; do printf '%s\n' "$word"; done"#;
    let output = Command::new("bash")
        .args(["-c", script, "bash", OTTLA, before, after])
        .output()
        .expect("bash runs");
    assert!(output.stderr.is_empty(), "{line}: {output:?}");
    text(&output.stdout).lines().map(str::to_owned).collect()
}

#[test]
fn bash_completes_subcommands_and_options() {
    if server::program("bash", "bash").is_none() {
        return;
    }
    assert_eq!(completed("console-p"), ["console-producer"]);
    assert_eq!(completed("topics --bootstrap-server localhost:9092 --li"), ["--list"]);
    assert_eq!(completed("storage ver"), ["version-mapping"]);
    assert_eq!(completed("topics --command-config "), [""; 0]);
}

#[test]
fn bash_completes_topics_and_quotes_groups() {
    if server::program("bash", "bash").is_none() {
        return;
    }
    let setup = Setup::new();
    let node = setup.start();
    for topic in ["orders", "order-lines", "other"] {
        Client::connect(node.address).create_topic(topic, 1, &[]);
    }
    let tools = Tools::at(&setup, setup.address().port(), "");
    for group in ["a b'c $(echo run) *", "at:home", "a\nb", "a\u{1b}[2J"] {
        let reset = ["--reset-offsets", "--to-earliest", "--execute", "--topic", "orders"];
        tools.run("consumer-groups", &[&reset[..], &["--group", group]].concat()).expect("a group");
    }
    let file = setup.directory().join("named.properties");
    std::fs::write(&file, format!("bootstrap.servers={}", node.address))
        .expect("the write succeeds");
    let server = format!("--bootstrap-server {}", node.address);
    let orders = &["order-lines", "orders"][..];
    for (line, expected) in [
        (format!("topics {server} --topic ord"), orders),
        (format!("topics --topic=ord^ {server}"), orders),
        (format!("topics --command-config {} --topic ord", file.display()), orders),
        (format!("tail ord^ {server}"), orders),
        (
            format!("consumer-groups {server} --group a"),
            &[r"a\ b\'c\ \$\(echo\ run\)\ \*", "at:home"],
        ),
        (format!("consumer-groups {server} --group 'a "), &[r"a b'\''c $(echo run) *"]),
        (format!("consumer-groups {server} --group \"a "), &[r"a b'c \$(echo run) *"]),
        (format!("consumer-groups {server} --group at:"), &["home"]),
    ] {
        // A busy machine may miss the time limit.
        let words = until(&line, || Some(completed(&line)).filter(|words| !words.is_empty()));
        assert_eq!(words, expected, "{line}");
    }
}

#[test]
fn brokers_that_do_not_respond_leave_completion_silent_and_quick() {
    if server::program("bash", "bash").is_none() {
        return;
    }
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    for address in
        [silent.local_addr().expect("the socket is bound"), Setup::new().address().into()]
    {
        until("an attempt within a second", || {
            let started_at = Instant::now();
            assert_eq!(
                completed(&format!("topics --bootstrap-server {address} --topic ")),
                [""; 0]
            );
            (started_at.elapsed() < Duration::from_secs(1)).then_some(())
        });
    }
}
