//! Checks that each setting in the Debezium and Confluent documentation either works or is rejected
//! with a reason.

use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{
    ConnectError, Connector, SinkConnector, SourceConnector, SourceOffsets, unread,
};
use ottla_connectors::{JdbcSink, JdbcSource, PostgresSource};

const DOCUMENTED: &str = include_str!("documented.txt");

struct NoOffsets;

impl SourceOffsets for NoOffsets {
    fn offset(&self, _: &Json) -> Option<Json> {
        None
    }

    fn all(&self) -> Vec<(Json, Json)> {
        Vec::new()
    }
}

enum Kind {
    Source(&'static dyn SourceConnector),
    Sink(&'static dyn SinkConnector),
}

impl Kind {
    fn connector(&self) -> &'static dyn Connector {
        match self {
            Kind::Source(source) => *source,
            Kind::Sink(sink) => *sink,
        }
    }

    /// Starts a task and drops it before it discovers that its socket does not exist.
    async fn start(&self, config: &Properties) -> Result<(), ConnectError> {
        match self {
            Kind::Source(source) => source.start(config, &NoOffsets).await.map(drop),
            Kind::Sink(sink) => sink.start(config).await.map(drop),
        }
    }

    fn has(&self, key: &str) -> bool {
        let connector = self.connector();
        connector.has_key(key) || connector.config().keys.iter().any(|known| known.name == key)
    }

    /// Returns the first error that prevents the connector from running with these settings.
    async fn first_error(&self, config: &Properties) -> Option<String> {
        let connector = self.connector();
        let errors = connector.config().validate(config).into_iter().flat_map(|key| key.errors);
        let later = [unread::check(connector, config).err(), self.start(config).await.err()];
        errors.chain(later.into_iter().flatten().map(|error| error.message)).next()
    }
}

#[tokio::test]
async fn documented_settings_work_or_are_rejected_with_a_reason() {
    let directory = tempfile::TempDir::new().expect("a temporary directory");
    let socket = directory.path().display().to_string();
    let url = format!("jdbc:postgresql:///d?user=u&host={socket}");
    let base = [
        ("database.hostname", socket.as_str()),
        ("database.user", "u"),
        ("database.dbname", "d"),
        ("connection.url", &url),
        ("mode", "bulk"),
        ("topic.prefix", "p"),
    ];
    let kinds = [Kind::Source(&PostgresSource), Kind::Source(&JdbcSource), Kind::Sink(&JdbcSink)];
    let mut kind = &kinds[0];
    let mut mismatches = Vec::new();
    for line in DOCUMENTED.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some((class, _)) = line.strip_prefix('[').and_then(|line| line.split_once(']')) {
            let found = kinds.iter().find(|kind| kind.connector().class() == class);
            kind = found.unwrap_or_else(|| panic!("{class} is not a connector"));
            continue;
        }
        let (setting, expected) = line.rsplit_once(" | ").expect("a setting and its outcome");
        let setting = setting.split_once('=').expect("a key and its value");
        let needed = base.iter().filter(|(key, _)| kind.has(key));
        // Each mode requires its column settings.
        let columns = [("incrementing.column.name", "id"), ("timestamp.column.name", "at")];
        let columns = columns.iter().filter(|_| setting.0 == "mode");
        let pairs = needed.chain(columns).chain([&setting]);
        let config = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let outcome = match kind.first_error(&config).await {
            Some(reason) => format!("refused {reason}"),
            None => if kind.has(setting.0) { "served" } else { "idle" }.to_owned(),
        };
        let is_right = match expected.strip_prefix("refused ") {
            Some(words) => outcome.starts_with("refused ") && outcome.contains(words),
            None => outcome == expected,
        };
        if !is_right {
            mismatches.push(format!("{line}\n  {outcome}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}
