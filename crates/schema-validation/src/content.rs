//! Checks that data is valid for its schema. Performs no I/O.
//!
//! The validators apply the limits of the decoders in `ottla_registry`, so that SQL, connectors
//! and Iceberg tables can decode the records that a broker has accepted.
//!
//! JSON Schema is validated by [`ottla_registry::validation::json`].

pub(crate) mod avro;
pub(crate) mod protobuf;

pub(crate) use ottla_registry::decoding::{Checked, Mismatch};
pub(crate) use ottla_registry::validation::Steps;

/// Splits off the first `length` bytes.
#[inline]
fn take<'a>(rest: &mut &'a [u8], length: u64) -> Checked<&'a [u8]> {
    let taken = usize::try_from(length).ok().and_then(|length| rest.split_off(..length));
    taken.ok_or_else(|| Mismatch::new("the data ends too early"))
}

#[inline]
fn check_utf8(bytes: &[u8]) -> Checked {
    if bytes.is_ascii() || str::from_utf8(bytes).is_ok() {
        Ok(())
    } else {
        Err(Mismatch::new("a string is not valid UTF-8"))
    }
}

/// Changes, inserts or removes a few bytes, for tests that compare a validator with a decoder.
#[cfg(test)]
fn mutate(random: &ottla_sim_support::SimRng, data: &[u8]) -> Vec<u8> {
    let mut data = data.to_vec();
    for _ in 0..=random.below(2) {
        let position = random.below(data.len() as u64 + 1) as usize;
        let byte = random.pick(&[0, 1, 2, 0x7f, 0x80, 0xff, random.below(256) as u8]);
        match random.below(8) {
            0 => data.truncate(position),
            1 | 2 if position < data.len() => drop(data.remove(position)),
            3..=6 if position < data.len() => data[position] = byte,
            _ => data.insert(position, byte),
        }
    }
    data
}

#[cfg(test)]
mod tests {
    use ottla_registry::json::Json;
    use ottla_registry::schema::json_schema::JsonSchema;
    use ottla_registry::validation::json::JsonValidator;
    use ottla_sim_support::{SimRng, seeds};

    use super::{Steps, mutate};

    #[test]
    fn json_validator_accepts_exactly_the_syntax_that_the_parser_accepts() {
        let validator = JsonValidator::new(&JsonSchema::parse("{}", &[]).unwrap()).unwrap();
        let document = r#"{"a": [1, -2.5e3, null, true], "ä\n": {"b": "\u00e4\ud83d\ude00"}}"#;
        for seed in seeds(2_000) {
            let changed = mutate(&SimRng::new(seed), document.as_bytes());
            let is_json = str::from_utf8(&changed).is_ok_and(|text| Json::parse(text).is_ok());
            let is_valid = validator.validate(&changed, &mut Steps::for_input(0)).is_ok();
            assert_eq!(is_valid, is_json, "seed {seed}");
        }
    }
}
