//! GSSAPI on one listener: verifies clients' tickets with the keytab, and maps their principals to
//! users. The KDC is not involved.

use std::sync::Arc;

use ottla_connection::security::kerberos::environment;
use ottla_http_server::StartError;
use ottla_kerberos::gss::{AcceptError, Acceptor, Service};
use ottla_kerberos::{Config, Keytab, PrincipalName};
use ottla_metadata::config::ListenerValues;
use ottla_metadata::config::broker::SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES;
use ottla_security::jaas::LoginModule;
use ottla_security::kerberos::{LocalNameError, LocalNameRules, LoginOptions, SERVICE_NAME};
use ottla_security::sasl::{LoginError, Mechanism};
use parking_lot::Mutex;

use super::keytab_file::{KeytabError, KeytabFile};
use crate::authentication::listener::UpdateError;
use crate::authentication::sasl::SaslParts;

/// The settings that are read only at startup.
const FIXED_SETTINGS: [&str; 4] = [
    SERVICE_NAME,
    "sasl.kerberos.min.time.before.relogin",
    "sasl.kerberos.ticket.renew.jitter",
    "sasl.kerberos.ticket.renew.window.factor",
];

/// A listener's Kerberos identity and mapping rules.
pub(crate) struct KerberosListener {
    /// Listener name, in uppercase.
    pub(super) name: String,
    /// `None` for `principal="*"`, which stands for every principal in the keytab.
    principal: Option<PrincipalName>,
    keytab: KeytabFile,
    config: Config,
    /// The realm whose principals the rule `DEFAULT` maps.
    default_realm: String,
    /// The latest valid rules, with the text that they were parsed from.
    rules: Mutex<(String, Arc<LocalNameRules>)>,
    /// The startup values of [`FIXED_SETTINGS`].
    fixed_values: [Option<String>; 4],
    parts: SaslParts,
}

impl KerberosListener {
    /// Reads the listener's login module, `krb5.conf` and the keytab.
    ///
    /// # Errors
    /// A setting or a file is invalid, or the keytab has no key for the listener's principal.
    pub(crate) fn load(
        name: &str,
        values: &ListenerValues<'_>,
        modules: &[LoginModule],
        parts: &SaslParts,
    ) -> Result<Self, StartError> {
        let failed = |detail: &dyn std::fmt::Display| {
            StartError::new(format!("listener {name} can't serve GSSAPI"), detail)
        };
        let options = LoginOptions::new(modules, setting(values, SERVICE_NAME))
            .map_err(|error| failed(&error))?;
        let Some(principal) = options.principal.as_deref().filter(|_| options.uses_keytab) else {
            return Err(failed(&"a server needs its key to decrypt tickets")
                .hint("set useKeyTab=true, keyTab and principal in the Krb5LoginModule"));
        };
        let config = environment::config().map_err(|error| failed(&error))?;
        let principal = (principal != "*")
            .then(|| PrincipalName::parse(principal, config.default_realm.as_deref()))
            .transpose()
            .map_err(|error| failed(&error))?;
        let path = environment::keytab_path(&options, &config);
        let keytab =
            KeytabFile::open(path, Arc::clone(&parts.disk)).map_err(|error| failed(&error))?;
        let keys = keytab.current();
        let own = own_principal(principal.as_ref(), &keytab, &keys).map_err(|error| {
            failed(&error).hint("correct the principal in the Krb5LoginModule, or export its keys")
        })?;
        // A principal without a host is an Active Directory account, whose service names share its key.
        if let Some(service) = options.service_name.filter(|_| principal.is_some())
            && let [own_service, _host] = own.components()
            && !own_service.eq_ignore_ascii_case(&service)
        {
            tracing::warn!(
                "clients of listener {name} request tickets for {service}/HOST, which do not match \
                 its principal {own}; hint: correct {SERVICE_NAME}"
            );
        }
        let default_realm = config.default_realm.as_deref().unwrap_or(own.realm()).to_owned();
        let text = values.text(SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES).unwrap_or_default();
        let rules = LocalNameRules::parse(&text).map_err(|error| {
            StartError::config(SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES.name(), error)
        })?;
        Ok(Self {
            name: name.to_owned(),
            principal,
            keytab,
            config,
            default_realm,
            rules: Mutex::new((text, Arc::new(rules))),
            fixed_values: FIXED_SETTINGS.map(|key| setting(values, key)),
            parts: parts.clone(),
        })
    }

