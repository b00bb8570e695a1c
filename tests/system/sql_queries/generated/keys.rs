//! Key types, and their encoding in each format. The encoding is implemented here, independently of
//! the server's codecs.

use serde_json::{Value, json};

/// Keys are numbered from 1 to this value.
pub const KEYS: u8 = 12;

/// Added to a `BIGINT` key's number, so that the key does not fit in an `INT`.
const BIGINT_BASE: i64 = 5_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    Int,
    Bigint,
    String,
    Double,
    Decimal,
    Struct,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFormat {
    Kafka,
    Json,
    Delimited,
    Avro,
    JsonSr,
    Protobuf,
}

impl KeyType {
    pub fn sql(self) -> &'static str {
        match self {
            Self::Int => "INT",
            Self::Bigint => "BIGINT",
            Self::String => "STRING",
            Self::Double => "DOUBLE",
            Self::Decimal => "DECIMAL(4, 2)",
            Self::Struct => "STRUCT<id INT>",
        }
    }

    pub fn formats(self) -> &'static [KeyFormat] {
        use KeyFormat::{Avro, Delimited, Json, JsonSr, Kafka, Protobuf};
        match self {
            Self::Decimal => &[Json, Delimited, Avro, JsonSr],
            Self::Struct => &[Json, Avro, JsonSr, Protobuf],
            _ => &[Kafka, Kafka, Json, Json, Delimited, Avro, JsonSr, Protobuf],
        }
    }

    /// Returns the key with the given number.
    pub fn value(self, number: u8) -> Value {
        match self {
            Self::Int => json!(number),
            Self::Bigint => json!(bigint(number)),
            Self::String => json!(string(number)),
            Self::Double | Self::Decimal => json!(double(number)),
            Self::Struct => json!({ "ID": number }),
        }
    }

    /// An SQL expression for the key whose number is the `INT` expression `number`.
    pub fn expression(self, number: &str) -> String {
        match self {
            Self::Int => number.to_owned(),
            Self::Bigint => format!("CAST({number} AS BIGINT) + {BIGINT_BASE}"),
            Self::String => format!("CONCAT('k', CAST({number} AS STRING))"),
            Self::Double => format!("CAST({number} + 0.25 AS DOUBLE)"),
            Self::Decimal => format!("CAST({number} + 0.25 AS DECIMAL(4, 2))"),
            Self::Struct => format!("STRUCT(id := {number})"),
        }
    }
}

impl KeyFormat {
    pub fn sql(self) -> &'static str {
        match self {
            Self::Kafka => "KAFKA",
            Self::Json => "JSON",
            Self::Delimited => "DELIMITED",
            Self::Avro => "AVRO",
            Self::JsonSr => "JSON_SR",
            Self::Protobuf => "PROTOBUF",
        }
    }

    pub fn uses_registry(self) -> bool {
        matches!(self, Self::Avro | Self::JsonSr | Self::Protobuf)
    }

    /// The schema type and the given version of the key schema. All versions encode a key
    /// identically, except for the schema ID.
    pub fn schema(self, key_type: KeyType, version: usize) -> Option<(&'static str, String)> {
        match self {
            Self::Kafka | Self::Json | Self::Delimited => None,
            Self::Avro => Some(("AVRO", avro_schema(key_type, version))),
            Self::JsonSr => Some(("JSON", json_schema(key_type, version))),
            Self::Protobuf => Some(("PROTOBUF", protobuf_schema(key_type, version))),
        }
    }

    /// Serializes the key with the given number. Formats that use the registry include a schema ID.
    pub fn encode(self, key_type: KeyType, number: u8, schema_id: Option<u32>) -> Vec<u8> {
        let body = match (self, key_type) {
            (Self::Kafka, KeyType::Int) => i32::from(number).to_be_bytes().to_vec(),
            (Self::Kafka, KeyType::Bigint) => bigint(number).to_be_bytes().to_vec(),
            (Self::Kafka, KeyType::Double) => double(number).to_be_bytes().to_vec(),
            (Self::Kafka | Self::Delimited, KeyType::String) => string(number).into_bytes(),
            (Self::Kafka, _) => panic!("KAFKA has no {key_type:?} keys"),
            (Self::Json | Self::JsonSr | Self::Delimited, _) => {
                key_type.value(number).to_string().into_bytes()
            }
            (Self::Avro, _) => avro(key_type, number),
            (Self::Protobuf, _) => protobuf(key_type, number),
        };
        match schema_id {
            Some(id) => [&[0][..], &id.to_be_bytes(), &body].concat(),
            None => body,
        }
    }
}

