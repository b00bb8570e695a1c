//! Compares the validator with the Avro decoder, on generated schemas and data.

use ottla_registry::framing::write_number;
use ottla_registry::schema::Dependency;
use ottla_registry::schema::avro::binary::{EMPTY_VALUES_MAX, write_count, write_sized};
use ottla_registry::schema::avro::{Kind, Primitive, TypeId};
use ottla_serializers::avro::{Form, decode_payload};
use ottla_sim_support::{SimRng, seeds};

use super::*;
use crate::content::mutate;

fn parse(text: &str) -> AvroSchema {
    AvroSchema::parse(text, &[], false).unwrap()
}

fn validate(schema: &AvroSchema, data: &[u8]) -> Result<(), String> {
    AvroValidator::new(schema)
        .validate(data, &mut Steps::for_input(0))
        .map_err(|error| error.to_string())
}

/// Returns whether the data is valid, after checking that the decoder agrees.
#[track_caller]
fn verdict(schema: &AvroSchema, data: &[u8], context: &str) -> bool {
    let validated = validate(schema, data);
    let decoded = decode_payload(schema, data, Form::Plain, TopLevelBytes::Raw).map(drop);
    assert_eq!(validated.is_ok(), decoded.is_ok(), "{context}: {validated:?}, but {decoded:?}");
    validated.is_ok()
}

