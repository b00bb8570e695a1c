//! Options from older Kafka versions that scripts still use. They are accepted with a warning that
//! names the replacement, and are omitted from the help.

use crate::output;

/// The broker port to assume when only a ZooKeeper address is given.
const BROKER_PORT: u16 = 9092;

/// The options formerly used to specify ZooKeeper. The second belongs to `kafka-acls.sh`.
const ZOOKEEPER: [&str; 2] = ["--zookeeper", "--authorizer-properties"];

/// Replaces `--zookeeper` and `--broker-list` with `--bootstrap-server`.
pub fn translate(arguments: &[String]) -> Vec<String> {
    let (translated, warnings) = translate_with_warnings(arguments);
    warnings.iter().for_each(output::warn);
    translated
}

fn translate_with_warnings(arguments: &[String]) -> (Vec<String>, Vec<String>) {
    let named = |option: &str| {
        let joined = format!("{option}=");
        arguments.iter().any(|word| word == option || word.starts_with(&joined))
    };
    let has_bootstrap = named("--bootstrap-server") || named("--broker-list");
    let mut kept = Vec::new();
    let mut warnings = Vec::new();
    let mut rest = arguments.iter();
    while let Some(word) = rest.next() {
        let (option, joined) = match word.split_once('=') {
            Some((option, value)) => (option, Some(value.to_owned())),
            None => (word.as_str(), None),
        };
        if option == "--new-consumer" {
            warnings.push("--new-consumer is ignored: there is no other consumer".to_owned());
            continue;
        }
        if !ZOOKEEPER.contains(&option) && option != "--broker-list" {
            kept.push(word.clone());
            continue;
        }
        let Some(value) = joined.or_else(|| rest.next().cloned()) else {
            kept.push(word.clone());
            break;
        };
        if option == "--broker-list" {
            warnings.push("--broker-list is the old name of --bootstrap-server".to_owned());
            kept.extend(["--bootstrap-server".to_owned(), value]);
        } else if has_bootstrap {
            warnings.push(format!("{option} is ignored: there is no ZooKeeper"));
        } else {
            let brokers = brokers(value.strip_prefix("zookeeper.connect=").unwrap_or(&value));
            warnings.push(format!(
                "{option} {value}: there is no ZooKeeper; asking the brokers at {brokers} instead, \
                 as --bootstrap-server {brokers} would"
            ));
            kept.extend(["--bootstrap-server".to_owned(), brokers]);
        }
    }
    (kept, warnings)
}

/// Returns the hosts in a ZooKeeper connection string, each with the default broker port.
fn brokers(zookeeper: &str) -> String {
    let hosts = zookeeper.split('/').next().unwrap_or_default().split(',');
    let brokers: Vec<String> = hosts
        .map(|host| {
            let name = host.trim().rsplit_once(':').map_or(host.trim(), |(name, _)| name);
            format!("{name}:{BROKER_PORT}")
        })
        .collect();
    brokers.join(",")
}

#[cfg(test)]
mod tests {
    use super::translate_with_warnings;

    #[test]
    fn old_options_become_bootstrap_server() {
        for (before, after) in [
            ("--list --zookeeper localhost:2181", "--list --bootstrap-server localhost:9092"),
            ("--zookeeper=a:1,[::1]:2/x", "--bootstrap-server a:9092,[::1]:9092"),
            ("--zookeeper a --bootstrap-server b:1", "--bootstrap-server b:1"),
            (
                "--authorizer-properties zookeeper.connect=a:2181 --list",
                "--bootstrap-server a:9092 --list",
            ),
            ("--broker-list b:1 --topic t", "--bootstrap-server b:1 --topic t"),
            ("--new-consumer --topic t", "--topic t"),
            ("--zookeeper", "--zookeeper"),
        ] {
            let words: Vec<String> = before.split(' ').map(str::to_owned).collect();
            let (words, warnings) = translate_with_warnings(&words);
            assert_eq!(words.join(" "), after);
            assert_eq!(warnings.is_empty(), before == after, "{before}");
        }
    }
}
