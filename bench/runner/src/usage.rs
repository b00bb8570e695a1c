//! Reads the resource usage of a process, and of the whole machine.

use anyhow::{Context, Result};
use std::fs;
use std::process::Command;
use std::thread;
use std::time::Duration;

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

/// Returns the size of a JVM's reachable objects in MB (10^6 bytes), after a full collection.
pub fn live_heap_mb(process: u32) -> Result<f64> {
    let mut jcmd = Command::new("jcmd");
    jcmd.arg(process.to_string()).arg("GC.class_histogram");
    let output = jcmd.output().context("cannot start jcmd")?;
    let text = String::from_utf8_lossy(&output.stdout);
    // The last line is "Total INSTANCES BYTES".
    let bytes = text
        .lines()
        .find_map(|line| line.strip_prefix("Total")?.split_whitespace().nth(1))
        .with_context(|| format!("cannot parse the class histogram: {text}"))?;
    Ok(bytes.parse::<f64>()? / 1e6)
}

/// Returns the number of bytes that the process has passed to the `write` family of system calls.
pub fn written_bytes(process: u32) -> Result<f64> {
    let text = read(process, "io")?;
    let bytes = text.lines().find_map(|line| line.strip_prefix("wchar: "));
    Ok(bytes.context("cannot parse the I/O statistics")?.parse()?)
}

/// Observes the machine for `period`, and returns the average number of busy cores.
pub fn busy_cores(period: Duration) -> Result<f64> {
    let before = machine_cpu_seconds()?;
    thread::sleep(period);
    Ok((machine_cpu_seconds()? - before) / period.as_secs_f64())
}

fn machine_cpu_seconds() -> Result<f64> {
    let text = fs::read_to_string("/proc/stat")?;
    // The file starts with "cpu USER NICE SYSTEM".
    let ticks = text.split_whitespace().skip(1).take(3).map(str::parse::<f64>);
    Ok(ticks.sum::<Result<f64, _>>()? / TICKS)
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
