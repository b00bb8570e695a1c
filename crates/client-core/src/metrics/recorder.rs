//! A cluster's meters. As long as no broker requests metrics, a measurement costs only a flag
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
    is_enabled: AtomicBool,
    pub(crate) meters: Mutex<Meters>,
}

impl Recorder {
    pub(crate) fn set_enabled(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    /// Locks and returns the meters if they are enabled.
    pub(crate) fn lock_if_enabled(&self) -> Option<MutexGuard<'_, Meters>> {
        self.is_enabled().then(|| self.meters.lock())
    }
}

/// Measures the requests on a connection.
#[derive(Debug)]
pub(crate) struct RequestMeter {
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) client: ClientKind,
    pub(crate) address: String,
}

/// The timer for an in-flight request.
#[derive(Debug)]
pub(crate) struct RequestTimer {
    meter: Arc<RequestMeter>,
    api: ApiKey,
    started_at: Instant,
}

impl RequestMeter {
    /// Counts a request and starts timing it.
    pub(crate) fn start_timer(self: &Arc<Self>, api: ApiKey) -> Option<RequestTimer> {
        self.recorder.lock_if_enabled()?.count(self.client, "request", 1);
        Some(RequestTimer { meter: Arc::clone(self), api, started_at: Instant::now() })
    }
}

impl RequestTimer {
    pub(crate) fn finish(self) {
        let Self { meter, api, started_at } = self;
        meter.recorder.meters.lock().record_response(
            meter.client,
            &meter.address,
            api,
            started_at.elapsed(),
        );
    }
}
