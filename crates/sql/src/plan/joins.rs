//! Plans joins: validates the join condition and determines the result's key.

use std::sync::Arc;

use super::Planner;
use super::names::{AliasedSource, NameResolver};
use super::partitioning::Copartitioned;
use super::result::Keys;
use super::{Partitioning, PlanVersion, Relation, Step, TABLE_FIRST};
use crate::catalog::{KeyWindow, Source};
use crate::error::{Result, refuse};
use crate::expression::TypedExpr;
use crate::formats::FormatKind;
use crate::formats::support::check_key;
use crate::parser::syntax::{Comparison, Expr, JoinClause, JoinType, SourceKind};
use crate::types::{Column, SqlType};

/// Name of a synthetic key column after a later join has added its own.
const EARLIER_SYNTHETIC: &str = "KSQL_EARLIER_ROWKEY";

/// A join condition, with one expression for each side.
struct JoinCondition {
    left: (Expr, TypedExpr),
    right: (Expr, TypedExpr),
}

impl JoinCondition {
    fn display_text(&self) -> String {
        format!("{} = {}", self.left.0, self.right.0)
    }
}

/// Returns a name for a synthetic key column, numbered after any existing `ROWKEY` columns.
pub(super) fn synthetic_name(names: &NameResolver) -> String {
    let columns = names.sources.iter().flat_map(|aliased| &aliased.columns);
    let numbers = columns.filter_map(|(name, _)| match name.strip_prefix("ROWKEY")? {
        "" => Some(0),
        join_number => join_number.strip_prefix('_')?.parse::<u32>().ok(),
    });
    match numbers.max() {
        Some(join_number) => format!("ROWKEY_{}", join_number + 1),
        None => "ROWKEY".to_owned(),
    }
}

/// Rejects sources that share a topic but define its key or timestamp differently, because a record
/// has only one of each.
pub(super) fn check_shared_topics(names: &NameResolver) -> Result<()> {
    let sources: Vec<&Source> = names.sources.iter().map(|aliased| &*aliased.source).collect();
    for (index, one) in sources.iter().enumerate() {
        let topic = &one.format.topic;
        for other in sources[index + 1..].iter().filter(|other| other.format.topic == *topic) {
            let difference = if one.timestamp != other.timestamp {
                "TIMESTAMP columns"
            } else if one.has_key() && other.has_key() && !have_same_key(one, other) {
                "keys"
            } else {
                continue;
            };
            refuse!(
                "Can not join '{}' to '{}': both read the topic '{topic}', but with different {difference}. \
                 Copy one of them to another topic with CREATE ... AS SELECT, and join the copy.",
                one.name,
                other.name
            );
        }
    }
    Ok(())
}

/// Returns true if both sources decode a key to the same values.
fn have_same_key(one: &Source, other: &Source) -> bool {
    let has_names = !one.format.is_key_unwrapped && one.format.key.kind != FormatKind::Kafka;
    let columns = |source: &Source| -> Vec<_> {
        let describe =
            |column: &Column| (has_names.then(|| column.name.clone()), column.kind.clone());
        source.key().map(describe).collect()
    };
    one.format.key == other.format.key
        && one.format.is_key_unwrapped == other.format.is_key_unwrapped
        && one.format.window == other.format.window
        && columns(one) == columns(other)
}

fn describe(kind: JoinType) -> &'static str {
    match kind {
        JoinType::Inner => "[INNER] JOIN",
        JoinType::Left => "LEFT [OUTER] JOIN",
        JoinType::Right => "RIGHT [OUTER] JOIN",
        JoinType::Full => "[FULL] OUTER JOIN",
    }
}

