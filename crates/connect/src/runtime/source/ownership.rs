//! Decides which records of a topic are rows of a given table. Performs no I/O.
//!
//! Transforms can merge topics, and can move or remove the fields that name a record's table. This
//! module does not know any transform. It compares transformed samples instead: a string that two
//! different rows of the table have in common, and that names the table, is a label. A record with
//! another value for a label belongs to another table.

use ottla_connect_api::data::{SchemaAndValue, Value};
use ottla_connect_api::record::ConnectRecord;

use super::delete_events::{IDENTITY, member, members};

/// The meaning of a record for its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The table has a row with this key.
    Row,
    /// The row was deleted, or belongs to another table.
    NoRow,
    /// The record may belong to another table.
    Unknown,
}

/// Records after the transforms.
pub struct Samples {
    /// Two different rows of the table, or no rows if the transforms reject the samples.
    pub rows: Vec<ConnectRecord>,
    /// The records of a delete. There is at least one.
    pub deletes: Vec<ConnectRecord>,
    /// A row of each of the source's other tables that share the topic.
    pub others: Vec<ConnectRecord>,
}

/// The other connectors that are known to write to the topic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Writers {
    None,
    Other,
    /// A connector with the same `topic.prefix`, whose records may look like this one's.
    Twin,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Key,
    Value,
    Header,
}

/// A string at a fixed place in a record.
#[derive(PartialEq, Eq)]
struct Label {
    part: Part,
    path: Vec<String>,
    text: String,
}

/// The features by which a table's records are recognized.
pub struct Ownership {
    labels: Vec<Label>,
    /// Whether the labels distinguish the table from all others in the topic.
    are_labels_unique: bool,
    /// The labels that only a delete event has.
    deletion: Vec<Label>,
    /// The schema names of the key and the value, if they still contain the table's name.
    names: [Option<String>; 2],
    is_shared: bool,
    is_routed: bool,
    has_twin: bool,
}

impl Ownership {
    /// `event` is the table's delete event before the transforms.
    pub fn new(event: &ConnectRecord, samples: &Samples, writers: Writers) -> Ownership {
        let is_routed = samples.deletes.iter().any(|delete| delete.topic != event.topic);
        let has_other_writer = writers != Writers::None;
        let source = member(&event.value.value, "source");
        let identity = IDENTITY.map(|name| member(source?, name)?.as_str());
        let [server, _, _, table] = identity;
        let mut labels = samples.rows.first().map(Label::all).unwrap_or_default();
        labels.retain(|label| {
            samples.rows.iter().all(|row| label.is_in(row) == Some(true))
                && (label.part == Part::Key
                    || label.text == event.topic
                    || identity.contains(&Some(label.text.as_str())))
        });
        let has_label = |text: Option<&str>| {
            labels.iter().any(|label| {
                label.part == Part::Key
                    || label.text == event.topic
                    || Some(label.text.as_str()) == text
            })
        };
        let differs = |other| labels.iter().any(|label| label.is_in(other) == Some(false));
        let are_labels_unique = has_label(table)
            && (has_label(server) || !(has_other_writer || is_routed))
            && samples.others.iter().all(differs);
        let mut deletion: Vec<Label> = samples.deletes.iter().flat_map(Label::all).collect();
        deletion.retain(|label| {
            matches!(label.text.as_str(), "d" | "true")
                && label.path.len() == 1
                && samples.rows.first().is_some_and(|row| label.is_in(row) == Some(false))
        });
        let prefix = schema_name(&event.value).and_then(|name| name.strip_suffix("Envelope"));
        let own_name = |side: &SchemaAndValue| {
            let name = schema_name(side)?;
            name.starts_with(prefix?).then(|| sanitize(name))
        };
        let row = samples.rows.first();
        Ownership {
            labels,
            are_labels_unique,
            deletion,
            names: row.map(|row| [&row.key, &row.value].map(own_name)).unwrap_or_default(),
            is_shared: has_other_writer || !samples.others.is_empty(),
            is_routed,
            has_twin: writers == Writers::Twin,
        }
    }

    /// Judges a record of the topic.
    pub fn judge(&self, record: &ConnectRecord) -> Verdict {
        let is_in = |label: &Label| label.is_in(record);
        if record.value.value.is_null()
            || self.deletion.iter().any(|label| is_in(label) == Some(true))
            || self.labels.iter().any(|label| is_in(label) == Some(false))
        {
            return Verdict::NoRow;
        }
        if self.has_twin {
            return Verdict::Unknown;
        }
        if self.are_labels_unique && self.labels.iter().all(|label| is_in(label).is_some()) {
            return Verdict::Row;
        }
        match self.has_own_schema(record) {
            Some(true) => Verdict::Row,
            Some(false) if self.is_shared => Verdict::NoRow,
            // Writers outside this Connect cluster may also route their records here.
            _ if self.is_shared || self.is_routed => Verdict::Unknown,
            _ => Verdict::Row,
        }
    }

    /// Returns `None` if the record's schema names do not name a table.
    fn has_own_schema(&self, record: &ConnectRecord) -> Option<bool> {
        [&record.key, &record.value].into_iter().zip(&self.names).find_map(|(side, own)| {
            let own = own.as_deref()?;
            let name = schema_name(side)?;
            let suffix = &own[own.rfind('.')?..];
            name.ends_with(suffix).then(|| sanitize(name) == own)
        })
    }
}

impl Label {
    /// Returns every string in a record.
    fn all(record: &ConnectRecord) -> Vec<Label> {
        let mut labels = Vec::new();
        let mut pending = vec![
            (Part::Key, Vec::new(), &record.key.value),
            (Part::Value, Vec::new(), &record.value.value),
        ];
        let headers = record.headers.iter();
        pending.extend(headers.map(|one| (Part::Header, vec![one.key.clone()], &one.value.value)));
        while let Some((part, path, value)) = pending.pop() {
            for (name, inner) in members(value) {
                let inner_path = path.iter().cloned().chain([name.to_owned()]).collect();
                pending.push((part, inner_path, inner));
            }
            if let Value::String(text) = value {
                labels.push(Label { part, path, text: text.clone() });
            }
        }
        labels
    }

    /// Returns whether a record has this text, or `None` if it has no value at the label's place.
    fn is_in(&self, record: &ConnectRecord) -> Option<bool> {
        let mut path = self.path.iter();
        let root = match self.part {
            Part::Key => &record.key,
            Part::Value => &record.value,
            Part::Header => {
                let name = path.next()?;
                &record.headers.iter().find(|header| header.key == *name)?.value
            }
        };
        match path.try_fold(&root.value, |value, name| member(value, name))? {
            Value::Null => None,
            Value::String(text) => Some(*text == self.text),
            // A header converter reads digits as a number.
            other => Some(other.to_string() == self.text),
        }
    }
}

fn schema_name(side: &SchemaAndValue) -> Option<&str> {
    side.schema.as_ref()?.name.as_deref()
}

/// Replaces the characters that some converters do not allow in a schema's name.
fn sanitize(name: &str) -> String {
    name.replace(|character: char| !character.is_ascii_alphanumeric() && character != '.', "_")
}
