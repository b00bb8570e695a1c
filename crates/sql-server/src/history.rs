//! The sequence of accepted commands.
//!
//! The sequence depends only on the records in the command topic, so every server derives the same
//! sequence on every replay. A planned record is accepted only if its `after` offset equals the end
//! of the last accepted record. Otherwise it was planned against a stale catalog and is void. If
//! several accepted records supply a plan for the same earlier command, the first plan wins.

use std::collections::BTreeMap;

use ottla_sql::engine::StatementPlan;

use crate::commands::{Command, CommandPlan};

/// An accepted command.
#[derive(Clone, Debug)]
pub(crate) struct HistoryEntry {
    pub offset: i64,
    pub command: Command,
    /// The statement's plan, or why this release cannot read it. `None` for a statement from an
    /// earlier release that no server has planned yet.
    pub plan: Option<Result<StatementPlan, String>>,
}

impl HistoryEntry {
    /// Returns the command that stores a plan for this entry.
    pub fn plan_command(&self, plan: StatementPlan, read_offset: i64) -> Command {
        Command {
            id: format!("plan/{}/create", self.offset),
            statement: String::new(),
            properties: BTreeMap::new(),
            topics: BTreeMap::new(),
            planned: Some(CommandPlan {
                plan: Ok(plan),
                read_offset,
                target_offset: Some(self.offset),
            }),
            principal: None,
        }
    }
}

/// The effect of a record on the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RecordEffect {
    /// The record was appended to the entries.
    Command,
    /// The record holds the plan for an earlier command.
    Plan,
    /// The record was planned without seeing the preceding command. Its server must plan it again.
    Stale,
}

/// The commands read so far.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub entries: Vec<HistoryEntry>,
    /// Offset after the last record that was not void.
    pub end: i64,
    /// Offset after the last record.
    pub next_offset: i64,
    /// Offset of the first command whose plan this release cannot read, and why.
    pub first_unreadable: Option<(i64, String)>,
    /// Whether all entries are retained for another replay. Otherwise only the last entry is kept.
    pub retains_entries: bool,
}

impl History {
    /// Creates a history that retains all entries.
    pub fn retaining_entries() -> Self {
        Self { retains_entries: true, ..Self::default() }
    }

    /// Adds the next record.
    pub fn add(&mut self, offset: i64, command: Command) -> RecordEffect {
        self.next_offset = offset + 1;
        if let Some(CommandPlan { plan: Err(reason), read_offset, target_offset }) =
            &command.planned
            && *read_offset == self.end
        {
            let entry_offset = target_offset.unwrap_or(offset);
            if self.first_unreadable.as_ref().is_none_or(|(first, _)| entry_offset < *first) {
                self.first_unreadable = Some((entry_offset, reason.clone()));
            }
        }
        let plan = match &command.planned {
            Some(CommandPlan { read_offset, .. }) if *read_offset != self.end => {
                return RecordEffect::Stale;
            }
            Some(CommandPlan { plan, target_offset: Some(decided), .. }) => {
                self.end = offset + 1;
                let entry = self.entries.iter_mut().find(|entry| entry.offset == *decided);
                if let Some(entry) = entry.filter(|entry| entry.plan.is_none()) {
                    entry.plan = Some(plan.clone());
                }
                return RecordEffect::Plan;
            }
            planned => planned.as_ref().map(|planned| planned.plan.clone()),
        };
        self.end = offset + 1;
        if !self.retains_entries {
            self.entries.clear();
        }
        self.entries.push(HistoryEntry { offset, command, plan });
        RecordEffect::Command
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(planned: Option<(i64, Option<i64>)>) -> Command {
        let plan = |(read_offset, target_offset)| CommandPlan {
            plan: Ok(StatementPlan {
                rejection: Some(format!("made after {read_offset}")),
                ..StatementPlan::default()
            }),
            read_offset,
            target_offset,
        };
        Command {
            id: String::new(),
            statement: String::new(),
            properties: Default::default(),
            topics: Default::default(),
            planned: planned.map(plan),
            principal: None,
        }
    }

    fn plans(history: &History) -> Vec<Option<String>> {
        let error = |entry: &HistoryEntry| entry.plan.clone()?.ok()?.rejection;
        history.entries.iter().map(error).collect()
    }

    #[test]
    fn commands_with_stale_plans_are_void() {
        let mut history = History::retaining_entries();
        assert_eq!(history.add(0, command(Some((0, None)))), RecordEffect::Command);
        // Two servers have read up to offset 1. The first writer wins.
        assert_eq!(history.add(1, command(Some((1, None)))), RecordEffect::Command);
        assert_eq!(history.add(2, command(Some((1, None)))), RecordEffect::Stale);
        // A void command does not make others void.
        assert_eq!(history.add(3, command(Some((2, None)))), RecordEffect::Command);
        assert_eq!((history.entries.len(), history.end, history.next_offset), (3, 4, 4));
    }

    #[test]
    fn first_plan_for_an_earlier_command_wins() {
        let mut history = History::retaining_entries();
        assert_eq!(history.add(0, command(None)), RecordEffect::Command);
        assert_eq!(history.add(1, command(None)), RecordEffect::Command);
        assert_eq!(history.add(2, command(Some((2, Some(1))))), RecordEffect::Plan);
        assert_eq!(history.add(3, command(Some((2, Some(0))))), RecordEffect::Stale);
        assert_eq!(history.add(4, command(Some((3, Some(1))))), RecordEffect::Plan);
        assert_eq!(plans(&history), [None, Some("made after 2".to_owned())]);
    }

    #[test]
    fn commands_that_cannot_be_read_do_not_make_others_void() {
        let mut history = History::retaining_entries();
        let mut unreadable = command(Some((0, None)));
        unreadable.planned.as_mut().expect("a plan").plan = Err("unknown".to_owned());
        assert_eq!(history.add(0, unreadable.clone()), RecordEffect::Command);
        assert_eq!(history.add(1, command(Some((1, None)))), RecordEffect::Command);
        // This one is void and need not be read.
        assert_eq!(history.add(2, unreadable), RecordEffect::Stale);
        assert_eq!(history.first_unreadable, Some((0, "unknown".to_owned())));
    }
}