impl Planner<'_> {
    /// Returns the relation for a source. In a join, its column names are prefixed with the
    /// source's alias.
    pub(super) fn source(&self, names: &NameResolver, aliased: &AliasedSource) -> Relation {
        let columns = aliased
            .columns
            .iter()
            .map(|(name, kind)| (names.internal_name(&aliased.alias, name), kind.clone()))
            .collect();
        let is_repartitioned = self.repartitions_sources() || names.choices.repartitions_joins;
        Relation {
            kind: aliased.source.kind,
            step: Arc::new(Step::Source(aliased.source.clone())),
            columns,
            window: aliased.source.format.window,
            key_format: aliased.source.format.key.clone(),
            partitioning: Partitioning::for_source(&aliased.source, is_repartitioned),
        }
    }

    /// Joins the relation built so far with the next source.
    pub(super) fn join(
        &self,
        names: &mut NameResolver,
        left: Relation,
        keys: Keys,
        join: &JoinClause,
        join_number: usize,
    ) -> Result<(Relation, Keys)> {
        let aliased = names.sources[join_number].clone();
        let right = self.source(names, &aliased);
        let condition = self.join_condition(names, &left, &right, join, join_number)?;
        check_windows(names, join_number, &left, &right)?;
        let left_name = &names.sources[join_number - 1].alias.clone();
        check_kinds(&left, &right, join, left_name, &aliased.alias)?;
        self.check_types(&condition)?;
        let right_keys = Keys::for_source(names, &aliased);
        let column = |expression: &Expr| match names.to_internal(expression) {
            Expr::Column(None, name, _) => Some(name),
            _ => None,
        };
        let left_column = column(&condition.left.0);
        let right_column = column(&condition.right.0);
        let is_key = |keys: &Keys, column: &Option<String>| {
            column.as_ref().is_some_and(|column| keys.is_entire_key(column))
        };
        let is_left_keyed = is_key(&keys, &left_column);
        let is_right_keyed = is_key(&right_keys, &right_column);
        if right.kind == SourceKind::Table && !is_right_keyed {
            let display_text = condition.display_text();
            match left.kind {
                SourceKind::Stream => refuse!(
                    "Invalid join condition: stream-table joins require to join on the table's primary key. Got {display_text}."
                ),
                SourceKind::Table => refuse!(
                    "Invalid join condition: table-table joins require to join on the primary key of the right input \
                     table. Got {display_text}."
                ),
            }
        }
        if left.kind == SourceKind::Table && !is_left_keyed {
            return self.foreign_key_join(names, left, keys, right, join, condition);
        }
        let key_format = match (&left.key_format, is_left_keyed) {
            (format, false) if format.kind == FormatKind::None => right.key_format.clone(),
            (format, _) => format.clone(),
        };
        let left = self.keyed(left, is_left_keyed, &condition.left.1)?;
        let right = self.keyed(right, is_right_keyed, &condition.right.1)?;
        check_window_sizes(&left, &right)?;
        let sides = Copartitioned::new(left, right, join_number, names.version);
        let partitioning = sides.partitioning();
        let Copartitioned { left, mut right, by } = sides;
        if (left.kind, right.kind) == (SourceKind::Stream, SourceKind::Table)
            && self
                .settings
                .get(TABLE_FIRST)
                .is_some_and(|value| value.eq_ignore_ascii_case("true"))
        {
            right = right.with_priority();
        }
        let columns = [left_column, right_column];
        check_join_key(&columns, condition.left.1.kind.as_ref())?;
        let is_synthetic = join.kind == JoinType::Full || columns.iter().all(Option::is_none);
        let mut all: Vec<_> = left.columns.iter().chain(&right.columns).cloned().collect();
        let kind = condition.left.1.kind.clone().unwrap_or(SqlType::String);
        names.selects_synthetic = is_synthetic;
        let keys = if is_synthetic {
            let name = synthetic_name(names);
            for (earlier, _) in all.iter_mut().filter(|(earlier, _)| *earlier == name) {
                EARLIER_SYNTHETIC.clone_into(earlier);
            }
            all.push((name.clone(), kind.clone()));
            names.synthetic = Some(name.clone());
            Keys::synthetic(name, kind)
        } else {
            let display_text = [&condition.left.0, &condition.right.0].map(Expr::to_string);
            let keys = keys.joined(columns.into_iter().zip(display_text), is_left_keyed, kind);
            match join.kind {
                JoinType::Left => keys.with_nullable(&right.columns),
                JoinType::Right => keys.with_nullable(&left.columns),
                JoinType::Inner | JoinType::Full => keys,
            }
        };
        let relation = Relation {
            kind: if right.kind == SourceKind::Table { left.kind } else { SourceKind::Stream },
            columns: all,
            window: left.window,
            key_format,
            partitioning,
            step: Arc::new(Step::Join {
                left,
                right,
                kind: join.kind,
                within: join.within,
                is_synthetic,
                by,
            }),
        };
        Ok((relation, keys))
    }

    fn keyed(&self, relation: Relation, is_keyed: bool, key: &TypedExpr) -> Result<Relation> {
        if is_keyed {
            return Ok(relation);
        }
        if relation.window.is_some() {
            refuse!(
                FeatureNotSupported,
                "Implicit repartitioning of windowed sources is not supported. See \
                 https://github.com/confluentinc/ksql/issues/4385."
            );
        }
        Ok(relation.rekeyed(vec![key.clone()]))
    }

    fn join_condition(
        &self,
        names: &NameResolver,
        left: &Relation,
        right: &Relation,
        join: &JoinClause,
        join_number: usize,
    ) -> Result<JoinCondition> {
        let on = names.qualify(&join.on, "JOIN ON")?;
        let Expr::Compare(Comparison::Equal, first, second) = &on else {
            if matches!(on, Expr::Or(..)) {
                refuse!(
                    FeatureNotSupported,
                    "Invalid join condition: OR between join conditions is not supported. Write one join for \
                     each alternative. Got {on}."
                );
            }
            if matches!(on, Expr::And(..)) {
                refuse!(
                    "Invalid join condition: joins on multiple conditions are not yet supported. Got {on}."
                );
            }
            refuse!("Invalid join condition: only equality join criteria is supported. Got {on}.");
        };
        let alias = &names.sources[join_number].alias;
        let side = |expression: &Expr| -> Result<bool> {
            match &names.referenced_aliases(expression)[..] {
                [first] if first == alias => Ok(true),
                [_] => Ok(false),
                _ => refuse!(
                    "Invalid comparison expression '{expression}' in join '{on}'. Each side of the join comparision \
                     must contain references from exactly one source."
                ),
            }
        };
        let first_is_right = side(first)?;
        let second_is_right = side(second)?;
        let (first, second) = match (first_is_right, second_is_right) {
            (false, true) => (first, second),
            (true, false) => (second, first),
            _ => refuse!(
                "Each side of the join must reference exactly one source and not the same source. Left side references \
                 `{}` and right references `{}`",
                names.referenced_aliases(first).join(""),
                names.referenced_aliases(second).join("")
            ),
        };
        let typed = |relation: &Relation, expression: &Expr| {
            self.compile(&relation.columns, &names.to_internal(expression))
        };
        Ok(JoinCondition {
            left: ((**first).clone(), typed(left, first)?),
            right: ((**second).clone(), typed(right, second)?),
        })
    }

    fn check_types(&self, condition: &JoinCondition) -> Result<()> {
        let (left, first) = &condition.left;
        let (right, second) = &condition.right;
        if first.kind == second.kind {
            return Ok(());
        }
        let name =
            |typed: &TypedExpr| typed.kind.as_ref().map_or("null".to_owned(), SqlType::to_string);
        refuse!(
            "Invalid join condition: types don't match. Got {left}{{{}}} = {right}{{{}}}.",
            name(first),
            name(second)
        )
    }

    fn foreign_key_join(
        &self,
        names: &NameResolver,
        left: Relation,
        keys: Keys,
        right: Relation,
        join: &JoinClause,
        condition: JoinCondition,
    ) -> Result<(Relation, Keys)> {
        if left.source().is_none() {
            refuse!(
                "Invalid join condition: foreign-key table-table joins are not supported as part of n-way joins. Got {}.",
                condition.display_text()
            );
        }
        if !matches!(join.kind, JoinType::Inner | JoinType::Left) {
            refuse!(
                FeatureNotSupported,
                "{} on a foreign key is not supported",
                join.kind.keywords()
            );
        }
        if right.window.is_some() {
            refuse!("Foreign-key table-table joins are not supported on windowed tables.");
        }
        let version = names.version;
        let right = right.with_known_partitioning("RightSourceKeyed-SelectKey", version);
        // The left side may have any partitioning: a response goes to the partition that subscribed.
        let (subscriptions, name) = match version {
            PlanVersion::V1 => (Partitioning::Internal, None),
            PlanVersion::V2 | PlanVersion::V3 => (right.partitioning.clone(), Some("Join")),
        };
        let columns = left.columns.iter().chain(&right.columns).cloned().collect();
        let relation = Relation { columns, ..left.clone() };
        let is_left = join.kind == JoinType::Left;
        let key = condition.left.1;
        let step = Step::ForeignKeyJoin { left, right, key, is_left, subscriptions, name };
        Ok((relation.with_step(step), keys.for_foreign_key_join(&names.sources[0].alias)))
    }
}

