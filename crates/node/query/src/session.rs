//! Statements and transactions for a door whose connection holds its transaction, and whose clients name databases.
//!
//! Such a transaction pins its snapshot with its first statement, which decides whether it waits for a turn.

use engram_api::base::access::{Principal, rules};
use engram_api::base::failure::{Failure, InputError, QueryFailure};
use engram_api::base::token::Freshness;
use engram_cluster::routing::Deadline;
use engram_cypher::Map;
use engram_proto::v1;

use super::databases::{Change, SYSTEM_DATABASE};
use super::link::{Link, Owner};
use super::point::needs_excerpt;
use super::transactions::Purpose;
use super::turns::Opening;
use super::{Outlet, QueryRoom, Reply, Statement};

/// Where statements run.
#[derive(Clone)]
pub struct Target {
    /// A space, as any request names it, or [`SYSTEM_DATABASE`].
    pub database: String,
    pub is_read_only: bool,
}

pub struct SessionStatement<'a> {
    pub text: String,
    pub parameters: Map,
    pub outlet: Outlet,
    /// The database that `SHOW DATABASES` calls the default.
    pub default_database: &'a str,
}

pub struct Ran<R> {
    pub reply: R,
    /// The databases that it creates and drops.
    pub database_changes: usize,
}

/// Dropping it rolls it back.
pub struct SessionTransaction {
    services: QueryRoom,
    target: Target,
    /// Where its client began it. `USE` in its first statement changes only the target.
    home: Target,
    /// Once a statement has used the graph.
    open: Option<Open>,
    database_changes: Vec<Change>,
}

struct Open {
    id: String,
    purpose: Purpose,
    opening: Opening,
}

impl SessionTransaction {
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Its client is not idle.
    pub fn keep(&self) {
        if let Some(open) = &self.open {
            self.services.keep_transaction(&open.id);
        }
    }

    pub async fn run<R: Reply>(
        &mut self,
        asked: SessionStatement<'_>,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<Ran<R>, Failure> {
        let (services, default) = (&self.services, asked.default_database);
        let (statement, used) = services
            .session_statement(&self.home, asked, caller)
            .await?;
        let wanted = used.as_ref().unwrap_or(&self.home);
        if wanted.database != self.target.database {
            if self.open.is_some() {
                let why =
                    "a transaction stays in the database of its first statement; begin another one";
                return Err(InputError::Invalid(why.into()).into());
            }
            self.target = wanted.clone();
        }
        let (target, name) = (&self.target, &*self.target.database);
        let opening = Opening::of(name, statement.prepared.text());
        if !self.database_changes.is_empty()
            || self.open.is_some() && statement.prepared.changes_databases()
        {
            let why = "a transaction that creates or drops a database can have no other statement";
            return Err(InputError::Invalid(why.into()).into());
        }
        if is_for_catalog(target, &statement) {
            let (listed, named) = (
                services.list_work(name, caller),
                (name, &Freshness::Linearizable),
            );
            let (link, _cancel) = Link::new(
                services,
                named,
                (caller, Owner::Work(&listed.work)),
                deadline,
            );
            let (reply, changes) = services.run_on_catalog(&link, statement, default).await?;
            self.database_changes = changes;
            return Ok(Ran {
                reply,
                database_changes: self.database_changes.len(),
            });
        }
        let mut contender = None;
        let open = match &mut self.open {
            Some(open) => {
                (services.queries.lone_reads).note_further_statement(open.opening);
                open
            }
            none => {
                let is_lone = services.queries.lone_reads.is_lone(opening);
                let purpose = if target.is_read_only {
                    match is_lone {
                        true => Purpose::ReadsOnce,
                        false => Purpose::Reads,
                    }
                } else {
                    let space = services
                        .base
                        .space_for(name, &Freshness::Linearizable, deadline);
                    let space = Box::pin(space).await?;
                    let turn = services.contend(&space, (opening, &statement.prepared), deadline);
                    contender = Some(turn.await);
                    match is_lone && !statement.prepared.writes() {
                        true => Purpose::ProbablyReads,
                        false => Purpose::WritesIfPossible,
                    }
                };
                // A further statement can conflict on an excerpt, which a transaction that only reads must not, unless it
                // would fail otherwise.
                let takes_excerpt = (is_lone && statement.prepared.writes())
                    || needs_excerpt(services, name, &statement);
                let expected = (purpose, takes_excerpt.then_some(&statement));
                let id = services.open_transaction(name.to_owned(), expected, deadline, caller);
                none.insert(Open {
                    id: Box::pin(id).await?,
                    purpose,
                    opening,
                })
            }
        };
        let mut borrowed = services.borrow_transaction(&open.id, name)?;
        if contender.is_some() {
            borrowed.1.contender = contender;
        }
        let reply = services.execute_borrowed(borrowed, name, statement, deadline, caller);
        Ok(Ran {
            reply: Box::pin(reply).await?,
            database_changes: 0,
        })
    }

