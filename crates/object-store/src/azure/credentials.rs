//! Selects a storage account's endpoint and credentials, using the same environment variables as
//! Azure's tools.

use std::sync::Arc;

use object_store::StaticCredentialProvider;
use object_store::azure::{
    AzureAccessKey, AzureConfigKey as Key, AzureCredential, MicrosoftAzureBuilder, split_sas,
};

use super::Container;
use crate::bucket::endpoint::{self, check_name};
use crate::open_error::OpenError;
use crate::{AzureCredentials, Environment, Secret, StoreSettings};

const CONNECTION_STRING: &str = "AZURE_STORAGE_CONNECTION_STRING";
const CLIENT_ID: &str = "AZURE_CLIENT_ID";
const TENANT_ID: &str = "AZURE_TENANT_ID";
const CLIENT_SECRET: &str = "AZURE_CLIENT_SECRET";
const TOKEN_FILE: &str = "AZURE_FEDERATED_TOKEN_FILE";

/// The endpoint and credentials for a storage account.
pub(super) struct Access<'a> {
    pub endpoint: String,
    /// `None` for a Microsoft Entra ID identity.
    credentials: Option<AzureCredentials>,
    environment: &'a Environment,
}

impl<'a> Access<'a> {
    pub(super) fn choose(
        container: &Container,
        settings: &'a StoreSettings,
    ) -> Result<Self, OpenError> {
        let environment = &settings.environment;
        let mut endpoint = settings.endpoint.as_deref();
        let mut credentials = settings.azure_credentials.clone();
        let from_variables = || {
            secret(environment.get("AZURE_STORAGE_KEY"), environment.get("AZURE_STORAGE_SAS_TOKEN"))
        };
        if let Some(text) = environment.get(CONNECTION_STRING) {
            let account = &container.account;
            if field(text, "AccountName").is_none_or(|name| name == container.account) {
                endpoint = endpoint.or(field(text, "BlobEndpoint"));
                let own = secret(field(text, "AccountKey"), field(text, "SharedAccessSignature"));
                credentials = Some(
                    credentials
                        .or(own)
                        .or_else(from_variables)
                        .ok_or(OpenError::IncompleteConnectionString)?,
                );
            } else if credentials.is_none() {
                return Err(OpenError::OtherAccount { account: account.clone() });
            }
        }
        let credentials = credentials.or_else(from_variables);
        let public = container.public_endpoint();
        let endpoint = endpoint::parse("Azure Blob Storage", endpoint.unwrap_or(&public))?;
        Ok(Self { endpoint, credentials, environment })
    }

    pub(super) fn add_to(
        self,
        builder: MicrosoftAzureBuilder,
    ) -> Result<MicrosoftAzureBuilder, OpenError> {
        let builder = builder.with_endpoint(self.endpoint.clone());
        let credential = match &self.credentials {
            Some(AzureCredentials::AccountKey(Secret(key))) => {
                let key = AzureAccessKey::try_new(key.trim());
                AzureCredential::AccessKey(key.map_err(|_| OpenError::InvalidAccountKey)?)
            }
            Some(AzureCredentials::SasToken(Secret(token))) => {
                let pairs = split_sas(token.trim()).ok().filter(|pairs| {
                    pairs.iter().any(|(name, _)| name == "sig") && !token.contains("://")
                });
                AzureCredential::SASToken(pairs.ok_or(OpenError::InvalidSasToken)?)
            }
            None => return self.add_identity(builder),
        };
        Ok(builder.with_credentials(Arc::new(StaticCredentialProvider::new(credential))))
    }

    /// Uses a service principal or workload identity if the environment specifies one, and
    /// otherwise the machine's managed identity.
    fn add_identity(
        &self,
        mut builder: MicrosoftAzureBuilder,
    ) -> Result<MicrosoftAzureBuilder, OpenError> {
        if self.endpoint.starts_with("http://") {
            return Err(OpenError::IdentityWithoutTls);
        }
        let variable = |name| self.environment.get(name);
        // Reject an incomplete configuration, for which the library would fall back to the
        // machine's identity.
        if let Some(proof) =
            [CLIENT_SECRET, TOKEN_FILE].into_iter().find(|name| variable(name).is_some())
            && (variable(CLIENT_ID).is_none() || variable(TENANT_ID).is_none())
        {
            return Err(OpenError::IncompleteIdentity { proof });
        }
        if let Some(tenant) = variable(TENANT_ID) {
            check_name("tenant", tenant)?;
        }
        for (name, key) in [
            (CLIENT_ID, Key::ClientId),
            (TENANT_ID, Key::AuthorityId),
            (CLIENT_SECRET, Key::ClientSecret),
            (TOKEN_FILE, Key::FederatedTokenFile),
        ] {
            if let Some(value) = variable(name) {
                builder = builder.with_config(key, value);
            }
        }
        for (name, key) in
            [("AZURE_AUTHORITY_HOST", Key::AuthorityHost), ("IDENTITY_ENDPOINT", Key::MsiEndpoint)]
        {
            if let Some(value) = variable(name) {
                builder = builder.with_config(key, endpoint::parse(name, value)?);
            }
        }
        Ok(builder)
    }
}

/// Looks up a value in a connection string of the form `NAME=VALUE;NAME=VALUE`.
fn field<'t>(connection_string: &'t str, name: &str) -> Option<&'t str> {
    let mut fields = connection_string.split(';').filter_map(|field| field.split_once('='));
    fields.find(|(found, _)| found.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
}

fn secret(account_key: Option<&str>, sas_token: Option<&str>) -> Option<AzureCredentials> {
    let key = account_key.map(|key| AzureCredentials::AccountKey(Secret(key.to_owned())));
    key.or_else(|| sas_token.map(|token| AzureCredentials::SasToken(Secret(token.to_owned()))))
}

#[cfg(test)]
mod tests {
    use super::*;

    const URL: &str = "abfss://data@account.dfs.core.windows.net/p";

    /// Opening a store validates the endpoint without a request, so an invalid one shows which endpoint was chosen.
    #[test]
    fn blob_endpoint_of_the_same_account_applies_with_separate_credentials() {
        let open = |account: &str, credentials: Option<AzureCredentials>| {
            let text = format!("AccountName={account};BlobEndpoint=ftp://a");
            let variables = [(CONNECTION_STRING, text.as_str()), ("AZURE_STORAGE_KEY", "a2V5")];
            let mut settings = StoreSettings::new(URL, Environment::new(variables));
            settings.azure_credentials = credentials;
            settings.open().map(drop).map_err(|error| error.to_string())
        };
        for credentials in [secret(Some("a2V5"), None), secret(None, Some("sig=a")), None] {
            let error = open("account", credentials).unwrap_err();
            assert!(error.contains("http://HOST:PORT"), "{error}");
        }
        assert_eq!(open("other", secret(Some("a2V5"), None)), Ok(()));
    }
}
