//! Password logins, which are verified against the cluster.

use ottla_client::Error;
use ottla_cluster_view::logins::{Mechanism, can_authenticate};

use super::Session;
use crate::server::Console;

/// The username and password as entered.
pub(crate) struct Credentials<'a> {
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    /// Whether these are the ID and HMAC of a delegation token.
    pub(crate) is_token: bool,
}

/// Tries each mechanism, because a user may have credentials for only some of them. Returns `None`
/// if all fail. Brokers log every failure, so the last successful mechanism is tried first.
pub(crate) async fn log_in(
    console: &Console,
    Credentials { user, password, is_token }: Credentials<'_>,
) -> Result<Option<Session>, Error> {
    if user.is_empty() || password.is_empty() {
        return Ok(None);
    }
    let mut mechanisms = console.config.mechanisms.clone();
    let last = *console.last_mechanism.lock();
    mechanisms.retain(|mechanism| !is_token || *mechanism != Mechanism::Plain);
    mechanisms.sort_by_key(|mechanism| Some(*mechanism) != last);
    for mechanism in mechanisms {
        let settings = mechanism.settings(&console.config.client, user, password, is_token);
        // Brokers do not reveal a delegation token's owner to the client that uses the token.
        let name = if is_token { format!("token {user}") } else { user.to_owned() };
        let session = Session::new(Some(name), settings)?;
        if can_authenticate(session.admin.cluster()).await? {
            *console.last_mechanism.lock() = Some(mechanism);
            return Ok(Some(session));
        }
    }
    Ok(None)
}
