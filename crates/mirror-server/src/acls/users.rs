//! Finds the principals that have ACLs but cannot log in to this broker. Passwords are not copied.

use std::collections::BTreeSet;

use ottla_metadata::config::broker::{SASL_ENABLED_MECHANISMS, SASL_JAAS_CONFIG, SSL_CLIENT_AUTH};
use ottla_metadata::config::{BrokerValues, list_items};
use ottla_metadata::{Endpoint, MetadataImage};
use ottla_mirror::protocol::Finding;
use ottla_security::acl::{Acl, Operation, Permission, WILDCARD, WILDCARD_PRINCIPAL};
use ottla_security::jaas::{LoginModule, server_modules};
use ottla_security::sasl::Mechanism;

use crate::link::Link;
use crate::sentence;

/// The codes of the security protocols without SASL.
const PLAINTEXT: i16 = 0;
const SSL: i16 = 1;

/// The users that a broker's listeners accept.
#[derive(Default)]
struct Users {
    names: BTreeSet<String>,
    /// True if a listener also accepts users that are defined elsewhere.
    is_incomplete: bool,
}

pub(super) fn check(link: &Link, acls: &BTreeSet<Acl>) -> Vec<Finding> {
    local_users(link).findings(acls, mirror_user(link).as_deref())
}

/// Returns true if a user who is not among `super_users` may be able to log in.
pub(super) fn has_ordinary_user(link: &Link, super_users: &BTreeSet<String>) -> bool {
    let users = local_users(link);
    users.is_incomplete
        || users.names.iter().any(|name| !super_users.contains(&format!("User:{name}")))
}

fn local_users(link: &Link) -> Users {
    let image = link.host.image();
    let values = link.host.broker.values();
    let mut users = Users::default();
    for endpoint in image.brokers.get(&link.host.node_id).iter().flat_map(|own| &own.endpoints) {
        users.add_listener(endpoint, &values, &image);
    }
    users
}

/// Returns the name in a principal that stands for a single user.
pub(super) fn user_name(principal: &str) -> Option<&str> {
    principal.strip_prefix("User:").filter(|name| *name != WILDCARD)
}

impl Users {
    fn add_listener(&mut self, endpoint: &Endpoint, values: &BrokerValues, image: &MetadataImage) {
        let values = values.listener(&endpoint.name);
        if matches!(endpoint.security_protocol, PLAINTEXT | SSL) {
            let auth = values.text(SSL_CLIENT_AUTH).filter(|_| endpoint.security_protocol == SSL);
            let auth = auth.as_deref().unwrap_or("none");
            self.is_incomplete |= !auth.eq_ignore_ascii_case("none");
            if !auth.eq_ignore_ascii_case("required") {
                self.names.insert("ANONYMOUS".to_owned());
            }
            return;
        }
        for name in list_items(&values.text(SASL_ENABLED_MECHANISMS).unwrap_or_default()) {
            match Mechanism::from_name(name) {
                Ok(Mechanism::Scram(scram)) => {
                    let stored = image.security.scram.keys();
                    let accepted = stored.filter(|(code, _)| *code == scram.code());
                    self.names.extend(accepted.map(|(_, user)| user.clone()));
                }
                Ok(Mechanism::Plain) => {
                    let raw = |key: &str| values.raw(key);
                    let modules = server_modules(&endpoint.name, Mechanism::Plain, raw, None);
                    // Without a setting, the listener has read its users from a JAAS file.
                    self.is_incomplete |= modules.is_err();
                    let options = modules.iter().flatten().flat_map(|module| module.options.keys());
                    let names = options.filter_map(|option| option.strip_prefix("user_"));
                    self.names.extend(names.map(str::to_owned));
                }
                _ => self.is_incomplete = true,
            }
        }
    }

    fn findings(&self, acls: &BTreeSet<Acl>, mirror_user: Option<&str>) -> Vec<Finding> {
        let grants = acls.iter().filter(|acl| acl.permission == Permission::Allow);
        let for_nodes = grants.clone().filter(|acl| acl.operation == Operation::ClusterAction);
        let infrastructure: BTreeSet<&str> =
            for_nodes.filter_map(|acl| user_name(&acl.principal)).chain(mirror_user).collect();

        let mut missing = BTreeSet::new();
        let mut unknown = BTreeSet::new();
        let mut unneeded = BTreeSet::new();
        for principal in grants.map(|acl| &*acl.principal) {
            match user_name(principal) {
                None if principal == WILDCARD_PRINCIPAL => continue,
                Some(name) if self.names.contains(name) => continue,
                Some(name) if infrastructure.contains(name) => unneeded.insert(principal),
                Some(_) if !self.is_incomplete => missing.insert(principal),
                _ => unknown.insert(principal),
            };
        }
        let missing = sentence(
            "Some principals have ACLs but no user on the destination. Create these users, or add \
             them to acls.exclude",
            missing,
        );
        let unknown = sentence(
            "Some principals have ACLs but no user that the destination can look up. Check that \
             certificates, OAuth, Kerberos or a JAAS file provide them",
            unknown,
        );
        let unneeded = sentence(
            "The principals of the mirror or the source's nodes have no user on the destination, \
             which matters only if applications use them too",
            unneeded,
        );
        let notes = unknown.into_iter().chain(unneeded).map(Finding::note);
        notes.chain(missing.map(Finding::difference)).collect()
    }
}

/// Returns the name with which the mirror logs in to the source.
fn mirror_user(link: &Link) -> Option<String> {
    let properties = link.source.resolved_properties().ok()?;
    let module = LoginModule::parse(properties.0.get(SASL_JAAS_CONFIG.name())?).ok()?;
    module.option("username").map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_ids::NodeId;
    use ottla_security::acl::{PatternType, ResourceType};

    use super::*;

    #[test]
    fn missing_user_is_unsafe_only_if_the_listeners_rule_out_a_login() {
        const SASL_SSL: i16 = 3;
        let mut image = MetadataImage::default();
        image.security.scram.insert((1, "alice".to_owned()), Arc::default());
        let acls = BTreeSet::from([Acl {
            resource: ResourceType::Topic,
            name: "t".into(),
            pattern: PatternType::Literal,
            principal: "User:alice".into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        }]);
        for (security_protocol, key, value, is_unsafe) in [
            (SASL_SSL, "sasl.enabled.mechanisms", "SCRAM-SHA-256", None),
            (SASL_SSL, "sasl.enabled.mechanisms", "SCRAM-SHA-512", Some(true)),
            (SASL_SSL, "sasl.enabled.mechanisms", "SCRAM-SHA-512,OAUTHBEARER", Some(false)),
            (SASL_SSL, "sasl.enabled.mechanisms", "PLAIN", Some(false)),
            (SSL, "listener.name.a.ssl.client.auth", "required", Some(false)),
            (SSL, "ssl.client.auth", "none", Some(true)),
            (PLAINTEXT, "ssl.client.auth", "required", Some(true)),
        ] {
            let file = Arc::new([(key.to_owned(), value.to_owned())].into());
            let endpoint =
                Endpoint { name: "A".to_owned(), host: String::new(), port: 0, security_protocol };
            let mut users = Users::default();
            users.add_listener(&endpoint, &BrokerValues::new(file, NodeId(1), &image), &image);
            let found = users.findings(&acls, None).pop();
            assert_eq!(found.map(|finding| finding.is_unsafe), is_unsafe, "{key}={value}");
        }
    }
}
