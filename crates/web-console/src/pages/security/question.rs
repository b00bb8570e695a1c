//! The permission checker: a form, and the result with the deciding ACL. The inputs are URL
//! parameters.

use maud::{Markup, html};
use ottla_client::admin::{Acl, AclOperation, ResourceType};
use ottla_cluster_view::permissions::{
    ALLOW_WITHOUT_ACL, CLUSTER_NAME, Decision, Question, SUPER_USERS, set_keys, title,
};
use ottla_cluster_view::text::visible;

use super::acls::{check_operation, chosen, operations, principal, resource_types, sentence};
use crate::refusal::Refusal;
use crate::visit::Visit;

/// Renders the form and, if it was submitted, the decision for `acls`. If `topic` is set, the check
/// applies to that topic.
pub(in crate::pages) async fn show(
    visit: &Visit,
    acls: &[Acl],
    topic: Option<&str>,
) -> Result<Markup, Refusal> {
    let answer = match question(visit, topic) {
        Ok(None) => html! {},
        Ok(Some(question)) => {
            let set = set_keys(visit.admin()).await.ok();
            answer(&question, &question.decide(acls), set.as_deref())
        }
        Err(refusal) => html! { (refusal) },
    };
    Ok(html! {
        h2 { "Check a permission" }
        form {
            (visit.field("May the user", "may", ""))
            (visit.select("Do", "do", &operations(topic)))
            @if topic.is_none() {
                (visit.select("On", "on", &resource_types()))
                (visit.field("Named", "named", ""))
            }
            (visit.field("From the address", "from", ""))
            button { "Check" }
        }
        (answer)
    })
}

fn question(visit: &Visit, topic: Option<&str>) -> Result<Option<Question>, Refusal> {
    let Some(user) = visit.given("may").map(str::trim) else { return Ok(None) };
    let (resource, name) = match topic {
        Some(topic) => (ResourceType::Topic, topic),
        None => match chosen(visit, "on", ResourceType::ALL)? {
            ResourceType::Cluster => (ResourceType::Cluster, CLUSTER_NAME),
            resource => (resource, visit.text("named").trim()),
        },
    };
    if user.is_empty() || name.is_empty() {
        return Err(Refusal::mistake("Enter a user and a resource name."));
    }
    let operation = chosen(visit, "do", AclOperation::ALL)?;
    check_operation(operation, resource)?;
    let address = visit.text("from").trim();
    let parsed = (!address.is_empty()).then(|| address.parse()).transpose();
    let address = parsed.map_err(|_| {
        Refusal::mistake(format!("From the address: {address} is not a valid IP address."))
    })?;
    Ok(Some(Question {
        principal: principal(user),
        address,
        operation,
        resource,
        name: name.to_owned(),
    }))
}

/// Renders the decision. `set` lists the authorizer settings that are set on the broker, if known.
fn answer(question: &Question, decision: &Decision, set: Option<&[String]>) -> Markup {
    let may_be_set = |key: &str| set.is_none_or(|set| set.iter().any(|known| known == key));
    let is_uncertain = decision.is_unguarded && may_be_set(ALLOW_WITHOUT_ACL);
    let Question { principal, resource, name, .. } = question;
    let deed = format!("{} on {} {name}", title(question.operation), resource.title());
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
            p { b class=(class) { (word) ":" } " " (visible(principal)) " " (verb) " " (visible(&deed)) "." }
            @if let Some(acl) = &decision.acl {
                p { "This ACL decides: " (visible(&sentence(acl))) "." }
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
