//! Scopes: the memories of a space whose ids begin with one `{tag}` (ADR 0046).

use std::fmt;
use std::sync::Arc;

use crate::limits::SCOPE_BYTES_MAX;
use crate::model::{HashSlot, MemoryId, MemoryIdError};

/// The name of a scope. Its memories share a hash slot, and so a partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Scope {
    /// The name in braces.
    tag: Arc<str>,
}

/// Why a text is no name of a scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a scope is 1 to {SCOPE_BYTES_MAX} bytes without braces or control characters")]
#[non_exhaustive]
pub struct ScopeError;

impl Scope {
    /// # Errors
    /// When the name is empty or too long, or has a brace or a control character.
    pub fn new(name: &str) -> Result<Self, ScopeError> {
        let is_reserved = |it: char| matches!(it, '{' | '}') || it.is_control();
        if !(1..=SCOPE_BYTES_MAX).contains(&name.len()) || name.contains(is_reserved) {
            return Err(ScopeError);
        }
        let tag = format!("{{{name}}}").into();
        Ok(Self { tag })
    }

    /// The scope that a stored id is in.
    #[must_use]
    pub fn of_id(id: &str) -> Option<Self> {
        Self::new(split_id(id).0?).ok()
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.tag[1..self.tag.len() - 1]
    }

    #[must_use]
    pub fn slot(&self) -> HashSlot {
        HashSlot::of(&self.tag)
    }

    /// The id under which a memory of this scope is stored.
    #[must_use]
    pub fn stored_id(&self, plain_id: &str) -> String {
        [&self.tag, plain_id].concat()
    }

    /// The id that calls in this scope use; `None` for a memory outside it.
    #[must_use]
    pub fn plain_id<'a>(&self, stored_id: &'a str) -> Option<&'a str> {
        (stored_id.strip_prefix(&*self.tag)).filter(|rest| !rest.is_empty())
    }

    #[must_use]
    pub fn contains(&self, stored_id: &str) -> bool {
        self.plain_id(stored_id).is_some()
    }

    /// How requests name this scope of a space, a branch or a past state.
    #[must_use]
    pub fn of_space(&self, revision: &str) -> String {
        [revision, &self.tag].concat()
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The id as it is stored in a scope, or outside all.
///
/// # Errors
/// When that makes it too long.
pub fn id_in(scope: Option<&Scope>, id: MemoryId) -> Result<MemoryId, MemoryIdError> {
    match scope {
        Some(scope) => MemoryId::new(scope.stored_id(id.as_str())),
        None => Ok(id),
    }
}

/// A stored id as the name of its scope, if it has one, and its plain id.
#[must_use]
pub fn split_id(id: &str) -> (Option<&str>, &str) {
    match id.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
        Some((name, plain)) if (1..=SCOPE_BYTES_MAX).contains(&name.len()) && !plain.is_empty() => {
            (Some(name), plain)
        }
        _ => (None, id),
    }
}

/// `REVISION{SCOPE}` as its two parts. The scope is not checked, and keeps its brace if text follows it.
#[must_use]
pub fn split_space(name: &str) -> (&str, Option<&str>) {
    let Some(start) = name.find('{') else {
        return (name, None);
    };
    let scope = name[start + 1..].strip_suffix('}');
    (&name[..start], Some(scope.unwrap_or(&name[start..])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_of_a_scope_share_its_slot_whatever_they_hold() {
        let scope = Scope::new("ann@example.org:7").unwrap();
        for plain in ["a", "{other}b", "}"] {
            let stored = scope.stored_id(plain);
            assert_eq!(HashSlot::of(&stored), scope.slot());
            assert_eq!(split_id(&stored), (Some(scope.name()), plain));
            assert_eq!(scope.plain_id(&stored), Some(plain));
        }
        assert!(!scope.contains(&scope.stored_id("")));
        assert!(!Scope::new("u").unwrap().contains("{u1}a"));
    }

    #[test]
    fn a_malformed_name_never_passes_for_another_scope() {
        assert_eq!(split_space("notes@b:t{a:b}"), ("notes@b:t", Some("a:b")));
        for name in ["n{u1", "n{u1}:t", "n{}", "n{u1}{u2}", "n{a\nb}"] {
            assert!(Scope::new(split_space(name).1.unwrap()).is_err(), "{name}");
        }
    }
}
