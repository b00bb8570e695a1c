//! The SASL mechanism GSSAPI, against MIT's KDC and Samba's domain controller.

mod active_directory;
mod clients;
mod cluster;
mod kdc;
mod listener;
mod node;
mod page;
mod protocol;
