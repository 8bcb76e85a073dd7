//! The role that each method needs, and the tokens of the token file.
//!
//! A node asks through [`super::access`], which adds API keys.
//!
//! Every method needs a role; the table of operations has them all (a test compares it with the protocol).
//! Health and reflection are open, so that probes and tools need no token. A method that is not in
//! the table needs `admin`: a forgotten line refuses instead of admitting.

use std::sync::Arc;

use tonic::{Code, Status};

use super::status;
use crate::operations;
use crate::tokens::LiveTokens;
use crate::tokens::{Role, Tokens};

macro_rules! methods {
    ($(
        $module:ident::{$service:ident, $server:ident} $(with $($limit:ident),+)? {$(
            $method:ident: $role:ident, $mode:ident $room:ident.$handler:ident $(for $rpc:ident)? ($it:tt: $request:ty)
                -> $response:ty $(as $stream:ident)? $(= $rule:expr)?;
        )*}
    )*) => {
        /// The role that each method of the public API needs.
        const METHODS: &[(&str, Role)] = &[$($(
            (concat!("/engram.v1.", stringify!($service), "/", stringify!($method)), Role::$role),
        )*)*];
    };
}

operations!(methods);

/// Services that anyone who reaches the port may call.
const OPEN: &[&str] = &[
    "/grpc.health.v1.Health/",
    "/grpc.reflection.v1.ServerReflection/",
    "/grpc.reflection.v1alpha.ServerReflection/",
];

/// The holder of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub name: Arc<str>,
    pub role: Role,
}

/// Admits requests by token and role; with no tokens configured, all of them.
#[derive(Clone, Debug)]
pub struct Authenticator {
    tokens: Option<LiveTokens>,
}

impl Authenticator {
    pub fn new(tokens: Option<LiveTokens>) -> Self {
        Self { tokens }
    }

    /// Whether the token with this hash still has at least `role`.
    pub(crate) fn grants(&self, hash: &blake3::Hash, role: Role) -> bool {
        let grants = |tokens: &Tokens| tokens.holder_of_hash(hash).is_some_and(|it| it.1 >= role);
        self.tokens.as_ref().is_some_and(|it| grants(&it.load()))
    }

    pub(crate) fn has_token_file(&self) -> bool {
        self.tokens.is_some()
    }

    /// Whether the token file has this token.
    pub(crate) fn knows(&self, token: &[u8]) -> bool {
        (self.tokens.as_ref()).is_some_and(|tokens| tokens.load().holder(token).is_some())
    }

    /// The holder of the request's token. Fails if the token is missing or unknown, or has too low a role.
    pub(crate) fn caller(
        &self,
        path: &str,
        headers: &http::HeaderMap,
    ) -> Result<Option<Caller>, Status> {
        self.admit(path, headers).map_err(Status::from)
    }

    /// `None`: admitted without a name.
    fn admit(&self, path: &str, headers: &http::HeaderMap) -> Result<Option<Caller>, Refusal> {
        let Some(tokens) = &self.tokens else {
            return Ok(None);
        };
        let Some(needed) = required_role(path) else {
            return Ok(None);
        };
        let (token, tokens) = (bearer(headers)?, tokens.load());
        let (name, role) = tokens.holder(token).ok_or(Refusal::UnknownToken)?;
        if role < needed {
            return Err(Refusal::Role {
                name: name.to_owned(),
                role,
                needed,
            });
        }
        Ok(Some(Caller {
            name: name.into(),
            role,
        }))
    }
}

/// The role that `path` needs; `None` when it is open.
#[must_use]
pub fn required_role(path: &str) -> Option<Role> {
    if OPEN.iter().any(|service| path.starts_with(service)) {
        return None;
    }
    let listed = METHODS.iter().find(|(method, _)| *method == path);
    Some(listed.map_or(Role::Admin, |(_, role)| *role))
}

/// The last part of `path`, if that is a method of the public API.
pub(crate) fn method_name(path: &str) -> Option<&'static str> {
    let (method, _) = METHODS.iter().find(|(method, _)| *method == path)?;
    method.rsplit('/').next()
}

pub(crate) fn bearer_token(headers: &http::HeaderMap) -> Option<&[u8]> {
    bearer(headers).ok()
}

