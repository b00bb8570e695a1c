//! Metrics about this process, with the names that Prometheus's client libraries use.

use std::fmt;
use std::time::Duration;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use rustix::process::{Resource, getrlimit};
use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System};

/// A sample of the process's resource usage. Values that the system does not report are omitted.
#[derive(Debug, Default)]
pub(crate) struct ProcessMetrics {
    cpu_time: Option<Duration>,
    resident_bytes: Option<u64>,
    virtual_bytes: Option<u64>,
    open_descriptors: Option<u64>,
    descriptors_max: Option<u64>,
    /// Seconds since the Unix epoch.
    start_time_seconds: Option<u64>,
}

impl ProcessMetrics {
    /// Takes a sample. This blocks while the open file descriptors are counted.
    pub(crate) fn read() -> Self {
        let id = Pid::from_u32(std::process::id());
        let mut system = System::new().ok();
        if let Some(system) = &mut system {
            let details = ProcessRefreshKind::nothing().without_tasks().with_cpu().with_memory();
            system.refresh_processes_specifics(ProcessesToUpdate::Some(&[id]), true, details);
        }
        let descriptors_max = getrlimit(Resource::Nofile).current;
        let Some(process) = system.as_ref().and_then(|system| system.process(id)) else {
            return Self { descriptors_max, ..Self::default() };
        };
        Self {
            cpu_time: Some(Duration::from_millis(process.accumulated_cpu_time())),
            resident_bytes: Some(process.memory()),
            virtual_bytes: Some(process.virtual_memory()),
            open_descriptors: process.open_files().map(|count| count as u64),
            descriptors_max,
            start_time_seconds: Some(process.start_time()),
        }
    }

    /// Writes the sample and the version.
    pub(crate) fn write(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        if let Some(time) = self.cpu_time {
            let help = "User and system CPU time in seconds";
            metrics.counter("process_cpu_seconds", help, time.as_secs_f64())?;
        }
        let gauges = [
            ("process_resident_memory_bytes", "Resident memory in bytes", self.resident_bytes),
            ("process_virtual_memory_bytes", "Virtual memory in bytes", self.virtual_bytes),
            ("process_open_fds", "Open file descriptors", self.open_descriptors),
            ("process_max_fds", "Maximum number of open file descriptors", self.descriptors_max),
            (
                "process_start_time_seconds",
                "Start time of the process in seconds since the Unix epoch",
                self.start_time_seconds,
            ),
        ];
        for (name, help, value) in gauges {
            if let Some(value) = value {
                metrics.gauge(name, help, value)?;
            }
        }
        let version = [([("version", env!("CARGO_PKG_VERSION"))], 1_u64)];
        metrics.gauges("ottla_build_info", "Always 1, labeled with the version of Ottla", version)
    }
}
