//! The description of a scenario. Every subsequence of a scenario's steps is a valid scenario, so
//! that shrinking can remove any step.

use std::fmt;

/// A deployment and what happens to it.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    pub deployment: Deployment,
    /// The records that the input topic holds before the deployment first starts.
    pub history: Vec<Event>,
    pub steps: Vec<(Option<Disruption>, Step)>,
}

/// The software under test and its settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Deployment {
    pub kind: Kind,
    pub outputs: Vec<Output>,
    pub brokers: usize,
    /// The initial partition count of the input topics.
    pub partitions: usize,
    /// The number of stream threads of the Streams application, or of each query.
    pub threads: usize,
    pub is_exactly_once: bool,
    pub starts_at_latest: bool,
    /// Whether the SQL queries are materialized views instead of ksqlDB queries.
    pub has_views: bool,
    pub membership: Membership,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    /// A plain consumer and producer.
    Clients,
    Streams,
    Sql,
    Connect,
}

/// The way in which the plain consumer or the Streams application joins its group.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Membership {
    Classic,
    Static,
    /// The consumer protocol, or the streams protocol.
    BrokerAssigned,
}

/// A result that a deployment computes. All except `Filtered` and `Lines` read the topic `events`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Output {
    /// Every event.
    Copied,
    /// The events of each group, which is not their key.
    Regrouped,
    /// The events of each key and tumbling window.
    Windowed,
    /// Like `Windowed`, but only the windows that have closed.
    Closed,
    /// The events of each key and session.
    Sessions,
    /// Every event, with the row of its key in the table `names`.
    Joined,
    /// The rows of the table `balances` whose amount is above a threshold.
    Filtered,
    /// The lines of a file to which every event is also appended.
    Lines,
}

impl Output {
    /// Returns the name of the output topic, and of the SQL stream or table.
    pub fn name(self) -> String {
        format!("{self:?}").to_uppercase()
    }

    /// Returns whether a record replaces the previous record of its key.
    pub fn is_table(self) -> bool {
        !matches!(self, Output::Copied | Output::Joined | Output::Lines)
    }

    /// Returns whether the state follows the partitions of `events`, which then cannot be added to.
    pub fn depends_on_partitions(self) -> bool {
        matches!(self, Output::Windowed | Output::Closed | Output::Sessions | Output::Joined)
    }
}

/// A record for the topic `events`, before it has an ID and a timestamp.
#[derive(Clone, Copy, PartialEq)]
pub struct Event {
    /// The partition, modulo the partition count at the time of the write.
    pub partition: usize,
    /// The key among the keys of that partition.
    pub key: usize,
    pub group: usize,
    /// The length of the group's name.
    pub group_bytes: usize,
    /// The amount. It is cut to 32 bits as long as the schema has no room for more.
    pub amount: i64,
    /// The distance from the highest timestamp so far. It is negative for a late record.
    pub seconds: i64,
}

impl fmt::Debug for Event {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Event { partition, key, group, group_bytes, amount, seconds } = self;
        write!(formatter, "p{partition}k{key} group {group}x{group_bytes} ={amount} {seconds:+}s")
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    Write(Vec<Event>),
    /// Writes events in a transaction, and aborts it.
    Abort(Vec<Event>),
    /// Updates or deletes rows of the table `balances`.
    Update(Vec<(usize, Option<i64>)>),
    /// Deletes `events`, creates it again and writes to it. A frozen reader misses the deletion.
    Recreate {
        is_frozen: bool,
        events: Vec<Event>,
    },
    /// Adds a partition to `events`, and writes to all partitions.
    AddPartition,
    /// Writes events to the partition of the first one, and deletes the first `deleted` of them
    /// before they can be read.
    Expire {
        deleted: usize,
        events: Vec<Event>,
    },
    /// Registers a compatible version of the schema of `events`.
    Evolve(Evolution),
    /// Replaces the query of `Filtered` with one that has this threshold.
    Replace(i64),
    /// Terminates the query of `Joined`, and starts one with the same ID from the earliest offset.
    Redeploy,
    Pause,
    Resume,
    /// Writes events while a quota slows down the deployment's producers.
    Throttle(Vec<Event>),
    LoseState,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Evolution {
    WidenAmount,
    AddField,
}

impl Step {
    /// Returns whether the step's effect depends on how far the deployment has read. The deployment
    /// first catches up, so that the model needs no knowledge of timing.
    pub fn needs_known_position(&self) -> bool {
        matches!(
            self,
            Step::Recreate { .. }
                | Step::Expire { .. }
                | Step::Replace(_)
                | Step::Redeploy
                | Step::Pause
        )
    }

    pub fn needs_process(&self) -> bool {
        matches!(
            self,
            Step::Replace(_) | Step::Redeploy | Step::Pause | Step::Resume | Step::Throttle(_)
        )
    }
}

/// An interruption before a step, which must not change any result.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Disruption {
    /// Ends the process and starts it again, either before or after the step.
    Restart { is_killed: bool, is_down_during_step: bool },
    /// Starts a second instance, which has another state directory, and stops the first.
    Move,
}

impl Scenario {
    /// Returns the scenario without its disruptions.
    pub fn straight_through(&self) -> Scenario {
        let steps = self.steps.iter().map(|(_, step)| (None, step.clone())).collect();
        Scenario { steps, ..self.clone() }
    }

    /// Returns whether every process that starts has the state directory of the previous one.
    pub fn keeps_state_directory(&self) -> bool {
        self.steps.iter().all(|(disruption, step)| {
            *disruption != Some(Disruption::Move) && *step != Step::LoseState
        })
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(formatter, "  {:?}", self.deployment)?;
        writeln!(formatter, "  history: {:?}", self.history)?;
        for (index, (disruption, step)) in self.steps.iter().enumerate() {
            if let Some(disruption) = disruption {
                writeln!(formatter, "     {disruption:?}")?;
            }
            writeln!(formatter, "  {index}: {step:?}")?;
        }
        Ok(())
    }
}
