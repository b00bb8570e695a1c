//! Seeded simulation of a share group on one partition.
//!
//! The log grows, is compacted and has its oldest records deleted. Writes fail, or succeed but are
//! reported as failed. Leaders change during writes. Members acknowledge late, twice or never. Some
//! groups use a dead-letter queue, and some use key ordering. Each group starts at the latest
//! offset, has its settings changed, and has its state compared with the coordinator's. Finally the
//! faults stop, and every record must reach a terminal state.
//!
//! - `log`: the partition's log
//! - `coordinator`: the persisted state
//! - `records`: checks each record's history
//! - `group`: the leader, the members and the simulated events
mod coordinator;
mod group;
mod log;
mod records;

use group::Group;
use ottla_sim_support::{SeedGuard, seeds};

#[test]
fn every_record_is_delivered_until_it_is_done() {
    for seed in seeds(100) {
        let _seed = SeedGuard(seed);
        let mut group = Group::new(seed);
        for _ in 0..600 {
            group.step();
        }
        group.recover();
    }
}
