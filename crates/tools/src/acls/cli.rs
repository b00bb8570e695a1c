//! The `kafka-acls.sh` options and their valid combinations.

use ottla_client::admin::AclOperation;
use ottla_cluster_view::permissions::operation_name;
use ottla_tool_options::options::{EarlyExit, Options, Parser};

const ABOUT: &str = "This tool helps to manage acls on kafka.";

/// Declares all options.
pub(super) fn parser() -> Parser {
    let mut parser = Parser::new();
    declare_connection_options(&mut parser);
    parser.flag("add", "Indicates you are trying to add ACLs.");
    parser.flag("remove", "Indicates you are trying to remove ACLs.");
    parser.flag(
        "list",
        "List ACLs for the specified resource, use --topic <topic> or --group <group> or --cluster to specify \
         a resource.",
    );
    parser.flag("force", "Assume Yes to all queries and do not prompt.");
    declare_resource_options(&mut parser);
    declare_entry_options(&mut parser);
    declare_role_options(&mut parser);
    parser
}

fn declare_connection_options(parser: &mut Parser) {
    let servers = "A list of host/port pairs to use for establishing the connection to the Kafka cluster. This \
                   list should be in the form host1:port1,host2:port2,... This config is required for acl \
                   management using admin client API.";
    parser.value("bootstrap-server", servers).described_as("server to connect to");
    parser.value("bootstrap-controller", servers).described_as("controller to connect to");
    parser
        .optional_value(
            "command-config",
            "A property file containing configs to be passed to Admin Client.",
        )
        .described_as("command-config");
}

fn declare_resource_options(parser: &mut Parser) {
    parser
        .value(
            "topic",
            "topic to which ACLs should be added or removed. A value of '*' indicates ACL should apply to all \
             topics.",
        )
        .described_as("topic");
    parser.flag("cluster", "Add/Remove cluster ACLs.");
    parser
        .value(
            "group",
            "Consumer Group to which the ACLs should be added or removed. A value of '*' indicates the ACLs \
             should apply to all groups.",
        )
        .described_as("group");
    parser
        .value(
            "transactional-id",
            "The transactionalId to which ACLs should be added or removed. A value of '*' indicates the ACLs \
             should apply to all transactionalIds.",
        )
        .described_as("transactional-id");
    parser
        .value(
            "delegation-token",
            "Delegation token to which ACLs should be added or removed. A value of '*' indicates ACL should \
             apply to all tokens.",
        )
        .described_as("delegation-token");
    parser
        .value(
            "user-principal",
            "Specifies a user principal as a resource in relation with the operation. For instance one could \
             grant CreateTokens or DescribeTokens permission on a given user principal.",
        )
        .described_as("user-principal");
    parser
        .value(
            "resource-pattern-type",
            "The type of the resource pattern or pattern filter. When adding acls, this should be a specific \
             pattern type, e.g. 'literal' or 'prefixed'. When listing or removing acls, a specific pattern \
             type can be used to list or remove acls from specific resource patterns, or use the filter values \
             of 'any' or 'match', where 'any' will match any pattern type, but will match the resource name \
             exactly, where as 'match' will perform pattern matching to list or remove all acls that affect \
             the supplied resource(s). WARNING: 'match', when used in combination with the '--remove' switch, \
             should be used with care.",
        )
        .value_type("ANY|MATCH|LITERAL|PREFIXED")
        .defaults_to("LITERAL");
}

fn declare_entry_options(parser: &mut Parser) {
    let mut operations: Vec<String> =
        AclOperation::ALL.iter().copied().map(operation_name).collect();
    operations.sort();
    parser
        .value(
            "operation",
            format!(
                "Operation that is being allowed or denied. Valid operation names are: \n\t{}\n",
                operations.join("\n\t")
            ),
        )
        .defaults_to("All");
    parser
        .value(
            "allow-principal",
            "principal is in principalType:name format. Note that principalType must be supported by the \
             Authorizer being used. For example, User:'*' is the wild card indicating all users.",
        )
        .described_as("allow-principal");
    parser
        .value(
            "deny-principal",
            "principal is in principalType:name format. By default anyone not added through --allow-principal \
             is denied access. You only need to use this option as negation to already allowed set. Note that \
             principalType must be supported by the Authorizer being used. For example if you wanted to allow \
             access to all users in the system but not test-user you can define an ACL that allows access to \
             User:'*' and specify --deny-principal=User:test@EXAMPLE.COM. AND PLEASE REMEMBER DENY RULES TAKES \
             PRECEDENCE OVER ALLOW RULES.",
        )
        .described_as("deny-principal");
    parser
        .optional_value(
            "principal",
            "List ACLs for the specified principal. principal is in principalType:name format. Note that \
             principalType must be supported by the Authorizer being used. Multiple --principal option can be \
             passed.",
        )
        .described_as("principal");
    declare_host_options(parser);
}

fn declare_host_options(parser: &mut Parser) {
    for (name, listed, effect) in [
        ("allow-host", "--allow-principal will have access", "allows"),
        ("deny-host", "--deny-principal will be denied access", "denies"),
    ] {
        let principals = listed.split(' ').next().unwrap_or_default();
        let description = format!(
            "Host from which principals listed in {listed}. If you have specified {principals} then the \
             default for this option will be set to '*' which {effect} access from all hosts."
        );
        parser.value(name, description).described_as(name);
    }
}

fn declare_role_options(parser: &mut Parser) {
    parser.flag(
        "producer",
        "Convenience option to add/remove ACLs for producer role. This will generate ACLs that allows \
         WRITE,DESCRIBE and CREATE on topic.",
    );
    parser.flag(
        "consumer",
        "Convenience option to add/remove ACLs for consumer role. This will generate ACLs that allows \
         READ,DESCRIBE on topic and READ on group.",
    );
    parser.flag(
        "idempotent",
        "Enable idempotence for the producer. This should be used in combination with the --producer option. \
         Note that idempotence is enabled automatically if the producer is authorized to a particular \
         transactional-id.",
    );
}

/// Rejects invalid combinations of options.
pub(super) fn check(options: &Options<'_>) -> Result<(), EarlyExit> {
    options.help_or_version(ABOUT)?;
    let has = |name| options.has(name);
    let reject = |message: &str| Err(options.usage(message));
    match (has("bootstrap-server"), has("bootstrap-controller")) {
        (true, true) => {
            return reject(
                "Only one of --bootstrap-server or --bootstrap-controller must be specified",
            );
        }
        (false, false) => {
            return reject("One of --bootstrap-server or --bootstrap-controller must be specified");
        }
        _ => {}
    }
    if ["add", "remove", "list"].into_iter().filter(|action| has(action)).count() != 1 {
        return reject("Command must include exactly one action: --list, --add, --remove. ");
    }
    let changes =
        ["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"];
    options.forbid_with("list", &changes)?;
    for shortcut in ["producer", "consumer"] {
        options.forbid_with(shortcut, &["operation", "deny-principal", "deny-host"])?;
    }
    if has("principal") && !has("list") {
        return reject("The --principal option is only available if --list is set");
    }
    if has("producer") && !has("topic") {
        return reject("With --producer you must specify a --topic");
    }
    if has("idempotent") && !has("producer") {
        return reject("The --idempotent option is only available if --producer is set");
    }
    let has_producer_resource = !has("producer") && (has("cluster") || has("transactional-id"));
    if has("consumer") && (!has("topic") || !has("group") || has_producer_resource) {
        return reject(
            "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id \
             option should be specified.",
        );
    }
    Ok(())
}
