//! TypeScript and JavaScript: variables, assignments and patterns.

use super::{Script, unquoted};
use crate::languages::SymbolKind;
use crate::languages::builder::{Definition, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Owner};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeId;
use crate::languages::syntax::Node;
use crate::languages::walker::{Walker as _, positions};

impl<'t> Script<'_, 't> {
    pub(super) fn assignment(&mut self, node: Node<'t>) -> Option<ExprId> {
        let (left, right) = (node.get(Field::Left)?, node.get(Field::Right)?);
        let expected = self.path(left).filter(|_| !left.is_leaf());
        let value = self.expecting(right, expected.unwrap_or(UNKNOWN));
        self.pattern(left, value, None);
        let is_on_this = left
            .get(Field::Object)
            .is_some_and(|object| object.kind() == Kind::This);
        // `this.f = this.f.bind(this)` leaves `f` the method that it was.
        let is_bound = right.text().strip_prefix(left.text()) == Some(".bind(this)");
        if let (Some(class), Some(property)) = (self.class, left.get(Field::Property))
            && is_on_this
            && !is_bound
        {
            self.b
                .entry(Owner::Symbol(class), Name::of(property.text()), value);
        }
        Some(value)
    }

    pub(super) fn variables(&mut self, node: Node<'t>, whole: Node<'t>) {
        let scope = match node.kind() {
            Kind::VariableDeclaration => self.b.scopes.function(self.b.scope()),
            _ => self.b.scope(),
        };
        let kind = if node.text().starts_with("const") {
            SymbolKind::Constant
        } else {
            SymbolKind::Variable
        };
        let is_single = node.children().nth(1).is_none();
        for declarator in node.children() {
            self.variable(
                declarator,
                if is_single { whole } else { declarator },
                kind,
                scope,
            );
        }
    }

    fn variable(
        &mut self,
        node: Node<'t>,
        whole: Node<'t>,
        kind: SymbolKind,
        scope: ScopeId,
    ) -> Option<()> {
        let (pattern, initial) = (node.get(Field::Name)?, node.get(Field::Value));
        let is_name = pattern.kind() == Kind::Identifier;
        let annotation = node.get(Field::Type);
        let declared = annotation.map(|annotation| self.annotated(annotation));
        let expected = declared.unwrap_or(UNKNOWN);
        if is_name
            && let Some(value) =
                initial.and_then(|it| self.named_value(pattern.text(), it, whole, expected))
        {
            self.bind_value_and_type(scope, pattern.text(), value);
            let outer = self.b.enter_symbol(self.b.defined(value));
            self.value(annotation);
            self.b.leave(outer);
            return Some(());
        }
        let is_import = initial.is_some_and(|initial| initial.text().starts_with("require("));
        let is_symbol = is_name
            && !is_import
            && (self.b.is_top_level() || whole.kind() == Kind::ExportStatement);
        let symbol = is_symbol.then(|| {
            self.b
                .variable(Definition::new(pattern.text(), kind, whole, initial))
        });
        let outer = self.b.enter_symbol(symbol);
        self.value(annotation);
        let value = match (symbol, initial) {
            (Some(symbol), Some(object)) if object.kind() == Kind::Object => {
                let this = self.b.add(Expr::Def(symbol));
                self.object(object, Owner::Symbol(symbol), this, expected)
            }
            (_, Some(initial)) => self.expecting(initial, expected),
            (_, None) => NOTHING,
        };
        self.b.leave(outer);
        let value = declared.unwrap_or(value);
        match symbol {
            Some(symbol) => self.b.entry(Owner::Symbol(symbol), Name::VALUE, value),
            None => self.pattern(pattern, value, Some(scope)),
        }
        Some(())
    }

    /// Binds the names of a pattern in `scope`, or assigns to them if there is none.
    pub(super) fn pattern(&mut self, node: Node<'t>, value: ExprId, scope: Option<ScopeId>) {
        match node.kind() {
            Kind::Identifier | Kind::ShorthandPropertyIdentifierPattern => match scope {
                Some(scope) => self.b.bind_in(scope, Name::of(node.text()), value, 0),
                None => {
                    self.b.name(node);
                    self.b.reassign(Name::of(node.text()), value);
                }
            },
            Kind::MemberExpression => {
                let object = self.value(node.get(Field::Object));
                if let Some(name) = node.get(Field::Property) {
                    self.b.written_member(object, name);
                }
            }
            Kind::SubscriptExpression => self.walk(node),
            Kind::AssignmentPattern | Kind::ObjectAssignmentPattern => {
                let default = node.get(Field::Right).map(|it| self.expecting(it, value));
                let value = self.or_default(value, default.unwrap_or(UNKNOWN));
                node.get(Field::Left)
                    .inspect(|&left| self.pattern(left, value, scope));
            }
            Kind::ObjectPattern => {
                for part in node.children() {
                    let key = part
                        .get(Field::Key)
                        .or(part.get(Field::Left))
                        .unwrap_or(part);
                    let member = self.b.add(Expr::Member(value, Name::of(unquoted(key))));
                    if key.is_leaf() {
                        self.b.mention(member, key);
                    }
                    let target = part
                        .get(Field::Value)
                        .filter(|_| part.kind() == Kind::PairPattern);
                    let is_rest = part.kind() == Kind::RestPattern;
                    let value = if is_rest { value } else { member };
                    self.pattern(target.unwrap_or(part), value, scope);
                }
            }
            Kind::ArrayPattern => {
                for (position, part) in positions(node) {
                    let item = self.b.at(value, position);
                    let is_rest = part.kind() == Kind::RestPattern;
                    self.pattern(part, if is_rest { value } else { item }, scope);
                }
            }
            Kind::RestPattern => {
                node.first()
                    .inspect(|&name| self.pattern(name, value, scope));
            }
            _ => node
                .children()
                .for_each(|part| self.pattern(part, UNKNOWN, scope)),
        }
    }
}
