//! Restricts the local files that connectors can access. Anyone who can reach the REST API can
//! create a connector, so a worker with a non-loopback listener allows only the paths listed in its
//! own configuration.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use ottla_connect_api::config::{Properties, invalid};
use ottla_connect_api::names;
use ottla_http_server::is_loopback;

use crate::plugins::ConnectorPlugin;
use crate::settings::WorkerConfig;
use crate::validation::keys::CONNECTOR_CLASS;

/// The worker setting that lists the files and directories that connectors may access.
pub const PATHS: &str = "ottla.file.connectors.paths";

/// A connector setting that names a disallowed file, and the error message.
pub struct DisallowedFile {
    pub key: &'static str,
    pub reason: String,
}

/// Checks whether a configuration names a disallowed file. `resolved` is `written` with its
/// variables resolved.
pub fn disallowed_file(
    worker: &WorkerConfig,
    plugin: &ConnectorPlugin,
    written: &Properties,
    resolved: &Properties,
) -> Option<DisallowedFile> {
    let key = plugin.connector().file_key()?;
    let file = resolved.get(key).map(|file| file.trim()).filter(|file| !file.is_empty())?;
    if worker.rest.listeners.iter().all(|address| is_loopback(&address.authority)) {
        return None;
    }
    if has_variable(worker, written, key) {
        let reason = "This worker is reachable from other machines, so variables are not allowed here: they \
             could later resolve to a different file";
        return Some(DisallowedFile { key, reason: invalid(key, &written[key], reason) });
    }
    let allowed = worker.properties.get(PATHS).map(String::as_str).unwrap_or_default();
    let mut allowed = allowed.split(',').map(str::trim).filter(|path| !path.is_empty());
    let real = real_path(Path::new(file));
    let is_within = |allowed: &str| {
        let allowed = std::fs::canonicalize(allowed);
        real.as_ref().is_some_and(|real| allowed.is_ok_and(|allowed| real.starts_with(allowed)))
    };
    if allowed.any(is_within) {
        return None;
    }
    let reason = format!(
        "This worker is reachable from other machines, so {PATHS} in its configuration must \
         name the file or its directory"
    );
    Some(DisallowedFile { key, reason: invalid(key, file, &reason) })
}

/// Returns whether the value contains a variable, which is resolved again whenever a task starts.
fn has_variable(worker: &WorkerConfig, written: &Properties, key: &str) -> bool {
    let providers = worker.properties.get("config.providers");
    providers.is_some_and(|names| !names.trim().is_empty())
        && written.get(key).is_some_and(|value| value.contains("${"))
}

/// Returns whether a new configuration keeps the connector's class and file.
pub fn keeps_file(plugin: &ConnectorPlugin, before: &Properties, written: &Properties) -> bool {
    let connector = plugin.connector();
    let has_class = |config: &Properties| {
        let class = config.get(CONNECTOR_CLASS);
        class.is_some_and(|class| names::matches(connector.class(), class.trim()))
    };
    let has_file = |key: &str| before.get(key) == written.get(key);
    has_class(before) && has_class(written) && connector.file_key().is_some_and(has_file)
}

/// Returns whether a task names a disallowed file. The connector's own file has already been
/// checked and is always accepted.
pub fn is_disallowed_for_task(
    worker: &WorkerConfig,
    plugin: &ConnectorPlugin,
    connector: &Properties,
    task: &Properties,
    resolved_task: &Properties,
) -> bool {
    let key = plugin.connector().file_key();
    let has_other_file = key.is_some_and(|key| task.get(key) != connector.get(key));
    has_other_file && disallowed_file(worker, plugin, task, resolved_task).is_some()
}

