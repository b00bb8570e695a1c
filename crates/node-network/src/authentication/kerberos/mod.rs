//! The SASL mechanism GSSAPI (Kerberos) on a node.
//!
//! # Layout
//! - `listener`: verifies clients' tickets and maps their principals to users
//! - `keytab_file`: a listener's keytab, which follows changes to the file
//! - `monitor`: reports unusable keytabs and KDC outages, and obtains tickets for other nodes

mod keytab_file;
mod listener;
mod monitor;

pub(super) use listener::KerberosListener;
pub(super) use monitor::{Peer, PeerRole, spawn_keytab_monitor, spawn_ticket_monitor};
