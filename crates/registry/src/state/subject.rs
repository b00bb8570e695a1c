//! Subject names and their contexts.

use std::fmt;

/// The context of unqualified names.
pub const DEFAULT_CONTEXT: &str = ".";

/// The context whose settings apply to all contexts. It has no subjects.
pub const GLOBAL_CONTEXT: &str = ".__GLOBAL";

/// A subject in a context, written as `:.context:name`, or as just the name in the default context.
///
/// An empty name denotes the context itself, which can have its own mode and compatibility level.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject {
    /// Begins with a dot.
    pub context: String,
    pub name: String,
}

impl Subject {
    /// Parses a subject name. An unqualified name is placed in `context`.
    #[must_use]
    pub fn parse_within(text: &str, context: &str) -> Self {
        let qualified = text
            .strip_prefix(':')
            .filter(|rest| rest.starts_with('.'))
            .map(|rest| rest.split_once(':').unwrap_or((rest, "")));
        let (context, name) = qualified.unwrap_or((context, text));
        Self { context: context.to_owned(), name: name.to_owned() }
    }

    /// Parses a subject name. An unqualified name is placed in the default context.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        Self::parse_within(text, DEFAULT_CONTEXT)
    }

    /// Returns the value that denotes the context itself.
    #[must_use]
    pub fn of_context(context: &str) -> Self {
        Self { context: context.to_owned(), name: String::new() }
    }

    /// Returns true if this denotes a context rather than a subject within it.
    #[must_use]
    pub fn is_context(&self) -> bool {
        self.name.is_empty()
    }

    /// Returns true if `other` is this subject, or is in this context.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        if self.is_context() {
            self.context == GLOBAL_CONTEXT || self.context == other.context
        } else {
            self == other
        }
    }

    /// Returns true if schemas can be registered under the name.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        !self.is_context() && self.context != GLOBAL_CONTEXT && self.can_have_settings()
    }

    /// Returns true if the subject or context can have a mode and a compatibility level.
    #[must_use]
    pub fn can_have_settings(&self) -> bool {
        !self.context.chars().chain(self.name.chars()).any(char::is_control)
            && !["__GLOBAL", "__EMPTY"].contains(&self.name.as_str())
    }
}

impl Subject {
    /// Returns the start of an error message as Confluent words it, with an empty name for the
    /// default context.
    pub(super) fn in_context(&self) -> String {
        let context = match self.context.as_str() {
            DEFAULT_CONTEXT => String::new(),
            context => format!(":{context}:"),
        };
        format!("Subject {self} in context {context}")
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.context == DEFAULT_CONTEXT {
            f.write_str(&self.name)
        } else {
            write!(f, ":{}:{}", self.context, self.name)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Subject;

    #[test]
    fn name_has_the_context_in_front_of_it() {
        for (text, context, name, shown) in [
            ("orders-value", ".", "orders-value", "orders-value"),
            (":.eu:orders-value", ".eu", "orders-value", ":.eu:orders-value"),
            (":.:orders-value", ".", "orders-value", "orders-value"),
            (":.eu:", ".eu", "", ":.eu:"),
            (":.eu", ".eu", "", ":.eu:"),
            (":odd", ".", ":odd", ":odd"),
            ("a:.b:c", ".", "a:.b:c", "a:.b:c"),
        ] {
            let subject = Subject::parse(text);
            assert_eq!(
                (subject.context.as_str(), subject.name.as_str()),
                (context, name),
                "{text}"
            );
            assert_eq!(subject.to_string(), shown);
        }
        assert_eq!(Subject::parse_within("a", ".eu"), Subject::parse(":.eu:a"));
    }
}
