//! The meters of one cluster. While no broker requests metrics, a measurement costs only a flag
//! check.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_wire::ApiKey;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::meters::{ClientKind, Meters};

/// Meters that can be enabled and disabled.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    is_on: AtomicBool,
    pub(crate) meters: Mutex<Meters>,
}

impl Recorder {
    pub(crate) fn switch(&self, is_on: bool) {
        self.is_on.store(is_on, Ordering::Relaxed);
    }

    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Relaxed)
    }

    /// Locks and returns the meters if they are enabled.
    pub(crate) fn open(&self) -> Option<MutexGuard<'_, Meters>> {
        self.is_on().then(|| self.meters.lock())
    }
}

/// Measures the requests of one connection.
#[derive(Debug)]
pub(crate) struct RequestMeter {
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) client: ClientKind,
    pub(crate) address: String,
}

/// The timer of an in-flight request.
#[derive(Debug)]
pub(crate) struct Timing {
    meter: Arc<RequestMeter>,
    api: ApiKey,
    began: Instant,
}

impl RequestMeter {
    /// Counts a request and starts timing it.
    pub(crate) fn begin(self: &Arc<Self>, api: ApiKey) -> Option<Timing> {
        self.recorder.open()?.count(self.client, "request", 1);
        Some(Timing { meter: Arc::clone(self), api, began: Instant::now() })
    }
}

impl Timing {
    pub(crate) fn answered(self) {
        let Self { meter, api, began } = self;
        meter.recorder.meters.lock().answered(meter.client, &meter.address, api, began.elapsed());
    }
}
