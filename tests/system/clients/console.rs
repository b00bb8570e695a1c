//! Compares the output of the console tools with that of the Apache tools, case by case.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::Stdio;

use crate::clients::node::{Node, ottla};

const CASES: &str = include_str!("../../golden/cli/console/cases.txt");
const EXPECTED: &str = include_str!("../../golden/cli/console/expected.txt");

#[test]
fn console_tools_output_matches_apache_kafka() {
    let node = Node::start();
    let mut topic = "";
    let mut stdin = Vec::new();
    let mut found = String::new();
    for line in CASES.lines().filter(|line| !line.is_empty()) {
        if let Some(name) = line.strip_prefix("== ") {
            topic = name;
            stdin.clear();
            writeln!(found, "{line}").expect("writing to a String succeeds");
        } else if let Some(text) = line.strip_prefix("stdin: ") {
            stdin = unescape(text);
        } else {
            let (subcommand, rest) = line.split_once(':').expect("verb: options");
            let rest = rest.replace("{server}", &node.address).replace("{topic}", topic);
            let mut words: Vec<&str> = rest.split_whitespace().collect();
            let tool = subcommand.strip_prefix("bare-").unwrap_or(subcommand);
            if tool == subcommand {
                words.splice(..0, ["--bootstrap-server", &node.address, "--topic", topic]);
            }
            let tool = if tool == "produce" { "console-producer" } else { "console-consumer" };
            writeln!(found, "{}", line.trim()).expect("writing to a String succeeds");
            found.push_str(&run(tool, &words, &stdin));
        }
    }
    let cases = |text: &str| -> Vec<String> {
        text.split("\n== ").map(|case| case.trim_end().to_owned()).collect()
    };
    for (found, expected) in cases(&found).iter().zip(cases(EXPECTED)) {
        assert_eq!(*found, expected, "see tests/golden/cli/console/README.md");
    }
    assert_eq!(cases(&found).len(), cases(EXPECTED).len());
}

#[test]
fn the_producer_warns_about_a_byte_order_mark() {
    let node = Node::start();
    let produce = |mode: &str, input: &[u8]| {
        let mut command = ottla();
        command.args(["console-producer", "--bootstrap-server", &node.address, "--topic", "t"]);
        command.env("OTTLA_TOOLS", mode).stdin(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the binary starts");
        child.stdin.take().expect("stdio is piped").write_all(input).expect("the write succeeds");
        let output = child.wait_with_output().expect("the process exits");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    assert!(produce("ottla", b"\xef\xbb\xbfAnn\n").contains("UTF-8 byte-order mark"));
    assert!(produce("ottla", b"\xff\xfeA\0\n\0").contains("UTF-16 byte-order mark"));
    assert!(!produce("ottla", b"Ann\n\xef\xbb\xbfBob\n").contains("byte-order mark"));
    assert!(!produce("apache", b"\xef\xbb\xbfAnn\n").contains("byte-order mark"));
}

fn run(tool: &str, words: &[&str], stdin: &[u8]) -> String {
    let mut command = ottla();
    command.arg(tool).args(words).env_remove("OTTLA_LOG").env("OTTLA_TOOLS", "apache");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary starts");
    // A tool that rejects its options does not read its input.
    let _ = child.stdin.take().expect("stdio is piped").write_all(stdin);
    let done = child.wait_with_output().expect("the process exits");
    let mut shown = format!("code {}\n", done.status.code().expect("not killed"));
    shown.push_str(&plain("out", &String::from_utf8_lossy(&done.stdout)));
    shown.push_str(&plain("err", &String::from_utf8_lossy(&done.stderr)));
    shown
}

/// Adds a marker to each line, as `capture.py` does.
fn plain(name: &str, text: &str) -> String {
    let mut shown = String::new();
    for line in text.split_inclusive('\n') {
        let (bare, mark) = line.strip_suffix('\n').map_or((line, '~'), |bare| (bare, '|'));
        let bare = without_times(bare);
        let bare = if name == "err" { log_text(&bare) } else { Some(bare) };
        if let Some(bare) = bare {
            writeln!(shown, "{name}{mark}{bare}").expect("writing to a String succeeds");
        }
    }
    shown
}

fn without_times(line: &str) -> String {
    let Some((before, rest)) = line.split_once("CreateTime:") else { return line.to_owned() };
    format!("{before}CreateTime:N{}", rest.trim_start_matches(|c: char| c.is_ascii_digit()))
}

/// Reduces `[time] ERROR text (class)` to `ERROR text`, and drops client warnings.
fn log_text(line: &str) -> Option<String> {
    let after_time = line.strip_prefix('[').and_then(|line| line.split_once("] "));
    match after_time.map(|(_, text)| text.trim_start()) {
        None => Some(line.to_owned()),
        Some(text) if text.starts_with("ERROR") => {
            Some(text.rsplit_once(" (").map_or(text, |(text, _)| text).to_owned())
        }
        Some(_) => None,
    }
}

fn unescape(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some((before, escape)) = rest.split_once('\\') {
        bytes.extend_from_slice(before.as_bytes());
        let (byte, length) = match escape.as_bytes()[0] {
            b'n' => (b'\n', 1),
            b't' => (b'\t', 1),
            b'r' => (b'\r', 1),
            _ => (u8::from_str_radix(&escape[1..3], 16).expect("\\xHH"), 3),
        };
        bytes.push(byte);
        rest = &escape[length..];
    }
    bytes.extend_from_slice(rest.as_bytes());
    bytes
}
