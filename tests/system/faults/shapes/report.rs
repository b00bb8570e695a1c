//! Prints the result for a seed. A failure shows the shape, the operations so far and the nodes'
//! output.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::model::Model;
use super::nodes::Nodes;
use super::operation::Operation;
use super::problem::Problem;
use super::shape::Shape;
use crate::harness::client::now_ms;

/// The number of trailing output lines shown per node on failure.
const LAST_LINES: usize = 12;

/// The number of earlier warnings and errors shown per node on failure.
const LAST_WARNINGS: usize = 12;

pub struct Report {
    name: String,
    /// The shape, followed by the operations that were started.
    lines: Vec<String>,
}

impl Report {
    pub fn new(name: &str, shape: &Shape) -> Report {
        Report { name: name.to_owned(), lines: vec![format!("{shape:?}")] }
    }

    pub fn for_seed(seed: u64, shape: &Shape) -> Report {
        let mut report = Report::new(&format!("seed {seed}"), shape);
        report.lines[0] += &format!("\nRepeat with: cargo xtask faults --seed {seed} --seeds 1");
        report
    }

    /// Records the start of an operation, with the UTC time of day to match the nodes' output.
    pub fn record(&mut self, operation: &Operation) {
        let now_ms = now_ms();
        let minutes = now_ms / 60_000;
        let seconds = (now_ms % 60_000) as f64 / 1000.0;
        self.lines.push(format!(
            "{:02}:{:02}:{seconds:06.3} {operation:?}",
            minutes / 60 % 24,
            minutes % 60
        ));
    }

    pub fn print_success(&self, elapsed: Duration, model: &Model) {
        let acknowledged = model.batches.iter().filter(|batch| batch.base_offset.is_some()).count();
        println!(
            "{} passed in {elapsed:.1?}: {} operations, {acknowledged} of {} batches acknowledged",
            self.name,
            self.lines.len() - 1,
            model.batches.len()
        );
        self.keep_operations();
    }

    pub fn print_failure(&self, problem: &Problem, nodes: &Nodes) {
        let mut text = format!("{} FAILED: {problem}\n{}\n", self.name, self.lines.join("\n"));
        for id in nodes.shape.node_ids() {
            text += &format!("Output of node {id}:\n{}\n", excerpt(&nodes.output(id)));
        }
        // Print in a single call, so that reports from concurrent seeds are not interleaved.
        println!("{text}");
        if let Some(directory) = self.keep_operations() {
            keep_nodes(&directory, nodes);
        }
    }

    /// Writes the operations to a new directory under `OTTLA_TEST_LOGS`, if set, and returns the
    /// directory.
    fn keep_operations(&self) -> Option<PathBuf> {
        let logs = PathBuf::from(std::env::var_os("OTTLA_TEST_LOGS")?);
        let directory = logs.join(format!("{}-{}", self.name.replace(' ', "-"), now_ms()));
        fs::create_dir_all(&directory).expect("OTTLA_TEST_LOGS is writable");
        fs::write(directory.join("operations"), self.lines.join("\n") + "\n")
            .expect("OTTLA_TEST_LOGS is writable");
        Some(directory)
    }
}

fn excerpt(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let (earlier, last) = lines.split_at(lines.len().saturating_sub(LAST_LINES));
    let is_warning =
        |line: &&str| ["WARN", "ERROR", "panicked"].iter().any(|word| line.contains(word));
    let warnings: Vec<&str> = earlier.iter().copied().filter(is_warning).collect();
    let warnings = &warnings[warnings.len().saturating_sub(LAST_WARNINGS)..];
    format!("  {}", [warnings, &["..."], last].concat().join("\n  "))
}

fn keep_nodes(directory: &Path, nodes: &Nodes) {
    for id in nodes.shape.node_ids() {
        fs::write(directory.join(format!("node-{id}.log")), nodes.output(id))
            .expect("OTTLA_TEST_LOGS is writable");
        // The node may delete files during the copy, so an incomplete copy is accepted.
        let mut copy = Command::new("cp");
        copy.arg("-a").arg(nodes.directory(id)).arg(directory.join(format!("node-{id}")));
        copy.output().expect("cp can be started");
    }
}
