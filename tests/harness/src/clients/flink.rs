//! Apache Flink, for the Nexmark benchmark.

use anyhow::Result;

use super::Clients;

impl Clients {
    /// Returns a class path with Flink and the program that runs the Nexmark queries on it.
    pub fn flink(&self) -> Result<String> {
        let sources = self.root.join("bench/nexmark");
        let jars = self.maven_dependencies(&sources.join("pom.xml"), "flink")?;
        self.compile(&jars, &[sources], &["-Xlint:all", "-Werror"])
    }
}
