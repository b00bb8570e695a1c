//! The permission checker: a form, and the result with the deciding ACL. The inputs are URL
//! parameters.

use maud::{Html, html};
use ottla_client::admin::{Acl, AclOperation, ResourceType};
use ottla_cluster_view::permissions::{
    ALLOW_WITHOUT_ACL, AccessCheck, CLUSTER_NAME, Decision, SUPER_USERS, configured_settings,
    operation_name,
};
use ottla_cluster_view::text::visible;

use super::acls::{
    check_operation, describe_acl, operations, principal, resource_types, selected_option,
};
use crate::error::PageError;
use crate::request_context::RequestContext;

/// Renders the form and, if it was submitted, the decision for `acls`. If `topic` is set, the check
/// applies to that topic.
pub(in crate::pages) async fn show(
    context: &RequestContext,
    acls: &[Acl],
    topic: Option<&str>,
) -> Result<Html, PageError> {
    let result = match parse_check(context, topic) {
        Ok(None) => html! {},
        Ok(Some(check)) => {
            let set = configured_settings(context.admin()).await.ok();
            render_decision(&check, &check.decide(acls), set.as_deref())
        }
        Err(error) => html! { (error) },
    };
    Ok(html! {
        h2 { "Check a permission" }
        form {
            (context.field("May the user", "may", ""))
            (context.select("Do", "do", &operations(topic)))
            @if topic.is_none() {
                (context.select("On", "on", &resource_types()))
                (context.field("Named", "named", ""))
            }
            (context.field("From the address", "from", ""))
            button { "Check" }
        }
        (result)
    })
}

fn parse_check(
    context: &RequestContext,
    topic: Option<&str>,
) -> Result<Option<AccessCheck>, PageError> {
    let Some(user) = context.parameter("may").map(str::trim) else { return Ok(None) };
    let (resource, name) = match topic {
        Some(topic) => (ResourceType::Topic, topic),
        None => match selected_option(context, "on", ResourceType::ALL)? {
            ResourceType::Cluster => (ResourceType::Cluster, CLUSTER_NAME),
            resource => (resource, context.text("named").trim()),
        },
    };
    if user.is_empty() || name.is_empty() {
        return Err(PageError::invalid_input("Enter a user and a resource name."));
    }
    let operation = selected_option(context, "do", AclOperation::ALL)?;
    check_operation(operation, resource)?;
    let address = context.text("from").trim();
    let parsed = (!address.is_empty()).then(|| address.parse()).transpose();
    let address = parsed.map_err(|_| {
        PageError::invalid_input(format!("From the address: {address} is not a valid IP address."))
    })?;
    Ok(Some(AccessCheck {
        principal: principal(user),
        address,
        operation,
        resource,
        name: name.to_owned(),
    }))
}

/// Renders the decision. `set` lists the authorizer settings configured on the broker, if known.
fn render_decision(check: &AccessCheck, decision: &Decision, set: Option<&[String]>) -> Html {
    let may_be_set = |key: &str| set.is_none_or(|set| set.iter().any(|known| known == key));
    let is_uncertain = decision.has_no_acls && may_be_set(ALLOW_WITHOUT_ACL);
    let AccessCheck { principal, resource, name, .. } = check;
    let attempt = format!("{} on {} {name}", operation_name(check.operation), resource.title());
    let (class, word, verb) = if decision.is_allowed {
        ("good", "Yes", "may")
    } else if is_uncertain {
        ("warn", "Perhaps", "has no ACL to")
    } else {
        ("bad", "No", "may not")
    };
    let hidden = if set.is_some() {
        "which is set, but brokers do not reveal its value"
    } else {
        "which you cannot see"
    };
    html! {
        div.decision role="status" {
            p { b class=(class) { (word) ":" } " " (visible(principal)) " " (verb) " " (visible(&attempt)) "." }
            @if let Some(acl) = &decision.acl {
                p { "This ACL decides: " (visible(&describe_acl(acl))) "." }
            } @else if is_uncertain {
                p { "No ACL matches this resource, so the answer depends on " code { (ALLOW_WITHOUT_ACL) } ", " (hidden) "." }
            } @else { p { "No ACL allows it." } }
            @if decision.depends_on_host { p { "Host-specific ACLs are considered only if you enter an address." } }
            @if !decision.is_allowed && may_be_set(SUPER_USERS) {
                p.soft { "The answer is yes for a user in " code { (SUPER_USERS) } ", " (hidden) "." }
            }
        }
    }
}
