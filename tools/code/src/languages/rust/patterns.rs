//! Rust: patterns.

use super::paths::last_name;
use super::{Rust, field_name};
use crate::languages::builder::UNKNOWN;
use crate::languages::ir::{Expr, ExprId, Name, Space};
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;
use crate::languages::walker::{Walker as _, positions};

/// The parts of a tuple pattern. Those after `..` have no known position.
fn counted(pattern: Node) -> Vec<(Option<usize>, Node)> {
    let mut is_known = true;
    let parts = positions(pattern).into_iter();
    let parts = parts.filter(|(_, part)| part.field() != Field::Type);
    parts
        .map(|(position, part)| {
            is_known &= part.kind() != Kind::RemainingFieldPattern;
            (is_known.then_some(position), part)
        })
        .collect()
}

impl<'t> Rust<'_, 't> {
    /// Binds the names in a pattern that matches `value`, from byte `from` on.
    pub(super) fn pattern(&mut self, node: Node<'t>, value: ExprId, from: u32) -> Option<()> {
        match node.kind() {
            // A name in upper case is a constant or a variant.
            Kind::Identifier if node.text().starts_with(char::is_uppercase) => _ = self.visit(node),
            Kind::Identifier => self.b.bind_from(Name::of(node.text()), value, from),
            Kind::ScopedIdentifier | Kind::MacroInvocation => _ = self.visit(node),
            Kind::MutPattern
            | Kind::RefPattern
            | Kind::ReferencePattern
            | Kind::CapturedPattern
            | Kind::OrPattern => node
                .children()
                .for_each(|part| _ = self.pattern(part, value, from)),
            Kind::SlicePattern => {
                let item = self.b.add(Expr::Item(value));
                for part in node.children() {
                    let is_rest =
                        part.kind() == Kind::CapturedPattern && part.text().ends_with("..");
                    self.pattern(part, if is_rest { value } else { item }, from);
                }
            }
            Kind::TuplePattern => {
                for (position, part) in counted(node) {
                    let item = position.map_or(UNKNOWN, |at| self.b.at(value, at));
                    self.pattern(part, item, from);
                }
            }
            Kind::TupleStructPattern => {
                let path = node.first()?;
                let class = self.path(path, Space::Value);
                for (position, part) in counted(node) {
                    let field =
                        position.and_then(|at| self.payload(value, class, path, &at.to_string()));
                    self.pattern(part, field.unwrap_or(UNKNOWN), from);
                }
            }
            Kind::StructPattern => {
                let path = node.first()?;
                let class = self.path(path, Space::Type);
                for field in node.children().filter(|it| it.kind() == Kind::FieldPattern) {
                    let name = field.get(Field::Name)?.text();
                    let value = self.payload(value, class, path, name).unwrap_or(UNKNOWN);
                    match field.get(Field::Pattern) {
                        Some(pattern) => _ = self.pattern(pattern, value, from),
                        None => self.b.bind_from(Name::of(name), value, from),
                    }
                }
            }
            _ => node
                .children()
                .for_each(|part| _ = self.pattern(part, UNKNOWN, from)),
        }
        Some(())
    }

    /// A field of the struct or variant `class` that `path` names. Only the `subject` of the match
    /// has its type arguments.
    fn payload(
        &mut self,
        subject: ExprId,
        class: ExprId,
        path: Node,
        field: &str,
    ) -> Option<ExprId> {
        let instance = self.b.instance(class, &[]);
        let of_variant = field_name(&format!("{}.{field}", last_name(path)?.text()));
        let options = [
            (subject, of_variant),
            (instance, of_variant),
            (instance, field_name(field)),
        ];
        let members = options.map(|(base, name)| self.b.add(Expr::Member(base, name)));
        let first_known = members
            .into_iter()
            .reduce(|a, b| self.b.add(Expr::Or(a, b)))?;
        // A field of a foreign type may hold a value of the project.
        Some(self.b.add(Expr::Or(first_known, UNKNOWN)))
    }
}
