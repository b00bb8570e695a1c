//! Tests for each keyword and for the limits. The conformance suite also compares the validator
//! with Python's `jsonschema`.

use super::*;
use crate::schema::Dependency;
use crate::schema::json_schema::JsonSchema;

const DRAFT_4: &str = r#""$schema":"http://json-schema.org/draft-04/schema#""#;
const DRAFT_2020: &str = r#""$schema":"https://json-schema.org/draft/2020-12/schema""#;

fn compile(schema: &str) -> JsonValidator {
    let schema = schema.replace("DRAFT_4", DRAFT_4).replace("DRAFT_2020", DRAFT_2020);
    let money = r##"{"properties":{"cents":{"$ref":"#/$defs/n"}},"$defs":{"n":{"minimum":0}}}"##;
    let money = Dependency { name: "money.json".to_owned(), schema: money.to_owned() };
    let shapes = r#"{DRAFT_2020,"$defs":{"point":{"prefixItems":[true,true],"items":false}}}"#;
    let shapes = shapes.replace("DRAFT_2020", DRAFT_2020);
    let shapes = Dependency { name: "shapes.json".to_owned(), schema: shapes };
    JsonValidator::new(&JsonSchema::parse(&schema, &[money, shapes]).unwrap()).unwrap()
}

fn validate(schema: &str, document: &str) -> Result<(), String> {
    let outcome = compile(schema).validate(document.as_bytes(), &mut Steps::for_input(0));
    outcome.map_err(|error| error.to_string())
}

