//! Tests long chains of references within a schema, on the small stack of a test thread.

use ottla_registry::compatibility::{Level, Policy, check};
use ottla_registry::schema::{ParsedSchema, SchemaType};

const LENGTH: usize = 2_000;

fn parse(schema_type: SchemaType, text: &str) -> Result<ParsedSchema, String> {
    ParsedSchema::parse(schema_type, text, &[], true).map_err(|error| error.to_string())
}

#[test]
fn json_schema_with_a_long_chain_of_references_is_compared_to_its_end() {
    let chain = |last: &str| {
        let link = |index: usize| {
            format!(
                "\"d{index}\":{{\"properties\":{{\"x\":{{\"$ref\":\"#/definitions/d{}\"}}}}}}",
                index + 1
            )
        };
        let links: Vec<String> = (0..LENGTH).map(link).collect();
        let definitions = format!("{},\"d{LENGTH}\":{{\"type\":\"{last}\"}}", links.join(","));
        parse(
            SchemaType::Json,
            &format!("{{\"$ref\":\"#/definitions/d0\",\"definitions\":{{{definitions}}}}}"),
        )
        .unwrap()
    };
    let found = |update: &str| {
        check(Level::Backward, Policy::Strict, &chain(update), &chain("string")).len()
    };
    assert_eq!((found("string"), found("number")), (0, 1));
}

#[test]
fn avro_records_in_a_long_chain_are_read_when_each_is_declared_before_its_use() {
    let record = |index: usize, field: &str| {
        format!(
            "{{\"type\":\"record\",\"name\":\"R{index}\",\"fields\":[{{\"name\":\"x\",\"type\":\"{field}\"}}]}}"
        )
    };
    let chain = |first: &str| {
        let links = (1..LENGTH).map(|index| record(index, &format!("R{}", index - 1)));
        [record(0, first)].into_iter().chain(links).collect::<Vec<_>>()
    };
    let together = |records: &[String]| {
        let field = |(index, record): (usize, &String)| {
            format!("{{\"name\":\"f{index}\",\"type\":{record}}}")
        };
        let fields: Vec<String> = records.iter().enumerate().map(field).collect();
        format!("{{\"type\":\"record\",\"name\":\"All\",\"fields\":[{}]}}", fields.join(","))
    };
    let backwards = |first: &str| parse(SchemaType::Avro, &together(&chain(first))).unwrap();
    assert!(
        check(Level::Backward, Policy::Strict, &backwards("long"), &backwards("int")).is_empty()
    );
    // Each type is printed at its first use, so these types would be deeply nested.
    let forwards: Vec<String> = chain("int").into_iter().rev().collect();
    let error = parse(SchemaType::Avro, &together(&forwards)).unwrap_err();
    assert!(error.contains("nested too deeply"), "{error}");
}

#[test]
fn avro_records_nested_as_deeply_as_json_allows_are_accepted() {
    let wrap = |inner: String, level: usize| {
        format!(
            "{{\"type\":\"record\",\"name\":\"R{level}\",\"fields\":[{{\"name\":\"x\",\"type\":[\"null\",{{\"type\":\"array\",\"items\":{inner}}}]}}]}}"
        )
    };
    let nested = |levels: usize| (0..levels).fold("\"int\"".to_owned(), wrap);
    assert!(parse(SchemaType::Avro, &nested(25)).is_ok());
    assert!(parse(SchemaType::Avro, &nested(26)).is_err());
}

#[test]
fn schemas_with_too_many_pairs_of_choices_are_incompatible() {
    let choices = |count: usize| {
        let choice =
            |index: usize| format!("{{\"properties\":{{\"p{index}\":{{\"type\":\"null\"}}}}}}");
        let choices: Vec<String> = (0..count).map(choice).collect();
        parse(SchemaType::Json, &format!("{{\"oneOf\":[{}]}}", choices.join(","))).unwrap()
    };
    let found = |count| check(Level::Backward, Policy::Strict, &choices(count), &choices(count));
    assert_eq!(found(100), Vec::<String>::new());
    let messages = found(600);
    assert!(messages.len() == 1 && messages[0].contains("TOO_MANY_COMPARISONS"), "{messages:?}");
}

#[test]
fn excessively_nested_protobuf_is_rejected() {
    let long = |start: &str, part: &str| format!("{start}{}", part.repeat((1 << 20) / part.len()));
    for text in [
        long("message A { ", "map<"),
        long("message A { optional ", "map<string,"),
        long("service A { rpc B (", "map<"),
        long("option (a)", ".b") + " = 1;",
        long("option (a) = { [b]", ".b") + ": 1 };",
        long("option (a) = ", "{ b.b.b.b.b.b.b.b "),
    ] {
        let error = parse(SchemaType::Protobuf, &text).unwrap_err();
        assert!(error.contains("nested too deeply"), "{}: {error}", &text[..40]);
    }
}

#[test]
fn protobuf_options_are_nested_as_deeply_as_messages() {
    let option = |parts: usize| format!("option (a){} = 1; message A {{}}", ".b".repeat(parts));
    assert!(parse(SchemaType::Protobuf, &option(32)).is_ok());
    assert!(parse(SchemaType::Protobuf, &option(33)).is_err());
}

const THREAD_TIMES: &str = "/proc/thread-self/schedstat";

/// Returns this thread's CPU time in nanoseconds.
fn cpu_time_ns() -> u64 {
    let times = std::fs::read_to_string(THREAD_TIMES).expect("readable");
    times.split(' ').next().and_then(|time| time.parse().ok()).expect("a number")
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "slow; `cargo xtask test` runs it")]
fn protobuf_schemas_are_parsed_in_linear_time() {
    const FEW: usize = 5_000;
    if !std::path::Path::new(THREAD_TIMES).exists() {
        println!("skipped: this system has no {THREAD_TIMES}");
        return;
    }
    let many = |count: usize, part: fn(usize) -> String| (0..count).map(part).collect::<String>();
    let kinds: [(&str, fn(usize) -> String, &str); 6] = [
        // Field numbers just below 20,000 are reserved.
        ("message A {", |n| format!("optional int32 a{n} = {};", n + 20_000), "}"),
        ("", |n| format!("message A{n} {{}}"), ""),
        ("", |n| format!("message A{n} {{}} extend A{n} {{ optional int32 a = 1; }}"), ""),
        ("message A {", |n| format!("option (a{n}) = 1;"), "}"),
        ("option (a) = {", |n| format!("a{n}: 1,"), "};"),
        (
            "extend google.protobuf.FileOptions { optional google.protobuf.Struct a = 50000; }",
            |n| format!("option (a).a{n} = 1;"),
            "",
        ),
    ];
    for (start, part, end) in kinds {
        let time = |count: usize| {
            let text = format!("{start}{}{end}", many(count, part));
            let started_at = cpu_time_ns();
            parse(SchemaType::Protobuf, &text).unwrap();
            cpu_time_ns() - started_at
        };
        let few = time(FEW);
        let more = time(8 * FEW);
        assert!(more < 24 * few, "{}: took {few} ns, but {more} ns for 8 times the input", part(0));
    }
}
