//! Progress of incremental snapshots, stored as fields of the source offset. Performs no I/O.
//!
//! The field names match Debezium's. Debezium stores row keys as serialized Java objects, whereas
//! Ottla uses JSON, so a table that Debezium had started is read again from its first row.

use std::collections::VecDeque;

use ottla_connect_api::json::Json;

/// Offset field that holds the list of tables, as JSON encoded in a string.
pub const TABLES: &str = "incremental_snapshot_collections";
const TABLE: &str = "incremental_snapshot_collections_id";
const FILTER: &str = "incremental_snapshot_collections_additional_condition";
const SURROGATE_KEY: &str = "incremental_snapshot_collections_surrogate_key";
const SIGNAL: &str = "incremental_snapshot_collections_correlation_id";
const REFRESH: &str = "incremental_snapshot_collections_refresh";
const LAST_KEY: &str = "incremental_snapshot_primary_key";
const LARGEST_KEY: &str = "incremental_snapshot_maximum_key";
const TOPIC_OFFSET: &str = "incremental_snapshot_signal_offset";
const PAUSED: &str = "incremental_snapshot_paused";

/// Values of a table's ordering columns, in the database's text format.
pub type Key = Vec<String>;

/// The purpose of a snapshot that the source starts by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refresh {
    /// Emitting rows that were added or changed without being logged.
    Add,
    /// Emitting all rows, and then deleting the rows that only the topic has.
    Replace,
}

impl Refresh {
    fn name(self) -> &'static str {
        match self {
            Refresh::Add => "add",
            Refresh::Replace => "replace",
        }
    }
}

/// A table whose snapshot was requested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// Qualified name: `schema.table` or `database.table`.
    pub table: String,
    /// SQL condition that selects the rows.
    pub filter: Option<String>,
    /// Column to order by ahead of the table's key.
    pub surrogate_key: Option<String>,
    /// The signal ID.
    pub signal: Option<String>,
    /// `None` if a signal made the request.
    pub refresh: Option<Refresh>,
}

/// The part of a table's key range that remains to be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub columns: Vec<String>,
    /// Rows up to and including this key have been processed.
    pub last: Option<Key>,
    /// Largest key when the table's snapshot started. Rows beyond it arrive as change events.
    pub largest: Key,
}

/// The state needed to resume after a restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotProgress {
    /// Pending tables. The first table is the one being read.
    pub tables: VecDeque<Request>,
    /// Remaining range of the first table, once its snapshot has started.
    pub range: Option<Range>,
    pub is_paused: bool,
    /// Offset of the last signal from the topic.
    pub topic_offset: Option<i64>,
}

impl Request {
    /// Serializes the request as an element of the table list.
    pub fn to_json(&self) -> Json {
        let optional =
            [(FILTER, &self.filter), (SURROGATE_KEY, &self.surrogate_key), (SIGNAL, &self.signal)];
        let present =
            optional.into_iter().filter_map(|(name, text)| Some((name, text.clone()?.into())));
        let refresh = self.refresh.map(|refresh| (REFRESH, refresh.name().into()));
        let table = (TABLE, Json::from(self.table.as_str()));
        Json::object([table].into_iter().chain(present).chain(refresh))
    }

    /// Returns true if the rows that the snapshot does not find are deleted.
    pub fn replaces(&self) -> bool {
        self.refresh == Some(Refresh::Replace)
    }

    fn from_json(json: &Json) -> Option<Request> {
        let text = |name: &str| {
            json.get(name).and_then(Json::as_str).filter(|text| !text.is_empty()).map(str::to_owned)
        };
        Some(Request {
            table: text(TABLE)?,
            filter: text(FILTER),
            surrogate_key: text(SURROGATE_KEY),
            signal: text(SIGNAL),
            refresh: [Refresh::Add, Refresh::Replace]
                .into_iter()
                .find(|refresh| text(REFRESH).as_deref() == Some(refresh.name())),
        })
    }
}

impl SnapshotProgress {
    /// Reads the progress from a stored offset.
    pub fn from_offset(offset: &Json) -> SnapshotProgress {
        let nested = |name: &str| Json::parse(offset.get(name)?.as_str()?.as_bytes()).ok();
        let key = |name: &str| -> Option<(Vec<String>, Key)> {
            let Json::Object(members) = nested(name)? else { return None };
            let pairs =
                members.into_iter().map(|(name, value)| Some((name, value.as_str()?.to_owned())));
            Some(pairs.collect::<Option<Vec<_>>>()?.into_iter().unzip())
        };
        let list = nested(TABLES).unwrap_or(Json::Null);
        let tables: VecDeque<Request> =
            list.elements().iter().filter_map(Request::from_json).collect();
        // A replacement starts over, because the worker no longer knows where it began.
        let resumes = tables.front().is_some_and(|first| !first.replaces());
        let range = key(LARGEST_KEY).filter(|_| resumes).map(|(columns, largest)| {
            let last = key(LAST_KEY).filter(|(names, _)| *names == columns).map(|(_, last)| last);
            Range { columns, last, largest }
        });
        SnapshotProgress {
            is_paused: !tables.is_empty() && offset.get(PAUSED) == Some(&Json::Boolean(true)),
            tables,
            range,
            topic_offset: offset.get(TOPIC_OFFSET).and_then(Json::as_i64),
        }
    }

    /// Returns the value of the [`TABLES`] field.
    pub fn list(&self) -> String {
        Json::Array(self.tables.iter().map(Request::to_json).collect()).to_string()
    }

    /// Appends all fields except [`TABLES`] to an offset.
    pub fn write(&self, members: &mut Vec<(String, Json)>) {
        if let Some(Range { columns, last, largest }) = &self.range {
            let text = |key: &Key| {
                let values = key.iter().map(|value| Json::from(value.as_str()));
                Json::String(Json::object(columns.iter().cloned().zip(values)).to_string())
            };
            members.push((LARGEST_KEY.to_owned(), text(largest)));
            members.extend(last.as_ref().map(|last| (LAST_KEY.to_owned(), text(last))));
        }
        if self.is_paused {
            members.push((PAUSED.to_owned(), true.into()));
        }
        members.extend(self.topic_offset.map(|offset| (TOPIC_OFFSET.to_owned(), offset.into())));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_started_by_debezium_is_read_from_its_first_row() {
        let list = format!(r#"[{{"{TABLE}":"public.a","{FILTER}":"n>1","{SURROGATE_KEY}":null}}]"#);
        let serialized = || Json::from("aced000570");
        let offset = Json::object([
            (TABLES, list.into()),
            (LAST_KEY, serialized()),
            (LARGEST_KEY, serialized()),
        ]);
        let progress = SnapshotProgress::from_offset(&offset);
        let table = "public.a".to_owned();
        let filter = Some("n>1".to_owned());
        assert_eq!(progress.tables, [Request { table, filter, ..Request::default() }]);
        assert_eq!(progress.range, None);
    }
}
