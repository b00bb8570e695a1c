//! The SASL mechanism GSSAPI (Kerberos) on a node.

mod keytab_file;
mod listener;
mod monitor;

pub(super) use listener::KerberosListener;
pub(super) use monitor::{Peer, PeerRole, spawn_keytab_monitor, spawn_ticket_monitor};
