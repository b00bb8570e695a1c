//! Kerberos tickets for the SASL mechanism GSSAPI. This module reads the files and contacts the KDC;
//! the protocol is in `ottla-kerberos`.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "Kerberos is not simulated"
)]

mod client;
mod discovery;
pub mod environment;
mod error;
pub(crate) mod host_names;
mod requests;
mod schedule;
mod transport;

pub use client::KerberosClient;
pub use error::TicketError;

use ottla_clock::{Clock as _, OsRandom, Random as _, SystemClock};

fn now_ms() -> i64 {
    SystemClock::new().now_ms()
}

fn fill_random(bytes: &mut [u8]) {
    OsRandom.fill(bytes);
}
