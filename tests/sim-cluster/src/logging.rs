//! Feeds log messages to the coverage counters, and prints them with the simulated time and host.
//!
//! Printing must not change the run. The subscribers of `tracing-subscriber` would, because each
//! hash map that they create changes the keys of all later hash maps.

use std::fmt::{self, Write as _};

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::Targets;

use crate::{coverage, trace};

pub(crate) struct Logger {
    pub printed: Targets,
}

impl Logger {
    fn prints(&self, metadata: &Metadata<'_>) -> bool {
        self.printed.would_enable(metadata.target(), metadata.level())
    }
}

impl Subscriber for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_counted = *metadata.level() <= Level::INFO
            || coverage::DEBUG_TARGETS.contains(&metadata.target());
        metadata.is_event() && (is_counted || self.prints(metadata))
    }

    fn event(&self, event: &Event<'_>) {
        let is_printed = self.prints(event.metadata());
        let mut message = String::new();
        let mut fields = String::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            if field.name() == "message" {
                message = format!("{value:?}");
            } else if is_printed {
                write!(fields, " {field}={value:?}").expect("writing to a string succeeds");
            }
        });
        coverage::observe_log(&message);
        if is_printed {
            let seconds = trace::now().as_secs_f64();
            let host = trace::current_host().map(|host| host.to_string()).unwrap_or_default();
            eprintln!("{seconds:8.3} {host:7} {:5} {message}{fields}", event.metadata().level());
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
