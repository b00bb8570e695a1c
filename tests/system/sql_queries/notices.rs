//! Warnings about statements that are valid, but may not do what their author expects.

use super::push::create;
use super::server::SqlNode;

#[tokio::test]
async fn continuous_query_that_can_omit_rows_has_one_warning() {
    let sql = SqlNode::start().await;
    for (kind, name, partitions) in
        [("STREAM", "s", 2), ("TABLE", "t", 2), ("TABLE", "u", 2), ("TABLE", "other", 3)]
    {
        create(&sql, kind, name, partitions).await;
    }
    let causes = ["partitioner", "arrive later"];
    let lookup = |table| format!("SELECT s.k, t.v FROM s JOIN {table} t ON s.k = t.k");
    let tables = "SELECT t.k, u.v FROM t JOIN u ON t.k = u.k";
    let trusting = "SET 'ksql.repartition.sources'='false';";
    for (statement, expected) in [
        ("CREATE STREAM a AS SELECT * FROM s;".to_owned(), [false; 2]),
        (format!("{trusting} CREATE STREAM b AS {};", lookup("t")), [true, true]),
        (format!("CREATE STREAM c AS {};", lookup("other")), [false, true]),
        (format!("{trusting} CREATE TABLE d AS {tables};"), [true, false]),
        (format!("CREATE TABLE e AS {tables};"), [false; 2]),
        (format!("{} EMIT CHANGES LIMIT 0;", lookup("t")), [true, true]),
        (format!("{};", lookup("t")), [false; 2]),
    ] {
        let (_, errors) = sql.prompt(&statement);
        assert_eq!(causes.map(|cause| errors.contains(cause)), expected, "{statement}: {errors}");
        assert!(errors.matches("warning:").count() <= 1, "{statement}: {errors}");
    }
}
