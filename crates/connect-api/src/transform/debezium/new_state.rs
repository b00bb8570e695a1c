//! ExtractNewRecordState, which replaces a change event with the row's state after the change.

use std::sync::{Arc, Mutex, PoisonError};

use super::{event, mode, operation, row, unsupported_setting};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use crate::error::ConnectError;
use crate::record::{ConnectRecord, Header};
use crate::transform::Transform;
use crate::transform::side::{Side, field_value};

const MODE: &str = "delete.tombstone.handling.mode";
const DELETIONS: [&str; 5] =
    ["drop", "tombstone", "delete-to-tombstone", "rewrite", "rewrite-with-tombstone"];
const DELETED: &str = "__deleted";

pub fn config() -> ConfigDef {
    let key = |name, text| ConfigKey::new(name, ConfigType::String, text);
    let list = |name, text| ConfigKey::new(name, ConfigType::List, text).or("");
    ConfigDef::new([
        key(MODE, "How to handle delete events and their tombstones.")
            .or("tombstone")
            .check(|name, value| checks::one_of_any_case(name, value, &DELETIONS)),
        list(
            "add.fields",
            "Event fields to add to the row, such as op, table, source.ts_ms or lsn:position.",
        ),
        key("add.fields.prefix", "Prefix for the names of added fields.").or("__"),
        list("add.headers", "Event fields to add as headers."),
        key("add.headers.prefix", "Prefix for the names of added headers.").or("__"),
        key("route.by.field", "Column whose value is used as the topic name.").or(""),
        ConfigKey::new(
            "replace.null.with.default",
            ConfigType::Boolean,
            "Whether to replace null with the column's default in the modes that add __deleted.",
        )
        .or("false"),
        unsupported_setting("drop.fields.header.name"),
        key(
            "delete.handling.mode",
            "Superseded by delete.tombstone.handling.mode: drop, rewrite or none.",
        )
        .or("")
        .importance(Importance::Low)
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["", "drop", "rewrite", "none"])
        }),
        key("drop.tombstones", "Superseded by delete.tombstone.handling.mode.")
            .or("")
            .importance(Importance::Low),
    ])
}

/// The output for a delete event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Deletion {
    Dropped,
    /// Null, with the row's schema.
    Null,
    /// Null without a schema.
    Tombstone,
    /// The old row, marked with `__deleted`.
    Row,
}

/// The handling of tombstones in the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tombstones {
    Dropped,
    Kept,
    /// Dropped only if the preceding delete event has already become a tombstone. A sink may not
    /// get that event, because compaction has removed it or the source has flattened it.
    UnlessRepeated,
}

/// An event field to add to the row or the headers.
struct AddedField {
    /// The nested struct that contains the field; `None` for a top-level field.
    part: Option<String>,
    field: String,
    name: String,
}

impl AddedField {
    fn new(prefix: &str, item: &str) -> AddedField {
        let (path, alias) =
            item.split_once(':').map_or((item, None), |(path, name)| (path, Some(name)));
        let (part, field) =
            path.split_once('.').map_or((None, path), |(part, field)| (Some(part), field));
        let name = alias.map_or_else(|| path.replace('.', "_"), str::to_owned);
        let part = match (part, field) {
            (Some(part), _) => Some(part),
            (None, "op" | "ts_ms" | "ts_us" | "ts_ns") => None,
            (None, "id" | "total_order" | "data_collection_order") => Some("transaction"),
            (None, _) => Some("source"),
        };
        let part = part.map(str::to_owned);
        AddedField { part, field: field.to_owned(), name: format!("{prefix}{name}") }
    }

    /// Returns the field's schema and value, or `None` if the event has no such field.
    fn extract(&self, event: &Struct) -> Option<(Schema, Value)> {
        let part = self.part.as_deref();
        let schema = match part {
            None => Some(&event.schema),
            Some(part) => event.schema.field(part).map(|(_, schema)| schema),
        };
        let (owner, (index, schema)) = match schema.and_then(|schema| schema.field(&self.field)) {
            Some(found) => (part.map_or(Some(event), |part| row(event, part)), found),
            // Another transform may have added it to the event itself.
            None => (Some(event), event.schema.field(&self.field)?),
        };
        let value = owner.and_then(|owner| owner.values.get(index)).cloned().unwrap_or(Value::Null);
        Some((Schema { optional: true, default: None, ..(**schema).clone() }, value))
    }
}

