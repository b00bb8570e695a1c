//! Connectors that run as external programs. Only programs in `plugin.path` are started, so a
//! configuration can select a connector but never an arbitrary command. A crash affects only the
//! program's own task: the worker sees either a response or an exit.

mod channel;
mod connector;
mod invoke;
#[cfg(test)]
mod test_script;

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use ottla_connect_api::ConnectError;
use ottla_connect_api::process::{DESCRIBE, Description, calls_of};

use crate::plugins::Plugins;
pub use channel::wait_for_exits;
use connector::{Program, ProgramSink, ProgramSource};
use invoke::run_program;

/// The file name prefix for connector programs.
const PREFIX: &str = "ottla-connector-";

/// Registers the connector programs found in a comma-separated list of directories. A program that
/// fails to describe itself is skipped with a warning.
pub async fn add(mut plugins: Plugins, plugin_path: &str) -> Plugins {
    for directory in plugin_path.split(',').map(str::trim).filter(|path| !path.is_empty()) {
        for path in find(Path::new(directory)) {
            let shown = path.display().to_string();
            let program = path.clone();
            let result = tokio::task::spawn_blocking(move || describe(&program)).await;
            let described = result.map_err(|error| ConnectError::connect(error.to_string()));
            match described.and_then(|described| described) {
                Ok((description, ..))
                    if plugins.find_without_fallbacks(&description.class).is_some() =>
                {
                    tracing::warn!(
                        program = shown,
                        class = description.class,
                        "plugin skipped: connector class already registered"
                    );
                }
                Ok((description, lists_all_keys, calls)) => {
                    tracing::info!(program = shown, class = description.class, "connector found");
                    let is_source = description.is_source;
                    let program = Program::new(path, description, lists_all_keys, calls);
                    plugins = if is_source {
                        plugins.with_source(ProgramSource(program))
                    } else {
                        plugins.with_sink(ProgramSink(program))
                    };
                }
                Err(error) => {
                    tracing::warn!(program = shown, %error, "plugin skipped: its program does not describe a connector");
                }
            }
        }
    }
    plugins
}

/// Finds programs in a directory and its immediate subdirectories.
fn find(directory: &Path) -> Vec<PathBuf> {
    let entries = |directory: &Path| -> Vec<PathBuf> {
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect()
    };
    let own = entries(directory);
    let below = own.iter().filter(|path| path.is_dir()).flat_map(|path| entries(path));
    let mut found: Vec<PathBuf> =
        below.chain(own.iter().cloned()).filter(|path| is_program(path)).collect();
    found.sort();
    found
}

fn is_program(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_executable = |metadata: std::fs::Metadata| {
        metadata.is_file() && metadata.permissions().mode() & 0o111 != 0
    };
    name.starts_with(PREFIX) && path.metadata().is_ok_and(is_executable)
}

/// A program's description, whether it lists all of its settings, and the optional calls that it
/// supports.
type ProgramDescription = (Description, bool, BTreeSet<String>);

fn describe(program: &Path) -> Result<ProgramDescription, ConnectError> {
    let line = run_program(program, DESCRIBE, "")?;
    if line.is_empty() { Err(ConnectError::connect("it wrote nothing")) } else { parse(&line) }
}

fn parse(line: &str) -> Result<ProgramDescription, ConnectError> {
    Ok((Description::parse(line)?, Description::lists_all_keys(line), calls_of(line)))
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;

    use ottla_connect_api::config::Properties;
    use ottla_connect_api::unread;

    use super::*;

    #[test]
    fn programs_may_read_keys_that_they_do_not_describe() {
        let config = Properties::from([("query".to_owned(), "SELECT 1".to_owned())]);
        let check = |more: &str| {
            let line = format!(
                r#"{{"class":"com.acme.Rows","type":"source","version":"1"{more},"config":[{{"name":"topic","type":"STRING"}}]}}"#
            );
            let (description, lists_all_keys, calls) = parse(&line).expect("a description");
            let program = Program::new(PathBuf::new(), description, lists_all_keys, calls);
            unread::check(&ProgramSource(program), &config)
        };
        assert_eq!(check(""), Ok(vec!["query".to_owned()]), "the unknown setting is reported");
        assert!(check(r#","lists_all_keys":true"#).is_err());
    }

    #[test]
    fn only_programs_with_the_right_name_are_found() {
        let directory = tempfile::tempdir().expect("a directory");
        let write = |name: &str, mode: u32| {
            let path = directory.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a temporary directory"))
                .expect("created");
            std::fs::write(&path, "#!/bin/sh\n").expect("the write succeeds");
            std::fs::set_permissions(&path, Permissions::from_mode(mode))
                .expect("the permissions can be set");
        };
        write("ottla-connector-a", 0o755);
        write("own/ottla-connector-b", 0o755);
        write("own/deep/ottla-connector-c", 0o755);
        write("ottla-connector-readme", 0o644);
        write("start.sh", 0o755);
        let found = find(directory.path());
        let names: Vec<_> = found.iter().filter_map(|path| path.file_name()?.to_str()).collect();
        assert_eq!(names, ["ottla-connector-a", "ottla-connector-b"]);
    }
}
