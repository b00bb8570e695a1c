//! Tables in memory, written and read back by their metadata.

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
