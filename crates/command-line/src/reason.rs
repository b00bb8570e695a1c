//! Errors of `ottla VERB`: one line with the reason, and a hint where there is a next step.
//!
//! Pure. The tools word their errors as Apache's do, because scripts depend on that. Here Java's part is taken out of
//! those words, so that each error is written once for both modes.

use std::fmt::Write as _;

/// Beginnings that only say that something failed.
const PREAMBLES: [&str; 12] = [
    "error:",
    "ERROR:",
    "Error:",
    "Error occurred:",
    "Caused by:",
    "requirement failed:",
    "Error while executing ACL command:",
    "Executing consumer group command failed due to",
    "Executing share group command failed due to",
    "Executing streams group command failed due to",
    "Failed to create new KafkaAdminClient:",
    "* ",
];

/// The beginning of a line that only repeats the command line.
const REPEATED_COMMAND: &str = "Error while executing config command";

/// Phrases of Java and of Apache's tools, and their replacements.
const PHRASES: [(&str, &str); 10] = [
    ("\terror: ", ": "),
    ("java.lang.ClassNotFoundException: ", "unknown class "),
    ("java.lang.NegativeArraySizeException: -", "bytes missing from a windowed key: "),
    ("No enum constant org.apache.kafka.", "unknown value "),
    ("For input string: ", "not a number: "),
    (". Enable debug logging for additional detail.", ""),
    (" does not exist as expected", " does not exist"),
    ("This server does not host this topic-partition.", "The topic or partition does not exist."),
    (", but you asked for only one", ""),
    ("`kafka-cluster.sh ", "`ottla cluster "),
];

/// Packages of the exceptions that Apache's tools name.
const PACKAGES: [&str; 5] = ["java.", "javax.", "joptsimple.", "org.apache.", "com.fasterxml."];

/// Words that a reason has, in lower case, and the next step. The first row that fits counts.
const HINTS: [(&[&str], &str); 9] = [
    (&["could not connect"], "check that a broker runs there; --bootstrap-server names another"),
    (&["ssl handshake"], "check security.protocol and ssl.truststore.location of --command-config"),
    (&["authentication failed"], "check sasl.mechanism and sasl.jaas.config of --command-config"),
    (&["authorization failed"], "`ottla acls --list` shows the permissions"),
    (&["not authorized"], "`ottla acls --list` shows the permissions"),
    (&["connection to", "was closed"], "a listener with TLS or logins needs --command-config FILE"),
    (&["group", "not found"], "`ottla groups --list` lists the groups"),
    (&["topic", "does not exist"], "`ottla topics --list` lists the topics"),
    (&["group", "does not exist"], "`ottla groups --list` lists the groups"),
];

/// `error: REASON` and perhaps `hint: …` below it, with line ends. A text that has this form already is kept.
pub(crate) fn error(text: &str) -> String {
    if text.starts_with("error: ") {
        return format!("{}\n", text.trim_end());
    }
    let reason = reason(text);
    let mut error = format!("error: {reason}\n");
    if let Some(hint) = text.lines().find_map(own_hint).or_else(|| hint(&reason)) {
        // Writing to a string cannot fail.
        let _ = writeln!(error, "  hint: {hint}");
    }
    error
}

/// The reason in one line, without classes, preambles and causes that repeat it.
pub(crate) fn reason(text: &str) -> String {
    let mut reason = String::new();
    let is_reason = |line: &&str| own_hint(line).is_none() && !line.starts_with(REPEATED_COMMAND);
    for line in text.lines().filter(is_reason).map(plain) {
        if reason.contains(&line) {
            continue;
        }
        if !reason.is_empty() {
            reason.push_str(if reason.ends_with([':', '.']) { " " } else { "; " });
        }
        reason.push_str(&line);
    }
    if reason.is_empty() {
        // The name of an exception without a message is all that is known.
        reason.push_str(text.trim().rsplit('.').next().unwrap_or_default());
    }
    reason
}

fn own_hint(line: &str) -> Option<&str> {
    line.trim_start().strip_prefix("hint: ")
}

fn hint(reason: &str) -> Option<&'static str> {
    let reason = reason.to_lowercase();
    let fitting = HINTS.iter().find(|(words, _)| words.iter().all(|word| reason.contains(word)));
    fitting.map(|(_, hint)| *hint)
}

fn plain(line: &str) -> String {
    let line = PHRASES.iter().fold(line.to_owned(), |line, (java, own)| line.replace(java, own));
    let words: Vec<&str> = line.split(' ').filter(|word| !is_exception(word)).collect();
    let line = words.join(" ");
    let mut rest = line.trim();
    while let Some(behind) = PREAMBLES.iter().find_map(|preamble| rest.strip_prefix(preamble)) {
        rest = behind.trim_start();
    }
    rest.to_owned()
}

fn is_exception(word: &str) -> bool {
    let class = word.trim_end_matches(':');
    PACKAGES.iter().any(|package| class.starts_with(package))
        && (class.ends_with("Exception") || class.ends_with("Error"))
}

#[cfg(test)]
mod tests {
    use super::error;

    #[test]
    fn errors_lose_javas_words_and_keep_reason_and_hint() {
        for (apache, own) in [
            (
                "java.lang.IllegalArgumentException: Topic 'a' does not exist as expected\n",
                "error: Topic 'a' does not exist\n  hint: `ottla topics --list` lists the topics\n",
            ),
            (
                "Error while executing config command with args '--alter'\n\
                 java.util.concurrent.ExecutionException: org.apache.kafka.InvalidException: Bad.\n\
                 Caused by: org.apache.kafka.InvalidException: Bad.\n",
                "error: Bad.\n",
            ),
            (
                "\nError: Executing share group command failed due to error: none\n  hint: start one\n",
                "error: none\n  hint: start one\n",
            ),
            ("Failed for:\na-0: x\nb-0: y\n", "error: Failed for: a-0: x; b-0: y\n"),
            (
                "java.lang.ClassNotFoundException: org.apache.A",
                "error: unknown class org.apache.A\n",
            ),
            ("org.apache.kafka.common.errors.TimeoutException", "error: TimeoutException\n"),
            ("error: invalid\n  one\n  two\n", "error: invalid\n  one\n  two\n"),
        ] {
            assert_eq!(error(apache), own);
        }
    }
}
