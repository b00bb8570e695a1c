//! The allowed dependencies between crates. They point from higher to lower layers and form no
//! cycles.

use super::Finding;
use super::source::Tree;

/// Each crate and the crates that it may depend on. `cli` may depend on all of them.
const ARROWS: &[(&str, &[&str])] = &[
    ("java", &[]),
    ("ids", &[]),
    ("time", &[]),
    ("wire", &["java"]),
    ("re2", &[]),
    ("settings", &["java"]),
    ("text-files", &[]),
    ("config-providers", &["text-files"]),
    ("clock", &["time"]),
    ("world", &["time", "clock"]),
    ("supervision", &["time", "clock"]),
    ("state-machine", &["time"]),
    ("dns", &[]),
    ("kerberos", &[]),
    ("security", &["wire", "java", "kerberos"]),
    ("tls", &["security"]),
    ("http-client", &["tls"]),
    ("aws", &["java", "clock", "http-client"]),
    (
        "connection",
        &["wire", "settings", "clock", "dns", "kerberos", "security", "tls", "http-client", "aws"],
    ),
    ("object-store", &["world", "http-client", "aws"]),
    ("file-formats", &[]),
    ("wal", &["ids", "wire", "world"]),
    ("log", &["ids", "wire", "world", "wal"]),
    ("tiered", &["ids", "wire", "java", "world", "log", "object-store"]),
    ("diskless", &["ids", "wire", "world", "log", "object-store", "tiered"]),
    ("metadata", &["ids", "wire", "java", "settings", "text-files", "re2"]),
    ("balancer", &["ids", "time", "wire", "re2"]),
    (
        "controller",
        &["ids", "time", "wire", "java", "metadata", "state-machine", "security", "balancer"],
    ),
    ("transaction-coordinator", &["time", "ids", "wire", "metadata", "state-machine"]),
    ("share-coordinator", &["ids", "time", "wire", "metadata", "state-machine"]),
    ("group-coordinator", &["ids", "time", "wire", "java", "metadata", "state-machine", "re2"]),
    ("registry", &["time", "java", "state-machine"]),
    ("raft", &["ids", "time", "wire"]),
    ("share-partition", &["time"]),
    ("audit", &["wire"]),
    ("audit-recorder", &["wire", "world", "supervision", "audit"]),
    ("http-server", &["audit", "java", "settings", "text-files", "security", "tls", "supervision"]),
    (
        "replicas",
        &[
            "ids",
            "time",
            "wire",
            "world",
            "connection",
            "log",
            "metadata",
            "security",
            "object-store",
            "tiered",
            "diskless",
            "supervision",
            "java",
        ],
    ),
    (
        "coordinator-runtime",
        &[
            "time",
            "ids",
            "wire",
            "java",
            "world",
            "connection",
            "log",
            "state-machine",
            "metadata",
            "group-coordinator",
            "transaction-coordinator",
            "share-coordinator",
            "replicas",
            "supervision",
        ],
    ),
    (
        "broker",
        &[
            "audit",
            "audit-recorder",
            "time",
            "ids",
            "wire",
            "world",
            "connection",
            "log",
            "metadata",
            "transaction-coordinator",
            "share-coordinator",
            "group-coordinator",
            "replicas",
            "coordinator-runtime",
            "security",
            "share-partition",
            "tiered",
            "supervision",
        ],
    ),
    (
        "schema-validation",
        &[
            "wire",
            "metadata",
            "coordinator-runtime",
            "broker",
            "registry",
            "registry-client",
            "supervision",
        ],
    ),
    (
        "node-network",
        &[
            "audit",
            "broker",
            "connection",
            "coordinator-runtime",
            "kerberos",
            "log",
            "metadata",
            "raft",
            "ids",
            "time",
            "wire",
            "world",
            "security",
            "tls",
            "http-client",
            "http-server",
            "supervision",
        ],
    ),
    (
        "node",
        &[
            "audit",
            "audit-recorder",
            "ids",
            "time",
            "wire",
            "world",
            "connection",
            "log",
            "state-machine",
            "metadata",
            "group-coordinator",
            "transaction-coordinator",
            "share-coordinator",
            "replicas",
            "coordinator-runtime",
            "broker",
            "controller",
            "balancer",
            "raft",
            "object-store",
            "tiered",
            "diskless",
            "security",
            "http-client",
            "http-server",
            "supervision",
            "schema-validation",
            "iceberg-progress",
            "node-network",
        ],
    ),
    (
        "test-cluster",
        &[
            "ids",
            "wire",
            "java",
            "world",
            "metadata",
            "security",
            "group-coordinator",
            "broker",
            "node",
            "http-server",
            "supervision",
        ],
    ),
    (
        "client-core",
        &["time", "wire", "java", "settings", "clock", "connection", "security", "tls"],
    ),
    ("producer", &["wire", "client-core"]),
    ("consumer", &["wire", "java", "client-core"]),
    ("client", &["client-core", "producer", "consumer"]),
    ("state-topic", &["client"]),
    ("audit-client", &["audit", "time", "client"]),
    ("registry-client", &["text-files", "registry", "security", "tls", "http-client"]),
    (
        "registry-server",
        &[
            "audit",
            "settings",
            "registry",
            "http-client",
            "client",
            "state-topic",
            "tls",
            "http-server",
        ],
    ),
    ("serializers", &["wire", "registry", "registry-client"]),
    ("tool-options", &["wire", "java", "text-files", "config-providers", "security", "client"]),
    (
        "cluster-view",
        &[
            "audit",
            "balancer",
            "time",
            "java",
            "metadata",
            "security",
            "client-core",
            "client",
            "registry",
            "registry-client",
            "serializers",
            "settings",
            "tls",
            "http-client",
        ],
    ),
    ("cluster-view-sql", &["cluster-view", "http-client", "java", "sql"]),
    (
        "web-console",
        &[
            "audit",
            "audit-client",
            "client",
            "cluster-view",
            "http-client",
            "http-server",
            "cluster-view-sql",
        ],
    ),
    (
        "tools",
        &["wire", "java", "re2", "metadata", "security", "client", "tool-options", "cluster-view"],
    ),
    (
        "console-tools",
        &[
            "wire",
            "java",
            "clock",
            "client",
            "serializers",
            "tool-options",
            "cluster-view",
            "cluster-view-sql",
        ],
    ),
    ("streams-core", &["java", "settings"]),
    ("streams", &["java", "settings", "client", "streams-core", "supervision"]),
    ("sql", &["java", "registry", "streams-core"]),
    (
        "sql-server",
        &[
            "audit",
            "time",
            "java",
            "settings",
            "text-files",
            "registry",
            "registry-client",
            "client",
            "state-topic",
            "streams",
            "sql",
            "tls",
            "http-client",
            "http-server",
        ],
    ),
    ("sql-prompt", &["tool-options", "http-client", "sql", "tls"]),
    ("connect-api", &["java", "settings"]),
    ("connect-warnings", &[]),
    (
        "connect",
        &[
            "audit",
            "audit-client",
            "time",
            "java",
            "settings",
            "text-files",
            "config-providers",
            "client",
            "state-topic",
            "connect-api",
            "connect-warnings",
            "connection",
            "tls",
            "http-client",
            "http-server",
        ],
    ),
    ("connector-program", &["connect-api"]),
    (
        "registry-converters",
        &["java", "registry", "registry-client", "serializers", "connect-api", "connect-warnings"],
    ),
    (
        "connectors-common",
        &["client", "connect-api", "connect-warnings", "http-client", "java", "time", "tls"],
    ),
    ("connectors-cdc", &["client", "connect-api", "connect-warnings", "connectors-common", "time"]),
    (
        "connectors-postgres",
        &["connect-api", "connect-warnings", "connectors-cdc", "connectors-common", "tls"],
    ),
    (
        "connectors-mysql",
        &[
            "client",
            "connect-api",
            "connect-warnings",
            "connectors-cdc",
            "connectors-common",
            "java",
            "tls",
        ],
    ),
    (
        "connectors-jdbc",
        &[
            "connect-api",
            "connect-warnings",
            "connectors-cdc",
            "connectors-common",
            "connectors-mysql",
            "connectors-postgres",
        ],
    ),
    ("connectors-mongodb", &["connect-api", "connect-warnings", "connectors-common", "dns", "tls"]),
    ("connectors-redis", &["connect-api", "connect-warnings", "connectors-common", "tls"]),
    (
        "connectors-clickhouse",
        &["connect-api", "connect-warnings", "connectors-common", "http-client", "tls"],
    ),
    (
        "connectors-opensearch",
        &["connect-api", "connect-warnings", "connectors-common", "http-client", "tls"],
    ),
    (
        "connectors-s3",
        &[
            "connect-api",
            "connect-warnings",
            "connectors-common",
            "file-formats",
            "java",
            "object-store",
            "registry-converters",
        ],
    ),
    (
        "connectors",
        &[
            "client",
            "connect-api",
            "connect-warnings",
            "connectors-clickhouse",
            "connectors-common",
            "connectors-jdbc",
            "connectors-mongodb",
            "connectors-mysql",
            "connectors-opensearch",
            "connectors-postgres",
            "connectors-redis",
            "connectors-s3",
            "http-client",
            "java",
            "time",
            "tls",
        ],
    ),
    ("iceberg-progress", &[]),
    ("iceberg", &["java", "registry", "file-formats", "iceberg-progress"]),
    (
        "iceberg-server",
        &[
            "world",
            "settings",
            "registry",
            "registry-client",
            "client",
            "cluster-view",
            "tls",
            "http-client",
            "http-server",
            "object-store",
            "iceberg",
            "supervision",
        ],
    ),
    ("test", &[]),
    ("sim-support", &["time", "clock", "state-machine"]),
    ("sql-generator", &["sim-support"]),
    ("sim-disk", &["ids", "wire", "world", "log", "sim-support"]),
    (
        "sim-cluster",
        &[
            "client",
            "client-core",
            "connection",
            "ids",
            "log",
            "metadata",
            "node",
            "object-store",
            "replicas",
            "sim-support",
            "supervision",
            "wire",
            "world",
        ],
    ),
    ("xtask", &[]),
];

