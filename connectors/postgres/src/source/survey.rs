//! Reads the state of the whole database and checks it, without changing anything. Validation, the
//! start of a task and the periodic check of a running task all use this module.

use ottla_connectors_cdc::envelope::Operation;

use super::catalog::{self, identifier};
use super::checks::{self, Problem, Stage, TABLES_SETTING};
use super::commits::may_wait_for_connector;
use super::config::{PublicationMode, SourceConfig};
use super::facts::{self, TableFacts};
use super::lineage::Lineage;
use super::publication::{self, ListedTable, Publication};
use super::types::PgTypes;
use super::unlogged::Observation;
use super::writability::Unwritable;
use crate::connection::Connection;
use crate::error::PgError;

/// Kinds of relations whose changes are published.
pub const TABLES: [char; 2] = ['r', 'p'];
/// Maximum number of tables listed in a warning.
const SHOWN_MAX: usize = 10;

/// The tables and the publication of a database.
pub struct Survey {
    wal_level: String,
    /// The server's settings under which streaming can harm the server or the slot.
    hazards: Vec<String>,
    /// All logged tables.
    pub all: Vec<ListedTable>,
    unlogged: Vec<ListedTable>,
    pub observation: Observation,
    /// A pattern that fails to hide its column.
    leak: Option<Problem>,
    /// Warnings about renamed tables that stay excluded.
    renamed: Vec<String>,
    unwritable: Unwritable,
    /// Whether changes to partitions are, or will be, published under the root table's name.
    pub via_partition_root: bool,
    pub captured: Result<Vec<ListedTable>, Problem>,
    /// The facts of the captured tables.
    facts: Vec<TableFacts>,
    pub types: PgTypes,
}

/// The outcome of checking a database.
#[derive(Default)]
pub struct Findings {
    pub problems: Vec<Problem>,
    pub warnings: Vec<String>,
}

impl Survey {
    /// Queries the server, and updates the lineage.
    pub async fn read(
        queries: &mut Connection,
        config: &SourceConfig,
        lineage: &mut Lineage,
    ) -> Result<Survey, PgError> {
        let all = catalog::relations(queries, &TABLES).await?;
        let observation = Observation::read(queries, &config.publication).await?;
        lineage.update(&observation.relations, config);
        let is_sent = |via_partition_root| {
            publication::captured(&all, via_partition_root, |table| config.includes(table)).is_ok()
        };
        let via_partition_root = match observation.publication() {
            Some(publication) => publication.via_partition_root,
            None => config.via_partition_root.unwrap_or_else(|| !is_sent(false) && is_sent(true)),
        };
        let mut captured = captured(&all, via_partition_root, config);
        if let Ok(tables) = &mut captured {
            tables.retain(|table| !lineage.hides(&table.owned_names(), config));
        }
        let tables = captured.as_deref().unwrap_or_default();
        let mut facts = facts::tables(queries, &config.publication, tables).await?;
        for facts in &mut facts {
            facts.aliases = lineage.aliases_of(&facts.definition.schema, &facts.definition.name);
        }
        Ok(Survey {
            wal_level: catalog::value(queries, "SHOW wal_level").await?,
            hazards: if config.streams() { hazards(queries).await? } else { Vec::new() },
            unlogged: catalog::unlogged_tables(queries).await?,
            facts,
            types: catalog::types(queries).await?,
            unwritable: Unwritable::read(queries, &config.publication, &all).await?,
            all,
            observation,
            leak: lineage.problem.clone(),
            renamed: lineage.warnings(config),
            via_partition_root,
            captured,
        })
    }

    /// Returns the publication, if it exists.
    pub fn publication(&self) -> Option<&Publication> {
        self.observation.publication()
    }

    /// Returns a problem for each unlogged table that a new connector names. A connector that already
    /// runs keeps capturing its other tables.
    pub fn listed_unlogged(&self, config: &SourceConfig) -> Vec<Problem> {
        let listed = self
            .unlogged
            .iter()
            .filter(|table| config.includes(table) && config.lists(&table.owned_names()));
        listed.map(|table| Problem::new(TABLES_SETTING, unlogged_message(table))).collect()
    }

    /// Checks the server, the publication and each captured table.
    pub fn check(&self, config: &SourceConfig, stage: Stage) -> Findings {
        let mut findings = Findings::default();
        if self.wal_level != "logical" && config.streams() {
            let message = format!(
                "the server has wal_level={}, which does not support logical decoding. \
                 Set wal_level=logical in postgresql.conf and restart the server",
                self.wal_level
            );
            findings.problems.push(Problem::new("database.hostname", message));
        }
        findings.warnings.extend_from_slice(&self.hazards);
        self.check_filters(config, &mut findings);
        match (&self.captured, self.publication()) {
            (Err(problem), _) => findings.problems.push(problem.clone()),
            _ if !config.streams() => {}
            (Ok(tables), None) => findings.problems.extend(creation_problem(tables, config)),
            (Ok(tables), Some(publication)) => {
                findings.warnings.extend(publication_warnings(publication, tables, config, stage));
                findings.warnings.extend(self.unwritable.warnings(publication, config));
            }
        }
        findings.warnings.extend(self.signal_table_warning(config, stage));
        for facts in &self.facts {
            match checks::table(facts, &self.types, config, stage) {
                Ok((_, warnings)) => findings.warnings.extend(warnings),
                Err(problem) => findings.problems.push(problem),
            }
        }
        findings
    }

