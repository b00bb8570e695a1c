//! Uses random messages to check that the generated code matches the schema definitions.

use crate::random::{self, Random};
use crate::schema::{SCHEMAS, Schema};
use crate::table::probe;
use crate::value::{self, EncodingError};
use bytes::Bytes;
use ottla_wire::EncodeError;

const ROUNDS: usize = 20;

fn for_each_version(check: impl Fn(&Schema, i16, &mut Random, &str)) {
    let seed = random::seed();
    for schema in SCHEMAS.iter() {
        for version in schema.first..=schema.last {
            let mut random = Random(seed);
            for _ in 0..ROUNDS {
                let context = format!("{} v{version}, OTTLA_TEST_SEED={seed}", schema.name);
                check(schema, version, &mut random, &context);
            }
        }
    }
}

#[test]
fn every_definition_has_its_message_and_versions() {
    for schema in SCHEMAS.iter() {
        let probe =
            probe(&schema.name).unwrap_or_else(|| panic!("unknown message {}", schema.name));
        assert_eq!((probe.first, probe.last), (schema.first, schema.last), "{}", schema.name);
        let flexible: Vec<i16> =
            (schema.first..=schema.last).filter(|v| schema.flexible.has(*v)).collect();
        let claimed: Vec<i16> = (schema.first..=schema.last)
            .filter(|version| probe.flexible_from.is_some_and(|first| *version >= first))
            .collect();
        assert_eq!(claimed, flexible, "{}", schema.name);
    }
}

#[test]
fn messages_round_trip_with_the_expected_fields() {
    for_each_version(|schema, version, random, context| {
        let value = random::message(schema, version, random);
        let expected = value::encode(schema, &value, version);
        let bytes = Bytes::from(expected.unwrap_or_else(|error| panic!("{context}: {error:?}")));
        let probe = probe(&schema.name).expect("checked by another test");
        let decoded = (probe.decode)(&bytes, version).unwrap_or_else(|e| panic!("{context}: {e}"));
        assert_eq!(decoded.remaining, 0, "{context}");
        assert_eq!(decoded.tree, value::tree(schema, &value, version), "{context}");
        assert_eq!((decoded.encode)(version), Ok(bytes), "{context}");
    });
}

#[test]
fn cross_version_encoding_matches_kafka() {
    for_each_version(|schema, version, random, context| {
        let value = random::message(schema, version, random);
        let bytes = Bytes::from(
            value::encode(schema, &value, version).expect("the value is valid for its version"),
        );
        let probe = probe(&schema.name).expect("checked by another test");
        let decoded = (probe.decode)(&bytes, version).unwrap_or_else(|e| panic!("{context}: {e}"));
        for other in schema.first..=schema.last {
            let expected = value::encode(schema, &value, other);
            match ((decoded.encode)(other), expected) {
                (Ok(written), Ok(expected)) => {
                    assert_eq!(written, expected, "{context} as v{other}")
                }
                (
                    Err(EncodeError::UnsupportedField { .. }),
                    Err(EncodingError::UnsupportedField),
                ) => {}
                (Err(EncodeError::Null { .. }), Err(EncodingError::Null)) => {}
                (
                    Err(EncodeError::TaggedFieldsNotSupported { .. }),
                    Err(EncodingError::TaggedFields),
                ) => {}
                (written, expected) => panic!("{context} as v{other}: {written:?} {expected:?}"),
            }
        }
    });
}

#[test]
fn defaults_match_the_definitions() {
    for schema in SCHEMAS.iter() {
        let probe = probe(&schema.name).expect("checked by another test");
        let value = value::default_structure(schema, &schema.fields);
        for version in schema.first..=schema.last {
            let expected = value::encode(schema, &value, version).map(Bytes::from).ok();
            let written = (probe.encode_default)(version).ok();
            assert_eq!(written, expected, "{} v{version}", schema.name);
        }
    }
}

#[test]
fn versions_outside_the_range_are_rejected() {
    for schema in SCHEMAS.iter() {
        let probe = probe(&schema.name).expect("checked by another test");
        for version in [i16::MIN, -1, schema.first - 1, schema.last + 1, i16::MAX] {
            assert!((probe.decode)(&Bytes::new(), version).is_err(), "{} v{version}", schema.name);
            assert!((probe.encode_default)(version).is_err(), "{} v{version}", schema.name);
        }
    }
}
