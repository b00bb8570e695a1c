//! SCRAM users. A submitted password is passed only to the admin client, which hashes it.

use maud::{Markup, html};
use ottla_client::admin::{AclOperation, ScramAlteration, ScramCredentialInfo, ScramMechanism};
use ottla_cluster_view::permissions::ITERATIONS_DEFAULT;
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::text::visible;

use super::first_rows;
use crate::parts::form::settle;
use crate::parts::table::table;
use crate::parts::values::link;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) const SET: &str = "set-user";
pub(super) const DELETE: &str = "delete-user";
/// Parameter that names the user whose deletion is previewed.
pub(super) const DELETED: &str = "delete";

pub(super) async fn show(visit: &Visit, rights: Rights) -> Result<Markup, Refusal> {
    let mut users = visit.admin().describe_user_scram_credentials(&[]).await?;
    let has_none = users.is_empty();
    users.retain(|(user, _)| visit.passes_filter(&format!("User:{user}")));
    users.sort_by(|(left, _), (right, _)| left.cmp(right));
    let (shown, more) = first_rows(&users);
    let may_alter = rights.offers(AclOperation::Alter);
    let page = visit.to().page(&["security"]);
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
        @if has_none {
            p.soft { "There are no SCRAM users. Users who authenticate with PLAIN, tokens or \
                 certificates are not listed." }
        } @else if shown.is_empty() { p.soft { "No user matches the filter." } }
        @else { div.rows-with-buttons { (table("Users", head, rows)) } (more) }
        @if may_alter { (visit.folded_form("New user or password", SET, fields(visit))) }
    })
}

/// Renders the confirmation page for deleting a user.
pub(super) fn deletion(visit: &Visit, user: &str, rights: Rights) -> Answer {
    let page = visit.to().page(&["security"]);
    let fields = html! {
        (visit.confirmation(user, "Delete the user"))
        a.button href=(page) { "Back" }
    };
    visit.page(&format!("Delete the user {user}"), html! {
        p {
            "This deletes the user's SCRAM credentials, so new logins will fail. Open \
             connections remain, and so do "
            a href=(page.clone().with("filter", user)) { "the user's ACLs and quotas" } "."
        }
        @if visit.session.user.as_deref() == Some(user) { p.bad { "You are logged in as this user." } }
        @if rights.offers(AclOperation::Alter) { (visit.form(&visit.here(), DELETE, fields)) }
        @else { p.empty { "That needs Alter on the cluster." } }
    })
}

pub(super) async fn set(visit: &Visit) -> Answer {
    let user = visit.text("user").trim();
    let password = visit.text("password");
    let mechanism = ScramMechanism::from_name(visit.text("mechanism"))
        .ok_or_else(|| Refusal::mistake("Mechanism: choose one from the list."))?;
    if user.is_empty() || password.is_empty() {
        return Err(Refusal::mistake("A user needs a name and a password."));
    }
    let is_new = credentials(visit, user).await?.is_empty();
    alter(visit, user, mechanism, Some(password)).await?;
    let has_it =
        |known: Vec<ScramCredentialInfo>| known.iter().any(|one| one.mechanism == mechanism);
    settle(|| async { credentials(visit, user).await.is_ok_and(has_it) }).await;
    let name = mechanism.name();
    let result = if is_new {
        format!("Added the user {user}, who logs in with {name}.")
    } else {
        format!("Set the password of {user} for {name}.")
    };
    let config = format!("{name}=[password=…]");
    let command = visit.command("configs", &["--alter", "--user", user, "--add-config", &config]);
    visit.done(&visit.here(), result, Some(command))
}

pub(super) async fn delete(visit: &Visit) -> Answer {
    let user = visit.text(DELETED);
    visit.confirmed(user)?;
    let known = credentials(visit, user).await?;
    if known.is_empty() {
        return Err(Refusal::not_found(format!("There is no user {user} with SCRAM credentials.")));
    }
    // A request may name a user only once.
    for credential in &known {
        alter(visit, user, credential.mechanism, None).await?;
    }
    settle(|| async { credentials(visit, user).await.is_ok_and(|left| left.is_empty()) }).await;
    let of_credential = |one: &ScramCredentialInfo| {
        visit.command(
            "configs",
            &["--alter", "--user", user, "--delete-config", one.mechanism.name()],
        )
    };
    let commands: Vec<String> = known.iter().map(of_credential).collect();
    visit.done(
        &visit.to().page(&["security"]),
        format!("Deleted the user {user}."),
        Some(commands.join("; ")),
    )
}

fn fields(visit: &Visit) -> Markup {
    // Default to the current user's mechanism, which the listener is known to support.
    let own = visit.client().get("sasl.mechanism").and_then(|name| ScramMechanism::from_name(name));
    let mut choices = [ScramMechanism::Sha512, ScramMechanism::Sha256];
    choices.sort_by_key(|mechanism| Some(*mechanism) != own);
    html! {
        (visit.field("User", "user", ""))
        label.field { span { "Password" } input type="password" name="password" autocomplete="new-password"; }
        (visit.select("Mechanism", "mechanism", &choices.map(|mechanism| (mechanism.name(), mechanism.name()))))
        button.primary { "Save the user" }
    }
}

fn mechanisms(credentials: &[ScramCredentialInfo]) -> String {
    credentials.iter().map(|one| one.mechanism.name()).collect::<Vec<_>>().join(", ")
}

/// Fetches a user's credentials. The list is empty for an unknown user.
async fn credentials(visit: &Visit, user: &str) -> Result<Vec<ScramCredentialInfo>, Refusal> {
    let described = visit.admin().describe_user_scram_credentials(&[user.to_owned()]).await?;
    Ok(described.into_iter().filter_map(|(_, credentials)| credentials.ok()).flatten().collect())
}

async fn alter(
    visit: &Visit,
    user: &str,
    mechanism: ScramMechanism,
    password: Option<&str>,
) -> Result<(), Refusal> {
    let alteration = ScramAlteration {
        user: user.to_owned(),
        mechanism,
        password: password.map(str::to_owned),
        iterations: ITERATIONS_DEFAULT,
    };
    for (_, outcome) in visit.admin().alter_user_scram_credentials(&[alteration]).await? {
        outcome?;
    }
    Ok(())
}
