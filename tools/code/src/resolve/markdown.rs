//! Where the links and the `relates_to` of a document lead.

use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Def, Found, Value};
use super::{File, How, paths};
use crate::languages::ir::{Name, SymbolId};

impl<'p> Resolver<'p> {
    fn linked_file(&mut self, document: &File, path: &str) -> Option<&'p File> {
        let directory = if path.starts_with('/') {
            ""
        } else {
            paths::directory(&document.path)
        };
        self.file_in(directory, path)
    }

    pub(super) fn link(&mut self, document: &'p File, path: &str) -> Option<Found<'p>> {
        Some(Found::module(self.linked_file(document, path)?).via(How::Link))
    }

    /// `path`, `path:Symbol`, `path#Symbol` or `Symbol`. A path starts at the root or at the document.
    pub(super) fn mention(&mut self, document: &'p File, text: &str) -> Option<Found<'p>> {
        if let Some(file) = self.mentioned_file(document, text) {
            return Some(Found::module(file).via(How::Link));
        }
        let symbol = |name: &str| name.trim_end_matches("()").replace("::", ".");
        if let Some((path, name)) = text.split_once([':', '#'])
            && let Some(file) = self.mentioned_file(document, path)
        {
            let name = symbol(name);
            // The key covers the symbols of this name in every file, however many there are.
            self.has(Namespace::SYMBOLS.key(Name::of(&name)));
            let id = file
                .facts
                .symbols
                .iter()
                .position(|symbol| symbol.qualified == name)?;
            return Some(
                Found::from(Value::Def(Def {
                    file,
                    id: id as SymbolId,
                }))
                .via(How::Link),
            );
        }
        let [only] = self.slots(Namespace::SYMBOLS.key(Name::of(&symbol(text))))[..] else {
            return None;
        };
        Some(self.slot(only).via(How::UniqueName))
    }

    fn mentioned_file(&mut self, document: &File, path: &str) -> Option<&'p File> {
        let from_root = if path.starts_with("./") {
            None
        } else {
            self.file_in("", path)
        };
        from_root.or_else(|| self.linked_file(document, path))
    }
}
