//! Tables that are read, and the names under which a publication sends their changes. Pure.
//!
//! Rows of a partitioned table lie in its partitions. A publication sends their changes as those of the partition or, with
//! `publish_via_partition_root`, of the topmost table. The first copy reads tables under the same names.

/// A table that the database has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub schema: String,
    pub name: String,
    pub is_partitioned: bool,
    /// Schema and name of the topmost partitioned table that this one belongs to, or is.
    pub root: Option<(String, String)>,
}

/// A publication as the server has it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Publication {
    pub has_all_tables: bool,
    pub is_by_root: bool,
    /// Schemas and names under which changes come.
    pub tables: Vec<(String, String)>,
}

impl Listed {
    /// Name for messages.
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.schema, self.name)
    }

    fn is(&self, (schema, name): &(String, String)) -> bool {
        self.schema == *schema && self.name == *name
    }

    /// True if changes come under the name of this table.
    pub fn is_sent(&self, is_by_root: bool) -> bool {
        match &self.root {
            Some(root) if is_by_root => self.is(root),
            _ => !self.is_partitioned,
        }
    }
}

/// Tables to read among `all`.
///
/// # Errors
/// The first table that is wanted although its rows come under names that are not.
pub fn wanted(
    all: &[Listed],
    is_by_root: bool,
    is_wanted: impl Fn(&Listed) -> bool,
) -> Result<Vec<Listed>, &Listed> {
    let is_left_out = |table: &&Listed| {
        let is_of_same = |other: &&Listed| other.is_sent(is_by_root) && other.root == table.root;
        !table.is_sent(is_by_root)
            && is_wanted(table)
            && all.iter().filter(is_of_same).any(|other| !is_wanted(other))
    };
    match all.iter().find(is_left_out) {
        Some(table) => Err(table),
        None => {
            let read = all.iter().filter(|table| table.is_sent(is_by_root) && is_wanted(table));
            Ok(read.cloned().collect())
        }
    }
}

/// Tables to name in a publication. One with partitions stands for all of them, so that those count which are made later.
pub fn named(
    tables: &[Listed],
    all: &[Listed],
    is_wanted: impl Fn(&Listed) -> bool,
) -> Vec<Listed> {
    let mut named: Vec<Listed> = Vec::new();
    for table in tables {
        let root = table.root.as_ref().and_then(|root| all.iter().find(|one| one.is(root)));
        let table = root.filter(|root| is_wanted(root)).unwrap_or(table);
        if !named.contains(table) {
            named.push(table.clone());
        }
    }
    named
}

impl Publication {
    /// Tables whose changes the publication does not send.
    pub fn lacks(&self, wanted: &[Listed]) -> Vec<Listed> {
        if self.has_all_tables {
            return Vec::new();
        }
        let is_missing = |table: &&Listed| !self.tables.iter().any(|one| table.is(one));
        wanted.iter().filter(is_missing).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(name: &str, is_partitioned: bool, root: Option<&str>) -> Listed {
        let schema = || "public".to_owned();
        let root = root.map(|root| (schema(), root.to_owned()));
        Listed { schema: schema(), name: name.to_owned(), is_partitioned, root }
    }

    #[test]
    fn tables_are_read_under_the_names_of_their_changes() {
        let all = [
            listed("a", false, None),
            listed("o", true, Some("o")),
            listed("o1", false, Some("o")),
            listed("o2", false, Some("o")),
        ];
        let read = |is_by_root, names: &[&str]| {
            let is_wanted =
                |table: &Listed| names.is_empty() || names.contains(&table.name.as_str());
            let found = wanted(&all, is_by_root, is_wanted).map_err(|table| table.name.clone());
            found.map(|tables| {
                tables.into_iter().map(|table| table.name).collect::<Vec<_>>().join(" ")
            })
        };
        assert_eq!(read(false, &[]), Ok("a o1 o2".to_owned()));
        assert_eq!(read(true, &[]), Ok("a o".to_owned()));
        assert_eq!(read(true, &["o"]), Ok("o".to_owned()));
        assert_eq!(read(false, &["o1"]), Ok("o1".to_owned()));
        // Half of the rows, or none, would come without a word.
        assert_eq!(read(false, &["o"]), Err("o".to_owned()));
        assert_eq!(read(false, &["o", "o1"]), Err("o".to_owned()));
        assert_eq!(read(true, &["o1"]), Err("o1".to_owned()));
    }

    #[test]
    fn partitions_are_published_by_their_table() {
        let all = [
            listed("a", false, None),
            listed("o", true, Some("o")),
            listed("o1", false, Some("o")),
            listed("o2", false, Some("o")),
        ];
        let read = [all[0].clone(), all[2].clone(), all[3].clone()];
        assert_eq!(named(&read, &all, |_| true), all[..2]);
        assert_eq!(named(&read, &all, |table| table.name != "o"), read);
    }

    #[test]
    fn publications_lack_tables_that_were_added_to_the_filters() {
        let names = ["a", "b"].map(|name| listed(name, false, None));
        let sent = vec![("public".to_owned(), "a".to_owned())];
        let mut publication = Publication { tables: sent, ..Publication::default() };
        assert_eq!(publication.lacks(&names), [names[1].clone()]);
        publication.has_all_tables = true;
        assert_eq!(publication.lacks(&names), []);
    }
}
