//! Tests of the checks that connect settings with tables.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::data::{Schema, SchemaType, Value};
use ottla_connect_api::json::Json;
use ottla_connect_warnings::Warnings;

use crate::aliases::Aliases;
use crate::attempts::{Attempts, reading_resumed};
use crate::config::CdcConfig;
use crate::envelope::Operation;
use crate::events::{EventColumn, TableEvents};
use crate::filters::KnownColumn;
use crate::keys;

fn config(pairs: &[(&str, &str)]) -> Result<CdcConfig, ConnectError> {
    let pairs = pairs.iter().chain(&[("topic.prefix", "p")]);
    let properties: Properties =
        pairs.map(|(key, value)| (key.to_string(), value.to_string())).collect();
    CdcConfig::new(&ConfigDef::new(keys::common()).parse(&properties)?, &properties, "schema")
}

/// Builds the table `s.t`, whose primary key is `id`. Only a column named `required` is required.
fn table(pairs: &[(&str, &str)], names: &[&str]) -> Result<TableEvents, ConnectError> {
    let config = config(pairs)?;
    let schema = |optional| Arc::new(Schema { optional, ..Schema::new(SchemaType::Int32) });
    let columns = names.iter().map(|name| EventColumn {
        name: name.to_string(),
        schema: schema(*name != "required"),
        length: None,
        placeholder: None,
    });
    let key = config.keys.key("s", "t", names.iter().copied(), &["id".to_owned()])?;
    TableEvents::new(&config, "s", "t", &Aliases::default(), columns.collect(), &key, schema(false))
}

#[test]
fn partial_keys_are_rejected() {
    assert!(table(&[], &["a"]).is_err_and(|error| error.message.contains("key column s.t.id")));
    for (setting, expected) in [
        ("s.t:a,typo", None),
        ("s.t:id,typo", Some("id")),
        ("s.t:typo", Some("id")),
        ("s.*:a,other", Some("a")),
    ] {
        let table = table(&[("message.key.columns", setting)], &["id", "a"]).ok();
        assert_eq!(table.map(|table| table.key_columns().concat()).as_deref(), expected);
    }
}

#[test]
fn shared_topics_and_fields_are_rejected() {
    let naming = config(&[]).unwrap().naming;
    assert!(naming.check_topics([("s", "a b"), ("s", "a b"), ("s", "a-b")]).is_ok());
    assert!(naming.check_topics([("s", "a b"), ("s", "a_b")]).is_err());
    let adjusted = |mode| table(&[("field.name.adjustment.mode", mode)], &["id", "a b", "a_b"]);
    assert!(adjusted("AVRO").is_err_and(|error| error.message.contains("share the field a_b")));
    assert!(adjusted("avro_unicode").is_ok());
}

#[test]
fn only_optional_values_outside_the_key_become_null() {
    let skip = |mode, index| {
        let table = table(&[(keys::CONVERTING_FAILURES, mode)], &["id", "required", "a"]).unwrap();
        table.skip_value(index, ConnectError::data("invalid"))
    };
    assert_eq!(
        [0, 1, 2].map(|index| skip("WARN", index).unwrap()),
        [None, None, Some(Value::Null)]
    );
    assert!(skip("fail", 2).is_err());
}

#[test]
fn a_key_change_loses_its_delete_only_if_single_events_are_skipped() {
    let settings = [("skipped.operations", "d")];
    let table = table(&settings, &["id"]).unwrap();
    let row = |id| Some(vec![Value::Int32(id)]);
    assert_eq!(table.records(Operation::Update, row(1), row(2), Value::Null, 0).len(), 3);
    let table = table.with_skipped_events(&config(&settings).unwrap());
    assert_eq!(table.records(Operation::Update, row(1), row(2), Value::Null, 0).len(), 1);
}

#[test]
fn nan_is_not_a_change_but_the_sign_of_zero_is() {
    let table = table(&[("skip.messages.without.change", "true")], &["id", "a"]).unwrap();
    let row = |number| Some(vec![Value::Int32(1), Value::Array(vec![Value::Float64(number)])]);
    let count =
        |old, new| table.records(Operation::Update, row(old), row(new), Value::Null, 0).len();
    assert_eq!([count(f64::NAN, f64::NAN), count(0.0, -0.0)], [0, 1]);
}

