//! Where the indexed directory lies among the paths of a space.

use super::IndexError;

const NAME_BYTES_MAX: usize = 64;

/// At the top, or as a named repository in the directory of that name.
#[derive(Clone, Debug, Default)]
pub(super) struct Mount {
    /// Empty, or `NAME/`.
    prefix: String,
}

impl Mount {
    pub fn new(repository: Option<&str>) -> Result<Self, IndexError> {
        let is_allowed = |it: char| it.is_ascii_alphanumeric() || "._-".contains(it);
        let prefix = match repository {
            None => String::new(),
            Some(name)
                if name.len() <= NAME_BYTES_MAX
                    && name.starts_with(|it: char| it.is_ascii_alphanumeric())
                    && name.chars().all(is_allowed) =>
            {
                format!("{name}/")
            }
            Some(name) => {
                return Err(IndexError::Repository(format!(
                    "{name:?} cannot name a repository; use up to {NAME_BYTES_MAX} letters, digits, '.', '_' and '-', \
                     with a letter or digit first"
                )));
            }
        };
        Ok(Self { prefix })
    }

    pub fn prefix(&self) -> &str {
        &self.prefix
    }

    pub fn name(&self) -> Option<&str> {
        self.prefix.strip_suffix('/')
    }

    /// The path in the space of a path in the directory.
    pub fn outer(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }

    /// The reverse. `None`: the path or id is of another repository.
    pub fn inner<'a>(&self, path: &'a str) -> Option<&'a str> {
        path.strip_prefix(&self.prefix)
    }
}