/// Resolves symbolic links in the existing part of a path. Returns `None` if the remainder could
/// lead somewhere else.
fn real_path(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let is_pattern = |part: &Component<'_>| part.as_os_str().to_string_lossy().contains(['*', '?']);
    let parts: Vec<Component<'_>> = path.components().collect();
    let fixed = parts.iter().position(is_pattern).unwrap_or(parts.len());
    let (fixed, rest) = parts.split_at(fixed);
    let mut rest: Vec<OsString> = rest
        .iter()
        .map(|part| matches!(part, Component::Normal(_)).then(|| part.as_os_str().to_owned()))
        .collect::<Option<_>>()?;
    let mut existing: PathBuf = fixed.iter().collect();
    loop {
        match std::fs::canonicalize(&existing) {
            Ok(real) => return Some(rest.iter().fold(real, |path, part| path.join(part))),
            // Reject a dangling link, which would be followed once its target exists.
            Err(error)
                if error.kind() == ErrorKind::NotFound && existing.symlink_metadata().is_err() =>
            {
                rest.insert(0, existing.file_name()?.to_owned());
                existing.pop();
            }
            Err(_) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::sync::Arc;

    use ottla_connect_api::config::ConfigDef;
    use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};

    use super::*;
    use crate::settings::Mode;

    struct FileSink;

    impl Connector for FileSink {
        fn class(&self) -> &'static str {
            "FileSink"
        }

        fn task_class(&self) -> &'static str {
            "FileSinkTask"
        }

        fn version(&self) -> &'static str {
            "1"
        }

        fn config(&self) -> ConfigDef {
            ConfigDef::default()
        }

        fn file_key(&self) -> Option<&'static str> {
            Some("file")
        }

        fn task_configs(
            &self,
            config: &Properties,
            _tasks_max: usize,
        ) -> Result<Vec<Properties>, ConnectError> {
            Ok(vec![config.clone()])
        }
    }

    impl SinkConnector for FileSink {
        fn start<'a>(
            &'a self,
            _config: &'a Properties,
        ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
            Box::pin(async { Err(ConnectError::connect("only its settings are of interest")) })
        }
    }

    fn worker(listeners: &str, paths: &str) -> WorkerConfig {
        let pairs = [
            ("config.providers", "file"),
            ("key.converter", "JsonConverter"),
            ("value.converter", "JsonConverter"),
            ("offset.storage.file.filename", "/offsets"),
            ("listeners", listeners),
            (PATHS, paths),
        ];
        let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let (worker, warnings) =
            WorkerConfig::read(Mode::Standalone, &pairs.into()).expect("valid");
        assert_eq!(warnings, [""; 0]);
        worker
    }

    fn with_file(file: &str) -> Properties {
        [("file".to_owned(), file.to_owned())].into()
    }

    #[test]
    fn tasks_may_only_use_their_connectors_file() {
        let plugin = ConnectorPlugin::Sink(Arc::new(FileSink));
        // The connector predates the restriction.
        let connector = with_file("/old");
        for (listeners, file, expected) in [
            ("http://:8083", "/old", false),
            ("http://:8083", "/etc/passwd", true),
            ("http://localhost:8083", "/etc/passwd", false),
        ] {
            let worker = worker(listeners, "");
            let task = with_file(file);
            let is_disallowed = is_disallowed_for_task(&worker, &plugin, &connector, &task, &task);
            assert_eq!(is_disallowed, expected, "{listeners} {file}");
        }
    }

    #[test]
    fn remotely_reachable_workers_reject_variables_in_file_paths() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let shared = directory.path().display().to_string();
        let plugin = ConnectorPlugin::Sink(Arc::new(FileSink));
        // A connector that writes to the shared directory could change the variable's value.
        let written = with_file(&format!("${{file:{shared}/x.properties:path}}"));
        let resolved = with_file(&format!("{shared}/out.txt"));
        let worker_at = |listeners: &str| worker(listeners, &shared);
        let everywhere = worker_at("http://:8083");
        let error =
            disallowed_file(&everywhere, &plugin, &written, &resolved).expect("should be rejected");
        assert!(!error.reason.contains("out.txt"), "{}", error.reason);
        assert!(disallowed_file(&everywhere, &plugin, &resolved, &resolved).is_none());
        assert!(disallowed_file(&worker_at(""), &plugin, &written, &resolved).is_none());
        let is_disallowed = |connector: &Properties| {
            is_disallowed_for_task(&everywhere, &plugin, connector, &written, &resolved)
        };
        assert!(is_disallowed(&resolved));
        assert!(!is_disallowed(&written), "the connector predates the restriction");
    }

    #[test]
    fn connectors_keep_their_file_and_get_no_other() {
        let plugin = ConnectorPlugin::Sink(Arc::new(FileSink));
        let config = |class: &str, file: &str, topics: &str| {
            let pairs = [("connector.class", class), ("file", file), ("topics", topics)];
            pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
        };
        let before: Properties = config("FileSink", "/old", "a");
        for (class, file, expected) in [
            (" FileSink", "/old", true),
            ("FileSink", "/new", false),
            ("FileSource", "/old", false),
        ] {
            let after = config(class, file, "b");
            assert_eq!(keeps_file(&plugin, &before, &after), expected, "{class} {file}");
            assert_eq!(keeps_file(&plugin, &after, &before), expected, "{class} {file}");
        }
    }

    #[test]
    fn remotely_reachable_workers_allow_only_listed_files() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let shared = directory.path().join("shared");
        let file = directory.path().join("secret");
        std::fs::create_dir(&shared).expect("the directory can be created");
        let inside = shared.join("out.txt");
        let is_disallowed = |listeners: &str, paths: &str, file: &Path| {
            let config = with_file(&file.display().to_string());
            let plugin = ConnectorPlugin::Sink(Arc::new(FileSink));
            disallowed_file(&worker(listeners, paths), &plugin, &config, &config).is_some()
        };
        let named = shared.display().to_string();
        let everywhere = "http://:8083";
        assert!(!is_disallowed("", "", &file));
        assert!(!is_disallowed("http://localhost:8083,http://127.0.0.1:8084", "", &file));
        assert!(is_disallowed(everywhere, "", &file));
        assert!(is_disallowed("http://localhost:8083,http://10.0.0.1:8083", "", &file));
        assert!(is_disallowed(everywhere, &named, &file));
        assert!(!is_disallowed(everywhere, &named, &inside));
        assert!(!is_disallowed(everywhere, &format!("/nowhere, {named}/"), &inside));
    }

    #[test]
    fn symlinks_and_parent_segments_are_resolved() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let root = std::fs::canonicalize(directory.path()).expect("it exists");
        let inside = root.join("in");
        let outside = root.join("out");
        for directory in [&inside, &outside] {
            std::fs::create_dir(directory).expect("the directory can be created");
        }
        symlink(&outside, inside.join("link")).expect("the link can be created");
        symlink(root.join("nothing"), inside.join("dangling")).expect("the link can be created");
        for (path, expected) in [
            ("a.txt", Some(inside.join("a.txt"))),
            ("new/a.txt", Some(inside.join("new/a.txt"))),
            ("*.log", Some(inside.join("*.log"))),
            ("link/a.txt", Some(outside.join("a.txt"))),
            ("../out/a.txt", Some(outside.join("a.txt"))),
            ("dangling", None),
            ("new/../../out", None),
            ("*/../../out", None),
        ] {
            assert_eq!(real_path(&inside.join(path)), expected, "{path}");
        }
    }
}