/// Schemas, each with valid and invalid documents that are separated by spaces.
const CASES: &[(&str, &str, &str)] = &[
    (r#"{"type":["integer","null"]}"#, "1 1.0 1e40 null", r#"1.5 "1" []"#),
    (r#"{"enum":[1,{"a":[true],"b":2}]}"#, r#"1.0 {"b":2,"a":[true]}"#, r#"true {"a":[1],"b":2}"#),
    (r#"{"const":9007199254740993}"#, "9007199254740993", "9007199254740992"),
    (r#"{"minimum":1,"exclusiveMaximum":2.5}"#, r#"1 2.4 "x""#, "0.9 2.5"),
    (r#"{DRAFT_4,"minimum":1,"exclusiveMinimum":true,"const":7}"#, "1.1", "1"),
    (r#"{"multipleOf":0.01}"#, "19.99 0 -3", "19.995"),
    (r#"{"minLength":2,"maxLength":2}"#, r#""日本" 7"#, r#""ä" "abc""#),
    (r#"{"pattern":"^(?!x)\\w+$","format":"date"}"#, r#""ab""#, r#""xa" "a-b""#),
    (r#"{"items":[{"type":"string"}],"additionalItems":false}"#, r#"[] ["a"]"#, r#"[1] ["a",1]"#),
    (r#"{DRAFT_2020,"prefixItems":[true],"items":{"const":2}}"#, "[1,2,2]", "[1,2,3]"),
    (r#"{DRAFT_2020,"contains":{"const":1},"maxContains":1}"#, "[0,1]", "[] [1,1]"),
    (r#"{"uniqueItems":true,"maxItems":2}"#, "[1,true] [[1],[2]]", "[1,1.0] [{},{}] [1,2,3]"),
    (
        r#"{"properties":{"a":{"type":"integer"}},"patternProperties":{"^x":{"type":"null"}},
            "additionalProperties":false,"required":["a"]}"#,
        r#"{"a":1} {"xy":null,"a":1} {"a":"first","a":1} 7"#,
        r#"{} {"a":1,"b":1} {"a":1,"x":1} {"a":1,"a":"last"}"#,
    ),
    (r#"{"propertyNames":{"maxLength":1},"minProperties":1}"#, r#"{"a":1}"#, r#"{} {"ab":1}"#),
    (
        r#"{"dependencies":{"a":["b"],"c":{"maxProperties":1}}}"#,
        r#"{"b":1} {"a":1,"b":1} {"c":1}"#,
        r#"{"a":1} {"c":1,"b":1}"#,
    ),
    (r#"{"oneOf":[{"minimum":2},{"multipleOf":2}]}"#, "0 3", "1 4"),
    (r#"{"anyOf":[{"const":1},{"const":2}],"not":{"const":2}}"#, "1", "2 3"),
    (r#"{"oneOf":[{"const":1},{"enum":[1,2,2]},{"const":3.0},{"minimum":3}]}"#, "2 4", "0 1 3"),
    (r#"{"anyOf":[{"const":1},{"const":1},{"type":"string","enum":[2,"a"]}]}"#, r#"1 "a""#, "2"),
    (r##"{"oneOf":[{"$ref":"#/$defs/a"},{"const":2}],"$defs":{"a":{"const":1}}}"##, "1 2", "3"),
    (r#"{"if":{"minimum":0},"then":{"maximum":1},"else":{"const":-5}}"#, "1 -5", "2 -1"),
    (r#"{"$ref":"money.json","required":["x"]}"#, r#"{"cents":0}"#, r#"{"cents":-1}"#),
    (r##"{"$ref":"shapes.json#/$defs/point"}"##, "[1,2]", "[1,2,3]"),
    (
        r#"{"patternProperties":{"default":{"$ref":"money.json"}}}"#,
        r#"{"default":{"cents":1}}"#,
        r#"{"default":{"cents":-1}}"#,
    ),
    (r#"{"pattern":"^\\d+$"}"#, r#""12""#, r#""١٢""#),
    (r#"{DRAFT_2020,"$ref":"money.json","required":["x"]}"#, r#"{"x":0}"#, r#"{"cents":0}"#),
    (
        r#"{DRAFT_2020,"anyOf":[{"properties":{"a":{"const":1}}},{"properties":{"b":true}}],
            "unevaluatedProperties":false}"#,
        r#"{"a":1,"b":1}"#,
        r#"{"a":2} {"c":1}"#,
    ),
    (r#"{DRAFT_2020,"allOf":[{"prefixItems":[true]}],"unevaluatedItems":false}"#, "[1]", "[1,2]"),
];

#[test]
fn keywords_accept_and_reject_as_specified() {
    for (schema, valid, invalid) in CASES {
        for document in valid.split(' ') {
            assert_eq!(validate(schema, document), Ok(()), "{schema} {document}");
        }
        for document in invalid.split(' ') {
            assert!(validate(schema, document).is_err(), "{schema} {document}");
        }
    }
}

#[test]
fn error_names_the_place_but_not_the_value() {
    let schema = r#"{"properties":{"lines":{"items":{"type":["integer","null"]}}}}"#;
    let error = validate(schema, r#"{"lines":[1,"secret"]}"#).unwrap_err();
    assert_eq!(error, "expected integer or null, found string at /lines/1");
}

#[test]
fn hundreds_of_constant_branches_cost_as_little_as_an_enum() {
    let document = format!("[{}null]", "\"c249\",".repeat(99));
    for keyword in ["oneOf", "anyOf"] {
        let branch = |n| format!(r#"{{"type":"string","const":"c{n}","title":"Country {n}"}},"#);
        let branches: String = (0..250).map(branch).collect();
        let schema = format!(r#"{{"items":{{"{keyword}":[{branches}{{"type":"null"}}]}}}}"#);
        let mut steps = Steps::for_input(0);
        compile(&schema).validate(document.as_bytes(), &mut steps).unwrap();
        assert!(steps.used() < 1_000, "{keyword}: {}", steps.used());
    }
}

#[test]
fn unsupported_pattern_rejects_only_the_values_that_it_applies_to() {
    let schema = r#"{"properties":{"a":{"not":{"pattern":"\\p{InGreek}"}}}}"#;
    assert_eq!(validate(schema, r#"{"b":"x"}"#), Ok(()));
    let error = validate(schema, r#"{"a":"x"}"#).unwrap_err();
    assert!(error.starts_with(r"the pattern \p{InGreek} is not supported"), "{error}");
}

#[test]
fn expensive_schemas_and_documents_are_rejected_within_the_limits() {
    let tree = r##"{"anyOf":[{"type":"null"},{"items":{"$ref":"#"}}]}"##;
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    assert_eq!(validate(tree, &nested(127)), Ok(()));
    // Each level evaluates the next level twice.
    let doubling = r##"{"allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}"##;
    let cases = [
        (tree, nested(100_000), "recursion limit"),
        (r##"{"not":{"$ref":"#"}}"##, "1".to_owned(), "nested too deeply"),
        (doubling, nested(60), "too many steps"),
        (
            r#"{"not":{"pattern":"^(a|a(?=a))+\\1b"}}"#,
            format!("\"{}\"", "a".repeat(60)),
            "backtracks",
        ),
        ("{}", format!("[{}0]", "0,".repeat(3_000_000)), "decodes to more than"),
    ];
    for (schema, document, expected) in cases {
        let error = validate(schema, &document).unwrap_err();
        assert!(error.contains(expected), "{schema}: {error}");
    }
    assert!(size_of::<Value<'_>>() <= crate::decoding::VALUE_BYTES);
}
