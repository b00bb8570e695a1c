//! Data contract rules, which clients run to validate, transform or encrypt data. Ottla executes no
//! rules. It rejects data to which a rule applies, as Confluent's clients do when the rule's
//! executor is missing. Performs no I/O.

use std::collections::BTreeMap;
use std::fmt;

use crate::state::content::{Rule, RuleSet};

/// The header in which a dead-letter record names the rule that rejected it.
pub const FAILED_RULE_HEADER: &str = "__rule.name";

const EXECUTORS: &str = "rule.executors.";
/// The scope name that applies a setting to all rules.
const ANY_RULE: &str = "_default_";
const ENVIRONMENT: &str = "execution.environment";
const ENVIRONMENTS: [&str; 5] = ["ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"];

/// An operation that rules can apply to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    Write,
    Read,
    /// Migration of data from an earlier schema version to a later version.
    Upgrade,
    Downgrade,
}

impl Work {
    fn matches_mode(self, mode: &str) -> bool {
        match self {
            Self::Write => matches!(mode, "WRITE" | "WRITEREAD"),
            Self::Read => matches!(mode, "READ" | "WRITEREAD"),
            Self::Upgrade => matches!(mode, "UPGRADE" | "UPDOWN"),
            Self::Downgrade => matches!(mode, "DOWNGRADE" | "UPDOWN"),
        }
    }

    /// Returns the rules of `set` in execution order.
    fn rules(self, set: &RuleSet) -> Vec<&Rule> {
        let domain = set.domain_rules.iter();
        let encoding = set.encoding_rules.iter();
        match self {
            Self::Write => domain.chain(encoding).collect(),
            Self::Read => encoding.rev().chain(domain.rev()).collect(),
            Self::Upgrade => set.migration_rules.iter().collect(),
            Self::Downgrade => set.migration_rules.iter().rev().collect(),
        }
    }
}

/// Rule settings, with the same property names as Confluent's clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RuleSettings {
    /// Property values by name, without the `rule.executors.` prefix.
    executors: BTreeMap<String, String>,
    environment: Option<String>,
}

/// A rule that applies but cannot be executed. Its `Display` output is the error message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissedRule {
    pub name: String,
    reason: String,
}

impl fmt::Display for MissedRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Rule failed: {}: {}", self.name, self.reason)
    }
}

impl RuleSettings {
    /// Parses the rule properties. Other properties are ignored.
    ///
    /// # Errors
    /// Fails if `execution.environment` is invalid. The message lists the valid values.
    pub fn from_properties(values: &BTreeMap<String, String>) -> Result<Self, String> {
        let executors = values.iter().filter_map(|(key, value)| {
            Some((key.strip_prefix(EXECUTORS)?.to_owned(), value.trim().to_owned()))
        });
        let environment = values
            .get(ENVIRONMENT)
            .map(|name| name.trim().to_owned())
            .filter(|name| !name.is_empty());
        if let Some(name) =
            environment.as_ref().filter(|name| !ENVIRONMENTS.contains(&name.as_str()))
        {
            return Err(format!(
                "{ENVIRONMENT} must be one of {}, not {name}",
                ENVIRONMENTS.join(", ")
            ));
        }
        Ok(Self { executors: executors.collect(), environment })
    }

    /// Returns the rules that would have to run for `work`. Excludes rules that are disabled, apply
    /// to other operations, or whose failures are ignored.
    #[must_use]
    pub fn missed(&self, set: Option<&RuleSet>, work: Work) -> Vec<MissedRule> {
        let Some(set) = set else { return Vec::new() };
        let rules = work.rules(set).into_iter().filter(|rule| {
            work.matches_mode(rule.mode.as_deref().unwrap_or("WRITEREAD"))
                && !self.is_disabled(set, rule)
        });
        rules.filter_map(|rule| self.missed_rule(rule, work)).collect()
    }

    fn missed_rule(&self, rule: &Rule, work: Work) -> Option<MissedRule> {
        let name = rule.name.clone().unwrap_or_default();
        let rule_type = rule.rule_type.as_deref().unwrap_or_default();
        let action = self.setting(rule, "onFailure").or(rule.on_failure.as_deref());
        let reason = match action.map_or("ERROR", |action| action_for(action, rule, work)) {
            "NONE" => return None,
            "ERROR" => format!("Could not find rule executor of type {rule_type}"),
            other => format!("Could not find rule action of type {other}"),
        };
        Some(MissedRule { name, reason })
    }

    fn is_disabled(&self, set: &RuleSet, rule: &Rule) -> bool {
        if let Some(text) = self.setting(rule, "disabled") {
            return text.eq_ignore_ascii_case("true");
        }
        let is_elsewhere = match set.enable_at.as_deref() {
            None | Some("ALL") => false,
            Some("NONE") => true,
            Some(environment) => self.environment.as_deref() != Some(environment),
        };
        is_elsewhere || rule.disabled
    }

