//! Decoder tests, using events recorded from MySQL 8.4 and formats that current servers no longer
//! write.

use bytes::Bytes;

use super::*;
use crate::client::cursor::Cursor;
use crate::client::{Flavor, MySqlError};

/// The table map and rows for `INSERT INTO t VALUES (2000, 3, 1, 1, POINT(1, 2), 'a', 'a',
/// '{"a":1}', 'x', 1.5, 't')`.
const MAP: &str = "6e000000000001000169000174000b0d100303fffefef50ff6fc0d010104fe03f701040400050202db070101d00305083ffc\
    ff0007010104160179016201750173016701630165016a0176016401780a0108060502016101e90904020005020c02ffe0";
const ROWS: &str = "6e0000000000010002000bffff0000640003010000000100000019000000000000000101000000000000000000f03f0000\
    0000000000400161010d0000000001000c000b000100050100610178800132010074";
const GTID: &str = "006dd44dff00d311f2902e02fc00000001030000000000000002020000000000000003000000000000009f4b0623806306";
const BEGIN: &str = "08000000000000000100001d000000000000012000a045000000000603737464042d002d00210012ff006900424547494e";

const SOURCE: &str = "6dd44dff-00d3-11f2-902e-02fc00000001";

fn bytes(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal");
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// Builds an event with a header and checksum.
fn event(kind: u8, body: &[u8]) -> Bytes {
    let size = (body.len() as u32 + 23).to_le_bytes();
    let mut event = [&[0, 0, 0, 0, kind, 7, 0, 0, 0][..], &size, &[0; 6], body].concat();
    event.extend(crc_fast::crc32_iso_hdlc(&event).to_le_bytes());
    event.into()
}

/// Decodes events and all values in them.
fn decode(events: &[(u8, Vec<u8>)]) -> Result<Vec<String>, MySqlError> {
    let mut decoder = Decoder::new(Flavor::MySql);
    let mut shown = Vec::new();
    for (kind, body) in events {
        let rows = match decoder.decode(event(*kind, body))?.body {
            Body::Rows(rows) => rows,
            Body::Unreadable(reason) => return Err(MySqlError::protocol(reason)),
            other => {
                shown.push(format!("{other:?}"));
                continue;
            }
        };
        let mut images = rows.images();
        let mut values = Vec::new();
        while images.read(&mut values)? {
            for value in &values {
                shown.push(match value {
                    Value::Json(json) => json_text(json)?,
                    Value::Decimal(number) => {
                        format!("{} {:?}", number.text(), number.unscaled_bytes())
                    }
                    other => format!("{other:?}"),
                });
            }
        }
    }
    Ok(shown)
}

#[test]
fn table_map_has_names_signs_collations_labels_and_key() {
    let map = TableMap::read(&bytes(MAP), Flavor::MySql, true).expect("valid");
    let names: String = map.columns.iter().filter_map(|column| column.name.as_deref()).collect();
    assert_eq!((&names[..], &map.primary_key[..]), ("ybusgcejvdx", &[2, 5][..]));
    assert_eq!((map.columns[2].is_unsigned, map.columns[3].is_unsigned), (Some(true), Some(false)));
    let collations: Vec<u16> = map.columns.iter().filter_map(|column| column.collation).collect();
    assert_eq!(collations, [8, 8, 63, 255]);
    assert_eq!(map.columns[6].labels, ["a", "é"]);
    assert_eq!((map.columns[1].length, map.columns[4].geometry), (9, Some(1)));
    let shown = decode(&[(19, bytes(MAP)), (30, bytes(ROWS))]).expect("valid");
    assert_eq!([&shown[1], &shown[8], &shown[10]], ["Year(2000)", r#"{"a":1}"#, "1.50 [0, 150]"]);
}

#[test]
fn old_times_and_vectors_are_read() {
    // MySQL 5.5's TIME, DATETIME and TIMESTAMP and MySQL 9's VECTOR(1), in a version 1 rows event.
    let map = bytes("0100000000000000016400017400040b0c07f20104000d0101");
    let time = &(-10_203i32).to_le_bytes()[..3];
    let date_time = 20_260_102_030_405u64.to_le_bytes();
    let head = bytes("0100000000000100040f00");
    let rows = [&head[..], time, &date_time, &[9, 0, 0, 0], &[4, 0, 0, 0, 0, 0, 128, 63]].concat();
    let shown = decode(&[(19, map), (23, rows)]).expect("valid");
    assert!(shown[0].contains("dimensions: Some(1)"), "{shown:?}");
    let date_time =
        format!("{:?}", Value::DateTime(DateTime::parse(b"2026-01-02 03:04:05").unwrap()));
    assert_eq!(
        shown[1..],
        ["Time(-3723000000)", &date_time, "Timestamp(9000000)", "Vector([0, 0, 128, 63])"]
    );
}

#[test]
fn corruption_and_unsupported_formats_are_reported() {
    let mut damaged = event(2, &bytes(BEGIN)).to_vec();
    damaged[30] ^= 1;
    let error = Decoder::new(Flavor::MySql)
        .decode(damaged.into())
        .expect_err("damaged input should be rejected");
    assert!(error.to_string().contains("checksum"), "{error}");
    let partial = bytes(&ROWS.replacen("0bffff", "0bffffffff", 1));
    for (events, words) in [
        (vec![(99, vec![])], "type is unknown"),
        (vec![(30, bytes(ROWS))], "lacks its table map"),
        (vec![(19, bytes(MAP)), (39, partial)], "rows of i.t"),
        (vec![(19, bytes(MAP)), (30, bytes(&ROWS.replacen("0bffff", "0b0000", 1)))], "rows of i.t"),
    ] {
        let error = decode(&events).expect_err(words).to_string();
        assert!(error.contains(words), "{error}");
    }
    assert_eq!(
        decode(&[(26, b"\x01\0\x04lost".to_vec())]).expect("valid"),
        [r#"Incident("lost")"#]
    );
    assert!(
        Charset::from_collation(999)
            .expect_err("an unknown value should be rejected")
            .to_string()
            .contains("999")
    );
}

#[test]
fn decoding_continues_after_unreadable_rows_but_not_after_a_malformed_commit() {
    let mut decoder = Decoder::new(Flavor::MySql);
    let mut body = |kind, body: &[u8]| decoder.decode(event(kind, body)).map(|event| event.body);
    assert!(matches!(body(19, &bytes(MAP)), Ok(Body::TableMap(_))));
    assert!(matches!(body(19, &bytes(MAP)[..12]), Ok(Body::Unreadable(_))));
    assert!(matches!(body(30, &bytes(ROWS)), Ok(Body::Unreadable(_))));
    assert!(matches!(body(16, &[0; 8]), Ok(Body::Xid(0))));
    assert!(body(16, &[0; 3]).is_err());
}

#[test]
fn year_has_no_sign_bit_before_mysql_8_0_22() {
    // `(y YEAR, n SMALLINT UNSIGNED)`, followed by the signedness bitmap.
    for (version, signs) in [("8.0.21-log", "80"), ("8.0.22", "40")] {
        let mut decoder = Decoder::new(Flavor::MySql);
        let format = [&[4, 0], version.as_bytes(), &[0, 1]].concat();
        decoder.decode(event(15, &format)).expect("valid");
        let map = bytes(&format!("0100000000000000016400017400020d0200030101{signs}"));
        let Body::TableMap(map) = decoder.decode(event(19, &map)).expect("valid").body else {
            panic!("expected a table map");
        };
        assert_eq!(map.columns[1].is_unsigned, Some(true), "{version}");
    }
}

#[test]
fn no_changed_or_missing_byte_panics() {
    let events =
        [(33, GTID), (2, BEGIN), (19, MAP), (30, ROWS)].map(|(kind, hex)| (kind, bytes(hex)));
    let mut accepted = 0;
    let mut rejected = 0;
    let mut attempt = |events: &[(u8, Vec<u8>)]| match decode(events) {
        Ok(_) => accepted += 1,
        Err(_) => rejected += 1,
    };
    for (index, (_, body)) in events.iter().enumerate() {
        for at in 0..body.len() {
            let mut changed = events.clone();
            for byte in [0, 1, 7, 12, 17, 18, 19, 0x7f, 0x80, 0xf6, 0xfc, 0xfe, 0xff] {
                changed[index].1[at] = byte;
                attempt(&changed);
            }
            changed[index].1.truncate(at);
            attempt(&changed);
        }
        for kind in 0..=u8::MAX {
            attempt(&[events[2].clone(), (kind, body.clone())]);
        }
    }
    assert!(accepted > 100 && rejected > 100, "{accepted} accepted, {rejected} refused");
}

#[test]
fn json_with_overlapping_or_cyclic_offsets_is_rejected() {
    // Each array refers to the next array twice.
    let doubling = bytes(&format!("02{}00000400", "02000000020a00020a00".repeat(60)));
    for json in [doubling, bytes("0201000700020000")] {
        assert!(json_text(&json).is_err());
    }
}

#[test]
fn mysql_gtid_sets_merge_ranges_and_keep_tags() {
    let parse = |ranges: &str| GtidSet::parse(&format!("{SOURCE}:{ranges}")).expect(ranges);
    let gtid = |rest: &str| Gtid::parse(&format!("{SOURCE}:{rest}")).expect(rest);
    let mut set = parse("7-9:1-3:5:Blue:2");
    assert!(set.contains(&gtid("blue:2")) && !set.contains(&gtid("4")));
    set.add(&gtid("4"));
    set.add(&gtid("11"));
    assert_eq!(set.to_string(), format!("{SOURCE}:1-5:7-9:11:blue:2"));
    assert!(set.contains_all(&parse("2-5:11")) && !set.contains_all(&parse("5-7")));
    set.add_all(&parse("2-10"));
    assert_eq!(set, parse("1-11:blue:2"));
    for set in [set, parse("1:3-4"), GtidSet::default()] {
        assert_eq!(GtidSet::read(Cursor(&set.to_bytes())), Ok(set));
    }
    for invalid in ["x", "a:1", &format!("{SOURCE}:2-1"), &format!("{SOURCE}:"), "1-2"] {
        assert!(GtidSet::parse(invalid).is_err(), "{invalid}");
    }
}

#[test]
fn mariadb_positions_compare_by_domain() {
    let gtid = |text: &str| Gtid::parse(text).expect(text);
    let mut set = GtidSet::parse("1-2-30,\n0-1-5").expect("valid");
    assert!(set.contains(&gtid("0-9-5")) && !set.contains(&gtid("0-1-6")));
    set.add(&gtid("0-9-6"));
    set.add_all(&GtidSet::parse("1-2-3,2-2-1").expect("valid"));
    assert_eq!(set.to_string(), "0-9-6,1-2-30,2-2-1");
    set.retain(|domain| domain == "1");
    assert_eq!(set.to_string(), "1-2-30");
}
