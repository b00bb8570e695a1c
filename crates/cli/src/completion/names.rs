//! Completes topic and group names from the cluster specified on the line being typed.
//!
//! The user is waiting at a prompt, so all errors are silent and the lookup takes less than a
//! second.

use std::time::Duration;

use ottla_tool_options::options::{EarlyExit, default_server};
use ottla_tool_options::{connect, profile};

/// The timeout for querying the cluster.
const WAIT_TIMEOUT: Duration = Duration::from_millis(700);

const SERVER: &str = "--bootstrap-server";
const SETTINGS: &str = "--command-config";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Topic,
    Group,
}

/// Options whose value is a topic or group name.
const OPTIONS: [(&str, Kind); 3] =
    [("--topic", Kind::Topic), ("--input-topic", Kind::Topic), ("--group", Kind::Group)];

/// Returns the candidates for the word at the cursor, or `None` if it is not the name of a topic,
/// group or profile. `line` excludes the program name.
pub(super) fn candidates(before: &[String], word: &str, line: &[String]) -> Option<Vec<String>> {
    if before.last().is_some_and(|option| option == profile::OPTION) {
        let mut names = profile::storage::names().unwrap_or_default();
        names.retain(|name| name.starts_with(word));
        return Some(names);
    }
    let (kind, option) = expected_kind(before, word)?;
    let names = list_names(kind, line).unwrap_or_default().into_iter();
    // A group ID may contain any character. A newline would split the name, and an escape sequence
    // could control the terminal.
    let names = names.filter(|name| !name.is_empty() && !name.contains(char::is_control));
    let mut words: Vec<String> = names
        .map(|name| format!("{option}{name}"))
        .filter(|whole| whole.starts_with(word))
        .collect();
    words.sort_unstable();
    words.dedup();
    Some(words)
}

/// Returns the kind of name at the cursor, and any prefix before the name, such as `--topic=`.
fn expected_kind<'w>(before: &[String], word: &'w str) -> Option<(Kind, &'w str)> {
    let kind = |option: &str| OPTIONS.iter().find(|(name, _)| *name == option).map(|row| row.1);
    let (subcommand, options) = before.split_first()?;
    if let Some(kind) = options.last().and_then(|option| kind(option)) {
        return Some((kind, ""));
    }
    if word.starts_with('-') {
        let (option, _) = word.split_once('=')?;
        return Some((kind(option)?, &word[..=option.len()]));
    }
    let names_cluster = |pair: &[String]| {
        pair.len() == 2 && [SERVER, SETTINGS, profile::OPTION].contains(&&*pair[0])
    };
    (subcommand == "tail" && options.chunks(2).all(names_cluster)).then_some((Kind::Topic, ""))
}

fn list_names(kind: Kind, line: &[String]) -> Result<Vec<String>, EarlyExit> {
    let line: Vec<String> = line.iter().map(|word| expand(word)).collect();
    let line = profile::select(&line)?;
    let properties = connect::command_config(value(&line, SETTINGS))?;
    let servers = value(&line, SERVER).map_or_else(|| default_server(&line), str::to_owned);
    profile::check_address(profile::BROKERS, &servers)?;
    connect::block_on(async {
        let admin = connect::admin(Some(&servers), properties)?;
        let query = async {
            Some(match kind {
                Kind::Topic => {
                    let topics = admin.list_topics(true).await.ok()?;
                    topics.into_iter().map(|topic| topic.name).collect::<Vec<String>>()
                }
                Kind::Group => {
                    let (groups, _) = admin.list_groups(&Default::default()).await.ok()?;
                    groups.into_iter().map(|group| group.group_id).collect()
                }
            })
        };
        Ok(tokio::time::timeout(WAIT_TIMEOUT, query).await.ok().flatten().unwrap_or_default())
    })
}

/// Returns the value of `--option VALUE` or `--option=VALUE`.
fn value<'l>(line: &'l [String], option: &str) -> Option<&'l str> {
    line.iter().enumerate().find_map(|(at, word)| match word.strip_prefix(option)? {
        "" => line.get(at + 1).map(String::as_str),
        joined => joined.strip_prefix('='),
    })
}

/// Expands a leading `~` or exported `$VARIABLE`, because shells pass words unexpanded.
fn expand(word: &str) -> String {
    let (first, rest) = word.split_at(word.find(['/', ':']).unwrap_or(word.len()));
    let value = if first == "~" {
        std::env::home_dir().map(|home| home.to_string_lossy().into_owned())
    } else {
        first.strip_prefix('$').and_then(|name| std::env::var(name.trim_matches(['{', '}'])).ok())
    };
    value.map_or_else(|| word.to_owned(), |value| value + rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_completed_after_their_options_and_after_tail() {
        for (before, word, expected) in [
            ("topics --topic", "ord", Some((Kind::Topic, ""))),
            ("consumer-groups --describe", "--group=a=b", Some((Kind::Group, "--group="))),
            ("tail", "", Some((Kind::Topic, ""))),
            ("tail --bootstrap-server a:1", "o", Some((Kind::Topic, ""))),
            ("tail --bootstrap-server", "", None),
            ("tail orders", "", None),
            ("tail", "--", None),
            ("topics", "--topic", None),
        ] {
            let before: Vec<String> = before.split(' ').map(str::to_owned).collect();
            assert_eq!(expected_kind(&before, word), expected, "{before:?} {word}");
        }
    }
}
