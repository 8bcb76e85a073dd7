//! The database that is copied: logging on, choosing a server, and repeating a read that was cut off.

use std::io;
use std::path::Path;
use std::time::Duration;

use engram_cypher::{Map, Value};
use engram_seams::Seams;
use tokio_rustls::TlsConnector;

use super::address::{Address, Endpoint, Security};
use super::connection::{Connection, Fault, Record, map};
use super::products::{MEMGRAPH, NEO4J, Product};
use super::tls;
use crate::Error;

/// Attempts at one statement.
const SOURCE_ATTEMPTS_MAX: u32 = 4;
/// Before the second attempt. Each further pause is twice as long.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// Labels, types, indexes or constraints of the source.
const SOURCE_NAMES_MAX: usize = 100_000;
const PASSWORD_VARIABLE: &str = "NEO4J_PASSWORD";

pub struct Database {
    pub address: Address,
    /// `None` for the user's home database.
    pub name: Option<String>,
    pub user: String,
    pub(super) product: &'static Product,
    password: Option<String>,
    tls: Option<TlsConnector>,
    seams: Seams,
    connection: Option<Connection>,
}

/// The environment supplies what is left out.
pub struct Login<'a> {
    pub user: Option<String>,
    pub database: Option<String>,
    /// The certificate that verifies the server.
    pub ca: Option<&'a Path>,
    /// Gets a prompt, and returns `None` if nobody can answer it.
    pub ask_password: fn(&str) -> io::Result<Option<String>>,
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|it| !it.is_empty())
}

impl Database {
    /// Asks for the password if the server wants one, and the environment has none.
    pub async fn open(address: Address, login: Login<'_>, seams: &Seams) -> Result<Self, Error> {
        let user = login.user.or_else(|| variable("NEO4J_USERNAME"));
        let mut database = Self {
            tls: tls::connector(address.security, login.ca)?,
            address,
            name: login.database.or_else(|| variable("NEO4J_DATABASE")),
            user: user.unwrap_or_else(|| "neo4j".to_owned()),
            password: variable(PASSWORD_VARIABLE),
            product: &NEO4J,
            seams: seams.clone(),
            connection: None,
        };
        let mut connected = database.connect().await;
        let is_refused =
            matches!(&connected, Err(Fault::Refused { code, .. }) if code.contains(".Security."));
        if is_refused && database.password.is_none() {
            let prompt = format!("Password of {} at {}: ", database.user, database.address);
            database.password = (login.ask_password)(&prompt)?;
            if database.password.is_some() {
                connected = database.connect().await;
            }
        }
        let connection = connected.map_err(|fault| database.failure(fault))?;
        if connection.agent.contains("Memgraph") {
            database.product = &MEMGRAPH;
        }
        database.connection = Some(connection);
        Ok(database)
    }

    /// Whether the password has crossed a network unencrypted.
    pub fn exposes_password(&self) -> bool {
        let address = &self.address;
        self.password.is_some()
            && address.security == Security::Plain
            && !address.endpoint.is_loopback()
    }

    fn routing(&self) -> Option<Map> {
        let parameters = self.address.routing.as_ref()?.iter().cloned();
        let dialled = ("address".to_owned(), self.address.endpoint.to_string());
        Some(
            parameters
                .chain([dialled])
                .map(|(key, it)| (key, Value::from(it)))
                .collect(),
        )
    }

