//! Compares the output of the administration tools with that of the Apache tools, case by case.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use regex::Regex;

use crate::clients::node::{Node, ottla};
use crate::harness::child::ChildProcess;
use crate::harness::wait::{WAIT_TIMEOUT, retry};

const CASES: &str = include_str!("../../golden/cli/cluster/cases.txt");
const EXPECTED: &str = include_str!("../../golden/cli/cluster/expected.txt");
/// Options in the help that the Apache tools do not have.
const OWN_OPTIONS: [&str; 3] = ["--expiry", "--rates", "--rebalances"];

#[test]
fn cluster_tools_output_matches_apache_kafka() {
    let node = Node::start();
    let directory = tempfile::tempdir().expect("temp dir is created");
    std::fs::write(directory.path().join("nothing.properties"), "").expect("the write succeeds");
    let mut expected = EXPECTED.split("== ").skip(1);
    let mut stdin = String::new();
    let mut background = Vec::new();
    let mut wrong = Vec::new();
    for line in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(text) = line.strip_prefix("stdin: ") {
            stdin = text.replace("\\n", "\n");
        } else if let Some(file) = line.strip_prefix("file ") {
            let (name, text) = file.split_once(": ").expect("name: text");
            std::fs::write(directory.path().join(name), text.replace("\\n", "\n"))
                .expect("the write succeeds");
        } else if let Some(tool) = line.strip_prefix("background ") {
            let mut tool = command(&node, tool, directory.path());
            background.push(ChildProcess::spawn(&mut tool).expect("the binary starts"));
        } else if let Some(wait) = line.strip_prefix("wait ") {
            let (text, tool) = wait.split_once(' ').expect("the expected text and a tool");
            retry(WAIT_TIMEOUT, || {
                let output = format_output(&run(command(&node, tool, directory.path()), ""), &node);
                if output.contains(text) { Ok(()) } else { Err(format!("{line}\n{output}")) }
            });
        } else {
            let output = run(command(&node, line, directory.path()), &std::mem::take(&mut stdin));
            let found = format!("{line}\n{}", format_output(&output, &node));
            let expected = expected.next().expect("one expected output per case");
            if found != expected {
                wrong.push(format!("== expected\n{expected}== found\n{found}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} cases differ:\n{}", wrong.len(), wrong.join("\n"));
    assert_eq!(expected.next(), None);
}

fn command(node: &Node, line: &str, directory: &Path) -> Command {
    let words: Vec<&str> = line.split_whitespace().collect();
    let mut command = ottla();
    command.current_dir(directory).env_remove("OTTLA_LOG").env("OTTLA_TOOLS", "apache");
    if matches!(words[0], "features" | "transactions") {
        // For these tools, the subcommand follows the shared options.
        command.args([words[0], "--bootstrap-server", &node.address]).args(&words[1..]);
        return command;
    }
    command.args(&words);
    let needs_no_broker = words.iter().any(|word| matches!(*word, "--help" | "bogus"));
    if words[0] != "dump-log" && words.len() > 1 && !needs_no_broker {
        command.args(["--bootstrap-server", &node.address]);
    }
    command
}

fn run(mut command: Command, stdin: &str) -> Output {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    // A tool that does not read its input may have already exited.
    let _ = child.stdin.take().expect("stdio is piped").write_all(stdin.as_bytes());
    child.wait_with_output().expect("the process exits")
}

/// Returns the exit code and output, normalizing values that vary between runs as `capture.py`
/// does.
fn format_output(output: &Output, node: &Node) -> String {
    let code = output.status.code().expect("not killed");
    let out = plain("out", &output.stdout, node);
    format!("code {code}\n{out}{}", plain("err", &output.stderr, node))
}

fn plain(name: &str, bytes: &[u8], node: &Node) -> String {
    let (_, port) = node.address.rsplit_once(':').expect("an address");
    let text = String::from_utf8(bytes.to_vec()).expect("valid text");
    let mut text = text.replace(port, "PPPPP");
    for (pattern, replacement) in [
        ("[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"),
        ("\"logDir\":\"[^\"]*\"", "\"logDir\":\"DIR\""),
        ("Cluster ID: .*", "Cluster ID: ID"),
    ] {
        let pattern = Regex::new(pattern).expect("a valid regex");
        text = pattern.replace_all(&text, replacement).into_owned();
    }
    let noise = Regex::new(r"^\[[^]]*\] +(WARN|INFO|ERROR) ").expect("a valid regex");
    let is_err = name == "err";
    let mut lines: Vec<&str> =
        text.lines().filter(|line| !(is_err && noise.is_match(line))).collect();
    let mut is_own = false;
    lines.retain(|line| {
        if line.starts_with("--") {
            is_own = OWN_OPTIONS.iter().any(|own| line.split_whitespace().next() == Some(own));
        }
        !(is_err && is_own)
    });
    while is_err && lines.last() == Some(&"") {
        lines.pop();
    }
    lines.iter().map(|line| format!("{name}|{line}\n")).collect()
}
