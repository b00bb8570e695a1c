//! Tests the Castorm-compatible HTTP source.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use serde_json::{Value, json};

use super::server::HttpServer;
use super::{Platform, with};

/// 2020-01-01T00:00:00Z.
const BEGIN_MS: i64 = 1_577_836_800_000;

fn payloads(values: &[String]) -> Vec<Value> {
    let payload =
        |text: &String| serde_json::from_str::<Value>(text).expect("valid JSON")["payload"].take();
    values.iter().map(payload).collect()
}

/// Simulates a search over documents that share timestamps in pairs. The requested time is
/// inclusive, so each page repeats the end of the previous page. Later documents have an additional
/// field.
fn search(body: &str, documents: i64) -> String {
    let requested =
        serde_json::from_str::<Value>(body).expect("valid JSON")["search_after"][0].as_i64();
    let time = |number: i64| BEGIN_MS + 1000 * (1 + number / 2);
    let hit = |number: i64| {
        let source = if number < 5 { json!({"n": number}) } else { json!({"n": number, "z": [1]}) };
        json!({"_id": number.to_string(), "_source": source, "sort": [time(number)]})
    };
    let found = (0..documents).filter(|number| Some(time(*number)) >= requested);
    json!({"hits": {"hits": found.take(3).map(hit).collect::<Vec<Value>>()}}).to_string()
}

#[test]
fn each_document_comes_once_over_crashes_of_server_and_worker() {
    let documents = Arc::new(AtomicI64::new(5));
    let count = Arc::clone(&documents);
    let mut server = HttpServer::start(move |request, before| match before.len() {
        1 => (503, String::new()),
        _ => (200, search(&request.body, count.load(Ordering::SeqCst))),
    });
    let platform = Platform::start(&["topic"]);
    // The upstream connector's Elasticsearch example, with shorter intervals.
    let config = json!({
        "connector.class": "com.github.castorm.kafka.connect.http.HttpSourceConnector",
        "tasks.max": "1",
        "http.offset.initial": "timestamp=2020-01-01T00:00:00Z",
        "http.request.url": server.url("/index_name/_search"),
        "http.request.method": "POST",
        "http.request.headers": "Content-Type: application/json",
        "http.request.body": "{\"size\": 100, \"sort\": [{\"@timestamp\": \"asc\"}], \"search_after\": [${offset.timestamp?datetime.iso?long}]}",
        "http.response.list.pointer": "/hits/hits",
        "http.response.record.pointer": "/_source",
        "http.response.record.offset.pointer": "key=/_id, timestamp=/sort/0",
        "http.timer.interval.millis": "200",
        "http.timer.catchup.interval.millis": "10",
        "kafka.topic": "topic"
    });
    platform.create("source", &config);
    platform.wait_for_offset("source", "\"key\":\"4\"");
    platform.wait_for_offset("source", "\"timestamp\":\"2020-01-01T00:00:03Z\"");
    server.stop();
    let before = server.wait_for_requests("/", 1).len();
    documents.store(9, Ordering::SeqCst);
    platform.restart_worker();
    platform.create("source", &config);
    platform.status("source", "RUNNING,RUNNING");
    platform.wait_for_status("source", |status| status.contains("cannot read from the source"));
    server.restart();
    platform.wait_for_status("source", |status| !status.contains("warnings"));
    platform.wait_for_offset("source", "\"key\":\"8\"");
    let first = &server.wait_for_requests("/", before + 1)[before];
    assert!(first.body.contains(&format!("[{}]", BEGIN_MS + 3000)), "{first:?}");
    let mut records = payloads(&platform.values("topic", 9));
    records.sort_by_key(|record| record["key"].to_string());
    let keys: Vec<&str> = records.iter().filter_map(|record| record["key"].as_str()).collect();
    assert_eq!(keys, ["0", "1", "2", "3", "4", "5", "6", "7", "8"]);
    let last = json!({"value": "{\"n\":8,\"z\":[1]}", "key": "8", "timestamp": BEGIN_MS + 5000});
    assert_eq!(records[8], last);
}

#[test]
fn the_example_for_jira_works_as_pasted_and_a_bad_element_follows_the_tolerance() {
    let server = HttpServer::start(|request, _| {
        let issue = |id: &str, at: &str| json!({"id": id, "fields": {"updated": at}});
        let mut issues = vec![issue("10002", "2020-05-08T07:56:44.099+0000")];
        issues.extend(request.target.starts_with("/bad").then(|| issue("10003", "yesterday")));
        (200, json!({"total": 1, "issues": issues}).to_string())
    });
    let platform = Platform::start(&["topic", "tolerant"]);
    let config = json!({
        "connector.class": "com.github.castorm.kafka.connect.http.HttpSourceConnector",
        "tasks.max": "1",
        "http.offset.initial": "timestamp=2020-05-08T07:55:44Z",
        "http.request.url": server.url("/rest/api/2/search"),
        "http.request.headers": "Accept: application/json",
        "http.request.params": "jql=updated>=\"${offset.timestamp?datetime.iso?string['yyyy/MM/dd HH:mm']}\" ORDER BY updated ASC&maxResults=100",
        "http.auth.type": "Basic",
        "http.auth.user": "username",
        "http.auth.password": "password",
        "http.response.list.pointer": "/issues",
        "http.response.record.offset.pointer": "key=/id, timestamp=/fields/updated",
        "http.timer.interval.millis": "30000",
        "http.timer.catchup.interval.millis": "1000",
        "kafka.topic": "topic"
    });
    platform.create("sample-search-issues.jira.http.source", &config);
    let bad = json!({"connector.class": "HttpSource", "http.request.url": server.url("/bad")});
    let bad = with(&config, bad);
    platform.create("strict", &bad);
    let tolerant = json!({"errors.tolerance": "all", "kafka.topic": "tolerant"});
    platform.create("tolerant", &with(&bad, tolerant));

    let seen = server.wait_for_requests("/rest", 2);
    for (request, minute) in seen.iter().zip([55, 56]) {
        let query =
            format!("updated%3E=%222020/05/08%2007:{minute}%22%20ORDER%20BY%20updated%20ASC");
        assert_eq!(request.target, format!("/rest/api/2/search?jql={query}&maxResults=100"));
        assert_eq!(request.header("authorization"), "Basic dXNlcm5hbWU6cGFzc3dvcmQ=");
        assert_eq!(request.header("accept"), "application/json");
    }
    let status = platform.status("strict", "RUNNING,FAILED");
    let reason = "element 1 of the response has a timestamp that is invalid";
    assert!(status.contains(reason) && !status.contains("yesterday"), "{status}");
    platform.wait_for_status("tolerant", |status| {
        status.contains("skipped an element") && !status.contains("yesterday")
    });
    for topic in ["topic", "tolerant"] {
        let records = payloads(&platform.values(topic, 1));
        assert_eq!((records.len(), &records[0]["key"]), (1, &json!("10002")));
        assert_eq!(records[0]["timestamp"], 1_588_924_604_099_i64);
    }
}
