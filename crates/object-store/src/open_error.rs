//! Errors in the settings and credentials of an object store.

use std::io;

use crate::settings::URL_FORMS;

/// Why [`StoreSettings::open`](crate::StoreSettings::open) failed. No variant contains a secret.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("the object storage URL must be {URL_FORMS}")]
    UnknownScheme,
    #[error("the object storage URL must have no query string; a SAS token is a separate setting")]
    QueryString,
    #[error("{setting} is set, which applies only to {scheme}:// URLs")]
    MisplacedSetting { setting: &'static str, scheme: &'static str },
    #[error(
        "the endpoint of {service} must be http://HOST:PORT or https://HOST, without credentials"
    )]
    InvalidEndpoint { service: &'static str },
    #[error(
        "the name of a {what} must start with a letter or digit and contain only letters, \
         digits, - . and _"
    )]
    InvalidName { what: &'static str },
    #[error(transparent)]
    InvalidPrefix(#[from] object_store::path::Error),
    #[error(transparent)]
    Client(#[from] object_store::Error),
    #[error(transparent)]
    AwsCredentials(#[from] ottla_aws::CredentialsError),
    #[error(
        "the URL of an Azure container must be \
         abfss://CONTAINER@ACCOUNT.dfs.core.windows.net/PREFIX"
    )]
    InvalidContainerUrl,
    #[error("the name of a storage account must consist of 3 to 24 lowercase letters and digits")]
    InvalidAccountName,
    #[error(
        "the name of a container must consist of 3 to 63 lowercase letters, digits and single \
         hyphens"
    )]
    InvalidContainerName,
    #[error("AZURE_STORAGE_CONNECTION_STRING has no AccountKey or SharedAccessSignature")]
    IncompleteConnectionString,
    #[error("AZURE_STORAGE_CONNECTION_STRING is not for the account {account}")]
    OtherAccount { account: String },
    #[error("the account key is not valid Base64")]
    InvalidAccountKey,
    #[error("a SAS token must be the query string of a SAS URL, such as sv=…&sp=…&sig=…")]
    InvalidSasToken,
    #[error(
        "an http:// endpoint for Azure Blob Storage needs an account key or a SAS token: set \
         AZURE_STORAGE_KEY"
    )]
    IdentityWithoutTls,
    #[error("{proof} requires AZURE_CLIENT_ID and AZURE_TENANT_ID")]
    IncompleteIdentity { proof: &'static str },
    #[error("GOOGLE_OAUTH_ACCESS_TOKEN contains spaces or non-ASCII characters")]
    InvalidAccessToken,
    #[error(
        "there are no credentials for Google Cloud Storage: set GOOGLE_APPLICATION_CREDENTIALS \
         to the key file of a service account"
    )]
    NoGoogleCredentials,
    #[error("expected the path of Google's credentials file, not its contents")]
    InlineCredentials,
    #[error("cannot read the credentials file {path}: {source}")]
    UnreadableCredentials { path: String, source: io::Error },
    #[error(
        "{path} is not a JSON credentials file of the type service_account or authorized_user; \
         workload identity federation (external_account) is not supported"
    )]
    UnsupportedCredentials { path: String },
}
