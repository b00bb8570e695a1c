//! The default broker address when `--bootstrap-server` is omitted.

use crate::files;

const LOCAL: &str = "localhost:9092";
const SETTING: &str = "bootstrap.servers";

/// Returns the `bootstrap.servers` setting from the arguments or from the file given to a
/// `...config` option. Falls back to localhost:9092.
pub fn default_server(arguments: &[String]) -> String {
    let among_arguments = arguments.iter().find_map(|argument| {
        let (_, value) = argument.split_once(SETTING)?;
        value.strip_prefix('=').map(str::to_owned)
    });
    among_arguments.or_else(|| in_file(arguments)).unwrap_or_else(|| LOCAL.to_owned())
}

fn in_file(arguments: &[String]) -> Option<String> {
    let next = arguments.iter().skip(1).map(String::as_str).chain([""]);
    let paths = arguments.iter().zip(next).filter_map(|(option, next)| {
        let (option, path) = option.split_once('=').unwrap_or((option, next));
        (option.starts_with("--") && option.ends_with("config")).then_some(path)
    });
    // The tool itself reads the file again and reports its errors.
    let entries = paths.filter_map(|path| files::properties(path).ok()).flatten();
    entries.filter(|entry| entry.key == SETTING).last().map(|entry| entry.value)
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
            (format!("--command-config {path} --list"), "file:1"),
            (format!("--list --command-config={path}"), "file:1"),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(default_server(&words), server, "{line}");
        }
    }
}
