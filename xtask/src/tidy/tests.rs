//! Verifies that tidy can fail, using trees that each violate one rule.

use super::{check, run};
use std::fs;
use std::path::PathBuf;

/// A small tree in a temporary directory that is deleted on drop.
struct Sample(PathBuf);

impl Sample {
    fn new(name: &str, files: &[(&str, String)]) -> Sample {
        let root = std::env::temp_dir().join(format!("ottla-tidy-{}-{name}", std::process::id()));
        let sample = Sample(root);
        let clean = [
            (
                "crates/wire/Cargo.toml",
                "[package]\nname = \"ottla-wire\"\n\n[lib]\ndoctest = false\n\n[dependencies]\n"
                    .to_owned(),
            ),
            ("crates/wire/src/lib.rs", "//! Pure. Speaks.\n".to_owned()),
        ];
        for (path, text) in clean.iter().chain(files) {
            let path = sample.0.join(path);
            fs::create_dir_all(path.parent().expect("the path has a parent"))
                .expect("the directory can be created");
            fs::write(path, text).expect("the file can be written");
        }
        sample
    }

    fn rules(&self) -> Vec<String> {
        check(&self.0)
            .expect("tree is readable")
            .iter()
            .map(|found| format!("{} {}", found.rule, found.location))
            .collect()
    }
}

impl Drop for Sample {
    fn drop(&mut self) {
        fs::remove_dir_all(&self.0).expect("the test's directory can be removed");
    }
}

#[test]
fn every_rule_can_fail() {
    let manifest = |dependency: &str| format!("[dependencies]\n{dependency}.workspace = true\n");
    let cases: Vec<(&str, &str, String, &str)> = vec![
        ("arrow", "crates/log/Cargo.toml", manifest("ottla-broker"), "arrow crates/log/Cargo.toml"),
        (
            "twin",
            "bin/a.sh",
            "exec \"$here/ottla-run\" topics \"$@\"\n".to_owned(),
            "launcher bin/a.sh",
        ),
        (
            "no-shell",
            "bin/windows/a.bat",
            "\"%~dp0ottla-run.bat\" topics %*\n".to_owned(),
            "launcher bin/windows/a.bat",
        ),
        (
            "connector",
            "connectors/s3/Cargo.toml",
            manifest("ottla-log"),
            "arrow connectors/s3/Cargo.toml",
        ),
        ("nobody", "crates/extra/Cargo.toml", manifest("serde"), "arrow crates/extra/Cargo.toml"),
        (
            "riddle",
            "crates/log/src/a.rs",
            "/// What it holds.\nstruct A;\n".to_owned(),
            "words crates/log/src/a.rs:1",
        ),
        (
            "examples",
            "crates/wire/src/a.rs",
            "/// One.\n///\n/// ```\n/// let a = 1;\n/// ```\nstruct A;\n".to_owned(),
            "examples crates/wire/Cargo.toml",
        ),
        ("suites", "docs/testing.md", "# Testing\n".to_owned(), "generated docs/testing.md"),
        (
            "promise",
            "crates/wire/src/lib.rs",
            "//! Speaks.\n".to_owned(),
            "pure crates/wire/src/lib.rs",
        ),
        ("clock", "crates/wire/src/a.rs", "use std::fs;\n".to_owned(), "pure crates/wire/src/a.rs"),
        ("door", "crates/wire/Cargo.toml", manifest("tokio"), "pure crates/wire/Cargo.toml"),
        (
            "unwrap",
            "crates/log/src/a.rs",
            "fn f() { g().unwrap() }\n".to_owned(),
            "production crates/log/src/a.rs",
        ),
        (
            "later",
            "crates/log/src/a.rs",
            "fn f() { todo!() }\n".to_owned(),
            "production crates/log/src/a.rs",
        ),
        ("ignore", "crates/log/tests/a.rs", "#[ignore]\n".to_owned(), "test crates/log/tests/a.rs"),
        ("outside", "docs/a.md", ["see /wo", "rk/notes"].concat(), "outside docs/a.md"),
    ];
    for (name, path, text, expected) in cases {
        let sample = Sample::new(name, &[(path, text)]);
        assert_eq!(sample.rules(), [expected], "{name}");
        assert!(run(&sample.0).is_err(), "{name}");
    }
}

#[test]
fn a_documented_path_must_exist() {
    for (page, is_missing) in [("`wire/lib`", false), ("`wire/gone`", true), ("`ire/lib`", true)] {
        let rules = Sample::new("paths", &[("ARCHITECTURE.md", page.to_owned())]).rules();
        assert_eq!(rules.contains(&"path ARCHITECTURE.md".to_owned()), is_missing, "{page}");
    }
}

#[test]
fn an_allowed_tree_passes() {
    let tests =
        "fn f() {}\n\n#[cfg(test)]\nmod tests {\n    fn g() { h().unwrap() }\n}\n".to_owned();
    let files = [
        ("crates/log/src/a.rs", tests),
        ("crates/log/src/b.rs", "#[cfg(test)]\nmod trial;\n".to_owned()),
        ("crates/log/src/b/trial.rs", "fn g() { h().unwrap() }\n".to_owned()),
        ("crates/wire/src/messages/fetch.rs", "// generated\n".repeat(5000)),
        (
            "crates/log/src/c.rs",
            "/// Holds a file.\n/// Whether it is open is not known.\nstruct C;\n".to_owned(),
        ),
    ];
    let sample = Sample::new("allowed", &files);
    assert_eq!(sample.rules(), Vec::<String>::new());
    run(&sample.0).expect("tidy should pass");
}

#[test]
fn this_work_tree_is_tidy() {
    let findings = check(harness::root()).expect("work tree is readable");
    let lines: Vec<String> = findings.iter().map(ToString::to_string).collect();
    assert!(lines.is_empty(), "tidy found violations:\n{}", lines.join("\n"));
}

#[test]
fn launchers_run_the_same_subcommand() {
    let shell = |subcommand: &str| format!("exec \"$here/ottla-run\" {subcommand} \"$@\"\n");
    let windows = |subcommand: &str| format!("\"%~dp0ottla-run.bat\" {subcommand} %*\n");
    for (subcommand, expected) in
        [("topics", vec![]), ("configs", vec!["launcher bin/windows/a.bat"])]
    {
        let files = [("bin/a.sh", shell("topics")), ("bin/windows/a.bat", windows(subcommand))];
        assert_eq!(Sample::new(&format!("verb-{subcommand}"), &files).rules(), expected);
    }
}
