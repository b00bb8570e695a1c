//! The process's log levels by target, which can be changed at runtime.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use ottla_node::{LogLevels, ROOT};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, fmt, reload};

use super::log_limits::{BoundedFields, RateLimitedFormat};
use super::output::Output;

/// The log targets of the server's components. Their submodules are also valid targets.
/// `ottla_audit` logs authorization decisions. Targets match by prefix, so `ottla_connectors` also
/// controls every `ottla_connectors_*` crate.
const COMPONENTS: &[&str] = &[
    "ottla",
    "ottla_audit",
    "ottla_audit_client",
    "ottla_audit_recorder",
    "ottla_aws",
    "ottla_broker",
    "ottla_connect",
    "ottla_connect_warnings",
    "ottla_connection",
    "ottla_connectors",
    "ottla_connectors_cdc",
    "ottla_connectors_clickhouse",
    "ottla_connectors_common",
    "ottla_connectors_jdbc",
    "ottla_connectors_mongodb",
    "ottla_connectors_mysql",
    "ottla_connectors_opensearch",
    "ottla_connectors_postgres",
    "ottla_connectors_redis",
    "ottla_connectors_s3",
    "ottla_coordinator_runtime",
    "ottla_diskless",
    "ottla_http_server",
    "ottla_iceberg_server",
    "ottla_log",
    "ottla_mirror_server",
    "ottla_node",
    "ottla_node_network",
    "ottla_object_store",
    "ottla_registry_client",
    "ottla_registry_converters",
    "ottla_registry_server",
    "ottla_replicas",
    "ottla_schema_validation",
    "ottla_serializers",
    "ottla_sql_postgres",
    "ottla_sql_server",
    "ottla_state_topic",
    "ottla_streams",
    "ottla_test_cluster",
    "ottla_tiered",
    "ottla_tls",
    "ottla_wal",
    "ottla_web_console",
    "ottla_world",
];

/// The current levels, and the function that applies changes to the subscriber.
pub struct Levels {
    explicit: Mutex<BTreeMap<String, String>>,
    apply: Box<dyn Fn(Targets) + Send + Sync>,
}

/// Starts logging to standard error at the levels in `OTTLA_LOG`, such as
/// `warn,ottla_broker=debug`. The default is `info`.
pub(crate) fn init(output: &Output) -> Levels {
    init_with_default(output, LevelFilter::INFO)
}

/// Like [`init`], with another default level.
pub(super) fn init_with_default(output: &Output, default: LevelFilter) -> Levels {
    let requested = std::env::var("OTTLA_LOG").ok().and_then(|filter| parse_filter(&filter));
    let targets = requested.unwrap_or_else(|| Targets::new().with_default(default));
    let explicit = levels_of(&targets);
    let (filter, handle) = reload::Layer::<Targets, Registry>::new(targets);
    let lines = fmt::layer()
        .with_writer(output.clone())
        .event_format(RateLimitedFormat::new())
        .fmt_fields(BoundedFields::new());
    tracing_subscriber::registry().with(filter.and_then(lines)).init();
    let apply = move |targets| {
        if let Err(error) = handle.reload(targets) {
            tracing::error!(%error, "cannot change log levels");
        }
    };
    Levels { explicit: Mutex::new(explicit), apply: Box::new(apply) }
}

/// Parses a comma-separated list of `target=level` items, which may contain spaces.
fn parse_filter(filter: &str) -> Option<Targets> {
    filter.replace(char::is_whitespace, "").parse().ok()
}

fn levels_of(targets: &Targets) -> BTreeMap<String, String> {
    let named = targets.iter().map(|(target, level)| (target.to_owned(), name_of(level)));
    let mut levels: BTreeMap<String, String> = named.collect();
    let root = targets.default_level().unwrap_or(LevelFilter::OFF);
    levels.insert(ROOT.to_owned(), name_of(root));
    levels
}

fn name_of(level: LevelFilter) -> String {
    if level == LevelFilter::OFF { "FATAL".to_owned() } else { level.to_string().to_uppercase() }
}

/// No line is logged at FATAL, so that level turns a target off.
fn filter_of(name: &str) -> LevelFilter {
    name.parse().unwrap_or(LevelFilter::OFF)
}

fn targets_of(explicit: &BTreeMap<String, String>) -> Targets {
    let mut targets = Targets::new();
    for (target, level) in explicit {
        targets = match target.as_str() {
            ROOT => targets.with_default(filter_of(level)),
            target => targets.with_target(target, filter_of(level)),
        };
    }
    targets
}

