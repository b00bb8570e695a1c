//! The expected texts and bytes are those of PostgreSQL 15.

use super::*;

fn wire_type(oid: u32) -> WireType {
    WireType::from_oid(oid).unwrap()
}

fn read(bytes: &[u8], oid: u32, format: Format) -> Result<Datum> {
    match decode(Some(bytes), wire_type(oid), format, &Zone::UTC)? {
        Parameter::Bound(_, value) => Ok(value),
        Parameter::Untyped(_) => panic!("a value has a type"),
    }
}

#[test]
fn values_have_postgresqls_text_and_bytes() {
    for (oid, expected, hexadecimal) in [
        (16, "t", "01"),
        (21, "-32768", "8000"),
        (23, "-2", "fffffffe"),
        (700, "0.1", "3dcccccd"),
        (700, "1e+06", "49742400"),
        (1042, "ab  ", "61622020"),
        (701, "1e+15", "430c6bf526340000"),
        (701, "1.5e-05", "3eef75104d551d69"),
        (701, "-Infinity", "fff0000000000000"),
        (1700, "0.00", "0000000000000002"),
        (1700, "-12345.6780", "0003000140000004000109291a7c"),
        (1700, "0.00001", "0001fffe0000000503e8"),
        (1700, "10000", "00010001000000000001"),
        (17, "\\x00ff", "00ff"),
        (1082, "1999-12-31", "ffffffff"),
        (1083, "00:00:10", "0000000000989680"),
        (1114, "1999-12-31 23:59:59.9", "fffffffffffe7960"),
        (1083, "00:00:00.000001", "0000000000000001"),
        (1083, "24:00:00", "000000141dd76000"),
        (1114, "2000-01-01 00:00:00.000001", "0000000000000001"),
        (1114, "infinity", "7fffffffffffffff"),
        (1184, "1999-12-31 23:59:59.999999+00", "ffffffffffffffff"),
        (1184, "-infinity", "8000000000000000"),
        (1005, "{1}", "0000000100000000000000150000000100000001000000020001"),
        (1186, "1 mon 2 days 00:00:10", "00000000009896800000000200000001"),
        (1007, "{}", "000000000000000000000017"),
        (1009, "{\"a b\",NULL}", "000000010000000100000019000000020000000100000003612062ffffffff"),
    ] {
        let value = read(expected.as_bytes(), oid, Format::Text).unwrap();
        assert_eq!(text(&value, wire_type(oid), &Zone::UTC), expected);
        let mut bytes = BytesMut::new();
        binary::encode(&value, wire_type(oid), &Zone::UTC, &mut bytes).unwrap();
        assert_eq!(format!("{bytes:x}"), hexadecimal, "{expected}");
        assert_eq!(
            text(&read(&bytes, oid, Format::Binary).unwrap(), wire_type(oid), &Zone::UTC),
            expected
        );
        if ![17, 1042].contains(&oid) {
            assert!(read(&bytes[..bytes.len() - 1], oid, Format::Binary).is_err(), "{expected}");
        }
    }
}

#[test]
fn invalid_texts_are_rejected() {
    for (oid, text, code) in [
        (16, "maybe", "22P02"),
        (21, "32768", "22003"),
        (23, "2.7", "22P02"),
        (23, "2147483648", "22003"),
        (701, "1,5", "22P02"),
        (701, "1e999", "22P02"),
        (1700, "NaN", "22P02"),
        (17, "\\x0", "22P02"),
        (1082, "2026-03", "22007"),
        (1083, "soon", "22007"),
        (1114, "2026-01-02 noon", "22007"),
        (1007, "{{1},{2}}", "22P02"),
        (1009, "{a,}", "22P02"),
    ] {
        assert_eq!(
            read(text.as_bytes(), oid, Format::Text).unwrap_err().state.code(),
            code,
            "{text}"
        );
    }
}

#[test]
fn only_a_parameter_may_have_an_ambiguous_date() {
    let parameter = read(b"01-02-24 10:20 PM", 1114, Format::Text).unwrap();
    assert_eq!(text(&parameter, wire_type(1114), &Zone::UTC), "2024-01-02 22:20:00");
    let error = parse_for_column("01-02-24", &SqlType::Date, &Zone::UTC).unwrap_err();
    assert_eq!(error.state.code(), "22007");
}

#[test]
fn only_a_parameter_without_a_time_zone_ignores_its_offset() {
    let text = "1970-01-01 02:00:00+02";
    assert_eq!(read(text.as_bytes(), 1114, Format::Text), Ok(Datum::LocalTimestamp(7_200_000_000)));
    assert_eq!(read(text.as_bytes(), 1184, Format::Text), Ok(Datum::Timestamptz(0)));
    let value = parse_for_column(text, &SqlType::Timestamp, &Zone::UTC).unwrap();
    assert_eq!(constant(&value), Some(&Datum::Timestamptz(0)));
}

#[test]
fn session_time_zone_applies_only_to_text() {
    let zone = Zone::from_setting("Europe/Berlin").unwrap();
    let kind = wire_type(1184);
    let decoded = decode(Some(b"2000-01-01 01:00:00"), kind, Format::Text, &zone).unwrap();
    let Parameter::Bound(_, value) = decoded else { panic!("a value has a type") };
    assert_eq!(text(&value, kind, &zone), "2000-01-01 01:00:00+01");
    let mut bytes = BytesMut::new();
    binary::encode(&value, kind, &zone, &mut bytes).unwrap();
    assert_eq!(bytes[..], [0; 8]);
}

#[test]
fn json_with_an_unknown_field_is_rejected() {
    let kind = SqlType::Struct(vec![("A".to_owned(), SqlType::Integer)]);
    assert!(parse_for_column(r#"{"a": 1}"#, &kind, &Zone::UTC).is_ok());
    assert!(parse_for_column(r#"{"a": 1, "b": 2}"#, &kind, &Zone::UTC).is_err());
}
