//! Compares a generated settings page with the file in `docs/`. Include it from a test in the crate
//! that defines the settings: `#[path = "../../settings/tests/page/mod.rs"] mod page;`

use std::path::Path;

/// Compares a page in `docs/` with its expected contents. Under `cargo xtask docs`, writes the page
/// first.
///
/// # Panics
/// Panics if the page is stale.
pub fn check(file: &str, expected: &str) {
    // Tests run in their crate's directory.
    let path = Path::new("../../docs").join(file);
    if std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        std::fs::write(&path, expected).expect("the docs should be writable");
    }
    let found = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(found == expected, "docs/{file} is stale: run cargo xtask docs");
}
