//! Classifies cases into ten steps of increasing difficulty, by the features that they need.

use std::collections::{BTreeMap, HashSet};
use std::sync::Mutex;

use fancy_regex::Regex;
use ottla_sql::json::Json;

/// Number of steps.
pub const COUNT: usize = 10;

const FORMATS: [&str; 8] =
    ["AVRO", "JSON_SR", "PROTOBUF", "PROTOBUF_NOSR", "JSON", "DELIMITED", "KAFKA", "NONE"];
const TEST_FUNCTIONS: &str = "BAD_UDF TEST_UDF TOSTRUCT WHENCONDITION WHENRESULT TEST_UDTF THROWING_UDTF TEST_UDAF \
                              GENERIC_VAR_ARG MID_VAR_ARG MULTI_ARG FOUR_ARG FIVE_ARG OBJ_COL_ARG VAR_ARG";
const TABLE_FUNCTIONS: &str = "EXPLODE CUBE_EXPLODE TEST_UDTF THROWING_UDTF";
const NOT_FUNCTIONS: &str = "AND ARRAY AS BETWEEN BIGINT BOOLEAN BY CAST DECIMAL DOUBLE ELSE FROM HAVING HEADER HOPPING \
                             IN INT INTEGER LIKE MAP NOT ON OR SELECT SESSION STRING STRUCT THEN TUMBLING VALUES VARCHAR \
                             WHEN WHERE WITH WITHIN";
const TIME_WORDS: &str = r"\b(DATE|TIME|TIMESTAMP|CONVERT_TZ|(FORMAT|PARSE)_(DATE|TIME|TIMESTAMP)|DATE(ADD|SUB)|TIME(ADD|SUB)|TIMESTAMP(ADD|SUB|TOSTRING|_FORMAT)|(STRINGTO|UNIX_)(DATE|TIMESTAMP)|DATETOSTRING|FROM_(DAYS|UNIXTIME))\b";

/// Cache of compiled patterns.
static PATTERNS: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());

fn compiled(pattern: &str) -> Regex {
    let mut patterns = PATTERNS.lock().expect("no panics");
    let make = || Regex::new(pattern).expect("a pattern");
    patterns.entry(pattern.to_owned()).or_insert_with(make).clone()
}

fn has(pattern: &str, text: &str) -> bool {
    compiled(pattern).is_match(text).expect("a response")
}

fn captures_of(pattern: &str, text: &str) -> Vec<String> {
    let pattern = compiled(pattern);
    let captures = pattern.captures_iter(text).map(|captures| captures.expect("a response"));
    captures.filter_map(|captures| Some(captures.get(1)?.as_str().to_owned())).collect()
}

fn replaced(pattern: &str, text: &str, by: &str) -> String {
    compiled(pattern).replace_all(text, by).into_owned()
}

/// Returns the first step that covers all features of a case.
pub fn step(
    file: &str,
    case: &Json,
    statements: &[String],
    properties: &[(String, String)],
) -> usize {
    let sql = statements.join("\n").to_uppercase();
    let plain = replaced("'[^']*'", &sql, "''");
    let mut formats: HashSet<String> =
        captures_of(r"FORMAT\s*=\s*'(\w+)'", &sql).into_iter().collect();
    formats.extend(
        properties
            .iter()
            .filter(|(name, _)| name.contains("default.format"))
            .map(|(_, value)| value.to_uppercase()),
    );
    formats.retain(|format| FORMATS.contains(&&format[..]));
    let body = replaced(
        "\\b(STREAM|TABLE|INTO|VALUES)\\s+(IF NOT EXISTS\\s+)?[`\"]?[\\w-]+[`\"]?\\s*\\(",
        &plain,
        " ",
    );
    let mut called: HashSet<String> =
        captures_of("(?<![\\w`\".])([A-Z_]\\w*)\\s*\\(", &body).into_iter().collect();
    called.retain(|name| !NOT_FUNCTIONS.split_whitespace().any(|other| other == name));
    let calls = |names: &str| names.split_whitespace().any(|name| called.contains(name));
    let joins = plain
        .split(';')
        .map(|statement| captures_of(r"\b(JOIN)\b", statement).len())
        .max()
        .unwrap_or(0);
    let topics = case.get("topics").map_or(&[][..], Json::elements).iter().flat_map(Json::members);
    let has_ids = topics
        .into_iter()
        .any(|(name, _)| name.contains("SchemaId") || name.contains("References"));
    if case.get("expectedException").is_some() || case.get("expectedError").is_some() {
        return 10;
    }
    if joins > 1
        || joins > 0 && file.starts_with("fk-")
        || has(r"SCHEMA_ID\b|SCHEMA_FULL_NAME", &plain)
        || has_ids
        || calls(TEST_FUNCTIONS)
    {
        return 9;
    }
    if ["AVRO", "JSON_SR", "PROTOBUF", "PROTOBUF_NOSR"]
        .iter()
        .any(|format| formats.contains(*format))
    {
        return 8;
    }
    if joins == 1 {
        return 7;
    }
    if has(r"\bWINDOW\s+\w*\s*\(?|WINDOW_TYPE|\bEMIT FINAL\b", &plain) {
        return 6;
    }
    if plain.contains("PARTITION BY")
        || plain.contains("INSERT INTO")
        || calls(TABLE_FUNCTIONS)
        || has(r"\bHEADERS?\b", &plain)
        || has(
            r"\b(DROP|ALTER|TYPE|ASSERT|OR REPLACE|SOURCE (STREAM|TABLE)|IF NOT EXISTS)\b",
            &plain,
        )
        || has(r"\bROW(OFFSET|PARTITION)\b", &plain)
        || has(r"\bKEY\s*,[^;]*\bKEY\b", &plain)
    {
        return 5;
    }
    if plain.contains("GROUP BY") || has(r"\bCREATE\s+(OR REPLACE\s+)?(SOURCE\s+)?TABLE\b", &plain)
    {
        return 4;
    }
    if has(TIME_WORDS, &plain) || has(r"\bTIMESTAMP\s*=", &plain) {
        return 3;
    }
    let is_nested = has(r"\b(ARRAY|MAP|STRUCT)\b|=>|\bCASE\b|\bCAST\b", &plain);
    if is_nested || !called.is_empty() { 2 } else { 1 }
}
