//! Delays background workers at their yield points, to model thread scheduling and slow disks.
//!
//! A disk call cannot block the simulator's only thread. A task instead waits at its next yield
//! point for as long as its syncs would have taken.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::time::Duration;

use ottla_sim_support::SimRng;
use ottla_world::worker::simulation::{self, SimulationGuard};
use tokio::task;

use super::HostId;
use crate::trace;

const SLOW_DELAY_MAX_MS: u64 = 500;
const CALM_DELAY_ONE_IN: u64 = 4;

thread_local! {
    /// The number of syncs that each task has made since its last yield point.
    static SYNCS: RefCell<HashMap<task::Id, u32>> = RefCell::default();
}

/// Charges a sync to the current task.
pub(crate) fn charge_sync() {
    if let Some(task) = task::try_id() {
        SYNCS.with_borrow_mut(|syncs| *syncs.entry(task).or_default() += 1);
    }
}

/// Simulates the workers of this thread until it is dropped.
pub(crate) struct WorkerDelays {
    state: Rc<RefCell<State>>,
    _simulation: SimulationGuard,
}

struct State {
    rng: SimRng,
    delayed_one_in: u64,
    delay_max_ms: u64,
    sync_latency: Duration,
    slow_until: BTreeMap<HostId, Duration>,
    is_calm: bool,
}

impl WorkerDelays {
    pub fn install(seed: u64, sync_latency: Duration) -> Self {
        let rng = SimRng::new(seed);
        let state = Rc::new(RefCell::new(State {
            delayed_one_in: rng.pick(&[1, 3, 20]),
            delay_max_ms: rng.pick(&[2, 10, 30]),
            rng,
            sync_latency,
            slow_until: BTreeMap::new(),
            is_calm: false,
        }));
        let shared = Rc::clone(&state);
        Self { state, _simulation: simulation::enter(move || shared.borrow().next_delay()) }
    }

    pub fn slow_down(&self, host: HostId, duration: Duration) {
        self.state.borrow_mut().slow_until.insert(host, trace::now() + duration);
    }

    /// Limits each delay to one millisecond, or lifts the limit.
    pub fn set_calm(&self, is_calm: bool) {
        self.state.borrow_mut().is_calm = is_calm;
    }
}

impl State {
    fn next_delay(&self) -> Option<Duration> {
        let host = trace::current_host()?;
        let rng = &self.rng;
        let syncs = SYNCS.with_borrow_mut(|syncs| syncs.remove(&task::try_id()?));
        if self.is_calm {
            return rng.one_in(CALM_DELAY_ONE_IN).then_some(Duration::from_millis(1));
        }
        let mut delay = self.sync_latency * syncs.unwrap_or(0);
        if self.slow_until.get(&host).is_some_and(|until| trace::now() < *until) {
            return Some(delay + Duration::from_millis(rng.below(SLOW_DELAY_MAX_MS)));
        }
        if rng.one_in(self.delayed_one_in) {
            delay += Duration::from_millis(1 + rng.below(self.delay_max_ms));
        }
        (!delay.is_zero()).then_some(delay)
    }
}
