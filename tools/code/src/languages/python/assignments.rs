//! Python: assignments, and the other statements that bind names.

use super::annotations::Reader;
use super::definitions::keyword;
use super::{All, Python, last_name};
use crate::languages::SymbolKind;
use crate::languages::builder::{Definition, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

impl<'t> Python<'_, 't> {
    pub(super) fn assignment(&mut self, node: Node<'t>) -> Option<ExprId> {
        let (left, right) = (node.get(Field::Left)?, node.get(Field::Right));
        let is_variable = self.b.is_top_level() && left.kind() == Kind::Identifier;
        let symbol = is_variable
            .then(|| self.variable(node, left, right))
            .flatten();
        let outer = self.b.enter_symbol(symbol);
        let annotation = node.get(Field::Type);
        let declared = annotation.filter(|it| !is_qualifier(it.text())).map(|it| {
            let instance = self.annotation(it);
            self.b.declared(instance)
        });
        let assigned = right.map(|right| self.expecting(right, declared.unwrap_or(UNKNOWN)));
        let mut value = declared.or(assigned).unwrap_or(UNKNOWN);
        if let (Some(symbol), Some(right)) = (symbol, right) {
            if is_alias(left, annotation, right) {
                self.alias(symbol, right, Vec::new());
            }
            value = self.type_variable(left, right).unwrap_or(value);
        }
        self.b.leave(outer);
        match symbol {
            Some(symbol) => self.b.entry(Owner::Symbol(symbol), Name::VALUE, value),
            None => self.assign(left, value, node.end()),
        }
        Some(value)
    }

    /// `T = TypeVar("T", bound=…)`
    fn type_variable(&mut self, name: Node, call: Node<'t>) -> Option<ExprId> {
        (last_name(call.get(Field::Function)?)?.text() == "TypeVar").then_some(())?;
        let bound = keyword(call, "bound").map(|it| self.read_type(&mut Reader::new(it), 0));
        let variable = Expr::Variable(Name::of(name.text()), bound.unwrap_or(UNKNOWN));
        Some(self.b.add(variable))
    }

    fn alias(&mut self, symbol: SymbolId, content: Node<'t>, mut generics: Vec<ExprId>) {
        let mut reader = Reader::new(content);
        let instance = self.read_type(&mut reader, 0);
        self.b.entry(Owner::Symbol(symbol), Name::ALIAS, instance);
        generics.append(&mut reader.names);
        self.b.generics(symbol, &generics);
    }

    /// `type Name[T] = …`
    pub(super) fn type_alias(&mut self, node: Node<'t>) -> Option<()> {
        let (left, right) = (node.get(Field::Left)?.first()?, node.get(Field::Right)?);
        let name = left.first().unwrap_or(left);
        let symbol = (self.b.is_top_level()).then(|| self.variable(node, name, Some(right)));
        let outer = self.b.enter_symbol(symbol.flatten());
        self.b.enter(ScopeKind::Block);
        let generics = self.type_parameters(left.find(Kind::TypeParameter));
        self.annotation(right);
        if let Some(symbol) = symbol.flatten() {
            self.alias(symbol, right, generics);
        }
        self.b.leave(outer);
        Some(())
    }

    fn variable(
        &mut self,
        node: Node<'t>,
        name: Node<'t>,
        value: Option<Node<'t>>,
    ) -> Option<SymbolId> {
        if name.text() == "__all__" {
            self.all = match (&self.all, value.and_then(literal_names)) {
                (All::Absent, Some(names)) => All::Literal(names),
                _ => All::Computed,
            };
            return None;
        }
        let is_constant = !name.text().chars().any(char::is_lowercase);
        let kind = if is_constant {
            SymbolKind::Constant
        } else {
            SymbolKind::Variable
        };
        Some(
            self.b
                .variable(Definition::new(name.text(), kind, node, value)),
        )
    }

    /// Binds a name. In a class body, it is visible after byte `end`.
    pub(super) fn bind(&mut self, name: &str, value: ExprId, end: u32) {
        let name = Name::of(name);
        match self.b.scope_kind() {
            ScopeKind::Class(_) => self.b.bind_from(name, value, end),
            ScopeKind::Function if self.outer_names.contains(&(self.b.scope(), name)) => {
                self.b.reassign(name, value);
            }
            ScopeKind::Function => {
                self.b.bind(name, value);
                self.assigned(name, value, end, value != NOTHING);
            }
            _ => self.b.bind(name, value),
        }
    }

    /// The assignment takes effect at byte `end`.
    pub(super) fn assign(&mut self, target: Node<'t>, value: ExprId, end: u32) {
        match target.kind() {
            Kind::Identifier => self.bind(target.text(), value, end),
            Kind::Attribute => {
                let (object, Some(name)) =
                    (target.get(Field::Object), target.get(Field::Attribute))
                else {
                    return;
                };
                let base = self.value(object);
                self.b.written_member(base, name);
                if let Some(method) = self.method
                    && object.map(Node::text) == Some(method.receiver)
                {
                    self.b
                        .entry(Owner::Symbol(method.class), Name::of(name.text()), value);
                }
            }
            Kind::Subscript => self.walk(target),
            Kind::ListSplatPattern | Kind::ListSplat => {
                target
                    .first()
                    .inspect(|&name| self.assign(name, UNKNOWN, end));
            }
            _ => {
                let mut is_counted = true;
                for (position, part) in target.children().enumerate() {
                    is_counted &= !matches!(part.kind(), Kind::ListSplatPattern | Kind::ListSplat);
                    let item = if is_counted {
                        self.b.at(value, position)
                    } else {
                        UNKNOWN
                    };
                    self.assign(part, item, end);
                }
            }
        }
    }

    pub(super) fn with_item(&mut self, item: Node<'t>) -> Option<()> {
        if item.kind() != Kind::AsPattern {
            self.visit(item);
            return Some(());
        }
        let manager = self.value(item.first());
        let entered = self.b.result_of_method(manager, "__enter__");
        let future = self.b.result_of_method(manager, "__aenter__");
        let awaited = self.b.add(Expr::Awaited(future));
        let value = self.b.add(Expr::Or(entered, awaited));
        self.assign(item.get(Field::Alias)?.first()?, value, item.end());
        Some(())
    }

    /// Binds the names that a `case` captures.
    pub(super) fn case_pattern(&mut self, node: Node<'t>) {
        match node.kind() {
            Kind::DottedName if node.children().count() > 1 => _ = self.dotted(node),
            Kind::Identifier => self.bind(node.text(), UNKNOWN, node.end()),
            kind => {
                let is_label = matches!(kind, Kind::ClassPattern | Kind::KeywordPattern);
                if let (Kind::ClassPattern, Some(class)) = (kind, node.first()) {
                    self.dotted(class);
                }
                node.children()
                    .skip(is_label.into())
                    .for_each(|part| self.case_pattern(part));
            }
        }
    }

    fn dotted(&mut self, path: Node) -> Option<ExprId> {
        let first = self.b.name(path.first()?);
        let rest = path.children().skip(1);
        Some(rest.fold(first, |base, name| self.b.member(base, name)))
    }
}

/// `Name: TypeAlias = …`, or a name in camel case for something like `list[A]` or `A | B`.
fn is_alias(name: Node, annotation: Option<Node>, value: Node) -> bool {
    let text = name.text().trim_start_matches('_');
    match annotation {
        Some(annotation) => annotation.text().ends_with("TypeAlias"),
        None => {
            text.starts_with(char::is_uppercase)
                && text.contains(char::is_lowercase)
                && matches!(value.kind(), Kind::Subscript | Kind::BinaryOperator)
        }
    }
}

/// Annotations that leave the type to the assigned value.
fn is_qualifier(annotation: &str) -> bool {
    matches!(
        annotation.rsplit('.').next(),
        Some("Final" | "ClassVar" | "TypeAlias")
    )
}

fn literal_names(list: Node) -> Option<Vec<Name>> {
    matches!(list.kind(), Kind::List | Kind::Tuple).then_some(())?;
    list.children()
        .map(|item| Some(Name::of(item.find(Kind::StringContent)?.text())))
        .collect()
}
