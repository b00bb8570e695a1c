//! The realms through which a client reaches a realm that its own realm does not trust directly
//! (RFC 4120, section 1.2).

use std::collections::BTreeMap;

/// The intermediate realms in `[capaths]`, by the realms of the client and the service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TrustPaths(BTreeMap<(String, String), Vec<String>>);

impl TrustPaths {
    /// Appends the realms in a relation's value to a path. A period stands for a direct trust.
    pub(super) fn add(&mut self, client: &str, service: &str, value: &str) {
        let realms = value.split_whitespace().filter(|realm| *realm != ".").map(str::to_owned);
        self.0.entry((client.to_owned(), service.to_owned())).or_default().extend(realms);
    }

    /// Returns the realms between those of a client and a service, nearest to the client first.
    pub(crate) fn between(&self, client: &str, service: &str) -> Vec<String> {
        let configured = |realm: &str| self.0.get(&(client.to_owned(), realm.to_owned()));
        let Some(mut path) = configured(service).cloned() else {
            return hierarchical(client, service);
        };
        // Java also follows the entry for the first realm on a path.
        while let Some(earlier) = path.first().and_then(|first| configured(first))
            && !earlier.is_empty()
            && !earlier.iter().any(|realm| path.contains(realm))
        {
            path = [earlier.as_slice(), &path].concat();
        }
        path
    }
}

/// Returns the path that leads up to the nearest common parent of two realms, and down again.
fn hierarchical(client: &str, service: &str) -> Vec<String> {
    let mut up = with_parents(client);
    let mut down = with_parents(service);
    let mut common = None;
    while !up.is_empty() && up.last() == down.last() {
        common = up.pop();
        down.pop();
    }
    let path = up.into_iter().chain(common).chain(down.into_iter().rev());
    path.filter(|realm| ![client, service].contains(realm)).map(str::to_owned).collect()
}

fn with_parents(realm: &str) -> Vec<&str> {
    std::iter::successors(Some(realm), |realm| Some(realm.split_once('.')?.1)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_paths_replace_the_hierarchy() {
        let mut paths = TrustPaths::default();
        for (service, value) in
            [("B.X", "."), ("C", "B.X"), ("F", "C D"), ("F", "E"), ("G", "H"), ("H", "G")]
        {
            paths.add("A.X", service, value);
        }
        for (service, expected) in [
            ("B.X", ""),
            ("F", "B.X C D E"),
            ("G", "G H"),
            ("X", ""),
            ("D.C.X", "X C.X"),
            ("C.B.A.X", "B.A.X"),
            ("B.Y", "X Y"),
        ] {
            assert_eq!(paths.between("A.X", service).join(" "), expected, "{service}");
        }
    }
}
