//! Lists, adds and removes ACLs. Functions that are given a `topic` serve that topic's page.

use maud::{Markup, html};
use ottla_client::ErrorCode;
use ottla_client::admin::{Acl, AclFilter, AclOperation, AclPermission, PatternType, ResourceType};
use ottla_cluster_view::permissions::{CLUSTER_NAME, exactly, title};
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::text::visible;

use crate::parts::form::settle;
use crate::parts::table::table;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

const ADD: &str = "add-acl";
const REMOVE: &str = "remove-acl";
/// Prefix for the hidden fields of the removal form, so that a failed removal does not prefill
/// another form.
const OLD: &str = "old.";

/// Fetches the ACLs that match `filter`. Returns `None` if the brokers have no authorizer.
pub(in crate::pages) async fn read(
    visit: &Visit,
    filter: &AclFilter,
) -> Result<Option<Vec<Acl>>, Refusal> {
    match visit.admin().describe_acls(filter).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
        acls => Ok(Some(acls?)),
    }
}

pub(in crate::pages) fn show(
    visit: &Visit,
    mut acls: Vec<Acl>,
    topic: Option<&str>,
    rights: Rights,
) -> Markup {
    let has_none = acls.is_empty();
    acls.retain(|acl| visit.passes_filter(&acl.principal) || visit.passes_filter(&acl.name));
    acls.sort_by(|left, right| (&left.principal, left).cmp(&(&right.principal, right)));
    let (shown, pager) = visit.paged(&acls);
    let may_alter = rights.offers(AclOperation::Alter);
    let head = html! {
        th { "Principal" } th { "Permission" } th { "Resource" }
        @if may_alter { th { span.unseen { "Action" } } }
    };
    let rows = html! {
        @for acl in shown {
            tr {
                td.name { (visible(&acl.principal)) @if &*acl.host != "*" { " from " (visible(&acl.host)) } }
                td.bad[acl.permission == AclPermission::Deny] {
                    (permission(acl.permission)) " " (title(acl.operation))
                }
                td.name { (visible(&resource(acl))) }
                @if may_alter { td { (visit.form(&visit.here(), REMOVE, removal(acl))) } }
            }
        }
    };
    html! {
        @if has_none { p.soft { @if topic.is_some() { "No ACL applies to this topic." } @else { "No ACLs yet." } } }
        @else if shown.is_empty() { p.soft { "No ACL matches the filter." } }
        @else { div.rows-with-buttons { (table("ACLs", head, rows)) } (pager) }
        @if may_alter { (visit.folded_form("New ACL", ADD, fields(visit, topic))) }
    }
}

pub(in crate::pages) async fn change(visit: &Visit, topic: Option<&str>) -> Answer {
    match visit.action() {
        ADD => add(visit, typed(visit, topic)?).await,
        REMOVE => remove(visit, of_fields(visit, OLD, None)?).await,
        _ => Err(Refusal::no_action()),
    }
}

/// Describes an ACL: `Allow User:bob to Write on Topic orders`.
pub(super) fn sentence(acl: &Acl) -> String {
    let host = if &*acl.host == "*" { String::new() } else { format!(" from {}", acl.host) };
    let permission = permission(acl.permission);
    let operation = title(acl.operation);
    format!("{permission} {} to {operation} on {}{host}", acl.principal, resource(acl))
}

/// Normalizes an entered principal. A name without a type gets the `User:` prefix.
pub(super) fn principal(typed: &str) -> String {
    let kind = typed.split_once(':').map(|(kind, _)| kind);
    if kind.is_some_and(|kind| kind.chars().all(char::is_alphabetic)) {
        typed.to_owned()
    } else {
        format!("User:{typed}")
    }
}

/// Returns the options for the resource type field.
pub(super) fn resource_types() -> Vec<(&'static str, &'static str)> {
    ResourceType::ALL.iter().map(|kind| (kind.name(), kind.title())).collect()
}