fn bearer(headers: &http::HeaderMap) -> Result<&[u8], Refusal> {
    let mut values = headers.get_all(http::header::AUTHORIZATION).iter();
    let (Some(value), None) = (values.next(), values.next()) else {
        return Err(Refusal::NoToken);
    };
    match value.as_bytes().split_at_checked("Bearer ".len()) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case(b"Bearer ") && !token.is_empty() => {
            Ok(token)
        }
        _ => Err(Refusal::NoToken),
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Refusal {
    #[error("this cluster requires a token: send 'authorization: Bearer <token>'")]
    NoToken,
    #[error("this node does not recognize the token")]
    UnknownToken,
    #[error("token '{name}' has the role {}, but this call needs {}", role.name(), needed.name())]
    Role {
        name: String,
        role: Role,
        needed: Role,
    },
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        let (code, name, hint) = match refusal {
            Refusal::NoToken => (
                Code::Unauthenticated,
                "TOKEN_REQUIRED",
                "pass --token-file or ENGRAM_TOKEN",
            ),
            Refusal::UnknownToken => (
                Code::Unauthenticated,
                "TOKEN_UNKNOWN",
                "make one with 'engram token create'",
            ),
            Refusal::Role { .. } => (
                Code::PermissionDenied,
                "ROLE_TOO_LOW",
                "use a token with a higher role",
            ),
        };
        let verdict = status::refused(code, name, hint);
        status::encode(&verdict, &refusal.to_string(), None)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use http::{HeaderMap, HeaderValue};
    use prost::Message as _;
    use prost_types::FileDescriptorSet;

    use super::*;
    use crate::tokens;

    fn headers(authorization: &str) -> HeaderMap {
        let value = HeaderValue::from_str(authorization).unwrap();
        HeaderMap::from_iter([(http::header::AUTHORIZATION, value)])
    }

    fn authenticator() -> Authenticator {
        let text = [
            tokens::line("reader", Role::Read, "r"),
            tokens::line("writer", Role::Write, "w"),
            tokens::line("root", Role::Admin, "a"),
        ]
        .join("\n");
        Authenticator::new(Some(LiveTokens::new(Arc::new(
            Tokens::parse(&text).unwrap(),
        ))))
    }

    /// Fails when a method of the public API has no line in the table, or a line no method.
    #[test]
    fn every_method_has_a_role() {
        let set = FileDescriptorSet::decode(engram_proto::DESCRIPTORS).unwrap();
        let mut methods = BTreeSet::new();
        for file in set.file.iter().filter(|file| file.package() == "engram.v1") {
            for service in &file.service {
                for method in &service.method {
                    methods.insert(format!("/engram.v1.{}/{}", service.name(), method.name()));
                }
            }
        }
        let listed: BTreeSet<_> = METHODS
            .iter()
            .map(|(method, _)| (*method).to_owned())
            .collect();
        assert_eq!(listed.len(), METHODS.len(), "a method is listed twice");
        assert_eq!(listed, methods);
    }

    #[test]
    fn a_role_admits_what_needs_it_or_less() {
        let auth = authenticator();
        for (method, needed) in METHODS {
            for (token, role) in [("r", Role::Read), ("w", Role::Write), ("a", Role::Admin)] {
                let admitted = auth.admit(method, &headers(&format!("Bearer {token}")));
                assert_eq!(admitted.is_ok(), role >= *needed, "{method} as {role:?}");
            }
        }
    }

    #[test]
    fn without_a_known_token_only_open_services_answer() {
        let auth = authenticator();
        let get = "/engram.v1.Memories/Get";
        assert_eq!(auth.admit(get, &HeaderMap::new()), Err(Refusal::NoToken));
        for bad in ["", "Bearer", "Bearer ", "Basic r", "r"] {
            assert_eq!(
                auth.admit(get, &headers(bad)),
                Err(Refusal::NoToken),
                "{bad}"
            );
        }
        assert_eq!(
            auth.admit(get, &headers("Bearer x")),
            Err(Refusal::UnknownToken)
        );
        assert!(
            auth.admit(get, &headers("bearer r")).is_ok(),
            "the scheme has no case"
        );
        let mut twice = headers("Bearer r");
        twice.append(
            http::header::AUTHORIZATION,
            HeaderValue::from_static("Bearer a"),
        );
        assert_eq!(auth.admit(get, &twice), Err(Refusal::NoToken));
        assert_eq!(
            auth.admit("/grpc.health.v1.Health/Check", &HeaderMap::new()),
            Ok(None)
        );
    }

    #[test]
    fn an_unlisted_method_needs_admin() {
        let auth = authenticator();
        for path in [
            "/engram.v1.Memories/Wipe",
            "/engram.peer.v1.Raft/Frames",
            "/",
            "",
        ] {
            assert!(matches!(
                auth.admit(path, &headers("Bearer w")),
                Err(Refusal::Role { .. })
            ));
            assert!(auth.admit(path, &headers("Bearer a")).is_ok());
        }
    }

    #[test]
    fn no_tokens_configured_admits_all() {
        let open = Authenticator::new(None);
        assert_eq!(
            open.admit("/engram.v1.Spaces/DropSpace", &HeaderMap::new()),
            Ok(None)
        );
    }
}
