//! Parses offset files, which have one `topic,partition,offset` per line. Performs no I/O.

use std::str::FromStr;

use ottla_client::TopicPartition;

/// A parse error, with the Apache tool's message.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ParseError {
    /// The file is empty, or a line has the wrong number of fields.
    Format(&'static str),
    /// A field is not a valid number.
    Number(String),
}

/// Parses a file. The last line for a partition wins.
pub(super) fn read(text: &str) -> Result<Vec<(TopicPartition, i64)>, ParseError> {
    if text.is_empty() {
        return Err(ParseError::Format("Error parsing reset plan CSV file. It is empty,"));
    }
    let mut offsets: Vec<(TopicPartition, i64)> = Vec::new();
    // Java drops trailing empty lines.
    for line in text.trim_end_matches('\n').split('\n') {
        let fields: Vec<&str> = line.trim_end_matches(',').split(',').collect();
        let [topic, partition, offset] = fields[..] else {
            return Err(ParseError::Format(
                "Reset plan CSV file is not following the format `TOPIC,PARTITION,OFFSET`.",
            ));
        };
        let key = TopicPartition::new(topic, number(partition)?);
        let offset = number(offset)?;
        match offsets.iter_mut().find(|(known, _)| *known == key) {
            Some((_, last)) => *last = offset,
            None => offsets.push((key, offset)),
        }
    }
    Ok(offsets)
}

fn number<T: FromStr>(text: &str) -> Result<T, ParseError> {
    text.parse().map_err(|_| ParseError::Number(format!("For input string: \"{text}\"")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_name_topic_partition_and_offset() {
        let key = TopicPartition::new;
        let offsets = read("clicks,0,1\nclicks,1,2\nclicks,0,3\n\n");
        assert_eq!(offsets, Ok(vec![(key("clicks", 0), 3), (key("clicks", 1), 2)]));
        for text in ["", "clicks,0", "clicks,0,1\n\nclicks,1,1"] {
            assert!(matches!(read(text), Err(ParseError::Format(_))), "{text}");
        }
        let error = ParseError::Number("For input string: \"x\"".to_owned());
        assert_eq!(read("clicks,x,1"), Err(error));
    }
}
