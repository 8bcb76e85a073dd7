//! The messages of a client.

use std::time::Duration;

use engram_cypher::{Map, Value};

use crate::failure::Failure;
use crate::packstream::Reader;

const HELLO: u8 = 0x01;
const GOODBYE: u8 = 0x02;
const RESET: u8 = 0x0F;
const RUN: u8 = 0x10;
const BEGIN: u8 = 0x11;
const COMMIT: u8 = 0x12;
const ROLLBACK: u8 = 0x13;
const DISCARD: u8 = 0x2F;
const PULL: u8 = 0x3F;
const TELEMETRY: u8 = 0x54;
const ROUTE: u8 = 0x66;
const LOGON: u8 = 0x6A;
const LOGOFF: u8 = 0x6B;

pub(crate) const RESET_MESSAGE: [u8; 2] = [0xB0, RESET];

/// The name of a database, or an address. The connection keeps it, and answers repeat it.
const BOLT_NAME_BYTES_MAX: usize = 4 << 10;

#[derive(Debug, PartialEq)]
pub enum Request {
    Hello {
        /// Such as `neo4j-python/6.0.0`. Empty before Bolt 5.3.
        driver: String,
        secret: Secret,
    },
    Logon(Secret),
    Logoff,
    Goodbye,
    Reset,
    Run(Statement, Settings),
    Begin(Settings),
    Commit,
    Rollback,
    Pull(Portion),
    Discard(Portion),
    Route {
        database: Option<String>,
        /// The address in the client's URL.
        dialled: Option<String>,
    },
    Telemetry,
}

/// A password or a bearer token; empty if the client gave none.
#[derive(PartialEq, Eq)]
pub struct Secret(pub String);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("[secret]")
    }
}

#[derive(Debug, PartialEq)]
#[non_exhaustive]
pub struct Statement {
    pub text: String,
    pub parameters: Map,
}

/// Of a transaction. Bookmarks are not among them: every read is linearizable.
#[derive(Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Settings {
    pub database: Option<String>,
    pub is_read_only: bool,
    pub timeout: Option<Duration>,
}

/// Which records a `PULL` or a `DISCARD` means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Portion {
    pub(crate) records: usize,
    /// `None`: the latest result.
    pub(crate) result: Option<i64>,
}

impl Request {
    pub fn decode(message: &[u8]) -> Result<Self, Failure> {
        use Value::Map as Fields;
        let (tag, fields) = Reader::new(message).message()?;
        Ok(match (tag, fields.as_slice()) {
            (HELLO, [Fields(extra)]) => {
                let agent = field(extra, "bolt_agent", Value::as_map)?;
                let driver = agent.map(|it| name(it, "product")).transpose()?;
                Self::Hello {
                    driver: driver.flatten().unwrap_or_default(),
                    secret: secret(extra)?,
                }
            }
            (LOGON, [Fields(auth)]) => Self::Logon(secret(auth)?),
            (LOGOFF, []) => Self::Logoff,
            (GOODBYE, []) => Self::Goodbye,
            (RESET, []) => Self::Reset,
            (RUN, [Value::String(text), Fields(parameters), Fields(extra)]) => {
                let (text, parameters) = (text.to_string(), parameters.clone());
                Self::Run(Statement { text, parameters }, settings(extra)?)
            }
            (BEGIN, [Fields(extra)]) => Self::Begin(settings(extra)?),
            (COMMIT, []) => Self::Commit,
            (ROLLBACK, []) => Self::Rollback,
            (PULL, [Fields(extra)]) => Self::Pull(portion(extra)?),
            (DISCARD, [Fields(extra)]) => Self::Discard(portion(extra)?),
            (ROUTE, [context, _bookmarks, extra]) => {
                let none = Map::default();
                Self::Route {
                    database: match extra {
                        // Bolt 4.3
                        Value::String(_) => name(&Map::from_iter([("db", extra.clone())]), "db")?,
                        _ => settings(extra.as_map().unwrap_or(&none))?.database,
                    },
                    dialled: name(context.as_map().unwrap_or(&none), "address")?,
                }
            }
            (TELEMETRY, [Value::Int(_)]) => Self::Telemetry,
            _ => {
                return Err(Failure::invalid(format!(
                    "no request of Bolt 5.4 has the tag {tag:#04x} and these fields"
                )));
            }
        })
    }

    /// The memory that its parameters take.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Run(it, _) => it.text.len() + Value::Map(it.parameters.clone()).size_bytes(),
            _ => 0,
        }
    }
}

fn wrong(key: &str) -> Failure {
    Failure::invalid(format!("the field `{key}` has a value that it cannot take"))
}

/// Null stands for none.
fn field<'a, T>(
    map: &'a Map,
    key: &str,
    read: impl FnOnce(&'a Value) -> Option<T>,
) -> Result<Option<T>, Failure> {
    let value = map.get(key).filter(|it| !it.is_null());
    (value.map(|it| read(it).ok_or_else(|| wrong(key)))).transpose()
}

/// So does an empty name.
fn name(map: &Map, key: &str) -> Result<Option<String>, Failure> {
    match field(map, key, Value::as_str)? {
        Some(name) if name.len() > BOLT_NAME_BYTES_MAX => Err(Failure::invalid(format!(
            "the field `{key}` has more than {BOLT_NAME_BYTES_MAX} bytes"
        ))),
        name => Ok(name.filter(|it| !it.is_empty()).map(str::to_owned)),
    }
}

fn secret(auth: &Map) -> Result<Secret, Failure> {
    Ok(Secret(name(auth, "credentials")?.unwrap_or_default()))
}

fn settings(extra: &Map) -> Result<Settings, Failure> {
    if name(extra, "imp_user")?.is_some() {
        let message = "Engram has no impersonation; give the session that user's key";
        return Err(Failure::new("Neo.ClientError.Security.Forbidden", message));
    }
    let millis = field(extra, "tx_timeout", |it| u64::try_from(it.as_int()?).ok())?;
    Ok(Settings {
        database: name(extra, "db")?,
        is_read_only: match field(extra, "mode", Value::as_str)? {
            None | Some("w") => false,
            Some("r") => true,
            Some(_) => return Err(wrong("mode")),
        },
        timeout: millis.filter(|it| *it > 0).map(Duration::from_millis),
    })
}

fn portion(extra: &Map) -> Result<Portion, Failure> {
    Ok(Portion {
        records: match field(extra, "n", Value::as_int)? {
            Some(-1) => usize::MAX,
            Some(count @ 1..) => usize::try_from(count).unwrap_or(usize::MAX),
            _ => return Err(wrong("n")),
        },
        result: field(extra, "qid", Value::as_int)?.filter(|it| *it != -1),
    })
}