fn generate_schema(random: &SimRng, depth: u32, names: &mut u32) -> String {
    *names += 1;
    let name = format!("T{names}");
    let mut inner = || generate_schema(random, depth + 1, names);
    match random.below(if depth < 4 { 9 } else { 4 }) {
        0 | 1 => {
            let all = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
            format!("\"{}\"", random.pick(&all))
        }
        2 => format!(r#"{{"type":"enum","name":"{name}","symbols":["A","B","C"]}}"#),
        3 => format!(r#"{{"type":"fixed","name":"{name}","size":{}}}"#, random.below(4)),
        4 => format!(r#"{{"type":"array","items":{}}}"#, inner()),
        5 => format!(r#"{{"type":"map","values":{}}}"#, inner()),
        6 => format!(r#"["null","string",{{"type":"array","items":{}}}]"#, inner()),
        _ => {
            let fields: String = (0..random.below(4))
                .map(|index| format!(r#"{{"name":"f{index}","type":{}}},"#, inner()))
                .collect();
            let recursive = format!(r#"{{"name":"next","type":["null","int","{name}"]}}"#);
            format!(r#"{{"type":"record","name":"{name}","fields":[{fields}{recursive}]}}"#)
        }
    }
}

fn generate_data(random: &SimRng, schema: &AvroSchema, id: TypeId, out: &mut Vec<u8>) {
    let text = || random.pick(&["", "plain", "späti", "日本"]).as_bytes();
    match schema.kind(id) {
        Kind::Primitive(Primitive::Null) => {}
        Kind::Primitive(Primitive::Boolean) => out.push(random.pick(&[0, 1])),
        Kind::Primitive(Primitive::Int) => {
            write_number(random.pick(&[0, -1, 64, i32::MIN, i32::MAX]).into(), out);
        }
        Kind::Primitive(Primitive::Long) => {
            write_number(random.pick(&[0, -65, i64::MIN, i64::MAX]), out);
        }
        Kind::Primitive(Primitive::Float) => out.extend(1.5_f32.to_le_bytes()),
        Kind::Primitive(Primitive::Double) => out.extend(f64::NAN.to_le_bytes()),
        Kind::Primitive(Primitive::Bytes) => write_sized(&[0xff, 0, 0x80], out),
        Kind::Primitive(Primitive::String) => write_sized(text(), out),
        Kind::Fixed(_, size) => out.extend((0..*size).map(|_| 0xfe)),
        Kind::Enum(..) => write_count(random.below(3) as usize, out),
        Kind::Union(branches) => {
            let index = random.below(branches.len() as u64) as usize;
            write_count(index, out);
            generate_data(random, schema, branches[index], out);
        }
        Kind::Record(_, record) => {
            record.fields.iter().for_each(|field| generate_data(random, schema, field.schema, out));
        }
        kind @ (Kind::Array(items) | Kind::Map(items)) => {
            for _ in 0..random.below(3) {
                let count = random.between(1, 3);
                let mut block = Vec::new();
                for _ in 0..count {
                    if matches!(kind, Kind::Map(_)) {
                        write_sized(text(), &mut block);
                    }
                    generate_data(random, schema, *items, &mut block);
                }
                if random.one_in(2) {
                    write_number(count, out);
                    out.extend(block);
                } else {
                    write_number(-count, out);
                    write_sized(&block, out);
                }
            }
            out.push(0);
        }
    }
}

#[test]
fn validator_accepts_exactly_what_the_decoder_accepts() {
    let mut rejected = 0;
    for seed in seeds(300) {
        let random = SimRng::new(seed);
        let text = generate_schema(&random, 0, &mut 0);
        let schema = parse(&text);
        let mut data = Vec::new();
        generate_data(&random, &schema, schema.root(), &mut data);
        assert!(verdict(&schema, &data, &format!("seed {seed}")), "seed {seed}: {text}");
        for _ in 0..20 {
            let changed = mutate(&random, &data);
            let context = format!("seed {seed}: {text} {changed:02x?}");
            rejected += u32::from(!verdict(&schema, &changed, &context));
        }
    }
    assert!(rejected > 0, "no mutation made the data invalid");
}

#[test]
fn limits_are_those_of_the_decoder() {
    let array = |count: usize, items: &[u8]| {
        let mut data = Vec::new();
        write_count(count, &mut data);
        [&data, items, &[0]].concat()
    };
    let list =
        parse(r#"{"type":"record","name":"L","fields":[{"name":"next","type":["null","L"]}]}"#);
    let chain = |links: usize| [vec![2; links], vec![0]].concat();
    assert!(verdict(&list, &chain(98), "a long list"));
    assert!(!verdict(&list, &chain(99), "a list that is too long"));

    let nulls = parse(r#"{"type":"array","items":"null"}"#);
    assert!(verdict(&nulls, &array(EMPTY_VALUES_MAX + 3, &[]), "many nulls"));
    assert!(!verdict(&nulls, &array(EMPTY_VALUES_MAX + 4, &[]), "too many nulls"));

    let symbol = "S".repeat(1 << 20);
    let symbols = parse(&format!(
        r#"{{"type":"array","items":{{"type":"enum","name":"E","symbols":["{symbol}"]}}}}"#
    ));
    assert!(verdict(&symbols, &array(63, &[0; 63]), "63 MiB of symbols"));
    assert!(!verdict(&symbols, &array(64, &[0; 64]), "64 MiB of symbols"));
}

#[test]
fn values_that_take_no_bytes_exhaust_the_steps_of_a_batch() {
    let validator = AvroValidator::new(&parse(r#"{"type":"array","items":"null"}"#));
    let mut data = Vec::new();
    write_count(EMPTY_VALUES_MAX, &mut data);
    data.push(0);
    let mut steps = Steps::for_input(0);
    let accepted = (0..10).take_while(|_| validator.validate(&data, &mut steps).is_ok());
    assert_eq!(accepted.count(), 4);
}

#[test]
fn error_names_the_field_in_a_referenced_type() {
    let line = r#"{"type":"record","name":"Line","fields":[{"name":"item","type":"string"}]}"#;
    let order = r#"{"type":"record","name":"Order","fields":[
        {"name":"lines","type":{"type":"array","items":"Line"}}]}"#;
    let dependency = Dependency { name: "Line".to_owned(), schema: line.to_owned() };
    let schema = AvroSchema::parse(order, &[dependency], false).unwrap();
    let error = validate(&schema, &[4, 2, b'a', 2, 0xff, 0]).unwrap_err();
    assert_eq!(error, "a string is not valid UTF-8 at /lines/1/item");
    assert_eq!(validate(&schema, &[0, 7, 7]).unwrap_err(), "bytes are left over (2)");
}

#[test]
fn top_level_bytes_have_no_length() {
    assert_eq!(validate(&parse(r#""bytes""#), b"hello world"), Ok(()));
    assert!(validate(&parse(r#"["bytes"]"#), b"\0hello world").is_err());
}