    /// Returns the positions that it read or wrote, if it has used the graph.
    pub async fn commit(
        &mut self,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<Option<v1::SessionToken>, Failure> {
        let (changes, services) = (std::mem::take(&mut self.database_changes), &self.services);
        let Some(open) = &self.open else {
            let changed = services.change_databases(changes, deadline, caller);
            return changed.await.map(|()| None);
        };
        if matches!(open.purpose, Purpose::Reads | Purpose::WritesIfPossible) {
            services.queries.lone_reads.note_commit(open.opening);
        }
        let request = v1::TransactionRequest {
            space: self.target.database.clone(),
            transaction: open.id.clone(),
        };
        let committed = services.commit_transaction(request, deadline, caller);
        Ok(Box::pin(committed).await?.token)
    }
}

impl Drop for SessionTransaction {
    fn drop(&mut self) {
        if let Some(open) = &self.open {
            self.services.discard_transaction(&open.id);
        }
    }
}

fn is_for_catalog(target: &Target, statement: &Statement) -> bool {
    target.database == SYSTEM_DATABASE || statement.prepared.concerns_databases()
}

impl QueryRoom {
    /// Fails unless the name is that of a space, or of one of its branches, points or scopes.
    pub async fn require_database(&self, name: &str, deadline: Deadline) -> Result<(), Failure> {
        let space = self
            .base
            .space_for(name, &Freshness::Linearizable, deadline);
        Box::pin(space).await.map(drop)
    }

    pub async fn begin_session_transaction(
        &self,
        target: Target,
        deadline: Deadline,
    ) -> Result<SessionTransaction, Failure> {
        if target.database != SYSTEM_DATABASE {
            self.require_database(&target.database, deadline).await?;
        }
        Ok(SessionTransaction {
            services: self.clone(),
            home: target.clone(),
            target,
            open: None,
            database_changes: Vec::new(),
        })
    }

    /// Runs a statement as a transaction of its own.
    pub async fn run_session_statement<R: Reply>(
        &self,
        target: &Target,
        asked: SessionStatement<'_>,
        [deadline, client_waits]: [Deadline; 2],
        caller: &Principal,
    ) -> Result<Ran<R>, Failure> {
        let default = asked.default_database;
        let (statement, used) = self.session_statement(target, asked, caller).await?;
        let target = used.as_ref().unwrap_or(target);
        let named = (&*target.database, &Freshness::Linearizable);
        let listed = self.list_work(&target.database, caller);
        let (link, _cancel) = Link::new(self, named, (caller, Owner::Work(&listed.work)), deadline);
        let (reply, changes) = match is_for_catalog(target, &statement) {
            true => Box::pin(self.run_on_catalog(&link, statement, default)).await?,
            false => (
                self.run_alone(&link, &statement, client_waits).await?,
                Vec::new(),
            ),
        };
        let database_changes = changes.len();
        self.change_databases(changes, deadline, caller).await?;
        Ok(Ran {
            reply,
            database_changes,
        })
    }

    /// With its own target, if it names another database with `USE`.
    async fn session_statement(
        &self,
        target: &Target,
        asked: SessionStatement<'_>,
        caller: &Principal,
    ) -> Result<(Statement, Option<Target>), Failure> {
        let statement = Statement::new(
            self.prepared(asked.text).await?,
            asked.parameters,
            Some(asked.outlet),
        );
        let used = statement
            .prepared
            .database()
            .filter(|it| **it != target.database);
        if let Some(name) = used {
            let need = rules::in_session("query", Some(name).filter(|it| *it != SYSTEM_DATABASE));
            Box::pin(self.base.permit(caller, &need)).await?;
        }
        let used = used.map(|name| Target {
            database: name.to_owned(),
            is_read_only: target.is_read_only,
        });
        let target = used.as_ref().unwrap_or(target);
        if statement.prepared.writes() && target.is_read_only {
            return Err(QueryFailure::ReadOnly.into());
        }
        if statement.prepared.writes() && !is_for_catalog(target, &statement) {
            self.permit_writing(&target.database, caller).await?;
        }
        Ok((statement, used))
    }
}
