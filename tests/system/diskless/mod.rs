//! Diskless topics, whose records are acknowledged once they are in object storage.

mod cluster;
mod combinations;
mod deployment;
mod fixture;
mod scenario;
mod single;
mod writer;
