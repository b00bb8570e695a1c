//! A bridge in a private network namespace, which the host cannot reach.
//!
//! The network also has a PID namespace, in which its containers are nested. Its first process
//! exits when its standard input closes, and the kernel then kills the containers. So they end even
//! if the trial is killed.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result};

use super::containerfile::Image;

/// Creates the bridge and prints the host's ID of this process, since `/proc` is still the host's.
const SETUP: &str = "ip link add name bridge0 type bridge
    ip link set bridge0 up
    read -r id _ < /proc/self/stat
    echo $id
    exec cat";

pub struct Network<'a> {
    pub image: &'a Image,
    /// The process that holds the namespaces.
    pub process_id: u32,
    host_names: Vec<String>,
    child: Child,
}

impl<'a> Network<'a> {
    /// Creates a network for containers of `image` with these hostnames.
    pub fn new(image: &'a Image, host_names: &[&str]) -> Result<Self> {
        let mut command = Command::new("unshare");
        command.args(["--net", "--pid", "--fork", "sh", "-ec", SETUP]);
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.context("cannot run unshare")?;
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("the output is piped")).read_line(&mut line)?;
        let process_id = line.trim().parse().context(
            "cannot create a network namespace\nhint: run the trial as root, and install iproute2",
        )?;
        let host_names = host_names.iter().map(|name| (*name).to_owned()).collect();
        Ok(Self { image, process_id, host_names, child })
    }

    /// Returns the last byte of a container's address.
    pub fn host_number(&self, host_name: &str) -> Result<usize> {
        let index = self.host_names.iter().position(|name| name == host_name);
        Ok(index.with_context(|| format!("the network has no host {host_name}"))? + 1)
    }

    /// Returns the content of each container's `/etc/hosts`.
    pub fn hosts_file(&self) -> String {
        let mut text = "127.0.0.1 localhost\n".to_owned();
        for (index, name) in self.host_names.iter().enumerate() {
            text.push_str(&format!("192.0.2.{} {name}\n", index + 1));
        }
        text
    }
}

impl Drop for Network<'_> {
    fn drop(&mut self) {
        // Waiting closes the standard input first. It fails only if the process is already gone.
        let _ = self.child.wait();
    }
}
