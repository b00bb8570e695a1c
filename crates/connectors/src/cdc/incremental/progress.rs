//! Progress of incremental snapshots, as members of a source's offset. Pure.
//!
//! Names are Debezium's. Its keys are serialized Java objects, ours are JSON: a table that Debezium has begun is read from its
//! first row.

use std::collections::VecDeque;

use ottla_connect_api::json::Json;

/// Member with the list of tables, as a text of JSON.
pub const TABLES: &str = "incremental_snapshot_collections";
const TABLE: &str = "incremental_snapshot_collections_id";
const FILTER: &str = "incremental_snapshot_collections_additional_condition";
const SURROGATE_KEY: &str = "incremental_snapshot_collections_surrogate_key";
const SIGNAL: &str = "incremental_snapshot_collections_correlation_id";
const LAST_KEY: &str = "incremental_snapshot_primary_key";
const LARGEST_KEY: &str = "incremental_snapshot_maximum_key";
const TOPIC_OFFSET: &str = "incremental_snapshot_signal_offset";
const PAUSED: &str = "incremental_snapshot_paused";

/// Values of the columns that order a table, as the database writes them.
pub type Key = Vec<String>;

/// A table that a signal has asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// Schema or database, a dot, and name.
    pub table: String,
    /// Condition in SQL.
    pub filter: Option<String>,
    /// Column that orders the rows before the table's own key does.
    pub surrogate_key: Option<String>,
    /// Identifier of the signal.
    pub signal: Option<String>,
}

/// Keys of a table that are still to be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    pub columns: Vec<String>,
    /// Rows up to this key are done.
    pub last: Option<Key>,
    /// Largest key when the table was begun. Rows behind it come as changes.
    pub largest: Key,
}

/// Everything that a restart needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The first one is being read.
    pub tables: VecDeque<Request>,
    /// Of the first table, once it is begun.
    pub range: Option<Range>,
    pub is_paused: bool,
    /// Offset of the last signal from the topic.
    pub topic_offset: Option<i64>,
}

impl Request {
    /// The request as an item of the list.
    pub fn to_json(&self) -> Json {
        let optional =
            [(FILTER, &self.filter), (SURROGATE_KEY, &self.surrogate_key), (SIGNAL, &self.signal)];
        let given =
            optional.into_iter().filter_map(|(name, text)| Some((name, text.clone()?.into())));
        Json::object([(TABLE, Json::from(self.table.as_str()))].into_iter().chain(given))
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
        })
    }
}

impl Progress {
    /// Reads the members of a stored offset.
    pub fn from_offset(offset: &Json) -> Progress {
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
        let range = key(LARGEST_KEY).filter(|_| !tables.is_empty()).map(|(columns, largest)| {
            let last = key(LAST_KEY).filter(|(names, _)| *names == columns).map(|(_, last)| last);
            Range { columns, last, largest }
        });
        Progress {
            is_paused: !tables.is_empty() && offset.get(PAUSED) == Some(&Json::Boolean(true)),
            tables,
            range,
            topic_offset: offset.get(TOPIC_OFFSET).and_then(Json::as_i64),
        }
    }

    /// Text of the member [`TABLES`].
    pub fn list(&self) -> String {
        Json::Array(self.tables.iter().map(Request::to_json).collect()).to_string()
    }

    /// Adds all members but [`TABLES`] to those of an offset.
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
    fn a_table_that_debezium_has_begun_is_read_from_its_first_row() {
        let list = format!(r#"[{{"{TABLE}":"public.a","{FILTER}":"n>1","{SURROGATE_KEY}":null}}]"#);
        let serialized = || Json::from("aced000570");
        let offset = Json::object([
            (TABLES, list.into()),
            (LAST_KEY, serialized()),
            (LARGEST_KEY, serialized()),
        ]);
        let progress = Progress::from_offset(&offset);
        let (table, filter) = ("public.a".to_owned(), Some("n>1".to_owned()));
        assert_eq!(progress.tables, [Request { table, filter, ..Request::default() }]);
        assert_eq!(progress.range, None);
    }
}