/// Rejects sources whose windows differ, unless one of them is repartitioned anyway.
fn check_window_sizes(left: &Relation, right: &Relation) -> Result<()> {
    let stays = |side: &Relation| side.source().is_some() && side.partitioning.is_known();
    if left.window != right.window && stays(left) && stays(right) {
        refuse!(
            FeatureNotSupported,
            "Implicit repartitioning of windowed sources is not supported. See \
             https://github.com/confluentinc/ksql/issues/4385."
        );
    }
    Ok(())
}

/// Rejects a join key that contains a map. The error uses the column's internal name.
fn check_join_key(columns: &[Option<String>; 2], kind: Option<&SqlType>) -> Result<()> {
    let name = columns.iter().flatten().next().map_or("ROWKEY", String::as_str);
    let column = Column::key(name, kind.cloned().unwrap_or(SqlType::String));
    check_key(&[&column])
}

impl Relation {
    /// Returns a relation with the same columns, produced by `step`.
    pub(super) fn with_step(self, step: Step) -> Self {
        Self { step: Arc::new(step), ..self }
    }

    /// Adds a step that changes the key.
    pub(super) fn rekeyed(self, keys: Vec<TypedExpr>) -> Self {
        let rekeyed = Self { partitioning: Partitioning::Rekeyed, ..self.clone() };
        rekeyed.with_step(Step::Rekey(self, keys))
    }
}

