//! The subcommand's entry point and its actions: create, renew, expire and describe.

use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ottla_client::admin::{Admin, DelegationToken, NewDelegationToken, Principal};
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{EarlyExit, Options, finish};
use ottla_tool_options::output;

use super::cli;
use crate::local_time::date;

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(delegation_tokens(arguments))
}

fn delegation_tokens(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let options = parser.parse(arguments)?;
    let action = cli::action(&options)?;
    let properties = connect::command_config(options.value("command-config")?)?;
    connect::block_on(async {
        let admin = connect::admin(options.value("bootstrap-server")?, properties)?;
        let result = match action {
            "create" => create(&admin, &options).await,
            "describe" => describe(&admin, &options).await,
            "renew" => renew(&admin, &options).await,
            _ => expire(&admin, &options).await,
        };
        result.map_err(|failure| EarlyExit::error(failure.exception))
    })
}

async fn create(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let renewers = principals(options, "renewer-principal")?;
    let lifetime_max_ms = period(options, "max-life-time-period")?;
    let listed = format_principals(&renewers);
    output::line(format_args!(
        "Calling create token operation with renewers :{listed} , max-life-time-period :{lifetime_max_ms}"
    ))?;
    let owner = principals(options, "owner-principal")?.into_iter().next();
    let token = NewDelegationToken { owner, renewers, lifetime_max_ms };
    let token = admin.create_delegation_token(&token).await?;
    output::line(format_args!("Created delegation token with tokenId : {}", token.token_id))?;
    Ok(output::text(table(&[token]))?)
}

async fn describe(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let owners = principals(options, "owner-principal")?;
    output::line(match owners.as_slice() {
        [] => "Calling describe token operation for current user.".to_owned(),
        owners => {
            format!("Calling describe token operation for owners: {}", format_principals(owners))
        }
    })?;
    // If no owners are given, the Apache tool sends an empty owner list and therefore never shows
    // any tokens.
    let owners = (!owners.is_empty()).then_some(owners.as_slice());
    let tokens = admin.describe_delegation_tokens(owners).await?;
    output::text(format_args!("Total number of tokens : {}", tokens.len()))?;
    Ok(output::text(table(&tokens))?)
}

async fn renew(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let hmac = options.value("hmac")?;
    let period_ms = period(options, "renew-time-period")?;
    let hmac = hmac.unwrap_or_default();
    output::line(format_args!(
        "Calling renew token operation with hmac :{hmac} , renew-time-period :{period_ms}"
    ))?;
    let expiry_ms = admin.renew_delegation_token(&decode_hmac(hmac)?, period_ms).await?;
    print_completed("renew", expiry_ms)
}

async fn expire(admin: &Admin, options: &Options<'_>) -> Result<(), ToolError> {
    let hmac = options.value("hmac")?;
    let period_ms = period(options, "expiry-time-period")?;
    let hmac = hmac.unwrap_or_default();
    output::line(format_args!(
        "Calling expire token operation with hmac :{hmac} , expire-time-period :{period_ms}"
    ))?;
    let expiry_ms = admin.expire_delegation_token(&decode_hmac(hmac)?, period_ms).await?;
    print_completed("expire", expiry_ms)
}

fn print_completed(operation: &str, expiry_ms: i64) -> Result<(), ToolError> {
    // The Apache tool prints no trailing newline.
    let end = if Mode::current() == Mode::Apache { "" } else { "\n" };
    let date = date(expiry_ms);
    Ok(output::text(format_args!(
        "Completed {operation} operation. New expiry date : {date}{end}"
    ))?)
}

fn principals(options: &Options<'_>, name: &str) -> Result<Vec<Principal>, ToolError> {
    let parsed = options.values(name).iter().map(|text| text.trim().parse());
    parsed
        .collect::<Result<_, _>>()
        .map_err(|error: ottla_security::NotAPrincipal| plain_error(error))
}

fn period(options: &Options<'_>, name: &str) -> Result<i64, ToolError> {
    let period = options.number(name).map_err(|exit| plain_error(exit.err.trim_end()))?;
    period
        .ok_or_else(|| plain_error(format_args!("Option {name} requires a number of milliseconds")))
}

/// Decodes a base64 string, with Java's error messages.
fn decode_hmac(hmac: &str) -> Result<Vec<u8>, ToolError> {
    if hmac.len() == 1 {
        return Err(plain_error("Input byte[] should at least have 2 bytes for base64 bytes"));
    }
    BASE64.decode(hmac).map_err(|error| match error {
        base64::DecodeError::InvalidByte(_, byte) => {
            plain_error(format_args!("Illegal base64 character {byte:x}"))
        }
        error => plain_error(error),
    })
}

/// Creates a failure that is printed without an exception class.
fn plain_error(message: impl std::fmt::Display) -> ToolError {
    let message = message.to_string();
    ToolError { exception: message.clone(), message }
}

fn format_principals(principals: &[Principal]) -> String {
    let names: Vec<&str> = principals.iter().map(Principal::as_str).collect();
    format!("[{}]", names.join(", "))
}

/// Formats one line per token, each preceded by an empty line.
fn table(tokens: &[DelegationToken]) -> String {
    let row = |[id, hmac, owner, requester, renewers, issued, expires, max]: [&str; 8]| {
        format!(
            "\n{id:<15} {hmac:<30} {owner:<15} {requester:<15} {renewers:<25} {issued:<15} {expires:<15} {max:<15}\n"
        )
    };
    let mut text = row([
        "TOKENID",
        "HMAC",
        "OWNER",
        "REQUESTER",
        "RENEWERS",
        "ISSUEDATE",
        "EXPIRYDATE",
        "MAXDATE",
    ]);
    for token in tokens {
        text.push_str(&row([
            &token.token_id,
            &BASE64.encode(&token.hmac),
            token.owner.as_str(),
            token.requester.as_str(),
            &format_principals(&token.renewers),
            &date(token.issued_ms),
            &date(token.expires_ms),
            &date(token.max_ms),
        ]));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::decode_hmac;

    #[test]
    fn malformed_secrets_return_javas_error_message() {
        for (text, expected) in [
            ("AAAA", Ok(3)),
            ("!", Err("Input byte[] should at least have 2 bytes for base64 bytes")),
            ("AA!A", Err("Illegal base64 character 21")),
        ] {
            let found =
                decode_hmac(text).map(|bytes| bytes.len()).map_err(|failure| failure.message);
            assert_eq!(found, expected.map_err(str::to_owned), "{text}");
        }
    }
}
