//! The sequence of accepted commands.
//!
//! The sequence depends only on the records in the command topic, so every server derives the same
//! sequence on every replay. A planned record is accepted only if its `after` offset equals the end
//! of the last accepted record. Otherwise it was planned against a stale catalog and is void. If
//! several accepted records supply a plan for the same earlier command, the first plan wins.

use std::collections::BTreeMap;

use ottla_sql::engine::StatementPlan;

use crate::commands::{Command, Planned};

/// An accepted command.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub offset: i64,
    pub command: Command,
    /// The statement's plan, or why this release cannot read it. `None` for a statement from an
    /// earlier release that no server has planned yet.
    pub plan: Option<Result<StatementPlan, String>>,
}

impl Entry {
    /// Returns the command that stores a plan for this entry.
    pub fn decision(&self, plan: StatementPlan, after: i64) -> Command {
        Command {
            id: format!("plan/{}/create", self.offset),
            statement: String::new(),
            properties: BTreeMap::new(),
            topics: BTreeMap::new(),
            planned: Some(Planned { plan: Ok(plan), after, decides: Some(self.offset) }),
        }
    }
}

/// The effect of a record on the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// The record was appended to the entries.
    Command,
    /// The record holds the plan for an earlier command.
    Decision,
    /// The record was planned without seeing the preceding command. Its server must plan it again.
    Void,
}

/// The commands read so far.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub entries: Vec<Entry>,
    /// Offset after the last record that was not void.
    pub end: i64,
    /// Offset after the last record.
    pub read: i64,
    /// Offset of the first command whose plan this release cannot read, and why.
    pub unread: Option<(i64, String)>,
    /// Whether all entries are retained for another replay. Otherwise only the last entry is kept.
    pub is_kept: bool,
}

impl History {
    /// Creates a history that retains all entries.
    pub fn kept() -> Self {
        Self { is_kept: true, ..Self::default() }
    }

    /// Adds the next record.
    pub fn add(&mut self, offset: i64, command: Command) -> Meaning {
        self.read = offset + 1;
        if let Some(Planned { plan: Err(reason), after, decides }) = &command.planned
            && *after == self.end
        {
            let place = decides.unwrap_or(offset);
            if self.unread.as_ref().is_none_or(|(first, _)| place < *first) {
                self.unread = Some((place, reason.clone()));
            }
        }
        let plan = match &command.planned {
            Some(Planned { after, .. }) if *after != self.end => return Meaning::Void,
            Some(Planned { plan, decides: Some(decided), .. }) => {
                self.end = offset + 1;
                let entry = self.entries.iter_mut().find(|entry| entry.offset == *decided);
                if let Some(entry) = entry.filter(|entry| entry.plan.is_none()) {
                    entry.plan = Some(plan.clone());
                }
                return Meaning::Decision;
            }
            planned => planned.as_ref().map(|planned| planned.plan.clone()),
        };
        self.end = offset + 1;
        if !self.is_kept {
            self.entries.clear();
        }
        self.entries.push(Entry { offset, command, plan });
        Meaning::Command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(planned: Option<(i64, Option<i64>)>) -> Command {
        let plan = |(after, decides)| Planned {
            plan: Ok(StatementPlan {
                refusal: Some(format!("made after {after}")),
                ..StatementPlan::default()
            }),
            after,
            decides,
        };
        Command {
            id: String::new(),
            statement: String::new(),
            properties: Default::default(),
            topics: Default::default(),
            planned: planned.map(plan),
        }
    }

    fn plans(history: &History) -> Vec<Option<String>> {
        let refusal = |entry: &Entry| entry.plan.clone()?.ok()?.refusal;
        history.entries.iter().map(refusal).collect()
    }

    #[test]
    fn commands_with_stale_plans_are_void() {
        let mut history = History::kept();
        assert_eq!(history.add(0, command(Some((0, None)))), Meaning::Command);
        // Two servers have read up to offset 1. The first writer wins.
        assert_eq!(history.add(1, command(Some((1, None)))), Meaning::Command);
        assert_eq!(history.add(2, command(Some((1, None)))), Meaning::Void);
        // A void command does not make others void.
        assert_eq!(history.add(3, command(Some((2, None)))), Meaning::Command);
        assert_eq!((history.entries.len(), history.end, history.read), (3, 4, 4));
    }

    #[test]
    fn first_plan_for_an_earlier_command_wins() {
        let mut history = History::kept();
        assert_eq!(history.add(0, command(None)), Meaning::Command);
        assert_eq!(history.add(1, command(None)), Meaning::Command);
        assert_eq!(history.add(2, command(Some((2, Some(1))))), Meaning::Decision);
        assert_eq!(history.add(3, command(Some((2, Some(0))))), Meaning::Void);
        assert_eq!(history.add(4, command(Some((3, Some(1))))), Meaning::Decision);
        assert_eq!(plans(&history), [None, Some("made after 2".to_owned())]);
    }

    #[test]
    fn commands_that_cannot_be_read_do_not_make_others_void() {
        let mut history = History::kept();
        let mut unread = command(Some((0, None)));
        unread.planned.as_mut().expect("a plan").plan = Err("unknown".to_owned());
        assert_eq!(history.add(0, unread.clone()), Meaning::Command);
        assert_eq!(history.add(1, command(Some((1, None)))), Meaning::Command);
        // This one is void and need not be read.
        assert_eq!(history.add(2, unread), Meaning::Void);
        assert_eq!(history.unread, Some((0, "unknown".to_owned())));
    }
}