struct NewState {
    deletion: Deletion,
    tombstones: Tombstones,
    /// The topic and key of the last record, if it was a delete event.
    last_deleted: Mutex<Option<(String, Value)>>,
    /// The schemas of the last row, of its event, and of the extended row.
    last_schemas: Mutex<Option<[Arc<Schema>; 3]>>,
    fields: Vec<AddedField>,
    headers: Vec<AddedField>,
    topic_field: Option<String>,
    replace_null: bool,
}

pub fn create(_side: Side, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
    let settings = config().parse(properties)?;
    let added = |name: &str| {
        let prefix = settings.string(&format!("{name}.prefix"));
        let items = settings.list(name).iter().filter(|item| !item.is_empty());
        items.map(|item| AddedField::new(&prefix, item)).collect()
    };
    let former_mode = mode(&settings, "delete.handling.mode");
    let former_drops = settings.string("drop.tombstones");
    let drops_tombstones = !former_drops.eq_ignore_ascii_case("false");
    // As in Debezium, the superseded settings apply only without their successor.
    let is_superseded =
        properties.contains_key(MODE) || (former_mode.is_empty() && former_drops.is_empty());
    let mode = match former_mode.as_str() {
        _ if is_superseded => mode(&settings, MODE),
        "rewrite" if drops_tombstones => "rewrite".to_owned(),
        "rewrite" => "rewrite-with-tombstone".to_owned(),
        "none" => "tombstone".to_owned(),
        "drop" => "drop".to_owned(),
        _ if drops_tombstones => "drop".to_owned(),
        _ => "delete-to-tombstone".to_owned(),
    };
    let tombstones = match (is_superseded, mode.as_str()) {
        (true, "rewrite-with-tombstone") => Tombstones::Kept,
        (true, "tombstone" | "delete-to-tombstone") => Tombstones::UnlessRepeated,
        (false, _) if !drops_tombstones && former_mode.is_empty() => Tombstones::UnlessRepeated,
        (false, _) if !drops_tombstones => Tombstones::Kept,
        _ => Tombstones::Dropped,
    };
    Ok(Box::new(NewState {
        deletion: match mode.as_str() {
            "drop" => Deletion::Dropped,
            "tombstone" => Deletion::Null,
            "delete-to-tombstone" => Deletion::Tombstone,
            _ => Deletion::Row,
        },
        tombstones,
        last_deleted: Mutex::default(),
        last_schemas: Mutex::default(),
        fields: added("add.fields"),
        headers: added("add.headers"),
        topic_field: settings
            .text("route.by.field")
            .filter(|name| !name.is_empty())
            .map(str::to_owned),
        replace_null: settings.flag("replace.null.with.default"),
    }))
}

impl NewState {
    /// Remembers a delete event, and returns whether the last record was one for the same key.
    fn follows_deletion(&self, record: &ConnectRecord) -> bool {
        let is_deletion = event(record).is_some_and(|event| operation(event) == "d");
        let deleted = is_deletion.then(|| (record.topic.clone(), record.key.value.clone()));
        let mut last = self.last_deleted.lock().unwrap_or_else(PoisonError::into_inner);
        let last = std::mem::replace(&mut *last, deleted);
        last.is_some_and(|(topic, key)| topic == record.topic && key == record.key.value)
    }

    /// Returns the row with the added fields appended.
    fn extended(&self, row: &Struct, event: &Struct, is_deleted: bool) -> SchemaAndValue {
        let mut more: Vec<(String, Schema, Value)> = Vec::new();
        if self.deletion == Deletion::Row {
            let text = Value::String(is_deleted.to_string());
            more.push((DELETED.to_owned(), Schema::optional(SchemaType::String), text));
        }
        let added = |added: &AddedField| {
            let (schema, value) = added.extract(event)?;
            Some((added.name.clone(), schema, value))
        };
        more.extend(self.fields.iter().filter_map(added));
        let schema = self.extended_schema(row, event, &more);
        // As in Debezium, adding fields other than `__deleted` does not replace nulls.
        let replace_null = self.replace_null && self.deletion == Deletion::Row;
        let mut values: Vec<Value> = row
            .fields()
            .map(|(field, value)| field_value(&field.schema, value, replace_null))
            .collect();
        values.extend(more.into_iter().map(|(_, _, value)| value));
        let value = Value::Struct(Struct { schema: Arc::clone(&schema), values });
        SchemaAndValue { schema: Some(schema), value }
    }

