//! Lists the IDs and names of everything in the shop, one per line.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::kept::shop::Shop;

/// Ends the name of an application's progress topic, which is created some time after an upgrade.
pub const PROGRESS_SUFFIX: &str = "-ottla-progress-changelog";

/// Returns the topics, groups, queries, schemas with their settings, and connectors.
pub fn collect(shop: &Shop) -> Vec<String> {
    let mut lines = Vec::new();
    let mut add = |kind: &str, names: BTreeSet<String>| {
        lines.extend(names.into_iter().map(|name| format!("{kind} {name}")));
    };
    let mut topics = words(&shop.tool("topics", &["--list"]));
    topics.retain(|topic| !topic.ends_with(PROGRESS_SUFFIX));
    add("topic", topics);
    add("group", words(&shop.tool("consumer-groups", &["--list"])));
    let queries = shop.sql.run("SHOW QUERIES;").expect("the server responds");
    let ids = queries.lines().skip(1).filter_map(|line| line.split(',').next());
    add("query", ids.map(str::to_owned).collect());
    let get = |path: &str| shop.registry.request_ok("GET", path, "");
    let schemas: Value =
        serde_json::from_str(&get("/schemas?deleted=true&subjectPrefix=:*:")).expect("valid JSON");
    let schema = |schema: &Value| {
        let kind = schema["schemaType"].as_str().unwrap_or("AVRO");
        format!(
            "{} version {} id {} {kind}",
            text(&schema["subject"]),
            schema["version"],
            schema["id"]
        )
    };
    add("schema", schemas.as_array().expect("a list").iter().map(schema).collect());
    for path in ["/config", "/config/customer", "/mode", "/mode/frozen"] {
        add("registry", [format!("{path} {}", get(path))].into());
    }
    let connectors = shop.connect.request_ok("GET", "/connectors", "");
    add("connectors", [connectors].into());
    lines
}

/// Returns a field of a JSON object.
pub fn field(object: &str, name: &str) -> Option<String> {
    let object: Value = serde_json::from_str(object).ok()?;
    object.get(name).map(text)
}

fn words(output: &str) -> BTreeSet<String> {
    output.split_whitespace().map(str::to_owned).collect()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
