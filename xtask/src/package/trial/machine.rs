//! A scratch root that simulates a machine. Its `localhost` is a dedicated loopback address.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use harness::address::unique_host;
use harness::child::{ChildProcess, PROCESS_TIMEOUT};

use crate::commands::stdout_of;

const SCRIPT_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Machine {
    pub root: PathBuf,
    /// Directory that contains the package's commands.
    pub programs: PathBuf,
    host: String,
    readme: String,
    node: Option<ChildProcess>,
}

impl Machine {
    /// Creates an empty machine under `scratch` that follows the README in `tree`.
    pub fn new(scratch: &Path, number: u8, tree: &Path) -> Result<Machine> {
        let root = scratch.join(number.to_string());
        fs::create_dir_all(&root)?;
        let host = unique_host().to_string();
        let readme = fs::read_to_string(tree.join("README.md"))?;
        Ok(Machine { programs: root.clone(), root, host, readme, node: None })
    }

    /// Maps an absolute path into the scratch root.
    pub fn resolve(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// Rewrites settings or commands to use this machine's address and log directory.
    pub fn adapt(&self, text: &str) -> String {
        text.replace("localhost", &self.host)
            .replace("0.0.0.0", &self.host)
            .replace("://:", &format!("://{}:", self.host))
            .replace("log.dirs=/", &format!("log.dirs={}/", self.root.display()))
    }

    pub fn adapt_file(&self, path: &Path) -> Result<()> {
        Ok(fs::write(path, self.adapt(&fs::read_to_string(path)?))?)
    }

    /// Starts the node and waits until it is ready.
    pub fn start(&mut self, command: &mut Command) -> Result<()> {
        // Otherwise the console would contact a Connect worker on the real localhost.
        command.args(["--override", "ottla.console.connect.url="]);
        // A launcher would prefer `OTTLA_BINARY` to the packaged binary.
        command.env_remove("OTTLA_BINARY");
        let mut node = ChildProcess::spawn_logged(command, &self.root.join("node.log"))?;
        node.wait_until_ready()?;
        self.node = Some(node);
        Ok(())
    }

    /// Starts the node as the given user and group, in `home`. Absolute paths in `args` are mapped
    /// into the scratch root.
    pub fn start_as<'w>(
        &mut self,
        user: u32,
        group: u32,
        home: &Path,
        args: impl Iterator<Item = &'w str>,
    ) -> Result<()> {
        let mut args =
            args.map(|word| if word.starts_with('/') { self.resolve(word) } else { word.into() });
        let mut command = Command::new(args.next().context("the command is empty")?);
        command.args(args).current_dir(home).uid(user).gid(group);
        self.start(&mut command)
    }

    /// Stops the node as a service manager does.
    pub fn stop(&mut self) -> Result<()> {
        self.node.take().context("the node is not running")?.stop(PROCESS_TIMEOUT)
    }

    /// Runs a shell script that must succeed, and returns its output.
    pub fn run(&self, script: &str) -> Result<String> {
        let seconds = SCRIPT_TIMEOUT.as_secs().to_string();
        stdout_of(self.command("timeout").args([&seconds, "sh", "-ec", &self.adapt(script)]))
    }

    fn command(&self, program: &str) -> Command {
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new(program);
        command.env("PATH", format!("{}:{path}", self.programs.display()));
        command.env_remove("OTTLA_BINARY").current_dir(&self.root);
        command
    }

    /// Runs the README's first commands. The last command prints `hello`.
    pub fn follow_readme(&self) -> Result<()> {
        let mut blocks = self.readme.split("```").skip(1).step_by(2);
        let block = blocks.find(|block| block.contains("greetings"));
        let lines: Vec<String> = block
            .context("the README has no commands for the greetings topic")?
            .lines()
            .skip(1)
            .filter(|line| line.contains("greetings"))
            .map(|line| self.adapt_command(line))
            .collect();
        let output = self.run(&lines.join("\n"))?;
        ensure!(output.contains("hello"), "the consumer did not print the record:\n{output}");
        Ok(())
    }

    /// Runs the README's SQL example, and compares its output with the next code block.
    pub fn run_readme_query(&self) -> Result<()> {
        let blocks = self.readme.split("```").skip(1).step_by(2);
        let contents = blocks.filter_map(|block| Some(block.split_once('\n')?.1));
        let mut example = contents.skip_while(|content| !content.starts_with("ottla sql"));
        let command = example.next().context("the README has no SQL example")?;
        let expected = example.next().context("the README's SQL example has no output")?;
        let output = self.run(&command.replace("ottla sql", "ottla sql http://localhost:8088"))?;
        ensure!(output.contains(expected.trim()), "the README's query printed:\n{output}");
        Ok(())
    }

    /// Adapts a README command to this package's command names, and adds `--bootstrap-server` if it
    /// is missing.
    fn adapt_command(&self, line: &str) -> String {
        let mut line = line.split(" #").next().unwrap_or_default().replace("bin/", "");
        if !self.programs.join("kafka-topics.sh").exists() {
            line = line.replace(".sh ", " ");
        }
        if !line.contains("--bootstrap-server") {
            line += " --bootstrap-server localhost:9092";
        }
        line
    }

    /// Fails unless the console lists this topic.
    pub fn check_console_lists(&self, topic: &str) -> Result<()> {
        let page = self.run("curl --silent --show-error --fail http://localhost:9021/topics")?;
        ensure!(page.contains(topic), "the console does not show {topic}:\n{page}");
        Ok(())
    }
}
