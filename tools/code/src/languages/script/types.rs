//! TypeScript: annotations.

use super::{Script, THIS};
use crate::languages::builder::{FOREIGN, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Space, Wrapper};
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

impl<'t> Script<'_, 't> {
    /// Binds each type parameter, to its constraint if `with_constraints`.
    pub(super) fn type_parameters(&mut self, node: Node<'t>, with_constraints: bool) {
        for parameter in node.inside(Field::TypeParameters) {
            parameter
                .children()
                .skip(1)
                .for_each(|bound| self.mention_types(bound));
            let constraint = parameter
                .inside(Field::Constraint)
                .next()
                .filter(|_| with_constraints);
            let value = constraint
                .and_then(|bound| self.type_name(bound))
                .unwrap_or(UNKNOWN);
            let name = parameter.get(Field::Name).map_or("", Node::text);
            self.b.bind(Name::of(name).to(Space::Type), value);
        }
    }

    pub(super) fn type_name(&mut self, node: Node<'t>) -> Option<ExprId> {
        match node.kind() {
            Kind::TypeIdentifier => Some(
                self.b
                    .lookup(Name::of(node.text()).to(Space::Type), node.start()),
            ),
            Kind::GenericType => self.type_name(node.get(Field::Name)?),
            Kind::NestedTypeIdentifier => {
                let module = self.value(node.get(Field::Module));
                let name = Name::of(node.get(Field::Name)?.text()).to(Space::Type);
                Some(self.b.add(Expr::Member(module, name)))
            }
            _ => None,
        }
    }

    /// Records the names in a type.
    pub(super) fn mention_types(&mut self, node: Node<'t>) {
        match node.kind() {
            Kind::TypeIdentifier | Kind::NestedTypeIdentifier => {
                if let Some(value) = self.type_name(node) {
                    self.b.mention(value, node.get(Field::Name).unwrap_or(node));
                }
            }
            Kind::TypeQuery => self.walk(node),
            _ => node.children().for_each(|part| self.mention_types(part)),
        }
    }

    pub(super) fn declared(&mut self, node: Node<'t>) -> ExprId {
        self.mention_types(node);
        let instance = self.instance(node).unwrap_or(UNKNOWN);
        self.b.declared(instance)
    }

    fn instance(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::TypeAnnotation | Kind::ParenthesizedType | Kind::ReadonlyType => {
                return self.instance(node.first()?);
            }
            Kind::LiteralType if matches!(node.text(), "null" | "undefined") => {
                return Some(NOTHING);
            }
            Kind::PredefinedType if matches!(node.text(), "any" | "unknown" | "object") => {
                return None;
            }
            Kind::PredefinedType | Kind::LiteralType => return Some(FOREIGN),
            Kind::ThisType => return Some(self.b.lookup(THIS, node.start())),
            Kind::ArrayType => Expr::Wrap(Wrapper::Sequence, self.declared(node.first()?)),
            Kind::UnionType => Expr::Either(
                self.instance(node.first()?)?,
                self.instance(node.children().nth(1)?)?,
            ),
            Kind::GenericType => return self.applied(node),
            _ => Expr::Instance(self.type_name(node)?),
        };
        Some(self.b.add(expr))
    }

    fn applied(&mut self, node: Node<'t>) -> Option<ExprId> {
        let (base, content) = (
            self.type_name(node)?,
            node.inside(Field::TypeArguments).next()?,
        );
        let wrapper = match node.get(Field::Name)?.text() {
            "Promise" => Wrapper::Future,
            "Array" | "ReadonlyArray" | "Set" | "Iterable" => Wrapper::Sequence,
            "Readonly" | "Partial" | "Required" | "NonNullable" | "Pick" | "Omit" => {
                return self.instance(content);
            }
            "Record" | "ReturnType" | "InstanceType" | "Awaited" => return None,
            _ => return Some(self.b.add(Expr::Instance(base))),
        };
        let content = self.declared(content);
        Some(self.b.generic(base, wrapper, content))
    }
}
