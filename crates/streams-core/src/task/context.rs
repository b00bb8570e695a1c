//! The processor context, through which a processor interacts with its task.

use std::sync::{Arc, Mutex, OnceLock};

use super::node::{Node, NodeRole};
use super::punctuation::{Cancellable, PunctuationType, Punctuator, Schedule};
use super::state::TaskState;
use crate::error::{Error, ErrorKind, Result};
use crate::handlers::{ErrorHandler, Failure};
use crate::record::{Record, RecordContext, RecordMetadata, check_timestamp};
use crate::store::{KeyValueStore, Position, SessionStore, VersionedStore, WindowStore};

/// Sentinel node index for access from outside the topology, by a test driver or a query.
pub(super) const NO_NODE: usize = usize::MAX;

/// Lets a processor forward records, schedule punctuations and access state stores.
pub struct ProcessorContext<'a> {
    pub(crate) nodes: &'a [Node],
    pub(crate) state: &'a mut TaskState,
    pub(crate) node: usize,
}

impl ProcessorContext<'_> {
    /// Sends a record to all children.
    #[inline]
    pub fn forward(&mut self, record: Record) -> Result<()> {
        self.check_key(&record)?;
        self.send(record, None)
    }

    /// Sends a record to one child.
    pub fn forward_to(&mut self, record: Record, child: &str) -> Result<()> {
        self.check_key(&record)?;
        self.send(record, Some(child))
    }

    fn check_key(&self, _record: &Record) -> Result<()> {
        match self.nodes.get(self.node).map(|node| &node.role) {
            Some(NodeRole::Processor(operator)) if operator.keeps_key() => Err(Error::unsupported(
                "a fixed-key processor can only forward the records that it receives",
            )),
            _ => Ok(()),
        }
    }

    #[inline(always)]
    pub(crate) fn send(&mut self, record: Record, child: Option<&str>) -> Result<()> {
        // Most nodes have one child, and change neither the timestamp nor the headers.
        if child.is_none()
            && record.timestamp >= 0
            && self.state.captured.is_none()
            && let Some(node) = self.nodes.get(self.node)
            && let [only] = node.children[..]
            && self.state.record.as_ref().is_some_and(|context| context.matches(&record))
        {
            return self.visit(only, record);
        }
        self.send_in_own_context(record, child)
    }

    fn send_in_own_context(&mut self, record: Record, child: Option<&str>) -> Result<()> {
        if record.timestamp < 0 {
            let message = format!("Timestamp may not be negative. Got: {}", record.timestamp);
            return Err(Error::streams("Malformed Record").caused_by(Error::argument(message)));
        }
        if let Some(captured) = &mut self.state.captured {
            captured.push((record, child.map(str::to_owned)));
            return Ok(());
        }
        let nodes = self.nodes;
        let Some(node) = nodes.get(self.node) else {
            return Err(Error::streams("Current node is unknown."));
        };
        let last = self.enter(&record);
        let outcome = match child {
            None => match node.children.split_last() {
                Some((last, others)) => others
                    .iter()
                    .try_for_each(|child| self.visit(*child, record.clone()))
                    .and_then(|()| self.visit(*last, record)),
                None => Ok(()),
            },
            Some(name) => match node.children.iter().find(|child| *nodes[**child].name == *name) {
                Some(child) => self.visit(*child, record),
                None => Err(Error::streams(format!(
                    "Unknown downstream node: {name} either does not exist or is not connected to this processor."
                ))),
            },
        };
        if last.is_some() {
            self.state.record = last;
        }
        outcome
    }

    /// Sets the record context's timestamp and headers from `record`. Returns the previous context
    /// if it changed.
    fn enter(&mut self, record: &Record) -> Option<RecordContext> {
        let context = self.state.record.as_mut()?;
        if context.matches(record) {
            return None;
        }
        let last = context.clone();
        context.timestamp = record.timestamp;
        context.headers = record.headers.clone();
        Some(last)
    }

    /// Forwards a record on behalf of another node.
    pub(crate) fn forward_from(&mut self, node: usize, record: Record) -> Result<()> {
        let current = std::mem::replace(&mut self.node, node);
        let outcome = self.send(record, None);
        self.node = current;
        outcome
    }

    fn visit(&mut self, child: usize, record: Record) -> Result<()> {
        let nodes = self.nodes;
        if nodes[child].children.is_empty() {
            let now = self.state.wall_clock;
            self.state.meters.record_end_to_end_latency(child, record.timestamp, now);
        }
        let parent = std::mem::replace(&mut self.node, child);
        let outcome = match &nodes[child].role {
            NodeRole::Sink(sink) => sink.send(self, &record),
            NodeRole::Processor(operator) => {
                let outcome = match &self.state.settings.wrapper {
                    None => operator.process(self, record),
                    Some(wrapper) => {
                        let wrapper = wrapper.clone();
                        let mut next = |context: &mut ProcessorContext<'_>, record| {
                            operator.process(context, record)
                        };
                        wrapper.process(&nodes[child].name, self, record, &mut next)
                    }
                };
                outcome.or_else(|error| self.handle_error(error))
            }
            NodeRole::Source(_) => Err(Error::streams("a source node cannot have parents")),
        };
        self.node = parent;
        outcome
    }

    /// Passes an error from the current node to the processing exception handler.
    #[cold]
    fn handle_error(&mut self, error: Error) -> Result<()> {
        match error.kind() {
            // These errors bypass the handler. The record will be reprocessed.
            ErrorKind::FailedProcessing | ErrorKind::TaskCorrupted => Err(error),
            // The changelog's gate has already reported this error.
            ErrorKind::InvalidRecord => {
                self.state.dropped += 1;
                Ok(())
            }
            ErrorKind::ClassCast => {
                let message = format!(
                    "ClassCastException invoking processor: {}. Do the Processor's input types match the \
                     deserialized types?",
                    self.node_name()
                );
                Err(Error::streams(message).caused_by(error))
            }
            _ if self.state.is_global && !self.state.settings.config.handles_global_errors() => {
                Err(error)
            }
            _ => {
                let handler = self.state.settings.processing.clone();
                if self.call_handler(&*handler, &error)? {
                    self.state.dropped += 1;
                    return Ok(());
                }
                let message = self.failure_location();
                Err(Error::new(ErrorKind::FailedProcessing, message).caused_by(error))
            }
        }
    }

    pub(super) fn failure_location(&self) -> String {
        let context = self.record_context().metadata;
        format!(
            "Exception caught in process. taskId={}, processor={}, topic={}, partition={}, offset={}",
            self.state.settings.task_id,
            self.node_name(),
            context.topic.as_deref().unwrap_or("null"),
            context.partition,
            context.offset
        )
    }

    /// Calls an exception handler and queues its dead-letter records. Returns true to resume. Fails
    /// if a dead-letter record has an invalid timestamp.
    #[cold]
    pub(crate) fn call_handler(
        &mut self,
        handler: &dyn ErrorHandler,
        error: &Error,
    ) -> Result<bool> {
        let context = self.record_context();
        let raw = context.raw.as_deref().cloned().unwrap_or_default();
        let response = handler.handle(&Failure {
            error,
            source: context.metadata,
            headers: context.headers,
            timestamp: context.timestamp,
            node: self.node_name(),
            raw_key: raw.key,
            raw_value: raw.value,
            dead_letter_topic: self.state.settings.dead_letter_topic.clone(),
        });
        let mut times =
            response.dead_letters.iter().filter_map(|dead_letter| dead_letter.timestamp);
        times.try_for_each(check_timestamp)?;
        // Global store updates never produce records.
        if !self.state.is_global {
            self.state.produced.extend(response.dead_letters);
        }
        Ok(response.resumes)
    }

    pub(super) fn node_name(&self) -> &str {
        self.nodes.get(self.node).map_or("", |node| &node.name)
    }

    /// Returns the context of the current record, or an empty context.
    pub(crate) fn record_context(&self) -> RecordContext {
        self.state.record.clone().unwrap_or_else(|| RecordContext::for_punctuation(0))
    }

    /// Returns the topic, partition and offset of the current record, or `None` outside of
    /// processing.
    pub fn record_metadata(&self) -> Option<RecordMetadata> {
        self.state.record.as_ref().map(|context| context.metadata.clone())
    }

    /// Returns the stream time: the highest record timestamp that the task has seen, or -1.
    pub fn current_stream_time_ms(&self) -> i64 {
        self.state.stream_time
    }

    /// Returns the task's wall-clock time, in milliseconds since the Unix epoch.
    pub fn current_system_time_ms(&self) -> i64 {
        self.state.wall_clock
    }

    /// Requests a commit as soon as possible.
    pub fn commit(&mut self) {
        self.state.wants_commit = true;
    }

    /// Schedules a punctuation every `interval` milliseconds, measured from 0 for stream time and
    /// from now for wall-clock time. Fails if `interval` is less than 1.
    pub fn schedule(
        &mut self,
        interval: i64,
        time: PunctuationType,
        punctuator: Punctuator,
    ) -> Result<Cancellable> {
        let first = match time {
            PunctuationType::StreamTime => 0,
            PunctuationType::WallClockTime => self.state.wall_clock + interval,
        };
        self.add_schedule(first, interval, time, punctuator)
    }

    /// Schedules a punctuation every `interval` milliseconds, aligned to `start`. Fails if `start`
    /// is negative or `interval` is less than 1.
    pub fn schedule_from(
        &mut self,
        start: i64,
        interval: i64,
        time: PunctuationType,
        punctuator: Punctuator,
    ) -> Result<Cancellable> {
        if start < 0 {
            return Err(Error::argument("The minimum supported start time is Instant.EPOCH."));
        }
        let now = match time {
            PunctuationType::StreamTime => self.state.stream_time,
            PunctuationType::WallClockTime => self.state.wall_clock,
        };
        let missed = if start < now && interval > 0 { (now - start) / interval + 1 } else { 0 };
        self.add_schedule(start + missed * interval, interval, time, punctuator)
    }

    fn add_schedule(
        &mut self,
        first: i64,
        interval: i64,
        time: PunctuationType,
        punctuator: Punctuator,
    ) -> Result<Cancellable> {
        if interval < 1 {
            return Err(Error::argument(
                "The minimum supported scheduling interval is 1 millisecond.",
            ));
        }
        let handle = Cancellable::default();
        let punctuator = Arc::new(Mutex::new(punctuator));
        let schedule = Schedule { node: self.node, interval, punctuator, handle: handle.clone() };
        self.state.punctuations(time).add(first, schedule);
        Ok(handle)
    }

    /// Returns a store's kind: `key-value`, `versioned`, `window` or `session`.
    pub fn store_kind(&self, name: &str) -> Result<&'static str> {
        let (id, _) = self.find_store(name)?;
        Ok(self.state.stores[id].shape.kind())
    }

    /// Returns the offset of the last record from each input partition that updated a store.
    pub fn position(&self, name: &str) -> Result<Position> {
        let (id, _) = self.find_store(name)?;
        Ok(self.state.stores[id].position.clone())
    }

    /// Returns the index of a store that the current node can access, and whether access is
    /// read-only.
    pub(crate) fn find_store(&self, name: &str) -> Result<(usize, bool)> {
        let found = self.state.stores.iter().position(|store| *store.name == *name);
        let id = found.filter(|id| match self.nodes.get(self.node) {
            Some(node) => node.stores.contains(id) || self.state.stores[*id].is_global,
            None => true,
        });
        let Some(id) = id else {
            return Err(Error::streams(format!(
                "Processor {} has no access to StateStore {name} as the store is not connected to the processor.",
                self.node_name()
            )));
        };
        let is_connected = self.nodes.get(self.node).is_none_or(|node| node.stores.contains(&id));
        Ok((id, !is_connected))
    }
}

