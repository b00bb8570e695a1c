//! Conversion between Avro binary data and JSON.

mod branch;
mod decode;
mod encode;

pub use decode::{decode, decode_payload};
pub use encode::{encode, encode_payload};
pub use ottla_registry::schema::avro::binary::TopLevelBytes;

/// The JSON representation of unions and bytes, which have no JSON equivalent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Avro's JSON encoding: a union value is tagged, as in `{"string":"x"}`, and bytes are a
    /// string with one character per byte.
    Tagged,
    /// The form that `serde` uses for Rust types: union values are untagged, and bytes are an array
    /// of numbers.
    Plain,
}

#[cfg(test)]
mod tests {
    use ottla_registry::json::Json;
    use ottla_registry::schema::avro::AvroSchema;

    use super::{Form, decode, encode};

    fn schema(text: &str) -> AvroSchema {
        AvroSchema::parse(text, &[], true).expect("a schema")
    }

    fn hex(bytes: &[u8]) -> String {
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Encodes `json`, and returns the bytes and the result of decoding them.
    fn round_trip(schema_text: &str, json: &str, form: Form) -> Result<(String, String), String> {
        let schema = schema(schema_text);
        let mut bytes = Vec::new();
        let value = Json::parse(json).expect("JSON");
        encode(&schema, &value, form, &mut bytes).map_err(|error| error.to_string())?;
        let read = decode(&schema, &bytes, form).map_err(|error| error.to_string())?;
        Ok((hex(&bytes), read.to_string()))
    }

    #[test]
    fn bytes_match_the_specification() {
        let record = r#"{"type":"record","name":"test","fields":[{"name":"a","type":"long"},{"name":"b","type":"string"}]}"#;
        let cases = [
            (record, r#"{"a":27,"b":"foo"}"#, "3606666f6f"),
            (r#"{"type":"array","items":"long"}"#, "[3,27]", "04063600"),
            (r#"["null","string"]"#, r#"{"string":"a"}"#, "020261"),
            (r#"["null","string"]"#, "null", "00"),
            (r#"{"type":"map","values":"int"}"#, r#"{"a":-1}"#, "0202610100"),
            (r#"{"type":"fixed","name":"f","size":2}"#, "\"\\u0000ÿ\"", "00ff"),
            ("\"bytes\"", "\"ÿ\"", "02ff"),
            (r#"{"type":"enum","name":"e","symbols":["A","B"]}"#, "\"B\"", "02"),
            ("\"double\"", "1.5", "000000000000f83f"),
            ("\"float\"", "0.1", "cdcccc3d"),
            ("\"boolean\"", "true", "01"),
        ];
        for (schema, json, bytes) in cases {
            let found = round_trip(schema, json, Form::Tagged);
            assert_eq!(found, Ok((bytes.to_owned(), json.to_owned())), "{schema}");
        }
    }

    #[test]
    fn plain_values_find_their_branch() {
        let union = r#"["null","int","long","double","string",{"type":"array","items":"bytes"},
            {"type":"record","name":"R","fields":[{"name":"a","type":"int"}]},{"type":"map","values":"int"}]"#;
        let cases = [
            ("null", "00"),
            ("7", "020e"),
            ("3000000000", "0480f882ad16"),
            ("1.5", "06000000000000f83f"),
            ("\"x\"", "080278"),
            ("[[1,255]]", "0a020401ff00"),
            (r#"{"a":1}"#, "0c02"),
            (r#"{"b":1}"#, "0e0202620200"),
        ];
        for (json, bytes) in cases {
            let found = round_trip(union, json, Form::Plain);
            assert_eq!(found, Ok((bytes.to_owned(), json.to_owned())));
        }
    }

    #[test]
    fn mismatched_values_are_rejected_with_their_path() {
        let record = r#"{"type":"record","name":"R","fields":[{"name":"a","type":{"type":"array","items":"int"}}]}"#;
        let error = round_trip(record, r#"{"a":[1,"x"]}"#, Form::Tagged)
            .expect_err("a string item should be rejected");
        assert!(error.contains("/a/1") && error.contains("int"), "{error}");
        assert!(round_trip(record, "{}", Form::Tagged).is_err());
        assert!(round_trip("\"int\"", "3000000000", Form::Tagged).is_err());
        assert!(round_trip(r#"["null","string"]"#, "\"x\"", Form::Tagged).is_err());
        let defaulted = r#"{"type":"record","name":"R","fields":[{"name":"a","type":["int","null"],"default":5}]}"#;
        let filled = round_trip(defaulted, "{}", Form::Plain).map(|(_, json)| json);
        assert_eq!(filled, Ok(r#"{"a":5}"#.to_owned()));
    }

    #[test]
    fn broken_data_is_rejected() {
        let cases = [
            ("\"string\"", &[0xfe, 0xff, 0xff, 0xff, 0x0f][..]),
            ("\"long\"", &[0x80]),
            ("\"int\"", &[2, 2]),
            (r#"{"type":"array","items":"null"}"#, &[0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f, 0]),
            (r#"["null"]"#, &[2]),
        ];
        for (text, bytes) in cases {
            assert!(decode(&schema(text), bytes, Form::Plain).is_err(), "{text}");
        }
        let list = r#"{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}"#;
        assert!(decode(&schema(list), &[2; 1_000_000], Form::Plain).is_err());
    }
}
