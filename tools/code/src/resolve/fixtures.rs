//! Finds the pytest fixture that a parameter names.

use super::evaluate::Resolver;
use super::value::{Found, Module, Value};
use super::{File, How, Reason, paths};
use crate::languages::ir::Name;

impl<'p> Resolver<'p> {
    /// Looks in `file`, and then in each `conftest.py` above it.
    pub fn fixture(&mut self, file: &'p File, name: Name, is_override: bool) -> Found<'p> {
        let own = (!is_override).then(|| self.fixture_in(file, name));
        let shared = || {
            paths::ancestors(&file.path).find_map(|directory| {
                let conftest = self.file_in(directory, "conftest.py")?;
                (conftest != file).then(|| self.fixture_in(conftest, name))?
            })
        };
        (own.flatten().or_else(shared))
            .map_or(Reason::Dynamic.into(), |found| found.via(How::InferredType))
    }

    /// A fixture that the file defines or imports.
    fn fixture_in(&mut self, file: &'p File, name: Name) -> Option<Found<'p>> {
        let module = Module { file, inline: None };
        [name.role(Name::FIXTURE), name]
            .into_iter()
            .find_map(|name| {
                let found = self.global(module, name);
                matches!(found.value, Value::Def(def) if self.has(def.members().key(Name::FIXTURE)))
                    .then_some(found)
            })
    }
}
