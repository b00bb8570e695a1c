//! Compares results with those of Apache Avro, which are recorded in `tests/golden/registry`.

use std::path::Path;

use ottla_registry::compatibility::avro::{IncompatibilityType, incompatibilities};
use ottla_registry::json::Json;
use ottla_registry::schema::avro::AvroSchema;

fn golden(name: &str, part: &str) -> Vec<Json> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/registry").join(name);
    let json = Json::parse(&std::fs::read_to_string(file).expect("a well-formed fixture"))
        .expect("a well-formed fixture");
    json.as_object().expect("a well-formed fixture")[part]
        .as_array()
        .expect("a well-formed fixture")
        .to_vec()
}

fn parse(text: &str) -> Result<AvroSchema, String> {
    AvroSchema::parse(text, &[], true).map_err(|error| error.to_string())
}

#[test]
fn compatibility_matches_apache_avro() {
    let mut wrong = Vec::new();
    let pairs = golden("avro-cases.json", "pairs");
    for (pair, verdict) in pairs.iter().zip(golden("avro-verdicts.json", "pairs")) {
        let pair = pair.as_array().unwrap();
        let verdict = verdict.as_object().unwrap();
        let found = incompatibilities(
            &parse(&pair[1].to_string()).unwrap(),
            &parse(&pair[2].to_string()).unwrap(),
        );
        let found_texts: Vec<String> = found.iter().map(ToString::to_string).collect();
        // If a field matches several fields, Apache Avro fails without listing incompatibilities.
        let expected: Vec<String> = match verdict.get("incompatibilities") {
            None => {
                assert!(
                    found.iter().any(|found| found.kind == IncompatibilityType::AmbiguousField)
                );
                continue;
            }
            Some(list) => list.as_array().unwrap().iter().map(expected_text).collect(),
        };
        if found_texts != expected
            || found.is_empty() != (verdict["compatible"] == Json::Bool(true))
        {
            wrong.push(format!("{}: expected {expected:?}, found {found_texts:?}", pair[0]));
        }
    }
    assert!(pairs.len() >= 60);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn expected_text(incompatibility: &Json) -> String {
    let part = |name: &str| {
        incompatibility.as_object().expect("a well-formed fixture")[name]
            .as_text()
            .expect("a well-formed fixture")
            .to_owned()
    };
    format!("{} {}: {}", part("type"), part("location"), part("message"))
}

#[test]
fn texts_match_apache_avro() {
    let mut wrong = Vec::new();
    for (text, verdict) in
        golden("avro-cases.json", "texts").iter().zip(golden("avro-verdicts.json", "texts"))
    {
        let text = text.as_text().unwrap();
        let verdict = verdict.as_object().unwrap();
        let expected = verdict.get("text").and_then(Json::as_text);
        let found = parse(text).map(|schema| schema.canonical_text());
        if found.as_deref().ok() != expected {
            wrong.push(format!("{text}: expected {expected:?}, found {found:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
