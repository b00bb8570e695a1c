//! Node crashes and restarts.

use crate::harness::random::Random;
use crate::life::company::Company;

/// Returns the ID of a random node.
pub fn any(random: &mut Random) -> i32 {
    i32::try_from(1 + random.below(3)).expect("the number is in range")
}

pub fn kill(company: &mut Company, random: &mut Random) {
    let id = any(random);
    company.cluster.kill(id);
    company.cluster.restart(id);
    all_in_sync(company);
}

pub fn restart(company: &mut Company, random: &mut Random) {
    let id = any(random);
    company.cluster.stop(id);
    company.cluster.restart(id);
    all_in_sync(company);
}

/// Waits until all replicas are in sync, so that another node can go down.
#[track_caller]
pub fn all_in_sync(company: &Company) {
    let described = || {
        let under = ["--describe", "--under-replicated-partitions"];
        company.cluster.try_tool("topics", &under).ok()
    };
    crate::harness::wait::until_true("all replicas are in sync", || {
        described().is_some_and(|partitions| partitions.trim().is_empty())
    });
}