    /// Verifies a client's first message. Returns the rest of the exchange and the response.
    pub(crate) fn accept(
        &self,
        message: &[u8],
        now_ms: i64,
    ) -> Result<(Acceptor, Vec<u8>), LoginError> {
        let keytab = self.keytab.current();
        let service = Service {
            principal: self.principal.as_ref(),
            keytab: &keytab,
            config: &self.config,
            replays: &self.parts.replays,
        };
        let random = |bytes: &mut [u8]| self.parts.random.fill(bytes);
        service.accept(message, now_ms, &random).map_err(|error| self.explain(&error, &keytab))
    }

    fn explain(&self, error: &AcceptError, keytab: &Keytab) -> LoginError {
        let message = format!("Authentication failed with SASL mechanism GSSAPI: {error}");
        if error.is_retriable() {
            LoginError::Retriable(message)
        } else if error.concerns_keytab() {
            let detail = format!("the keytab {} has {keytab}", self.keytab.path().display());
            LoginError::Detailed { message, detail }
        } else {
            LoginError::Refused(message.into())
        }
    }

    /// Maps a client's principal to its user name.
    pub(crate) fn user_name(&self, client: &PrincipalName) -> Result<String, LoginError> {
        self.current_rules().apply(client, &self.default_realm).map_err(|error| {
            let hint = if matches!(error, LocalNameError::Ambiguous(_)) {
                "for an enterprise name, run kinit -E with -C, or log in with the account's name"
                    .to_owned()
            } else {
                format!("add a rule to the server's {SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES}")
            };
            let message =
                format!("Authentication failed with SASL mechanism GSSAPI: {error}; hint: {hint}");
            LoginError::Refused(message.into())
        })
    }

    /// Returns the rules, including dynamic changes.
    fn current_rules(&self) -> Arc<LocalNameRules> {
        let values = (self.parts.values)();
        let text = values.and_then(|values| {
            values.listener(&self.name).text(SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES)
        });
        let mut latest = self.rules.lock();
        if let Some(text) = text.filter(|text| *text != latest.0) {
            match LocalNameRules::parse(&text) {
                Ok(rules) => latest.1 = Arc::new(rules),
                Err(error) => {
                    tracing::error!(%error, "the previous {SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES} stay in use")
                }
            }
            latest.0 = text;
        }
        Arc::clone(&latest.1)
    }

    /// Validates a dynamic change to the configuration.
    ///
    /// # Errors
    /// The new rules are invalid, or the change would have no effect on a running node.
    pub(crate) fn validate(
        &self,
        current: &ListenerValues<'_>,
        proposed: &ListenerValues<'_>,
    ) -> Result<(), UpdateError> {
        for (key, in_use) in FIXED_SETTINGS.into_iter().zip(&self.fixed_values) {
            let value = setting(proposed, key);
            if value != setting(current, key) && value != *in_use {
                return Err(UpdateError::FixedKerberosSetting { key, listener: self.name.clone() });
            }
        }
        let rules = LocalNameRules::parse(
            &proposed.text(SASL_KERBEROS_PRINCIPAL_TO_LOCAL_RULES).unwrap_or_default(),
        );
        rules.map(drop).map_err(UpdateError::InvalidRules)
    }

    /// Checks that the keytab file is readable and has a key for this listener.
    pub(super) fn check_keytab(&self) -> Result<(), KeytabError> {
        let keys = self.keytab.reload()?;
        own_principal(self.principal.as_ref(), &self.keytab, &keys).map(drop)
    }
}

/// Returns `principal` if the keytab has a key for it, or any principal with a key if it is `None`.
fn own_principal<'a>(
    principal: Option<&'a PrincipalName>,
    file: &KeytabFile,
    keys: &'a Keytab,
) -> Result<&'a PrincipalName, KeytabError> {
    principal.or(keys.any_principal()).filter(|own| keys.contains(own)).ok_or_else(|| {
        let name = principal.map_or_else(|| "any principal".to_owned(), ToString::to_string);
        KeytabError::NoKey { path: file.path().to_owned(), name, keys: keys.to_string() }
    })
}

fn setting(values: &ListenerValues<'_>, key: &str) -> Option<String> {
    values.for_mechanism_by_name(Mechanism::Gssapi.name(), key)
}
