//! `sasl.kerberos.principal.to.local.rules`, which maps a Kerberos principal to a user name.
//!
//! A rule is `DEFAULT` or `RULE:[n:format](filter)s/pattern/replacement/g/L`, where everything after
//! the brackets is optional. The grammar and the results match Kafka's `KerberosShortNamer`.

use fancy_regex::Regex;
use ottla_java::regex as java_regex;
use ottla_kerberos::PrincipalName;

use crate::certificate::principal_rules::{CaseConversion, parse_case, replace_matches};

/// A list of mapping rules. The first matching rule applies.
#[derive(Clone, Debug)]
pub struct LocalNameRules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// The first component of a principal in the default realm.
    Default,
    Custom(Box<CustomRule>),
}

#[derive(Clone, Debug)]
struct CustomRule {
    component_count: usize,
    format: Vec<FormatPart>,
    /// Anchored to match the entire formatted name.
    filter: Option<Regex>,
    substitution: Option<Substitution>,
    case: CaseConversion,
}

#[derive(Clone, Debug)]
enum FormatPart {
    Text(String),
    /// `$0`
    Realm,
    /// `$1` and so on, as a zero-based index.
    Component(usize),
}

#[derive(Clone, Debug)]
struct Substitution {
    pattern: Regex,
    replacement: String,
    matches_max: usize,
}

/// An invalid rule, or a principal that has no user name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocalNameError {
    #[error("Invalid rule: `{rule}`: {reason}")]
    Invalid { rule: String, reason: String },
    #[error("No rules apply to {0}")]
    NoMatch(String),
    /// A component of the principal contains `/` or `@`, so no rule can match it.
    #[error("No rules apply to {0}, because a part of its name contains '@' or '/'")]
    Ambiguous(String),
    /// The result contains `/` or `@`, or is empty.
    #[error("Non-simple name '{name}' after applying the rules to {principal}")]
    NotSimple { principal: String, name: String },
}

impl LocalNameRules {
    /// Parses comma-separated rules.
    ///
    /// # Errors
    /// Fails if a rule is malformed.
    pub fn parse(text: &str) -> Result<Self, LocalNameError> {
        let parse = |rule: &str| {
            Rule::parse(rule)
                .map_err(|reason| LocalNameError::Invalid { rule: rule.to_owned(), reason })
        };
        let rules = text.split(',').map(str::trim).filter(|rule| !rule.is_empty());
        rules.map(parse).collect::<Result<_, _>>().map(Self)
    }

    /// Applies the first matching rule.
    ///
    /// # Errors
    /// Fails if no rule matches, or if the result is not a simple name.
    pub fn apply(
        &self,
        principal: &PrincipalName,
        default_realm: &str,
    ) -> Result<String, LocalNameError> {
        let components = principal.components();
        // With a separator inside a component, a principal could pass for one in another realm.
        if components.iter().any(|part| part.contains(['/', '@'])) {
            return Err(LocalNameError::Ambiguous(principal.to_string()));
        }
        let apply = |rule: &Rule| match rule {
            Rule::Default if principal.realm() == default_realm && components.len() <= 2 => {
                components.first().cloned()
            }
            Rule::Default => None,
            Rule::Custom(rule) => rule.apply(principal),
        };
        let name = self.0.iter().find_map(apply);
        let name = name.ok_or_else(|| LocalNameError::NoMatch(principal.to_string()))?;
        if name.is_empty() || name.contains(['/', '@']) {
            return Err(LocalNameError::NotSimple { principal: principal.to_string(), name });
        }
        Ok(name)
    }
}

impl Rule {
    fn parse(text: &str) -> Result<Self, String> {
        if text == "DEFAULT" {
            return Ok(Self::Default);
        }
        let malformed =
            || "expected DEFAULT or RULE:[n:format](filter)s/pattern/replacement/".to_owned();
        let regex = |pattern: &str| Regex::new(pattern).map_err(|error| error.to_string());
        let rest = text.strip_prefix("RULE:[").ok_or_else(malformed)?;
        let (count, rest) = rest.split_once(':').ok_or_else(malformed)?;
        let component_count = count.parse().map_err(|_| malformed())?;
        let (format, mut rest) = rest.split_once(']').ok_or_else(malformed)?;
        let format = parse_format(format, component_count)?;

        let mut filter = None;
        if let Some(body) = rest.strip_prefix('(') {
            let (pattern, after) = body.split_once(')').ok_or_else(malformed)?;
            filter = Some(regex(&format!(r"\A(?:{})\z", java_regex::pattern(pattern)))?);
            rest = after;
        }
        let mut substitution = None;
        if let Some(body) = rest.strip_prefix("s/") {
            let (pattern, body) = body.split_once('/').ok_or_else(malformed)?;
            let (replacement, after) = body.split_once('/').ok_or_else(malformed)?;
            let pattern = regex(&java_regex::pattern(pattern))?;
            // A reference that is kept literally would give different principals the same name.
            java_regex::replacement(replacement, &pattern.capture_names().collect::<Vec<_>>())?;
            substitution = Some(Substitution {
                pattern,
                replacement: replacement.to_owned(),
                matches_max: if after.starts_with('g') { usize::MAX } else { 1 },
            });
            rest = after.strip_prefix('g').unwrap_or(after);
        }
        let (case, rest) = parse_case(rest.strip_prefix('/').unwrap_or(rest));
        if !rest.is_empty() {
            return Err(format!("unmatched substring: `{rest}`"));
        }
        let rule = CustomRule { component_count, format, filter, substitution, case };
        Ok(Self::Custom(Box::new(rule)))
    }
}

