//! The subcommand's entry point and its actions: add, remove and list.

use std::process::ExitCode;

use ottla_client::admin::{Acl, AclFilter, Admin};
use ottla_client::{ApiError, Error};
use ottla_tool_options::connect;
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::{EarlyExit, Options, finish};
use ottla_tool_options::{old_options, output};

use super::arguments::{self, ArgumentError};
use super::cli;
use super::display::{Resource, format_entries, format_entry, group_by_resource};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    finish(acls(&old_options::translate(arguments)))
}

/// The reason an action stopped early.
enum AclCommandError {
    /// A runtime error, with Java's message.
    Failed(String),
    /// A usage error, or standard output was closed.
    Stopped(EarlyExit),
}

impl From<EarlyExit> for AclCommandError {
    fn from(exit: EarlyExit) -> Self {
        Self::Stopped(exit)
    }
}

impl From<Error> for AclCommandError {
    fn from(error: Error) -> Self {
        Self::Failed(ToolError::from(error).exception)
    }
}

impl From<ApiError> for AclCommandError {
    fn from(error: ApiError) -> Self {
        Self::Failed(ToolError::from(error).exception)
    }
}

fn acls(arguments: &[String]) -> Result<(), EarlyExit> {
    let parser = cli::parser();
    let options = parser.parse(arguments).map_err(|exit| parser.usage(exit.err.trim_end()))?;
    cli::check(&options)?;
    connect::block_on(async {
        run_action(&options).await.map_err(|error| match error {
            AclCommandError::Stopped(exit) => exit,
            AclCommandError::Failed(message) => {
                let out = format!("Error while executing ACL command: {message}\n");
                EarlyExit { out, err: String::new(), code: 1 }
            }
        })
    })
}

async fn run_action(options: &Options<'_>) -> Result<(), AclCommandError> {
    let failed = |exit: EarlyExit| AclCommandError::Failed(exit.err.trim_end().to_owned());
    let mut properties =
        connect::command_config(options.value("command-config")?).map_err(failed)?;
    let servers = (options.value("bootstrap-server")?, options.value("bootstrap-controller")?);
    connect::set_bootstrap_servers(&mut properties, servers.0, servers.1);
    let admin = connect::admin(None, properties).map_err(failed)?;
    let convert_error = |error| match error {
        ArgumentError::Usage(message) => AclCommandError::Stopped(options.usage(&message)),
        ArgumentError::Runtime(message) => AclCommandError::Failed(message),
    };
    if options.has("add") {
        add(&admin, arguments::acls_to_add(options).map_err(convert_error)?).await
    } else if options.has("remove") {
        remove(
            &admin,
            arguments::acls_to_remove(options).map_err(convert_error)?,
            options.has("force"),
        )
        .await
    } else {
        let resources = arguments::resources(options).map_err(convert_error)?;
        let principals =
            arguments::parse_principals(options, "principal").map_err(convert_error)?;
        let found = group_by_resource(find(&admin, &resources).await?);
        if principals.is_empty() {
            return print(&found, |_| true);
        }
        for principal in principals {
            output::line(format_args!("ACLs for principal `{principal}`"))?;
            print(&found, |acl| *acl.principal == *principal.as_str())?;
        }
        Ok(())
    }
}

async fn add(
    admin: &Admin,
    resource_acls: Vec<(Resource, Vec<Acl>)>,
) -> Result<(), AclCommandError> {
    for (resource, acls) in resource_acls {
        let current = admin.describe_acls(&resource.filter()).await?;
        let (old, new): (Vec<Acl>, Vec<Acl>) =
            acls.into_iter().partition(|acl| current.contains(acl));
        for acl in &old {
            let entry = format_entry(acl);
            output::line(format_args!("Acl (pattern={resource}, entry={entry}) already exists."))?;
        }
        if new.is_empty() {
            continue;
        }
        let listed = format_entries(&new);
        output::line(format_args!("Adding ACLs for resource `{resource}`: \n {listed}\n"))?;
        for (_, result) in admin.create_acls(&new).await? {
            result?;
        }
    }
    Ok(())
}

async fn remove(
    admin: &Admin,
    resource_acls: Vec<(Resource, Vec<Acl>)>,
    is_forced: bool,
) -> Result<(), AclCommandError> {
    for (resource, acls) in resource_acls {
        let question = match acls.as_slice() {
            [] => format!("delete all ACLs for resource filter `{resource}`? (y/n)"),
            acls => {
                let listed = format_entries(acls);
                format!("remove ACLs: \n {listed}\n from resource filter `{resource}`? (y/n)")
            }
        };
        if !is_forced && !output::is_confirmed(&format!("Are you sure you want to {question}"))? {
            continue;
        }
        let entry_filter = |acl: &Acl| AclFilter {
            principal: Some(acl.principal.to_string()),
            host: Some(acl.host.to_string()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
            ..resource.filter()
        };
        let filters = match acls.as_slice() {
            [] => vec![resource.filter()],
            acls => acls.iter().map(entry_filter).collect(),
        };
        for result in admin.delete_acls(&filters).await? {
            result?;
        }
    }
    Ok(())
}

/// Returns the ACLs for `resources`, or all ACLs if the list is empty.
async fn find(admin: &Admin, resources: &[Resource]) -> Result<Vec<Acl>, Error> {
    if resources.is_empty() {
        return admin.describe_acls(&AclFilter::ANY).await;
    }
    let mut found = Vec::new();
    for resource in resources {
        found.extend(admin.describe_acls(&resource.filter()).await?);
    }
    Ok(found)
}

fn print(
    found: &[(Resource, Vec<Acl>)],
    is_selected: impl Fn(&Acl) -> bool,
) -> Result<(), AclCommandError> {
    for (resource, acls) in found {
        let selected: Vec<&Acl> = acls.iter().filter(|acl| is_selected(acl)).collect();
        if !selected.is_empty() {
            let listed = format_entries(selected);
            output::line(format_args!("Current ACLs for resource `{resource}`:\n{listed}\n"))?;
        }
    }
    Ok(())
}
