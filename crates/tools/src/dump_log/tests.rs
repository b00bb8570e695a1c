//! Checks that the tool prints the same output as the Apache tool for the same files.

use std::path::{Path, PathBuf};

use super::command::dump_log;

fn golden() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/cli/dump-log")
}

/// Returns the tool's output in the format of `capture.sh`: standard output, then standard error,
/// with shortened paths.
fn printed(files: &Path, arguments: &[String]) -> String {
    let mut out = Vec::new();
    let mut stderr = Vec::new();
    if let Err(exit) = dump_log(arguments, &mut out, &mut stderr) {
        stderr.extend_from_slice(exit.err.as_bytes());
    }
    let text = [out, b"--- standard error\n".to_vec(), stderr].concat();
    let root = format!("{}/", files.display());
    String::from_utf8(text).expect("valid UTF-8").replace(&root, "")
}

#[test]
fn output_matches_kafka_for_golden_files() {
    let files = golden().join("files");
    let cases =
        std::fs::read_to_string(golden().join("cases.txt")).expect("cases.txt should be readable");
    let mut seen = 0;
    for case in cases.lines().filter(|line| !line.starts_with('#')) {
        let mut words = case.split(' ').map(str::to_owned);
        let name = words.next().expect("a name");
        let listed = words.next().expect("a file list");
        let paths: Vec<String> =
            listed.split(',').map(|file| files.join(file).display().to_string()).collect();
        let mut arguments = vec!["--files".to_owned(), paths.join(",")];
        arguments.extend(words);
        let expected = golden().join("expected").join(format!("{name}.txt"));
        let expected =
            std::fs::read_to_string(expected).expect("Kafka's recorded output should be readable");
        let actual = printed(&files, &arguments);
        for (index, (ours, theirs)) in actual.lines().zip(expected.lines()).enumerate() {
            assert_eq!(ours, theirs, "line {} of {name}", index + 1);
        }
        assert_eq!(actual, expected, "{name}");
        seen += 1;
    }
    assert!(seen >= 25, "only {seen} cases ran");
}

#[test]
fn output_matches_kafka_for_old_message_formats() {
    let files = golden().join("../../legacy");
    let segment = files.join("00000000000000000000.log").display().to_string();
    let expected = std::fs::read_to_string(files.join("dump.txt")).expect("Kafka's output");
    let actual = printed(&files, &["--files".to_owned(), segment, "--print-data-log".to_owned()]);
    assert!(actual.starts_with(&expected), "{actual}");
}

#[test]
fn unreadable_files_stop_the_tool() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str, bytes: &[u8]| {
        let path = directory.path().join(name);
        std::fs::write(&path, bytes).expect("written");
        path.display().to_string()
    };
    let zeroed_batch = [0; 64];
    for (path, message) in [
        (directory.path().join("00.log").display().to_string(), "cannot open"),
        (file("x.log", b""), "x.log does not begin with an offset"),
        (file("05.log", &zeroed_batch), "Found record size 0 smaller than minimum record overhead"),
        (file("06.txnindex", &[7; 34]), "Unexpected aborted transaction version 1799"),
        (file("snapshot.checkpoint", b""), "is not the name of a snapshot"),
    ] {
        let exit = dump_log(&["--files".to_owned(), path], &mut Vec::new(), &mut Vec::new())
            .expect_err("an unreadable file should be an error");
        assert!(exit.code == 1 && exit.err.contains(message), "{}", exit.err);
    }
}
