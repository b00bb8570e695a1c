//! Tests the Aiven-compatible and Confluent-compatible HTTP sinks.

use std::time::Duration;

use ottla_connect::Plugins;
use ottla_connectors::{AivenHttpSink, ConfluentHttpSink};
use serde_json::{Value, json};

use super::server::{HttpServer, RecordedRequest};
use super::{Platform, with};

const TEXT: &str = "org.apache.kafka.connect.storage.StringConverter";

fn aiven(topic: &str, url: &str) -> Value {
    json!({
        "connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector",
        "topics": topic, "http.url": url, "http.authorization.type": "none",
        "key.converter": TEXT, "value.converter": TEXT, "retry.backoff.ms": 10,
    })
}

fn confluent(topic: &str, url: &str) -> Value {
    json!({
        "connector.class": "io.confluent.connect.http.HttpSinkConnector",
        "topics": topic, "http.api.url": url,
        "key.converter": TEXT, "value.converter": TEXT, "retry.backoff.ms": 10,
    })
}

fn bodies(seen: &[RecordedRequest]) -> Vec<&str> {
    seen.iter().map(|request| request.body.as_str()).collect()
}

fn summarize(seen: &[RecordedRequest]) -> Vec<String> {
    let line = |one: &RecordedRequest| {
        format!("{} {} {} {}", one.method, one.target, one.body, one.status)
    };
    seen.iter().map(line).collect()
}

/// Wraps `payload` for JsonConverter, with a schema of string fields.
fn with_schema(payload: &Value) -> String {
    let names = payload.as_object().expect("an object").keys();
    let fields: Vec<Value> = names.map(|name| json!({"field": name, "type": "string"})).collect();
    json!({"schema": {"type": "struct", "fields": fields}, "payload": payload}).to_string()
}

#[test]
fn quick_starts_of_both_sinks_work_as_pasted() {
    let server = HttpServer::start(|request, _| (201, format!("got {}", request.body)));
    let platform = Platform::start(&["domain_a.users", "http-messages"]);
    // The schema changes within a batch.
    let users = [json!({"a": "1"}), json!({"a": "2", "b": "x"}), json!({"b": "y"})];
    let users = users.map(|user| with_schema(&user));
    platform.write("domain_a.users", &users.each_ref().map(|user| ("ann", user.as_str())));
    platform.write("http-messages", &[("", "1"), ("", ""), ("", "2")]);
    let aiven_config = json!({
        "connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector",
        "topics.regex": "domain_a.*",
        "http.authorization.type": "none",
        "http.url": server.url("/aiven"),
        "batching.enabled": true,
        "batch.max.size": 2,
        "tasks.max": "1",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter"
    });
    platform.create("http-sink-test", &aiven_config);
    let confluent_config = json!({
        "topics": "http-messages",
        "tasks.max": "1",
        "connector.class": "io.confluent.connect.http.HttpSinkConnector",
        "http.api.url": server.url("/api/messages"),
        "value.converter": "org.apache.kafka.connect.storage.StringConverter",
        "confluent.topic.bootstrap.servers": platform.node.address,
        "confluent.topic.replication.factor": "1",
        "reporter.bootstrap.servers": platform.node.address,
        "reporter.result.topic.name": "success-responses",
        "reporter.result.topic.replication.factor": "1",
        "reporter.error.topic.name": "error-responses",
        "reporter.error.topic.replication.factor": "1"
    });
    platform.create("HttpSink", &confluent_config);
    let batches = ["{\"a\":\"1\"}\n{\"a\":\"2\",\"b\":\"x\"}\n", "{\"b\":\"y\"}\n"];
    assert_eq!(bodies(&server.wait_for_requests("/aiven", 2)), batches);
    let expected = ["POST /api/messages 1 201", "POST /api/messages 2 201"];
    assert_eq!(summarize(&server.wait_for_requests("/api", 2)), expected);
    assert_eq!(platform.values("success-responses", 2), ["\"got 1\"", "\"got 2\""]);

    for (extra, words) in [
        (json!({"connector.class": "HttpSink"}), "More than one connector matches alias HttpSink."),
        (json!({"connector.class": "HttpSinkConnector"}), "name='io.aiven.kafka.connect.http."),
        (json!({"connector.class": "HttpSinkConnector"}), "name='io.confluent.connect.http."),
        (
            json!({"regex.patterns": "xyzzy"}),
            "regex.patterns: use transforms, batch.prefix and batch.suffix",
        ),
        (json!({"http.api.url": server.url("${key}")}), "only in the path and query"),
        (json!({"http.api.url": server.url("").replace("//", "//u:xyzzy@")}), "their own settings"),
    ] {
        let (status, response) = platform.try_create("refused", &with(&confluent_config, extra));
        assert!(
            status == 400 && response.contains(words) && !response.contains("xyzzy"),
            "{response}"
        );
    }
    for (name, key) in [("JdbcSink", "pk.mode"), ("JdbcSourceConnector", "topic.prefix")] {
        let (status, keys) =
            platform.request("GET", &format!("/connector-plugins/{name}/config"), None);
        assert!(status == 200 && keys.contains(&format!("\"{key}\"")), "{keys}");
    }
}

