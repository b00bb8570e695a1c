//! Checks the layers that the crate's documentation lists.

use std::fs;
use std::path::Path;

/// Returns the modules of each layer, lowest first.
fn layers() -> Vec<Vec<&'static str>> {
    let lines = include_str!("../src/lib.rs").lines();
    let lists = lines.filter_map(|line| line.strip_prefix("//! - ")?.split_once(": "));
    lists.map(|(list, _)| list.split('`').skip(1).step_by(2).collect()).collect()
}

fn source_text(path: &Path) -> String {
    if !path.is_dir() {
        return fs::read_to_string(path).unwrap_or_default();
    }
    let entries = fs::read_dir(path).expect("a directory");
    entries.map(|entry| source_text(&entry.expect("an entry").path())).collect()
}

#[test]
fn modules_depend_only_on_lower_layers() {
    let layers = layers();
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for (index, layer) in layers.iter().enumerate() {
        for module in layer {
            let path = sources.join(module);
            let text = source_text(&path) + &source_text(&path.with_extension("rs"));
            assert!(!text.is_empty(), "the module {module} does not exist");
            let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
            let code: String = code.collect();
            for other in layers[index..].iter().flatten().filter(|other| *other != module) {
                let uses_other =
                    [":", ";"].map(|end| code.contains(&format!("crate::{other}{end}")));
                assert_eq!(uses_other, [false; 2], "{module} uses {other}");
            }
        }
    }
}