    /// Returns the schema of an extended row, which is required as in Debezium. Consecutive rows
    /// share it, so that converters and sinks find it in their caches.
    fn extended_schema(
        &self,
        row: &Struct,
        event: &Struct,
        more: &[(String, Schema, Value)],
    ) -> Arc<Schema> {
        let mut last = self.last_schemas.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some([of_row, of_event, extended]) = &*last
            && Arc::ptr_eq(of_row, &row.schema)
            && Arc::ptr_eq(of_event, &event.schema)
        {
            return Arc::clone(extended);
        }
        let mut schema = Schema { optional: false, ..(*row.schema).clone() };
        schema.fields.extend(more.iter().map(|(name, own, _)| Field::new(name, own.clone())));
        let schema = Arc::new(schema);
        *last = Some([&row.schema, &event.schema, &schema].map(Arc::clone));
        schema
    }
}

impl Transform for NewState {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let keeps_tombstone = match self.tombstones {
            Tombstones::Dropped => false,
            Tombstones::Kept => true,
            Tombstones::UnlessRepeated => !self.follows_deletion(&record),
        };
        if record.value.value.is_null() {
            if !keeps_tombstone {
                return Ok(None);
            }
            // The event that the tombstone belongs to is gone: only its operation is known.
            let operations =
                self.headers.iter().filter(|added| added.part.is_none() && added.field == "op");
            let header = |added: &AddedField| Header {
                key: added.name.clone(),
                value: SchemaAndValue::string("d"),
            };
            record.headers.extend(operations.map(header));
            return Ok(Some(record));
        }
        let Some(event) = event(&record) else { return Ok(Some(record)) };
        let before = row(event, "before");
        let after = row(event, "after");
        let value = match (after, before) {
            (Some(after), _) => self.extended(after, event, false),
            (None, Some(before)) if operation(event) == "d" => match self.deletion {
                Deletion::Dropped => return Ok(None),
                Deletion::Tombstone => SchemaAndValue::NULL,
                Deletion::Null => {
                    SchemaAndValue { schema: Some(Arc::clone(&before.schema)), value: Value::Null }
                }
                Deletion::Row => self.extended(before, event, true),
            },
            // The key identifies the row even if the event has no old values.
            (None, None) if operation(event) == "d" && self.deletion != Deletion::Dropped => {
                SchemaAndValue::NULL
            }
            // A truncation has no row.
            _ => return Ok(None),
        };
        let headers: Vec<Header> = self
            .headers
            .iter()
            .filter_map(|added| {
                let (schema, value) = added.extract(event)?;
                Some(Header { key: added.name.clone(), value: SchemaAndValue::new(schema, value) })
            })
            .collect();
        if let Some(name) = &self.topic_field
            && let Some(topic) = after.or(before).and_then(|row| row.get(name))
            && !topic.is_null()
            && !topic.to_string().trim().is_empty()
        {
            record.topic = topic.to_string();
        }
        record.headers.extend(headers);
        record.value = value;
        Ok(Some(record))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{create, record, shown};
    use super::*;

    const CLASS: &str = "io.debezium.transforms.ExtractNewRecordState";

    fn deletion() -> ConnectRecord {
        record("d", Some(["1", "old"]), None)
    }

    fn tombstone() -> ConnectRecord {
        ConnectRecord { value: SchemaAndValue::NULL, ..deletion() }
    }

    #[test]
    fn events_are_replaced_by_their_rows() {
        let plain = create(CLASS, &[]).expect("valid");
        let row = |text: &str| Some(text.to_owned());
        assert_eq!(shown(&*plain, record("c", None, Some(["1", "a"]))), row("Struct{id=1,note=a}"));
        assert_eq!(shown(&*plain, record("t", None, None)), None);
        let beat = ConnectRecord::new("beat", SchemaAndValue::string("x"));
        assert_eq!(plain.apply(beat.clone()), Ok(Some(beat)));
        let more = [("add.fields", "op,table,source.ts_ms,ts_ms:at"), ("add.headers", "op")];
        let more = create(CLASS, &more).expect("valid");
        let changed = more
            .apply(record("u", Some(["1", "a"]), Some(["1", "b"])))
            .expect("the transform succeeds")
            .expect("a record");
        let expected = "Struct{id=1,note=b,__op=u,__table=t,__source_ts_ms=5,__at=7}";
        assert_eq!(changed.value.value.to_string(), expected);
        assert_eq!(changed.headers[0].key, "__op");
        let routed = create(CLASS, &[("route.by.field", "note")]).expect("valid");
        let routed =
            routed.apply(record("c", None, Some(["1", "a"]))).expect("the transform succeeds");
        assert_eq!(routed.expect("a record").topic, "a");
    }

