//! Reports the problems that periodic work finds as warnings of the task.

use std::collections::BTreeSet;

use ottla_connect_warnings as warnings;

/// The problems that the latest round of some work found. A warning is resolved when a round no
/// longer finds its problem, or when the work is dropped.
pub struct Problems {
    report: fn(&str),
    messages: BTreeSet<String>,
}

impl Problems {
    /// Creates an empty set for failures that delay data.
    pub fn retrying() -> Self {
        Self { report: |message| warnings::retrying(message, message), messages: BTreeSet::new() }
    }

    /// Creates an empty set for conditions that need attention.
    pub fn conditions() -> Self {
        Self { report: |message| warnings::warn(message, message), messages: BTreeSet::new() }
    }

    /// Replaces the problems of the previous round.
    pub fn set(&mut self, messages: impl IntoIterator<Item = String>) {
        let messages = BTreeSet::from_iter(messages);
        for ended in self.messages.difference(&messages) {
            warnings::resolve(ended);
        }
        for message in &messages {
            (self.report)(message);
        }
        self.messages = messages;
    }
}

impl Drop for Problems {
    fn drop(&mut self) {
        self.set([]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_warning_ends_with_its_problem_or_with_the_work() {
        let warnings = warnings::Warnings::new("task");
        let messages = || Vec::from_iter(warnings.list().into_iter().map(|one| one.message));
        let work = async {
            let mut problems = Problems::retrying();
            problems.set(["a", "b"].map(String::from));
            problems.set(["b", "c"].map(String::from));
            assert_eq!(messages(), ["b", "c"]);
        };
        warnings.scope(work).await;
        assert!(messages().is_empty());
    }
}