/// An operator's reference to a store. It is resolved by name once and then cached as an index.
pub(crate) struct StoreRef {
    name: String,
    id: OnceLock<usize>,
}

impl StoreRef {
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), id: OnceLock::new() }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn id(&self, context: &ProcessorContext<'_>) -> Result<usize> {
        if let Some(id) = self.id.get() {
            return Ok(*id);
        }
        let (id, _) = context.find_store(&self.name)?;
        Ok(*self.id.get_or_init(|| id))
    }
}

impl Clone for StoreRef {
    /// Returns an unresolved reference, for use in another task.
    fn clone(&self) -> Self {
        Self::new(self.name.clone())
    }
}

macro_rules! stores {
    ($($method:ident, $opened:ident, $store:ident, $doc:literal;)*) => {
        impl<'a> ProcessorContext<'a> {$(
            #[doc = $doc]
            pub fn $method(&mut self, name: &str) -> Result<$store<'_, 'a>> {
                let (id, is_read_only) = self.find_store(name)?;
                Ok($store { context: self, id, is_read_only })
            }

            pub(crate) fn $opened(&mut self, id: usize) -> $store<'_, 'a> {
                $store { context: self, id, is_read_only: false }
            }
        )*}
    };
}

stores! {
    key_value_store, rows, KeyValueStore, "Returns a connected key-value store, plain or timestamped.";
    versioned_store, versions, VersionedStore, "Returns a connected versioned key-value store.";
    window_store, windows, WindowStore, "Returns a connected window store, plain or timestamped.";
    session_store, sessions, SessionStore, "Returns a connected session store.";
}