    fn check_filters(&self, config: &SourceConfig, findings: &mut Findings) {
        let names = self.all.iter().chain(&self.unlogged).map(ListedTable::names);
        let unmatched = config.cdc.filter.unmatched(names);
        if !unmatched.is_empty() {
            let known: Vec<_> =
                self.all.iter().take(SHOWN_MAX).map(ListedTable::full_name).collect();
            findings.warnings.push(format!(
                "the database has no table for {}: nothing is captured until a matching table is \
                 created (existing tables include [{}])",
                unmatched.join(" and "),
                known.join(", ")
            ));
        }
        let unlogged = self.unlogged.iter().filter(|table| config.includes(table));
        findings.warnings.extend(unlogged.map(unlogged_message));
        findings.problems.extend(self.leak.clone());
        findings.warnings.extend_from_slice(&self.renamed);
        if let Err(error) = config.cdc.check_count(self.facts.len()) {
            findings.problems.push(Problem::new("guardrail.collections.max", error.message));
        }
    }

    fn signal_table_warning(&self, config: &SourceConfig, stage: Stage) -> Option<String> {
        let names @ (schema, name) = config.cdc.signals.table.as_ref()?;
        let Some(table) = self.all.iter().find(|table| table.is(names)) else {
            return Some(format!(
                "the table {schema}.{name} of signal.data.collection does not exist"
            ));
        };
        (!self.publication()?.contains(table) && !will_publish(config, stage)).then(|| {
            format!(
                "the publication does not include the signaling table; hint: run {}",
                add_table(table, config)
            )
        })
    }
}

fn unlogged_message(table: &ListedTable) -> String {
    format!(
        "{} is unlogged, so it is not captured; hint: run ALTER TABLE {} SET LOGGED, or exclude \
         the table",
        table.full_name(),
        table.to_sql()
    )
}

/// Returns warnings about the server's replication settings.
async fn hazards(queries: &mut Connection) -> Result<Vec<String>, PgError> {
    let mut warnings = Vec::new();
    if catalog::value(queries, "SELECT pg_is_in_recovery()").await? == "t" {
        if catalog::value(queries, "SHOW hot_standby_feedback").await? == "off" {
            warnings.push(
                "a vacuum on the primary can invalidate the standby's replication slot, which then \
                 needs a new snapshot; hint: set hot_standby_feedback=on and primary_slot_name on \
                 the standby",
            );
        }
    } else if may_wait_for_connector(
        &catalog::value(queries, "SHOW synchronous_standby_names").await?,
    ) {
        warnings.push(
            "synchronous_standby_names matches the connector, so commits can wait until it has \
             stored its offset; hint: list the standbys by name",
        );
    }
    Ok(warnings.into_iter().map(str::to_owned).collect())
}

/// Returns the tables that match the filters, using the names under which their changes are
/// published. Each table must have its own topic.
pub fn captured(
    all: &[ListedTable],
    via_partition_root: bool,
    config: &SourceConfig,
) -> Result<Vec<ListedTable>, Problem> {
    let tables = publication::captured(all, via_partition_root, |table| config.includes(table));
    let tables = tables.map_err(|table| {
        let sent =
            if via_partition_root { "name of its root table" } else { "names of its partitions" };
        let message = format!(
            "changes to {} are published under the {sent}, which the filters exclude. Adjust the \
             filters, or run ALTER PUBLICATION {} SET (publish_via_partition_root = {})",
            table.full_name(),
            identifier(&config.publication),
            !via_partition_root
        );
        Problem::new(TABLES_SETTING, message)
    })?;
    let topics = config.cdc.naming.check_topics(tables.iter().map(ListedTable::names));
    topics.map_err(|error| Problem::new(TABLES_SETTING, error.message))?;
    Ok(tables)
}

/// Returns the reason why the connector cannot create its publication.
fn creation_problem(tables: &[ListedTable], config: &SourceConfig) -> Option<Problem> {
    let name = &config.publication;
    let message = match config.publication_mode {
        PublicationMode::Disabled => format!(
            "there is no publication {name}, and publication.autocreate.mode is disabled. \
             Create it: CREATE PUBLICATION {} FOR TABLE ...",
            identifier(name)
        ),
        PublicationMode::Filtered if tables.is_empty() => {
            "no table matches the filters, so there is nothing to publish".to_owned()
        }
        _ => return None,
    };
    Some(Problem::new("publication.name", message))
}

/// Describes the selected changes that the server does not send. Stopping the task would not recover
/// them, and would delay all other changes.
fn publication_warnings(
    publication: &Publication,
    tables: &[ListedTable],
    config: &SourceConfig,
    stage: Stage,
) -> Vec<String> {
    let mut warnings = Vec::new();
    let name = &config.publication;
    let is_wanted = |operation: &&Operation| !config.cdc.skips(**operation);
    for operation in publication.omitted_operations.iter().filter(is_wanted) {
        warnings.push(format!(
            "publication {name} does not publish {} operations; hint: change its publish option, \
             or add {} to skipped.operations",
            operation.name(),
            operation.code()
        ));
    }
    if will_publish(config, stage) {
        return warnings;
    }
    for table in publication.missing_tables(tables) {
        warnings.push(format!(
            "publication {name} does not include {}, so its changes are not captured; hint: run \
             {}, or exclude the table",
            table.full_name(),
            add_table(&table, config)
        ));
    }
    warnings
}

/// Returns true if the connector is about to add the missing tables to the publication.
fn will_publish(config: &SourceConfig, stage: Stage) -> bool {
    config.publication_mode == PublicationMode::Filtered && stage != Stage::Streaming
}

/// Returns the statement that adds a table to the publication.
pub fn add_table(table: &ListedTable, config: &SourceConfig) -> String {
    format!("ALTER PUBLICATION {} ADD TABLE {}", identifier(&config.publication), table.to_sql())
}
