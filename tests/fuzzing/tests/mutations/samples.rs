//! Valid inputs for each target.

use ottla_connectors_mongodb::bson::Document;
use ottla_file_formats::avro::{Codec, Writer};
pub use ottla_kerberos::gss::fuzzing::ap_request_samples as kerberos_ap_request;

/// Table map and rows for `INSERT INTO t VALUES (2000, 3, 1, 1, POINT(1, 2), 'a', 'a', '{"a":1}',
/// 'x', 1.5, 't')`.
const MAP: &str = "6e000000000001000169000174000b0d100303fffefef50ff6fc0d010104fe03f701040400050202db070101d00305083ffc\
    ff0007010104160179016201750173016701630165016a0176016401780a0108060502016101e90904020005020c02ffe0";
const ROWS: &str = "6e0000000000010002000bffff0000640003010000000100000019000000000000000101000000000000000000f03f0000\
    0000000000400161010d0000000001000c000b000100050100610178800132010074";
const GTID: &str = "006dd44dff00d311f2902e02fc00000001030000000000000002020000000000000003000000000000009f4b0623806306";
const BEGIN: &str = "08000000000000000100001d000000000000012000a045000000000603737464042d002d00210012ff006900424547494e";

const DOCUMENTS: [&str; 2] = [
    r#"{a: ['x', /y/i, {b: 1.5, c: null}], d: NumberLong(1), e: ObjectId("0123456789abcdef01234567"), f: true}"#,
    r#"{"a": {"$date": "2026-01-02T03:04:05.678Z"}, "b": {"$numberDecimal": "-1.25E+3"}, "c": {"$date": {"$numberLong": "7"}},
        "d": {"$binary": {"base64": "AQID", "subType": "02"}}, "e": {"$timestamp": {"t": 1, "i": 2}}, "f": "\u00e9\n"}"#,
];

fn hex(text: &str) -> Vec<u8> {
    let digits = text.replace(' ', "");
    let byte = |index| u8::from_str_radix(&digits[index..index + 2], 16).expect("hexadecimal");
    (0..digits.len()).step_by(2).map(byte).collect()
}

fn owned<T: AsRef<[u8]>>(samples: &[T]) -> Vec<Vec<u8>> {
    samples.iter().map(|sample| sample.as_ref().to_vec()).collect()
}