/// Returns the options for the operation field: topic operations if `topic` is set, otherwise all
/// operations.
pub(super) fn operations(topic: Option<&str>) -> Vec<(&'static str, String)> {
    let all = if topic.is_some() { ResourceType::Topic.operations() } else { AclOperation::ALL };
    let single = all.iter().filter(|operation| **operation != AclOperation::All);
    single.map(|operation| (operation.name(), title(*operation))).collect()
}

/// Returns the item of `all` that a form field selects.
pub(super) fn chosen<T: Copy + ToString>(
    visit: &Visit,
    field: &str,
    all: &[T],
) -> Result<T, Refusal> {
    let found = all.iter().copied().find(|one| one.to_string() == visit.text(field));
    found.ok_or_else(|| Refusal::mistake(format!("The field {field} has an invalid value.")))
}

/// Rejects an operation that does not apply to the resource type.
pub(super) fn check_operation(
    operation: AclOperation,
    resource: ResourceType,
) -> Result<(), Refusal> {
    if operation == AclOperation::All || resource.operations().contains(&operation) {
        return Ok(());
    }
    let known: Vec<String> = resource.operations().iter().copied().map(title).collect();
    let resource = resource.title();
    let operation = title(operation);
    Err(Refusal::mistake(format!(
        "{resource} has no operation {operation}, only {}.",
        known.join(", ")
    )))
}

async fn add(visit: &Visit, acl: Acl) -> Answer {
    for (_, outcome) in visit.admin().create_acls(std::slice::from_ref(&acl)).await? {
        outcome?;
    }
    settle(|| async { exists(visit, &acl).await != Some(false) }).await;
    visit.done(
        &visit.here(),
        format!("Added: {}.", sentence(&acl)),
        Some(command(visit, &["--add"], &acl)),
    )
}

async fn remove(visit: &Visit, acl: Acl) -> Answer {
    for removed in visit.admin().delete_acls(&[exactly(&acl)]).await? {
        if removed?.is_empty() {
            return Err(Refusal::not_found(format!("There is no such ACL: {}.", sentence(&acl))));
        }
    }
    settle(|| async { exists(visit, &acl).await != Some(true) }).await;
    let command = command(visit, &["--remove", "--force"], &acl);
    visit.done(&visit.here(), format!("Removed: {}.", sentence(&acl)), Some(command))
}

/// Returns whether the ACL exists, or `None` if the user may not list ACLs, possibly as a result of
/// this change.
async fn exists(visit: &Visit, acl: &Acl) -> Option<bool> {
    visit.admin().describe_acls(&exactly(acl)).await.ok().map(|found| !found.is_empty())
}

fn fields(visit: &Visit, topic: Option<&str>) -> Markup {
    let permissions =
        [AclPermission::Allow, AclPermission::Deny].map(|one| (one.name(), permission(one)));
    let patterns = [
        (PatternType::Literal.name(), "the whole name"),
        (PatternType::Prefixed.name(), "a prefix"),
    ];
    let mut operations = operations(topic);
    operations.push((AclOperation::All.name(), title(AclOperation::All)));
    html! {
        (visit.select("Permission", "permission", &permissions))
        (visit.field("Principal", "principal", ""))
        (visit.select("Operation", "operation", &operations))
        @if topic.is_none() {
            (visit.select("Resource", "resource", &resource_types()))
            (visit.field("Name, or * for all", "name", ""))
            (visit.select("The name is", "pattern", &patterns))
        }
        (visit.field("Host", "host", "*"))
        button.primary { "Add the ACL" }
    }
}

fn removal(acl: &Acl) -> Markup {
    let fields = [
        ("permission", acl.permission.name()),
        ("principal", &*acl.principal),
        ("operation", acl.operation.name()),
        ("resource", acl.resource.name()),
        ("name", &*acl.name),
        ("pattern", acl.pattern.name()),
        ("host", &*acl.host),
    ];
    html! {
        @for (name, value) in fields { input type="hidden" name={ (OLD) (name) } value=(value); }
        button aria-label={ "Remove: " (visible(&sentence(acl))) } { "Remove" }
    }
}

