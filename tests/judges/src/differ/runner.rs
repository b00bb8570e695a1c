//! Runs cases on both servers and counts the results.

use super::case::{Case, Mode, Step};
use super::compare::{Difference, differences};
use super::expected::Expected;
use super::side::{Pair, Side};
use anyhow::{Result, bail};
use harness::TestCounts;
use ottla_wire::ApiKey;
use ottla_wire::codec::Tree;
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

/// How long a read-only request is retried until both sides agree. Kafka's broker learns about a
/// change shortly after the controller has responded.
const SETTLE: Duration = Duration::from_secs(10);
const SETTLE_PAUSE: Duration = Duration::from_millis(20);
/// Minimum number of attempts, because a single attempt can use up `SETTLE` on a busy machine.
const SETTLE_ATTEMPTS_MIN: u32 = 50;

/// Timeout for a step that waits for a condition.
const WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for a coordinator to load. No case tests the loading error itself.
const LOADING_TIMEOUT: Duration = Duration::from_secs(60);

/// COORDINATOR_LOAD_IN_PROGRESS. Any request can get it, because Kafka advertises a coordinator
/// before it has loaded.
const LOADING: i16 = 14;
/// Errors from a busy coordinator: `LOADING`, CONCURRENT_TRANSACTIONS, COORDINATOR_NOT_AVAILABLE
/// and NOT_COORDINATOR.
const COORDINATOR_BUSY_ERRORS: [i16; 4] = [LOADING, 51, 15, 16];

/// Read-only requests.
const READ_ONLY_APIS: [ApiKey; 22] = [
    ApiKey::ListOffsets,
    ApiKey::Metadata,
    ApiKey::OffsetFetch,
    ApiKey::FindCoordinator,
    ApiKey::DescribeGroups,
    ApiKey::ListGroups,
    ApiKey::OffsetForLeaderEpoch,
    ApiKey::DescribeConfigs,
    ApiKey::DescribeLogDirs,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeCluster,
    ApiKey::DescribeProducers,
    ApiKey::DescribeTransactions,
    ApiKey::ListTransactions,
    ApiKey::ListConfigResources,
    ApiKey::DescribeTopicPartitions,
    ApiKey::ApiVersions,
    ApiKey::DescribeAcls,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::DescribeClientQuotas,
    ApiKey::DescribeDelegationToken,
    // A heartbeat only renews a session, and may need a retry to notice that another member has
    // joined.
    ApiKey::Heartbeat,
];

/// Both servers' responses to a step.
struct Exchange {
    kafka: Tree,
    ottla: Tree,
    differences: Vec<Difference>,
}

/// A step whose responses have an unexplained difference.
pub struct Disagreement {
    /// The step's index within its case.
    step: usize,
    ottla: Tree,
    differences: Vec<Difference>,
}

/// State for a test run.
pub struct Runner {
    expected: Vec<Expected>,
    verbose: bool,
    /// Exchanges without an unexplained difference pass. Other exchanges and unused expected
    /// differences fail.
    outcome: TestCounts,
}

impl Runner {
    pub fn new(expected: Vec<Expected>, verbose: bool) -> Runner {
        Runner { expected, verbose, outcome: TestCounts::default() }
    }

    /// Runs every step of a case, even after a mismatch. Returns the mismatches, which are not
    /// counted yet.
    pub fn case(&mut self, pair: &mut Pair, case: &Case) -> Result<Vec<Disagreement>> {
        let mut open = Vec::new();
        for (position, exchange) in self.exchanges(pair, case)? {
            let step = &case.steps[position];
            let differences = self.verify(case, step, &exchange.differences);
            if differences.is_empty() {
                self.outcome.passed += 1;
            } else {
                open.push(Disagreement { step: position, ottla: exchange.ottla, differences });
            }
        }
        Ok(open)
    }

