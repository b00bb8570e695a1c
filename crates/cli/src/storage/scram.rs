//! `--add-scram`: the initial SCRAM credentials for a new cluster.

use ottla_metadata::MetadataVersion;
use ottla_node::controller::bootstrap::scram::parse;
use ottla_tool_options::options::EarlyExit;
use ottla_wire::messages::UserScramCredentialRecord;
use ottla_world::OsRandom;

/// The first metadata version whose log can hold credentials: 3.5-IV2.
const FIRST_VERSION: MetadataVersion = MetadataVersion(11);

/// Parses arguments such as `SCRAM-SHA-256=[name=alice,password=alice-secret]`.
pub(super) fn credentials(
    arguments: &[String],
    version: MetadataVersion,
) -> Result<Vec<UserScramCredentialRecord>, EarlyExit> {
    let records: Vec<_> = arguments
        .iter()
        .map(|argument| {
            parse(argument, &OsRandom).map_err(|error| EarlyExit::error(error.to_string()))
        })
        .collect::<Result<_, EarlyExit>>()?;
    if !records.is_empty() && version < FIRST_VERSION {
        let message = "SCRAM is only supported in metadata.version 3.5-IV2 or later.";
        return Err(EarlyExit::error(message));
    }
    Ok(records)
}

/// Formats the record as Java prints it, with the secrets hidden.
pub(super) fn describe(record: &UserScramCredentialRecord) -> String {
    let UserScramCredentialRecord { name, mechanism, iterations, .. } = record;
    format!(
        "UserScramCredentialRecord(name='{name}', mechanism={mechanism}, salt=[hidden], storedKey=[hidden], \
         serverKey=[hidden], iterations={iterations})"
    )
}
