//! Classifies Redis error replies. Performs no I/O.

use ottla_connectors_common::outbound::Address;
use redis::Value;

/// Codes for errors that clear up without any change to the record or the settings.
const TRANSIENT: [&str; 11] = [
    "BUSY",
    "CLUSTERDOWN",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "UNBLOCKED",
];

/// The cause of an error.
#[derive(Debug, PartialEq, Eq)]
pub enum Cause {
    /// A temporary server condition.
    Transient,
    /// A connector or server configuration error, with a hint. Every record would get the same
    /// error.
    Settings(&'static str),
    /// The command itself.
    Command,
}

/// A cluster node's reply indicating that a key is on another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirection {
    pub address: Address,
    /// True for `ASK`: the slot is being migrated, and only this command goes to the other node.
    pub is_temporary: bool,
}

/// Returns the text of an error reply.
pub fn error_of(reply: &Value) -> Option<String> {
    let Value::ServerError(error) = reply else { return None };
    // The server echoes the arguments of an unknown command, which may include a password or record
    // data.
    let details = error.details().and_then(|details| details.split(", with args").next());
    Some(format!("{} {}", error.code(), details.unwrap_or_default()))
}

/// Determines an error's cause from its text.
pub fn cause(error: &str) -> Cause {
    let (code, message) = error.split_once(' ').unwrap_or((error, ""));
    let is_transient = TRANSIENT.contains(&code)
        || message.starts_with("WAIT cannot be used with replica")
        || message.starts_with("max number of clients");
    match code {
        _ if is_transient => Cause::Transient,
        "MOVED" | "ASK" | "CROSSSLOT" => {
            Cause::Settings("set redis.cluster=true for a Redis Cluster")
        }
        "NOAUTH" | "WRONGPASS" | "DENIED" => Cause::Settings(
            "check redis.username and redis.password, or redis.uri; a sentinel gets redis.sentinel.username and redis.sentinel.password",
        ),
        "NOPERM" if message.contains(" to run ") => {
            Cause::Settings("grant the command to the user with ACL SETUSER")
        }
        _ if message.contains("cluster support disabled") => {
            Cause::Settings("set redis.cluster=false for a server that is not part of a cluster")
        }
        _ if message.starts_with("unknown command") && message.contains("SENTINEL") => {
            Cause::Settings("redis-sentinel:// takes the addresses of the sentinels")
        }
        _ if message.starts_with("unknown command") => Cause::Settings(
            "JSON and TIMESERIES need Redis 8, or the modules RedisJSON and RedisTimeSeries",
        ),
        _ if message.starts_with("Protocol error") => {
            Cause::Settings("a value may be larger than the server's proto-max-bulk-len")
        }
        _ => Cause::Command,
    }
}

/// Parses `MOVED SLOT HOST:PORT` or `ASK SLOT HOST:PORT`, as sent by the node at `sender`.
pub fn redirection(error: &str, sender: &Address) -> Option<Redirection> {
    let mut words = error.split(' ');
    let code = words.next().filter(|code| ["MOVED", "ASK"].contains(code))?;
    let (host, port) = words.nth(1)?.rsplit_once(':')?;
    let address = announced(host, port.parse().ok()?, sender);
    Some(Redirection { address, is_temporary: code == "ASK" })
}

/// Returns the address of a node that `sender` announced. An unknown host means the sender's host.
pub fn announced(host: &str, port: u16, sender: &Address) -> Address {
    let host = if matches!(host, "" | "?") { &sender.host } else { host };
    Address { host: host.to_owned(), port }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_do_not_repeat_the_arguments_of_a_command() {
        let reply = b"-ERR unknown command 'AUTH', with args beginning with: 'xyzzy'\r\n";
        let reply = redis::parse_redis_value(reply).expect("a reply");
        assert_eq!(error_of(&reply).as_deref(), Some("ERR unknown command 'AUTH'"));
    }

    #[test]
    fn redirections_name_a_node_or_only_its_port() {
        let sender = Address { host: "sender".to_owned(), port: 1 };
        let read = |error| {
            redirection(error, &sender).map(|to| format!("{} {}", to.address, to.is_temporary))
        };
        assert_eq!(read("MOVED 3999 ::1:6381").as_deref(), Some("[::1]:6381 false"));
        assert_eq!(read("ASK 3999 :6380").as_deref(), Some("sender:6380 true"));
        assert_eq!(read("ERR 3999 host:6380"), None);
    }
}
