//! The default broker address when `--bootstrap-server` is omitted.

use crate::connect;
use crate::mode::Mode;
use crate::profile::{self, BROKERS};

const LOCAL: &str = "localhost:9092";
/// The file of this option describes another cluster.
const MIRROR_CONFIG: &str = "--mirror-config";

/// Returns whether a tool may run without `--bootstrap-server`. The Apache tools need a profile.
pub(super) fn has_default_server(mode: Mode) -> bool {
    mode == Mode::Ottla || mode == Mode::Apache && profile::selected().is_some()
}

/// Returns the `bootstrap.servers` setting from a client property or from the file given to a
/// `...config` option. Falls back to the selected profile, and then to localhost:9092.
pub fn default_server(arguments: &[String]) -> String {
    given_setting(arguments, BROKERS)
        .unwrap_or_else(|| profile::setting(BROKERS).unwrap_or(LOCAL).to_owned())
}

/// Returns a setting from a client property or from the file given to a `...config` option.
pub(crate) fn given_setting(arguments: &[String], setting: &str) -> Option<String> {
    in_properties(arguments, setting).or_else(|| in_file(arguments, setting))
}

/// Searches options such as `--command-property`. The same setting in another option, such as
/// `--add-config`, is data.
fn in_properties(arguments: &[String], setting: &str) -> Option<String> {
    let mut option = "";
    arguments.iter().find_map(|argument| {
        let mut value = argument.as_str();
        if argument.starts_with("--") {
            (option, value) = argument.split_once('=').unwrap_or((argument, ""));
        }
        let (key, value) = value.split_once('=')?;
        (option.contains("-prop") && key == setting).then(|| value.to_owned())
    })
}

fn in_file(arguments: &[String], setting: &str) -> Option<String> {
    let next = arguments.iter().skip(1).map(String::as_str).chain([""]);
    let paths = arguments.iter().zip(next).filter_map(|(option, next)| {
        let (option, path) = option.split_once('=').unwrap_or((option, next));
        let is_config = option.starts_with("--") && option.ends_with("config");
        (is_config && option != MIRROR_CONFIG).then_some(path)
    });
    // The tool itself reads the file again and reports its errors.
    paths.filter_map(|path| connect::resolved_file(path).ok()?.remove(setting)).last()
}

#[cfg(test)]
mod tests {
    use super::default_server;

    #[test]
    fn settings_override_the_localhost_default() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("client.properties");
        std::fs::write(&path, "bootstrap.servers=file:1\n").expect("written");
        let path = path.display();
        for (line, server) in [
            ("--list".to_owned(), "localhost:9092"),
            ("--list --command-config none.properties".to_owned(), "localhost:9092"),
            ("--producer-props acks=1 bootstrap.servers=a:1".to_owned(), "a:1"),
            ("--command-property=bootstrap.servers=a:1".to_owned(), "a:1"),
            ("--alter --add-config bootstrap.servers=a:1".to_owned(), "localhost:9092"),
            ("--command-property source.bootstrap.servers=a:1".to_owned(), "localhost:9092"),
            (format!("--command-config {path} --list"), "file:1"),
            (format!("--list --command-config={path}"), "file:1"),
            (format!("--create --mirror-config {path}"), "localhost:9092"),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(default_server(&words), server, "{line}");
        }
    }
}
