//! Settings of nodes and topics, and requests that all tests make.

use ottla_wire::messages::ProduceRequest;

use crate::harness::client::{batch, produce_request};

pub const TOPIC: &str = "orders";

pub const DISKLESS: (&str, &str) = ("ottla.diskless.enable", "true");

/// Settings of nodes whose snapshots follow each other quickly, beside those for quick tiering. One replica has to do,
/// whatever `min.insync.replicas` asks of other topics.
pub const SETTINGS: &str = "ottla.remote.snapshot.interval.ms=1000\nlog.cleaner.backoff.ms=100\n\
                            min.insync.replicas=2\n";

/// The last version of Produce that names topics.
pub const PRODUCE_VERSION: i16 = 12;

/// The value of a record that is not the writer's.
pub const STRAY: &str = "stray";

/// A request for such a record in partition 0, which waits for a second.
pub fn stray_record() -> ProduceRequest {
    ProduceRequest { timeout_ms: 1_000, ..produce_request(TOPIC, batch(&[STRAY.as_bytes()])) }
}
