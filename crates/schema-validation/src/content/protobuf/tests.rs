//! Compares the validator with the Protobuf decoder, on generated data.

use ottla_registry::decoding::decode_message;
use ottla_registry::framing::write_indexes;
use ottla_registry::schema::Dependency;
use ottla_registry::schema::protobuf::ProtobufSchema;
use ottla_sim_support::{SimRng, seeds};
use prost_reflect::prost::encoding::{encode_key, encode_varint};
use prost_reflect::{Kind, MessageDescriptor};

use super::*;
use crate::content::mutate;

const ALL_TYPES: &str = r#"syntax = "proto2"; package p; import "money.proto";
    message All {
      optional int32 a = 1; optional sint64 b = 2; optional bool c = 3; optional float d = 4;
      optional double e = 5; optional string f = 6; optional bytes g = 7; optional Color h = 8;
      repeated int64 i = 9; repeated fixed32 j = 10 [packed = true]; repeated sfixed64 k = 11;
      repeated string l = 12; repeated Color m = 13; map<string, q.Money> n = 14;
      optional All o = 15; optional group Part = 16 { optional string name = 1; }
      oneof choice { string r = 17; q.Money s = 3000; }
      extensions 100 to 110;
      message Inner { message Innermost { required int32 id = 1; optional Innermost next = 2; } }
    }
    extend All { optional string note = 100; }
    message Second {}
    enum Color { RED = 0; GREEN = 1; }"#;

fn parse(text: &str) -> ProtobufSchema {
    let money =
        r#"syntax = "proto3"; package q; message Money { int64 cents = 1; string unit = 2; }"#;
    let money = Dependency { name: "money.proto".to_owned(), schema: money.to_owned() };
    ProtobufSchema::parse(text, &[money]).unwrap()
}

fn select(validator: &ProtobufValidator, indexes: &[usize]) -> Option<usize> {
    let mut bytes = Vec::new();
    write_indexes(indexes, &mut bytes);
    validator.select_message(&mut &*bytes)
}

/// Returns whether the data is a valid first message, after checking that the decoder agrees.
#[track_caller]
fn verdict(
    schema: &ProtobufSchema,
    validator: &ProtobufValidator,
    data: &[u8],
    context: &str,
) -> bool {
    let validated =
        validator.validate(select(validator, &[0]).unwrap(), data, &mut Steps::for_input(0));
    // The decoder overlooks a wrong wire type of a map field, unlike Protobuf's own parsers.
    let is_wrong_map = |text: String| text.contains("wrong wire type") && text.ends_with("/n");
    if validated.as_ref().is_err_and(|error| is_wrong_map(error.to_string())) {
        return false;
    }
    let decoded = decode_message(schema.message_at(&[0]).unwrap(), data).map(drop);
    assert_eq!(validated.is_ok(), decoded.is_ok(), "{context}: {validated:?}, but {decoded:?}");
    validated.is_ok()
}

fn write_delimited(number: u32, content: &[u8], out: &mut Vec<u8>) {
    encode_key(number, WireType::LengthDelimited, out);
    encode_varint(content.len() as u64, out);
    out.extend_from_slice(content);
}

fn generate(random: &SimRng, message: &MessageDescriptor, depth: u32) -> Vec<u8> {
    let mut out = Vec::new();
    for field in message.fields().filter(|_| depth < 3 && random.one_in(3)) {
        let number = field.number();
        let mut scalar = Vec::new();
        match field.kind() {
            Kind::Message(inner) if field.is_group() => {
                encode_key(number, WireType::StartGroup, &mut out);
                out.extend(generate(random, &inner, depth + 1));
                encode_key(number, WireType::EndGroup, &mut out);
            }
            Kind::Message(inner) => {
                write_delimited(number, &generate(random, &inner, depth + 1), &mut out);
            }
            Kind::String => write_delimited(number, "späti".as_bytes(), &mut out),
            Kind::Bytes => write_delimited(number, &[0xff, 0], &mut out),
            Kind::Float | Kind::Fixed32 => scalar.extend([1; 4]),
            Kind::Double | Kind::Sfixed64 => scalar.extend([1; 8]),
            _ => encode_varint(random.pick(&[0, 1, 300, u64::MAX]), &mut scalar),
        }
        if !scalar.is_empty() && field.is_list() && random.one_in(2) {
            write_delimited(number, &scalar.repeat(2), &mut out);
        } else if !scalar.is_empty() {
            encode_key(number, field.kind().wire_type(), &mut out);
            out.extend(scalar);
        }
    }
    if random.one_in(3) {
        // An extension of the first message, or an unknown field.
        write_delimited(random.pick(&[100, 99]), b"note", &mut out);
    }
    out
}

#[test]
fn validator_accepts_exactly_what_the_decoder_accepts() {
    let schema = parse(ALL_TYPES);
    let validator = ProtobufValidator::new(&schema);
    let mut rejected = 0;
    for seed in seeds(300) {
        let random = SimRng::new(seed);
        let data = generate(&random, &schema.message_at(&[0]).unwrap(), 0);
        assert!(verdict(&schema, &validator, &data, &format!("seed {seed}")), "seed {seed}");
        for _ in 0..20 {
            let changed = mutate(&random, &data);
            let context = format!("seed {seed}: {changed:02x?}");
            rejected += u32::from(!verdict(&schema, &validator, &changed, &context));
        }
    }
    assert!(rejected > 0, "no mutation made the data invalid");
}

#[test]
fn limits_are_those_of_the_decoder() {
    let name = "n".repeat(1 << 16);
    let schema = parse(&format!(r#"syntax = "proto3"; message A {{ repeated A {name} = 1; }}"#));
    let validator = ProtobufValidator::new(&schema);
    let nested = |depth| {
        (0..depth).fold(Vec::new(), |inner, _| {
            let mut outer = Vec::new();
            write_delimited(1, &inner, &mut outer);
            outer
        })
    };
    assert!(verdict(&schema, &validator, &nested(DEPTH_MAX), "deep"));
    assert!(!verdict(&schema, &validator, &nested(DEPTH_MAX + 1), "too deep"));
    assert!(verdict(&schema, &validator, &[0x0a, 0].repeat(1_022), "large"));
    assert!(!verdict(&schema, &validator, &[0x0a, 0].repeat(1_023), "too large"));
}

#[test]
fn message_indexes_select_nested_messages_whose_required_fields_are_checked() {
    let validator = ProtobufValidator::new(&parse(ALL_TYPES));
    let name = |indexes| select(&validator, indexes).map(|index| validator.message_name(index));
    assert_eq!(name(&[0]), Some("p.All"));
    assert_eq!(name(&[1]), Some("p.Second"));
    assert_eq!(name(&[2]), None);
    assert_eq!(name(&[1, 0]), None);

    let indexes = parse(ALL_TYPES).indexes_of("All.Inner.Innermost").unwrap();
    let innermost = select(&validator, &indexes).unwrap();
    assert!(validator.validate(innermost, &[0x08, 7], &mut Steps::for_input(0)).is_ok());
    let error =
        validator.validate(innermost, &[0x08, 7, 0x12, 0], &mut Steps::for_input(0)).unwrap_err();
    assert_eq!(error.to_string(), "a required field is missing at /next/id");
}
