//! Runs Ottla's command-line tools with custom client properties.

use std::fs;
use std::net::SocketAddr;
use std::process::Output;

use crate::harness::node::Setup;

/// A client for a specific listener.
pub struct Tools<'a> {
    setup: &'a Setup,
    address: SocketAddr,
    properties: String,
}

impl<'a> Tools<'a> {
    /// Creates a client for the node's listener on `port`. `properties` is the content of its
    /// `--command-config` file.
    pub fn at(setup: &'a Setup, port: u16, properties: impl Into<String>) -> Tools<'a> {
        let address = SocketAddr::from((*setup.address().ip(), port));
        Tools { setup, address, properties: properties.into() }
    }

    /// Runs a tool and returns its output, or its error output if it fails.
    pub fn run(&self, subcommand: &str, arguments: &[&str]) -> Result<String, String> {
        let path = self.setup.directory().join("client.properties");
        fs::write(&path, &self.properties).expect("the directory is writable");
        let mut command = self.setup.command();
        command.args([
            subcommand,
            "--bootstrap-server",
            &self.address.to_string(),
            "--command-config",
        ]);
        let Output { status, stdout, stderr } =
            command.arg(path).args(arguments).output().expect("the tool starts");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        if status.success() { Ok(text(&stdout)) } else { Err(text(&stdout) + &text(&stderr)) }
    }

    /// Creates a topic.
    pub fn create_topic(&self, name: &str) -> Result<String, String> {
        self.run("topics", &["--create", "--topic", name])
    }
}
