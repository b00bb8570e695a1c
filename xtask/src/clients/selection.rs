//! Selects the short suites that a change can affect.
//!
//! Every crate is linked into the binary that all suites run, so cargo's dependencies cannot tell
//! the suites apart. [`AREAS`] lists the paths that only some suites exercise. Any other path
//! selects all suites.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::suite::TestSuite;
use crate::test::changed::git;

/// Runs after every change, so that a real client always tests the binary.
const ALWAYS: &str = "kcat";

/// Paths, and the suites that exercise or read them. Both are separated by spaces. A file selects
/// the suites of every row that contains it.
const AREAS: [(&str, &str); 21] = [
    (
        "crates/sql crates/sql-language crates/sql-postgres crates/sql-prompt crates/sql-server \
         crates/streams crates/streams-core crates/cluster-view-sql",
        "ksqldb-client postgres-clients manual console packages",
    ),
    (
        "connectors crates/connect crates/connect-api crates/connect-warnings \
         crates/connector-program crates/registry-converters",
        "manual console",
    ),
    ("crates/iceberg crates/iceberg-server crates/file-formats", "manual console"),
    ("crates/web-console", "manual console packages"),
    ("crates/test tests/conformance/test-kit", "test-kit"),
    ("packaging/test-kit", "test-kit manual"),
    ("packaging/helm tests/conformance/kubernetes", "kubernetes packages"),
    ("docs README.md", "manual packages"),
    ("docs/test-your-application.md README.md", "test-kit"),
    ("docs/compatibility.md", "differ"),
    ("ARCHITECTURE.md CHANGELOG.md changelogs CONTRIBUTING.md SECURITY.md", "packages"),
    ("tests/conformance/audit", "audit"),
    ("tests/conformance/console", "console"),
    ("tests/conformance/exchange", "exchange"),
    ("tests/conformance/ksqldb-client", "ksqldb-client"),
    ("tests/conformance/manual", "manual"),
    ("tests/conformance/postgres-clients", "postgres-clients"),
    ("tests/conformance/security", "security"),
    ("tests/system/nginx.sh tests/system/checks.sh", "nginx"),
    // Only long suites use these paths.
    (
        "tests/conformance/change-data tests/conformance/debezium tests/conformance/iceberg \
         tests/conformance/postgres-answers tests/conformance/released",
        "",
    ),
    // Only the Rust tests and the linters use these paths.
    (
        "bench fuzz tests/fuzzing tests/golden tests/scenarios tests/sim-cluster tests/sim-disk \
         tests/skipped-in-ci.txt tests/smoke tests/sql-generator tests/system xtask/src/tidy",
        "",
    ),
];

#[derive(Debug, PartialEq)]
enum Selection {
    Everything { reason: String },
    Suites(BTreeSet<&'static str>),
}

/// Returns the suites that the changes since `base` can affect, and prints the others.
pub fn since(root: &Path, base: &str, mut suites: Vec<TestSuite>) -> Result<Vec<TestSuite>> {
    match select_since(root, base)? {
        Selection::Everything { reason } => println!("== selected all suites, because {reason}"),
        Selection::Suites(names) => {
            let omitted = suites.extract_if(.., |suite| !names.contains(suite.name.as_str()));
            let omitted: Vec<String> = omitted.map(|suite| suite.name).collect();
            println!("== the changes since {base} do not affect: {}", omitted.join(" "));
        }
    }
    Ok(suites)
}

fn select_since(root: &Path, base: &str) -> Result<Selection> {
    if !git::is_ancestor(root, base) {
        let reason = format!("{base} is not a known ancestor of HEAD");
        return Ok(Selection::Everything { reason });
    }
    Ok(select(&git::changed_files(root, base)?))
}

fn select(files: &BTreeSet<PathBuf>) -> Selection {
    if files.is_empty() {
        // Either the run is a deliberate repetition, or the base is wrong.
        return Selection::Everything { reason: "the base does not differ".to_owned() };
    }
    let mut names = BTreeSet::from([ALWAYS]);
    for file in files {
        let Some(suites) = suites_of(file) else {
            let reason = format!("{} may affect any of them", file.display());
            return Selection::Everything { reason };
        };
        names.extend(suites);
    }
    Selection::Suites(names)
}

/// Returns the suites that a file can affect, or `None` for all suites.
fn suites_of(file: &Path) -> Option<BTreeSet<&'static str>> {
    // A manifest can change the features of a dependency that other crates share.
    if file.ends_with("Cargo.toml") {
        return None;
    }
    let contains_file = |paths: &str| paths.split_whitespace().any(|path| file.starts_with(path));
    let mut areas = AREAS.iter().filter(|(paths, _)| contains_file(paths)).peekable();
    areas.peek()?;
    Some(areas.flat_map(|(_, suites)| suites.split_whitespace()).collect())
}

#[cfg(test)]
mod tests;