#[test]
fn a_connector_that_is_added_later_goes_before_fallbacks() {
    let fallbacks = Plugins::default().with_sink(AivenHttpSink).with_sink(ConfluentHttpSink);
    let plugins = Plugins::default().with_fallbacks(fallbacks);
    assert!(plugins.find("HttpSink").is_none());
    let plugins = plugins.with_sink(ConfluentHttpSink);
    let found = plugins.find("HttpSink").map(|plugin| plugin.connector().class());
    assert_eq!(found, Some("io.confluent.connect.http.HttpSinkConnector"));
    assert_eq!(plugins.list(false).elements().len(), 2, "each class is listed once");
}

#[test]
fn rejected_batches_are_sent_record_by_record_in_order() {
    let server = HttpServer::start(|request, before| {
        let is_first = !before.iter().any(|one| one.body == request.body);
        match request.body.as_str() {
            body if body.contains("bad") => (422, "no such thing".to_owned()),
            "[\"3\"]" if is_first => (429, String::new()),
            "poison" => (500, String::new()),
            _ => (200, String::new()),
        }
    });
    let platform = Platform::start(&["a-b", "strict", "poison", "dead"]);
    let records = [("k/1", "1"), ("k/1", "bad"), ("k/1", "3"), ("", "keyless"), ("k/1", "")];
    platform.write("a-b", &records);
    platform.write("strict", &[("", "first"), ("", "bad"), ("", "never")]);
    platform.write("poison", &[("", "poison"), ("", "next")]);
    let extra = json!({
        "request.method": "put", "request.body.format": "json", "batch.max.size": 10,
        "behavior.on.null.values": "delete", "headers": "A: 1|B:2",
        "auth.type": "BASIC", "connection.user": "admin", "connection.password": "password",
        "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "dead",
        "reporter.bootstrap.servers": platform.node.address, "reporter.result.topic.name": "",
    });
    let url = server.url("/all/${topic}/${key}");
    platform.create("all", &with(&confluent("a-b", &url), extra));
    platform.create("strict", &aiven("strict", &server.url("/strict")));
    let extra = json!({"max.retries": 1, "behavior.on.error": "log"});
    platform.create("poison", &with(&confluent("poison", &server.url("/poison")), extra));

    let seen = server.wait_for_requests("/all", 6);
    let expected = [
        r#"PUT /all/a-b/k%2F1 ["1","bad","3"] 422"#,
        r#"PUT /all/a-b/k%2F1 ["1"] 200"#,
        r#"PUT /all/a-b/k%2F1 ["bad"] 422"#,
        r#"PUT /all/a-b/k%2F1 ["3"] 429"#,
        r#"PUT /all/a-b/k%2F1 ["3"] 200"#,
        "DELETE /all/a-b/k%2F1  200",
    ];
    assert_eq!(summarize(&seen), expected);
    assert!(seen[4].at - seen[3].at >= Duration::from_secs(2), "Retry-After");
    let headers = ["authorization", "content-type", "a", "b"].map(|name| seen[0].header(name));
    assert_eq!(headers, ["Basic YWRtaW46cGFzc3dvcmQ=", "application/json", "1", "2"]);
    assert_eq!(platform.values("dead", 2), ["bad", "keyless"]);
    let errors = platform.values("all-error", 2);
    assert!(errors[0].contains("422") && errors[0].contains("no such thing"), "{errors:?}");
    platform.wait_for_offset("all", "\"kafka_offset\":5");

    let status = platform.status("strict", "RUNNING,FAILED");
    assert!(status.contains("at topic strict, partition 0, offset 1"), "{status}");
    assert_eq!(bodies(&server.wait_for_requests("/strict", 2)), ["first", "bad"]);
    assert_eq!(bodies(&server.wait_for_requests("/poison", 3)), ["poison", "poison", "next"]);
}