pub fn avro_datum() -> Vec<Vec<u8>> {
    let record = concat!(
        r#"{"type":"record","name":"r","fields":[{"name":"a","type":{"type":"array","items":"long"}},"#,
        r#"{"name":"m","type":{"type":"map","values":"string"},"default":{}},{"name":"n","type":["null","r"]}]}"#
    );
    [
        (record, "04063600 020261026200 02 000000"),
        (r#"{"type":"array","items":"null"}"#, "0600"),
        (r#"{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}"#, "0404d2"),
        (
            r#"[{"type":"fixed","name":"f","size":2},{"type":"enum","name":"e","symbols":["A"]}]"#,
            "000102",
        ),
    ]
    .map(|(schema, datum)| [schema.as_bytes(), b"\n", &hex(datum)].concat())
    .into()
}

pub fn avro_file() -> Vec<Vec<u8>> {
    let file = |codec| {
        let mut writer = Writer::new("\"string\"", &[], codec, [7; 16]);
        for _ in 0..20 {
            writer.append(b"\x06foo").expect("a datum");
        }
        writer.finish().expect("a file")
    };
    [Codec::Null, Codec::Deflate, Codec::Snappy, Codec::Zstandard].map(file).into()
}

pub fn bson() -> Vec<Vec<u8>> {
    let encoded = |text| Document::parse(text).expect("valid").encode().expect("no zero bytes");
    DOCUMENTS.map(encoded).into()
}

pub fn bson_json() -> Vec<Vec<u8>> {
    owned(&DOCUMENTS)
}

pub fn iceberg_manifest() -> Vec<Vec<u8>> {
    let mut fields = vec![r#"{"name":"manifest_path","type":"string"}"#.to_owned()];
    let mut numbers =
        ["manifest_length", "partition_spec_id", "added_snapshot_id"].map(String::from).to_vec();
    for status in ["added", "existing", "deleted"] {
        numbers.extend([format!("{status}_files_count"), format!("{status}_rows_count")]);
    }
    fields.extend(numbers.iter().map(|name| format!(r#"{{"name":"{name}","type":"long"}}"#)));
    let summary = r#"{"type":"record","name":"s","fields":[{"name":"contains_null","type":"boolean"},
        {"name":"lower_bound","type":["null","bytes"]}]}"#;
    fields.push(format!(r#"{{"name":"partitions","type":{{"type":"array","items":{summary}}}}}"#));
    let schema = format!(r#"{{"type":"record","name":"m","fields":[{}]}}"#, fields.join(","));
    let mut writer = Writer::new(&schema, &[], Codec::Null, [7; 16]);
    for _ in 0..40 {
        writer.append(&hex("026d 020406080a0c0e1012 04 0100 00020261 00")).expect("a datum");
    }
    vec![writer.finish().expect("a file")]
}

pub fn journal_index() -> Vec<Vec<u8>> {
    let partition = "000102030405060708090a0b0c0d0e0f 00000001";
    let entry = format!(
        "{partition} 00000002 {:016x} {:016x} {:016x} {:016x} 00000040 12345678",
        0, 5, 9, 0
    );
    let fence = format!("{partition} 00000003 {:016x}", 4);
    vec![hex(&format!("{:016x} 00000001 {entry} 00000001 {fence}", 1000))]
}

pub fn kerberos_config() -> Vec<Vec<u8>> {
    owned(&[
        "[libdefaults]\ndefault_realm = A.TEST\nclockskew = 1h 30m\nticket_lifetime = 1:30:00\n\
         kdc_timeout = 3s\nmax_retries = 2\npermitted_enctypes = DEFAULT -rc4 # comment\n",
        "includedir /d\n[realms]\nA.TEST = {\nkdc = tcp/a.test:750 [::1]\nb =\n{\nc = \"d\"\n}*\n}\n\
         [domain_realm]\n.a.test = A.TEST\n",
    ])
}

pub fn kerberos_keytab() -> Vec<Vec<u8>> {
    // The principal `a/h@R` with an AES key, and a deleted entry.
    let key = "07".repeat(16);
    let entry =
        format!("0000002c 0002 000152 000161 000168 00000001 00000000 02 0011 0010{key} 00000002");
    vec![hex(&format!("0502 {entry} fffffffd 000000 {entry}"))]
}

pub fn kerberos_ticket_cache() -> Vec<Vec<u8>> {
    let client = "00000001 00000001 0000000152 0000000161";
    let service = "00000002 00000002 0000000152 000000066b7262746774 0000000152";
    let key = "07".repeat(16);
    let times = "6b49d200 6b49d200 6b49e010 00000000";
    let addresses = "00000001 0002 000000047f000001";
    let rest =
        format!("00000010{key} {times} 00 00000000 {addresses} 00000000 000000023000 00000000");
    vec![
        hex(&format!("0504 0004 00010000 {client} {client} {service} 0011 {rest}")),
        hex(&format!("0503 {client} {client} {service} 0011 0011 {rest}")),
    ]
}

pub fn key_store() -> Vec<Vec<u8>> {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/security/fixtures");
    let read = |name: &str| std::fs::read(format!("{directory}/{name}")).expect("a fixture");
    let mut stores: Vec<Vec<u8>> =
        ["keystore.jks", "truststore.jks", "openssl.p12"].map(read).into();
    for key in ["key-pbes2.pem", "key-3des.pem", "key-pkcs1.pem"] {
        stores.push([read(key), read("chain.pem")].concat());
    }
    stores
}

pub fn mqtt() -> Vec<Vec<u8>> {
    vec![hex("20020100 9003000101 3d0a0003612f62010278797a 62020102 30050001617879 b0020002 d000")]
}

pub fn mysql_binlog() -> Vec<Vec<u8>> {
    let log = |flavor: u8, events: &[(u8, &str)]| {
        let mut log = vec![flavor];
        for (kind, body) in events {
            let body = hex(body);
            log.push(*kind);
            log.extend((body.len() as u16).to_le_bytes());
            log.extend(body);
        }
        log
    };
    let rotate = "0400000000000000 622e303030303032";
    let previous = "0100000000000000 6dd44dff00d311f2902e02fc00000001 0100000000000000 0100000000000000 0300000000000000";
    // TIME2(3), DATETIME2(6), TIMESTAMP2(0) and DATE.
    let time_map = "0100000000000000016400017400 04 1312110a 03 030600 0f";
    let time_rows = "0100000000000100 0200 04 0f 00 8010830064 99b8c43105000001 00000009 22d40f";
    // A partial update of the JSON document {"a":1}, which sets $.a to 7.
    let json_map = "0200000000000000016400017400 01 f5 01 04 01";
    let json_update = "0200000000000100 0200 01 01 01 00 0d000000 0001000c000b00010005010061 \
                       01 01 00 09000000 00 03242e61 03050700";
    // A transaction with one XID event in a raw zstd block.
    let payload = "020100 00 28b52ffd 20 1b d90000 00000000 10 07000000 1b000000 00000000 0000 0900000000000000";
    vec![
        log(0, &[(19, json_map), (39, json_update), (40, payload)]),
        log(0, &[(33, GTID), (2, BEGIN), (19, MAP), (30, ROWS), (16, "0900000000000000")]),
        log(0, &[(4, rotate), (35, previous), (19, time_map), (30, time_rows)]),
        log(1, &[(162, "0500000000000000 00000000 00 000000000000"), (2, BEGIN)]),
    ]
}

pub fn mysql_ddl() -> Vec<Vec<u8>> {
    owned(&[
        "CREATE TABLE t (a INT(5) ZEROFILL KEY, b ENUM('x''y', \"z\") DEFAULT 'z', c DECIMAL(10, 2) DEFAULT -1.5e-3, \
         d BIT(4) DEFAULT b'101', e CHAR(2) /*!50100 COLLATE utf8mb4_bin */, UNIQUE (b, e(1))) CHARSET=ascii\n\
         ALTER TABLE t ADD f DATETIME(6) FIRST, DROP COLUMN c, CHANGE e g TEXT AFTER a, DROP PRIMARY KEY\n\
         ALTER TABLE t RENAME COLUMN a TO h, MODIFY d BIGINT, CONVERT TO CHARACTER SET latin1, RENAME TO u",
        "CREATE DATABASE e CHARACTER SET utf8\nCREATE TABLE e.t (a SERIAL)\nCREATE TABLE u LIKE e.t\n\
         CREATE UNIQUE INDEX i ON u (a)\nRENAME TABLE u TO v, e.t TO u\nDROP TABLE IF EXISTS u, `v`\nDROP DATABASE e",
    ])
}

pub fn pgoutput() -> Vec<Vec<u8>> {
    let messages: [&[u8]; 7] = [
        b"B\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x01\0\0\0\x05",
        b"R\0\0\0\x07public\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
        b"I\0\0\0\x07N\0\x01t\0\0\0\x11{{a,\"b\\\"\"},NULL,}",
        b"U\0\0\0\x07K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\x012u",
        b"D\0\0\0\x07K\0\x01t\0\0\0\x011",
        b"T\0\0\0\x01\0\0\0\0\x07",
        b"M\x01\0\0\0\0\0\0\0\x09prefix\0\0\0\0\x02ab",
    ];
    messages.map(|message| [&b"w"[..], &[0; 24], message].concat()).into()
}

pub fn segment_manifest() -> Vec<Vec<u8>> {
    let manifest = |is_compressed: bool| {
        let index = r#"{"position":8,"size":8}"#;
        format!(
            r#"{{"version":"1","compression":{is_compressed},
            "chunkIndex":{{"originalChunkSize":200,"originalFileSize":500,"transformedChunks":"KLUv/SAPeQAAAAAAAwAAAGQBAAUAAAAy"}},
            "segmentIndexes":{{"offset":{index},"timestamp":{index},"producerSnapshot":{index},"leaderEpoch":{index},"transaction":null}},
            "remoteLogSegmentMetadata":{{"startOffset":5,"endOffset":9,"maxTimestampMs":7,"segmentLeaderEpochs":{{"0":5,"2":7}}}}}}"#
        )
    };
    owned(&[manifest(false), manifest(true)])
}

pub fn snapshot_manifest() -> Vec<Vec<u8>> {
    let long = |number: u64| format!("{number:016x}");
    let piece = [1, 2, 0, 9, 0].map(long).concat() + "00000040 12345678";
    let fields = [
        format!("{} 00000002 6964 {} {}", long(1), long(30), long(1000)),
        format!("00000002 {} 01 {}", long(4), [0, 0, 9].map(long).concat()),
        format!("00000002 00000000 {} 00000002 {}", long(0), long(5)),
        format!("00000001 ff 00000001 {piece}"),
        format!("00000001 00000001 ff {piece}"),
        format!("00000001 00000001 {} {} 00000001 {piece} {}", long(4), long(7), long(0)),
    ];
    vec![hex(&fields.concat())]
}

pub fn sql() -> Vec<Vec<u8>> {
    owned(&[
        "CREATE TYPE p AS STRUCT<x DECIMAL(10, 2), y ARRAY<STRING>>; CREATE STREAM s (k INT KEY, `m` MAP<STRING, p>) \
         WITH (KAFKA_TOPIC='s', PARTITIONS=3, VALUE_FORMAT='JSON');",
        "CREATE TABLE t AS SELECT k, COUNT(*) AS n FROM s WINDOW HOPPING (SIZE 30 SECONDS, ADVANCE BY 10 SECONDS, \
         GRACE PERIOD 1 MINUTE) WHERE m['a']->x BETWEEN 1.5 AND 2e3 GROUP BY k HAVING COUNT(*) > 1 EMIT CHANGES;",
        "SELECT CASE WHEN a.k IN (1, -2) THEN CAST(b.v AS BIGINT) ELSE NULL END, TRANSFORM(ARRAY[1], x => x * 2), \
         STRUCT(f := 'it''s') FROM a LEFT JOIN b WITHIN 1 HOUR ON a.k = b.k WHERE NOT v LIKE 'a%' EMIT CHANGES LIMIT 5;",
        "INSERT INTO s (k) VALUES (1); /* a */ DESCRIBE s EXTENDED; -- b\nSHOW STREAMS; DROP STREAM IF EXISTS s DELETE TOPIC;",
    ])
}
