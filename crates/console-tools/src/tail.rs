//! `ottla tail`: prints a topic's records as they arrive, decoded and filtered as in the web
//! console. It does not join a consumer group.

mod cli;

use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use ottla_client::cluster::Topics;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::{Admin, ApiError, ConsumerRecord, Error, ErrorCode};
use ottla_cluster_view::format::format_timestamp;
use ottla_cluster_view::records::export::json_line;
use ottla_cluster_view::records::{
    Content, Cursor, LiveReader, Record, Search, Selector, Source, StartPosition,
};
use ottla_cluster_view::text::visible;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, output};

use self::cli::Args;

/// The poll timeout, after which pending warnings are printed.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// On a busy topic, the number of records to read before warning about a filter field that none of
/// them has.
const WARN_AFTER_RECORDS: u64 = 1000;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(Args::read(arguments).and_then(|args| connect::block_on(tail(args))))
}

async fn tail(args: Args) -> Result<(), EarlyExit> {
    let admin = connect::admin(args.servers.as_deref(), args.client.clone())?;
    let (start, selector) = args.search(admin.cluster().now_ms())?;
    let source = source(admin, &args).await?;
    let mut printer = Printer { args, selector, filter_warning_count: 0, gaps: Vec::new() };
    let mut cursor = Cursor::default();
    if start != StartPosition::Newest {
        let mut search = Search::open(&source, start, &cursor).await.map_err(failed)?;
        while !search.is_done() {
            match search.take().await.map_err(failed)? {
                Some(record) => printer.print(&record).await?,
                None => printer.warn(search.gaps(), false),
            }
        }
        printer.warn(search.gaps(), true);
        cursor = search.cursor();
    }
    let mut live = LiveReader::open(&source, cursor).await.map_err(failed)?;
    if start == StartPosition::Newest && io::stderr().is_terminal() {
        output::plain_error(
            "Waiting for new records; --from 10m or --from oldest shows earlier ones.",
        );
    }
    loop {
        let records = live.poll(POLL_TIMEOUT).await.map_err(failed)?;
        for record in &records {
            printer.print(record).await?;
        }
        printer.warn(live.gaps(), records.is_empty());
    }
}

async fn source(admin: Admin, args: &Args) -> Result<Source, EarlyExit> {
    let name = args.topic.as_str();
    let image = admin
        .cluster()
        .refresh(Topics::Named { names: &[name], create: false })
        .await
        .map_err(failed)?;
    let Some(topic) = image.topic(name).cloned() else {
        return Err(match image.refused.get(name) {
            None | Some(ErrorCode::UnknownTopicOrPartition) => {
                EarlyExit::error(format!("the topic {} does not exist", visible(name)))
            }
            Some(code) => failed(ApiError::new(*code).into()),
        });
    };
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX).max(1);
    let key_partition = args.key.as_ref().map(|key| partition_for_key(key.as_bytes(), count));
    match args.partition.or(key_partition) {
        Some(partition) if !(0..count).contains(&partition) => Err(EarlyExit::error(format!(
            "{name} has no partition {partition}\n  hint: its last partition is {}",
            count - 1
        ))),
        partition => Ok(Source { admin, topic, partition, isolation: args.isolation }),
    }
}

fn failed(error: Error) -> EarlyExit {
    EarlyExit::error(visible(&connect::message(&error)))
}

/// Prints the records that match the filter, and each warning only once.
struct Printer {
    args: Args,
    selector: Selector,
    /// The number of filter warnings already printed.
    filter_warning_count: usize,
    gaps: Vec<String>,
}

impl Printer {
    /// Prints a matching record. Exits quietly after the requested number of records, or when the
    /// pipe is closed.
    async fn print(&mut self, consumed: &ConsumerRecord) -> Result<(), EarlyExit> {
        if self.args.key.as_ref().is_some_and(|key| consumed.key.as_deref() != Some(key.as_bytes()))
        {
            return Ok(());
        }
        let selected = self.selector.select(consumed).await.map_err(failed)?;
        let Some(record) = selected else { return Ok(()) };
        let line = if self.args.is_json { json_line(&record) } else { line(&record) };
        let written = io::stdout().write_all(line.as_bytes());
        match written {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(EarlyExit::with_output("")),
            Err(error) => Err(EarlyExit::error(format!("cannot write the output: {error}"))),
            Ok(()) if self.args.count == Some(self.selector.counts.matched) => {
                self.warn(self.gaps.clone(), true);
                Err(EarlyExit::with_output(""))
            }
            Ok(()) => Ok(()),
        }
    }

    /// Warns about reasons that records may be missing. Filter warnings are delayed until the end
    /// of the topic is reached or many records have been read.
    fn warn(&mut self, gaps: Vec<String>, is_at_end: bool) {
        let mut warnings: Vec<_> =
            gaps.iter().filter(|gap| !self.gaps.contains(gap)).cloned().collect();
        let filter_warnings = self.selector.warnings();
        if filter_warnings.len() > self.filter_warning_count
            && (is_at_end || self.selector.counts.read >= WARN_AFTER_RECORDS)
        {
            self.filter_warning_count = filter_warnings.len();
            warnings.extend(filter_warnings);
        }
        warnings.iter().for_each(|warning| output::warn(visible(warning)));
        self.gaps = gaps;
    }
}

/// Formats a record's UTC time, partition, offset, key and value.
fn line(record: &Record) -> String {
    let time =
        format_timestamp(record.timestamp_ms).unwrap_or_else(|| record.timestamp_ms.to_string());
    let [key, value] = [&record.key, &record.value].map(|part| match part.content {
        Content::Null => "null".to_owned(),
        Content::Bytes(_) => format!("hex {}", part.content.text()),
        _ => visible(&part.content.text()).into_owned(),
    });
    format!("{time} {:>3}  {:>8}  {key}  {value}\n", record.partition, record.offset)
}
