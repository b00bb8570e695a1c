//! Requests to delete rows that a database removed without logging them, as a truncation does.
//!
//! The source does not know the keys of these rows, but its topic does. Only the worker knows that
//! topic's final name and format, so the source returns a request among its records. The worker
//! reads the topic, and writes the records that an ordinary delete of each row would have produced.

use crate::data::{SchemaAndValue, Value};
use crate::record::{ConnectRecord, Header};

/// The header of a delete that removes a key's former name, type, schema or columns from the topic.
pub const FORMER_KEY_HEADER: &str = "__ottla.former.key";
/// The header's value if a key column has a new name.
pub const RENAMED: &str = "renamed";
/// The header's value if the row remains under a key with other columns.
pub const REKEYED: &str = "rekeyed";
/// The header's value if the table has lost a column of the key. The row gets no other delete if it
/// is gone.
pub const REDEFINED: &str = "redefined";
/// The header's value if the table has another key, and the row is gone.
pub const REMOVED: &str = "removed";
/// The header's value for a key with the current columns, and with the values that a remaining row had
/// in these columns before they became its key.
pub const OUTDATED: &str = "outdated";

/// Returns true for the delete of a key that may equal a remaining row's key if its columns are renamed
/// or left out. The delete can follow that row's records, which may be in another partition.
pub fn has_former_names(record: &ConnectRecord) -> bool {
    matches!(former_key_reason(record), Some(RENAMED | REKEYED | OUTDATED))
}

/// Returns true for the delete of a former key that a sink must skip if it identifies rows by their
/// values, because the row remains or gets an ordinary delete too.
pub fn is_superseded_key(record: &ConnectRecord) -> bool {
    former_key_reason(record).is_some_and(|reason| ![REDEFINED, REMOVED].contains(&reason))
}

/// Returns the value of a record's [`FORMER_KEY_HEADER`], if it has that header.
pub fn former_key_reason(record: &ConnectRecord) -> Option<&str> {
    let header = record.headers.iter().find(|header| header.key == FORMER_KEY_HEADER)?;
    let reason = match &header.value.value {
        Value::Bytes(bytes) => str::from_utf8(bytes).ok(),
        value => value.as_str(),
    };
    Some(reason.unwrap_or_default())
}

/// The rows that a [`Removal`] applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All rows of the table.
    All,
    /// The rows whose keys have other columns than the event's key. The source is about to
    /// emit every row of the table again.
    Mark,
    /// The rows that have had no record since this task's last [`Mark`](Scope::Mark) for the table.
    Unrefreshed,
    /// No rows. The request's offset is committed before any later record is written. A source
    /// needs this before it emits rows that a restart from an earlier offset would not know about.
    Nothing,
}

/// A request to delete a table's rows. It takes effect after all earlier records, and its source
/// offset is committed after its last delete. Repeating it after a crash is safe.
#[derive(Clone, Debug, PartialEq)]
pub struct Removal {
    /// The rows to delete.
    pub scope: Scope,
    /// A delete event of the table in Debezium's format. The worker fills in the fields of its key
    /// and of its `before` struct for each row. If that struct has no fields, the worker takes them
    /// from the topic. If the value is null, the task
    /// [builds the deletes](crate::SourceTask::derived_delete).
    pub event: ConnectRecord,
    /// Whether a tombstone follows each delete event.
    pub has_tombstones: bool,
    /// The source's other tables, which the transforms may route to the same topic.
    pub others: Vec<OtherTable>,
}

/// A table whose rows a [`Removal`] must leave alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherTable {
    /// The schema or, if the database has no schemas, the database.
    pub schema: String,
    /// The table's name.
    pub name: String,
    /// The table's topic before any transform.
    pub topic: String,
}

/// The kinds of request. A record carries the index of its kind in place of an offset, which an
/// ordinary source record lacks and which no data can set. Its headers list the other tables.
const KINDS: [(Scope, bool); 8] = [
    (Scope::All, false),
    (Scope::All, true),
    (Scope::Mark, false),
    (Scope::Mark, true),
    (Scope::Unrefreshed, false),
    (Scope::Unrefreshed, true),
    (Scope::Nothing, false),
    (Scope::Nothing, true),
];

impl Removal {
    /// Returns the request that a source record carries, or `None` for an ordinary record.
    pub fn from_record(record: &ConnectRecord) -> Option<Removal> {
        let index = usize::try_from(record.offset?.abs_diff(i64::MIN)).ok()?;
        let (scope, has_tombstones) = *KINDS.get(index)?;
        let mut event = ConnectRecord { offset: None, ..record.clone() };
        let others = event.headers.drain(..).filter_map(OtherTable::from_header).collect();
        Some(Removal { scope, event, has_tombstones, others })
    }

    /// Returns the record that a source task returns in order to make the request.
    pub fn into_record(self) -> ConnectRecord {
        let index = KINDS.iter().position(|kind| *kind == (self.scope, self.has_tombstones));
        let index = index.expect("every kind is listed");
        let headers = self.others.into_iter().map(OtherTable::into_header).collect();
        ConnectRecord { offset: Some(i64::MIN + index as i64), headers, ..self.event }
    }
}

impl OtherTable {
    fn from_header(header: Header) -> Option<OtherTable> {
        let Value::Array(names) = header.value.value else { return None };
        let [Value::String(schema), Value::String(name)] = <[Value; 2]>::try_from(names).ok()?
        else {
            return None;
        };
        Some(OtherTable { schema, name, topic: header.key })
    }

    fn into_header(self) -> Header {
        let value = Value::Array(vec![Value::String(self.schema), Value::String(self.name)]);
        Header { key: self.topic, value: SchemaAndValue { schema: None, value } }
    }
}
