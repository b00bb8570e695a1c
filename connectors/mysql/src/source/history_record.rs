//! Schema history records in Debezium's format. Performs no I/O.
//!
//! A record holds a statement and the resulting table definitions. Replay uses the definitions
//! rather than the statement, so recording a change twice is harmless.

use std::sync::Arc;

use ottla_connect_api::json::Json;

use super::catalog::{Catalog, SchemaChange, TableChange};
use super::ddl::{Dialect, Statement, Token, tokens};
use super::definition::{Column, Definition, Key, PRIMARY, TableName};
use super::lineage::Lineage;
use super::position::Position;

/// Table attribute that lists all unique keys. Debezium stores only one key.
const KEYS: &str = "uniqueKeys";
/// Member of a table change that Debezium lacks.
const LINEAGE: &str = "lineage";

/// Builds the record for a schema change.
pub fn record(partition: Json, position: &Position, change: &SchemaChange, now_ms: i64) -> Json {
    Json::object([
        ("source", partition),
        ("position", position.to_json()),
        ("ts_ms", now_ms.into()),
        ("databaseName", change.database.as_str().into()),
        ("ddl", change.ddl.as_str().into()),
        ("tableChanges", Json::Array(change.table.iter().map(table_change).collect())),
    ])
}

/// Returns a record's position if the record belongs to this source partition.
pub fn record_position(record: &Json, partition: &Json) -> Option<Position> {
    record.get("source").filter(|source| *source == partition)?;
    Position::from_json(record.get("position")?)
}

/// Applies a record if it belongs to this source partition and precedes `position`. Returns whether
/// it was applied.
pub fn replay(
    catalog: &mut Catalog,
    record: &Json,
    partition: &Json,
    position: &Position,
    dialect: Dialect,
) -> bool {
    let is_due =
        record_position(record, partition).is_some_and(|recorded| position.has_passed(&recorded));
    if is_due {
        apply(catalog, record, dialect);
    }
    is_due
}

/// Applies a record regardless of its position.
pub fn apply(catalog: &mut Catalog, record: &Json, dialect: Dialect) {
    let changes = list(record, "tableChanges");
    changes.iter().filter_map(read_change).for_each(|change| catalog.set(&change));
    if changes.is_empty() {
        // Database-level statements carry no definitions, and neither do records from early
        // Debezium versions.
        let ddl = text(record, "ddl").unwrap_or_default();
        let database = text(record, "databaseName").unwrap_or_default();
        catalog.apply(Statement::parse(ddl, database, dialect), ddl);
    }
}

/// Serializes a table change for the schema history and for events.
pub fn table_change(change: &TableChange) -> Json {
    let id = |name: &TableName| {
        let quoted = |name: &str| name.replace('"', "\"\"");
        Json::from(format!("\"{}\".\"{}\"", quoted(&name.database), quoted(&name.table)))
    };
    let kind = if change.definition.is_some() { change.kind } else { "DROP" };
    let mut members = vec![("type", kind.into()), ("id", id(&change.name))];
    members.extend(change.previous.iter().map(|previous| ("previousId", id(previous))));
    members.extend(change.definition.iter().map(|definition| ("table", table(definition))));
    members.extend(change.lineage.to_json().map(|lineage| (LINEAGE, lineage)));
    Json::object(members)
}

pub fn texts(texts: &[String]) -> Json {
    Json::Array(texts.iter().map(|text| text.as_str().into()).collect())
}

fn table(table: &Definition) -> Json {
    let key = |key: &Key| {
        let name = key.name.as_str().into();
        let columns = texts(&key.columns);
        Json::object([("name", name), ("columns", columns), ("hashed", key.is_hashed.into())])
    };
    let keys = Json::Array(table.keys.iter().map(key).collect()).to_string();
    let keys = Json::object([("name", KEYS.into()), ("value", keys.into())]);
    Json::object([
        ("defaultCharsetName", Json::text_or_null(table.charset.as_deref())),
        ("primaryKeyColumnNames", texts(table.key())),
        ("columns", Json::Array(table.columns.iter().zip(1..).map(column).collect())),
        ("attributes", Json::Array(vec![keys])),
    ])
}

fn column((column, position): (&Column, i64)) -> Json {
    let quoted = |label: &String| format!("'{}'", label.replace('\\', "\\\\").replace('\'', "''"));
    let mut members = vec![
        ("name", column.name.as_str().into()),
        ("jdbcType", i64::from(column.jdbc_type).into()),
        ("typeName", column.type_name.as_str().into()),
        ("typeExpression", column.type_name.as_str().into()),
        ("charsetName", Json::text_or_null(column.charset.as_deref())),
        ("position", position.into()),
        ("optional", column.is_optional.into()),
        ("autoIncremented", column.is_auto_increment.into()),
        ("generated", column.is_auto_increment.into()),
        ("hasDefaultValue", (column.is_optional || column.default.is_some()).into()),
        ("enumValues", texts(&column.labels.iter().map(quoted).collect::<Vec<_>>())),
    ];
    members.extend(column.length.map(|length| ("length", i64::from(length).into())));
    members.extend(column.scale.map(|scale| ("scale", i64::from(scale).into())));
    members.extend(column.default.as_deref().map(|text| ("defaultValueExpression", text.into())));
    Json::object(members)
}

