//! The `ottla tail` options.

use std::num::NonZeroU64;

use ottla_client::admin::IsolationLevel;
use ottla_cluster_view::records::{Format, MaskedFields, Selector, StartPosition};
use ottla_cluster_view::text::visible;
use ottla_cluster_view_sql::Filter;
use ottla_serializers::RegistryClientConfig;
use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::options::{EarlyExit, Parser};

const ABOUT: &str = "Usage: ottla tail TOPIC [OPTIONS]\n\n\
     Prints the records of a topic as they arrive: time, partition, offset, key, value.\n\n\
     Filter:       --where \"value.total > 200 and value.country = 'AT'\"\n\
     Start time:   --from 2026-03-01T14:00\n\
     Registry:     --registry, or schema.registry.url in --command-config.\n              Defaults \
     to http://localhost:8081 for a broker at localhost:9092.\n";
const REGISTRY_URL: &str = "schema.registry.url";
/// The broker and registry addresses of a node that runs without a configuration file.
const LOCAL: (&str, &str) = ("localhost:9092", "http://localhost:8081");
/// Prefixes of the `--command-config` settings that apply to the schema registry.
const REGISTRY_PREFIXES: [&str; 3] = ["schema.registry.", "basic.auth.", "bearer.auth."];

/// Parsed command line.
pub(super) struct Args {
    pub(super) topic: String,
    pub(super) servers: Option<String>,
    pub(super) client: Properties,
    pub(super) partition: Option<i32>,
    pub(super) key: Option<String>,
    pub(super) count: Option<u64>,
    pub(super) is_json: bool,
    pub(super) isolation: IsolationLevel,
    registry: Option<RegistryClientConfig>,
    filter: String,
    from: String,
    format: Format,
    has_legacy_avro_bytes: bool,
}

impl Args {
    pub(super) fn read(arguments: &[String]) -> Result<Self, EarlyExit> {
        let parser = parser();
        let options = parser.parse(arguments)?;
        options.help_or_version(ABOUT)?;
        let text = |name: &str| options.value(name).map(|text| text.map(str::to_owned));
        let topic = match (options.values("topic"), &options.positional[..]) {
            ([topic], []) | ([], [topic]) => topic.clone(),
            _ => return Err(EarlyExit::usage_error("specify exactly one topic: ottla tail TOPIC")),
        };
        let servers = text("bootstrap-server")?;
        let all = connect::command_config(options.value("command-config")?)?;
        let is_registry_setting =
            |key: &str| REGISTRY_PREFIXES.iter().any(|start| key.starts_with(start));
        let (mut registry_properties, client): (Properties, Properties) =
            all.into_iter().partition(|(key, _)| is_registry_setting(key));
        if servers.as_deref() == Some(LOCAL.0) {
            registry_properties
                .entry(REGISTRY_URL.to_owned())
                .or_insert_with(|| LOCAL.1.to_owned());
        }
        registry_properties.extend(text("registry")?.map(|url| (REGISTRY_URL.to_owned(), url)));
        let registry = registry_properties
            .contains_key(REGISTRY_URL)
            .then(|| RegistryClientConfig::from_properties(&registry_properties));
        let args = Self {
            topic,
            servers,
            client,
            partition: options.number("partition")?,
            key: text("key")?,
            count: options.number("count")?.map(NonZeroU64::get),
            has_legacy_avro_bytes: options.has("legacy-avro-bytes"),
            is_json: options.has("json"),
            isolation: if options.has("uncommitted") {
                IsolationLevel::ReadUncommitted
            } else {
                IsolationLevel::ReadCommitted
            },
            registry: registry.transpose().map_err(EarlyExit::error)?,
            filter: text("where")?.unwrap_or_default(),
            from: text("from")?.unwrap_or_default(),
            format: Format::parse(options.value("format")?.unwrap_or_default())
                .map_err(EarlyExit::usage_error)?,
        };
        // Report invalid options before contacting a broker.
        args.search(0)?;
        Ok(args)
    }

    /// Returns the start position and the record selector, both of which depend on the current
    /// time.
    pub(super) fn search(&self, now_ms: i64) -> Result<(StartPosition, Selector), EarlyExit> {
        let start = StartPosition::parse(&self.from, now_ms)
            .map_err(|reason| EarlyExit::usage_error(format!("--from {}", visible(&reason))))?;
        let filter = Filter::parse(&self.filter, now_ms).map_err(|reason| {
            let hint = "a condition looks like value.total > 200 and value.country = 'AT'; put search \
                 terms in double quotes";
            EarlyExit::error(format!("error: {}\n  hint: {hint}", visible(&reason)))
        })?;
        let masked = MaskedFields::default();
        let selector =
            Selector::new(&self.topic, self.registry.clone(), self.format, masked, filter);
        Ok((start, selector.with_legacy_avro_bytes(self.has_legacy_avro_bytes)))
    }
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    for (name, value, description) in [
        ("bootstrap-server", "host:port", "Brokers to connect to."),
        (
            "command-config",
            "file",
            "Client settings, and the URL and credentials of the schema registry.",
        ),
        ("registry", "url", "Address of the schema registry."),
        ("topic", "name", "The topic, as an alternative to the first argument."),
        ("where", "filter", "A condition, or words to search for in the key, value and headers."),
        (
            "from",
            "start",
            "oldest, an age (10m), a time in UTC or an offset. By default, only new records \
             are printed.",
        ),
        (
            "key",
            "text",
            "Only records with this key, from the partition that Java's producer chooses for it.",
        ),
        ("partition", "number", "Only this partition."),
        ("count", "number", "Exit after this many records."),
        ("format", "name", "Show values as auto, text, json or hex."),
    ] {
        parser.value(name, description).described_as(value);
    }
    parser.flag("json", "Print a line of JSON for each record, with its headers.");
    parser.flag(
        "legacy-avro-bytes",
        "Expect a length before data of the Avro schema \"bytes\", as before version 0.3.0.",
    );
    parser.flag("uncommitted", "Also print records of open and aborted transactions.");
    parser
}
