//! Tests for push queries in a service with several servers.

use super::*;

#[test]
fn push_queries_are_listed_and_terminated_from_any_server() {
    let cluster = Cluster::start();
    let server = |directory| {
        TestServer::new(&cluster, cluster.config("push_", "http://127.0.0.1:9", directory))
    };
    let mut first = server("push-1");
    let mut second = server("push-2");
    // Servers find each other through the groups of their persistent queries.
    first.run(
        "CREATE STREAM a (k INT KEY, v INT) WITH (KAFKA_TOPIC='push-input', VALUE_FORMAT='JSON', PARTITIONS=2);
         CREATE TABLE c AS SELECT k, COUNT(*) AS n FROM a GROUP BY k;",
    );
    let address = first.server.as_ref().expect("a running server").addresses[0].to_string();
    std::thread::scope(|scope| {
        let client = scope.spawn(|| {
            let query = body("SELECT v FROM a EMIT CHANGES;");
            cluster.send(&address, Method::POST, "/query", "application/vnd.ksql.v1+json", query).1
        });
        let start = Instant::now();
        let id = loop {
            if let Some(id) = second.ids().into_iter().find(|id| id.starts_with("transient_")) {
                break id;
            }
            assert!(start.elapsed() < WAIT_TIMEOUT, "the push query is not listed");
            std::thread::sleep(POLL_INTERVAL);
        };
        let described = second.run(&format!("EXPLAIN {id};")).to_string();
        assert!(
            described.contains(r#""queryType":"PUSH""#) && described.contains("SELECT v"),
            "{described}"
        );
        second.run(&format!("TERMINATE {id};"));
        assert!(client.join().expect("a response").contains("Query Terminated"));
        assert_eq!(first.ids(), ["CTAS_C_1"]);
        assert!(first.rejection(&format!("TERMINATE {id};")).starts_with("Unknown queryId"));
    });
    first.stop();
    second.stop();
    cluster.stop();
}