    #[test]
    fn rows_share_a_required_schema_also_without_added_fields() {
        let transform = create(CLASS, &[]).expect("valid");
        let event = record("c", None, Some(["1", "a"]));
        let [first, second] = [event.clone(), event].map(|event| {
            let row = transform.apply(event).expect("the transform succeeds").expect("a record");
            row.value.schema.expect("a schema")
        });
        assert!(!first.optional && Arc::ptr_eq(&first, &second));
    }

    #[test]
    fn added_fields_leave_nulls_alone() {
        let mut changed = record("u", Some(["1", "old"]), Some(["1", "a"]));
        let Value::Struct(event) = &mut changed.value.value else { panic!("expected an event") };
        let Value::Struct(after) = &mut event.values[1] else { panic!("expected a row") };
        let mut schema = (*after.schema).clone();
        let note = Schema::optional(SchemaType::String);
        let default = Some(Value::String("new".to_owned()));
        schema.fields[1] = Field::new("note", Schema { default, ..note });
        after.schema = Arc::new(schema);
        after.values[1] = Value::Null;
        let more = [("add.fields", "op,before.note,nothing"), ("add.headers", "nothing,table")];
        let row = create(CLASS, &more)
            .expect("valid")
            .apply(changed.clone())
            .expect("the transform succeeds")
            .expect("a record");
        assert_eq!(row.value.value.to_string(), "Struct{id=1,__op=u,__before_note=old}");
        assert_eq!(row.headers.len(), 1);
        // In rewrite mode, the setting decides whether nulls are preserved.
        let rewrite = ("delete.tombstone.handling.mode", "rewrite");
        for (replaces, note) in [("true", "note=new,"), ("false", "")] {
            let pairs = [rewrite, ("replace.null.with.default", replaces)];
            let marked = shown(&*create(CLASS, &pairs).expect("valid"), changed.clone());
            assert_eq!(marked, Some(format!("Struct{{id=1,{note}__deleted=false}}")));
        }
    }

    #[test]
    fn a_tombstone_passes_unless_it_repeats_a_delete_or_is_excluded() {
        let keeps = ("drop.tombstones", "false");
        // The input is a lone tombstone, a delete event, and its tombstone.
        for (pairs, expected) in [
            (&[][..], [true, true, false]),
            (&[keeps], [true, true, false]),
            (&[keeps, ("delete.handling.mode", "drop")], [true, false, true]),
            (&[keeps, ("delete.handling.mode", "none")], [true, true, true]),
            (&[("delete.handling.mode", "none")], [false, true, false]),
            (&[("drop.tombstones", "true")], [false, false, false]),
        ] {
            let transform = create(CLASS, pairs).expect("valid");
            let input = [tombstone(), deletion(), tombstone()];
            assert_eq!(input.map(|one| shown(&*transform, one).is_some()), expected, "{pairs:?}");
        }
    }

    #[test]
    fn deletions_follow_the_handling_mode() {
        let text = |text: &str| Some(text.to_owned());
        for (mode, deleted, dead, has_schema) in [
            ("drop", None, None, false),
            ("tombstone", text("null"), None, true),
            ("delete-to-tombstone", text("null"), None, false),
            ("rewrite", text("Struct{id=1,note=old,__deleted=true}"), None, true),
            (
                "rewrite-with-tombstone",
                text("Struct{id=1,note=old,__deleted=true}"),
                text("null"),
                true,
            ),
        ] {
            let transform =
                create(CLASS, &[("delete.tombstone.handling.mode", mode)]).expect("valid");
            assert_eq!(shown(&*transform, deletion()), deleted, "{mode}");
            assert_eq!(shown(&*transform, tombstone()), dead, "{mode}");
            let schema = transform
                .apply(deletion())
                .expect("the transform succeeds")
                .and_then(|one| one.value.schema);
            assert_eq!(schema.is_some(), has_schema, "{mode}");
        }
        let both = [(MODE, "REWRITE"), ("drop.tombstones", "true")];
        let marked = shown(&*create(CLASS, &both).expect("valid"), deletion());
        assert_eq!(marked, text("Struct{id=1,note=old,__deleted=true}"));
        // The legacy settings still appear in copied configurations.
        let former = [("delete.handling.mode", "rewrite"), ("drop.tombstones", "false")];
        let former = create(CLASS, &former).expect("valid");
        assert_eq!(shown(&*former, tombstone()), text("null"));
        assert!(create(CLASS, &[("drop.fields.header.name", "x")]).is_err());
    }
}
