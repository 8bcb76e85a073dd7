//! The URL of `--from`.

use std::fmt;
use std::path::Path;

use crate::Error;

const DEFAULT_PORT: u16 = 7687;
const EXAMPLE: &str =
    "--from bolt://HOST:PORT; the other schemes are neo4j, and either with +s or +ssc";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Security {
    Plain,
    /// `+s`.
    Verified,
    /// `+ssc`: encrypted, with any certificate.
    Unverified,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoint {
    /// Without the brackets of IPv6.
    pub host: String,
    pub port: u16,
}

#[derive(Debug)]
pub struct Address {
    scheme: String,
    pub(super) endpoint: Endpoint,
    pub(super) security: Security,
    /// With `neo4j://`, the parameters for the routing table.
    pub(super) routing: Option<Vec<(String, String)>>,
}

impl Endpoint {
    pub fn parse(text: &str) -> Option<Self> {
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => rest.split_once(']')?,
            None => text.split_at(text.find(':').unwrap_or(text.len())),
        };
        let port = match port {
            "" => DEFAULT_PORT,
            _ => port.strip_prefix(':')?.parse().ok()?,
        };
        let is_host = |it: char| it.is_alphanumeric() || ".-_:%".contains(it);
        let host = host.to_lowercase();
        (!host.is_empty() && host.chars().all(is_host)).then_some(Self { host, port })
    }

    pub fn is_loopback(&self) -> bool {
        let address = self.host.parse::<std::net::IpAddr>();
        self.host == "localhost" || address.is_ok_and(|it| it.is_loopback())
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

impl Address {
    /// `None` if `from` is a directory. No error repeats the URL, which may hold a password.
    pub fn parse(from: &Path) -> Option<Result<Self, Error>> {
        let (scheme, rest) = from.to_str()?.split_once("://")?;
        (!from.exists()).then(|| Self::of(scheme.to_lowercase(), rest))
    }

    fn of(scheme: String, rest: &str) -> Result<Self, Error> {
        let unknown = || Error::usage("the URL of --from has an unknown scheme", EXAMPLE);
        let (protocol, security) = match scheme.split_once('+') {
            None => (scheme.as_str(), Security::Plain),
            Some((protocol, "s")) => (protocol, Security::Verified),
            Some((protocol, "ssc")) => (protocol, Security::Unverified),
            Some(_) => return Err(unknown()),
        };
        if !matches!(protocol, "bolt" | "neo4j") {
            return Err(unknown());
        }
        if rest.contains('@') {
            let message = "the URL of --from must not hold a user or a password, which other programs could read";
            return Err(Error::usage(
                message,
                "--from-user NAME, and the password in NEO4J_PASSWORD",
            ));
        }
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        if !path.is_empty() {
            return Err(Error::usage(
                "the URL of --from has a path",
                "--from-database NAME",
            ));
        }
        let malformed =
            |part: &str| Error::usage(format!("the URL of --from has no valid {part}"), EXAMPLE);
        let endpoint = Endpoint::parse(authority).ok_or_else(|| malformed("host and port"))?;
        let is_routed = protocol == "neo4j";
        let parameter = |it: &str| {
            let (key, value) = it.split_once('=').filter(|_| is_routed)?;
            Some((key.to_owned(), value.to_owned()))
        };
        let parameters: Option<Vec<_>> = query.split_terminator('&').map(parameter).collect();
        let parameters = parameters.ok_or_else(|| malformed("routing context"))?;
        Ok(Self {
            scheme,
            endpoint,
            security,
            routing: is_routed.then_some(parameters),
        })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, self.endpoint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_completed_or_refused_without_being_repeated() {
        let parse = |text: &str| Address::parse(Path::new(text)).unwrap();
        for (text, expected, security) in [
            (
                "bolt://Db.example/",
                "bolt://db.example:7687",
                Security::Plain,
            ),
            (
                "NEO4J+S://[::1]:1?policy=eu",
                "neo4j+s://[::1]:1",
                Security::Verified,
            ),
            (
                "bolt+ssc://127.0.0.1:9",
                "bolt+ssc://127.0.0.1:9",
                Security::Unverified,
            ),
        ] {
            let address = parse(text).unwrap();
            assert_eq!(
                (address.to_string().as_str(), address.security),
                (expected, security)
            );
        }
        for text in [
            "bolt://u:secret@h",
            "http://u:secret@h",
            "bolt://h:secret",
            "bolt://h/secret",
            "bolt://h?password=secret",
            "bolt://",
        ] {
            assert!(
                !format!("{:?}", parse(text).unwrap_err()).contains("secret"),
                "{text}"
            );
        }
        assert!(Address::parse(Path::new("exports/bolt")).is_none());
    }
}
