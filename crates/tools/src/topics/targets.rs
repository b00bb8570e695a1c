//! Chooses the topics that `--alter` and `--delete` change.
//!
//! Kafka's tool always reads `--topic` as a regular expression, so `order.created` also selects
//! `order-created`. These changes cannot be undone, so a name selects only itself here, and a pattern
//! selects no internal topic.

use ottla_client::admin::Admin;
use ottla_cluster_view::topics::has_internal_name;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::select::ensure_found;
use crate::topic_filter::TopicFilter;

/// The alternatives in a `--topic` value.
#[derive(Debug)]
struct Selection {
    names: Vec<String>,
    pattern: Option<TopicFilter>,
}

/// Returns the topics to change, sorted by name, and reports what it leaves out.
pub(super) async fn find(admin: &Admin, options: &Options<'_>) -> Result<Vec<String>, ToolError> {
    let expression = options.value("topic")?.unwrap_or_default();
    let listings = admin.list_topics(true).await?;
    let as_in_kafka = TopicFilter::new(expression)?;
    let selection = Selection::parse(expression)?;
    let mut targets = Vec::new();
    let mut skipped = Vec::new();
    for topic in listings {
        let is_matched =
            selection.pattern.as_ref().is_some_and(|pattern| pattern.allows(&topic.name, false));
        let is_internal = topic.is_internal || belongs_to_service(&topic.name);
        if selection.names.contains(&topic.name) || (is_matched && !is_internal) {
            targets.push(topic.name);
        } else if is_matched {
            skipped
                .push(format!("Skipped internal topic {}: only its name selects it.", topic.name));
        } else if as_in_kafka.allows(&topic.name, false) {
            skipped.push(format!(
                "Skipped topic {}: a name is not a pattern. For a pattern, use parentheses.",
                topic.name
            ));
        }
    }
    if !targets.is_empty() && !options.has("if-exists") {
        let missing = selection.names.iter().filter(|name| !targets.contains(name));
        skipped.extend(missing.map(|name| format!("Skipped topic {name}: it does not exist.")));
    }
    skipped.iter().for_each(output::plain_error);
    ensure_found(&targets, options)?;
    Ok(targets)
}

/// Returns true if a topic has a name that brokers and services give to their own topics.
fn belongs_to_service(topic: &str) -> bool {
    const SUFFIXES: [&str; 4] =
        ["ksql_processing_log", "connect-configs", "connect-offsets", "connect-status"];
    has_internal_name(topic)
        || SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
        || (topic.starts_with("mm2-") && topic.ends_with(".internal"))
}

impl Selection {
    fn parse(expression: &str) -> Result<Self, ToolError> {
        let expression = expression.trim().replace(' ', "");
        let is_name = |text: &&str| {
            text.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter))
        };
        let (names, patterns): (Vec<&str>, Vec<&str>) =
            alternatives(expression.trim_matches(['"', '\''])).into_iter().partition(is_name);
        let pattern = (!patterns.is_empty()).then(|| TopicFilter::new(&patterns.join("|")));
        let names = names.into_iter().filter(|name| !name.is_empty()).map(str::to_owned);
        Ok(Self { names: names.collect(), pattern: pattern.transpose()? })
    }
}

/// Splits an expression at each comma and vertical bar outside of brackets.
fn alternatives(expression: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let mut is_escaped = false;
    let is_separator = |letter: char| {
        let is_literal = is_escaped;
        is_escaped = letter == '\\' && !is_literal;
        match letter {
            _ if is_literal => {}
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth = depth.saturating_sub(1),
            ',' | '|' => return depth == 0,
            _ => {}
        }
        false
    };
    expression.split(is_separator).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternatives_with_only_the_characters_of_a_name_are_names() {
        for (expression, names, has_pattern) in [
            ("order.created", &["order.created"][..], false),
            (".", &["."], false),
            ("'a.b, c.d|e'", &["a.b", "c.d", "e"], false),
            ("a.b,tmp-.*", &["a.b"], true),
            ("(a.b)", &[], true),
            (r"x(a,b,c)\,d,e", &["e"], true),
            ("", &[], false),
        ] {
            let selection = Selection::parse(expression).expect("a valid expression");
            assert_eq!(selection.names, names, "{expression}");
            assert_eq!(selection.pattern.is_some(), has_pattern, "{expression}");
        }
    }
}
