//! The names and types that PostgreSQL's language infers for a topic of JSON objects.

use ottla_sql::types::column_list;
use ottla_sql::undeclared::{InferredSource, Sample, TopicDescription};

use super::*;

const SAMPLE: [&str; 2] = [
    r#"{"anonymousId":"a","at":"2024-01-01T10:00:00.000001+02:00","local":"2024-01-01T10:00:00","Page":{"URL":"/"}}"#,
    r#"{"anonymousID":"b","at":"2024-01-01T08:00:00Z"}"#,
];

fn records(values: &[&str]) -> Vec<(String, TestRecord)> {
    values.iter().map(|value| test_record(&("events", b"k", value, 0))).collect()
}

fn inferred(values: &[&str], language: Language) -> InferredSource {
    let mut sample = Sample::default();
    input_records(&records(values)).for_each(|record| sample.add(&record));
    let topic = TopicDescription {
        name: "events".to_owned(),
        partitions: 1,
        replicas: 1,
        is_compacted: Some(false),
    };
    InferredSource::new("EVENTS", &topic, sample, &MemorySchemas::default(), language)
        .expect("a source")
}

/// Runs a query over `values`, with the columns of [`SAMPLE`].
fn rows(select: &str, values: &[&str]) -> Result<Vec<String>, String> {
    let mut engine = engine();
    engine
        .catalog
        .sources
        .insert("EVENTS".to_owned(), inferred(&SAMPLE, Language::Postgresql).source);
    select_rows(&engine, select, &records(values))
}

#[test]
fn only_postgresql_keeps_spellings_and_infers_times() {
    let columns = |values: &[&str], language| {
        column_list(&inferred(values, language).source.columns).replace('`', "")
    };
    assert_eq!(
        columns(&SAMPLE, Language::Postgresql),
        "rowkey STRING KEY, anonymousId STRING, at TIMESTAMPTZ, local STRING, Page STRUCT<URL STRING>"
    );
    assert_eq!(
        columns(&SAMPLE, Language::Ksqldb),
        "ROWKEY STRING KEY, ANONYMOUSID STRING, AT STRING, LOCAL STRING, PAGE STRUCT<URL STRING>"
    );
    let mixed = [SAMPLE[1], r#"{"at":"soon"}"#];
    assert!(columns(&mixed, Language::Postgresql).ends_with("at STRING"));
}

#[test]
fn unquoted_names_find_fields_in_any_case() {
    let select = "SELECT anonymousid, page->url, at::text FROM events ORDER BY at;";
    assert_eq!(
        rows(select, &SAMPLE).expect(select),
        ["b|null|2024-01-01 08:00:00+00", "a|/|2024-01-01 08:00:00.000001+00"]
    );
}

#[test]
fn later_value_that_is_no_time_with_an_offset_fails_the_queries_that_read_it() {
    for value in [r#""2024-01-01T10:00:00""#, r#""2024-01-01""#, r#""soon""#, "1704103200000"] {
        let record = format!(r#"{{"anonymousId":"c","at":{value}}}"#);
        let error = rows("SELECT at FROM events;", &[&record]).expect_err(value);
        assert!(error.contains("does not fit the inferred type TIMESTAMPTZ"), "{error}");
        assert_eq!(rows("SELECT anonymousId FROM events;", &[&record]).expect(value), ["c"]);
    }
}

#[test]
fn declaration_reads_the_same_rows() {
    let declaration = inferred(&SAMPLE, Language::Postgresql).declaration();
    let mut engine = engine();
    engine.topics.insert("events".to_owned(), TopicSize { partitions: 1, replicas: 1 });
    run(&mut engine, &declaration);
    let select = "SELECT rowkey, anonymousId, at, local, page->url FROM events;";
    let sampled = &SAMPLE[..1];
    assert_eq!(
        select_rows(&engine, select, &records(sampled)).expect(&declaration),
        rows(select, sampled).expect(select)
    );
}
