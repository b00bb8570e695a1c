//! `ottla load`: writes the rows of a CSV file, or the lines of a JSON Lines file, to a topic.
//!
//! The file is read several times, so that memory does not depend on its size: to find a CSV
//! file's layout and column types, to check each record against the topic, and finally to send the
//! records. Nothing is created or written until all checks have passed.
//!
//! # Layout
//! - `cli`: the options
//! - `input`: the file's text, in pieces
//! - `csv`, `json_lines`: the formats, which convert the text to rows
//! - `destination`: the topic's schemas and limits
//! - `sending`: producing the records
//! - `error`: problems in the file

mod cli;
mod csv;
mod destination;
mod error;
mod input;
mod json_lines;
mod sending;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use ottla_client::ProducerConfig;
use ottla_cluster_view::format::pluralize;
use ottla_cluster_view::records::FieldTypes;
use ottla_cluster_view::text::visible;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::{connect, java_options, output};

use self::cli::{Args, FileFormat, FileOptions};
use self::csv::CsvFile;
use self::destination::Destination;
use self::error::{FileError, FileResult};
use self::input::Input;

/// A record's key and JSON value, and the line of the file on which it starts.
#[derive(Debug)]
struct Row {
    line: u64,
    key: Option<String>,
    value: String,
}

/// A file whose format is known.
struct LoadFile<'a> {
    input: Input,
    options: &'a FileOptions,
    /// `None` for JSON Lines.
    csv: Option<CsvFile>,
}

impl<'a> LoadFile<'a> {
    /// Finds the format. `fields` are those of the topic's schema.
    fn inspect(input: Input, args: &'a Args, fields: &FieldTypes) -> FileResult<Self> {
        let options = &args.file;
        let format = match options.format {
            Some(format) => format,
            None => input.guess_format(&args.path)?,
        };
        let csv = match (format, options.csv_option) {
            (FileFormat::Csv, _) => Some(CsvFile::inspect(&input, options, fields)?),
            (FileFormat::JsonLines, None) => None,
            (FileFormat::JsonLines, Some(option)) => {
                return Err(FileError::new(format!("--{option} does not apply to JSON Lines"))
                    .hint("if the file is CSV, pass --format csv"));
            }
        };
        Ok(Self { input, options, csv })
    }

    /// Reads the file from its start. `activity` labels the progress on a terminal.
    fn rows(&self, activity: &'static str) -> Box<dyn Iterator<Item = FileResult<Row>> + '_> {
        let text = self.input.text(activity);
        match &self.csv {
            Some(csv) => Box::new(csv.rows(text)),
            None => Box::new(json_lines::rows(text, self.options.key.as_deref())),
        }
    }

    /// Returns labeled lines that say how the file is read.
    fn description(&self) -> Vec<(&'static str, String)> {
        match &self.csv {
            Some(csv) => csv.description(),
            None => vec![("format", "JSON Lines".to_owned())],
        }
    }
}

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(Args::read(arguments).and_then(|args| connect::block_on(load(&args))))
}

async fn load(args: &Args) -> Result<(), EarlyExit> {
    let rejected = |error: FileError| error.into_exit(&args.path);
    let config = producer_config(args)?;
    let admin = args.cluster.admin()?;
    let input = Input::open(&args.path, args.file.encoding).map_err(rejected)?;
    let destination = Destination::find(admin, args, config.request_size_max).await?;
    let file = LoadFile::inspect(input, args, &destination.fields()).map_err(rejected)?;
    let total = check(&file, &destination).map_err(rejected)?;
    for warning in file.csv.iter().flat_map(CsvFile::warnings) {
        output::warn(visible(&warning));
    }
    let topic = &args.topic;
    let records = pluralize(total, "record");
    if args.is_dry_run {
        let new = if destination.exists() { "" } else { "new " };
        output::line(format_args!("Would load {records} into the {new}topic {topic}."))?;
    } else {
        if destination.create_if_missing().await? {
            output::line(format_args!("Created topic {topic}."))?;
        }
        sending::send(config, &destination, file.rows("Loading"), total).await?;
        output::line(format_args!("Loaded {records} into {topic}."))?;
    }
    let mut description = file.description();
    description.extend(args.file.key.clone().map(|key| ("key", key)));
    description.extend(destination.schemas().map(|schema| ("schema", schema.to_owned())));
    if args.cluster.registry.is_none() {
        description.push(("schema", "none, because no registry is configured".to_owned()));
    }
    for (label, text) in description {
        output::line(format_args!("  {label:<9}{}", visible(&text)))?;
    }
    Ok(())
}

fn producer_config(args: &Args) -> Result<ProducerConfig, EarlyExit> {
    let mut properties = args.cluster.client.clone();
    java_options::add_to_client(&mut properties);
    properties.entry("client.id".to_owned()).or_insert_with(|| "ottla-load".to_owned());
    // The admin client prints the warnings about these settings.
    let configured = ProducerConfig::from_properties(&properties).map_err(EarlyExit::error)?;
    Ok(configured.config)
}

/// Converts every row to a record, and returns their number.
fn check(file: &LoadFile<'_>, destination: &Destination) -> FileResult<u64> {
    let mut total = 0;
    for row in file.rows("Checking the records") {
        destination.record(&row?)?;
        total += 1;
    }
    if total == 0 {
        return Err(FileError::no_records());
    }
    Ok(total)
}
