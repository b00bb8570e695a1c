//! A cluster's initial quorum: the voters, with their directory IDs and addresses.

use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{CONTROLLER_QUORUM_VOTERS, NODE_ID, PROCESS_ROLES};
use ottla_node::controller::bootstrap::{Voter, own_voter};
use ottla_tool_options::options::{Arguments, EarlyExit};

use super::directories::random_id;

/// Source of the quorum's voters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Quorum {
    /// The `controller.quorum.voters` setting.
    Static,
    /// The metadata log. `None` if this node is not formatted with the initial voters.
    Dynamic(Option<Vec<Voter>>),
}

impl Quorum {
    /// Determines the quorum from the command line and the configuration.
    pub(super) fn choose(arguments: &Arguments, config: &ServerConfig) -> Result<Self, EarlyExit> {
        let is_controller = config.list(PROCESS_ROLES).iter().any(|role| role == "controller");
        let has_voters = !config.list(CONTROLLER_QUORUM_VOTERS).is_empty();
        let initial = arguments.value("initial-controllers");
        let standalone = arguments.has("standalone");
        if has_voters && (standalone || initial.is_some()) {
            return Err(EarlyExit::error(
                "You cannot specify controller.quorum.voters and format the node with \
                 --initial-controllers or --standalone. If you want to use dynamic quorum, please remove \
                 controller.quorum.voters and specify controller.quorum.bootstrap.servers instead.",
            ));
        }
        if let Some(list) = initial {
            let voters = list.split(',').map(str::trim).filter(|entry| !entry.is_empty());
            return Ok(Self::Dynamic(Some(voters.map(parse).collect::<Result<_, EarlyExit>>()?)));
        }
        if standalone {
            if !is_controller {
                return Err(EarlyExit::error("You can only use --standalone on a controller."));
            }
            return Ok(Self::Dynamic(Some(vec![own(config)])));
        }
        if arguments.has("no-initial-controllers") {
            return Ok(if has_voters { Self::Static } else { Self::Dynamic(None) });
        }
        if is_controller && !has_voters {
            return Err(EarlyExit::error(
                "Because controller.quorum.voters is not set on this controller, you must specify one of \
                 the following: --standalone, --initial-controllers, or --no-initial-controllers.",
            ));
        }
        Ok(if has_voters { Self::Static } else { Self::Dynamic(None) })
    }

    /// Returns the voters to write to the bootstrap snapshot.
    pub(super) fn voters(&self) -> &[Voter] {
        match self {
            Self::Dynamic(Some(voters)) => voters,
            _ => &[],
        }
    }
}

/// Describes this node as the only voter.
fn own(config: &ServerConfig) -> Voter {
    let id = config.number(NODE_ID).and_then(|id| i32::try_from(id).ok()).unwrap_or(1);
    own_voter(config, NodeId(id), random_id())
}

/// Parses `id@host:port:directory`.
fn parse(text: &str) -> Result<Voter, EarlyExit> {
    let invalid = |why: &str| EarlyExit::error(why);
    let (id, rest) =
        text.split_once('@').ok_or_else(|| invalid("No @ found in dynamic voter string."))?;
    let id: NodeId =
        id.parse().map_err(|_| invalid("Failed to parse node id in dynamic voter string."))?;
    if !id.is_valid() {
        return Err(EarlyExit::error(format!(
            "Invalid negative node id {id} in dynamic voter string."
        )));
    }
    let (host, rest) = match rest.strip_prefix('[') {
        Some(rest) => rest.split_once("]:").ok_or_else(|| {
            invalid("Hostname began with left bracket, but no right bracket was found.")
        })?,
        None => rest
            .split_once(':')
            .ok_or_else(|| invalid("No colon following hostname could be found."))?,
    };
    let (port, directory) =
        rest.split_once(':').ok_or_else(|| invalid("No colon following port could be found."))?;
    let port =
        port.parse().map_err(|_| invalid("Failed to parse port in dynamic voter string."))?;
    let directory = directory
        .parse()
        .map_err(|_| invalid("Failed to parse directory ID in dynamic voter string."))?;
    Ok(Voter { id, directory, host: host.to_owned(), port })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn voters_are_parsed_or_rejected() {
        let voter = parse("2@[::1]:8082:JEXY6aqzQY-32P5TStzaFg").expect("valid");
        assert_eq!((voter.id, voter.host.as_str(), voter.port), (NodeId(2), "::1", 8082));
        for wrong in
            ["2", "x@h:1:JEXY6aqzQY-32P5TStzaFg", "2@h", "2@h:1", "2@h:x:y", "2@[h:1", "2@h:1:z"]
        {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
