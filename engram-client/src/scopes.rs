//! Calls in one scope of a space (docs/guides/scopes.md). A request names it as `SPACE{SCOPE}`.

use engram_types::scope::split_space;

use crate::client::Client;
use crate::memories::SpaceClient;

impl Client {
    /// The same client, confined to this scope in every space. Calls on a whole space are refused.
    #[must_use]
    pub fn with_scope(&self, scope: &str) -> Self {
        let scope = Some(scope.into());
        Self {
            scope,
            ..self.clone()
        }
    }

    /// The same client for whole spaces.
    #[must_use]
    pub fn without_scope(&self) -> Self {
        Self::new(self.inner.clone(), self.settings)
    }

    /// The scope of [`Self::with_scope`].
    #[must_use]
    pub fn scope(&self) -> Option<&str> {
        self.scope.as_deref()
    }

    /// A name with another scope gets both, and the node refuses it.
    pub(crate) fn scoped(&self, name: String) -> String {
        match self.scope() {
            Some(scope) if split_space(&name).1 != Some(scope) => in_scope(&name, Some(scope)),
            _ => name,
        }
    }
}

impl SpaceClient {
    /// The memories of one user, project or conversation. Their ids are their own, and no answer depends on other
    /// scopes. Sends nothing.
    #[must_use]
    pub fn scope(&self, scope: &str) -> Self {
        self.client.space(in_scope(&self.name, Some(scope)))
    }
}

pub(crate) fn in_scope(revision: &str, scope: Option<&str>) -> String {
    scope.map_or_else(|| revision.to_owned(), |it| format!("{revision}{{{it}}}"))
}
