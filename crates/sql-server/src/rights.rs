//! Decides what a caller may do and see on a cluster that has an authorizer.
//!
//! The server accesses Kafka with its own credentials, so the brokers cannot tell its callers apart.
//! It therefore evaluates the ACLs for each caller itself. Every statement passes
//! [`Scope::check`], with the catalog that it then runs on. Stored queries are not checked again.
//!
//! - `acls`: where the ACLs come from
//! - `scope`: the topics behind a name, and whether the caller may see them
//! - `statements`: the rights that each statement needs
//! - `responses`: removing from responses what the caller may not see
//! - `revocation`: ending a running query whose caller has lost a right

mod acls;
mod responses;
pub(crate) mod revocation;
mod scope;
mod statements;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use ottla_security::Principal;
use ottla_security::acl::{Authorizer, CLUSTER_NAME, Caller, Operation, ResourceType};
use ottla_sql::Engine;
use ottla_sql::engine::TopicSize;

use crate::error::{ApiError, FORBIDDEN_TOPIC};
use crate::keys::RUN_AS;
use crate::server::Server;
use crate::statements::Session;
pub(crate) use acls::Acls;
pub use acls::NodeAuthorizer;
pub(crate) use responses::filter_response;
pub(crate) use scope::Scope;
pub(crate) use statements::Action;

/// How long a check waits for the list of topics. Without the list, it allows less.
const TOPICS_TIMEOUT: Duration = Duration::from_secs(10);

type Topics = BTreeMap<String, TopicSize>;

/// A caller's rights at one point in time.
#[derive(Clone)]
pub(crate) struct Rights {
    acls: Arc<Acls>,
    authorizer: Authorizer,
    pub principal: String,
    address: IpAddr,
    /// The creators of the names that existed when the rights were looked up.
    creators: Arc<BTreeMap<String, Option<String>>>,
}

/// Rejects an action that the session's caller may not perform on the engine's catalog.
pub(crate) async fn authorize(
    server: &Server,
    session: &Session,
    engine: &Engine,
    action: Action<'_>,
) -> Result<(), ApiError> {
    let Some(rights) = Rights::of(server, session)? else { return Ok(()) };
    let scope = Scope::new(&rights, engine).with_session(session);
    // Most statements are allowed whichever topics exist, and need no request to a broker.
    if scope.is_allowed(action) {
        return Ok(());
    }
    let topics = existing_topics(server).await;
    scope.with_topics(topics.as_ref()).check(action)
}

/// Returns the cluster's topics, unless the cluster is unavailable.
async fn existing_topics(server: &Server) -> Option<Topics> {
    tokio::time::timeout(TOPICS_TIMEOUT, Box::pin(server.topics())).await.ok()?.ok()
}

impl Rights {
    /// Returns the rights of a session's caller, or `None` if only the server's own rights limit it.
    pub fn of(server: &Server, session: &Session) -> Result<Option<Self>, ApiError> {
        if session.has_server_rights {
            return Ok(None);
        }
        let Some(authorizer) = server.acls.current()? else { return Ok(None) };
        let principal = match &session.caller.principal[..] {
            "" => Principal::anonymous().as_str().to_owned(),
            principal => principal.to_owned(),
        };
        let address = session.caller.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        if authorizer.is_super_user(Caller { principal: &principal, address }.into()) {
            return Ok(None);
        }
        let creators = Arc::clone(&server.metastore().creators);
        Ok(Some(Self { acls: Arc::clone(&server.acls), authorizer, principal, address, creators }))
    }

    /// Returns the same caller's rights under the current ACLs.
    fn refreshed(&self) -> Result<Option<Self>, ApiError> {
        Ok(self.acls.current()?.map(|authorizer| Self { authorizer, ..self.clone() }))
    }

    pub fn allows(&self, operation: Operation, resource: ResourceType, name: &str) -> bool {
        let caller = Caller { principal: &self.principal, address: self.address };
        self.authorizer.authorize(caller, operation, resource, name).is_allowed
    }

    /// Returns true if the caller may know that the topic exists.
    pub fn may_see(&self, topic: &str) -> bool {
        self.allows(Operation::Describe, ResourceType::Topic, topic)
    }

    /// Returns true if the caller has `Alter` on the cluster, with which it can grant itself any right.
    pub fn is_administrator(&self) -> bool {
        self.allows(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Returns true if the caller may list and stop a push query that `owner` has started.
    pub fn may_manage(&self, owner: Option<&str>) -> bool {
        owner == Some(&self.principal[..]) || self.is_administrator()
    }

    /// Returns true if the caller has created a name, possibly in the request that is being validated.
    fn has_created(&self, name: &str) -> bool {
        self.creators.get(name).is_none_or(|creator| creator.as_ref() == Some(&self.principal))
    }

    /// Rejects an operation on a topic that the caller has named or may see.
    pub fn require(&self, operation: Operation, topic: &str) -> Result<(), ApiError> {
        let is_allowed = self.allows(operation, ResourceType::Topic, topic)
            || operation == Operation::Create
                && self.allows(operation, ResourceType::Cluster, CLUSTER_NAME);
        // A Kafka client cannot use a topic whose metadata it is denied.
        if !is_allowed || !self.may_see(topic) {
            let missing = if is_allowed { Operation::Describe } else { operation };
            return Err(self.denial(missing, &format!("topic(s): [{topic}]")));
        }
        if operation == Operation::Read && topic == self.acls.processing_log {
            let reason = "the cluster, which the processing log needs because it covers all topics";
            return self.require_administrator_for(reason);
        }
        Ok(())
    }

    fn require_administrator_for(&self, resource: &str) -> Result<(), ApiError> {
        if self.is_administrator() { Ok(()) } else { Err(self.denial(Operation::Alter, resource)) }
    }

    fn denial(&self, operation: Operation, resource: &str) -> ApiError {
        let operation = match operation {
            Operation::Read => "Read",
            Operation::Write => "Write",
            Operation::Create => "Create",
            Operation::Delete => "Delete",
            Operation::Alter => "Alter",
            Operation::AlterConfigs => "AlterConfigs",
            Operation::Describe => "Describe",
            other => other.name(),
        };
        let message = format!("Authorization denied to {operation} on {resource}. {}", self.hint());
        ApiError::new(FORBIDDEN_TOPIC, message)
    }

    /// Returns the sentences that say how to get a missing right.
    fn hint(&self) -> String {
        let mut hint = format!("SQL applies the ACLs of {}", self.principal);
        if self.principal == Principal::anonymous().as_str() {
            hint += &format!(" to callers without a login, unless the server has {RUN_AS}=server");
        }
        if self.acls.is_standalone() {
            hint += ". It takes super.users and allow.everyone.if.no.acl.found from its own file";
        }
        hint + "."
    }

    /// Logs a denial under the target that the brokers and the HTTP listeners use.
    fn log(&self, error: &ApiError) {
        tracing::info!(
            target: "ottla_audit",
            "Principal = {} is Denied a SQL statement from host = {}: {}",
            self.principal,
            self.address,
            error.message
        );
    }
}
