//! Tests against MariaDB and MySQL, if they are installed.

mod jdbc;
mod jdbc_times;
mod life;
mod protocol;
mod signals;
mod source;

use std::fs;
use std::io::{Seek as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use tempfile::TempDir;

use crate::harness::server::{Server, program};
use crate::harness::wait::{WAIT_TIMEOUT, retry};

/// The database and users from Debezium's tutorial.
const TUTORIAL: &str = "
    SET sql_log_bin = 0;
    CREATE DATABASE inventory CHARACTER SET utf8mb4;
    CREATE USER debezium IDENTIFIED BY 'dbz', mysqluser IDENTIFIED BY 'mysqlpw';
    GRANT SELECT, RELOAD, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO debezium;
    GRANT ALL ON inventory.* TO mysqluser;";

/// Options for a small server that does not sync to disk. Its commits still survive `kill -9`.
const SMALL: &str = "--innodb-buffer-pool-size=32M --innodb-flush-log-at-trx-commit=2 \
    --innodb-doublewrite=0 --innodb-use-native-aio=0 --performance-schema=0 --sync-binlog=0";
const SMALL_MARIADB: &str = "--innodb-log-file-size=16M --debug-no-sync";
const SMALL_MYSQL: &str = "--innodb-redo-log-capacity=16M --innodb-flush-method=nosync --mysqlx=0";

/// A server with a row-based binary log, an empty database `inventory`, and two users: `debezium`
/// (password `dbz`), who can read everything, and `mysqluser` (`mysqlpw`), who owns that database.
pub struct Database {
    pub is_mariadb: bool,
    server: Server,
    client: PathBuf,
}

impl Database {
    /// Starts MariaDB with additional options, or returns `None` if it is not installed.
    pub fn mariadb(options: &[&str]) -> Option<Database> {
        static FILES: OnceLock<PathBuf> = OnceLock::new();
        let daemon = program("mariadbd", "mariadb-server")?;
        let mut install = Command::new(program("mariadb-install-db", "mariadb-server")?);
        install.args(["--no-defaults", "--skip-test-db", "--skip-name-resolve"]);
        install.arg("--auth-root-authentication-method=normal").args(small(true));
        Database::start(
            &daemon,
            FILES.get_or_init(|| initial_data_directory(&daemon, install)),
            true,
            options,
        )
    }

    /// Starts MySQL with additional options, or returns `None` if it is not installed.
    pub fn mysql(options: &[&str]) -> Option<Database> {
        static FILES: OnceLock<PathBuf> = OnceLock::new();
        let daemon = program("mysqld", "mysql-server")?;
        if fs::canonicalize(&daemon).expect("a program").ends_with("mariadbd") {
            eprintln!("skipped: mysqld is MariaDB's (mysql-server)");
            return None;
        }
        let mut install = Command::new(&daemon);
        install.args(["--no-defaults", "--initialize-insecure", "--user=root"]).args(small(false));
        let files = FILES.get_or_init(|| initial_data_directory(&daemon, install));
        Database::start(&daemon, files, false, options)
    }

    fn start(daemon: &Path, files: &Path, is_mariadb: bool, options: &[&str]) -> Option<Database> {
        let client = program("mariadb", "mariadb-client")?;
        let mut server = Server::prepare();
        let directory = server.directory().display().to_string();
        run(Command::new("cp").arg("-R").arg(files).arg(format!("{directory}/data")));
        let common = "--no-defaults --user=root --bind-address=127.0.0.1 --skip-name-resolve \
            --server-id=223344 --log-bin=mysql-bin --binlog-format=ROW";
        let own = [
            format!("--port={}", server.port),
            format!("--datadir={directory}/data"),
            format!("--socket={directory}/socket"),
            format!("--tmpdir={directory}"),
        ];
        let mut arguments: Vec<String> = common.split(' ').map(str::to_owned).chain(own).collect();
        arguments.extend(small(is_mariadb).chain(options.iter().copied()).map(str::to_owned));
        server.start(daemon, &arguments);
        let database = Database { is_mariadb, server, client };
        database.wait_until_ready();
        database.sql_in("mysql", TUTORIAL).expect("the users are created");
        Some(database)
    }

    pub fn port(&self) -> u16 {
        self.server.port
    }

    /// Returns the JDBC URL for `inventory`.
    pub fn url(&self) -> String {
        format!("jdbc:mysql://127.0.0.1:{}/inventory", self.port())
    }

    /// Runs statements as root in `inventory`. Returns a line for each row, with tabs between the values.
    pub fn sql(&self, statements: &str) -> String {
        self.try_sql(statements).unwrap_or_else(|error| panic!("{error}\n{}", self.log()))
    }

    /// Like [`sql`](Self::sql), for statements that may fail.
    pub fn try_sql(&self, statements: &str) -> Result<String, String> {
        self.sql_in("inventory", statements)
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        self.server.kill();
    }

    /// Restarts the server with the same port and files, killing it first if it is still running.
    pub fn restart(&mut self) {
        self.server.restart();
        self.wait_until_ready();
    }

    /// Returns the server's output.
    pub fn log(&self) -> String {
        self.server.log()
    }

    fn wait_until_ready(&self) {
        retry(WAIT_TIMEOUT, || self.sql_in("mysql", "SELECT 1"));
    }

    fn sql_in(&self, database: &str, statements: &str) -> Result<String, String> {
        let mut input = tempfile::tempfile().expect("a temporary file");
        input
            .write_all(statements.as_bytes())
            .and_then(|()| input.rewind())
            .expect("the write succeeds");
        run_client(self.client(database).stdin(input))
    }

    /// Returns a command that runs the command-line client as root in `database`.
    fn client(&self, database: &str) -> Command {
        let mut client = Command::new(&self.client);
        client.args(["--no-defaults", "--user=root", "--batch", "--skip-column-names"]);
        client.args(["--skip-ssl", "--comments", "--default-character-set=utf8mb4"]);
        client.args(["--max-allowed-packet=1G", "--socket"]);
        client.arg(self.server.directory().join("socket")).arg(database);
        client
    }
}

/// Runs a client and returns the rows or the error that it prints.
fn run_client(client: &mut Command) -> Result<String, String> {
    let output = client.output().expect("the client runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_matches('\n').to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

fn small<'a>(is_mariadb: bool) -> impl Iterator<Item = &'a str> {
    SMALL.split(' ').chain(if is_mariadb { SMALL_MARIADB } else { SMALL_MYSQL }.split(' '))
}

/// Returns a freshly initialized data directory. Initialization takes seconds, so it is done once
/// per installed server.
fn initial_data_directory(daemon: &Path, mut install: Command) -> PathBuf {
    let kept = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let program = fs::metadata(daemon).expect("a program");
    let files = kept.join(format!("mysql-{}-{}", program.len(), program.mtime()));
    if !files.exists() {
        fs::create_dir_all(kept).expect("a directory");
        let directory = TempDir::new_in(kept).expect("temp dir is created");
        let made = directory.path().join("data");
        install.arg(format!("--datadir={}", made.display()));
        run(install.arg(format!("--tmpdir={}", directory.path().display())));
        // Each copy must generate its own server UUID. MariaDB has no such file.
        let _ = fs::remove_file(made.join("auto.cnf"));
        // Another process may have won the race.
        assert!(fs::rename(&made, &files).is_ok() || files.exists());
    }
    files
}

fn run(command: &mut Command) {
    let output = command.output().expect("the program runs");
    let printed = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&printed));
}