/// Builds an ACL verbatim from the form fields with this prefix.
fn of_fields(visit: &Visit, prefix: &str, topic: Option<&str>) -> Result<Acl, Refusal> {
    let field = |name: &str| format!("{prefix}{name}");
    let (resource, name, pattern) = match topic {
        Some(topic) => (ResourceType::Topic, topic, PatternType::Literal),
        None => (
            chosen(visit, &field("resource"), ResourceType::ALL)?,
            visit.text(&field("name")),
            chosen(visit, &field("pattern"), PatternType::ALL)?,
        ),
    };
    Ok(Acl {
        resource,
        name: name.into(),
        pattern,
        principal: visit.text(&field("principal")).into(),
        host: visit.text(&field("host")).into(),
        operation: chosen(visit, &field("operation"), AclOperation::ALL)?,
        permission: chosen(visit, &field("permission"), AclPermission::ALL)?,
    })
}

/// Builds and validates the ACL that the user entered, filling in defaults.
fn typed(visit: &Visit, topic: Option<&str>) -> Result<Acl, Refusal> {
    let acl = of_fields(visit, "", topic)?;
    check_operation(acl.operation, acl.resource)?;
    let (name, pattern) = match acl.resource {
        ResourceType::Cluster => (CLUSTER_NAME, PatternType::Literal),
        _ => (acl.name.trim(), acl.pattern),
    };
    if acl.principal.trim().is_empty() || name.is_empty() {
        return Err(Refusal::mistake(
            "An ACL needs a principal and a resource name. Use * to match all.",
        ));
    }
    if name.len() > 1 && name.ends_with('*') || name == "*" && pattern == PatternType::Prefixed {
        return Err(Refusal::mistake("Name: * is a wildcard only when it is the whole name.")
            .hint("To match by prefix, enter the prefix without * and select the prefix option."));
    }
    let host = Some(acl.host.trim()).filter(|host| !host.is_empty()).unwrap_or("*");
    let principal = principal(acl.principal.trim()).into();
    Ok(Acl { name: name.into(), pattern, principal, host: host.into(), ..acl })
}

fn permission(permission: AclPermission) -> &'static str {
    match permission {
        AclPermission::Allow => "Allow",
        AclPermission::Deny => "Deny",
    }
}

/// Describes an ACL's resource pattern.
fn resource(acl: &Acl) -> String {
    let kind = acl.resource.title();
    match (acl.pattern, &*acl.name) {
        (PatternType::Prefixed, prefix) => format!("each {kind} that begins with {prefix}"),
        _ if acl.resource == ResourceType::Cluster => "the cluster".to_owned(),
        (PatternType::Literal, "*") => format!("each {kind}"),
        (PatternType::Literal, name) => format!("{kind} {name}"),
    }
}

fn command(visit: &Visit, action: &[&str], acl: &Acl) -> String {
    let (principal, host) = match acl.permission {
        AclPermission::Allow => ("--allow-principal", "--allow-host"),
        AclPermission::Deny => ("--deny-principal", "--deny-host"),
    };
    let operation = title(acl.operation);
    let mut arguments = action.to_vec();
    arguments.extend([principal, &*acl.principal, "--operation", &operation]);
    if &*acl.host != "*" {
        arguments.extend([host, &*acl.host]);
    }
    arguments.push(match acl.resource {
        ResourceType::Topic => "--topic",
        ResourceType::Group => "--group",
        ResourceType::Cluster => "--cluster",
        ResourceType::TransactionalId => "--transactional-id",
        ResourceType::DelegationToken => "--delegation-token",
        ResourceType::User => "--user-principal",
    });
    if acl.resource != ResourceType::Cluster {
        arguments.push(&acl.name);
    }
    if acl.pattern == PatternType::Prefixed {
        arguments.extend(["--resource-pattern-type", "prefixed"]);
    }
    visit.command("acls", &arguments)
}
