//! Checks that a node exports all metrics and labels used in `docs/monitor.md`, the dashboard and
//! the alert rules.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;
use serde_json::Value;

use super::pages::read;
use super::shell;
use crate::background_jobs::listener_without_keys;
use crate::harness::node::Setup;
use crate::harness::server;
use crate::harness::wait::until;

/// Labels that Prometheus adds to every scraped metric.
const PROMETHEUS_LABELS: [&str; 2] = ["job", "instance"];

/// The labels of each metric, both as bare names and as `name="value"`.
struct Scraped(BTreeMap<String, BTreeSet<String>>);

/// Returns the first capture group of each match.
fn matches(pattern: &str, text: &str) -> Vec<String> {
    let pattern = Regex::new(pattern).expect("a pattern");
    pattern.captures_iter(text).map(|found| found[1].to_owned()).collect()
}

impl Scraped {
    fn parse(page: &str) -> Scraped {
        let label = Regex::new(r#"(\w+)="[^"]*""#).expect("a pattern");
        let mut metrics: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for line in page.lines().filter(|line| !line.starts_with('#')) {
            let name = line.split(['{', ' ']).next().unwrap_or_default();
            let labels = metrics.entry(name.to_owned()).or_default();
            for found in label.captures_iter(line) {
                labels.extend([found[0].to_owned(), found[1].to_owned()]);
            }
        }
        Scraped(metrics)
    }

    /// Returns the metrics and labels in a query and its surrounding text that were not scraped.
    /// `name_*` matches a family of metrics.
    fn lacks(&self, query: &str) -> Vec<String> {
        let mut missing = Vec::new();
        let mut known = BTreeSet::new();
        for name in matches(r"\b((?:kafka|ottla|process)_\w+\*?)", query) {
            let fits = |found: &str| {
                name.strip_suffix('*').map_or(found == name, |family| found.starts_with(family))
            };
            let fitting: Vec<_> = self.0.iter().filter(|(found, _)| fits(found)).collect();
            if fitting.is_empty() {
                missing.push(name.clone());
            }
            known.extend(fitting.into_iter().flat_map(|(_, labels)| labels.iter().cloned()));
        }
        let lists = matches(r"\b(?:by|on|without) \(([^)]*)\)", query);
        let listed = lists.iter().flat_map(|list| list.split(", ")).map(str::to_owned);
        let used = [r#"(\w+="[^"]+")"#, r#"(\w+)(?:=|!=|=~|!~)""#, r"\{\{ ?(?:\$labels\.)?(\w+)"];
        let used = used.into_iter().flat_map(|pattern| matches(pattern, query)).chain(listed);
        let is_added =
            |label: &str| PROMETHEUS_LABELS.contains(&label.split('=').next().unwrap_or(label));
        missing.extend(used.filter(|label| !known.contains(label) && !is_added(label)));
        missing
    }
}

/// Returns the dashboard's queries, each with its legend.
fn dashboard_queries() -> Vec<String> {
    let dashboard = read("packaging/monitoring/grafana-dashboard.json");
    let dashboard: Value = serde_json::from_str(&dashboard).expect("valid JSON");
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let text = |value: &Value| value.as_str().expect("a string").to_owned();
    let targets = list(&dashboard["panels"]).into_iter().flat_map(|panel| list(&panel["targets"]));
    let queries =
        targets.map(|target| text(&target["expr"]) + " " + &text(&target["legendFormat"]));
    let variables = list(&dashboard["templating"]["list"]);
    queries.chain(variables.iter().map(|variable| text(&variable["query"]))).collect()
}

/// Scrapes a node with authentication and object storage, after exercising a producer, a group, a
/// rejected request and a failing job.
fn scrape() -> Scraped {
    let setup = Setup::new();
    let host = *setup.address().ip();
    let store = format!("file://{}", setup.directory().join("store").display());
    let mut setup = setup
        .set("remote.log.storage.system.enable", true)
        .set("ottla.remote.storage.url", store)
        .set("rlmm.config.remote.log.metadata.topic.num.partitions", 1)
        .set(
            "listeners",
            format!("PLAINTEXT://{host}:9092,SASL_PLAINTEXT://{host}:9094,TOKENS://{host}:9095"),
        )
        .set(
            "listener.security.protocol.map",
            "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,TOKENS:SASL_PLAINTEXT",
        )
        .set("sasl.enabled.mechanisms", "SCRAM-SHA-512")
        .set(
            "listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config",
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        )
        .set("ottla.http.listener", format!("{host}:9464"))
        .set("ottla.durability", "fsync")
        .set("ottla.journal.file.bytes", 1 << 22)
        .set("group.initial.rebalance.delay.ms", 0)
        .set("transaction.state.log.num.partitions", 1)
        .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .set("allow.everyone.if.no.acl.found", true);
    for (key, value) in listener_without_keys(&setup) {
        setup.change(&key, value);
    }
    let _node = setup.start();
    let script = format!(
        "at='--bootstrap-server {host}:9092'
         ottla topics $at --create --topic orders --config remote.storage.enable=true
         printf 'first\\nsecond\\n' | ottla console-producer $at --topic orders
         ottla console-consumer $at --topic orders --group shop --from-beginning --max-messages 1
         ottla acls $at --add --allow-principal User:alice --operation All --topic salaries
         ottla topics $at --describe --topic salaries || true
         curl --silent --fail http://{host}:9464/readyz http://{host}:9464/healthz"
    );
    shell::run(setup.directory(), &script);
    until("the job has failed for long enough", || {
        let page =
            shell::run(setup.directory(), &format!("curl --silent http://{host}:9464/metrics"));
        page.contains("ottla_background_jobs_failing 1\n").then(|| Scraped::parse(&page))
    })
}

#[test]
fn each_metric_and_label_of_the_page_the_dashboard_and_the_alerts_is_on_a_node() {
    if server::program("curl", "curl").is_none() {
        return;
    }
    let scraped = scrape();
    let wrong = r#"sum by (topics) (kafka_log_log_size{topic="none", job="a"}) / kafka_log_log_sizes {{group}}"#;
    assert_eq!(scraped.lacks(wrong), ["kafka_log_log_sizes", r#"topic="none""#, "group", "topics"]);

    let alerts = read("packaging/monitoring/prometheus-alerts.yml");
    let sources = [
        dashboard_queries(),
        alerts.split("- alert: ").skip(1).map(str::to_owned).collect(),
        matches(r"`([^`\n]*(?:kafka|ottla|process)_[^`\n]*)`", &read("docs/monitor.md")),
    ];
    assert!(sources.iter().all(|queries| queries.len() >= 10), "{sources:?}");
    let mut missing = Vec::new();
    for query in sources.iter().flatten() {
        missing.extend(scraped.lacks(query).iter().map(|name| format!("{name} in {query}")));
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}
