//! Processor wrappers, which add behavior such as logging or tracing to every processor.

use std::sync::Arc;

use crate::error::Result;
use crate::record::Record;
use crate::task::ProcessorContext;

/// The processor that a [`ProcessorWrapper`] wraps.
pub type NextProcessor<'a> = &'a mut dyn FnMut(&mut ProcessorContext<'_>, Record) -> Result<()>;

/// Wraps every processor in a topology, including DSL operators, like Kafka's interface of the same
/// name.
///
/// Register it with `StreamsConfig::register_processor_wrapper` and select it with
/// `processor.wrapper.class`.
pub trait ProcessorWrapper: Send + Sync {
    /// Called for each record that a processor receives. Call `next` to run the processor.
    fn process(
        &self,
        processor: &str,
        context: &mut ProcessorContext<'_>,
        record: Record,
        next: NextProcessor<'_>,
    ) -> Result<()>;
}

/// A shared reference to a processor wrapper.
pub type ProcessorWrapperRef = Arc<dyn ProcessorWrapper>;
