//! The SASL mechanism GSSAPI, against MIT's KDC and Samba's domain controller.
//!
//! # Layout
//! - `kdc`: a KDC for one test; `node`: a node with a Kerberos listener, and its clients
//! - `clients`: kcat and the tools, with keytabs, ticket caches and other realms
//! - `listener`: startup errors, mapping rules, key rotation and the embedded services
//! - `protocol`: replays, clock skew, raw tokens and referrals
//! - `cluster`: GSSAPI between nodes, through restarts, failovers and KDC outages
//! - `active_directory`: a domain whose KDC is found through DNS
//! - `page`: the commands in `docs/kerberos.md`

mod active_directory;
mod clients;
mod cluster;
mod kdc;
mod listener;
mod node;
mod page;
mod protocol;