    /// Reruns a case, and resolves the steps where Kafka's new response matches Ottla's first
    /// response. Kafka is not deterministic on a busy machine. Ottla gets no second try.
    pub fn retry_on_kafka(
        &mut self,
        pair: &mut Pair,
        case: &Case,
        open: &mut Vec<Disagreement>,
    ) -> Result<()> {
        let again = self.exchanges(pair, case)?;
        open.retain(|first| {
            let step = &case.steps[first.step];
            let is_settled =
                again.get(&first.step).is_some_and(|second| {
                    let found = differences(step.api, &second.kafka, &first.ottla);
                    self.verify(case, step, &found).is_empty()
                }) && first.differences.iter().all(|found| found.path != case_error_path("ottla"));
            if is_settled {
                println!("Kafka differs from itself in {}", location(case, step));
                self.outcome.passed += 1;
            }
            !is_settled
        });
        Ok(())
    }

    /// Prints the mismatched steps and counts them as failures.
    pub fn fail(&mut self, case: &Case, open: &[Disagreement]) {
        for Disagreement { step, differences, .. } in open {
            self.outcome.failed += 1;
            println!("DIFF {}", location(case, &case.steps[*step]));
            differences.iter().for_each(|difference| println!("     {difference}"));
        }
    }

    /// Runs a case and returns the responses by step index.
    fn exchanges(&self, pair: &mut Pair, case: &Case) -> Result<BTreeMap<usize, Exchange>> {
        for side in [&mut pair.kafka, &mut pair.ottla] {
            side.symbols.forget();
        }
        let mut exchanges = BTreeMap::new();
        for (position, step) in case.steps.iter().enumerate() {
            let Some(exchange) = self.step(pair, case, step)? else { continue };
            if self.verbose {
                println!("asked {}", location(case, step));
            }
            exchanges.insert(position, exchange);
        }
        for (name, side) in [("kafka", &pair.kafka), ("ottla", &pair.ottla)] {
            if !side.is_alive() {
                bail!("{name} ended in case {}:\n{}", case.name, side.log());
            }
        }
        Ok(exchanges)
    }

    /// Returns the outcome. If all cases ran, unused expected differences count as failures.
    pub fn close(mut self, everything: bool) -> TestCounts {
        for expected in self.expected.iter().filter(|expected| everything && !expected.used) {
            println!("UNUSED {expected}: nothing differs like this any more");
            self.outcome.failed += 1;
        }
        self.outcome
    }

    /// Runs one step. Returns `None` if it was skipped or has no response yet.
    fn step(&self, pair: &mut Pair, case: &Case, step: &Step) -> Result<Option<Exchange>> {
        if step.mode == Mode::Restart {
            pair.restart()?;
            return Ok(None);
        }
        let listed = |side: &super::side::Side| {
            side.versions
                .get(&step.api.number())
                .is_some_and(|versions| versions.contains(&step.version))
        };
        let both = listed(&pair.kafka) && listed(&pair.ottla);
        if !(step.any_version || both) {
            return Ok(None);
        }
        let deadline = Instant::now() + SETTLE;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let symbols = (pair.kafka.symbols.clone(), pair.ottla.symbols.clone());
            let Some(found) = self.once(pair, step)? else { return Ok(None) };
            let may_settle = step.mode == Mode::Request && READ_ONLY_APIS.contains(&step.api);
            let settled = !may_settle
                || (Instant::now() > deadline && attempts >= SETTLE_ATTEMPTS_MIN)
                || self.unexplained(case, step, &found.differences).next().is_none();
            if settled {
                return Ok(Some(found));
            }
            (pair.kafka.symbols, pair.ottla.symbols) = symbols;
            thread::sleep(SETTLE_PAUSE);
        }
    }

    fn once(&self, pair: &mut Pair, step: &Step) -> Result<Option<Exchange>> {
        let Pair { kafka, ottla } = pair;
        let mut trees = [Tree::Null, Tree::Null];
        for side in [&mut *kafka, &mut *ottla] {
            if side.send(step)?.is_none() {
                return Ok(None);
            }
        }
        if step.mode == Mode::Begin {
            return Ok(None);
        }
        let mut errors = Vec::new();
        for (index, (name, side)) in [("kafka", kafka), ("ottla", ottla)].into_iter().enumerate() {
            let tree = await_response(side, step)?;
            let learned = side.learn(step, &tree);
            let missing =
                side.variables.take_missing().into_iter().map(|name| format!("unknown {name}"));
            let wrong = missing.chain(learned.err()).filter(|_| !step.may_learn_nothing);
            errors.extend(wrong.map(|reason| Difference {
                path: case_error_path(name),
                kafka: reason,
                ottla: String::new(),
            }));
            trees[index] = side.symbols.apply(&side.variables, &tree);
        }
        let [kafka, ottla] = trees;
        if self.verbose {
            println!("     {}", super::compare::format_value("", &kafka));
        }
        errors.extend(differences(step.api, &kafka, &ottla));
        Ok(Some(Exchange { kafka, ottla, differences: errors }))
    }

    fn unexplained<'d>(
        &'d self,
        case: &'d Case,
        step: &'d Step,
        found: &'d [Difference],
    ) -> impl Iterator<Item = &'d Difference> {
        found.iter().filter(move |difference| {
            !self.expected.iter().any(|expected| expected.explains(case, step, difference))
        })
    }

    /// Returns the unexplained differences, and marks the matching expected differences as used.
    fn verify(&mut self, case: &Case, step: &Step, found: &[Difference]) -> Vec<Difference> {
        let mut unexplained = Vec::new();
        for difference in found {
            let explanation =
                self.expected.iter_mut().find(|expected| expected.explains(case, step, difference));
            match explanation {
                Some(expected) => {
                    expected.used = true;
                    if self.verbose {
                        println!("     expected: {difference}");
                    }
                }
                None => unexplained.push(difference.clone()),
            }
        }
        unexplained
    }
}