#[test]
fn an_outage_does_not_use_up_the_retries_of_a_listed_status() {
    let server = HttpServer::start(|_, before| match before.len() {
        0..11 => (503, String::new()),
        11 => (404, String::new()),
        _ => (200, String::new()),
    });
    let platform = Platform::start(&["t"]);
    platform.write("t", &[("", "first"), ("", "second")]);
    let extra =
        json!({"retry.on.status.codes": "400-", "retry.backoff.ms": 1, "errors.tolerance": "all"});
    platform.create("sink", &with(&confluent("t", &server.url("/t")), extra));
    assert_eq!(bodies(&server.wait_for_requests("/t", 13))[12], "first");
}

#[test]
fn tokens_are_renewed_and_rejected_logins_make_no_dead_letters() {
    let server = HttpServer::start(|request, before| {
        let login = request.header("authorization");
        let earlier = before.iter().filter(|one| one.target == request.target).count();
        match request.target.as_str() {
            "/token/wrong" => {
                (400, format!(r#"{{"error":"invalid_client","in":"{}"}}"#, request.body))
            }
            target if target.starts_with("/token") => {
                (200, format!(r#"{{"access_token":"t{earlier}","expires_in":3600}}"#))
            }
            _ if login == "Bearer t1" || (login == "Bearer t0" && request.body == "1") => {
                (200, String::new())
            }
            _ => (401, format!("{login} is not valid")),
        }
    });
    let platform = Platform::start(&["t"]);
    platform.write("t", &[("", "1"), ("", "2"), ("", "3")]);
    let client = json!({"oauth2.client.id": "id", "oauth2.client.secret": "xyzzy&"});
    let client = with(&client, json!({"errors.tolerance": "all"}));
    let by_aiven = |token: &str, path: &str| {
        let extra = json!({
            "http.authorization.type": "oauth2", "oauth2.access.token.url": server.url(token),
            "oauth2.client.authorization.mode": "URL",
        });
        with(&aiven("t", &server.url(path)), with(&client, extra))
    };
    platform.create("aiven", &by_aiven("/token/aiven", "/aiven"));
    platform.create("wrong", &by_aiven("/token/wrong", "/wrong"));
    let extra = json!({"auth.type": "OAUTH2", "oauth2.token.url": server.url("/token/confluent")});
    let config = with(&confluent("t", &server.url("/confluent")), with(&client, extra));
    platform.create("confluent", &config);
    let extra =
        json!({"http.authorization.type": "static", "http.headers.authorization": "Key xyzzy"});
    platform.create("static", &with(&aiven("t", &server.url("/static")), with(&client, extra)));

    for (path, form, login) in [
        ("/aiven", "&client_id=id&client_secret=xyzzy%26", ""),
        ("/confluent", "&scope=any", "Basic aWQ6eHl6enkm"),
    ] {
        let expected = ["1 200", "2 401", "2 200", "3 200"].map(|end| format!("POST {path} {end}"));
        assert_eq!(summarize(&server.wait_for_requests(path, 4)), expected);
        let tokens = server.wait_for_requests(&format!("/token{path}"), 2);
        let form = format!("grant_type=client_credentials{form}");
        assert_eq!(bodies(&tokens), [form.as_str(); 2]);
        assert_eq!(tokens[0].header("authorization"), login);
    }
    for (name, words) in [("wrong", "400 Bad Request: invalid_client"), ("static", "401")] {
        let status = platform.status(name, "RUNNING,FAILED");
        assert!(status.contains(words) && !status.contains("xyzzy"), "{status}");
    }
    let error = server.wait_for_requests("/static", 1);
    assert_eq!((error.len(), error[0].header("authorization")), (1, "Key xyzzy"));
}

#[test]
fn no_record_is_lost_over_crashes_of_server_and_worker() {
    // The server reports that it is busy for the third record until the fourth request.
    let mut server = HttpServer::start(|request, before| {
        let is_busy = request.body == "3" && before.len() < 3;
        (if is_busy { 503 } else { 200 }, String::new())
    });
    let platform = Platform::start(&["t"]);
    let config = aiven("t", &server.url("/"));
    platform.write("t", &[("", "1"), ("", "2"), ("", "3")]);
    platform.create("sink", &config);
    platform.wait_for_offset("sink", "\"kafka_offset\":3");
    server.stop();
    platform.write("t", &[("", "4"), ("", "5")]);
    // A sink without retries proves that the port is closed, and has read the same records as the
    // other sink.
    let impatient = json!({"max.retries": 0, "errors.tolerance": "all"});
    platform.create("impatient", &with(&config, impatient));
    let status = platform.status("impatient", "RUNNING,FAILED");
    assert!(status.contains("could not connect"), "{status}");
    platform.status("sink", "RUNNING,RUNNING");
    platform.restart_worker();
    platform.create("sink", &config);
    platform.status("sink", "RUNNING,RUNNING");
    server.restart();
    platform.wait_for_offset("sink", "\"kafka_offset\":5");
    assert_eq!(bodies(&server.wait_for_requests("/", 6)), ["1", "2", "3", "3", "4", "5"]);
}

#[test]
fn nulls_are_kept_and_retries_and_skips_are_reported() {
    let mut server = HttpServer::start(|_, _| (400, String::new()));
    server.stop();
    let platform = Platform::start(&["t"]);
    let field = json!({"field": "n", "type": "int32", "optional": true, "default": 10});
    let value = json!({"schema": {"type": "struct", "fields": [field]}, "payload": {"n": null}});
    platform.write("t", &[("", &value.to_string())]);
    let settings = json!({
        "value.converter": "JsonConverter",
        "request.body.format": "json", "behavior.on.error": "ignore",
    });
    let config = |path: &str| with(&confluent("t", &server.url(path)), settings.clone());
    let replacing = with(&config("/default"), json!({"replace.null.with.default": true}));
    platform.create("default", &replacing);
    platform.create("kept", &config("/kept"));
    let incomplete = with(&config("/"), json!({"name": "new", "auth.type": "BASIC"})).to_string();
    let (_, response) =
        platform.request("PUT", "/connector-plugins/HttpSink/config/validate", Some(&incomplete));
    assert!(response.contains("Missing required configuration"), "{response}");
    platform.wait_for_status("kept", |status| status.contains("retrying"));
    server.restart();
    assert_eq!(bodies(&server.wait_for_requests("/default", 1)), [r#"[{"n":10}]"#]);
    assert_eq!(bodies(&server.wait_for_requests("/kept", 1)), [r#"[{"n":null}]"#]);
    platform.wait_for_status("kept", |status| {
        status.contains("by behavior.on.error") && !status.contains("retrying")
    });
}
