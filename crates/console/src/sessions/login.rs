//! Logins, which are tried at the cluster itself.

use ottla_client::Error;
use ottla_cluster_view::logins::{Mechanism, is_let_in};

use super::Session;
use crate::server::Console;

/// Name and password as a user typed them.
pub(crate) struct Credentials<'a> {
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    /// True for id and HMAC of a delegation token.
    pub(crate) is_token: bool,
}

/// Tries each mechanism, for a user has a password for some of them only; `None` if all refuse. Brokers log each
/// refusal, so the one of the last login comes first.
pub(crate) async fn log_in(
    console: &Console,
    Credentials { user, password, is_token }: Credentials<'_>,
) -> Result<Option<Session>, Error> {
    if user.is_empty() || password.is_empty() {
        return Ok(None);
    }
    let (mut mechanisms, last) =
        (console.config.mechanisms.clone(), *console.last_mechanism.lock());
    mechanisms.retain(|mechanism| !is_token || *mechanism != Mechanism::Plain);
    mechanisms.sort_by_key(|mechanism| Some(*mechanism) != last);
    for mechanism in mechanisms {
        let settings = mechanism.settings(&console.config.client, user, password, is_token);
        // Brokers do not tell the owner of a delegation token to the client that uses it.
        let name = if is_token { format!("token {user}") } else { user.to_owned() };
        let session = Session::new(Some(name), settings)?;
        if is_let_in(session.admin.cluster()).await? {
            *console.last_mechanism.lock() = Some(mechanism);
            return Ok(Some(session));
        }
    }
    Ok(None)
}