fn check_windows(
    names: &NameResolver,
    join_number: usize,
    left: &Relation,
    right: &Relation,
) -> Result<()> {
    let left_name = &names.sources[join_number - 1].source.name;
    let right_name = &names.sources[join_number].source.name;
    let (first, second) = match (left.window, right.window) {
        (None, None) => return Ok(()),
        (Some(first), Some(second)) => (first, second),
        (first, second) => {
            let display_text = |name: &str, window: Option<KeyWindow>| match window {
                Some(window) => format!("`{name}` is {} windowed", window.name()),
                None => format!("`{name}` is not windowed"),
            };
            refuse!(
                "Can not join windowed source to non-windowed source.\n{}\n{}",
                display_text(left_name, first),
                display_text(right_name, second)
            )
        }
    };
    if (first == KeyWindow::Session) != (second == KeyWindow::Session) {
        refuse!(
            "Incompatible windowed sources.\nLeft source: {}\nRight source: {}\nSession windowed sources can only be \
             joined to other session windowed sources, and may still not result in expected behaviour as session bounds \
             must be an exact match for the join to work\nHopping and tumbling windowed sources can only be joined to \
             other hopping and tumbling windowed sources",
            first.name(),
            second.name()
        );
    }
    Ok(())
}

fn check_kinds(
    left: &Relation,
    right: &Relation,
    join: &JoinClause,
    left_name: &str,
    right_name: &str,
) -> Result<()> {
    let kind = describe(join.kind);
    match (left.kind, right.kind) {
        (SourceKind::Table, SourceKind::Stream) => refuse!(
            "Invalid join order: table-stream joins are not supported; only stream-table joins. Got {left_name} {kind} \
             {right_name}."
        ),
        (SourceKind::Stream, SourceKind::Table)
            if matches!(join.kind, JoinType::Right | JoinType::Full) =>
        {
            let word = if join.kind == JoinType::Full { "full-outer" } else { "right-outer" };
            refuse!(
                "Invalid join type: {word} join not supported for stream-table join. Got {left_name} {kind} {right_name}."
            )
        }
        (SourceKind::Stream, SourceKind::Stream) if join.within.is_none() => refuse!(
            "{left_name} join {right_name} is not possible: a WITHIN clause is required for joins of two streams. \
             Stream-Stream joins must have a WITHIN clause specified. None was provided."
        ),
        (_, SourceKind::Table) if join.within.is_some() => {
            refuse!(
                "A window definition was provided for a {} join. These joins are not windowed. Please drop the window definition (ie. the WITHIN clause) and try to execute your join again.",
                if left.kind == SourceKind::Stream { "Stream-Table" } else { "Table-Table" }
            )
        }
        _ => Ok(()),
    }
}

/// Rejects sources with the `KAFKA` value format, which cannot be joined or grouped.
pub(super) fn check_formats(names: &NameResolver, clause: &str) -> Result<()> {
    let kafka: Vec<_> = names
        .sources
        .iter()
        .filter(|aliased| aliased.source.format.value.kind == FormatKind::Kafka)
        .map(|aliased| &aliased.source.name[..])
        .collect();
    if kafka.is_empty() {
        return Ok(());
    }
    refuse!(
        "Source(s) {} are using the 'KAFKA' value format. This format does not yet support {clause}.",
        kafka.join(", ")
    )
}
