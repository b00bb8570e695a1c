//! Answers to "may Bob write there?", by the code that decides in Ottla's brokers as Kafka's `StandardAuthorizer` does.
//!
//! Brokers tell whether `super.users` and `allow.everyone.if.no.acl.found` are set, and never their values. So a decision
//! is that of the ACLs, and says where those settings could overturn it.

use std::net::{IpAddr, Ipv4Addr};

use ottla_client::admin::{
    Acl, AclFilter, AclOperation, ConfigResource, ConfigResourceKind, DescribeConfigsOptions,
    PatternFilter, ResourceType,
};
use ottla_client::cluster::Topics;
use ottla_client::{Admin, Error};
pub use ottla_security::acl::CLUSTER_NAME;
use ottla_security::acl::{Authorizer, Caller, Rule, Verdict, WILDCARD, WILDCARD_PRINCIPAL};
pub use ottla_security::scram::ITERATIONS_DEFAULT;

use crate::patience::within;

/// Keys of brokers that decide beside the ACLs.
pub const SUPER_USERS: &str = "super.users";
pub const ALLOW_WITHOUT_ACL: &str = "allow.everyone.if.no.acl.found";

/// An operation of a principal on a resource.
#[derive(Clone, Debug)]
pub struct Question {
    /// `User:bob`.
    pub principal: String,
    /// Address of the client; without one, only ACLs for all hosts count.
    pub address: Option<IpAddr>,
    pub operation: AclOperation,
    pub resource: ResourceType,
    pub name: String,
}

/// The decision of the ACLs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub is_allowed: bool,
    /// The ACL that decides; without one, the operation is denied.
    pub acl: Option<Acl>,
    /// True if no ACL names the resource, so that [`ALLOW_WITHOUT_ACL`] would allow the operation.
    pub is_unguarded: bool,
    /// True if the question has no address, and the principal has ACLs for single hosts on the resource.
    pub depends_on_host: bool,
}

impl Question {
    /// Decides by these ACLs. Pure.
    #[must_use]
    pub fn decide(&self, acls: &[Acl]) -> Decision {
        let own = self.verdict(acls, false, self.resource, &self.name);
        // The permission on the cluster is one for all topics, and is asked for first.
        let has_cluster_form = self.resource == ResourceType::Topic
            && matches!(self.operation, AclOperation::Create | AclOperation::Delete);
        let on_cluster = |allows_without_acl| {
            let verdict =
                self.verdict(acls, allows_without_acl, ResourceType::Cluster, CLUSTER_NAME);
            Some(verdict).filter(|verdict| has_cluster_form && verdict.is_allowed)
        };
        let Verdict { is_allowed, rule } = on_cluster(false).unwrap_or(own);
        let is_open = on_cluster(true).is_some()
            || self.verdict(acls, true, self.resource, &self.name).is_allowed;
        let filter = applying_to(self.resource, &self.name);
        let is_for_host = |acl: &Acl| {
            let is_own = [self.principal.as_str(), WILDCARD_PRINCIPAL].contains(&&*acl.principal);
            is_own && &*acl.host != WILDCARD && filter.matches(acl)
        };
        Decision {
            is_allowed,
            acl: match rule {
                Rule::MatchingAcl(acl) => Some(Acl::clone(&acl)),
                Rule::SuperUser | Rule::Default { .. } => None,
            },
            is_unguarded: is_open && !is_allowed,
            depends_on_host: self.address.is_none() && acls.iter().any(is_for_host),
        }
    }

    fn verdict(
        &self,
        acls: &[Acl],
        allows_without_acl: bool,
        resource: ResourceType,
        name: &str,
    ) -> Verdict {
        let mut authorizer =
            Authorizer::new("", allows_without_acl).expect("no super user is named");
        let filter = applying_to(resource, name);
        for acl in acls.iter().filter(|acl| filter.matches(acl)) {
            authorizer.insert(acl.clone());
        }
        let address = self.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        let caller = Caller { principal: &self.principal, address };
        authorizer.authorize(caller, self.operation, resource, name)
    }
}

