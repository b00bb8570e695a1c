//! `cargo xtask docs`: regenerates the pages and sections derived from the code.
//!
//! The tests that normally check these pages write them instead when `OTTLA_WRITE_DOCS` is set.

use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use harness::cargo;

use crate::tidy::generated;

/// The tests that generate a page.
const PAGES: [&str; 6] = [
    "the_page_of_keys_is_current",
    "the_page_of_client_keys_is_current",
    "the_page_of_streams_keys_is_current",
    "the_documented_table_of_apis_is_current",
    "the_pages_of_service_keys_are_current",
    "the_reference_of_sql_is_current",
];

/// Writes every generated page.
pub fn run(root: &Path) -> Result<()> {
    generated::write_sections(root)?;
    let arguments =
        ["test", "--quiet", "--workspace", "--lib", "--bin", "ottla", "--test", "documentation"];
    let mut command = cargo(root, &arguments);
    command.args(["--test", "system", "--"]).args(PAGES).env("OTTLA_WRITE_DOCS", "1");
    ensure!(
        command.status().context("cannot run cargo")?.success(),
        "cannot generate the documentation"
    );
    Ok(())
}
