//! Selects, formats and prints the records of `ottla tail`.

use std::io::{self, ErrorKind, IsTerminal as _, Write as _};

use ottla_client::ConsumerRecord;
use ottla_cluster_view::format::format_timestamp;
use ottla_cluster_view::records::export::json_line;
use ottla_cluster_view::records::{Content, Field, Record, Selector, has_schema_id};
use ottla_cluster_view::text::visible;
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::output;

use super::cli::Args;
use crate::cluster_options::failed;

/// On a busy topic, the number of records to read before warning about a filter field that none of
/// them has.
const WARN_AFTER_RECORDS: u64 = 1000;

/// Prints the records that match the key and the filter, and each warning only once.
pub(super) struct Printer<'a> {
    args: &'a Args,
    selector: Selector,
    printed_count: u64,
    /// The number of filter warnings already printed.
    filter_warning_count: usize,
    gaps: Vec<String>,
}

impl<'a> Printer<'a> {
    pub(super) fn new(args: &'a Args, selector: Selector) -> Self {
        Self { args, selector, printed_count: 0, filter_warning_count: 0, gaps: Vec::new() }
    }

    pub(super) async fn print_if_selected(
        &mut self,
        consumed: &ConsumerRecord,
    ) -> Result<(), EarlyExit> {
        match self.select(consumed).await? {
            Some(line) => self.print(&line),
            None => Ok(()),
        }
    }

    /// Returns the line of a record that matches the key and the filter.
    pub(super) async fn select(
        &mut self,
        consumed: &ConsumerRecord,
    ) -> Result<Option<String>, EarlyExit> {
        let unmatched_key =
            self.args.key.as_ref().filter(|key| {
                !consumed.key.as_ref().is_some_and(|bytes| key.is_serialized_as(bytes))
            });
        // Only a key with a schema, or a JSON object with other spacing, can match once decoded.
        let is_object = consumed.key.as_ref().is_some_and(|bytes| bytes.starts_with(b"{"));
        if unmatched_key.is_some() && !is_object && !has_schema_id(consumed, Field::Key) {
            return Ok(None);
        }
        let selected = self.selector.select(consumed).await.map_err(failed)?;
        let selected = selected
            .filter(|record| unmatched_key.is_none_or(|key| record.key.content.text() == key.text));
        Ok(selected
            .map(|record| if self.args.is_json { json_line(&record) } else { line(&record) }))
    }

    /// Prints a line. Exits quietly after the requested number of records, or when the pipe is
    /// closed.
    pub(super) fn print(&mut self, line: &str) -> Result<(), EarlyExit> {
        self.printed_count += 1;
        match io::stdout().write_all(line.as_bytes()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(EarlyExit::with_output("")),
            Err(error) => Err(EarlyExit::error(format!("cannot write the output: {error}"))),
            Ok(()) if self.args.count == Some(self.printed_count) => {
                self.warn(self.gaps.clone(), true);
                Err(EarlyExit::with_output(""))
            }
            Ok(()) => Ok(()),
        }
    }

    /// Ends the output at the end of the topic. Fails if records could not be read.
    pub(super) fn finish(&self) -> Result<(), EarlyExit> {
        if !self.gaps.is_empty() {
            return Err(EarlyExit::error("the output is incomplete"));
        }
        if self.printed_count == 0 && io::stderr().is_terminal() {
            output::plain_error("No records were found.");
        }
        Ok(())
    }

    /// Warns about reasons that records may be missing. Filter warnings are delayed until the end
    /// of the topic is reached or many records have been read.
    pub(super) fn warn(&mut self, gaps: Vec<String>, is_at_end: bool) {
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
