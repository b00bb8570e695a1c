//! Member subscriptions, by topic name and by regular expression.
//!
//! Regular expressions are resolved against the cluster's topics in a separate decision: shortly
//! after a member sends a new expression, after topics are created, and periodically. All of a
//! group's expressions are resolved together, so that they cause a single rebalance. They match
//! only topics that the member is authorized to describe.

use std::collections::{BTreeMap, BTreeSet};

use ottla_state_machine::Millis;
use ottla_wire::ErrorCode;
use regex::Regex;

use super::state::{ConsumerGroup, Draft, Member, ResolvedRegex};
use crate::group::CauseKind;
use crate::modern::GroupError;

/// Minimum interval between resolutions of a group's regular expressions.
const RESOLVE_INTERVAL_MS: Millis = 10_000;

/// A heartbeat's effect on the member's subscription.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SubscriptionChange {
    pub(super) has_changed: bool,
    /// Whether the change bumps the group epoch immediately. A new regular expression bumps it only
    /// once resolved.
    pub(super) bumps_epoch: bool,
}

impl Draft<'_> {
    /// Writes the member's record if it changed, and reports the effect on its subscription.
    pub(super) fn subscribe(
        &mut self,
        before: &Member,
        updated: &Member,
    ) -> Result<SubscriptionChange, GroupError> {
        let group = self.group.clone();
        self.update_member(before, updated);
        let have_topics_changed = updated.details.topics != before.details.topics;
        let mut subscription = SubscriptionChange {
            has_changed: have_topics_changed,
            bumps_epoch: have_topics_changed,
        };
        let has_new_regex = self.change_regex(&group, before, updated, &mut subscription)?;
        if has_new_regex || !group.details.regexes.is_empty() {
            self.schedule_resolution(has_new_regex);
        }
        Ok(subscription)
    }

    /// Returns true if the member sent a regular expression that is new to the group. `group` is
    /// the state before this change.
    fn change_regex(
        &mut self,
        group: &ConsumerGroup,
        before: &Member,
        updated: &Member,
        subscription: &mut SubscriptionChange,
    ) -> Result<bool, GroupError> {
        if before.details.regex == updated.details.regex {
            return Ok(false);
        }
        subscription.has_changed = true;
        if let Some(old) = before.regex() {
            self.forget_regex_if_unused(old);
        }
        match updated.regex() {
            Some(new) if group.regex_subscribers(new) == 0 => {
                compile(new)?;
                return Ok(true);
            }
            Some(new) => subscription.bumps_epoch |= group.details.resolved.contains_key(new),
            None => subscription.bumps_epoch |= before.regex().is_some(),
        }
        Ok(false)
    }

    pub(super) fn forget_regex_if_unused(&mut self, regex: &str) {
        if self.group.regex_subscribers(regex) == 0 {
            self.write(self.group.regex_record(regex, None));
        }
    }

    fn schedule_resolution(&mut self, has_new_regex: bool) {
        if self.group.soft.scheduled_at.is_some() {
            return;
        }
        let last = self.group.details.resolved.values().next();
        let (resolved_at, version) =
            last.map_or((Millis::MIN, 0), |last| (last.resolved_at, last.version));
        // The last resolution can be in the future if the wall clock was set back.
        let elapsed_ms = self.wall_time.saturating_sub(resolved_at);
        if (0..=RESOLVE_INTERVAL_MS).contains(&elapsed_ms) {
            return;
        }
        let refresh_ms = Millis::from(self.config.consumer.regex_refresh_interval_ms);
        let is_due = has_new_regex
            || self.group.details.regexes.len() != self.group.details.resolved.len()
            || version < self.metadata.topics_created()
            || !(0..=refresh_ms).contains(&elapsed_ms);
        if is_due && !self.group.details.regexes.is_empty() {
            self.group.soft.schedule(self.now);
        }
    }

    /// Resolves all of the group's regular expressions against the cluster's topics.
    pub(super) fn resolve(&mut self) {
        let regexes: Vec<String> = self.group.details.regexes.keys().cloned().collect();
        let mut have_changed = false;
        for (regex, topics) in self.matches(regexes) {
            let known = self.group.details.resolved.get(&regex);
            have_changed |= match known {
                Some(known) => known.topics != topics,
                None => !topics.is_empty(),
            };
            let resolved = ResolvedRegex {
                topics,
                version: self.metadata.version(),
                resolved_at: self.wall_time,
            };
            self.write(self.group.regex_record(&regex, Some(resolved)));
        }
        let hash = self.topics_hash();
        if have_changed || hash != self.group.metadata_hash {
            let reason = "regular expressions now match different topics";
            self.add_cause(CauseKind::TopicsChanged, reason);
            self.write_epoch(self.group.epoch.next(), hash);
            self.mark_metadata_checked();
        }
    }

    fn matches(&self, regexes: Vec<String>) -> BTreeMap<String, BTreeSet<String>> {
        let match_all = |regex: String| {
            // Expressions are validated on arrival, so this fails only for an expression accepted
            // by a newer version. Such an expression matches no topics.
            let Ok(compiled) = compile(&regex) else { return (regex, BTreeSet::new()) };
            let names = self.metadata.topic_names().filter(|name| compiled.is_match(name));
            let visible = names.filter(|name| self.group.soft.details.visible_topics.has(name));
            (regex, visible.map(str::to_owned).collect())
        };
        regexes.into_iter().map(match_all).collect()
    }
}

fn compile(regex: &str) -> Result<Regex, GroupError> {
    ottla_re2::whole_match(regex).map_err(|reason| {
        let message =
            format!("SubscribedTopicRegex `{regex}` is not a valid regular expression: {reason}.");
        GroupError::new(ErrorCode::InvalidRegularExpression, message)
    })
}
