//! A listener's SASL configuration: its mechanisms, their users, and how tokens and stored
//! credentials are looked up.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::Accounts as StoredAccounts;
use ottla_http_server::StartError;
use ottla_kerberos::PrincipalName;
use ottla_kerberos::gss::{Acceptor, ReplayCache};
use ottla_metadata::config::broker::{
    CONNECTION_FAILED_AUTHENTICATION_DELAY_MS, CONNECTIONS_MAX_REAUTH_MS, SASL_ENABLED_MECHANISMS,
    SASL_JAAS_CONFIG, SASL_SERVER_MAX_RECEIVE_SIZE,
};
use ottla_metadata::config::{BrokerSetting, BrokerValues, ListenerValues, list_items};
use ottla_security::jaas::{LoginFile, LoginModule, server_modules};
use ottla_security::oauth::{Token, TokenError};
use ottla_security::sasl::accounts::plain_password;
use ottla_security::sasl::{Accounts, LoginError, Mechanism, SessionSettings};
use ottla_security::scram::server::Account;
use ottla_security::scram::{ScramCredential, ScramMechanism};
use ottla_supervision::JobMonitor;
use ottla_world::{Clock, Disk, Random};

use super::counters::AuthCounters;
use super::kerberos::KerberosListener;
use super::sessions::OpenSessions;
use super::token_keys::TokenValidator;

/// Maximum number of characters to log from a token rejection reason.
const REASON_CHARS_MAX: usize = 200;

/// Returns the accounts in the current cluster metadata, or `None` if this node has no metadata
/// yet.
pub(crate) type StoredAccountsSource = Arc<dyn Fn() -> Option<StoredAccounts> + Send + Sync>;

/// Returns this node's configuration with its dynamic settings, or `None` if this node has no
/// metadata yet.
pub(crate) type ValuesSource = Arc<dyn Fn() -> Option<BrokerValues> + Send + Sync>;

/// Dependencies of SASL authentication.
#[derive(Clone)]
pub(crate) struct SaslParts {
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub disk: Arc<dyn Disk>,
    pub jobs: JobMonitor,
    pub stored: StoredAccountsSource,
    pub values: ValuesSource,
    pub sessions: Arc<OpenSessions>,
    /// The Kerberos requests that any listener has accepted recently.
    pub replays: Arc<ReplayCache>,
    /// The JAAS file specified by `java.security.auth.login.config`.
    pub file: Option<Arc<LoginFile>>,
}

/// A listener's SASL configuration.
pub(crate) struct SaslListener {
    pub(crate) settings: SessionSettings,
    /// `sasl.server.max.receive.size`
    pub(crate) request_bytes_max: usize,
    /// `connection.failed.authentication.delay.ms`
    pub(crate) failure_delay: Duration,
    pub(crate) counts: Arc<AuthCounters>,
    /// The PLAIN login modules, which define the users.
    users: Vec<LoginModule>,
    /// The token validator, if OAUTHBEARER is enabled.
    tokens: Option<TokenValidator>,
    /// The Kerberos identity, if GSSAPI is enabled.
    pub(super) kerberos: Option<Arc<KerberosListener>>,
    parts: SaslParts,
}