/// The keys among [`SUPER_USERS`] and [`ALLOW_WITHOUT_ACL`] that a broker has a value for.
///
/// # Errors
/// The user may not describe a broker's configuration, or the broker does not answer in time.
pub async fn set_keys(admin: &Admin) -> Result<Vec<String>, Error> {
    let image = admin.cluster().refresh(Topics::None).await?;
    let broker = image.controller_id.or_else(|| image.nodes.keys().next().copied());
    let name = broker.unwrap_or_default().to_string();
    let resources = [ConfigResource { kind: ConfigResourceKind::Broker, name }];
    let keys = Some(vec![SUPER_USERS.to_owned(), ALLOW_WITHOUT_ACL.to_owned()]);
    let options = DescribeConfigsOptions { keys, ..DescribeConfigsOptions::default() };
    let mut set = Vec::new();
    for (_, entries) in
        within("DescribeConfigs", admin.describe_configs(&resources, &options)).await?
    {
        set.extend(entries?.into_iter().map(|entry| entry.name));
    }
    Ok(set)
}

/// The filter for all ACLs that apply to a resource: by its name, a prefix of it, or `*`.
#[must_use]
pub fn applying_to(resource: ResourceType, name: &str) -> AclFilter {
    AclFilter {
        resource: Some(resource),
        name: Some(name.to_owned()),
        pattern: PatternFilter::Match,
        ..AclFilter::ANY
    }
}

/// The filter for one ACL and no other.
#[must_use]
pub fn exactly(acl: &Acl) -> AclFilter {
    AclFilter {
        resource: Some(acl.resource),
        name: Some(acl.name.to_string()),
        pattern: PatternFilter::Exactly(acl.pattern),
        principal: Some(acl.principal.to_string()),
        host: Some(acl.host.to_string()),
        operation: Some(acl.operation),
        permission: Some(acl.permission),
    }
}

/// An operation as the command line has it: `DescribeConfigs`.
#[must_use]
pub fn title(operation: AclOperation) -> String {
    let words = operation.name().split('_');
    words.map(|word| format!("{}{}", &word[..1], word[1..].to_ascii_lowercase())).collect()
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::AclOperation::{Create, Describe, Read, Write};
    use ottla_client::admin::AclPermission::{self, Allow, Deny};
    use ottla_client::admin::PatternType;

    use super::*;

    fn acl(permission: AclPermission, operation: AclOperation, prefix: &str, host: &str) -> Acl {
        Acl {
            resource: ResourceType::Topic,
            name: prefix.into(),
            pattern: PatternType::Prefixed,
            principal: "User:bob".into(),
            host: host.into(),
            operation,
            permission,
        }
    }

    #[test]
    fn a_decision_has_its_acl_and_names_what_could_overturn_it() {
        let acls = [
            acl(Allow, Write, "shop.", "*"),
            acl(Deny, Write, "shop.pay", "*"),
            acl(Allow, Read, "logs", "10.0.0.0/8"),
            Acl { resource: ResourceType::Cluster, ..acl(Allow, Create, CLUSTER_NAME, "*") },
        ];
        // The question; then allowed, the deciding ACL, unguarded, dependent on the host.
        for (operation, name, address, expected) in [
            (Write, "shop.orders", "", (true, Some(0), false, false)),
            (Describe, "shop.orders", "", (true, Some(0), false, false)),
            (Read, "shop.orders", "", (false, None, false, false)),
            (Write, "shop.payments", "", (false, Some(1), false, false)),
            (Write, "other", "", (false, None, true, false)),
            (Read, "logs", "", (false, None, false, true)),
            (Read, "logs", "10.1.2.3", (true, Some(2), false, false)),
            (Create, "other", "", (true, Some(3), false, false)),
        ] {
            let question = Question {
                principal: "User:bob".to_owned(),
                address: address.parse().ok(),
                operation,
                resource: ResourceType::Topic,
                name: name.to_owned(),
            };
            let Decision { is_allowed, acl, is_unguarded, depends_on_host } =
                question.decide(&acls);
            let index = acls.iter().position(|known| Some(known) == acl.as_ref());
            assert_eq!(
                (is_allowed, index, is_unguarded, depends_on_host),
                expected,
                "{question:?}"
            );
        }
    }
}
