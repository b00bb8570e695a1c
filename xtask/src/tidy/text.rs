//! Checks for patterns that are forbidden in production code, in tests, or everywhere.

use super::Finding;
use super::source::{File, Tree};

const NOT_IN_PRODUCTION: [&str; 4] = [".unwrap()", "todo!(", "unimplemented!(", "dbg!("];

/// Machine-specific paths. They are split so that this file does not match them.
const NOT_ANYWHERE: [&str; 3] =
    [concat!("/wo", "rk/"), concat!("/root", "/"), concat!("/tmp", "/brief")];

/// Words that a doc comment must not start with. It should start with a noun or a verb.
const FORBIDDEN_OPENERS: [&str; 4] = ["What", "Who", "Whoever", "Those"];

pub fn check(tree: &Tree, findings: &mut Vec<Finding>) {
    for file in &tree.files {
        for word in NOT_ANYWHERE.iter().filter(|word| file.text.contains(**word)) {
            findings.push(Finding::new("outside", &file.path, format!("names {word}")));
        }
    }
    check_examples(tree, findings);
    // Tidy's own sources and test fixtures necessarily contain the forbidden patterns.
    for file in tree.rust().filter(|file| !file.path.starts_with("xtask/src/tidy/")) {
        check_production(file, findings);
        check_doc_comments(file, findings);
        if file.tests().contains("#[ignore]") {
            findings.push(Finding::new("test", &file.path, "an ignored test must give a reason"));
        }
    }
}

/// Checks that a crate with doc examples does not disable doc tests.
fn check_examples(tree: &Tree, findings: &mut Vec<Finding>) {
    let manifests = tree.files.iter().filter(|file| file.name() == "Cargo.toml");
    for manifest in manifests.filter(|file| file.text.contains("\ndoctest = false\n")) {
        let directory = manifest.path.trim_end_matches("Cargo.toml");
        let own = tree.rust().filter(|file| file.path.starts_with(directory));
        if own.filter(|file| has_example(&file.text)).count() > 0 {
            let detail = "has doc examples but disables doc tests";
            findings.push(Finding::new("examples", &manifest.path, detail));
        }
    }
}

/// Returns whether a doc comment contains a Rust code block: one marked `rust` or `no_run`, or
/// without a language.
fn has_example(text: &str) -> bool {
    let mut is_in_block = false;
    text.lines().any(|line| {
        let line = line.trim_start();
        let fence = line.strip_prefix("/// ```").or_else(|| line.strip_prefix("//! ```"));
        let Some(language) = fence else { return false };
        is_in_block = !is_in_block;
        is_in_block && ["", "rust", "no_run"].contains(&language)
    })
}

/// Checks the first word of each paragraph in doc comments.
fn check_doc_comments(file: &File, findings: &mut Vec<Finding>) {
    let mut is_open = false;
    for (number, line) in file.text.lines().enumerate() {
        let line = line.trim_start();
        let comment = ["///", "//!"].iter().find_map(|mark| line.strip_prefix(mark));
        let first = comment.and_then(|comment| comment.split_whitespace().next());
        if !is_open && first.is_some_and(|word| FORBIDDEN_OPENERS.contains(&word)) {
            let location = format!("{}:{}", file.path, number + 1);
            let detail = "a doc comment must start with a noun or a verb";
            findings.push(Finding::new("words", location, detail));
        }
        is_open = first.is_some();
    }
}

fn check_production(file: &File, findings: &mut Vec<Finding>) {
    for line in file.production().lines() {
        let code = line.split("//").next().unwrap_or_default();
        for word in NOT_IN_PRODUCTION.iter().filter(|word| code.contains(**word)) {
            findings.push(Finding::new(
                "production",
                &file.path,
                format!("production code must not use `{word}`"),
            ));
        }
    }
}