/// The SQL literal for a key column.
pub fn literal(value: &Value) -> String {
    match value {
        Value::String(text) => format!("'{text}'"),
        Value::Object(fields) => format!("STRUCT(id := {})", fields["ID"]),
        number => number.to_string(),
    }
}

fn bigint(number: u8) -> i64 {
    BIGINT_BASE + i64::from(number)
}

fn double(number: u8) -> f64 {
    f64::from(number) + 0.25
}

fn string(number: u8) -> String {
    format!("k{number}")
}

fn avro_schema(key_type: KeyType, version: usize) -> String {
    let mut schema = match key_type {
        KeyType::Int => json!({ "type": "int" }),
        KeyType::Bigint => json!({ "type": "long" }),
        KeyType::String => json!({ "type": "string" }),
        KeyType::Double => json!({ "type": "double" }),
        KeyType::Decimal => {
            json!({ "type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2 })
        }
        KeyType::Struct => {
            json!({ "type": "record", "name": "Key", "fields": [{ "name": "ID", "type": "int" }] })
        }
    };
    schema["connect.version"] = json!(version + 1);
    schema.to_string()
}

fn json_schema(key_type: KeyType, version: usize) -> String {
    let mut schema = match key_type {
        KeyType::Int | KeyType::Bigint => json!({ "type": "integer" }),
        KeyType::String => json!({ "type": "string" }),
        KeyType::Double | KeyType::Decimal => json!({ "type": "number" }),
        KeyType::Struct => {
            json!({ "type": "object", "properties": { "ID": { "type": "integer" } } })
        }
    };
    schema["description"] = json!(format!("version {version}"));
    schema.to_string()
}

fn protobuf_schema(key_type: KeyType, version: usize) -> String {
    let field = match key_type {
        KeyType::Int => "int32 K = 1;",
        KeyType::Bigint => "int64 K = 1;",
        KeyType::String => "string K = 1;",
        KeyType::Double => "double K = 1;",
        KeyType::Struct => "Inner K = 1; message Inner { int32 ID = 1; }",
        KeyType::Decimal => panic!("no Protobuf decimals are generated"),
    };
    format!("syntax = \"proto3\"; message Key {{ {field} string unused_{version} = 2; }}")
}

fn avro(key_type: KeyType, number: u8) -> Vec<u8> {
    // Zigzag-encodes a non-negative number.
    let long = |value: i64| varint(2 * value);
    let with_length = |bytes: &[u8]| [&long(bytes.len() as i64), bytes].concat();
    match key_type {
        KeyType::Int | KeyType::Struct => long(number.into()),
        KeyType::Bigint => long(bigint(number)),
        KeyType::String => with_length(string(number).as_bytes()),
        KeyType::Double => double(number).to_le_bytes().to_vec(),
        KeyType::Decimal => (i16::from(number) * 100 + 25).to_be_bytes().to_vec(),
    }
}

fn protobuf(key_type: KeyType, number: u8) -> Vec<u8> {
    let with_length = |bytes: &[u8]| [&[0x0a, bytes.len() as u8], bytes].concat();
    let field = match key_type {
        KeyType::Int => vec![0x08, number],
        KeyType::Bigint => [vec![0x08], varint(bigint(number))].concat(),
        KeyType::String => with_length(string(number).as_bytes()),
        KeyType::Double => [&[0x09][..], &double(number).to_le_bytes()].concat(),
        KeyType::Struct => with_length(&[0x08, number]),
        KeyType::Decimal => panic!("no Protobuf decimals are generated"),
    };
    // The zero selects the first message in the schema.
    [vec![0], field].concat()
}

fn varint(mut value: i64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}
