//! Validation rules for values, with Kafka's error messages.

use ottla_java::number::double_text;

use crate::kind::{Kind, Value};

/// A constraint on a value in addition to its type.
#[derive(Clone, Copy, Debug)]
pub enum Rule {
    Any,
    /// A list that may contain empty items, which its reader drops. Kafka rejects them in other
    /// lists.
    AnyItems,
    AtLeast(i64),
    /// An inclusive range. Kafka also uses integer bounds for some doubles and prints them as
    /// integers.
    Between(i64, i64),
    /// A range, or one value outside it that means "the codec's own default".
    BetweenOr(i64, i64, i64),
    /// A range of doubles whose bounds Kafka prints as doubles.
    Fraction(f64, f64),
    OneOf(&'static [&'static str]),
    /// Like `OneOf`, but case-insensitive.
    OneOfAnyCase(&'static [&'static str]),
    /// A list of values from `items`. It can be empty only if `empty` is true.
    ListOf {
        items: &'static [&'static str],
        empty: bool,
    },
    NonEmpty,
    /// `[partition]:[broker],…` or `*`.
    ThrottledReplicas,
    /// A custom validator, which receives the setting's name and value and returns Kafka's reason
    /// in `Err`.
    Own(fn(&str, &Value) -> Result<(), String>),
}

impl Rule {
    /// Validates a value that already has the setting's type.
    ///
    /// # Errors
    /// Returns Kafka's reason for rejecting the value.
    pub fn check(self, name: &str, kind: Kind, value: &Value) -> Result<(), String> {
        let reason = match value {
            Value::Null | Value::Boolean(_) => None,
            Value::Number(number) => self.check_number(*number),
            Value::Double(number) => self.check_double(*number),
            Value::Text(text) => self.check_text(kind, text),
            Value::List(items) => self.check_list(name, items),
        };
        match (reason, self) {
            (Some(reason), _) => Err(reason),
            (None, Rule::Own(check)) => check(name, value),
            (None, _) => Ok(()),
        }
    }

    fn check_number(self, number: i64) -> Option<String> {
        match self {
            Rule::AtLeast(min) | Rule::Between(min, _) if number < min => {
                Some(format!("Value must be at least {min}"))
            }
            Rule::Between(_, max) if number > max => {
                Some(format!("Value must be no more than {max}"))
            }
            Rule::BetweenOr(min, max, other)
                if number != other && !(min..=max).contains(&number) =>
            {
                Some(format!("Value must be between {min} and {max} or equal to {other}"))
            }
            _ => None,
        }
    }

    fn check_double(self, number: f64) -> Option<String> {
        let (min, max, text): (f64, f64, fn(f64) -> String) = match self {
            Rule::Fraction(min, max) => (min, max, double_text),
            Rule::Between(min, max) => (min as f64, max as f64, |bound| bound.to_string()),
            _ => return None,
        };
        if number < min {
            return Some(format!("Value must be at least {}", text(min)));
        }
        (number > max).then(|| format!("Value must be no more than {}", text(max)))
    }

    fn check_text(self, kind: Kind, text: &str) -> Option<String> {
        match self {
            Rule::OneOf(choices) if kind == Kind::Class && !choices.contains(&text) => {
                Some(format!("Class {text} could not be found."))
            }
            Rule::OneOf(choices) if !choices.contains(&text) => {
                Some(format!("String must be one of: {}", choices.join(", ")))
            }
            Rule::OneOfAnyCase(choices)
                if !choices.iter().any(|choice| choice.eq_ignore_ascii_case(text)) =>
            {
                let choices = choices.join(", ").to_ascii_uppercase();
                Some(format!("String must be one of (case insensitive): {choices}"))
            }
            Rule::NonEmpty if text.is_empty() => Some("String must be non-empty".to_owned()),
            _ => None,
        }
    }

    fn check_list(self, name: &str, items: &[String]) -> Option<String> {
        let choices = match self {
            Rule::ListOf { items, empty: false } => Some(format!("[{}]", items.join(", "))),
            Rule::NonEmpty => Some("any non-empty value".to_owned()),
            _ => None,
        };
        if let Some(choices) = choices.filter(|_| items.is_empty()) {
            return Some(format!(
                "Configuration '{name}' must not be empty. Valid values include: {choices}"
            ));
        }
        if matches!(self, Rule::ThrottledReplicas) {
            return check_throttled_replicas(name, items);
        }
        if !matches!(self, Rule::AnyItems) && items.iter().any(String::is_empty) {
            return Some(format!("Configuration '{name}' values must not be empty."));
        }
        let Rule::ListOf { items: choices, .. } = self else { return None };
        // Duplicates are allowed, because Kafka removes them before validating.
        let is_unknown = items.iter().any(|item| !choices.contains(&item.as_str()));
        is_unknown.then(|| format!("String must be one of: {}", choices.join(", ")))
    }
}

fn check_throttled_replicas(name: &str, items: &[String]) -> Option<String> {
    let is_all = matches!(items, [item] if item.is_empty() || item == "*");
    let are_pairs = items.iter().all(|item| {
        item.split_once(':').is_some_and(|(partition, broker)| {
            partition.parse::<u32>().is_ok() && broker.parse::<u32>().is_ok()
        })
    });
    (!is_all && !are_pairs).then(|| {
        format!(
            "{name} must be the literal '*' or a list of replicas in the following format: \
             [partitionId]:[brokerId],[partitionId]:[brokerId],..."
        )
    })
}
