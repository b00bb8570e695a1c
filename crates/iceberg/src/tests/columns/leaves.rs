//! Checks that every leaf of a generated value appears in its row.

#[path = "../../../../registry/tests/generated/mod.rs"]
mod generated;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_registry::schema::SchemaType;

use self::generated::{Case, Leaf, check_leaves, unscaled_bytes};
use crate::tests::fixture::Fixture;
use crate::{Mode, WriteMode};

#[test]
fn every_leaf_of_a_generated_value_is_in_its_row() {
    let row = |case: &Case| {
        let mut fixture = Fixture::new(Mode::Schema, WriteMode::Append);
        let prefix = fixture.register(case.format, &case.schema);
        let index: &[u8] = if case.format == SchemaType::Protobuf { &[0] } else { &[] };
        fixture.send_parts(&[&prefix, index, &case.data]);
        fixture.commit();
        let row = fixture.values().to_string();
        assert!(!row.contains("kafka_error"), "{row}\nfrom\n{}", case.schema);
        row
    };
    // A JSON union is stored as a JSON string, in which bytes and decimals stay Base64-encoded.
    let within_json = |bytes: &[u8]| format!("\\\"{}\\\"", STANDARD.encode(bytes));
    check_leaves(row, |leaf| match leaf {
        Leaf::Plain(text) => vec![text.clone()],
        Leaf::Bytes(text) => vec![text.clone(), within_json(text.as_bytes())],
        Leaf::Decimal(unscaled) => vec![
            format!("\"{unscaled}\""),
            format!("\"{}.{:02}\"", unscaled / 100, unscaled % 100),
            within_json(&unscaled_bytes(*unscaled)),
        ],
        Leaf::Timestamp(ms) => vec![ms.to_string()],
    });
}
