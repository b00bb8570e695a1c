//! Apache MirrorMaker, with the Kafka Connect release it was published for.

use std::process::Command;

use anyhow::Result;

use super::Clients;

impl Clients {
    /// Returns the command that runs Apache's MirrorMaker. The caller adds the properties file.
    pub fn mirror_maker(&self) -> Result<Command> {
        self.mirror_maker_with(&["-Xmx512m", "-XX:TieredStopAtLevel=1"])
    }

    /// Like `mirror_maker`, with other options for the JVM.
    pub fn mirror_maker_with(&self, options: &[&str]) -> Result<Command> {
        let jars = self.jars_for("mirror-maker", "mirror-maker")?;
        let mut command = Command::new("java");
        command.args(options).args(["-cp", &jars]);
        command.arg("org.apache.kafka.connect.mirror.MirrorMaker");
        Ok(command)
    }
}
