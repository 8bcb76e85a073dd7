//! Rust: calls.

use super::Rust;
use super::paths::last_name;
use crate::languages::builder::UNKNOWN;
use crate::languages::ir::{Expr, ExprId, Name};
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

/// The name under which an `impl Display` publishes its `fmt`.
pub(super) const DISPLAY: Name = Name::of("<display>");
/// Methods that leave the type of a `Result`'s value as it is.
const KEEP_VALUE: [&str; 6] = [
    "unwrap",
    "expect",
    "map_err",
    "context",
    "with_context",
    "ok",
];

impl<'t> Rust<'_, 't> {
    pub(super) fn call(&mut self, node: Node<'t>, expected: ExprId) -> Option<ExprId> {
        let generic = node.get(Field::Function)?;
        let function = match generic.kind() {
            Kind::GenericFunction => generic.get(Field::Function)?,
            _ => generic,
        };
        let (callee, name, receiver) = if function.kind() == Kind::FieldExpression {
            let name = function.get(Field::Field)?;
            let wanted = if KEEP_VALUE.contains(&name.text()) {
                expected
            } else {
                UNKNOWN
            };
            let base = self.expecting(function.get(Field::Value)?, wanted);
            let method = self.b.add(Expr::Member(base, Name::of(name.text())));
            (method, Some(name), Some(base))
        } else {
            (self.visit(function), last_name(function), None)
        };
        let types = generic
            .inside(Field::TypeArguments)
            .filter(|it| it.kind() != Kind::Lifetime);
        let types =
            Vec::from_iter(types.map(|it| self.collection_type(it, receiver.unwrap_or(UNKNOWN))));
        let list = self.b.list(&types);
        let applied = self.b.apply(callee, list);
        let nodes = node
            .inside(Field::Arguments)
            .filter(|it| it.kind() != Kind::AttributeItem);
        let nodes: Vec<_> = nodes.collect();
        // A method takes its receiver as its first argument.
        let arguments = self.arguments(
            applied,
            receiver.map(|_| UNKNOWN).into_iter().collect(),
            &nodes,
        );
        if let Some(name) = name.filter(|name| !name.text().is_empty()) {
            let wanted = types.first().copied().unwrap_or(expected);
            let target = match nodes[..] {
                [] if receiver.is_some() || function.text() == "Default::default" => {
                    self.forwarded(callee, name, receiver, wanted)
                }
                _ => callee,
            };
            self.b.call(target, arguments, name);
            match (receiver, nodes.len()) {
                (Some(receiver), 0) if target != callee && name.text().ends_with("into") => {
                    self.b.choose_by(receiver);
                }
                (None, 1) if function.kind() == Kind::ScopedIdentifier => {
                    self.b.choose_by(arguments)
                }
                _ => {}
            }
        }
        Some(self.b.add(Expr::Call(applied, arguments)))
    }

    /// The function of the project that a standard one only passes a call on to, or else `callee`.
    /// `wanted` is the type of the result.
    pub(super) fn forwarded(
        &mut self,
        callee: ExprId,
        name: Node,
        receiver: Option<ExprId>,
        wanted: ExprId,
    ) -> ExprId {
        let (owner, name) = match name.text() {
            "to_string" => (receiver.unwrap_or(UNKNOWN), DISPLAY),
            "parse" => (wanted, Name::of("from_str")),
            "into" => (wanted, Name::of("from")),
            "try_into" => (wanted, Name::of("try_from")),
            "default" => (wanted, Name::of("default")),
            _ => return callee,
        };
        if owner == UNKNOWN {
            return callee;
        }
        let function = self.b.add(Expr::Member(owner, name));
        self.b.add(Expr::Forward(callee, function))
    }
}
