//! Lists, adds and removes ACLs. Functions that are given a `topic` serve that topic's page.

use maud::{Html, html};
use ottla_client::ErrorCode;
use ottla_client::admin::{Acl, AclFilter, AclOperation, AclPermission, PatternType, ResourceType};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::permissions::{CLUSTER_NAME, exact_filter, operation_name};
use ottla_cluster_view::text::visible;

use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::table::table;
use crate::request_context::{PageResult, RequestContext};

const ADD: &str = "add-acl";
const REMOVE: &str = "remove-acl";
/// Prefix for the removal form's hidden fields, so that a failed removal does not prefill another
/// form.
const REMOVAL_PREFIX: &str = "old.";

/// Fetches the ACLs that match `filter`. Returns `None` if the brokers have no authorizer.
pub(in crate::pages) async fn read(
    context: &RequestContext,
    filter: &AclFilter,
) -> Result<Option<Vec<Acl>>, PageError> {
    match context.admin().describe_acls(filter).await {
        Err(error) if error.code() == Some(ErrorCode::SecurityDisabled) => Ok(None),
        acls => Ok(Some(acls?)),
    }
}

pub(in crate::pages) fn show(
    context: &RequestContext,
    mut acls: Vec<Acl>,
    topic: Option<&str>,
    authorized: AuthorizedOperations,
) -> Html {
    let is_empty = acls.is_empty();
    acls.retain(|acl| context.passes_filter(&acl.principal) || context.passes_filter(&acl.name));
    acls.sort_by(|left, right| (&left.principal, left).cmp(&(&right.principal, right)));
    let (shown, pager) = context.paged(&acls);
    let may_alter = context.may_change(authorized, AclOperation::Alter);
    let head = html! {
        th { "Principal" } th { "Permission" } th { "Resource" }
        @if may_alter { th { span.unseen { "Action" } } }
    };
    let rows = html! {
        @for acl in shown {
            tr {
                td.name { (visible(&acl.principal)) @if &*acl.host != "*" { " from " (visible(&acl.host)) } }
                td.bad[acl.permission == AclPermission::Deny] {
                    (permission(acl.permission)) " " (operation_name(acl.operation))
                }
                td.name { (visible(&resource(acl))) }
                @if may_alter { td { (context.form(&context.current_url(), REMOVE, removal_form(acl))) } }
            }
        }
    };
    html! {
        @if is_empty { p.soft { @if topic.is_some() { "No ACL applies to this topic." } @else { "No ACLs yet." } } }
        @else if shown.is_empty() { p.soft { "No ACL matches the filter." } }
        @else { div.rows-with-buttons { (table("ACLs", head, rows)) } (pager) }
        @if may_alter { (context.collapsed_form("New ACL", ADD, fields(context, topic))) }
    }
}

pub(in crate::pages) async fn submit(context: &RequestContext, topic: Option<&str>) -> PageResult {
    match context.action() {
        ADD => add(context, parse_form(context, topic)?).await,
        REMOVE => remove(context, acl_from_fields(context, REMOVAL_PREFIX, None)?).await,
        _ => Err(PageError::unknown_action()),
    }
}

/// Describes an ACL: `Allow User:bob to Write on Topic orders`.
pub(super) fn describe_acl(acl: &Acl) -> String {
    let host = if &*acl.host == "*" { String::new() } else { format!(" from {}", acl.host) };
    let permission = permission(acl.permission);
    let operation = operation_name(acl.operation);
    format!("{permission} {} to {operation} on {}{host}", acl.principal, resource(acl))
}

