//! Checks that the API table in `docs/compatibility.md` matches the supported APIs.
//! `cargo xtask docs` regenerates the table.

use std::fmt::Write as _;
use std::path::Path;

use super::BROKER_APIS;

const BEGIN: &str = "<!-- apis: written by cargo xtask docs -->\n";
const END: &str = "<!-- /apis -->\n";

fn table() -> String {
    let mut apis = BROKER_APIS.to_vec();
    apis.sort_unstable_by_key(|api| api.number());
    let mut table = "| Key | API | Versions |\n|--:|---|---|\n".to_owned();
    for api in apis {
        let versions = api.stable_versions();
        let first = *versions.start();
        let last = *versions.end();
        let range = if first == last { format!("{first}") } else { format!("{first}-{last}") };
        let _ = writeln!(table, "| {} | {api} | {range} |", api.number());
    }
    table
}

#[test]
fn the_documented_table_of_apis_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/compatibility.md");
    let page = std::fs::read_to_string(&path).expect("docs/compatibility.md");
    let (head, rest) = page.split_once(BEGIN).expect("the table's start marker");
    let (found, tail) = rest.split_once(END).expect("the table's end marker");
    let expected = table();
    if std::env::var_os("OTTLA_WRITE_DOCS").is_some() {
        let page = format!("{head}{BEGIN}{expected}{END}{tail}");
        std::fs::write(&path, page).expect("the docs are writable");
        return;
    }
    assert!(found == expected, "the APIs in docs/compatibility.md are stale: run cargo xtask docs");
}
