//! Reports the rows that arrive too late for a window of a `WINDOW` clause.
//!
//! Kafka Streams skips a closed window without calling back. A wrapper around the aggregation's
//! processor therefore compares the number of a row's windows with the number of times that the row
//! was added. The wrapper adds no node, so the names of stores and topics do not depend on it.

use std::cell::Cell;
use std::sync::Arc;

use ottla_streams_core::error::Result;
use ottla_streams_core::functions::Combiner;
use ottla_streams_core::record::Record;
use ottla_streams_core::task::ProcessorContext;
use ottla_streams_core::{NextProcessor, ProcessorWrapper, StreamsConfig};

use super::{TopologyBuilder, aggregate_below, is_stream_source};
use crate::dropped_rows::DropReason;
use crate::environment::QueryEnvironment;
use crate::parser::syntax::WindowKind;
use crate::plan::Relation;
use crate::processing_errors::location_of;

const WRAPPER_SETTING: &str = "processor.wrapper.class";
/// The wrapper's name in the Kafka Streams settings.
const WRAPPER: &str = "ottla.ReportLateRows";
/// The prefix of the name that Kafka Streams gives to an aggregation's processor.
const AGGREGATE_PREFIX: &str = "KSTREAM-AGGREGATE-";

thread_local! {
    /// How often this thread has added a row to a window. A thread processes one record at a time.
    static ADDITIONS: Cell<i64> = const { Cell::new(0) };
}

struct LateRowReporter {
    windows: WindowKind,
    /// Whether the aggregation runs in the task that reads the source's records.
    has_source_records: bool,
    environment: QueryEnvironment,
}

impl TopologyBuilder<'_> {
    /// Makes a query with a `WINDOW` clause report its late rows, unless the user has selected
    /// another wrapper.
    pub fn report_late_rows(&self, rows: &Relation, config: &mut StreamsConfig) {
        let Some((_, step)) = aggregate_below(rows) else { return };
        let Some(clause) = &step.window else { return };
        if self.environment.reporting.is_none() || config.get(WRAPPER_SETTING).is_some() {
            return;
        }
        let reporter = LateRowReporter {
            windows: clause.kind,
            has_source_records: step.keeps_key && is_stream_source(&step.input),
            environment: self.environment.clone(),
        };
        config.register_processor_wrapper(WRAPPER, Arc::new(reporter));
        config.set(WRAPPER_SETTING, WRAPPER);
    }
}

/// Wraps the adder of a windowed aggregation so that its calls are counted.
pub(super) fn counting_additions(adder: Combiner) -> Combiner {
    Arc::new(move |group, row, state| {
        ADDITIONS.set(ADDITIONS.get() + 1);
        adder(group, row, state)
    })
}

impl LateRowReporter {
    /// Returns the number of windows that contain a time. No window starts before the epoch.
    fn window_count(&self, time: i64) -> i64 {
        match self.windows {
            WindowKind::Tumbling(_) | WindowKind::Session(_) => 1,
            WindowKind::Hopping(size, advance) => {
                time / advance - (time - size + advance).max(0) / advance + 1
            }
        }
    }
}

impl ProcessorWrapper for LateRowReporter {
    fn process(
        &self,
        processor: &str,
        context: &mut ProcessorContext<'_>,
        record: Record,
        next: NextProcessor<'_>,
    ) -> Result<()> {
        let time = record.timestamp;
        let stream_time = context.current_stream_time_ms();
        if time >= stream_time || !processor.starts_with(AGGREGATE_PREFIX) {
            return next(context, record);
        }
        let before = ADDITIONS.get();
        next(context, record)?;
        if ADDITIONS.get() - before < self.window_count(time) {
            let message = format!(
                "Skipping a late row for a window that has closed: the time is {time} and the \
                 stream time is {stream_time}"
            );
            let record = context.record_metadata().filter(|_| self.has_source_records);
            let location = record.as_ref().map(location_of);
            self.environment.report_dropped(DropReason::Late, message, location);
        }
        Ok(())
    }
}