/// Normalizes a user-entered principal. A name without a type gets the `User:` prefix.
pub(super) fn principal(submitted: &str) -> String {
    let kind = submitted.split_once(':').map(|(kind, _)| kind);
    if kind.is_some_and(|kind| kind.chars().all(char::is_alphabetic)) {
        submitted.to_owned()
    } else {
        format!("User:{submitted}")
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
    single.map(|operation| (operation.name(), operation_name(*operation))).collect()
}

/// Returns the item in `all` selected by a form field.
pub(super) fn selected_option<T: Copy + ToString>(
    context: &RequestContext,
    field: &str,
    all: &[T],
) -> Result<T, PageError> {
    let found = all.iter().copied().find(|item| item.to_string() == context.text(field));
    found
        .ok_or_else(|| PageError::invalid_input(format!("The field {field} has an invalid value.")))
}

/// Rejects an operation that does not apply to the resource type.
pub(super) fn check_operation(
    operation: AclOperation,
    resource: ResourceType,
) -> Result<(), PageError> {
    if operation == AclOperation::All || resource.operations().contains(&operation) {
        return Ok(());
    }
    let known: Vec<String> = resource.operations().iter().copied().map(operation_name).collect();
    let resource = resource.title();
    let operation = operation_name(operation);
    Err(PageError::invalid_input(format!(
        "{resource} has no operation {operation}, only {}.",
        known.join(", ")
    )))
}

async fn add(context: &RequestContext, acl: Acl) -> PageResult {
    for (_, outcome) in context.admin().create_acls(std::slice::from_ref(&acl)).await? {
        outcome?;
    }
    wait_until_visible(|| async { exists(context, &acl).await != Some(false) }).await;
    context.redirect_with_notice(
        &context.current_url(),
        format!("Added: {}.", describe_acl(&acl)),
        Some(command(context, &["--add"], &acl)),
    )
}

async fn remove(context: &RequestContext, acl: Acl) -> PageResult {
    for removed in context.admin().delete_acls(&[exact_filter(&acl)]).await? {
        if removed?.is_empty() {
            return Err(PageError::not_found(format!(
                "There is no such ACL: {}.",
                describe_acl(&acl)
            )));
        }
    }
    wait_until_visible(|| async { exists(context, &acl).await != Some(true) }).await;
    let command = command(context, &["--remove", "--force"], &acl);
    context.redirect_with_notice(
        &context.current_url(),
        format!("Removed: {}.", describe_acl(&acl)),
        Some(command),
    )
}

/// Returns whether the ACL exists, or `None` if the user may not list ACLs, possibly as a result of
/// this change.
async fn exists(context: &RequestContext, acl: &Acl) -> Option<bool> {
    context.admin().describe_acls(&exact_filter(acl)).await.ok().map(|found| !found.is_empty())
}

fn fields(context: &RequestContext, topic: Option<&str>) -> Html {
    let permissions =
        [AclPermission::Allow, AclPermission::Deny].map(|item| (item.name(), permission(item)));
    let patterns = [
        (PatternType::Literal.name(), "the whole name"),
        (PatternType::Prefixed.name(), "a prefix"),
    ];
    let mut operations = operations(topic);
    operations.push((AclOperation::All.name(), operation_name(AclOperation::All)));
    html! {
        (context.select("Permission", "permission", &permissions))
        (context.field("Principal", "principal", ""))
        (context.select("Operation", "operation", &operations))
        @if topic.is_none() {
            (context.select("Resource", "resource", &resource_types()))
            (context.field("Name, or * for all", "name", ""))
            (context.select("The name is", "pattern", &patterns))
        }
        (context.field("Host", "host", "*"))
        button.primary { "Add the ACL" }
    }
}

fn removal_form(acl: &Acl) -> Html {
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
        @for (name, value) in fields { input type="hidden" name={ (REMOVAL_PREFIX) (name) } value=(value); }
        button aria-label={ "Remove: " (visible(&describe_acl(acl))) } { "Remove" }
    }
}

/// Builds an ACL verbatim from the form fields with this prefix.
fn acl_from_fields(
    context: &RequestContext,
    prefix: &str,
    topic: Option<&str>,
) -> Result<Acl, PageError> {
    let field = |name: &str| format!("{prefix}{name}");
    let (resource, name, pattern) = match topic {
        Some(topic) => (ResourceType::Topic, topic, PatternType::Literal),
        None => (
            selected_option(context, &field("resource"), ResourceType::ALL)?,
            context.text(&field("name")),
            selected_option(context, &field("pattern"), PatternType::ALL)?,
        ),
    };
    Ok(Acl {
        resource,
        name: name.into(),
        pattern,
        principal: context.text(&field("principal")).into(),
        host: context.text(&field("host")).into(),
        operation: selected_option(context, &field("operation"), AclOperation::ALL)?,
        permission: selected_option(context, &field("permission"), AclPermission::ALL)?,
    })
}

/// Builds and validates the ACL that the user entered, filling in defaults.
fn parse_form(context: &RequestContext, topic: Option<&str>) -> Result<Acl, PageError> {
    let acl = acl_from_fields(context, "", topic)?;
    check_operation(acl.operation, acl.resource)?;
    let (name, pattern) = match acl.resource {
        ResourceType::Cluster => (CLUSTER_NAME, PatternType::Literal),
        _ => (acl.name.trim(), acl.pattern),
    };
    if acl.principal.trim().is_empty() || name.is_empty() {
        return Err(PageError::invalid_input(
            "An ACL needs a principal and a resource name. Use * to match all.",
        ));
    }
    if name.len() > 1 && name.ends_with('*') || name == "*" && pattern == PatternType::Prefixed {
        return Err(PageError::invalid_input(
            "Name: * is a wildcard only when it is the whole name.",
        )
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

fn command(context: &RequestContext, action: &[&str], acl: &Acl) -> String {
    let (principal, host) = match acl.permission {
        AclPermission::Allow => ("--allow-principal", "--allow-host"),
        AclPermission::Deny => ("--deny-principal", "--deny-host"),
    };
    let operation = operation_name(acl.operation);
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
    context.command("acls", &arguments)
}
