//! Rust: types and their parameters.

use super::Rust;
use crate::languages::builder::{FOREIGN, MAX_LIST_ITEMS, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Space};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

fn is_upper_case(name: &str) -> bool {
    name.len() > 1 && !name.contains(char::is_lowercase)
}

impl<'t> Rust<'_, 't> {
    pub(super) fn declared(&mut self, node: Option<Node<'t>>) -> ExprId {
        node.and_then(|node| self.instance(node))
            .map_or(UNKNOWN, |value| self.b.declared(value))
    }

    /// A declared type. In one such as `Vec<_>`, the items are those of `source`.
    pub(super) fn collection_type(&mut self, node: Node<'t>, source: ExprId) -> ExprId {
        let is_open = node
            .text()
            .split_once('<')
            .is_some_and(|(_, rest)| rest == "_>");
        if is_open {
            self.placeholder = self.b.add(Expr::Item(source));
        }
        let value = self.declared(Some(node));
        self.placeholder = UNKNOWN;
        value
    }

    fn types(&mut self, nodes: impl Iterator<Item = Node<'t>>) -> Vec<ExprId> {
        let nodes = nodes.filter(|it| it.kind() != Kind::Lifetime);
        nodes
            .map(|it| self.instance(it).unwrap_or(UNKNOWN))
            .collect()
    }

    pub(super) fn type_arguments(&mut self, node: Node<'t>) -> Vec<ExprId> {
        self.types(node.inside(Field::TypeArguments))
    }

    /// An instance of each trait in a list of bounds.
    pub(super) fn bounds(&mut self, node: Node<'t>) -> Vec<ExprId> {
        self.types(node.inside(Field::Bounds))
    }

    fn instance(&mut self, node: Node<'t>) -> Option<ExprId> {
        Some(match node.kind() {
            Kind::PrimitiveType if node.text() == "str" => self.b.library("str", &[]),
            Kind::PrimitiveType | Kind::UnitType => FOREIGN,
            Kind::TypeIdentifier if node.text() == "_" => self.placeholder,
            // The grammar takes a constant among type arguments for a type.
            Kind::TypeIdentifier if is_upper_case(node.text()) => {
                let name = Name::of(node.text());
                let [class, constant] =
                    [name.to(Space::Type), name].map(|it| self.b.lookup(it, node.start()));
                let is_local = self.b.is_local(class) || self.b.is_local(constant);
                let either = self.b.add(Expr::Or(class, constant));
                self.b.mention(if is_local { class } else { either }, node);
                self.b.instance(class, &[])
            }
            Kind::MacroInvocation => self.visit(node),
            Kind::ReferenceType
            | Kind::PointerType
            | Kind::HigherRankedTraitBound
            | Kind::Parameter => self.instance(node.get(Field::Type)?)?,
            Kind::DynamicType | Kind::AbstractType => self.instance(node.get(Field::Trait)?)?,
            Kind::BoundedType => {
                let traits = self.types(node.children());
                self.b.union(&traits)
            }
            Kind::ArrayType => {
                self.value(node.get(Field::Length));
                let item = self.types(node.all(Field::Element));
                self.b.library("Vec", &item)
            }
            Kind::TupleType => match &self.types(node.children())[..] {
                &[only] if !node.text().ends_with(",)") => only,
                items => self.b.tuple(items),
            },
            Kind::FunctionType => {
                let parameters = self.types(node.inside(Field::Parameters));
                let result = self.declared(node.get(Field::ReturnType));
                self.b.function(&[], &parameters, result)
            }
            Kind::TypeBinding => {
                let value = self.instance(node.get(Field::Type)?).unwrap_or(UNKNOWN);
                self.b.named(node.get(Field::Name)?.text(), value)
            }
            _ => {
                let class = self.path_from(None, node, Space::Type)?;
                self.b.instance(class, &[])
            }
        })
    }

    /// Opens a scope with the type parameters of `node`, and returns them. A `where` clause may
    /// also give bounds to those of the item around it.
    pub(super) fn generics(&mut self, node: Node<'t>) -> Vec<ExprId> {
        let own = || {
            node.inside(Field::TypeParameters)
                .filter(|it| it.kind() == Kind::TypeParameter)
        };
        let predicates = node
            .find(Kind::WhereClause)
            .into_iter()
            .flat_map(Node::children);
        let mut bounded = Vec::<(Node, Vec<Node>)>::new();
        for part in own().chain(predicates).take(MAX_LIST_ITEMS) {
            let Some(name) = part.first() else { continue };
            match bounded.iter_mut().find(|(it, _)| it.text() == name.text()) {
                Some((_, parts)) => parts.push(part),
                None => bounded.push((name, vec![part])),
            }
        }
        let key = |name: Node| Name::of(name.text()).to(Space::Type);
        let outer = Vec::from_iter(
            bounded
                .iter()
                .map(|&(name, _)| self.b.lookup(key(name), name.start())),
        );
        self.b.enter(ScopeKind::Block);
        for constant in node.inside(Field::TypeParameters) {
            if let (Kind::ConstParameter, Some(name)) = (constant.kind(), constant.first()) {
                self.b.bind(Name::of(name.text()), FOREIGN);
            }
        }
        let mut variables = Vec::new();
        for ((name, parts), outer) in bounded.into_iter().zip(outer) {
            let is_own = parts[0].kind() == Kind::TypeParameter;
            let mut bounds = Vec::from_iter(parts.iter().flat_map(|&part| self.bounds(part)));
            self.value(parts[0].get(Field::DefaultType));
            if !is_own {
                self.visit(name);
                // Other predicates are about `Self` or a concrete type.
                if name.text() == "Self" || !self.b.is_local(outer) {
                    continue;
                }
                bounds.push(outer);
            }
            let bound = self.b.union(&bounds);
            let variable = self.b.add(Expr::Variable(Name::of(name.text()), bound));
            self.b.bind(key(name), variable);
            variables.extend(is_own.then_some(variable));
        }
        variables
    }
}
