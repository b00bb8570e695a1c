//! Node settings, topic settings and requests shared by all diskless tests.

use ottla_wire::messages::ProduceRequest;

use crate::harness::client::{batch, produce_request};

pub const TOPIC: &str = "orders";

pub const DISKLESS: (&str, &str) = ("ottla.diskless.enable", "true");

/// Node settings for frequent snapshots, in addition to those for fast tiering. A diskless topic
/// must work with one replica regardless of `min.insync.replicas`.
pub const SETTINGS: &str = "ottla.remote.snapshot.interval.ms=1000\nlog.cleaner.backoff.ms=100\n\
                            min.insync.replicas=2\n";

/// The last Produce version that identifies topics by name.
pub const PRODUCE_VERSION: i16 = 12;

/// The value of a record that does not come from the writer.
pub const STRAY: &str = "stray";

/// Returns a request that produces a stray record to partition 0, with a timeout of one second.
pub fn stray_record() -> ProduceRequest {
    ProduceRequest { timeout_ms: 1_000, ..produce_request(TOPIC, batch(&[STRAY.as_bytes()])) }
}
