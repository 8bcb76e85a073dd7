//! Runs the entries of scripts, and keeps the parameters and the open transaction between them.

use std::ops::ControlFlow;

use engram_client::{Error, Query, SpaceClient, Transaction, types as v1};

use super::errors::{failure, located};
use super::files::{self, Files};
use super::parameters::{self, Parameters};
use super::script::{Entry, Script};
use super::{QueryArgs, cells, parts};
use crate::terminal::failure::Failure;
use crate::terminal::output::{Output, note};

const HELP: &str = "\
End a statement with a semicolon. Ctrl-C cancels it. A command ends with its line:
  :begin                    begin a transaction
  :commit                   apply its changes
  :rollback                 discard them
  :param NAME=VALUE         set $NAME to JSON, or else to text
  :param NAME => EXPRESSION set $NAME to the value of an expression
  :param                    list the parameters
  :help                     show this
  :exit                     leave, as does Ctrl-D";

pub(super) struct Session {
    space: SpaceClient,
    parameters: Parameters,
    files: Files,
    is_read_only: bool,
    is_stale: bool,
    pub format: Output,
    state: State,
}

enum State {
    /// Each statement is a transaction of its own.
    Idle,
    Open(Transaction),
    /// A statement of the transaction has failed. Those meant to follow it must not run on their own.
    Failed,
}

impl Session {
    pub fn new(
        space: SpaceClient,
        args: &QueryArgs,
        (parameters, files): (Parameters, Files),
        format: Output,
    ) -> Self {
        Self {
            space,
            parameters,
            files,
            is_read_only: args.read_only,
            is_stale: args.read.stale,
            format,
            state: State::Idle,
        }
    }

    pub fn prompt(&self) -> String {
        let mark = match self.state {
            State::Idle => "",
            State::Open(_) => "*",
            State::Failed => "!",
        };
        format!("{}{mark}> ", self.space.name())
    }

    pub fn is_in_transaction(&self) -> bool {
        !matches!(self.state, State::Idle)
    }

    /// Stops at the first error. Breaks at `:exit`.
    pub async fn run_script(&mut self, script: Script<'_>) -> Result<ControlFlow<()>, Failure> {
        for entry in script.entries() {
            let ended = match entry.text.strip_prefix(':') {
                Some(command) => Box::pin(self.run_command(command)).await,
                None => Box::pin(self.run_statement(entry)).await,
            };
            let flow = ended.map_err(|failure| located(failure, script, entry, self.format))?;
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    async fn run_statement(&mut self, entry: Entry<'_>) -> Result<ControlFlow<()>, Failure> {
        let files = self.files.for_statement(entry.text)?;
        let query = self
            .query(entry.text)
            .parameters(files.map(|it| (files::PARAMETER.to_owned(), it)));
        // The state stays `Failed` if the statement fails or is cancelled.
        match std::mem::replace(&mut self.state, State::Failed) {
            State::Idle => {
                self.state = State::Idle;
                let stream = self.space.query_stream(query).await.map_err(failure)?;
                parts::print(self.format, stream, failure, false).await?;
            }
            State::Open(transaction) => {
                let stream = transaction.query_stream(query).await.map_err(rolled_back)?;
                parts::print(self.format, stream, rolled_back, true).await?;
                self.state = State::Open(transaction);
            }
            State::Failed => {
                let message = "an earlier statement has failed, so the transaction was rolled back";
                return Err(Failure::usage(message, ":rollback, and then begin again"));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    fn query(&self, text: &str) -> Query {
        let mut query = Query::new(text).parameters(self.parameters.clone());
        if self.is_stale {
            query = query.consistency(v1::Consistency::Stale);
        }
        match self.is_read_only {
            true => query.read_only(),
            false => query,
        }
    }

    async fn run_command(&mut self, command: &str) -> Result<ControlFlow<()>, Failure> {
        let (name, rest) = (command.split_once(char::is_whitespace)).unwrap_or((command, ""));
        let rest = Some(rest.trim()).filter(|it| !it.is_empty() && !it.starts_with("//"));
        match (name.to_ascii_lowercase().as_str(), rest) {
            ("begin", None) => self.begin().await?,
            ("commit", None) => self.commit().await?,
            ("rollback", None) if self.is_in_transaction() => self.roll_back().await,
            ("rollback", None) => return Err(no_transaction()),
            ("param" | "params", None) => self.list_parameters(),
            ("param", Some(assignment)) => self.set_parameter(assignment).await?,
            ("help", _) => note(HELP),
            ("exit" | "quit", None) => return Ok(ControlFlow::Break(())),
            _ => {
                return Err(Failure::usage(
                    format!("unknown command :{command}"),
                    ":help",
                ));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    pub async fn begin(&mut self) -> Result<(), Failure> {
        if self.is_in_transaction() {
            let message = "a transaction is already open";
            return Err(Failure::usage(message, ":commit or :rollback first"));
        }
        self.state = State::Open(self.space.begin().await.map_err(failure)?);
        Ok(())
    }

    pub async fn commit(&mut self) -> Result<(), Failure> {
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Idle => Err(no_transaction()),
            State::Open(transaction) => transaction.commit().await.map(drop).map_err(failure),
            State::Failed => Err(Failure::usage(
                "nothing was committed, because a statement of the transaction has failed",
                ":begin, and run its statements again",
            )),
        }
    }

    pub async fn roll_back(&mut self) {
        if let State::Open(transaction) = std::mem::replace(&mut self.state, State::Idle) {
            // A node that is not told discards it by itself.
            drop(transaction.rollback().await);
        }
    }

    fn list_parameters(&self) {
        for (name, value) in &self.parameters {
            note(&format!("{name} => {}", cells::literal(value)));
        }
    }

    async fn set_parameter(&mut self, assignment: &str) -> Result<(), Failure> {
        let usage = |reason| Failure::usage(reason, ":help");
        let (name, value) = assignment.split_once('=').unwrap_or_default();
        let (name, value) = match value.strip_prefix('>') {
            None => parameters::parse(&format!("{name}={}", value.trim())).map_err(usage)?,
            Some(expression) => {
                let name = parameters::name_in(name).map_err(usage)?;
                let query = self.query(&format!("RETURN {expression}")).read_only();
                let rows = self.space.query(query).await.map_err(failure)?.rows;
                let value = rows.into_iter().flat_map(|row| row.values).next();
                (
                    name,
                    value.unwrap_or_else(|| serde_json::Value::Null.into()),
                )
            }
        };
        self.parameters.insert(name, value);
        Ok(())
    }
}

fn no_transaction() -> Failure {
    Failure::usage("no transaction is open", ":begin")
}

fn rolled_back(error: Error) -> Failure {
    let mut failure = failure(error);
    failure.message += "; the transaction was rolled back";
    failure
}
