//! Reads the CPU time and memory usage of a process from `/proc`.

use anyhow::{Context, Result};
use std::fs;

/// Clock ticks per second, the unit of CPU time in `/proc`.
const TICKS: f64 = 100.0;

/// Returns the user and system CPU time since the process started.
pub fn cpu_seconds(process: u32) -> Result<f64> {
    let text = read(process, "stat")?;
    // The name in parentheses may contain any character. utime and stime are the 12th and 13th
    // fields after it.
    let (_, rest) = text.rsplit_once(')').context("cannot parse the process statistics")?;
    let mut fields = rest.split_whitespace().skip(11);
    let mut ticks = || fields.next().and_then(|field| field.parse::<f64>().ok());
    let user = ticks().context("cannot parse utime")?;
    let system = ticks().context("cannot parse stime")?;
    Ok((user + system) / TICKS)
}

/// Returns the resident memory in MB (10^6 bytes).
pub fn resident_mb(process: u32) -> Result<f64> {
    megabytes(process, "VmRSS:")
}

/// Returns the peak resident memory in MB (10^6 bytes).
pub fn peak_mb(process: u32) -> Result<f64> {
    megabytes(process, "VmHWM:")
}

fn megabytes(process: u32, name: &str) -> Result<f64> {
    let text = read(process, "status")?;
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    let kilobytes = line
        .and_then(|rest| rest.split_whitespace().next())
        .context("cannot parse the process status")?;
    Ok(kilobytes.parse::<f64>()? * 1024.0 / 1e6)
}

fn read(process: u32, name: &str) -> Result<String> {
    Ok(fs::read_to_string(format!("/proc/{process}/{name}"))?)
}
