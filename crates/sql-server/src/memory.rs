//! The memory budget that all queries of the process share.
//!
//! One-time queries, push queries and console filters reserve memory from this budget, so that
//! together they cannot exhaust the memory of the broker that hosts them. Operators reserve their
//! state, and the expression supervisor reserves the temporary values of the running step.

use std::sync::{Arc, LazyLock};

use ottla_sql::budget::MemoryBudget;
use rustix::process::{Resource, getrlimit};

/// The queries get this fraction of the memory. The rest is for their temporary values and fetched
/// records, the allocator's overhead, persistent queries and the broker.
const DIVISOR: u64 = 4;

static BUDGET: LazyLock<Arc<MemoryBudget>> = LazyLock::new(|| {
    let limits = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
    let available = limits.into_iter().chain([physical_bytes(), container_bytes()]).flatten().min();
    let limit =
        available.and_then(|bytes| usize::try_from(bytes / DIVISOR).ok()).unwrap_or(usize::MAX);
    let message = format!(
        "The server's queries together need more than {limit} bytes of memory, which is a quarter of \
         the memory that the server may use. Select fewer rows, run the query when others have ended, \
         or give the server more memory."
    );
    MemoryBudget::new(limit, message, None)
});

/// Returns the budget of the process's client queries and console filters.
#[must_use]
pub fn query_budget() -> Arc<MemoryBudget> {
    Arc::clone(&BUDGET)
}

/// Returns the size of each buffer for a query's fetched records or unsent rows. These buffers are
/// not reserved. They are so small that 100 queries, which is the default limit, with four buffers
/// each take no more memory than the budget.
pub(crate) fn buffer_bytes_max() -> usize {
    (BUDGET.limit() / 400).clamp(1 << 20, 16 << 20)
}

#[cfg(target_os = "linux")]
fn physical_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = total.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes << 10)
}

#[cfg(not(target_os = "linux"))]
fn physical_bytes() -> Option<u64> {
    let output =
        std::process::Command::new("/usr/sbin/sysctl").args(["-n", "hw.memsize"]).output().ok()?;
    String::from_utf8(output.stdout).ok()?.trim().parse().ok()
}

/// Returns the lowest limit of the process's control group and its ancestors.
fn container_bytes() -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let limit = |file: String| std::fs::read_to_string(file).ok()?.trim().parse().ok();
    limit_files(&groups).into_iter().filter_map(limit).min()
}

/// Lists the files that can limit a process's memory, given the text of `/proc/self/cgroup`.
fn limit_files(groups: &str) -> Vec<String> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let [_, controllers, group] = line.splitn(3, ':').collect::<Vec<_>>()[..] else { continue };
        let (root, name) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => continue,
        };
        for ancestor in std::path::Path::new(group).ancestors() {
            files.push(format!("{root}{}", ancestor.join(name).display()));
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_of_both_cgroup_versions_apply_with_their_ancestors() {
        assert_eq!(
            limit_files("0::/system.slice/ottla.service\n4:memory:/\n3:cpu:/other\n"),
            [
                "/sys/fs/cgroup/system.slice/ottla.service/memory.max",
                "/sys/fs/cgroup/system.slice/memory.max",
                "/sys/fs/cgroup/memory.max",
                "/sys/fs/cgroup/memory/memory.limit_in_bytes",
            ]
        );
    }
}
