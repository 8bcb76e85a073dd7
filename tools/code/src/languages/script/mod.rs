//! TypeScript and JavaScript: expressions, variables and patterns.

mod definitions;
mod modules;
mod types;

use super::SymbolKind;
use super::builder::{Builder, Definition, FOREIGN, NOTHING, UNKNOWN};
use super::ir::{Expr, ExprId, Name, Owner, SymbolId, Wrapper};
use super::kinds::{Field, Kind};
use super::prose;
use super::scopes::{ScopeId, ScopeKind};
use super::syntax::Node;
use super::walker::Walker;

const THIS: Name = Name::of("this");
const SUPER: Name = Name::of("super");

pub(super) fn extract<'t>(b: &mut Builder<'t>, root: Node<'t>) {
    let header = root
        .children_and_comments()
        .take_while(|node| node.is_comment());
    b.facts.doc = prose::comments(
        header.filter(|node| node.text().contains("@file") || node.text().contains("@module")),
    );
    Script {
        b,
        class: None,
        exports: Owner::Exports,
    }
    .walk(root);
}

struct Script<'b, 't> {
    b: &'b mut Builder<'t>,
    /// The class that `this` is an instance of.
    class: Option<SymbolId>,
    /// Where `export` puts names: the file's exports, or a namespace.
    exports: Owner,
}

fn is_function(node: Node) -> bool {
    matches!(
        node.kind(),
        Kind::ArrowFunction | Kind::FunctionExpression | Kind::GeneratorFunction
    )
}

fn unquoted(node: Node<'_>) -> &str {
    node.text().trim_matches(['"', '\'', '`'])
}

fn last_name(node: Node) -> Option<Node> {
    match node.kind() {
        Kind::Identifier | Kind::Super => Some(node),
        Kind::MemberExpression | Kind::NestedIdentifier => node.get(Field::Property),
        Kind::NonNullExpression => last_name(node.first()?),
        _ => None,
    }
}

impl<'t> Walker<'t> for Script<'_, 't> {
    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::This | Kind::Super => return Some(self.name(node)),
            Kind::Identifier | Kind::ShorthandPropertyIdentifier => {
                let value = self.name(node);
                return Some(self.b.mention(value, node));
            }
            Kind::TypeAnnotation | Kind::TypeArguments => {
                self.mention_types(node);
                return None;
            }
            Kind::Null | Kind::Undefined => return Some(NOTHING),
            Kind::CallExpression => return self.call(node),
            Kind::NewExpression => return self.construct(node),
            Kind::AssignmentExpression => return self.assignment(node),
            Kind::Class => {
                return self.class(
                    node,
                    node,
                    node.get(Field::Name).map_or("class", Node::text),
                );
            }
            Kind::ParenthesizedExpression | Kind::NonNullExpression | Kind::SatisfiesExpression => {
                let checked = node.children().nth(1);
                checked.inspect(|&checked| self.mention_types(checked));
                return Some(self.value(node.first()));
            }
            Kind::AsExpression => {
                let value = self.value(node.first());
                return Some(
                    node.children()
                        .nth(1)
                        .map_or(value, |cast| self.declared(cast)),
                );
            }
            Kind::String | Kind::TemplateString | Kind::Number | Kind::Regex | Kind::Array => {
                self.walk(node);
                return Some(FOREIGN);
            }
            Kind::MemberExpression | Kind::NestedIdentifier => {
                let object = self.value(node.get(Field::Object));
                return Some(self.b.member(object, node.get(Field::Property)?));
            }
            Kind::AwaitExpression => Expr::Unwrap(Wrapper::Future, self.value(node.first())),
            Kind::SubscriptExpression => {
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                Expr::Unwrap(Wrapper::Sequence, *values.first()?)
            }
            Kind::TernaryExpression => {
                let values: Vec<_> = node.children().map(|child| self.visit(child)).collect();
                Expr::Either(*values.get(1)?, *values.get(2)?)
            }
            Kind::BinaryExpression if is_choice(node) => Expr::Either(
                self.value(node.get(Field::Left)),
                self.value(node.get(Field::Right)),
            ),
            _ => {
                self.statement(node, node);
                return None;
            }
        };
        Some(self.b.add(expr))
    }
}

