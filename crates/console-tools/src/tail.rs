//! `ottla tail`: prints a topic's records, decoded and filtered as in the web console. It does not
//! join a consumer group.

mod cli;
mod key;
mod printer;

use std::io::{self, IsTerminal as _};
use std::process::ExitCode;
use std::time::Duration;

use ottla_client::Admin;
use ottla_cluster_view::records::{Cursor, LiveReader, Search, Source, StartPosition};
use ottla_cluster_view::text::visible;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, output};

use self::cli::Args;
use self::printer::Printer;
use crate::cluster_options::{failed, find_topic};

/// The poll timeout, after which pending warnings are printed.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// The memory for the last records, which are found in the reverse of the order of printing.
const LAST_BYTES_MAX: usize = 256 << 20;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(Args::read(arguments).and_then(|args| connect::block_on(tail(args))))
}

async fn tail(args: Args) -> Result<(), EarlyExit> {
    let admin = args.cluster.admin()?;
    let (start, selector) = args.search(admin.cluster().now_ms())?;
    let source = source(admin, &args).await?;
    let mut printer = Printer::new(&args, selector);
    let cursor = match args.last {
        Some(count) => print_last(&source, count, &mut printer).await?,
        None if start != StartPosition::Newest => print_from(&source, start, &mut printer).await?,
        None => {
            if args.follows && io::stderr().is_terminal() {
                output::plain_error(
                    "Waiting for new records; -n 10 or --from oldest shows earlier ones.",
                );
            }
            Cursor::default()
        }
    };
    if !args.follows {
        return printer.finish();
    }
    let mut live = LiveReader::open(&source, cursor).await.map_err(failed)?;
    loop {
        let records = live.poll(POLL_TIMEOUT).await.map_err(failed)?;
        for record in &records {
            printer.print_if_selected(record).await?;
        }
        printer.warn(live.gaps(), records.is_empty());
    }
}

async fn source(admin: Admin, args: &Args) -> Result<Source, EarlyExit> {
    let name = args.topic.as_str();
    let topic = find_topic(&admin, name)
        .await?
        .ok_or_else(|| EarlyExit::error(format!("the topic {} does not exist", visible(name))))?;
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX).max(1);
    match args.partition {
        Some(partition) if !(0..count).contains(&partition) => Err(EarlyExit::error(format!(
            "{name} has no partition {partition}\n  hint: its last partition is {}",
            count - 1
        ))),
        partition => Ok(Source { admin, topic, partition, isolation: args.isolation }),
    }
}

/// Prints the existing records from `start`, and returns the position after them.
async fn print_from(
    source: &Source,
    start: StartPosition,
    printer: &mut Printer<'_>,
) -> Result<Cursor, EarlyExit> {
    let mut search = Search::open(source, start, &Cursor::default()).await.map_err(failed)?;
    while !search.is_done() {
        match search.take().await.map_err(failed)? {
            Some(record) => printer.print_if_selected(&record).await?,
            None => printer.warn(search.gaps(), false),
        }
    }
    printer.warn(search.gaps(), true);
    Ok(search.cursor())
}

/// Prints the last `count` selected records, oldest first, and returns the position after them.
async fn print_last(
    source: &Source,
    count: usize,
    printer: &mut Printer<'_>,
) -> Result<Cursor, EarlyExit> {
    let mut search =
        Search::open(source, StartPosition::Newest, &Cursor::default()).await.map_err(failed)?;
    let mut lines = Vec::new();
    let mut bytes = 0;
    while lines.len() < count && !search.is_done() {
        let Some(record) = search.take().await.map_err(failed)? else {
            printer.warn(search.gaps(), false);
            continue;
        };
        let Some(line) = printer.select(&record).await? else { continue };
        bytes += line.capacity() + size_of::<String>();
        if bytes > LAST_BYTES_MAX {
            return Err(EarlyExit::error(
                "the last records need more than 256 MiB\n  hint: use --from with --exit instead",
            ));
        }
        lines.push(line);
    }
    for line in lines.iter().rev() {
        printer.print(line)?;
    }
    printer.warn(search.gaps(), true);
    Ok(search.ends().clone())
}