#[test]
fn patterns_may_contain_escaped_commas() {
    let filter = config(&[("table.include.list", r"s\.t\d{1\,2}, s.u\\,s.v")]).unwrap().filter;
    assert!(["t12", r"u\", "v"].iter().all(|table| filter.has_table("s", table)));
    assert!(!filter.has_table("s", "t123"));
}

#[tokio::test]
async fn unsupported_settings_are_reported() {
    let warnings = Warnings::new("task");
    let pairs = [
        ("post.processors", "reselector"),
        ("provide.transaction.metadata", "true"),
        ("extended.headers.enabled", "false"),
    ];
    assert!(warnings.scope(async { config(&pairs) }).await.is_ok());
    assert_eq!(warnings.list().len(), 2);
}

#[tokio::test]
async fn custom_keys_keep_the_order_of_the_table_unless_it_is_overridden() {
    for (listed, order, expected, warning_count) in [
        ("s.t:id,tenant", "", "id tenant", 0),
        ("s.t:tenant,id", "", "id tenant", 1),
        ("s.t:tenant,id", "table", "id tenant", 0),
        ("s.t:tenant,id", "listed", "tenant id", 0),
        ("s.t:tenant;s.*:id,tenant", "listed", "tenant id", 0),
    ] {
        let pairs = [("message.key.columns", listed), ("message.key.columns.order", order)];
        let keys = config(&pairs).unwrap().keys;
        let warnings = Warnings::new("task");
        let key = warnings.scope(async { keys.key("s", "t", ["id", "tenant"].into_iter(), &[]) });
        assert_eq!(key.await.unwrap().join(" "), expected, "{pairs:?}");
        assert_eq!(warnings.list().len(), warning_count, "{pairs:?}");
    }
}

#[tokio::test]
async fn snapshot_statements_apply_to_quoted_names_and_are_reported_if_unused() {
    const KEY: &str = "snapshot.select.statement.overrides";
    let user = format!(r#"{KEY}.s."User""#);
    let order = format!("{KEY}.s.Order");
    let pairs = [(KEY, r#"s."User",`s`.`Order`"#), (&user, "SELECT 1"), (&order, "SELECT 2")];
    let config = config(&pairs).unwrap();
    assert!(config.selects.keys().eq(["s.Order", "s.User"]));
    let warnings = Warnings::new("task");
    warnings.scope(async { config.check_selects(&["s.User".to_owned()]) }).await;
    assert_eq!(warnings.list().len(), 1);
}

#[tokio::test]
async fn a_retried_error_is_reported_until_reading_resumes() {
    let config = config(&[]).unwrap();
    let warnings = Warnings::new("task");
    let error = ConnectError::retriable("unreachable");
    warnings.scope(Attempts::start().back_off(&config, error)).await.unwrap();
    assert_eq!(warnings.list().len(), 1);
    warnings.scope(async { reading_resumed() }).await;
    assert!(warnings.list().is_empty());
}

/// Builds the table `s.t`, whose only column is a `varchar(4)` named `code`.
fn coded_table(config: &CdcConfig, aliases: &Aliases, key: &[String]) -> TableEvents {
    let schema = Arc::new(Schema::new(SchemaType::String));
    let name = "code".to_owned();
    let column = EventColumn { name, schema: schema.clone(), length: Some(4), placeholder: None };
    TableEvents::new(config, "s", "t", aliases, vec![column], key, schema).unwrap()
}

#[test]
fn filters_and_masks_match_aliases() {
    let mut aliases = Aliases::default();
    aliases.add_table("s", "parent");
    aliases.rename_columns(&[("pin", "code")]);
    for (pairs, expected) in [
        (&[("column.exclude.list", "s.parent.code")][..], "Struct{}"),
        (&[("column.exclude.list", "s.parent.pin")], "Struct{}"),
        (&[("column.include.list", "s.t.pin")], "Struct{code=1234}"),
        (
            &[("column.mask.with.1.chars", "s.t.pin"), ("column.truncate.to.3.chars", "s.t.code")],
            "Struct{code=*}",
        ),
    ] {
        let table = coded_table(&config(pairs).unwrap(), &aliases, &[]);
        let row = table.masked(vec![Value::String("1234".to_owned())]);
        assert_eq!(Value::Struct(row).to_string(), expected, "{pairs:?}");
    }
}

#[tokio::test]
async fn a_pattern_without_its_schema_is_rejected_only_if_the_column_is_published() {
    let aliases = Aliases::default();
    for (patterns, is_table_captured, is_accepted, warning_count) in [
        ("s.users.ssn", true, true, 0),
        ("users.ssn", true, false, 0),
        ("ssn|card", true, false, 0),
        ("users.ssn", false, true, 1),
        ("users.ssn,s.users.ssn", true, true, 1),
        ("s.users.snn", true, true, 1),
        (".*password", true, true, 0),
    ] {
        for setting in ["column.exclude.list", "column.mask.with.3.chars"] {
            let CdcConfig { filter, masks, .. } = config(&[(setting, patterns)]).unwrap();
            let column = KnownColumn {
                schema: "s",
                table: "users",
                name: "ssn",
                aliases: &aliases,
                is_table_captured,
            };
            let warnings = Warnings::new("task");
            let check = async { filter.check_hidden_columns(&masks, [column].into_iter()) };
            assert_eq!(warnings.scope(check).await.is_ok(), is_accepted, "{patterns}");
            assert_eq!(warnings.list().len(), warning_count, "{patterns}");
        }
    }
}

#[test]
fn only_a_new_connector_gets_whole_hashes_and_the_listed_key_order() {
    let pairs =
        [("column.mask.hash.v2.MD5.with.salt.s", "s.t.code"), ("message.key.columns", "s.u:b,a")];
    let start = |offset: Option<&Json>| {
        let mut config = config(&pairs).unwrap();
        config.keys.resume(offset);
        let table = coded_table(&config, &Aliases::default(), &["code".to_owned()]);
        let key = table.key(&[Value::String("1234".to_owned())]).value.to_string();
        let order = config.keys.key("s", "u", ["a", "b"].into_iter(), &[]).unwrap().concat();
        let offset = Json::Object(config.keys.offset_field().into_iter().collect());
        (key.len() - "Struct{code=}".len(), order, offset)
    };
    let new = start(None);
    assert_eq!((new.0, new.1.as_str()), (32, "ba"));
    assert_eq!(start(Some(&new.2)), new);
    let empty = Json::Object(Vec::new());
    assert_eq!(start(Some(&empty)), (4, "ab".to_owned(), empty));
}
