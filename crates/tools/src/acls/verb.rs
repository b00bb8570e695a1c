//! The subcommand's entry point and its actions: add, remove and list.

use std::io;
use std::process::ExitCode;

use ottla_client::admin::{Acl, AclFilter, Admin};
use ottla_client::{ApiError, Error};
use ottla_tool_options::connect;
use ottla_tool_options::failure::Failure;
use ottla_tool_options::options::{Options, Stop, end};
use ottla_tool_options::{old_options, output};

use super::declared;
use super::named::{self, Mistake};
use super::shown::{Resource, by_resource, entries, entry};

/// Runs the subcommand.
pub fn run(arguments: &[String]) -> ExitCode {
    end(acls(&old_options::translate(arguments)))
}

/// The reason an action stopped early.
enum Trouble {
    /// A runtime error, with Java's message.
    Failed(String),
    /// A usage error, or standard output was closed.
    Stopped(Stop),
}

impl From<Stop> for Trouble {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Failed(Failure::from(error).exception)
    }
}

impl From<ApiError> for Trouble {
    fn from(error: ApiError) -> Self {
        Self::Failed(Failure::from(error).exception)
    }
}

fn acls(arguments: &[String]) -> Result<(), Stop> {
    let parser = declared::parser();
    let options = parser.parse(arguments).map_err(|stop| parser.usage(stop.err.trim_end()))?;
    declared::check(&options)?;
    connect::block_on(async {
        act(&options).await.map_err(|trouble| match trouble {
            Trouble::Stopped(stop) => stop,
            Trouble::Failed(message) => {
                let out = format!("Error while executing ACL command: {message}\n");
                Stop { out, err: String::new(), code: 1 }
            }
        })
    })
}

async fn act(options: &Options<'_>) -> Result<(), Trouble> {
    let failed = |stop: Stop| Trouble::Failed(stop.err.trim_end().to_owned());
    let mut properties =
        connect::command_config(options.text("command-config")?).map_err(failed)?;
    let servers = (options.text("bootstrap-server")?, options.text("bootstrap-controller")?);
    connect::name_servers(&mut properties, servers.0, servers.1);
    let admin = connect::admin(None, properties).map_err(failed)?;
    let told = |mistake| match mistake {
        Mistake::Usage(message) => Trouble::Stopped(options.usage(&message)),
        Mistake::Work(message) => Trouble::Failed(message),
    };
    if options.has("add") {
        add(&admin, named::to_add(options).map_err(told)?).await
    } else if options.has("remove") {
        remove(&admin, named::to_remove(options).map_err(told)?, options.has("force")).await
    } else {
        let resources = named::resources(options).map_err(told)?;
        let principals = named::parsed(options, "principal").map_err(told)?;
        let found = by_resource(find(&admin, &resources).await?);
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

async fn add(admin: &Admin, named: Vec<(Resource, Vec<Acl>)>) -> Result<(), Trouble> {
    for (resource, acls) in named {
        let present = admin.describe_acls(&resource.filter()).await?;
        let (old, new): (Vec<Acl>, Vec<Acl>) =
            acls.into_iter().partition(|acl| present.contains(acl));
        for acl in &old {
            let entry = entry(acl);
            output::line(format_args!("Acl (pattern={resource}, entry={entry}) already exists."))?;
        }
        if new.is_empty() {
            continue;
        }
        let listed = entries(&new);
        output::line(format_args!("Adding ACLs for resource `{resource}`: \n {listed}\n"))?;
        for (_, outcome) in admin.create_acls(&new).await? {
            outcome?;
        }
    }
    Ok(())
}

async fn remove(
    admin: &Admin,
    named: Vec<(Resource, Vec<Acl>)>,
    is_forced: bool,
) -> Result<(), Trouble> {
    for (resource, acls) in named {
        let question = match acls.as_slice() {
            [] => format!("delete all ACLs for resource filter `{resource}`? (y/n)"),
            acls => {
                let listed = entries(acls);
                format!("remove ACLs: \n {listed}\n from resource filter `{resource}`? (y/n)")
            }
        };
        if !is_forced && !is_confirmed(&format!("Are you sure you want to {question}"))? {
            continue;
        }
        let of_entry = |acl: &Acl| AclFilter {
            principal: Some(acl.principal.to_string()),
            host: Some(acl.host.to_string()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
            ..resource.filter()
        };
        let filters = match acls.as_slice() {
            [] => vec![resource.filter()],
            acls => acls.iter().map(of_entry).collect(),
        };
        for outcome in admin.delete_acls(&filters).await? {
            outcome?;
        }
    }
    Ok(())
}

fn is_confirmed(question: &str) -> Result<bool, Stop> {
    output::line(question)?;
    let mut answer = String::new();
    Ok(io::stdin().read_line(&mut answer).is_ok() && answer.trim_end().eq_ignore_ascii_case("y"))
}

/// Returns the ACLs of `resources`, or all ACLs if the list is empty.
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

fn print(found: &[(Resource, Vec<Acl>)], is_wanted: impl Fn(&Acl) -> bool) -> Result<(), Trouble> {
    for (resource, acls) in found {
        let wanted: Vec<&Acl> = acls.iter().filter(|acl| is_wanted(acl)).collect();
        if !wanted.is_empty() {
            let listed = entries(wanted);
            output::line(format_args!("Current ACLs for resource `{resource}`:\n{listed}\n"))?;
        }
    }
    Ok(())
}
