//! Kerberos tickets for the SASL mechanism GSSAPI. This module reads the files and contacts the KDC;
//! the protocol is in `ottla-kerberos`.
//!
//! # Layout
//! - `client`: a principal's tickets, which all connections in the process share
//! - `requests`: obtains tickets from a ticket cache or from the KDC
//! - `schedule`: when to renew a ticket (no I/O)
//! - `discovery`: finds a realm's KDCs in `krb5.conf` or in DNS
//! - `transport`: sends requests to a realm's KDCs
//! - `host_names`: the name that Java would use for a host
//! - [`environment`]: locates and reads `krb5.conf`, keytabs and ticket caches
//! - `error`: the reasons why a ticket cannot be obtained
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
