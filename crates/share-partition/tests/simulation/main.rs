//! Share groups on a partition, from seeds.
//!
//! The log grows, is compacted and loses its start; writes fail, or succeed and are reported as failed; leaders change
//! while a write is out; members acknowledge late, twice or never. Some groups have dead letters, some order by key.
//! A group begins at the latest offset, its settings change, and its state is compared with the coordinator's.
//! Then the faults stop, and every record comes to its end.
//!
//! - `log`: the log of the partition; `coordinator`: the stored state; `records`: judges each record's way
//! - `group`: leader, members, and what happens to them
mod coordinator;
mod group;
mod log;
mod records;

use group::Group;
use ottla_sim::{Seed, seeds};

#[test]
fn every_record_is_delivered_until_it_is_done() {
    for seed in seeds(100) {
        let _seed = Seed(seed);
        let mut group = Group::new(seed);
        for _ in 0..600 {
            group.step();
        }
        group.recover();
    }
}
