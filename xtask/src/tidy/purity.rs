//! Checks that pure crates are marked as pure and use no I/O, clocks or random numbers.

use super::Finding;
use super::source::{File, Tree};

const PURE: [&str; 27] = [
    "mirror",
    "file-formats",
    "iceberg",
    "iceberg-progress",
    "wire",
    "java",
    "re2",
    "rows",
    "settings",
    "text-files",
    "ids",
    "time",
    "state-machine",
    "metadata",
    "controller",
    "group-coordinator",
    "transaction-coordinator",
    "share-coordinator",
    "registry",
    "connect-api",
    "raft",
    "balancer",
    "share-partition",
    "kerberos",
    "security",
    "streams-core",
    "sql",
];
const PURE_MARKER: &str = "//! Pure.";
const IMPURE: [&str; 10] = [
    "std::fs",
    "std::net",
    "std::env",
    "std::process",
    "std::thread",
    "Instant::now",
    "SystemTime",
    "tokio",
    "rand::",
    "getrandom",
];
const IMPURE_CRATES: [&str; 7] =
    ["tokio", "rand", "getrandom", "ottla-clock", "ottla-world", "socket2", "rustix"];

pub fn check(tree: &Tree, findings: &mut Vec<Finding>) {
    for file in &tree.files {
        let Some(name) = file.crate_name().filter(|name| PURE.contains(&name.as_str())) else {
            continue;
        };
        if file.name() == "Cargo.toml" {
            check_manifest(file, findings);
        }
        if file.path == format!("crates/{name}/src/lib.rs") && !file.text.starts_with(PURE_MARKER) {
            findings.push(Finding::new(
                "pure",
                &file.path,
                format!("must begin with `{PURE_MARKER}`"),
            ));
        }
        if file.is_rust() && file.path.contains("/src/") {
            check_source(file, findings);
        }
    }
}

fn check_source(file: &File, findings: &mut Vec<Finding>) {
    for line in file.production().lines() {
        let code = line.split("//").next().unwrap_or_default();
        for impure in IMPURE.iter().filter(|impure| code.contains(**impure)) {
            findings.push(Finding::new(
                "pure",
                &file.path,
                format!("a pure crate must not use {impure}"),
            ));
        }
    }
}

fn check_manifest(file: &File, findings: &mut Vec<Finding>) {
    let dependencies = file.text.split("[dev-dependencies]").next().unwrap_or_default();
    for line in dependencies.lines() {
        let name = line.split(['.', ' ', '=']).next().unwrap_or_default();
        if IMPURE_CRATES.contains(&name) {
            findings.push(Finding::new(
                "pure",
                &file.path,
                format!("a pure crate must not depend on {name}"),
            ));
        }
    }
}