fn location(case: &Case, step: &Step) -> String {
    format!("{} / {} ({} v{})", case.name, step.name, step.api, step.version)
}

/// Returns the path used to report that a response lacked a value that the case needs.
fn case_error_path(side: &str) -> String {
    format!("the case on {side}")
}

/// Returns a side's response, retrying until the step's wait condition is met.
fn await_response(side: &mut Side, step: &Step) -> Result<Tree> {
    let started_at = Instant::now();
    loop {
        let tree = side.receive(step)?.into_tree();
        let timeout = if has_code(&tree, &[LOADING]) { LOADING_TIMEOUT } else { WAIT_TIMEOUT };
        if started_at.elapsed() > timeout || !is_early(step, &tree) {
            return Ok(tree);
        }
        thread::sleep(SETTLE_PAUSE);
        side.send(step)?;
    }
}

/// Returns whether the response does not yet meet the step's wait condition.
fn is_early(step: &Step, tree: &Tree) -> bool {
    let leaves = tree.leaves();
    let awaited: &[i16] = match (step.retry_while_busy, step.mode) {
        (true, _) => &COORDINATOR_BUSY_ERRORS,
        (false, Mode::Request) => &[LOADING],
        (false, _) => &[],
    };
    let missing = step.until.as_ref().is_some_and(|(path, text)| {
        !leaves.iter().any(|(index, value)| index == path && reads(value, text))
    });
    missing || has_code(tree, awaited)
}

fn has_code(tree: &Tree, codes: &[i16]) -> bool {
    tree.leaves().iter().any(|(path, value)| {
        path.ends_with("errorCode") && codes.iter().any(|code| **value == Tree::from(*code))
    })
}

/// Returns whether a value, formatted as a string, equals `text`.
fn reads(value: &Tree, text: &str) -> bool {
    match value {
        Tree::Bool(value) => value.to_string() == text,
        Tree::Integer(number) => number.to_string() == text,
        Tree::Text(value) => value == text,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::reads;
    use ottla_wire::codec::Tree;

    #[test]
    fn a_case_names_numbers_and_booleans_by_their_text() {
        assert!(reads(&Tree::Integer(2), "2") && !reads(&Tree::Integer(12), "2"));
        assert!(reads(&Tree::Bool(true), "true") && !reads(&Tree::Bool(false), "true"));
        assert!(reads(&Tree::from(&"Empty".to_owned()), "Empty"));
        assert!(!reads(&Tree::Null, "null"));
    }
}
