//! The `ottla tail` options.

use std::num::NonZeroU64;

use ottla_client::admin::IsolationLevel;
use ottla_cluster_view::records::{Format, MaskedFields, Selector, StartPosition};
use ottla_cluster_view::text::visible;
use ottla_cluster_view_sql::Filter;
use ottla_tool_options::options::{EarlyExit, Parser};

use super::key::Key;
use crate::cluster_options::ClusterOptions;

const ABOUT: &str = "Usage: ottla tail TOPIC [OPTIONS]

Prints a topic's records: time, partition, offset, key, value.

  ottla tail orders                     new records, as they arrive
  ottla tail orders -n 10               the last 10 records
  ottla tail orders --exit              all records
  ottla tail orders --key 42 -n 1       the last record with this key
  ottla tail orders --from 2026-03-01T14:00 --where \"value.total > 200\"
";

/// Parsed command line.
pub(super) struct Args {
    pub(super) topic: String,
    pub(super) cluster: ClusterOptions,
    pub(super) partition: Option<i32>,
    pub(super) key: Option<Key>,
    pub(super) last: Option<usize>,
    /// Whether to wait for new records at the end of the topic.
    pub(super) follows: bool,
    pub(super) count: Option<u64>,
    pub(super) is_json: bool,
    pub(super) isolation: IsolationLevel,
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
        options.forbid_with("last", &["from"])?;
        options.forbid_with("exit", &["follow"])?;
        let topic = match (options.values("topic"), &options.positional[..]) {
            ([topic], []) | ([], [topic]) => topic.clone(),
            _ => return Err(EarlyExit::usage_error("specify exactly one topic: ottla tail TOPIC")),
        };
        let default_start = if options.has("exit") { "oldest" } else { "newest" };
        let args = Self {
            topic,
            cluster: ClusterOptions::read(&options)?,
            partition: options.number("partition")?,
            key: options.value("key")?.map(Key::new),
            last: options.number("last")?,
            follows: options.has("follow") || !(options.has("exit") || options.has("last")),
            count: options.number("count")?.map(NonZeroU64::get),
            has_legacy_avro_bytes: options.has("legacy-avro-bytes"),
            is_json: options.has("json"),
            isolation: if options.has("uncommitted") {
                IsolationLevel::ReadUncommitted
            } else {
                IsolationLevel::ReadCommitted
            },
            filter: options.value("where")?.unwrap_or_default().to_owned(),
            from: options.value("from")?.unwrap_or(default_start).to_owned(),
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
            Selector::new(&self.topic, self.cluster.registry.clone(), self.format, masked, filter);
        Ok((start, selector.with_legacy_avro_bytes(self.has_legacy_avro_bytes)))
    }
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    ClusterOptions::declare(&mut parser);
    for (name, value, description) in [
        ("topic", "name", "The topic, as an alternative to the first argument."),
        ("where", "filter", "A condition, or words to search for in the key, value and headers."),
        (
            "from",
            "start",
            "oldest, an age (10m), a time in UTC or an offset. By default, only new records \
             are printed.",
        ),
        ("key", "text", "Only records with this key, from all partitions."),
        ("partition", "number", "Only this partition."),
        ("count", "number", "Exit after this many records."),
        ("format", "name", "Show values as auto, text, json or hex."),
    ] {
        parser.value(name, description).described_as(value);
    }
    parser
        .value("last", "Print the last matching records and exit.")
        .described_as("number")
        .short("n");
    parser.flag("follow", "After --last, print new records as they arrive.").short("f");
    parser
        .flag("exit", "Exit at the end of the topic. Implies --from oldest by default.")
        .short("e");
    parser.flag("json", "Print a line of JSON for each record, with its headers.");
    parser.flag(
        "legacy-avro-bytes",
        "Expect a length before data of the Avro schema \"bytes\", as before version 0.3.0.",
    );
    parser.flag("uncommitted", "Also print records of open and aborted transactions.");
    parser
}
