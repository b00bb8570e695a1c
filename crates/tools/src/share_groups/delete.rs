//! `--delete` and `--delete-offsets`.

use ottla_client::Error;
use ottla_client::admin::Admin;
use ottla_tool_options::connect;
use ottla_tool_options::options::Options;
use ottla_tool_options::output;

use super::list;
use crate::group_tools::error::{GroupCommandError, print_error, report_undeleted};

/// The package of the Java exceptions that the tool prints.
const ERRORS_PACKAGE: &str = "org.apache.kafka.common.errors";

/// Deletes groups that have no members.
pub(super) async fn delete_groups(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let known = list::groups(admin, Vec::new()).await?;
    let mut deleted = Vec::new();
    let mut failed = Vec::new();
    for group in list::selected_groups(admin, options).await? {
        let state = known.iter().find(|known| known.group_id == group).map(|known| &*known.state);
        let result = match state {
            None => Err(format!(
                "{ERRORS_PACKAGE}.GroupIdNotFoundException: Group '{group}' is not a share group."
            )),
            Some("Empty") => delete(admin, &group).await,
            Some(_) => Err(format!(
                "{ERRORS_PACKAGE}.GroupNotEmptyException: Share group '{group}' is not EMPTY."
            )),
        };
        match result {
            Ok(()) => deleted.push(format!("'{group}'")),
            Err(reason) => failed.push((group, reason)),
        }
    }
    let deleted = deleted.join(", ");
    if failed.is_empty() {
        return Ok(output::line(format!(
            "Deletion of requested share groups ({deleted}) was successful."
        ))?);
    }
    report_undeleted("share", &failed)?;
    if !deleted.is_empty() {
        output::line(format!("\nThese share groups were deleted successfully: {deleted}"))?;
    }
    Ok(())
}

async fn delete(admin: &Admin, group: &str) -> Result<(), String> {
    let result = admin.delete_groups(&[group.to_owned()]).await;
    let action_result = result.and_then(|results| {
        let error = results.into_iter().find_map(|(_, result)| result.err());
        error.map_or(Ok(()), |error| Err(Error::Api(error)))
    });
    action_result.map_err(|error| connect::exception(&error))
}

/// Deletes a group's offsets for the given topics.
pub(super) async fn delete_offsets(
    admin: &Admin,
    options: &Options<'_>,
) -> Result<(), GroupCommandError> {
    let group = options.value("group")?.unwrap_or_default();
    let mut topics = options.values("topic").to_vec();
    topics.sort();
    topics.dedup();
    let deleted = match admin.delete_share_group_offsets(group, &topics).await {
        Err(Error::Api(error)) => Err(error),
        result => result.map_err(GroupCommandError::wrapped)?,
    };
    let results = match deleted {
        Ok(results) => results,
        Err(error) => {
            print_error(&connect::message(&Error::Api(error.clone())))?;
            topics.into_iter().map(|topic| (topic, Err(error.clone()))).collect()
        }
    };
    let width = results.iter().map(|(topic, _)| topic.chars().count()).fold(15, usize::max);
    output::line(format!("\n{:<width$} STATUS", "TOPIC"))?;
    for (topic, result) in results {
        let status = match result {
            Ok(()) => "Successful".to_owned(),
            Err(error) => format!("Error: {}", connect::message(&Error::Api(error))),
        };
        output::line(format!("{topic:<width$} {status}"))?;
    }
    Ok(())
}
