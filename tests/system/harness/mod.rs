//! The system test harness: node processes, clients, load generators and wait helpers.

pub mod client;
pub mod cluster;
pub mod differences;
pub mod disk;
pub mod held;
pub mod load;
pub mod logs;
pub mod node;
pub mod own_network;
pub mod part;
pub mod probe;
pub mod process;
pub mod random;
pub mod records;
pub mod tools;
pub mod wait;
