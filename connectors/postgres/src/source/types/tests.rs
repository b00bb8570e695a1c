//! Tests for column types and value parsing.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ottla_connect_api::data::Value;
use ottla_connectors_common::time;

use super::read::hstore;
use super::*;

const MODES: Modes = Modes {
    decimal: DecimalMode::Precise,
    time: TimeMode::Adaptive,
    binary: BinaryMode::Bytes,
    text_intervals: false,
    with_unknown: false,
    maps_hstore: false,
    money_digits: 2,
};

fn kind(name: &str, modifier: i32) -> ColumnConverter {
    let named = PgType { name: name.to_owned(), ..PgType::default() };
    ColumnConverter::new(&PgTypes::from([(1, named)]), 1, modifier, MODES).expect("a known type")
}

#[test]
fn numbers_of_any_length_have_javas_bytes() {
    let encoded = |text| match kind("numeric", -1).read(text) {
        Ok(Value::Struct(number)) => match &number.values[..] {
            [Value::Int32(0), Value::Bytes(bytes)] => BASE64_STANDARD.encode(bytes),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    };
    for (text, expected) in [
        ("12345678901234567890123456789", "J+QbMka+ybFuOYEV"),
        ("100000000000000000000", "BWvHXi1jEAAA"),
        ("0", "AA=="),
        ("-1", "/w=="),
        ("-128", "gA=="),
        ("128", "AIA="),
        ("-129", "/38="),
        ("255", "AP8="),
        ("-0", "AA=="),
    ] {
        assert_eq!(encoded(text), expected, "{text}");
    }
}

#[test]
fn non_finite_decimals_are_reported() {
    // numeric(10,2)
    let price = kind("numeric", (10 << 16 | 2) + 4);
    for text in ["NaN", "Infinity", "-Infinity"] {
        assert!(price.is_non_finite(text), "{text}");
        assert!(kind("numeric", -1).is_non_finite(text), "{text}");
    }
    assert!(!price.is_non_finite("1.25") && !kind("float8", -1).is_non_finite("NaN"));
    // numeric(65,30)
    let amount = kind("numeric", (65 << 16 | 30) + 4);
    let long = "170141184.000000000000000000000000000000";
    assert!(matches!(amount.read(long), Ok(Value::Bytes(_))));
}

#[test]
fn unchanged_toast_values_become_placeholders() {
    let numbers = PgType { name: "_int4".to_owned(), element: 1, ..PgType::default() };
    let number = PgType { name: "int4".to_owned(), ..PgType::default() };
    let types = PgTypes::from([(1, number), (2, numbers)]);
    let kind = ColumnConverter::new(&types, 2, -1, MODES).expect("a known type");
    assert_eq!(kind.unavailable("ab"), Value::Array([97, 98].map(Value::Int32).into()));
}

#[test]
fn defaults_are_literals_or_fallbacks() {
    let default = |name: &str, expression: &str| kind(name, -1).default(expression, name);
    assert_eq!(default("text", "'it''s'::text"), Some(Value::String("it's".to_owned())));
    assert_eq!(default("int4", "nextval('plain_id_seq'::regclass)"), Some(Value::Int32(0)));
    assert_eq!(default("int4", "5"), Some(Value::Int32(5)));
    assert_eq!(default("int4", "(1 + 2)"), None);
    assert_eq!(default("varchar", "NULL::character varying"), None);
    assert_eq!(default("timestamp", "CURRENT_TIMESTAMP"), Some(Value::Int64(0)));
    assert_eq!(default("bytea", "'\\x00'::bytea"), None);
    assert_eq!(default("interval", "'1 day'::interval"), Some(Value::Int64(time::DAY_US)));
}

#[test]
fn hstore_becomes_json() {
    let text = r#""a"=>"1", "b"=>NULL, "c d"=>"e\"f""#;
    let json = r#"{"a":"1","b":null,"c d":"e\"f"}"#;
    assert_eq!(kind("hstore", -1).read(text), Ok(Value::String(json.to_owned())));
    assert_eq!(hstore("a"), None);
    let hstore = PgType { name: "hstore".to_owned(), ..PgType::default() };
    let modes = Modes { maps_hstore: true, ..MODES };
    let kind =
        ColumnConverter::new(&PgTypes::from([(1, hstore)]), 1, -1, modes).expect("a known type");
    let map = kind.read(text).expect("a map");
    assert_eq!(map.entry("a").and_then(Value::as_str), Some("1"));
    assert_eq!(map.entry("b"), Some(&Value::Null));
}

#[test]
fn fillers_in_string_form_can_be_parsed() {
    let modes = Modes { decimal: DecimalMode::String, ..MODES };
    for (name, modifier, expected) in [
        ("numeric", (10 << 16 | 3) + 4, "0.000"),
        ("numeric", -1, "0"),
        ("money", -1, "0.00"),
        ("hstore", -1, "{}"),
    ] {
        let types = PgTypes::from([(1, PgType { name: name.to_owned(), ..PgType::default() })]);
        let kind = ColumnConverter::new(&types, 1, modifier, modes).expect("a known type");
        assert_eq!(kind.filler().as_str(), Some(expected));
    }
}
