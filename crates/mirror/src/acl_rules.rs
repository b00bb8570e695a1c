//! The rules in `acls.include` and `acls.exclude`.
//!
//! A rule is `TYPE;NAME;OPERATION;PERMISSION;PRINCIPAL`, and commas or `||` separate rules. The name
//! and the principal are RE2 patterns. They are matched against the text of the ACL, not against the
//! resources that it covers. A field that is omitted, empty, `*` or `.*` matches everything, as does
//! `ANY` in the three fields that are not patterns.

use std::fmt::Display;

use ottla_security::acl::{Acl, Operation, Permission, ResourceType};
use ottla_wire::messages::AccessControlEntryRecord;
use ottla_wire::messages::create_acls_request::AclCreation;
use serde::{Deserialize, Serialize};

use crate::config::{Patterns, split_patterns};

/// Selects the ACLs that a mirror copies.
#[derive(Clone, Debug)]
pub struct AclRules {
    include: Vec<Rule>,
    exclude: Vec<Rule>,
}

/// One of the source's ACLs, with the protocol's codes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SourceAcl {
    resource: i8,
    name: String,
    pattern: i8,
    principal: String,
    host: String,
    operation: i8,
    permission: i8,
}

/// `None` matches every value.
#[derive(Clone, Debug)]
struct Rule {
    resource: Option<ResourceType>,
    name: Option<Patterns>,
    operation: Option<Operation>,
    permission: Option<Permission>,
    principal: Option<Patterns>,
}

impl AclRules {
    /// Parses the values of `acls.include` and `acls.exclude`.
    ///
    /// # Errors
    /// Returns a message that names the setting and quotes the invalid rule.
    pub fn new(include: &str, exclude: &str) -> Result<Self, String> {
        Ok(Self {
            include: parse_rules("acls.include", include)?,
            exclude: parse_rules("acls.exclude", exclude)?,
        })
    }

    /// Returns false if nothing is included or everything is excluded.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        !self.include.is_empty() && !self.exclude.iter().any(Rule::matches_everything)
    }

    /// Returns true if the ACL is included and not excluded.
    #[must_use]
    pub fn selects(&self, acl: &Acl) -> bool {
        let matches = |rule: &Rule| rule.matches(acl);
        self.include.iter().any(matches) && !self.exclude.iter().any(matches)
    }
}

impl From<&Acl> for SourceAcl {
    fn from(acl: &Acl) -> Self {
        Self {
            resource: acl.resource.code(),
            name: acl.name.to_string(),
            pattern: acl.pattern.code(),
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation.code(),
            permission: acl.permission.code(),
        }
    }
}

impl SourceAcl {
    /// Returns `None` if a code is unknown.
    #[must_use]
    pub fn to_acl(&self) -> Option<Acl> {
        Acl::from_record(&AccessControlEntryRecord {
            resource_type: self.resource,
            resource_name: self.name.clone(),
            pattern_type: self.pattern,
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: self.operation,
            permission_type: self.permission,
            ..AccessControlEntryRecord::default()
        })
    }
}

impl From<&SourceAcl> for AclCreation {
    fn from(acl: &SourceAcl) -> Self {
        Self {
            resource_type: acl.resource,
            resource_name: acl.name.clone(),
            resource_pattern_type: acl.pattern,
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation,
            permission_type: acl.permission,
            ..Self::default()
        }
    }
}

impl Rule {
    fn parse(text: &str) -> Result<Self, String> {
        let mut fields = text.split(';').map(str::trim);
        let mut next = || fields.next().filter(|field| !["", "*", ".*"].contains(field));
        let pattern = |field: &str| Patterns::new([field]);
        let rule = Self {
            resource: parse_code(next(), ResourceType::ALL)?,
            name: next().map(pattern).transpose()?,
            operation: parse_code(next(), Operation::ALL)?,
            permission: parse_code(next(), Permission::ALL)?,
            principal: next().map(pattern).transpose()?,
        };
        if fields.next().is_some() {
            return Err("it has more than five fields.".to_owned());
        }
        Ok(rule)
    }

    fn matches(&self, acl: &Acl) -> bool {
        self.resource.is_none_or(|resource| resource == acl.resource)
            && self.name.as_ref().is_none_or(|name| name.matches(&acl.name))
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
            && self.principal.as_ref().is_none_or(|principal| principal.matches(&acl.principal))
    }

    fn matches_everything(&self) -> bool {
        matches!(
            self,
            Self { resource: None, name: None, operation: None, permission: None, principal: None }
        )
    }
}

fn parse_rules(key: &str, list: &str) -> Result<Vec<Rule>, String> {
    let parse = |text| {
        Rule::parse(text).map_err(|error| {
            format!(
                "Invalid rule '{text}' in {key}: {error} A rule is \
                 TYPE;NAME;OPERATION;PERMISSION;PRINCIPAL, and a comma in a pattern is written as [,]."
            )
        })
    };
    list.split("||").flat_map(split_patterns).map(parse).collect()
}

/// Accepts both `DESCRIBE_CONFIGS` and the spelling of `kafka-acls.sh`, `DescribeConfigs`.
fn parse_code<T: Copy + Display>(field: Option<&str>, all: &[T]) -> Result<Option<T>, String> {
    let Some(field) = field.filter(|field| !field.eq_ignore_ascii_case("ANY")) else {
        return Ok(None);
    };
    let names: Vec<String> = all.iter().map(T::to_string).collect();
    let letters = field.replace('_', "");
    match names.iter().position(|name| name.replace('_', "").eq_ignore_ascii_case(&letters)) {
        Some(index) => Ok(Some(all[index])),
        None => Err(format!("'{field}' is not one of ANY, {}.", names.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    use ottla_security::acl::PatternType;

    use super::*;

    #[test]
    fn every_field_must_match_and_exclusions_take_precedence() {
        let acl = Acl {
            resource: ResourceType::Topic,
            name: "orders-1".into(),
            pattern: PatternType::Literal,
            principal: "User:CN=a,O=b".into(),
            host: "*".into(),
            operation: Operation::DescribeConfigs,
            permission: Permission::Allow,
        };
        for (rules, matches) in [
            (".*", true),
            ("TOPIC;orders.*", true),
            ("GROUP, topic;*;DescribeConfigs", true),
            ("GROUP||ANY;.*;DESCRIBE_CONFIGS;ALLOW;User:CN=a[,]O=b", true),
            ("", false),
            ("GROUP", false),
            ("TOPIC;orders", false),
            (";;ALL", false),
            (";;;DENY", false),
            (";;;;User:CN=a", false),
        ] {
            assert_eq!(AclRules::new(rules, "").unwrap().selects(&acl), matches, "{rules}");
            assert_eq!(AclRules::new(".*", rules).unwrap().selects(&acl), !matches, "{rules}");
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        for rules in ["orders.*", "TOPIC;(", "TOPIC;a;ALLOW", ";;;;User:CN=a,O=b", ";;;;a;b"] {
            assert!(AclRules::new(".*", rules).unwrap_err().contains("acls.exclude"), "{rules}");
        }
    }
}
