//! Checks that the paths in `ARCHITECTURE.md` exist.
//!
//! A path is a word with a slash in a code span or code block. It may leave out leading
//! directories, `src` and the extension, as in `replicas/partition/{append, read}`.

use std::collections::BTreeSet;

use super::Finding;
use super::source::Tree;

const PAGE: &str = "ARCHITECTURE.md";

pub fn check(tree: &Tree, findings: &mut Vec<Finding>) {
    let Some(page) = tree.files.iter().find(|file| file.path == PAGE) else { return };
    let files = tree.files.iter().map(|file| &file.path);
    let existing: BTreeSet<String> =
        files.chain(tree.directories.keys()).map(|path| normalize(path)).collect();
    for path in named_paths(&page.text) {
        let suffix = normalize(&path);
        if !existing.iter().any(|existing| existing.ends_with(&suffix)) {
            findings.push(Finding::new("path", PAGE, format!("{path} does not exist")));
        }
    }
}

fn normalize(path: &str) -> String {
    format!("/{}", path.trim_end_matches(".rs")).replace("/src/", "/")
}

fn named_paths(page: &str) -> Vec<String> {
    let is_part_of_word = |c: char| c.is_ascii_alphanumeric() || "/_-.{},$:".contains(c);
    let mut paths = Vec::new();
    // A fence has an odd number of backticks, so every second part is code.
    for code in page.split('`').skip(1).step_by(2) {
        let mut words = code.split(|c| !is_part_of_word(c)).filter(|word| !word.is_empty());
        while let Some(word) = words.next() {
            if let Some((directory, first)) = word.split_once("/{") {
                for name in std::iter::once(first).chain(words.by_ref()) {
                    paths.push(format!("{directory}/{}", name.trim_end_matches([',', '}'])));
                    if name.contains('}') {
                        break;
                    }
                }
            } else if word.contains('/') && word.starts_with(char::is_alphabetic) {
                paths.push(word.trim_end_matches([',', ':']).to_owned());
            }
        }
    }
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_found_only_in_code() {
        let page =
            "I/O in `a/b`, `/readyz` or `${file:/c}`\n```text\nd/{e, f/g}, then → h/i, j\n```\n";
        assert_eq!(named_paths(page), ["a/b", "d/e", "d/f/g", "h/i"]);
    }
}