impl<'t> Script<'_, 't> {
    fn name(&mut self, node: Node) -> ExprId {
        self.b.lookup(Name::of(node.text()), node.start())
    }

    /// `whole` is `node`, or the `export` around it.
    fn statement(&mut self, node: Node<'t>, whole: Node<'t>) -> Option<()> {
        match node.kind() {
            Kind::ImportStatement => self.import(node)?,
            Kind::ExportStatement => self.export(node)?,
            Kind::LexicalDeclaration | Kind::VariableDeclaration => self.variables(node, whole),
            Kind::ExpressionStatement => {
                if self.top_level_assignment(node).is_none() {
                    self.walk(node);
                }
            }
            Kind::ArrowFunction
            | Kind::FunctionExpression
            | Kind::GeneratorFunction
            | Kind::MethodDefinition => self.function(node, None, None),
            Kind::StatementBlock | Kind::ForStatement | Kind::SwitchBody => {
                let outer = self.b.enter(ScopeKind::Block);
                self.walk(node);
                self.b.leave(outer);
            }
            Kind::ForInStatement | Kind::CatchClause => self.binding_block(node),
            Kind::JsxClosingElement => {}
            Kind::JsxOpeningElement | Kind::JsxSelfClosingElement => {
                self.walk(node);
                let component = node.get(Field::Name)?;
                if !component.is_leaf() || component.text().starts_with(char::is_uppercase) {
                    let callee = self.visit(component);
                    self.b.call(callee, last_name(component)?);
                }
            }
            Kind::Decorator => {
                let callee = self.value(node.first());
                self.b.call(callee, last_name(node.first()?)?);
            }
            _ => self.declaration(node, whole)?,
        }
        Some(())
    }

    fn binding_block(&mut self, node: Node<'t>) {
        let right = node.get(Field::Right);
        let mut item = self.value(right);
        let is_of = right.is_some_and(|right| node.has_keyword("of", right));
        item = if is_of {
            self.b.add(Expr::Unwrap(Wrapper::Sequence, item))
        } else {
            UNKNOWN
        };
        let outer = self.b.enter(ScopeKind::Block);
        if let Some(pattern) = node.get(Field::Left).or(node.get(Field::Parameter)) {
            self.pattern(pattern, item, Some(self.b.scope()));
        }
        self.value(node.get(Field::Body));
        self.b.leave(outer);
    }

    fn call(&mut self, node: Node<'t>) -> Option<ExprId> {
        let function = node.get(Field::Function)?;
        if let Some(module) = self.dynamic_import(function, node) {
            return Some(module);
        }
        let mut callee = self.visit(function);
        if function.kind() == Kind::Super {
            callee = self.b.add(Expr::Member(callee, Name::of("constructor")));
        }
        self.value(node.get(Field::TypeArguments));
        self.value(node.get(Field::Arguments));
        Some(self.b.call(callee, last_name(function)?))
    }

    fn construct(&mut self, node: Node<'t>) -> Option<ExprId> {
        let constructor = node.get(Field::Constructor)?;
        let class = self.visit(constructor);
        self.value(node.get(Field::TypeArguments));
        self.value(node.get(Field::Arguments));
        self.b.call(class, last_name(constructor)?);
        Some(self.b.constructed(class))
    }

    fn assignment(&mut self, node: Node<'t>) -> Option<ExprId> {
        let (left, right) = (node.get(Field::Left)?, node.get(Field::Right)?);
        let value = self.visit(right);
        let is_on_this = left
            .get(Field::Object)
            .is_some_and(|object| object.kind() == Kind::This);
        self.pattern(left, value, None);
        match (self.class, left.get(Field::Property)) {
            (Some(class), Some(property)) if is_on_this => {
                // `this.f = this.f.bind(this)` leaves `f` the method that it was.
                if right.text().strip_prefix(left.text()) != Some(".bind(this)") {
                    self.b
                        .entry(Owner::Symbol(class), Name::of(property.text()), value);
                }
            }
            _ => {}
        }
        Some(value)
    }

    fn variables(&mut self, node: Node<'t>, whole: Node<'t>) {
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
        if is_name
            && let Some(value) =
                initial.and_then(|initial| self.named_value(pattern.text(), initial, whole))
        {
            self.bind_value_and_type(scope, pattern.text(), value);
            let outer = self.b.enter_symbol(self.b.defined(value));
            self.value(node.get(Field::Type));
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
        let mut value = match (symbol, initial) {
            (Some(symbol), Some(object)) if object.kind() == Kind::Object => {
                let this = self.b.add(Expr::Def(symbol));
                self.object(object, Owner::Symbol(symbol), this);
                UNKNOWN
            }
            (_, Some(initial)) => self.visit(initial),
            (_, None) => NOTHING,
        };
        if let Some(annotation) = node.get(Field::Type) {
            value = self.declared(annotation);
        }
        self.b.leave(outer);
        match symbol {
            Some(symbol) => self.b.entry(Owner::Symbol(symbol), Name::VALUE, value),
            None => self.pattern(pattern, value, Some(scope)),
        }
        Some(())
    }

    /// Binds the names of a pattern in `scope`, or assigns to them if there is none.
    fn pattern(&mut self, node: Node<'t>, value: ExprId, scope: Option<ScopeId>) {
        match node.kind() {
            Kind::Identifier | Kind::ShorthandPropertyIdentifierPattern => match scope {
                Some(scope) => self.b.bind_in(scope, Name::of(node.text()), value, 0),
                None => {
                    let variable = self.name(node);
                    self.b.mention(variable, node);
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
                self.value(node.get(Field::Right));
                node.get(Field::Left)
                    .into_iter()
                    .for_each(|left| self.pattern(left, value, scope));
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
                    self.pattern(target.unwrap_or(part), member, scope);
                }
            }
            _ => node
                .children()
                .for_each(|part| self.pattern(part, UNKNOWN, scope)),
        }
    }
}

/// `a || b` or `a ?? b`.
fn is_choice(node: Node) -> bool {
    let operands = node.get(Field::Left).zip(node.get(Field::Right));
    operands.is_some_and(|(left, right)| {
        matches!(node.source(left.end()..right.start()).trim(), "||" | "??")
    })
}