impl std::fmt::Debug for SaslListener {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Logins").field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl SaslListener {
    /// Reads a listener's settings.
    ///
    /// # Errors
    /// A mechanism is not supported, or its login module is absent or malformed.
    pub(crate) fn load(
        listener: &str,
        values: &ListenerValues<'_>,
        parts: &SaslParts,
    ) -> Result<Self, StartError> {
        let key = format!("listener.name.{}.{SASL_ENABLED_MECHANISMS}", listener.to_lowercase());
        let names = values.text(SASL_ENABLED_MECHANISMS).unwrap_or_default();
        let mut sasl = Self {
            settings: SessionSettings::default(),
            request_bytes_max: usize::try_from(number(values, SASL_SERVER_MAX_RECEIVE_SIZE))
                .unwrap_or_default(),
            failure_delay: Duration::from_millis(
                u64::try_from(number(values, CONNECTION_FAILED_AUTHENTICATION_DELAY_MS))
                    .unwrap_or_default(),
            ),
            counts: Arc::default(),
            users: Vec::new(),
            tokens: None,
            kerberos: None,
            parts: parts.clone(),
        };
        if values.text(SASL_JAAS_CONFIG).is_some() {
            tracing::warn!(
                listener,
                "Server config sasl.jaas.config should be prefixed with SASL mechanism name, ignoring config; hint: \
                 write listener.name.{}.plain.sasl.jaas.config",
                listener.to_lowercase()
            );
        }
        for name in list_items(&names) {
            let mechanism =
                Mechanism::from_name(name).map_err(|error| StartError::config(&key, error))?;
            let module = |error| {
                StartError::new(format!("listener {listener} can't serve {mechanism}"), error)
            };
            let raw = |name: &str| values.raw(name);
            let file = parts.file.as_deref();
            let modules = server_modules(listener, mechanism, raw, file).map_err(module)?;
            match mechanism {
                Mechanism::Plain => sasl.users = modules,
                Mechanism::OAuthBearer => {
                    let check =
                        TokenValidator::load(listener, values, &modules, parts).map_err(module)?;
                    sasl.tokens = Some(check);
                }
                Mechanism::Gssapi => {
                    let kerberos = KerberosListener::load(listener, values, &modules, parts)?;
                    sasl.kerberos = Some(Arc::new(kerberos));
                }
                Mechanism::Scram(_) => {}
            }
            let lifetime = values
                .for_mechanism(name, CONNECTIONS_MAX_REAUTH_MS)
                .and_then(|value| value.parse().ok())
                .unwrap_or(0);
            sasl.settings.mechanisms.push((mechanism, lifetime));
        }
        if sasl.settings.mechanisms.is_empty() {
            return Err(StartError::config(&key, "No SASL mechanisms are enabled")
                .hint("specify PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI"));
        }
        Ok(sasl)
    }

    /// Returns the node's sessions that depend on a stored credential.
    pub(crate) fn sessions(&self) -> &Arc<OpenSessions> {
        &self.parts.sessions
    }

    /// Returns the wall-clock time.
    pub(crate) fn now_ms(&self) -> i64 {
        self.parts.clock.now_ms()
    }

    /// Returns a random printable nonce for one SASL exchange.
    pub(crate) fn nonce(&self) -> String {
        format!("{:016x}{:016x}", self.parts.random.next_u64(), self.parts.random.next_u64())
    }
}

fn number(values: &ListenerValues<'_>, setting: BrokerSetting<i64>) -> i64 {
    values.text(setting).and_then(|value| value.parse().ok()).unwrap_or_default()
}

impl Accounts for SaslListener {
    fn password(&self, user: &str) -> Option<String> {
        plain_password(&self.users, user).map(str::to_owned)
    }

    fn scram_credential(&self, mechanism: ScramMechanism, user: &str) -> Option<ScramCredential> {
        (self.parts.stored)()?.scram_credential(mechanism, user)
    }

    fn delegation_token(&self, mechanism: ScramMechanism, token_id: &str) -> Option<Account> {
        (self.parts.stored)()?.delegation_token(mechanism, token_id)
    }

    fn validate_token(&self, token: &str, now_ms: i64) -> Result<Token, TokenError> {
        let checked = match &self.tokens {
            Some(check) => check.validate(token, now_ms),
            // An OAUTHBEARER exchange never starts without a validator.
            None => Err(TokenError::Invalid("OAUTHBEARER is off".to_owned())),
        };
        if let Err(error) = &checked {
            // Log the reason, which the response omits. The client controls parts of it, so limit
            // its length.
            let reason: String = error.to_string().chars().take(REASON_CHARS_MAX).collect();
            tracing::info!(reason, "token rejected");
        }
        checked
    }

    fn accept_ticket(
        &self,
        message: &[u8],
        now_ms: i64,
    ) -> Result<(Acceptor, Vec<u8>), LoginError> {
        self.kerberos.as_ref().ok_or(LoginError::NO_KERBEROS)?.accept(message, now_ms)
    }

    fn kerberos_user(&self, principal: &PrincipalName) -> Result<String, LoginError> {
        self.kerberos.as_ref().ok_or(LoginError::NO_KERBEROS)?.user_name(principal)
    }
}
