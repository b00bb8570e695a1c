//! Nodes that form, join and leave a cluster by themselves.
mod decommission;
mod duplicates;
mod fixture;
mod forming;
mod growth;
mod replication;
