//! A simulated process: a paused tokio runtime that runs for one tick at a time.

use std::fmt;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::{JoinHandle, LocalSet};
use tokio::time::{Instant, advance, sleep};

use crate::scenario::host_name;
use crate::trace;

/// How long each host runs before the next host gets its turn. Also the minimum network latency.
pub(crate) const TICK: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum HostId {
    Node(i32),
    Client(usize),
    Bucket,
}

impl HostId {
    pub fn is_other_node_than(self, other: Self) -> bool {
        matches!(self, Self::Node(_)) && self != other
    }
}

impl fmt::Display for HostId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => formatter.write_str(&host_name(*id)),
            Self::Client(index) => write!(formatter, "client{index}"),
            Self::Bucket => formatter.write_str("bucket"),
        }
    }
}

pub(crate) struct Host {
    id: HostId,
    local_tasks: LocalSet,
    runtime: Runtime,
    /// The simulated time at the end of the host's last tick.
    ran_until: Duration,
}

impl Host {
    pub fn new(id: HostId) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without I/O needs no system resources");
        Self { id, local_tasks: LocalSet::new(), runtime, ran_until: trace::now() }
    }

    pub fn handle(&self) -> &Handle {
        self.runtime.handle()
    }

    pub fn spawn_local<F: Future + 'static>(&self, future: F) -> JoinHandle<F::Output> {
        self.local_tasks.spawn_local(future)
    }

    /// Returns the runtime's time, which cannot be compared with the time of another host.
    pub fn now(&self) -> Instant {
        let _entered = self.runtime.enter();
        Instant::now()
    }

    /// Runs the host's tasks for one tick. If the host has missed ticks, its clock jumps first, as
    /// in a process that resumes after a pause.
    pub fn tick(&mut self) {
        let missed = trace::now() - self.ran_until;
        trace::set_current_host(Some(self.id));
        self.local_tasks.block_on(&self.runtime, async {
            if !missed.is_zero() {
                advance(missed).await;
            }
            sleep(TICK).await;
        });
        trace::set_current_host(None);
        self.ran_until += missed + TICK;
    }
}