impl CustomRule {
    fn apply(&self, principal: &PrincipalName) -> Option<String> {
        let components = principal.components();
        if components.len() != self.component_count {
            return None;
        }
        let parts = self.format.iter().map(|part| match part {
            FormatPart::Text(text) => text.as_str(),
            FormatPart::Realm => principal.realm(),
            FormatPart::Component(index) => components[*index].as_str(),
        });
        let mut name: String = parts.collect();
        // A pattern that exceeds the backtracking limit does not match.
        if let Some(filter) = &self.filter
            && !filter.is_match(&name).ok()?
        {
            return None;
        }
        if let Some(Substitution { pattern, replacement, matches_max }) = &self.substitution {
            name = replace_matches(pattern, &name, replacement, *matches_max)?;
        }
        Some(self.case.apply(name))
    }
}

fn parse_format(format: &str, component_count: usize) -> Result<Vec<FormatPart>, String> {
    let mut pieces = format.split('$');
    let mut parts = vec![FormatPart::Text(pieces.next().unwrap_or_default().to_owned())];
    for piece in pieces {
        let text = piece.trim_start_matches(|character: char| character.is_ascii_digit());
        parts.push(match piece[..piece.len() - text.len()].parse::<usize>() {
            Ok(0) => FormatPart::Realm,
            Ok(number) if number <= component_count => FormatPart::Component(number - 1),
            _ => return Err(format!("expected $0 to ${component_count} in {format}")),
        });
        parts.push(FormatPart::Text(text.to_owned()));
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn apply(rules: &str, principal: &str) -> Result<String, LocalNameError> {
        let principal = PrincipalName::parse(principal, None).expect("valid");
        LocalNameRules::parse(rules)?.apply(&principal, "A.TEST")
    }

    #[test]
    fn first_matching_rule_gives_the_name() {
        let usual = "RULE:[2:$1@$0](.*@B.TEST)s/@.*///L, DEFAULT";
        for (rules, principal, expected) in [
            (usual, "Kafka/host@B.TEST", "kafka"),
            (usual, "Kafka/host@A.TEST", "Kafka"),
            (usual, "alice@A.TEST", "alice"),
            (r"RULE:[1:$1](App\..*)s/App\.(.*)/$1/g", "App.service-name@B.TEST", "service-name"),
            ("RULE:[2:$1](ABC.*)s/ABC/XYZ/", "ABCABC/host@B.TEST", "XYZABC"),
            ("RULE:[2:$1](ABC.*)s/ABC/XYZ/g/L", "ABCABC/host@B.TEST", "xyzxyz"),
            (r"RULE:[1:$1@$0](.*@\QB.TEST\E$)s/@\QB.TEST\E$//", "alice@B.TEST", "alice"),
            (r"RULE:[1:$1@$0](^[\w-.]+@B.TEST$)s/@.*//", "a-b.c@B.TEST", "a-b.c"),
            ("RULE:[1:$1@$0]s/(?<u>.*)@.*/${u}/", "alice@B.TEST", "alice"),
            ("RULE:[2:$2-$1]/U", "a/b@B.TEST", "B-A"),
            ("RULE:[1:$1](li)s/.*/x/,RULE:[1:y]", "alice@B.TEST", "y"),
        ] {
            assert_eq!(apply(rules, principal).as_deref(), Ok(expected), "{rules}");
        }
    }

    #[test]
    fn principal_without_a_simple_name_is_rejected() {
        for (rules, principal, expected) in [
            ("DEFAULT", "alice@B.TEST", "No rules apply to alice@B.TEST"),
            ("DEFAULT", "a/b/c@A.TEST", "No rules apply"),
            ("RULE:[2:$1]", "alice@A.TEST", "No rules apply"),
            ("RULE:[1:$1@$0](.*@A.TEST.*)s/@.*//", r"admin\@A.TEST@B.TEST", "No rules apply"),
            ("DEFAULT", r"a\@b@A.TEST", r"No rules apply to a\@b@A.TEST, because a part"),
            ("RULE:[1:$1@$0],DEFAULT", "alice@A.TEST", "Non-simple name 'alice@A.TEST'"),
        ] {
            let error = apply(rules, principal).expect_err(principal).to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for rules in [
            "default",
            "DEFAULT/L",
            "RULE:[:$1]",
            "RULE:[1:$2]",
            "RULE:[1:$]",
            "RULE:[1:$1]/LU",
            "RULE:[1:$1]([)",
            "RULE:[1:$1]s/a/b",
            "RULE:[1:$1]s/.*/${u}/",
            "RULE:[1:$1]s/.*/$1/",
        ] {
            let error = LocalNameRules::parse(rules).expect_err(rules).to_string();
            assert!(error.starts_with("Invalid rule: `"), "{error}");
        }
    }
}