fn text<'a>(object: &'a Json, name: &str) -> Option<&'a str> {
    object.get(name)?.as_str()
}

fn list<'a>(object: &'a Json, name: &str) -> &'a [Json] {
    object.get(name).map_or(&[], Json::elements)
}

pub fn names(object: &Json, name: &str) -> Vec<String> {
    list(object, name).iter().filter_map(Json::as_str).map(str::to_owned).collect()
}

fn flag(object: &Json, name: &str) -> bool {
    object.get(name) == Some(&Json::Boolean(true))
}

fn read_change(change: &Json) -> Option<TableChange> {
    let name = |member: &str| {
        let dialect = Dialect { has_ansi_quotes: true, ..Dialect::default() };
        match tokens(text(change, member)?, dialect).as_slice() {
            [Token::Name(database), _, Token::Name(table)] => Some(TableName::new(database, table)),
            _ => None,
        }
    };
    let table = change.get("table").filter(|_| text(change, "type") != Some("DROP"));
    let definition = table.and_then(read_table).map(Arc::new);
    Some(TableChange {
        kind: "ALTER",
        name: name("id")?,
        previous: name("previousId"),
        definition,
        lineage: change.get(LINEAGE).map(Lineage::from_json).unwrap_or_default(),
    })
}

fn read_table(table: &Json) -> Option<Definition> {
    let own = list(table, "attributes").iter().find(|item| text(item, "name") == Some(KEYS));
    let key = |key: &Json| Key {
        name: text(key, "name").unwrap_or_default().to_owned(),
        columns: names(key, "columns"),
        is_hashed: flag(key, "hashed"),
    };
    let keys = match own.and_then(|own| text(own, "value")) {
        Some(keys) => Json::parse(keys.as_bytes()).ok()?.elements().iter().map(key).collect(),
        None => {
            let columns = names(table, "primaryKeyColumnNames");
            let key = Key { name: PRIMARY.to_owned(), columns, is_hashed: false };
            [key].into_iter().filter(|key| !key.columns.is_empty()).collect()
        }
    };
    Some(Definition {
        charset: text(table, "defaultCharsetName").map(str::to_ascii_lowercase),
        columns: list(table, "columns").iter().map(read_column).collect::<Option<_>>()?,
        keys,
    })
}

fn read_column(column: &Json) -> Option<Column> {
    let number = |name: &str| u32::try_from(column.get(name)?.as_i64()?).ok();
    let label = |quoted: String| match tokens(&quoted, Dialect::default()).as_slice() {
        [Token::Text(label)] => label.trim_end_matches(' ').to_owned(),
        _ => quoted,
    };
    let length = number("length");
    let scale = number("scale");
    Some(Column {
        charset: text(column, "charsetName").map(str::to_ascii_lowercase),
        is_optional: flag(column, "optional"),
        is_auto_increment: flag(column, "autoIncremented"),
        default: text(column, "defaultValueExpression").map(str::to_owned),
        labels: names(column, "enumValues").into_iter().map(label).collect(),
        ..Column::new(text(column, "name")?, text(column, "typeName")?, length, scale)?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn definitions_round_trip_through_history_records() {
        let sql = r"CREATE TABLE `a.b`.`c``d` (id SERIAL, size ENUM('it''s', 'a\\b') DEFAULT 'a\\b', note TEXT UNIQUE,
            price DECIMAL(5, 2) NOT NULL DEFAULT 1.5) CHARSET latin1";
        let mut catalog = Catalog::default();
        let dialect = Dialect::default();
        let changes = catalog.apply(Statement::parse(sql, "", dialect), sql);
        let partition = Json::object([("server", "s".into())]);
        let position = Position { file: "b.1".to_owned(), pos: 9, ..Position::default() };
        let record = record(partition.clone(), &position, &changes[0], 0).to_string();
        let record = Json::parse(record.as_bytes()).expect("JSON");
        let mut again = Catalog::default();
        assert!(!replay(&mut again, &record, &Json::Null, &position, dialect));
        assert!(replay(&mut again, &record, &partition, &position, dialect));
        let name = TableName::new("a.b", "c`d");
        assert_eq!(again.table(&name), Some(catalog.table(&name).expect("a table")));
    }
}
