//! Tracks whether all change events of a topic come from one table. A transform can route several
//! tables to a topic, and the truncation of one must not delete the rows of the others.

use crate::metadata::TableMetadata;

const PROPERTY: &str = "ottla.source-table";
/// The stored name once the topic has had several tables.
const SEVERAL: &str = "*";

/// The table that the events have named so far.
#[derive(Debug)]
pub struct SourceTable {
    name: Option<String>,
    /// Whether the table had records when the writer opened it.
    has_records: bool,
}

impl SourceTable {
    pub fn new(table: &TableMetadata) -> Self {
        let has_records = table.current_snapshot().is_some_and(|snapshot| {
            snapshot.summary.get("total-records").is_none_or(|count| count != "0")
        });
        Self { name: table.properties.get(PROPERTY).cloned(), has_records }
    }

    /// Notes the qualified name of an event's table.
    pub fn observe(&mut self, name: String) {
        match &self.name {
            // Rows that were written without a name can come from any table.
            None if !self.has_records => self.name = Some(name),
            Some(known) if *known == name || known == SEVERAL => {}
            _ => self.name = Some(SEVERAL.to_owned()),
        }
    }

    pub fn is_shared(&self) -> bool {
        self.name.as_deref() == Some(SEVERAL)
    }

    /// Returns the table property to store.
    pub fn property(&self) -> Option<(String, String)> {
        self.name.clone().map(|name| (PROPERTY.to_owned(), name))
    }
}
