//! Cases for share groups and streams groups, on separate servers.

mod servers;
mod share_members;
mod share_offsets;
mod streams_members;
mod streams_requests;
mod streams_topologies;
mod types;

pub use servers::cases;
