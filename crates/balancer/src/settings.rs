//! The balancer's settings.

use std::time::Duration;

use ottla_re2::Regex;

use crate::status::Mode;

/// The values of the `ottla.balancer.*` settings.
#[derive(Clone, Debug)]
pub struct Settings {
    pub mode: Mode,
    /// The time between rounds while nothing changes.
    pub interval: Duration,
    /// How long a broker can be fenced before it is considered dead, or `None` for no limit.
    pub heal_after: Option<Duration>,
    /// The replication throttle of each broker, in bytes per second.
    pub throttle: i64,
    pub moves_per_broker: usize,
    pub disk_max_load: f64,
    pub exclusions: Exclusions,
}

/// The topics that move only when a replica must leave its broker.
#[derive(Clone, Debug, Default)]
pub struct Exclusions {
    patterns: Vec<String>,
    expressions: Vec<Regex>,
}

/// The defaults of the settings, for a client that balances a cluster without a balancer.
impl Default for Settings {
    fn default() -> Self {
        Self {
            mode: Mode::Off,
            interval: Duration::from_secs(30),
            heal_after: Some(Duration::from_mins(15)),
            throttle: 50 << 20,
            moves_per_broker: 5,
            disk_max_load: 0.8,
            exclusions: Exclusions::default(),
        }
    }
}

impl Exclusions {
    /// Compiles regular expressions that must match a whole topic name. They were validated when they
    /// were set, and an invalid expression matches nothing.
    #[must_use]
    pub fn new(patterns: Vec<String>) -> Self {
        let compiled = patterns.iter().filter_map(|pattern| ottla_re2::whole_match(pattern).ok());
        Self { expressions: compiled.collect(), patterns }
    }

    #[must_use]
    pub fn patterns(&self) -> &[String] {
        &self.patterns
    }

    #[must_use]
    pub fn contains(&self, topic: &str) -> bool {
        self.expressions.iter().any(|expression| expression.is_match(topic))
    }
}
