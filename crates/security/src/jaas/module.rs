//! Login modules with their options.

use std::collections::BTreeMap;
use std::fmt;

use super::tokens::{Token, Tokens};

/// A login module: `CLASS required name="value" …;`
#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    /// The class that Kafka loads. It determines the mechanism.
    pub class: String,
    pub options: BTreeMap<String, String>,
}

/// A JAAS configuration error, with Kafka's message or, for files, Java's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct JaasError(pub String);

impl JaasError {
    pub(super) fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }
}

/// Prints only option names, because most values are secrets.
impl fmt::Debug for LoginModule {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {:?}", self.class, self.options.keys())
    }
}

impl LoginModule {
    /// Parses the value of `sasl.jaas.config`.
    ///
    /// # Errors
    /// Fails if the value is malformed or does not contain exactly one module.
    pub fn parse(value: &str) -> Result<Self, JaasError> {
        let mut modules = parse_modules(value)?;
        match modules.pop() {
            None => Err(JaasError::new("Login module not specified in JAAS config")),
            Some(module) if modules.is_empty() => module.checked(),
            Some(_) => Err(JaasError::new(format!(
                "JAAS config property contains {} login modules, should be 1 module",
                modules.len() + 1
            ))),
        }
    }

    /// Rejects the modules that Kafka disallows by default because they connect to other hosts.
    pub(super) fn checked(self) -> Result<Self, JaasError> {
        const FORBIDDEN: [&str; 2] = [
            "com.sun.security.auth.module.JndiLoginModule",
            "com.sun.security.auth.module.LdapLoginModule",
        ];
        if FORBIDDEN.contains(&self.class.trim()) {
            return Err(JaasError::new(format!(
                "{} is not allowed. Update System property 'org.apache.kafka.allowed.login.modules' to allow {}",
                self.class, self.class
            )));
        }
        Ok(self)
    }

    /// Returns an option's value, or `None` if it is unset.
    #[must_use]
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }
}

fn parse_modules(value: &str) -> Result<Vec<LoginModule>, JaasError> {
    let mut tokens = Tokens::new(value);
    let mut modules = Vec::new();
    while let Some(class) = tokens.next() {
        modules.push(parse_module(class, &mut tokens)?);
    }
    Ok(modules)
}

fn parse_module(class: Token, tokens: &mut Tokens<'_>) -> Result<LoginModule, JaasError> {
    let flag = tokens
        .next()
        .ok_or_else(|| JaasError::new("Login module control flag not specified in JAAS config"))?
        .into_text()
        .ok_or_else(|| {
            JaasError::new("Login module control flag is not available in the JAAS config")
        })?;
    if !is_flag(&flag) {
        let message = format!("Invalid login module control flag '{flag}' in JAAS config");
        return Err(JaasError::new(message));
    }
    let mut options = BTreeMap::new();
    loop {
        let name = match tokens.next() {
            None => return Err(JaasError::new("JAAS config entry not terminated by semi-colon")),
            Some(Token::Symbol(';')) => break,
            Some(name) => name.into_text().unwrap_or_else(|| "null".to_owned()),
        };
        let value = match tokens.next() {
            Some(Token::Symbol('=')) => tokens.next().and_then(Token::into_text),
            _ => None,
        };
        let Some(value) = value else {
            let message = format!("Value not specified for key '{name}' in JAAS config");
            return Err(JaasError::new(message));
        };
        options.insert(name, value);
    }
    Ok(LoginModule { class: class.into_text().unwrap_or_default(), options })
}

pub(super) fn is_flag(text: &str) -> bool {
    ["required", "requisite", "sufficient", "optional"]
        .iter()
        .any(|flag| flag.eq_ignore_ascii_case(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_are_read_as_people_write_them() {
        let value = "org.apache.kafka.common.security.plain.PlainLoginModule required \
             username=\"admin\" password='p;\"w' \n  user_admin=\"p\\\"w\"\tuser_o-brien=x;";
        let module = LoginModule::parse(value).expect("valid");
        assert_eq!(module.class, "org.apache.kafka.common.security.plain.PlainLoginModule");
        let option = |name| module.option(name);
        assert_eq!(option("password"), Some("p;\"w"));
        assert_eq!(option("user_admin"), Some("p\"w"));
        assert_eq!(option("user_o-brien"), Some("x"));
        assert!(!format!("{module:?}").contains("p;"), "option values must not appear in logs");
    }

    #[test]
    fn invalid_config_returns_kafkas_error_message() {
        let cases = [
            ("", "Login module not specified in JAAS config"),
            ("a.B", "Login module control flag not specified in JAAS config"),
            ("a.B maybe;", "Invalid login module control flag 'maybe' in JAAS config"),
            ("a.B ;", "Login module control flag is not available in the JAAS config"),
            ("a.B required", "JAAS config entry not terminated by semi-colon"),
            ("a.B required u=\"v\"", "JAAS config entry not terminated by semi-colon"),
            ("a.B required user;", "Value not specified for key 'user' in JAAS config"),
            ("a.B required password=123;", "Value not specified for key 'password' in JAAS config"),
            (
                "a.B required; c.D required;",
                "JAAS config property contains 2 login modules, should be 1 module",
            ),
        ];
        for (value, message) in cases {
            let error = LoginModule::parse(value).expect_err(value);
            assert_eq!(error.to_string(), message, "{value}");
        }
        let forbidden = "com.sun.security.auth.module.JndiLoginModule required;";
        let error = LoginModule::parse(forbidden).expect_err("forbidden");
        assert!(error.to_string().contains("is not allowed"), "{error}");
    }
}
