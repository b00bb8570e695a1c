//! Formats a query plan as a tree, with the final step first and each step's inputs below it.

use std::fmt;

use super::{Relation, Step};
use crate::catalog::is_reserved;
use crate::parser::syntax::{SourceKind, WindowKind};

impl fmt::Display for Relation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_steps(f, 0)
    }
}

impl Relation {
    fn write_steps(&self, f: &mut fmt::Formatter<'_>, depth: usize) -> fmt::Result {
        let columns: Vec<_> = self
            .columns
            .iter()
            .filter(|(name, _)| !is_reserved(name))
            .map(|(name, kind)| format!("{name} {kind}"))
            .collect();
        let rows = if self.kind == SourceKind::Stream { "stream" } else { "table" };
        writeln!(
            f,
            "{:1$}{2}: {rows} of {3}",
            "",
            depth * 2,
            self.step.title(),
            columns.join(", ")
        )?;
        self.step.inputs().into_iter().try_for_each(|input| input.write_steps(f, depth + 1))
    }
}

impl Step {
    fn title(&self) -> String {
        match self {
            Self::Source(source) => {
                let name = &source.name;
                let format = &source.format;
                format!("read {name} from topic {} ({})", format.topic, format.value.kind.name())
            }
            Self::Filter(..) => "filter".to_owned(),
            Self::Rekey(..) => "new key".to_owned(),
            Self::Repartition { name, .. } => format!("repartition through {name}"),
            Self::TableFunctions(..) => "table functions".to_owned(),
            Self::Join { kind, .. } => kind.keywords().to_lowercase(),
            Self::ForeignKeyJoin { is_left: true, .. } => {
                "left outer join by foreign key".to_owned()
            }
            Self::ForeignKeyJoin { .. } => "inner join by foreign key".to_owned(),
            Self::Aggregate(step) => {
                let windows = match step.window.map(|window| window.kind) {
                    None => String::new(),
                    Some(WindowKind::Tumbling(size)) => format!(" in windows of {size} ms"),
                    Some(WindowKind::Hopping(size, advance)) => {
                        format!(" in windows of {size} ms every {advance} ms")
                    }
                    Some(WindowKind::Session(gap)) => format!(" in sessions with gaps of {gap} ms"),
                };
                format!("aggregate{windows}")
            }
        }
    }
}
