//! `SHOW`, `CREATE` and `DROP DATABASE`, where a database is a space. They run on an empty graph, as does every statement
//! for the database `system`.

use std::cell::RefCell;
use std::time::Duration;

use engram_api::base::access::{Principal, rules};
use engram_api::base::failure::{Failure, InputError, QueryFailure};
use engram_api::operations::handlers;
use engram_cluster::routing::Deadline;
use engram_cypher::{Databases, Error, ErrorKind, MemoryStore, Options};
use engram_proto::v1;

use super::activity::TransactionProcedures;
use super::environment::Surroundings;
use super::link::Link;
use super::running::limits;
use super::{Memory, QueryRoom, Reply, Statement};

/// Where clients send their commands about databases. It hides a space of that name.
pub const SYSTEM_DATABASE: &str = "system";
/// How long a command waits to learn of the latest changes. Then it goes by this node's map.
const CONFIRM_WAIT: Duration = Duration::from_secs(2);

pub(super) enum Change {
    Create(String),
    Remove(String),
}

/// Notes what a statement wants, to be carried out when it commits.
struct Catalog {
    default: String,
    names: Vec<String>,
    changes: RefCell<Vec<Change>>,
}

impl Catalog {
    fn note(&self, name: &str, change: fn(String) -> Change) -> Result<(), Error> {
        if name == SYSTEM_DATABASE {
            let message = "the database `system` is built in; use another name";
            return Err(Error::new(ErrorKind::Argument, "ReservedName", message));
        }
        self.changes.borrow_mut().push(change(name.to_owned()));
        Ok(())
    }
}

impl Databases for Catalog {
    fn current(&self) -> String {
        self.default.clone()
    }

    fn names(&self) -> Result<Vec<String>, Error> {
        Ok(self.names.clone())
    }

    fn create(&self, name: &str) -> Result<(), Error> {
        self.note(name, Change::Create)
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        self.note(name, Change::Remove)
    }
}

impl QueryRoom {
    /// Returns the result, and what is left to change. The statement knows only the spaces that its caller sees.
    pub(super) async fn run_on_catalog<R: Reply>(
        &self,
        link: &Link,
        statement: Statement,
        default: &str,
    ) -> Result<(R, Vec<Change>), Failure> {
        let prepared = &statement.prepared;
        if prepared.writes() && !prepared.changes_databases() {
            let why = "the database `system` holds no data; name another database";
            return Err(InputError::Invalid(why.into()).into());
        }
        let seams = link.seams();
        if prepared.concerns_databases() {
            let wait = (link.deadline().left(seams) / 2).min(CONFIRM_WAIT);
            Box::pin(self.base.router().confirm_map(wait)).await;
        }
        let spaces = self.admin.list_spaces(&link.call.caller).spaces.into_iter();
        let names = spaces.map(|it| it.name).filter(|it| it != SYSTEM_DATABASE);
        let catalog = Catalog {
            default: default.to_owned(),
            names: names.chain([SYSTEM_DATABASE.to_owned()]).collect(),
            changes: RefCell::default(),
        };
        let (own, measured) = (link.clone(), link.begin_statement(prepared));
        let ran = link.off_thread(move || {
            let (link, seams) = (&own, own.seams());
            let now_nanos = i128::from(seams.clock.wall_millis()) * 1_000_000;
            let random = || u128::from_le_bytes(seams.random_id()) as u64;
            let (memory, procedures) = (Memory::for_result(link), TransactionProcedures(link));
            let (interrupt, cover) = (|| link.pace(), |bytes| memory.cover(bytes));
            let surroundings = Surroundings(link, &statement);
            let mut options = Options::new(now_nanos, &random);
            options.environment = Some(&surroundings);
            (options.parameters, options.limits) = (statement.parameters.clone(), limits(link));
            (options.interrupt, options.memory) = (&interrupt, &cover);
            options.databases = Some(&catalog);
            options.procedures = Some(&procedures);
            let outcome = MemoryStore::new().run(&statement.prepared, &options)?;
            let reply = R::of(outcome, &statement.prepared, Memory::for_result(link))?;
            Ok((reply, catalog.changes.take()))
        });
        measured.end(ran.await)
    }

    /// Each is authorized and audited as the operation on spaces that it is.
    pub(super) async fn change_databases(
        &self,
        changes: Vec<Change>,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<(), Failure> {
        for (done, change) in changes.into_iter().enumerate() {
            match Box::pin(self.change_database(change, deadline, caller)).await {
                Err(cause) if done > 0 => {
                    let what = "the database was dropped, but not created again";
                    let cause = cause.to_string();
                    return Err(QueryFailure::PartlyCommitted { what, cause }.into());
                }
                result => result?,
            }
        }
        Ok(())
    }

    async fn change_database(
        &self,
        change: Change,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<(), Failure> {
        let (receipt, result) = match change {
            Change::Create(name) => {
                let request = new_database(name);
                let receipt = (self
                    .base
                    .authorize_step(caller, rules::create_space(&request)))
                .await?;
                let created = handlers::create_space(&self.admin, request, deadline).await;
                (receipt, created.map(drop))
            }
            Change::Remove(name) => {
                let request = v1::DropSpaceRequest { name };
                let receipt = (self
                    .base
                    .authorize_step(caller, rules::drop_space(&request)))
                .await?;
                (
                    receipt,
                    handlers::drop_space(&self.admin, request, deadline)
                        .await
                        .map(drop),
                )
            }
        };
        receipt.finish(
            result
                .as_ref()
                .err()
                .map(|it| self.base.status(it))
                .as_ref(),
        );
        result
    }
}

/// A space with the default settings. Two clients may create it at once.
pub fn new_database(name: String) -> v1::CreateSpaceRequest {
    v1::CreateSpaceRequest {
        name,
        if_not_exists: true,
        ..Default::default()
    }
}
