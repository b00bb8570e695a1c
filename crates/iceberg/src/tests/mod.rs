//! Tests that write in-memory tables and read them back through their metadata.

mod bench;
mod columns;
mod commits;
mod memory;
mod partitions;
mod progress;
mod seeded;
mod unchanged;
mod upkeep;
mod upserts;