impl Levels {
    fn explicit(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.explicit.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl LogLevels for Levels {
    fn all(&self) -> BTreeMap<String, String> {
        let explicit = self.explicit();
        let effective = |target: &str| {
            let nearest = explicit
                .iter()
                .filter(|(known, _)| target.starts_with(known.as_str()))
                .max_by_key(|(known, _)| known.len());
            nearest.or_else(|| explicit.get_key_value(ROOT)).map(|(_, level)| level.clone())
        };
        let mut all = explicit.clone();
        for &part in COMPONENTS {
            let level = effective(part).unwrap_or_else(|| "INFO".to_owned());
            all.entry(part.to_owned()).or_insert(level);
        }
        all
    }

    fn exists(&self, target: &str) -> bool {
        let part = target.split("::").next().unwrap_or_default();
        target == ROOT || COMPONENTS.contains(&part)
    }

    fn set(&self, target: &str, level: Option<&str>) {
        let mut explicit = self.explicit();
        match level {
            Some(level) => explicit.insert(target.to_owned(), level.to_owned()),
            None => explicit.remove(target),
        };
        (self.apply)(targets_of(&explicit));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tracing::Level;

    use super::*;

    #[test]
    fn changed_levels_filter_lines() {
        let applied = Arc::new(Mutex::new(Targets::new()));
        let seen = Arc::clone(&applied);
        let start = parse_filter("info, ottla_log=warn").expect("levels");
        let levels = Levels {
            explicit: Mutex::new(levels_of(&start)),
            apply: Box::new(move |targets| {
                *seen.lock().expect("the lock is not poisoned") = targets
            }),
        };
        let shown = |name: &str| levels.all().get(name).cloned();
        assert_eq!(shown(ROOT).as_deref(), Some("INFO"));
        assert_eq!(shown("ottla_broker").as_deref(), Some("INFO"));
        assert_eq!(shown("ottla_log").as_deref(), Some("WARN"));
        levels.set("ottla_coordinator_runtime::groups", Some("DEBUG"));
        let logs = |target: &str, level: Level| {
            applied.lock().expect("the lock is not poisoned").would_enable(target, &level)
        };
        assert!(logs("ottla_coordinator_runtime::groups::kind", Level::DEBUG));
        assert!(!logs("ottla_coordinator_runtime::driver", Level::DEBUG));
        assert!(!logs("ottla_log", Level::INFO));
        levels.set("ottla_log", None);
        assert!(logs("ottla_log", Level::INFO));
        levels.set(ROOT, Some("FATAL"));
        assert!(!logs("ottla_log", Level::ERROR));
        for (target, exists) in
            [("root", true), ("ottla_node::http", true), ("kafka", false), ("", false)]
        {
            assert_eq!(levels.exists(target), exists, "{target}");
        }
    }

    #[test]
    fn connector_loggers_control_the_connector_crates() {
        let start = Targets::new().with_default(Level::INFO);
        let levels = Levels { explicit: Mutex::new(levels_of(&start)), apply: Box::new(|_| ()) };
        let logs = |target, level| targets_of(&levels.explicit()).would_enable(target, &level);
        for (logger, level) in [
            ("ottla_connectors", Level::DEBUG),
            ("ottla_connectors_postgres", Level::ERROR),
            ("ottla_connectors_postgres::source", Level::WARN),
        ] {
            assert!(levels.exists(logger));
            levels.set(logger, Some(level.as_str()));
            // Connect's `/admin/loggers` looks up the name that the user sent.
            assert_eq!(levels.all()[logger], level.as_str());
            for event in [Level::ERROR, Level::WARN, Level::INFO, Level::DEBUG, Level::TRACE] {
                let is_logged = logs("ottla_connectors_postgres::source::reader", event);
                assert_eq!(is_logged, event <= level, "{logger} at {event}");
            }
        }
        assert!(logs("ottla_connectors_mysql::source", Level::DEBUG));
        assert_eq!(levels.all()["ottla_connectors_mysql"], "DEBUG");
    }

    #[test]
    fn every_component_that_logs_has_levels() {
        // The client crates log nothing inside a server.
        const OTHERS: [&str; 5] =
            ["client-core", "tool-options", "console-tools", "consumer", "producer"];
        let families = ["crates", "connectors"].map(|family| harness::root().join(family));
        let mut logging = vec!["ottla_audit".to_owned()];
        for entry in families.iter().flat_map(|family| family.read_dir().expect("the crates")) {
            let path = entry.expect("a crate").path();
            let manifest = std::fs::read_to_string(path.join("Cargo.toml")).expect("a manifest");
            let name = manifest.lines().find_map(|line| line.strip_prefix("name = \"ottla-"));
            let name = name.expect("a package name").trim_end_matches('"');
            // Every connector has a logger, even if it only reports task warnings.
            let logs = manifest.lines().any(|line| {
                matches!(line.split(['.', ' ']).next(), Some("tracing" | "ottla-connect-warnings"))
            });
            if logs && !OTHERS.contains(&name) {
                logging.push(if name == "cli" {
                    "ottla".into()
                } else {
                    format!("ottla_{}", name.replace('-', "_"))
                });
            }
        }
        logging.sort();
        assert_eq!(logging, COMPONENTS);
    }
}