/// Formats one line per crate with its allowed dependencies.
pub fn table() -> String {
    let width = ARROWS.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let line = |(name, allowed): &(&str, &[&str])| {
        let allowed = if allowed.is_empty() { "-".to_owned() } else { allowed.join(" ") };
        format!("{name:width$}  -> {allowed}\n")
    };
    let cli = format!("{:width$}  -> all\n", "cli");
    ARROWS.iter().map(line).chain([cli]).collect()
}

pub fn check(tree: &Tree, findings: &mut Vec<Finding>) {
    for file in tree.files.iter().filter(|file| file.name() == "Cargo.toml") {
        let crate_name = file.crate_name();
        let owner = match file.path.as_str() {
            "xtask/Cargo.toml" => "xtask",
            _ => match crate_name.as_deref() {
                Some("cli") | None => continue,
                Some(name) => name,
            },
        };
        let Some((_, allowed)) = ARROWS.iter().find(|(name, _)| *name == owner) else {
            findings.push(Finding::new(
                "arrow",
                &file.path,
                format!("{owner} is missing from the dependency table"),
            ));
            continue;
        };
        for named in dependencies(&file.text) {
            if !allowed.contains(&named) {
                findings.push(Finding::new(
                    "arrow",
                    &file.path,
                    format!("{owner} must not depend on {named}"),
                ));
            }
        }
    }
}

/// Returns the Ottla crates among a manifest's dependencies. Dev-dependencies are unrestricted, so
/// they are omitted.
fn dependencies(manifest: &str) -> Vec<&str> {
    let mut section = "";
    let mut found = Vec::new();
    for line in manifest.lines().map(str::trim) {
        if line.starts_with('[') {
            section = line;
        } else if section.ends_with("dependencies]") && !section.ends_with("dev-dependencies]") {
            let name = line.split(['.', ' ', '=']).next().unwrap_or_default();
            found.extend(name.strip_prefix("ottla-"));
        }
    }
    found
}
