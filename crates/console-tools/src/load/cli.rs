//! The `ottla load` options.

use std::num::NonZeroU64;

use encoding_rs::{Encoding, UTF_8};
use ottla_tool_options::options::{EarlyExit, Options, Parser};

use super::csv::{DateOrder, DecimalMark};
use crate::cluster_options::ClusterOptions;

const ABOUT: &str = "Usage: ottla load FILE --topic TOPIC [OPTIONS]

Writes each row of a CSV file, or each line of a JSON Lines file, to a topic as a
JSON object. If the topic has a schema in the registry, the records use that schema.
The whole file is checked before anything is written. FILE may be - for standard input.

  ottla load orders.csv --topic orders --key order_id
";

/// The options that apply only to CSV, with their values and descriptions.
const CSV_OPTIONS: [(&str, &str, &str); 9] = [
    ("delimiter", "character", "CSV: the character between fields, or tab."),
    ("quotes", "style", "CSV: csv, or none if a quote is an ordinary character."),
    ("decimal", "mark", "CSV: the decimal mark of numbers, point or comma."),
    ("date-order", "order", "CSV: dmy or mdy, for dates such as 01/02/2026."),
    ("header-line", "number", "CSV: the line with the column names."),
    ("last-line", "number", "CSV: skip the rows after this line."),
    ("columns", "names", "CSV: the column names of a file without a header, separated by commas."),
    ("text", "names", "CSV: keep these columns as strings."),
    ("null", "text", "CSV: read this value as null, like an empty field."),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileFormat {
    Csv,
    JsonLines,
}

/// Parsed command line.
pub(super) struct Args {
    pub(super) path: String,
    pub(super) topic: String,
    pub(super) cluster: ClusterOptions,
    pub(super) is_dry_run: bool,
    pub(super) file: FileOptions,
}

/// How to read the file. An absent option is derived from the file.
#[derive(Debug)]
pub(super) struct FileOptions {
    pub(super) format: Option<FileFormat>,
    pub(super) encoding: &'static Encoding,
    pub(super) key: Option<String>,
    /// The name of a given option that applies only to CSV.
    pub(super) csv_option: Option<&'static str>,
    pub(super) delimiter: Option<u8>,
    pub(super) has_quotes: Option<bool>,
    pub(super) decimal_mark: Option<DecimalMark>,
    pub(super) date_order: Option<DateOrder>,
    pub(super) header_line: Option<u64>,
    pub(super) last_line: Option<u64>,
    pub(super) columns: Vec<String>,
    pub(super) text_columns: Vec<String>,
    pub(super) null: Option<String>,
}

impl Args {
    pub(super) fn read(arguments: &[String]) -> Result<Self, EarlyExit> {
        let parser = parser();
        let options = parser.parse(arguments)?;
        options.help_or_version(ABOUT)?;
        let [path] = &options.positional[..] else {
            return Err(EarlyExit::usage_error(
                "specify exactly one file: ottla load FILE --topic TOPIC",
            ));
        };
        options.require(&["topic"])?;
        Ok(Self {
            path: path.clone(),
            topic: options.value("topic")?.unwrap_or_default().to_owned(),
            cluster: ClusterOptions::read(&options)?,
            is_dry_run: options.has("dry-run"),
            file: FileOptions::read(&options)?,
        })
    }
}

impl FileOptions {
    fn read(options: &Options<'_>) -> Result<Self, EarlyExit> {
        let formats = [("csv", FileFormat::Csv), ("jsonl", FileFormat::JsonLines)];
        let marks = [("point", DecimalMark::Point), ("comma", DecimalMark::Comma)];
        let orders = [("dmy", DateOrder::DayFirst), ("mdy", DateOrder::MonthFirst)];
        let names = |option| {
            let names = options.values(option).iter().flat_map(|list| list.split(','));
            names.map(|name| name.trim().to_owned()).collect()
        };
        Ok(Self {
            format: choice(options, "format", formats)?,
            encoding: options.value("encoding")?.map_or(Ok(UTF_8), encoding)?,
            key: options.value("key")?.map(str::to_owned),
            csv_option: CSV_OPTIONS
                .into_iter()
                .map(|(name, ..)| name)
                .find(|name| options.has(name)),
            delimiter: options.value("delimiter")?.map(delimiter).transpose()?,
            has_quotes: choice(options, "quotes", [("csv", true), ("none", false)])?,
            decimal_mark: choice(options, "decimal", marks)?,
            date_order: choice(options, "date-order", orders)?,
            header_line: options.number("header-line")?.map(NonZeroU64::get),
            last_line: options.number("last-line")?,
            columns: names("columns"),
            text_columns: names("text"),
            null: options.value("null")?.map(str::to_owned),
        })
    }
}

fn choice<T: Copy>(
    options: &Options<'_>,
    option: &str,
    choices: [(&str, T); 2],
) -> Result<Option<T>, EarlyExit> {
    let Some(value) = options.value(option)? else { return Ok(None) };
    match choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(value)) {
        Some((_, choice)) => Ok(Some(*choice)),
        None => Err(EarlyExit::usage_error(format_args!(
            "--{option} must be {} or {}",
            choices[0].0, choices[1].0
        ))),
    }
}

fn encoding(label: &str) -> Result<&'static Encoding, EarlyExit> {
    Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        EarlyExit::usage_error(format_args!(
            "--encoding {label} is unknown; examples are windows-1252, shift_jis and utf-16le"
        ))
    })
}

fn delimiter(text: &str) -> Result<u8, EarlyExit> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n ".contains(byte) => Ok(*byte),
        _ => Err(EarlyExit::usage_error(
            "--delimiter must be tab, or one ASCII character other than a quote or a space",
        )),
    }
}

fn parser() -> Parser {
    let mut parser = Parser::new();
    ClusterOptions::declare(&mut parser);
    let common = [
        ("topic", "name", "The topic, which is created if it does not exist."),
        ("key", "name", "The column or field whose value is the record's key."),
        ("format", "name", "csv or jsonl."),
        ("encoding", "name", "The encoding of a file without a byte order mark, if not UTF-8."),
    ];
    for (name, value, description) in common.into_iter().chain(CSV_OPTIONS) {
        parser.value(name, description).described_as(value);
    }
    parser.flag("dry-run", "Check the file and show how it is read, but write nothing.");
    parser
}
