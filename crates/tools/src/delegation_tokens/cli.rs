//! The `kafka-delegation-tokens.sh` options and their valid combinations.

use ottla_tool_options::options::{EarlyExit, Options, Parser};

const ABOUT: &str = "This tool helps to create, renew, expire, or describe delegation tokens.";
const ACTIONS: [&str; 4] = ["create", "renew", "expire", "describe"];

/// Declares all options.
pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    parser.value("bootstrap-server", "REQUIRED: server(s) to use for bootstrapping.");
    parser.value(
        "command-config",
        "REQUIRED: A property file containing configs to be passed to Admin Client. Token management operations \
         are allowed in secure mode only. This config file is used to pass security related configs.",
    );
    parser.flag(
        "create",
        "Create a new delegation token. Use --renewer-principal option to pass renewer principals.",
    );
    parser.flag(
        "renew",
        "Renew delegation token. Use --renew-time-period option to set renew time period.",
    );
    parser.flag(
        "expire",
        "Expire delegation token. Use --expiry-time-period option to expire the token.",
    );
    parser.flag(
        "describe",
        "Describe delegation tokens for the given principals. Use --owner-principal to pass owner/renewer \
         principals. If --owner-principal option is not supplied, all the user-owned tokens and tokens where the \
         user has Describe permissions will be returned.",
    );
    for (name, who) in [("owner-principal", "owner"), ("renewer-principal", "renewer")] {
        let form = "is a Kafka principal. They should be in principalType:name format.";
        parser.optional_value(name, format!("{who} {form}"));
    }
    declare_period_options(&mut parser);
    parser.optional_value("hmac", "HMAC of the delegation token");
    parser
}

fn declare_period_options(parser: &mut Parser) {
    for (name, description) in [
        (
            "max-life-time-period",
            "Max life period for the token in milliseconds. If the value is -1, then token max life time will \
             default to the server side config value of (delegation.token.max.lifetime.ms).",
        ),
        (
            "renew-time-period",
            "Renew time period in milliseconds. If the value is -1, then the renew time period will default to \
             the server side config value of (delegation.token.expiry.time.ms).",
        ),
        (
            "expiry-time-period",
            "Expiry time period in milliseconds. If the value is -1, then the token will get invalidated \
             immediately.",
        ),
    ] {
        parser.optional_value(name, description).value_type("Long");
    }
}

/// Returns the requested action, after checking its required and forbidden options.
pub(super) fn action(options: &Options<'_>) -> Result<&'static str, EarlyExit> {
    options.help_or_version(ABOUT)?;
    let actions: Vec<&'static str> =
        ACTIONS.into_iter().filter(|action| options.has(action)).collect();
    let [action] = actions[..] else {
        return Err(options.usage(
            "Command must include exactly one action: --create, --renew, --expire or --describe",
        ));
    };
    if ottla_tool_options::profile::selected().is_none() {
        options.require(&["bootstrap-server", "command-config"])?;
    }
    let (required, forbidden): (&[&str], &[&str]) = match action {
        "create" => {
            (&["max-life-time-period"], &["hmac", "renew-time-period", "expiry-time-period"])
        }
        "renew" => (
            &["hmac", "renew-time-period"],
            &["renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"],
        ),
        "expire" => (
            &["hmac", "expiry-time-period"],
            &["max-life-time-period", "renew-time-period", "owner-principal"],
        ),
        _ => (&[], &["renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"]),
    };
    options.require(required)?;
    options.forbid_with(action, forbidden)?;
    Ok(action)
}
