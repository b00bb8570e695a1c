//! Tests unchanged values that change events omit.

use std::collections::BTreeMap;

use ottla_registry::schema::SchemaType;
use ottla_sim_support::{SeedGuard, SimRng, seeds};
use serde_json::{Value as Json, json};

use super::fixture::Fixture;
use crate::maintenance::MaintenanceLimits;
use crate::{Mode, Record, WriteMode};

const UNAVAILABLE: &str = "__debezium_unavailable_value";

struct Changes {
    fixture: Fixture,
    prefix: Vec<u8>,
}

impl Changes {
    fn new() -> Self {
        let mut changes =
            Self { fixture: Fixture::new(Mode::Schema, WriteMode::Debezium), prefix: Vec::new() };
        changes.set_columns(&["a", "b"]);
        changes
    }

    fn set_columns(&mut self, names: &[&str]) {
        let mut columns = json!({"id": {"type": "integer"}});
        names.iter().for_each(|name| columns[*name] = json!({"type": "string"}));
        let after = json!({"type": ["object", "null"], "properties": columns});
        let schema =
            json!({"type": "object", "properties": {"op": {"type": "string"}, "after": after}});
        self.prefix = self.fixture.register(SchemaType::Json, &schema.to_string());
    }

    /// Sends a change, which is a deletion if `after` is null.
    fn send(&mut self, id: u64, after: &Json, header: Option<(&str, &str)>) {
        let operation = if after.is_null() { "d" } else { "u" };
        let envelope = json!({"op": operation, "after": after}).to_string();
        let value = [&self.prefix, envelope.as_bytes()].concat();
        let key = id.to_string();
        let record = Record {
            offset: self.fixture.writer.next_offset(0).unwrap_or_default(),
            key: Some(key.as_bytes()),
            value: Some(&value),
            headers: Vec::from_iter(
                header.map(|(key, value)| (key.as_bytes(), Some(value.as_bytes()))),
            ),
            ..Record::default()
        };
        self.fixture.append(&record).unwrap();
    }

    fn commit(&mut self) -> Json {
        self.fixture.commit();
        self.fixture.values()
    }
}

#[test]
fn table_equals_the_database_when_updates_leave_values_out() {
    for seed in seeds(2) {
        let _seed = SeedGuard(seed);
        let dice = SimRng::new(seed);
        let mut changes = Changes::new();
        changes.fixture.partition_by(if dice.one_in(2) { "identity(a)" } else { "none" });
        let mut database = BTreeMap::<u64, Json>::new();
        for step in 0..120 {
            if step == 60 {
                changes.set_columns(&["a", "added", "b"]);
            }
            let id = dice.below(5);
            if dice.one_in(8) {
                database.remove(&id);
                changes.send(id, &Json::Null, None);
            } else {
                let row = database.entry(id).or_insert_with(|| json!({"id": id}));
                let mut event = row.clone();
                for column in ["a", "b"] {
                    if row[column].is_null() || dice.one_in(3) {
                        row[column] = json!(format!("{column}{}", dice.below(4)));
                        event[column] = row[column].clone();
                    } else {
                        event[column] = json!(UNAVAILABLE);
                    }
                }
                changes.send(id, &event, None);
            }
            if dice.one_in(7) {
                let mut rows = changes.commit().as_array().unwrap().clone();
                rows.sort_by_key(|row| row["id"].as_u64());
                assert_eq!(rows, database.values().cloned().collect::<Vec<_>>());
                assert_eq!(changes.fixture.writer.bad_records(), (0, None));
                if dice.one_in(3) {
                    changes.fixture.merge(&MaintenanceLimits::default());
                    changes.fixture.restart();
                }
            }
        }
    }
}

#[test]
fn value_without_a_previous_row_is_null_and_reported() {
    let mut changes = Changes::new();
    changes.send(1, &json!({"id": 1, "a": "old", "b": "old"}), None);
    changes.commit();
    changes.send(1, &Json::Null, None);
    changes.send(1, &json!({"id": 1, "a": UNAVAILABLE, "b": "new"}), None);
    assert_eq!(changes.commit(), json!([{"id": 1, "b": "new"}]));
    let (count, reason) = changes.fixture.writer.bad_records();
    assert_eq!(count, 1);
    assert!(reason.unwrap().contains("REPLICA IDENTITY FULL"), "{reason:?}");
}

#[test]
fn value_follows_an_update_of_the_primary_key_in_either_order() {
    for is_creation_first in [false, true] {
        let mut changes = Changes::new();
        changes.send(1, &json!({"id": 1, "a": "large", "b": "old"}), None);
        changes.commit();
        let mut events = [
            (1, Json::Null, ("__debezium.newkey", r#"{"id":2}"#)),
            (
                2,
                json!({"id": 2, "a": UNAVAILABLE, "b": "new"}),
                ("__debezium.oldkey", r#"{"id":1}"#),
            ),
        ];
        if is_creation_first {
            events.reverse();
        }
        for (id, after, header) in events {
            changes.send(id, &after, Some(header));
        }
        assert_eq!(changes.commit(), json!([{"id": 2, "a": "large", "b": "new"}]));
    }
}

#[test]
fn configured_placeholder_replaces_the_default() {
    let mut changes = Changes::new();
    changes.fixture.options.placeholder = Some("same".to_owned());
    changes.fixture.restart();
    changes.send(1, &json!({"id": 1, "a": "large", "b": "old"}), None);
    changes.send(1, &json!({"id": 1, "a": "same", "b": UNAVAILABLE}), None);
    assert_eq!(changes.commit(), json!([{"id": 1, "a": "large", "b": UNAVAILABLE}]));
}

#[test]
fn unchanged_value_stays_in_its_old_column_after_a_rename() {
    for commits_each_change in [false, true] {
        let mut changes = Changes::new();
        changes.send(1, &json!({"id": 1, "a": "large", "b": "old"}), None);
        changes.send(1, &json!({"id": 1, "a": UNAVAILABLE, "b": "newer"}), None);
        changes.set_columns(&["renamed", "b"]);
        for _ in 0..2 {
            if commits_each_change {
                changes.commit();
            }
            changes.send(1, &json!({"id": 1, "renamed": UNAVAILABLE, "b": null}), None);
        }
        assert_eq!(changes.commit(), json!([{"id": 1, "a": "large"}]));
        changes.send(1, &json!({"id": 1, "renamed": "new", "b": null}), None);
        assert_eq!(changes.commit(), json!([{"id": 1, "renamed": "new"}]));
    }
}

#[test]
fn dropped_column_is_not_carried_over_if_all_unchanged_values_are_found() {
    let mut changes = Changes::new();
    changes.send(1, &json!({"id": 1, "a": "large", "b": "dropped"}), None);
    changes.set_columns(&["a"]);
    changes.send(1, &json!({"id": 1, "a": UNAVAILABLE}), None);
    assert_eq!(changes.commit(), json!([{"id": 1, "a": "large"}]));
}
