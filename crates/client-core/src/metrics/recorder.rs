//! The meters of one cluster. While no broker asks for them, a measurement is the look at one flag.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_wire::ApiKey;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::meters::{ClientKind, Meters};

/// Meters with their switch.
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

    /// The meters, while they are on.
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

/// A request that waits for its response.
#[derive(Debug)]
pub(crate) struct Timing {
    meter: Arc<RequestMeter>,
    api: ApiKey,
    began: Instant,
}

impl RequestMeter {
    /// Counts a request, and begins to time it.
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
