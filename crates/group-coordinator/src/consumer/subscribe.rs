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

use super::draft::Draft;
use super::refusal::Refusal;
use super::state::Member;
use super::state::{ConsumerGroup, Resolved};
use crate::group::CauseKind;

/// Minimum interval between two resolutions of a group's regular expressions.
const RESOLVE_PAUSE_MS: Millis = 10_000;

/// Effect of a heartbeat on the member's subscription.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Subscription {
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
    ) -> Result<Subscription, Refusal> {
        let group = self.group.clone();
        if updated != before || !group.members.contains_key(&updated.id) {
            self.write_member(updated);
        }
        let have_topics_changed = updated.topics != before.topics;
        let mut subscription =
            Subscription { has_changed: have_topics_changed, bumps_epoch: have_topics_changed };
        let has_new_regex = self.change_regex(&group, before, updated, &mut subscription)?;
        if has_new_regex || !group.regexes.is_empty() {
            self.plan_resolution(has_new_regex);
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
        subscription: &mut Subscription,
    ) -> Result<bool, Refusal> {
        if before.regex == updated.regex {
            return Ok(false);
        }
        subscription.has_changed = true;
        if let Some(old) = before.regex()
            && self.group.regex_subscribers(old) == 0
        {
            self.forget_regex(old);
        }
        match updated.regex() {
            Some(new) if group.regex_subscribers(new) == 0 => {
                compile(new)?;
                return Ok(true);
            }
            Some(new) => subscription.bumps_epoch |= group.resolved.contains_key(new),
            None => subscription.bumps_epoch |= before.regex().is_some(),
        }
        Ok(false)
    }

    fn plan_resolution(&mut self, has_new_regex: bool) {
        if self.group.soft.resolve_at.is_some() {
            return;
        }
        let last = self.group.resolved.values().next();
        let (resolved_at, version) =
            last.map_or((Millis::MIN, 0), |last| (last.resolved_at, last.version));
        // The last resolution can be in the future if the wall clock was set back.
        let elapsed_ms = self.wall_time.saturating_sub(resolved_at);
        if (0..=RESOLVE_PAUSE_MS).contains(&elapsed_ms) {
            return;
        }
        let refresh_ms = Millis::from(self.config.consumer.regex_refresh_interval_ms);
        let is_due = has_new_regex
            || self.group.regexes.len() != self.group.resolved.len()
            || version < self.metadata.topics_created()
            || !(0..=refresh_ms).contains(&elapsed_ms);
        if is_due && !self.group.regexes.is_empty() {
            self.group.soft.resolve_by(self.now);
        }
    }

    /// Resolves all of the group's regular expressions against the cluster's topics.
    pub(super) fn resolve(&mut self) {
        self.group.soft.resolve_at = None;
        let regexes: Vec<String> = self.group.regexes.keys().cloned().collect();
        let mut have_changed = false;
        for (regex, topics) in self.matches(regexes) {
            let known = self.group.resolved.get(&regex);
            have_changed |= match known {
                Some(known) => known.topics != topics,
                None => !topics.is_empty(),
            };
            let resolved =
                Resolved { topics, version: self.metadata.version(), resolved_at: self.wall_time };
            self.write_regex(&regex, &resolved);
        }
        let hash = self.metadata.hash_of(&self.group.subscribed_topics());
        if have_changed || hash != self.group.metadata_hash {
            let reason = "regular expressions now match different topics";
            self.causes.push(CauseKind::TopicsChanged.without_member(reason));
            self.write_epoch(self.group.epoch.saturating_add(1), hash);
            self.group.soft.compared = Some((self.metadata.version(), self.group.epoch));
        }
    }

    fn matches(&self, regexes: Vec<String>) -> BTreeMap<String, BTreeSet<String>> {
        let match_all = |regex: String| {
            // Expressions are validated on arrival, so this fails only for an expression accepted
            // by a newer version. Such an expression matches no topics.
            let Ok(compiled) = compile(&regex) else { return (regex, BTreeSet::new()) };
            let names = self.metadata.topic_names().filter(|name| compiled.is_match(name));
            let visible = names.filter(|name| self.group.soft.visible_topics.has(name));
            (regex, visible.map(str::to_owned).collect())
        };
        regexes.into_iter().map(match_all).collect()
    }
}

fn compile(regex: &str) -> Result<Regex, Refusal> {
    ottla_re2::whole_match(regex).map_err(|reason| {
        let message =
            format!("SubscribedTopicRegex `{regex}` is not a valid regular expression: {reason}.");
        Refusal::new(ErrorCode::InvalidRegularExpression, message)
    })
}
