//! SCRAM users. A submitted password is passed only to the admin client, which hashes it.

use maud::{Html, html};
use ottla_client::admin::{AclOperation, ScramAlteration, ScramCredentialInfo, ScramMechanism};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::permissions::ITERATIONS_DEFAULT;
use ottla_cluster_view::text::visible;

use super::first_rows;
use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::table::table;
use crate::parts::values::link;
use crate::request_context::{PageResult, RequestContext};

pub(super) const SET: &str = "set-user";
pub(super) const DELETE: &str = "delete-user";
/// Parameter that selects the user for the deletion preview.
pub(super) const DELETED: &str = "delete";

pub(super) async fn show(
    context: &RequestContext,
    authorized: AuthorizedOperations,
) -> Result<Html, PageError> {
    let mut users = context.admin().describe_user_scram_credentials(&[]).await?;
    let is_empty = users.is_empty();
    users.retain(|(user, _)| context.passes_filter(&format!("User:{user}")));
    users.sort_by(|(left, _), (right, _)| left.cmp(right));
    let (shown, more) = first_rows(&users);
    let may_alter = context.may_change(authorized, AclOperation::Alter);
    let page = context.urls().page(&["security"]);
    let head = html! { th { "User" } th { "Mechanisms" } @if may_alter { th { span.unseen { "Action" } } } };
    let rows = html! {
        @for (user, credentials) in shown {
            tr {
                td.name { (link(&page.clone().with("filter", user), user)) }
                td { (mechanisms(credentials.as_deref().unwrap_or_default())) }
                @if may_alter {
                    @let deletion = page.clone().with(DELETED, user);
                    td { a.button href=(deletion) aria-label={ "Delete " (visible(user)) } { "Delete" } }
                }
            }
        }
    };
    Ok(html! {
        @if is_empty {
            p.soft { "There are no SCRAM users. Users who authenticate with PLAIN, tokens or \
                 certificates are not listed." }
        } @else if shown.is_empty() { p.soft { "No user matches the filter." } }
        @else { div.rows-with-buttons { (table("Users", head, rows)) } (more) }
        @if may_alter { (context.collapsed_form("New user or password", SET, fields(context))) }
    })
}

/// Renders the confirmation page for deleting a user.
pub(super) fn deletion_form(
    context: &RequestContext,
    user: &str,
    authorized: AuthorizedOperations,
) -> PageResult {
    let page = context.urls().page(&["security"]);
    let fields = html! {
        (context.confirmation(user, "Delete the user"))
        a.button href=(page) { "Back" }
    };
    context.page(&format!("Delete the user {user}"), html! {
        p {
            "This deletes the user's SCRAM credentials, so new logins will fail. Open \
             connections remain, and so do "
            a href=(page.clone().with("filter", user)) { "the user's ACLs and quotas" } "."
        }
        @if context.session.user.as_deref() == Some(user) { p.bad { "You are logged in as this user." } }
        @if context.may_change(authorized, AclOperation::Alter) { (context.form(&context.current_url(), DELETE, fields)) }
        @else { p.empty { "That needs Alter on the cluster." } }
    })
}

pub(super) async fn set(context: &RequestContext) -> PageResult {
    let user = context.text("user").trim();
    let password = context.text("password");
    let mechanism = ScramMechanism::from_name(context.text("mechanism"))
        .ok_or_else(|| PageError::invalid_input("Mechanism: choose one from the list."))?;
    if user.is_empty() || password.is_empty() {
        return Err(PageError::invalid_input("A user needs a name and a password."));
    }
    let is_new = credentials(context, user).await?.is_empty();
    alter(context, user, mechanism, Some(password)).await?;
    let has_mechanism =
        |known: Vec<ScramCredentialInfo>| known.iter().any(|item| item.mechanism == mechanism);
    wait_until_visible(|| async { credentials(context, user).await.is_ok_and(has_mechanism) })
        .await;
    let name = mechanism.name();
    let result = if is_new {
        format!("Added the user {user}, who logs in with {name}.")
    } else {
        format!("Set the password of {user} for {name}.")
    };
    let config = format!("{name}=[password=…]");
    let command = context.command("configs", &["--alter", "--user", user, "--add-config", &config]);
    context.redirect_with_notice(&context.current_url(), result, Some(command))
}

pub(super) async fn delete(context: &RequestContext) -> PageResult {
    let user = context.text(DELETED);
    context.check_confirmation(user)?;
    let known = credentials(context, user).await?;
    if known.is_empty() {
        return Err(PageError::not_found(format!(
            "There is no user {user} with SCRAM credentials."
        )));
    }
    // A request may name a user only once.
    for credential in &known {
        alter(context, user, credential.mechanism, None).await?;
    }
    wait_until_visible(|| async {
        credentials(context, user).await.is_ok_and(|left| left.is_empty())
    })
    .await;
    let delete_command = |item: &ScramCredentialInfo| {
        context.command(
            "configs",
            &["--alter", "--user", user, "--delete-config", item.mechanism.name()],
        )
    };
    let commands: Vec<String> = known.iter().map(delete_command).collect();
    context.redirect_with_notice(
        &context.urls().page(&["security"]),
        format!("Deleted the user {user}."),
        Some(commands.join("; ")),
    )
}

fn fields(context: &RequestContext) -> Html {
    // Default to the current user's mechanism, which the listener is known to support.
    let own =
        context.client().get("sasl.mechanism").and_then(|name| ScramMechanism::from_name(name));
    let mut choices = [ScramMechanism::Sha512, ScramMechanism::Sha256];
    choices.sort_by_key(|mechanism| Some(*mechanism) != own);
    html! {
        (context.field("User", "user", ""))
        label.field { span { "Password" } input type="password" name="password" autocomplete="new-password"; }
        (context.select("Mechanism", "mechanism", &choices.map(|mechanism| (mechanism.name(), mechanism.name()))))
        button.primary { "Save the user" }
    }
}

fn mechanisms(credentials: &[ScramCredentialInfo]) -> String {
    credentials.iter().map(|item| item.mechanism.name()).collect::<Vec<_>>().join(", ")
}

/// Fetches a user's credentials. The list is empty for an unknown user.
async fn credentials(
    context: &RequestContext,
    user: &str,
) -> Result<Vec<ScramCredentialInfo>, PageError> {
    let described = context.admin().describe_user_scram_credentials(&[user.to_owned()]).await?;
    Ok(described.into_iter().filter_map(|(_, credentials)| credentials.ok()).flatten().collect())
}

async fn alter(
    context: &RequestContext,
    user: &str,
    mechanism: ScramMechanism,
    password: Option<&str>,
) -> Result<(), PageError> {
    let alteration = ScramAlteration {
        user: user.to_owned(),
        mechanism,
        password: password.map(str::to_owned),
        iterations: ITERATIONS_DEFAULT,
    };
    for (_, outcome) in context.admin().alter_user_scram_credentials(&[alteration]).await? {
        outcome?;
    }
    Ok(())
}
