//! Pure. Commands and replies in Redis's protocol RESP 2, and the meaning of its errors.

use bytes::{Buf as _, BytesMut};

/// Largest reply. Those to the sink's commands are numbers, ids and sentences.
const REPLY_BYTES_MAX: usize = 64 * 1024;

/// Errors that end without a change of record or settings, by their first word.
const PASSING: [&str; 11] = [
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

/// Encoded commands, each of which gets one reply.
#[derive(Debug, Default)]
pub struct Commands {
    pub bytes: Vec<u8>,
    pub count: usize,
}

impl Commands {
    /// Adds a command.
    pub fn push(&mut self, name: &str, arguments: &[&[u8]]) {
        self.bytes.extend_from_slice(format!("*{}\r\n", arguments.len() + 1).as_bytes());
        for argument in [name.as_bytes()].iter().chain(arguments) {
            self.bytes.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
            self.bytes.extend_from_slice(argument);
            self.bytes.extend_from_slice(b"\r\n");
        }
        self.count += 1;
    }

    /// Adds all commands of `other`.
    pub fn append(&mut self, other: &Commands) {
        self.bytes.extend_from_slice(&other.bytes);
        self.count += other.count;
    }
}

/// A reply, as far as the sink looks at it.
#[derive(Debug, PartialEq, Eq)]
pub enum Reply {
    /// A text or null.
    Success,
    Integer(i64),
    Error(String),
    /// Head of an array, whose elements follow as replies of their own.
    Array,
}

/// Bytes that are no reply of Redis.
#[derive(Debug, PartialEq, Eq)]
pub struct Malformed;

/// Takes the first reply out of the buffer; `None` while it is incomplete.
///
/// # Errors
/// The bytes are no reply, or a larger one than any of the sink's commands gets.
pub fn decode(buffer: &mut BytesMut) -> Result<Option<Reply>, Malformed> {
    let Some(end) = memchr::memmem::find(buffer, b"\r\n") else {
        return if buffer.len() > REPLY_BYTES_MAX { Err(Malformed) } else { Ok(None) };
    };
    let (kind, line) = buffer[..end].split_first().ok_or(Malformed)?;
    let line = String::from_utf8_lossy(line);
    let number = || line.parse::<i64>().map_err(|_| Malformed);
    let (reply, following) = match kind {
        b'+' => (Reply::Success, 0),
        b':' => (Reply::Integer(number()?), 0),
        b'*' => (number().map(|_| Reply::Array)?, 0),
        // The server repeats the arguments of a command that it does not know: a password, or the data of a record.
        b'-' => (Reply::Error(line.split(", with args").next().unwrap_or_default().to_owned()), 0),
        b'$' => match usize::try_from(number()?) {
            Ok(size) if size > REPLY_BYTES_MAX => return Err(Malformed),
            Ok(size) => (Reply::Success, size + 2),
            Err(_) => (Reply::Success, 0),
        },
        _ => return Err(Malformed),
    };
    if buffer.len() < end + 2 + following {
        return Ok(None);
    }
    buffer.advance(end + 2 + following);
    Ok(Some(reply))
}

/// Reason of an error.
#[derive(Debug, PartialEq, Eq)]
pub enum Cause {
    /// A state of the server that passes.
    Passing,
    /// Settings of the connector or the server, with a hint: no record would fare better.
    Settings(&'static str),
    /// The command itself.
    Command,
}

/// Finds the reason of an error by its text.
pub fn cause(error: &str) -> Cause {
    let (code, sentence) = error.split_once(' ').unwrap_or((error, ""));
    let is_demoted = sentence.starts_with("WAIT cannot be used with replica");
    match code {
        _ if PASSING.contains(&code)
            || is_demoted
            || sentence.starts_with("max number of clients") =>
        {
            Cause::Passing
        }
        "MOVED" | "ASK" | "CROSSSLOT" => Cause::Settings("Redis Cluster is not served"),
        "NOAUTH" | "WRONGPASS" | "DENIED" => {
            Cause::Settings("check the login: redis.username and redis.password, or redis.uri")
        }
        "NOPERM" if sentence.contains(" to run ") => {
            Cause::Settings("ACL SETUSER allows the command to the user")
        }
        _ if sentence.starts_with("unknown command") => Cause::Settings(
            "JSON and TIMESERIES need Redis 8, or the modules RedisJSON and RedisTimeSeries",
        ),
        _ if sentence.starts_with("Protocol error") => {
            Cause::Settings("a value may be larger than the server's proto-max-bulk-len")
        }
        _ => Cause::Command,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_read_wherever_the_bytes_are_cut() {
        let bytes = b"+OK\r\n*2\r\n$4\r\na\r\nb\r\n:-7\r\n$-1\r\n-ERR unknown command 'AUTH', with args: 'xyzzy'\r\n";
        let (mut buffer, mut replies) = (BytesMut::new(), Vec::new());
        for byte in bytes {
            buffer.extend_from_slice(&[*byte]);
            replies.extend(decode(&mut buffer).expect("valid"));
        }
        let error = Reply::Error("ERR unknown command 'AUTH'".to_owned());
        let success = || Reply::Success;
        assert_eq!(
            replies,
            [success(), Reply::Array, success(), Reply::Integer(-7), success(), error]
        );
        assert!(buffer.is_empty());
    }

    #[test]
    fn foreign_and_endless_replies_are_malformed() {
        let endless = "+".repeat(REPLY_BYTES_MAX + 1);
        for text in ["\r\n", "HTTP/1.1 400\r\n", ":x\r\n", "$9223372036854775807\r\n", &endless] {
            assert_eq!(decode(&mut BytesMut::from(text)), Err(Malformed));
        }
    }
}