    /// These entries, and the name of the database.
    fn extra(&self, entries: &[(&'static str, &str)]) -> Map {
        let name = self.name.as_deref().map(|it| ("db", it));
        entries
            .iter()
            .copied()
            .chain(name)
            .map(|(key, it)| (key, Value::from(it)))
            .collect()
    }

    async fn connect_to(&self, endpoint: &Endpoint) -> Result<Connection, Fault> {
        let auth = match &self.password {
            None => map([("scheme", "none".into())]),
            Some(password) => map([
                ("scheme", "basic".into()),
                ("principal", self.user.as_str().into()),
                ("credentials", password.as_str().into()),
            ]),
        };
        Connection::open(
            &self.seams,
            (endpoint, self.tls.as_ref()),
            self.routing(),
            auth,
        )
        .await
    }

    async fn connect(&self) -> Result<Connection, Fault> {
        let mut first = self.connect_to(&self.address.endpoint).await?;
        let Some(context) = self.routing() else {
            return Ok(first);
        };
        let servers = first.route(context, self.extra(&[])).await?;
        if !servers.contains(&self.address.endpoint) {
            for server in &servers {
                if let Ok(connection) = self.connect_to(server).await {
                    return Ok(connection);
                }
            }
        }
        // Behind a mapped port, the addresses that a server advertises cannot be reached.
        Ok(first)
    }

    /// Folds the records of a read-only statement into a value. Each attempt begins with a new one from `start`.
    pub(super) async fn read<T>(
        &mut self,
        (text, parameters): (&str, Map),
        start: impl Fn() -> io::Result<T>,
        add: impl Fn(&mut T, &[String], Record) -> io::Result<()>,
    ) -> Result<T, Error> {
        let mut attempt = 1;
        loop {
            let mut result = start()?;
            let mut each = |columns: &[String], record: Record| add(&mut result, columns, record);
            let Err(fault) = Box::pin(self.attempt(text, parameters.clone(), &mut each)).await
            else {
                return Ok(result);
            };
            if attempt == SOURCE_ATTEMPTS_MAX || !may_pass(&fault) {
                return Err(self.failure(fault));
            }
            self.seams
                .clock
                .sleep(FIRST_PAUSE * (1 << (attempt - 1)))
                .await;
            attempt += 1;
        }
    }

    async fn attempt(
        &mut self,
        text: &str,
        parameters: Map,
        each: &mut dyn FnMut(&[String], Record) -> io::Result<()>,
    ) -> Result<(), Fault> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let columns = connection
            .run(text, parameters, self.extra(&[("mode", "r")]))
            .await?;
        while let Some(record) = connection.next_record().await? {
            each(&columns, record).map_err(|error| Fault::Final(error.into()))?;
        }
        self.connection = Some(connection);
        Ok(())
    }

    /// A short result, with each row as a map from its columns.
    pub async fn rows(&mut self, text: &str) -> Result<Vec<Map>, Error> {
        let add = |rows: &mut Vec<Map>, columns: &[String], record: Record| {
            let values = record.map_err(|it| io::Error::other(format!("{text}: {}", it.reason)))?;
            if rows.len() == SOURCE_NAMES_MAX {
                return Err(io::Error::other(format!(
                    "{text} gives more than {SOURCE_NAMES_MAX} rows"
                )));
            }
            rows.push(columns.iter().map(String::as_str).zip(values).collect());
            Ok(())
        };
        self.read((text, Map::default()), || Ok(Vec::new()), add)
            .await
    }

    fn failure(&self, fault: Fault) -> Error {
        let (address, is_passing) = (&self.address, may_pass(&fault));
        let (code, message) = match fault {
            Fault::Final(failure) => return failure,
            Fault::Broken(cause) => {
                let next = "check the URL and the server; the same command resumes a copy";
                return Error::unavailable(format!("cannot read from {address}: {cause}"), next);
            }
            Fault::Refused { code, message } => (code, message),
        };
        let message = format!("{address} refused: {message} ({code})");
        if is_passing {
            return Error::unavailable(message, "the same command later, which resumes the copy");
        }
        let next = match code.rsplit('.').next() {
            Some("DatabaseNotFound") => "--from-database NAME".to_owned(),
            Some("Forbidden") => {
                "--from-user with a user who may read the whole database".to_owned()
            }
            _ if code.contains(".Security.") => {
                format!("--from-user NAME, and its password in {PASSWORD_VARIABLE}")
            }
            _ => "export files from that server, and import them".to_owned(),
        };
        Error::refused(message, next)
    }
}

fn may_pass(fault: &Fault) -> bool {
    match fault {
        Fault::Broken(_) => true,
        Fault::Refused { code, .. } => {
            code.starts_with("Neo.TransientError.") || code.ends_with(".AuthorizationExpired")
        }
        Fault::Final(_) => false,
    }
}
