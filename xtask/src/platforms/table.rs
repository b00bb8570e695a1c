//! The table of what was compiled, linked and run for each target.

use std::fmt;

use anyhow::Result;
use harness::TestCounts;

use crate::cross::Target;

#[derive(Clone, Copy)]
pub enum Stage {
    Compiled,
    Linked,
    Packaged,
    Run,
}

impl Stage {
    fn name(self) -> &'static str {
        match self {
            Stage::Compiled => "compiled",
            Stage::Linked => "linked",
            Stage::Packaged => "packaged",
            Stage::Run => "run",
        }
    }
}

#[derive(Default)]
pub struct Table {
    /// The target being checked.
    triple: String,
    rows: Vec<Row>,
}

struct Row {
    triple: String,
    stage: &'static str,
    description: String,
    passed: bool,
}

impl Table {
    /// Runs a target's steps, stopping at the first error. An error between steps gets a separate
    /// row.
    pub fn check_target(&mut self, target: Target, steps: impl FnOnce(&mut Table) -> Result<()>) {
        self.triple = target.triple();
        let failed_before = self.outcome().failed;
        if let Err(error) = steps(self) {
            println!("FAILED  {}: {error:#}", self.triple);
            if self.outcome().failed == failed_before {
                self.add("setup", "preparation of the next step", false);
            }
        }
    }

    /// Runs one step and records whether it passed.
    pub fn step<T>(
        &mut self,
        stage: Stage,
        description: &str,
        step: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        println!("== {}: {description}", self.triple);
        let result = step();
        self.add(stage.name(), description, result.is_ok());
        result
    }

    pub fn outcome(&self) -> TestCounts {
        let passed = self.rows.iter().filter(|row| row.passed).count() as u64;
        TestCounts { passed, failed: self.rows.len() as u64 - passed }
    }

    fn add(&mut self, stage: &'static str, description: &str, passed: bool) {
        let triple = self.triple.clone();
        self.rows.push(Row { triple, stage, description: description.to_owned(), passed });
    }
}

impl fmt::Display for Table {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "{:27}{:10}{:8}check", "target", "stage", "result")?;
        for Row { triple, stage, description, passed } in &self.rows {
            let result = if *passed { "ok" } else { "FAILED" };
            writeln!(formatter, "{triple:27}{stage:10}{result:8}{description}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use anyhow::bail;

    use super::*;

    #[test]
    fn every_error_counts_once_whether_or_not_a_step_reports_it() {
        let mut table = Table::default();
        table.check_target(Target::WINDOWS, |table| {
            table.step(Stage::Linked, "binary", || Ok(()))?;
            table.step(Stage::Run, "tool", || bail!("it crashed"))
        });
        table.check_target(Target::LINUX_ARM64, |_| bail!("no emulator"));
        assert_eq!(table.outcome(), TestCounts { passed: 1, failed: 2 });
        assert!(table.to_string().contains("x86_64-pc-windows-gnu      run       FAILED  tool\n"));
    }
}