    /// Looks up a setting by rule name, then by rule type, then in the defaults.
    fn setting(&self, rule: &Rule, suffix: &str) -> Option<&str> {
        let rule_type = format!("_{}_", rule.rule_type.as_deref().unwrap_or_default());
        let scopes = [rule.name.as_deref().unwrap_or_default(), &rule_type, ANY_RULE];
        let mut found =
            scopes.iter().filter_map(|scope| self.executors.get(&format!("{scope}.{suffix}")));
        found.next().map(String::as_str)
    }
}

/// Returns the action for `work`. A bidirectional rule can list one action per direction.
fn action_for<'a>(action: &'a str, rule: &Rule, work: Work) -> &'a str {
    let has_both = matches!(rule.mode.as_deref().unwrap_or("WRITEREAD"), "WRITEREAD" | "UPDOWN");
    match action.split_once(',') {
        Some((first, second)) if has_both => match work {
            Work::Write | Work::Upgrade => first,
            Work::Read | Work::Downgrade => second.split(',').next().unwrap_or(second),
        },
        _ => action,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(rule: &str) -> RuleSet {
        let text = format!(r#"{{"domainRules":[{{"name":"pii","type":"ENCRYPT",{rule}}}]}}"#);
        serde_json::from_str(&text).expect("a valid rule set")
    }

    fn settings(text: &str) -> RuleSettings {
        let pairs = text
            .split_whitespace()
            .filter_map(|pair| pair.split_once('='))
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect();
        RuleSettings::from_properties(&pairs).expect("valid")
    }

    #[test]
    fn rules_that_would_have_to_run_are_named() {
        const MISSED: &str = "Rule failed: pii: Could not find rule executor of type ENCRYPT";
        let cases = [
            (r#""mode":"WRITEREAD""#, "", MISSED, MISSED),
            (r#""kind":"TRANSFORM""#, "", MISSED, MISSED),
            (r#""mode":"WRITE""#, "", MISSED, ""),
            (r#""mode":"READ""#, "", "", MISSED),
            (r#""disabled":true"#, "", "", ""),
            (r#""disabled":true"#, "rule.executors.pii.disabled=false", MISSED, MISSED),
            (r#""disabled":false"#, "rule.executors._ENCRYPT_.disabled=true", "", ""),
            (r#""disabled":false"#, "rule.executors._default_.disabled=true", "", ""),
            (r#""onFailure":"ERROR,NONE""#, "", MISSED, ""),
            (r#""onFailure":"NONE""#, "rule.executors.pii.onFailure=ERROR", MISSED, MISSED),
            (
                r#""onFailure":"DLQ""#,
                "",
                "Rule failed: pii: Could not find rule action of type DLQ",
                "Rule failed: pii: Could not find rule action of type DLQ",
            ),
        ];
        for (rule, text, write, read) in cases {
            for (work, expected) in [(Work::Write, write), (Work::Read, read)] {
                let missed = settings(text).missed(Some(&set(rule)), work);
                let missed: Vec<String> = missed.iter().map(ToString::to_string).collect();
                assert_eq!(missed.join("\n"), expected, "{rule} {text} {work:?}");
            }
        }
    }

    #[test]
    fn environments_have_rules_of_their_own() {
        let rules = |environment: &str| RuleSet {
            enable_at: Some(environment.to_owned()),
            ..set(r#""mode":"WRITE""#)
        };
        let count =
            |environment, text| settings(text).missed(Some(&rules(environment)), Work::Write).len();
        assert_eq!((count("ALL", ""), count("NONE", ""), count("GATEWAY", "")), (1, 0, 0));
        assert_eq!(count("GATEWAY", "execution.environment=GATEWAY"), 1);
        let unknown = [("execution.environment".to_owned(), "MOON".to_owned())].into();
        assert!(RuleSettings::from_properties(&unknown).is_err());
    }

    #[test]
    fn migrations_have_their_own_rules() {
        let text = r#"{"migrationRules":[{"name":"a","type":"JSONATA","mode":"UPGRADE"},{"name":"b","type":"JSONATA","mode":"UPDOWN"}]}"#;
        let set: RuleSet = serde_json::from_str(text).expect("a valid rule set");
        let names = |work| {
            let missed = RuleSettings::default().missed(Some(&set), work);
            missed.into_iter().map(|rule| rule.name).collect::<String>()
        };
        let all = [Work::Write, Work::Read, Work::Upgrade, Work::Downgrade].map(names);
        assert_eq!(all, ["", "", "ab", "b"]);
    }
}
