//! Selects topics by regular expression, for the `--topic` and `--include` options of several
//! tools. A comma means "or"; spaces and surrounding quotes are ignored.

use fancy_regex::Regex;
use ottla_java::regex::anchored_pattern;
use ottla_tool_options::failure::ToolError;

const INTERNAL: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// A compiled expression that must match the entire topic name.
#[derive(Clone, Debug)]
pub(crate) struct TopicFilter {
    regex: Regex,
}

impl TopicFilter {
    /// Compiles an expression, or fails with Kafka's error message.
    pub(crate) fn new(expression: &str) -> Result<Self, ToolError> {
        let joined = expression.trim().replace(',', "|").replace(' ', "");
        let bare = joined.trim_matches(['"', '\'']);
        let regex = Regex::new(&anchored_pattern(bare)).map_err(|_| {
            ToolError::new("java.lang.RuntimeException", format!("{bare} is an invalid regex."))
        })?;
        Ok(Self { regex })
    }

    /// Returns true if the filter selects `topic`.
    pub(crate) fn allows(&self, topic: &str, exclude_internal: bool) -> bool {
        self.regex.is_match(topic).unwrap_or(false)
            && !(exclude_internal && INTERNAL.contains(&topic))
    }
}

#[cfg(test)]
mod tests {
    use super::TopicFilter;

    #[test]
    fn expressions_match_whole_names() {
        for (expression, topic, allowed) in [
            ("test", "test", true),
            ("test", "test1", false),
            ("te.*", "test1", true),
            ("a, b", "b", true),
            ("'a|b'", "a", true),
            (".*", "__consumer_offsets", false),
        ] {
            let filter = TopicFilter::new(expression).expect("valid");
            assert_eq!(filter.allows(topic, true), allowed, "{expression} {topic}");
        }
        let error = TopicFilter::new("a(").expect_err("an invalid regex should be rejected");
        assert_eq!(error.message, "a( is an invalid regex.");
    }

    #[test]
    fn java_syntax_is_accepted() {
        let filter = TopicFilter::new(r"(?!test)\p{Alnum}+\Q.v1\E").expect("a valid pattern");
        assert!(filter.regex.is_match("orders.v1").unwrap());
        assert!(!filter.regex.is_match("test.v1").unwrap());
    }
}
