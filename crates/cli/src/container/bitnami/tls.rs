//! Translates Bitnami's `KAFKA_TLS_*` variables and the files in its `certs` directory.

use anyhow::{Context as _, Result, anyhow, bail};
use ottla_node::authentication::SecurityProtocol;

use super::{DIRECTORIES, Inputs, Listener};
use crate::container::origin::is_only_broker;
use crate::container::settings::Settings;

const CLIENT_AUTH: &str = "ssl.client.auth";

/// Adds the missing settings of the listeners that use TLS.
pub(super) fn add(
    settings: &mut Settings,
    inputs: &mut Inputs<'_>,
    listeners: &[Listener],
) -> Result<()> {
    let mut needs_stores = false;
    for listener in listeners.iter().filter(|listener| listener.protocol.has_tls()) {
        for (variable, setting) in [
            ("KAFKA_TLS_CLIENT_AUTH".to_owned(), CLIENT_AUTH.to_owned()),
            (format!("KAFKA_TLS_{}_CLIENT_AUTH", listener.name), listener.setting(CLIENT_AUTH)),
        ] {
            if let Some(value) = inputs.value(&variable)? {
                settings.set_default(&setting, &value);
            }
        }
        let has_keystore = is_set(settings, listener, "ssl.keystore.location")
            || is_set(settings, listener, "ssl.keystore.key");
        // A broker can connect to the controllers without a certificate.
        let is_served = !(listener.is_controller && is_only_broker(&settings.values));
        let has_truststore = is_set(settings, listener, "ssl.truststore.location")
            || is_set(settings, listener, "ssl.truststore.certificates");
        let needs_trust = !has_truststore && inputs.mounted("certs").is_some();
        needs_stores |= !has_keystore && (is_served || needs_trust);
    }
    if needs_stores {
        add_stores(settings, inputs)?;
        settings.set_default(CLIENT_AUTH, "required");
    }
    // Existing nodes with their own keystore settings may have clients without certificates.
    for listener in listeners {
        if listener.protocol == SecurityProtocol::Ssl && !is_set(settings, listener, CLIENT_AUTH) {
            settings.warnings.push(format!(
                "listener {} accepts clients without a certificate, unlike in Bitnami's image; \
                 hint: set KAFKA_TLS_CLIENT_AUTH to required or none",
                listener.name
            ));
        }
    }
    Ok(())
}

fn is_set(settings: &Settings, listener: &Listener, name: &str) -> bool {
    settings.values.contains_key(name) || settings.values.contains_key(&listener.setting(name))
}

fn add_stores(settings: &mut Settings, inputs: &mut Inputs<'_>) -> Result<()> {
    let kind = inputs.value("KAFKA_TLS_TYPE")?.as_deref().unwrap_or("JKS").to_uppercase();
    let password_settings: &[&str] = match kind.as_str() {
        "JKS" => {
            settings.set_default("ssl.keystore.location", &path(inputs, "kafka.keystore.jks")?);
            &["ssl.key.password", "ssl.keystore.password", "ssl.truststore.password"]
        }
        "PEM" => {
            settings.set_default("ssl.keystore.key", &content(inputs, "kafka.keystore.key")?);
            let chain = content(inputs, "kafka.keystore.pem")?;
            settings.set_default("ssl.keystore.certificate.chain", &chain);
            &["ssl.key.password"]
        }
        _ => bail!("KAFKA_TLS_TYPE={kind} is not supported\n  hint: specify JKS or PEM"),
    };
    let truststore = match inputs.value("KAFKA_TLS_TRUSTSTORE_FILE")? {
        Some(path) => path,
        None => path(inputs, &format!("kafka.truststore.{}", kind.to_lowercase()))?,
    };
    settings.set_default("ssl.truststore.location", &truststore);
    settings.set_default("ssl.keystore.type", &kind);
    settings.set_default("ssl.truststore.type", &kind);
    if let Some(password) = inputs.value("KAFKA_CERTIFICATE_PASSWORD")? {
        for setting in password_settings {
            settings.set_default(setting, &password);
        }
    }
    Ok(())
}

fn path(inputs: &Inputs<'_>, name: &str) -> Result<String> {
    let path = inputs.mounted(&format!("certs/{name}")).with_context(|| {
        format!(
            "a listener uses TLS, but {name} is missing\n  hint: mount it in {}/certs, or \
             configure the keystore with Kafka's ssl.* settings",
            DIRECTORIES[0]
        )
    })?;
    Ok(path.display().to_string())
}

fn content(inputs: &Inputs<'_>, name: &str) -> Result<String> {
    let path = path(inputs, name)?;
    std::fs::read_to_string(&path).map_err(|error| {
        anyhow!("cannot read {path}: {error}\n  hint: mount a PEM file that the container's user can read")
    })
}
