//! Executes the statements that concern only the session.

use super::Session;
use super::execute::Outcome;
use super::results::ResultSet;
use crate::error::{Error, Result, SqlState};
use crate::settings::Scope;
use crate::statement::Control;

impl Session {
    pub(super) fn control(&mut self, control: &Control) -> Result<Outcome> {
        self.may_have_new_settings = true;
        let tag = match control {
            Control::Begin(modes) => {
                if self.transaction.is_open() {
                    self.send_warning("there is already a transaction in progress")?;
                } else {
                    self.settings.commit();
                }
                self.set(modes, Scope::Transaction)?;
                self.transaction.begin();
                "BEGIN"
            }
            Control::Commit if !self.transaction.has_failed() => {
                self.end_transaction()?;
                self.settings.commit();
                self.transaction.commit();
                "COMMIT"
            }
            Control::Commit | Control::Rollback => {
                self.end_transaction()?;
                self.settings.roll_back();
                self.transaction.roll_back()?;
                "ROLLBACK"
            }
            Control::Savepoint(name) => {
                self.transaction.add_savepoint(name).map(|()| "SAVEPOINT")?
            }
            Control::Release(name) => self.transaction.release(name).map(|()| "RELEASE")?,
            Control::RollbackTo(name) => {
                self.transaction.roll_back_to(name).map(|()| "ROLLBACK")?
            }
            Control::Set(assignments, scope) => self.set(assignments, *scope).map(|()| "SET")?,
            Control::Reset(Some(name)) => {
                self.set(&[(name.clone(), None)], Scope::Session).map(|()| "RESET")?
            }
            Control::Reset(None) => {
                self.settings.reset_all();
                "RESET"
            }
            Control::Show(name) => {
                let value = self.settings.get(name).unwrap_or_default().to_owned();
                return Ok(Outcome::Rows(ResultSet::from_texts(
                    &[name],
                    vec![vec![value]],
                    "SHOW",
                )));
            }
            Control::Deallocate(Some(name)) => {
                self.statements.remove(name).ok_or_else(|| unknown_statement(name))?;
                "DEALLOCATE"
            }
            Control::Deallocate(None) => {
                self.statements.clear();
                "DEALLOCATE ALL"
            }
            Control::DiscardAll => {
                self.statements.clear();
                self.portals.clear();
                self.settings.reset_all();
                self.connection.reset();
                "DISCARD ALL"
            }
        };
        Ok(Outcome::Done(tag.to_owned()))
    }

    fn end_transaction(&mut self) -> Result<()> {
        self.portals.clear();
        if self.transaction.is_open() {
            return Ok(());
        }
        self.send_warning("there is no transaction in progress")
    }

    fn set(&mut self, assignments: &[(String, Option<String>)], scope: Scope) -> Result<()> {
        for (name, value) in assignments {
            self.settings.set(name, value.as_deref(), scope)?;
        }
        Ok(())
    }
}

pub(super) fn unknown_statement(name: &str) -> Error {
    let message = format!("prepared statement \"{name}\" does not exist");
    Error::new(SqlState::InvalidSqlStatementName, message)
}
