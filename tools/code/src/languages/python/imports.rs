//! Python: imports.

use super::Python;
use crate::languages::ir::{Expr, ExprId, Locator, Name, UseKind};
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;

impl<'t> Python<'_, 't> {
    /// The module that the names in `path` reach from `module`, or from the top level.
    fn module(&mut self, mut module: Option<ExprId>, path: Node) -> Option<ExprId> {
        for part in path.children() {
            module = Some(match module {
                Some(parent) => self.b.add(Expr::Path(parent, Name::of(part.text()))),
                None => self.b.locate(Locator::Python, part.text()),
            });
        }
        module
    }

    pub(super) fn import(&mut self, item: Node<'t>) -> Option<()> {
        let path = if item.kind() == Kind::AliasedImport {
            item.get(Field::Name)?
        } else {
            item
        };
        let module = self.module(None, path)?;
        self.b.refer(UseKind::Import, module, path.start());
        let (name, value) = match item.get(Field::Alias) {
            Some(alias) => (alias, module),
            None => (
                path.first()?,
                self.b.locate(Locator::Python, path.first()?.text()),
            ),
        };
        self.bind(name.text(), value, item.end());
        Some(())
    }

    pub(super) fn import_from(&mut self, node: Node<'t>) -> Option<()> {
        let source = node.get(Field::ModuleName)?;
        let path = source.find(Kind::DottedName);
        let module = if source.kind() == Kind::RelativeImport {
            let package = self.b.locate(Locator::Python, source.first()?.text());
            path.map_or(Some(package), |path| self.module(Some(package), path))?
        } else {
            self.module(None, source)?
        };
        // `from . import x` depends on `x`; an edge to the package would make a cycle of most.
        if source.kind() != Kind::RelativeImport || path.is_some() {
            self.b.refer(UseKind::Import, module, source.start());
        }
        if node.find(Kind::WildcardImport).is_some() {
            self.b.bind_glob(module);
        }
        for item in node.all(Field::Name) {
            let name = item.get(Field::Name).unwrap_or(item);
            let value = self.b.add(Expr::Member(module, Name::of(name.text())));
            let local = item.get(Field::Alias).unwrap_or(name).text();
            self.b.import(value, name.text(), local, name.start());
            self.bind(local, value, node.end());
        }
        Some(())
    }
}
