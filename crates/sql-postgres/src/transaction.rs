//! Transaction blocks, which drivers open by default. Statements take effect at once, so a block
//! only tracks whether a rollback would have to undo something.

use pgwire::messages::response::TransactionStatus;

use crate::error::{Error, Result, SqlState};

const SAVEPOINTS_MAX: usize = 1000;
const NAME_BYTES_MAX: usize = 250;

/// The state of a session's transaction. Outside a block, that is one request or batch.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    is_open: bool,
    has_failed: bool,
    /// The number of statements that have changed something.
    writes: u64,
    /// The number of writes before the current statement.
    completed_writes: u64,
    /// Each savepoint's name, and the number of writes before it.
    savepoints: Vec<(String, u64)>,
}

impl Transaction {
    pub fn status(&self) -> TransactionStatus {
        match (self.is_open, self.has_failed) {
            (false, _) => TransactionStatus::Idle,
            (true, false) => TransactionStatus::Transaction,
            (true, true) => TransactionStatus::Error,
        }
    }

    pub fn is_open(&self) -> bool {
        self.is_open
    }

    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    pub fn begin(&mut self) {
        self.is_open = true;
    }

    pub fn record_write(&mut self) {
        self.writes += 1;
    }

    pub fn record_completion(&mut self) {
        self.completed_writes = self.writes;
    }

    /// Adds to an error in a batch that its earlier writes remain, because PostgreSQL undoes them.
    pub fn explain(&self, mut error: Error) -> Error {
        if !self.is_open
            && let Some(effects) = describe_effects(self.completed_writes)
        {
            error.message += &format!("\nBefore this error, {effects}");
        }
        error
    }

    pub fn record_failure(&mut self) {
        self.has_failed = self.is_open;
    }

    /// Rejects a statement that follows an error in the block.
    pub fn check_usable(&self) -> Result<()> {
        if self.has_failed {
            let message =
                "current transaction is aborted, commands ignored until end of transaction block";
            return Err(Error::new(SqlState::InFailedSqlTransaction, message));
        }
        Ok(())
    }

    pub fn commit(&mut self) {
        *self = Self::default();
    }

    /// Ends the block. Fails if it has changed something.
    pub fn roll_back(&mut self) -> Result<()> {
        check_nothing_to_undo(std::mem::take(self).writes)
    }

    pub fn add_savepoint(&mut self, name: &str) -> Result<()> {
        self.check_open()?;
        if self.savepoints.len() >= SAVEPOINTS_MAX || name.len() > NAME_BYTES_MAX {
            let message = format!(
                "A transaction may have {SAVEPOINTS_MAX} savepoints, with names of {NAME_BYTES_MAX} bytes."
            );
            return Err(Error::new(SqlState::ProgramLimitExceeded, message));
        }
        self.savepoints.push((name.to_owned(), self.writes));
        Ok(())
    }

    pub fn release(&mut self, name: &str) -> Result<()> {
        self.savepoints.truncate(self.position(name)?);
        Ok(())
    }

    pub fn roll_back_to(&mut self, name: &str) -> Result<()> {
        let index = self.position(name)?;
        check_nothing_to_undo(self.writes - self.savepoints[index].1)?;
        self.savepoints.truncate(index + 1);
        self.has_failed = false;
        Ok(())
    }

    fn position(&self, name: &str) -> Result<usize> {
        self.check_open()?;
        self.savepoints.iter().rposition(|(known, _)| known == name).ok_or_else(|| {
            let message = format!("savepoint \"{name}\" does not exist");
            Error::new(SqlState::InvalidSavepointSpecification, message)
        })
    }

    fn check_open(&self) -> Result<()> {
        if self.is_open {
            return Ok(());
        }
        let message = "A savepoint can be used only in a transaction block.";
        Err(Error::new(SqlState::NoActiveSqlTransaction, message))
    }
}

fn describe_effects(writes: u64) -> Option<String> {
    let statements = match writes {
        0 => return None,
        1 => "1 statement has".to_owned(),
        _ => format!("{writes} statements have"),
    };
    Some(format!("{statements} already taken effect. Ottla applies each statement at once."))
}

fn check_nothing_to_undo(writes: u64) -> Result<()> {
    let Some(effects) = describe_effects(writes) else { return Ok(()) };
    Err(Error::unsupported(format!("The transaction cannot be rolled back: {effects}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rollback_fails_only_if_it_would_undo_a_write() {
        let mut transaction = Transaction::default();
        transaction.record_write();
        transaction.commit();
        transaction.begin();
        transaction.record_failure();
        assert!(transaction.check_usable().is_err());
        assert_eq!(transaction.roll_back(), Ok(()));

        transaction.begin();
        transaction.add_savepoint("before").unwrap();
        transaction.record_write();
        transaction.add_savepoint("after").unwrap();
        transaction.record_failure();
        assert!(transaction.roll_back_to("before").is_err());
        assert_eq!(transaction.roll_back_to("after"), Ok(()));
        assert_eq!(transaction.status(), TransactionStatus::Transaction);
        assert!(transaction.roll_back().unwrap_err().message.contains("1 statement has"));
        assert_eq!(transaction.status(), TransactionStatus::Idle);
    }
}
