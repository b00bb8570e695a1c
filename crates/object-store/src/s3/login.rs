//! The choice of credentials, in the order of Amazon's own clients.

use std::collections::BTreeMap;
use std::io::ErrorKind;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};

use crate::{Credentials, Environment, Secret, StoreSettings};

/// Variables that name a service for credentials, or what it needs.
const SERVICES: [(&str, Key); 8] = [
    ("AWS_WEB_IDENTITY_TOKEN_FILE", Key::WebIdentityTokenFile),
    ("AWS_ROLE_ARN", Key::RoleArn),
    ("AWS_ROLE_SESSION_NAME", Key::RoleSessionName),
    ("AWS_ENDPOINT_URL_STS", Key::StsEndpoint),
    ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", Key::ContainerCredentialsRelativeUri),
    ("AWS_CONTAINER_CREDENTIALS_FULL_URI", Key::ContainerCredentialsFullUri),
    ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", Key::ContainerAuthorizationTokenFile),
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT", Key::MetadataEndpoint),
];

/// Variables of which one is set where a web identity or a container has a role.
const ROLES: [&str; 3] = [
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
];

pub(super) fn add(
    mut builder: AmazonS3Builder,
    settings: &StoreSettings,
) -> Result<AmazonS3Builder, String> {
    let environment = &settings.environment;
    let given = settings.credentials.clone();
    let access_key = match given.or_else(|| access_key(|name| environment.get(name))) {
        None => of_profile(environment)?,
        found => found,
    };
    if let Some(Credentials { key_id, secret, session_token }) = access_key {
        // Both go into headers.
        let token = session_token.as_ref().map_or("", |token| token.0.as_str());
        if !key_id.chars().chain(token.chars()).all(|letter| letter.is_ascii_graphic()) {
            return Err("the access key for S3 has spaces, or characters beyond ASCII".to_owned());
        }
        let builder = builder.with_access_key_id(key_id).with_secret_access_key(secret.0);
        return Ok(session_token.into_iter().fold(builder, |all, token| all.with_token(token.0)));
    }
    let is_instance_off = environment.get("AWS_EC2_METADATA_DISABLED");
    if is_instance_off.is_some_and(|value| value.eq_ignore_ascii_case("true"))
        && ROLES.iter().all(|name| environment.get(name).is_none())
    {
        return Err(
            "there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                .to_owned(),
        );
    }
    for (name, key) in SERVICES {
        if let Some(value) = environment.get(name) {
            builder = builder.with_config(key, value.trim_end_matches('/'));
        }
    }
    Ok(builder)
}

/// The key in variables, or in a profile, which has the same names.
fn access_key<'v>(value: impl Fn(&str) -> Option<&'v str>) -> Option<Credentials> {
    let secret = |name| value(name).map(|text| Secret(text.to_owned()));
    Some(Credentials {
        key_id: value("AWS_ACCESS_KEY_ID")?.to_owned(),
        secret: secret("AWS_SECRET_ACCESS_KEY")?,
        session_token: secret("AWS_SESSION_TOKEN"),
    })
}

/// The key in the profile file. A profile that is named must have one: another identity is not taken in its place.
fn of_profile(environment: &Environment) -> Result<Option<Credentials>, String> {
    let named = environment.get("AWS_SHARED_CREDENTIALS_FILE").map(str::to_owned);
    let path = named.or_else(|| Some(format!("{}/.aws/credentials", environment.get("HOME")?)));
    let text = match path.as_ref().map(|path| (path, std::fs::read_to_string(path))) {
        Some((_, Ok(text))) => text,
        Some((path, Err(error))) if error.kind() != ErrorKind::NotFound => {
            return Err(format!("cannot read {path}: {error}"));
        }
        _ => String::new(),
    };
    let profile = environment.get("AWS_PROFILE");
    let values = section(&text, profile.unwrap_or("default"));
    match (access_key(|name| values.get(name).copied()), profile) {
        (None, Some(profile)) => Err(format!(
            "the profile {profile} has no aws_access_key_id and aws_secret_access_key in {}",
            path.as_deref().unwrap_or("~/.aws/credentials")
        )),
        (found, _) => Ok(found),
    }
}

/// Values of one `[section]`, by their names in capitals.
fn section<'t>(text: &'t str, name: &str) -> BTreeMap<String, &'t str> {
    let (mut values, mut is_inside) = (BTreeMap::new(), false);
    for line in text.trim_start_matches('\u{feff}').lines().map(str::trim) {
        if let Some(head) = line.strip_prefix('[') {
            is_inside = head.split(']').next().map(str::trim) == Some(name);
        } else if let Some((key, value)) = line.split_once('=').filter(|_| is_inside) {
            let value = value.split_whitespace().next().unwrap_or_default();
            values.insert(key.trim().to_ascii_uppercase(), value);
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_come_before_variables_and_those_before_the_profile() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let profiles = "[default]\r\naws_access_key_id = usual # first\r\naws_secret_access_key=s\r\n\
                        [ other ]\naws_access_key_id=other\naws_secret_access_key=s\n[empty]\n";
        std::fs::write(file.path(), profiles).expect("written");
        let key_id = |given: Option<&str>, variables: &[(&str, &str)]| {
            let path = ("AWS_SHARED_CREDENTIALS_FILE", file.path().to_str().expect("UTF-8"));
            let environment = Environment::new([path].iter().chain(variables).copied());
            let mut settings = StoreSettings::new("s3://bucket", environment);
            settings.credentials = given.and_then(|given| access_key(|_| Some(given)));
            let builder = add(AmazonS3Builder::new(), &settings)?;
            Ok::<_, String>(builder.get_config_value(&Key::AccessKeyId).unwrap_or_default())
        };
        let variables = [("AWS_ACCESS_KEY_ID", "variable"), ("AWS_SECRET_ACCESS_KEY", "s")];
        assert_eq!(key_id(Some("given"), &variables).as_deref(), Ok("given"));
        assert_eq!(key_id(None, &variables).as_deref(), Ok("variable"));
        assert_eq!(key_id(None, &[]).as_deref(), Ok("usual"));
        assert_eq!(key_id(None, &[("AWS_PROFILE", "other")]).as_deref(), Ok("other"));
        assert!(key_id(None, &[("AWS_PROFILE", "empty")]).is_err());
        assert!(key_id(Some("line\nbreak"), &[]).is_err());
        let none =
            [("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"), ("AWS_EC2_METADATA_DISABLED", "true")];
        assert!(key_id(None, &none).is_err());
    }
}
