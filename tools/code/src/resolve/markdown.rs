//! Where the links and the `relates_to` of a document lead.

use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Def, Found, Value};
use super::{File, How, Project, paths};
use crate::languages::ir::{Expr, Locator, Name, SymbolId, Use};

/// A link, or an item of `relates_to`, that names no file or symbol of the project.
#[derive(Debug)]
pub(crate) struct OpenLink {
    pub text: String,
    /// The paths from the root that it may mean, in the order in which they are tried.
    pub paths: Vec<String>,
    pub line: u32,
    /// It is in `relates_to`.
    pub is_mention: bool,
}

impl Project {
    pub(crate) fn open_links(&self, path: &str) -> Vec<OpenLink> {
        let Some(document) = self.files.get(path) else {
            return Vec::new();
        };
        let (mut resolver, program) = (Resolver::new(self, document), &document.facts.program);
        let open = |used: &Use| {
            let Expr::Locate(locator, text) = program.exprs[used.target as usize] else {
                return None;
            };
            let text = &program.strings[text as usize];
            let (is_mention, found) = match locator {
                Locator::Mention => (true, resolver.mention(document, text)),
                Locator::Link => (false, resolver.link(document, text)),
                _ => return None,
            };
            found.is_none().then(|| OpenLink {
                text: text.clone(),
                paths: meanings(resolver.root_of(document), document, text, is_mention),
                line: used.line,
                is_mention,
            })
        };
        program.uses.iter().filter_map(open).collect()
    }
}

/// A link starts at the document, unless it begins with `/`. A mention may also start at the root.
fn meanings(root: &str, document: &File, path: &str, is_mention: bool) -> Vec<String> {
    let is_absolute = path.starts_with('/');
    let is_relative = path == "." || path.starts_with("./");
    let from_root = (is_absolute || is_mention && !is_relative).then_some(root);
    let from_document = (!is_absolute).then(|| paths::directory(&document.path));
    let starts = from_root.into_iter().chain(from_document);
    // The id of a file in another repository.
    let starts = starts.chain(
        from_root
            .filter(|it| is_mention && !it.is_empty())
            .map(|_| ""),
    );
    starts
        .filter_map(|start| paths::join(start, path))
        .collect()
}

impl<'p> Resolver<'p> {
    fn linked_file(&mut self, document: &'p File, path: &str) -> Option<&'p File> {
        let paths = meanings(self.root_of(document), document, path, false);
        paths.iter().find_map(|path| self.file(path))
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

    fn mentioned_file(&mut self, document: &'p File, path: &str) -> Option<&'p File> {
        let paths = meanings(self.root_of(document), document, path, true);
        paths.iter().find_map(|path| self.file(path))
    }
}
