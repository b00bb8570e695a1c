//! `/security`: users, ACLs and quotas with a shared filter, and a permission checker.

pub(super) mod access_check;
pub(super) mod acls;
mod quotas;
mod users;

use futures_util::future::join3;
use maud::{Html, html};
use ottla_client::admin::{AclFilter, AclOperation};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::format::count;

use crate::parts::layout::deferred_fragment;
use crate::parts::table::LIST;
use crate::request_context::{PageResult, RequestContext};

/// Maximum number of users or quotas shown. Only ACLs are paginated, so the remaining rows are
/// reached through the filter.
const ROWS_MAX: usize = 100;
const AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let authorized = AuthorizedOperations::for_cluster(context.admin()).await?;
    if let Some(user) = context.parameter(users::DELETED) {
        return users::deletion_form(context, user, authorized);
    }
    if !authorized.may_allow(AclOperation::Describe)
        && !authorized.may_allow(AclOperation::DescribeConfigs)
    {
        return context.page(
            "Security",
            html! {
                p.empty {
                    "Users and ACLs need Describe on the cluster, and quotas need \
                     DescribeConfigs. "
                    "A topic's Permissions tab shows what you may do with that topic."
                }
            },
        );
    }
    let (users, acls, quotas) = join3(
        users::show(context, authorized),
        acls::read(context, &AclFilter::ANY),
        quotas::show(context, authorized),
    )
    .await;
    let access_check = match &acls {
        Ok(Some(acls)) => {
            Some(context.with_deadline(access_check::show(context, acls, None)).await)
        }
        _ => None,
    };
    context.page("Security", html! {
        (security_warnings(context, matches!(acls, Ok(None))))
        @if let Some(access_check) = access_check { (deferred_fragment(context, "question", "the brokers' settings", access_check)) }
        div.bar.spaced { (context.filter_box("Filter by user or resource", &[])) }
        div id=(LIST) {
            h2 { "Users" }
            @match users { Ok(users) => { (users) } Err(refusal) => { (refusal) } }
            h2 { "ACLs" }
            @match acls {
                Ok(Some(acls)) => { (acls::show(context, acls, None, authorized)) }
                Ok(None) => { p.soft { "The brokers have no authorizer, so there are none." } }
                Err(refusal) => { (refusal) }
            }
            h2 { "Quotas" }
            @match quotas { Ok(quotas) => { (quotas) } Err(refusal) => { (refusal) } }
        }
    })
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    match context.action() {
        users::SET => users::set(context).await,
        users::DELETE => users::delete(context).await,
        quotas::SET => quotas::set(context).await,
        quotas::REMOVE => quotas::remove(context).await,
        _ => acls::submit(context, None).await,
    }
}

/// Renders the remaining steps to secure a cluster that lacks authentication or an authorizer.
fn security_warnings(context: &RequestContext, lacks_authorizer: bool) -> Html {
    let protocol = context.client().get("security.protocol").map_or("PLAINTEXT", String::as_str);
    let lacks_authentication = protocol.eq_ignore_ascii_case("PLAINTEXT");
    html! {
        @if lacks_authentication || lacks_authorizer {
            section.open-cluster aria-label="How to secure this cluster" {
                p { b {
                    @if !lacks_authentication { "This cluster checks no permissions: every user can do anything." }
                    @else if lacks_authorizer { "This cluster is open: any client that can reach it can do anything." }
                    @else { "This listener requires no authentication: its clients are User:ANONYMOUS." }
                } }
                ol {
                    @if lacks_authentication {
                        li { "Add a user " code { "admin" } " below, while that is still possible without logging in." }
                        li {
                            "Give each node a certificate and a " code { "SASL_SSL" } " listener with "
                            code { "sasl.enabled.mechanisms=SCRAM-SHA-512" } "."
                        }
                    }
                    @if lacks_authorizer {
                        li {
                            "Set " code { "authorizer.class.name=" (AUTHORIZER) }
                            ", list the administrator and the nodes' own principal in " code { "super.users" }
                            ", and restart the nodes one by one."
                        }
                    }
                    li { "Give each application a user and its ACLs." }
                    @if lacks_authentication { li { "Close the open listener." } }
                }
                p.soft { code { "docs/security.md" } " has all settings under \"Secure a node that has records\"." }
            }
        }
    }
}

/// Returns the first rows of a list, and a note saying how many were omitted.
fn first_rows<T>(rows: &[T]) -> (&[T], Html) {
    let (shown, others) = rows.split_at(rows.len().min(ROWS_MAX));
    let more = count(others.len());
    (
        shown,
        html! { @if !others.is_empty() { p.soft { "Use the filter to find the other " (more) "." } } },
    )
}
