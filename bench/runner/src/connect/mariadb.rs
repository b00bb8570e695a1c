//! Runs the locally installed MariaDB as a temporary server with a row-based binary log.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use harness::address::free_port;

use super::WAIT_TIMEOUT;
use crate::server::Process;
use crate::streams::output;
use crate::tools::Tools;

/// Options that keep the table in memory and avoid waiting for the disk.
const OPTIONS: &str = "--no-defaults --user=root --skip-name-resolve --innodb-buffer-pool-size=1G \
    --innodb-log-file-size=256M --innodb-flush-log-at-trx-commit=0 --innodb-doublewrite=0 --innodb-use-native-aio=0";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A server that is killed on drop.
pub struct MariaDb {
    pub port: u16,
    socket: PathBuf,
    process: Process,
}

impl MariaDb {
    /// Starts an empty server and waits until it responds.
    pub fn start(tools: &Tools) -> Result<MariaDb> {
        let directory = tools.directory.join("mariadb");
        let port = free_port();
        fs::create_dir_all(&directory)?;
        let socket = directory.join("socket");
        let program = |name: &str| {
            let mut command = Command::new(name);
            // Debian installs the server in a directory that is only on root's `PATH`.
            command.env("PATH", std::env::var("PATH").unwrap_or_default() + ":/usr/sbin");
            command.args(OPTIONS.split(' ')).arg(format!("--datadir={}/data", directory.display()));
            command
        };
        output(program("mariadb-install-db").arg("--auth-root-authentication-method=normal"))
            .context("K2 needs MariaDB (mariadb-server)")?;
        let mut server = program("mariadbd");
        server.args(["--server-id=1", "--log-bin=log", "--binlog-format=ROW"]);
        server.args(["--bind-address=127.0.0.1", &format!("--port={port}")]);
        server.arg("--socket").arg(&socket);
        let process = Process::spawn(&mut server, &directory, &format!("127.0.0.1:{port}"))?;
        let database = MariaDb { port, socket, process };
        let respond = || Ok(database.run("DO 0").ok());
        database.process.poll("MariaDB to respond", WAIT_TIMEOUT, POLL_INTERVAL, respond)?;
        Ok(database)
    }

    /// Runs statements as root.
    pub fn run(&self, statements: &str) -> Result<()> {
        let mut client = Command::new("mariadb");
        // The custom delimiter sends everything to the server at once, so a loop can contain
        // several statements.
        client.args(["--no-defaults", "--user=root", "--delimiter=$$", "--execute", statements]);
        output(client.arg("--socket").arg(&self.socket)).map(drop)
    }
}
