//! Client code shared by all connectors. It depends on no particular connector, and on no protocol
//! other than HTTP.

mod backoff;
mod failure;
mod socket;
mod tls;

pub use backoff::Backoff;
pub use failure::{AttemptError, is_transient_status};
pub use socket::{Address, Socket, connection_failure, with_timeout};
pub use tls::{TlsKeys, client_tls};
