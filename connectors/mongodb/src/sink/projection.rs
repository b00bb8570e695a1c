//! Keeps or drops fields by path, such as `address.city`, `*.id`, `secret*` or `address.**`.
//! Performs no I/O.

use crate::bson::{Bson, Document};

/// A list of paths, each split into segments.
#[derive(Debug, Default)]
pub struct Projection(Vec<Vec<String>>);

impl Projection {
    /// Parses a comma-separated list of paths.
    pub fn new(list: &str) -> Projection {
        let paths = list.split(',').map(str::trim).filter(|path| !path.is_empty());
        Projection(paths.map(|path| path.split('.').map(str::to_owned).collect()).collect())
    }

    /// Keeps only the fields along the paths. If a path ends at a document, its contents are kept
    /// only with `.**`.
    pub fn allow(&self, document: &mut Document) {
        let paths: Vec<&[String]> = self.0.iter().map(Vec::as_slice).collect();
        let whole = |path: &[String]| {
            path[0].strip_suffix('*').filter(|start| !start.is_empty()).map(str::to_owned)
        };
        let prefixes: Vec<String> = paths.iter().filter_map(|path| whole(path)).collect();
        allow(&paths, &prefixes, document);
    }

    /// Drops the fields at the ends of the paths.
    pub fn block(&self, document: &mut Document) {
        self.0.iter().for_each(|path| block(path, document));
    }
}

/// Applies an allowlist. Fields whose names start with one of `prefixes` are kept in full.
fn allow(paths: &[&[String]], prefixes: &[String], document: &mut Document) {
    if paths.iter().any(|path| *path == ["**"]) {
        return;
    }
    document.0.retain_mut(|(name, value)| {
        if prefixes.iter().any(|prefix| name.starts_with(prefix)) {
            return true;
        }
        let matching = paths
            .iter()
            .filter_map(|path| path.split_first())
            .filter(|(first, _)| *first == name || *first == "*");
        let rests: Vec<&[String]> = matching.map(|(_, rest)| rest).collect();
        value.documents_mut().for_each(|inner| allow(&rests, &[], inner));
        !rests.is_empty()
    });
}

fn block(path: &[String], document: &mut Document) {
    let Some((first, rest)) = path.split_first() else { return };
    document.0.retain_mut(|(name, value)| match first.strip_suffix('*') {
        Some("*") => false,
        // As in the Java connector, a single `*` drops everything except documents, even in the
        // middle of a path.
        Some("") => {
            value.documents_mut().for_each(|inner| block(rest, inner));
            matches!(value, Bson::Document(_))
        }
        Some(prefix) if rest.is_empty() => !name.starts_with(prefix),
        _ if name != first => true,
        _ => {
            value.documents_mut().for_each(|inner| block(rest, inner));
            !rest.is_empty()
        }
    });
}
