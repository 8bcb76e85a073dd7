//! Rust: paths and `use`.

use super::Rust;
use crate::languages::builder::UNKNOWN;
use crate::languages::ir::{Expr, ExprId, Locator, Name, Space, UseKind};
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;
use crate::resolve::How;

pub(super) const SELF_TYPE: Name = Name::of("Self").to(Space::Type);

pub(super) fn last_name(path: Node) -> Option<Node> {
    match path.kind() {
        Kind::Identifier | Kind::TypeIdentifier | Kind::PrimitiveType => Some(path),
        Kind::ScopedIdentifier | Kind::ScopedTypeIdentifier => path.get(Field::Name),
        Kind::GenericType | Kind::GenericTypeWithTurbofish | Kind::ReferenceType => {
            last_name(path.get(Field::Type)?)
        }
        Kind::DynamicType => last_name(path.get(Field::Trait)?),
        _ => None,
    }
}

/// The name under which a trait or an `impl` binds `Self::name`.
pub(super) fn associated(name: Node) -> Name {
    Name::of(name.text()).role(Name::SELF)
}

impl<'t> Rust<'_, 't> {
    pub(super) fn path(&mut self, node: Node<'t>, space: Space) -> ExprId {
        self.path_from(None, node, space).unwrap_or(UNKNOWN)
    }

    pub(super) fn path_from(
        &mut self,
        base: Option<ExprId>,
        node: Node<'t>,
        space: Space,
    ) -> Option<ExprId> {
        match node.kind() {
            Kind::ScopedIdentifier | Kind::ScopedTypeIdentifier => {
                let (path, name) = (node.get(Field::Path), node.get(Field::Name)?);
                let base = match path {
                    Some(path) => Some(self.path_from(base, path, Space::Type)?),
                    None => base,
                };
                let value = self.segment(base, name, space);
                if space != Space::Type || path.map(Node::text) != Some("Self") {
                    return Some(value);
                }
                let own = self.b.lookup(associated(name), node.start());
                Some(self.b.add(Expr::Or(own, value)))
            }
            Kind::GenericType | Kind::GenericTypeWithTurbofish => {
                let generic = self.path_from(base, node.get(Field::Type)?, space)?;
                let arguments = self.type_arguments(node);
                let arguments = self.b.list(&arguments);
                Some(self.b.apply(generic, arguments))
            }
            Kind::ReferenceType => self.path_from(base, node.get(Field::Type)?, space),
            // `<T as Trait>`
            Kind::BracketedType => {
                let inner = node.first()?;
                self.value(inner.get(Field::Alias));
                let is_cast = inner.kind() == Kind::QualifiedType;
                Some(self.declared(if is_cast {
                    inner.get(Field::Type)
                } else {
                    Some(inner)
                }))
            }
            Kind::DynamicType => self.path_from(base, node.get(Field::Trait)?, space),
            Kind::Identifier
            | Kind::TypeIdentifier
            | Kind::PrimitiveType
            | Kind::Crate
            | Kind::Super => Some(self.segment(base, node, space)),
            _ => {
                self.walk(node);
                None
            }
        }
    }

    pub(super) fn segment(&mut self, base: Option<ExprId>, node: Node, space: Space) -> ExprId {
        self.named_segment(base, node.text(), node.start(), space)
    }

    pub(super) fn named_segment(
        &mut self,
        base: Option<ExprId>,
        text: &str,
        at: u32,
        space: Space,
    ) -> ExprId {
        match (base, text) {
            (Some(base), "self") => base,
            (None, "self") if space == Space::Type => self.b.add(Expr::Module(self.module)),
            (None, "crate" | "$crate") => self.b.locate(Locator::RustCrate, ""),
            (None, "Self") => {
                let class = self.b.lookup(SELF_TYPE, at);
                self.b.via(How::Receiver, class)
            }
            (_, "super") => {
                let base = base.unwrap_or_else(|| self.b.add(Expr::Module(self.module)));
                self.b.add(Expr::Path(base, Name::PARENT))
            }
            _ => {
                let name = Name::of(text).to(space);
                let value = match base {
                    Some(base) => self.b.add(Expr::Path(base, name)),
                    None => self.b.lookup(name, at),
                };
                self.b.mention_at(value, text, at)
            }
        }
    }

    /// Binds the names of one tree of a `use`. `prefix` is its path so far, and the last name of that.
    pub(super) fn import(
        &mut self,
        item: Node<'t>,
        tree: Node<'t>,
        prefix: Option<(ExprId, Node<'t>)>,
    ) -> Option<()> {
        let base = prefix.map(|(base, _)| base);
        match tree.kind() {
            Kind::UseList => tree
                .children()
                .for_each(|child| _ = self.import(item, child, prefix)),
            Kind::ScopedUseList => {
                let prefix = match tree.get(Field::Path) {
                    Some(path) => Some((
                        self.path_from(base, path, Space::Type)?,
                        last_name(path).unwrap_or(path),
                    )),
                    None => prefix,
                };
                self.import(item, tree.get(Field::List)?, prefix);
            }
            Kind::UseWildcard => {
                let module = tree
                    .first()
                    .map_or(base, |path| self.path_from(base, path, Space::Type))?;
                self.b.refer(UseKind::Import, module, tree.start());
                let module = self.visible(item, module);
                self.b.bind_glob(module);
            }
            _ => {
                let path = if tree.kind() == Kind::UseAsClause {
                    tree.get(Field::Path)?
                } else {
                    tree
                };
                let last = last_name(path).unwrap_or(path);
                let is_self = last.text() == "self";
                let original = prefix.filter(|_| is_self).map_or(last, |(_, name)| name);
                let local = tree.get(Field::Alias).unwrap_or(original).text();
                let spaces = [Space::Type, Space::Value, Space::Macro];
                let count = if is_self {
                    1
                } else if local.starts_with(char::is_uppercase) {
                    2
                } else {
                    3
                };
                let values = spaces[..count]
                    .iter()
                    .map(|&space| Some((space, self.path_from(base, path, space)?)));
                for (space, value) in values.collect::<Option<Vec<_>>>()? {
                    let value = self.b.via(How::Import, value);
                    self.b.import(value, original.text(), local, last.start());
                    self.bind_item(item, Name::of(local).to(space), value);
                }
            }
        }
        Some(())
    }

    fn visible(&mut self, item: Node, value: ExprId) -> ExprId {
        let is_public = item
            .first()
            .is_some_and(|at| at.kind() == Kind::VisibilityModifier);
        if is_public || !self.b.is_top_level() {
            value
        } else {
            self.b.add(Expr::Private(value))
        }
    }

    pub(super) fn bind_item(&mut self, item: Node, name: Name, value: ExprId) {
        let value = self.visible(item, value);
        self.b.bind(name, value);
    }
}
