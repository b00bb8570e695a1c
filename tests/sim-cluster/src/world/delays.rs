//! Delays background workers at their yield points, to model thread scheduling and slow disks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ottla_sim_support::SimRng;
use ottla_world::worker::simulation::{self, SimulationGuard};

use super::HostId;
use crate::trace;

const SLOW_DELAY_MAX_MS: u64 = 500;

/// Simulates the workers of this thread until it is dropped.
pub(crate) struct WorkerDelays {
    slow_until: Rc<RefCell<BTreeMap<HostId, Duration>>>,
    _simulation: SimulationGuard,
}

impl WorkerDelays {
    pub fn install(seed: u64) -> Self {
        let rng = SimRng::new(seed);
        let delayed_one_in = rng.pick(&[1, 3, 20]);
        let delay_max_ms = rng.pick(&[2, 10, 30]);
        let slow_until = Rc::new(RefCell::new(BTreeMap::new()));
        let shared = Rc::clone(&slow_until);
        let simulation = simulation::enter(move || {
            let host = trace::current_host()?;
            if shared.borrow().get(&host).is_some_and(|until| trace::now() < *until) {
                return Some(Duration::from_millis(rng.below(SLOW_DELAY_MAX_MS)));
            }
            rng.one_in(delayed_one_in).then(|| Duration::from_millis(1 + rng.below(delay_max_ms)))
        });
        Self { slow_until, _simulation: simulation }
    }

    pub fn slow_down(&self, host: HostId, duration: Duration) {
        self.slow_until.borrow_mut().insert(host, trace::now() + duration);
    }
}
