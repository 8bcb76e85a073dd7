//! TypeScript and JavaScript: expressions and statements.

mod classes;
mod functions;
mod modules;
mod narrowing;
mod types;
mod variables;

use self::functions::Body;
use super::builder::{Builder, EMPTY, FOREIGN, NOTHING, UNKNOWN};
use super::ir::{Expr, ExprId, Name, Owner, SymbolId};
use super::kinds::{Field, Kind};
use super::prose;
use super::scopes::ScopeKind;
use super::syntax::Node;
use super::walker::{Walker, operator, unquoted};

const THIS: Name = Name::of("this");
const SUPER: Name = Name::of("super");
/// An array literal of at most this many items keeps their positions.
const MAX_TUPLE_ITEMS: usize = 4;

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
        body: Body::default(),
        overloads: Vec::new(),
    }
    .walk(root);
}

struct Script<'b, 't> {
    b: &'b mut Builder<'t>,
    /// The class that `this` is an instance of.
    class: Option<SymbolId>,
    /// Where `export` puts names: the file's exports, or a namespace.
    exports: Owner,
    body: Body,
    /// The signatures that wait for the function that they belong to.
    overloads: Vec<ExprId>,
}

fn is_function(node: Node) -> bool {
    matches!(
        node.kind(),
        Kind::ArrowFunction | Kind::FunctionExpression | Kind::GeneratorFunction
    )
}

fn last_name(node: Node) -> Option<Node> {
    match node.kind() {
        Kind::Identifier | Kind::Super => Some(node),
        Kind::MemberExpression | Kind::NestedIdentifier => node.get(Field::Property),
        Kind::NonNullExpression | Kind::ParenthesizedExpression => last_name(node.first()?),
        _ => None,
    }
}

impl<'t> Walker<'t> for Script<'_, 't> {
    fn builder(&mut self) -> &mut Builder<'t> {
        self.b
    }

    fn expecting(&mut self, node: Node<'t>, expected: ExprId) -> ExprId {
        match node.kind() {
            _ if is_function(node) => self.function(node, None, None, expected),
            Kind::Object => self.record(node, expected),
            Kind::Array => self.array(node, expected),
            Kind::ParenthesizedExpression | Kind::NonNullExpression => {
                (node.first()).map_or(UNKNOWN, |inner| self.expecting(inner, expected))
            }
            Kind::TernaryExpression => {
                self.branches(node);
                let values = node.children().map(|part| self.expecting(part, expected));
                let values: Vec<_> = values.collect();
                self.b.either(values.get(1..).unwrap_or_default())
            }
            Kind::BinaryExpression => self.binary(node, expected).unwrap_or(UNKNOWN),
            _ => self.visit(node),
        }
    }

    fn expression(&mut self, node: Node<'t>) -> Option<ExprId> {
        let expr = match node.kind() {
            Kind::This | Kind::Super => return self.path(node),
            Kind::Identifier | Kind::ShorthandPropertyIdentifier => {
                return Some(self.b.name(node));
            }
            Kind::TypeAnnotation | Kind::TypeArguments => {
                self.mention_types(node);
                return None;
            }
            Kind::Null | Kind::Undefined => return Some(NOTHING),
            Kind::CallExpression => return self.call(node),
            Kind::NewExpression => return self.construct(node),
            Kind::AssignmentExpression => return self.assignment(node),
            Kind::AugmentedAssignmentExpression if matches!(operator(node), "||=" | "??=") => {
                return self.assignment(node);
            }
            Kind::Class => {
                return self.class(
                    node,
                    node,
                    node.get(Field::Name).map_or("class", Node::text),
                );
            }
            Kind::ArrowFunction
            | Kind::FunctionExpression
            | Kind::GeneratorFunction
            | Kind::Object
            | Kind::Array
            | Kind::ParenthesizedExpression
            | Kind::NonNullExpression
            | Kind::TernaryExpression
            | Kind::BinaryExpression => return Some(self.expecting(node, UNKNOWN)),
            Kind::AsExpression | Kind::SatisfiesExpression => {
                let cast = node.children().nth(1).map(|cast| self.declared(cast));
                let value = self.expecting(node.first()?, cast.unwrap_or(UNKNOWN));
                return Some(
                    cast.filter(|_| node.kind() == Kind::AsExpression)
                        .unwrap_or(value),
                );
            }
            Kind::String | Kind::TemplateString | Kind::Number | Kind::Regex => {
                self.walk(node);
                return Some(FOREIGN);
            }
            Kind::MemberExpression | Kind::NestedIdentifier => {
                let object = self.value(node.get(Field::Object));
                let member = self.b.member(object, node.get(Field::Property)?);
                return Some(self.b.narrowed(member, node));
            }
            Kind::AwaitExpression => Expr::Awaited(self.value(node.first())),
            Kind::SubscriptExpression => {
                let container = self.value(node.get(Field::Object));
                let index = node.get(Field::Index)?;
                let item = Expr::Index(container, self.key(index));
                if index.kind() == Kind::String {
                    let name = unquoted(index);
                    let member = self.b.add(Expr::Member(container, Name::of(name)));
                    self.b.mention_at(member, name, index.start());
                }
                if index.kind() != Kind::Identifier {
                    return Some(self.b.add(item));
                }
                // A type may declare the member for a symbol as `[name]`.
                let member = Expr::Member(container, Name::of(&format!("[{}]", index.text())));

                let (item, member) = (self.b.add(item), self.b.add(member));
                let declared = self.b.add(Expr::Or(member, UNKNOWN));
                Expr::Or(item, declared)
            }
            _ => {
                self.statement(node, node);
                return None;
            }
        };
        Some(self.b.add(expr))
    }
}

impl<'t> Script<'_, 't> {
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
            Kind::ReturnStatement => {
                let value = self.expecting(node.first()?, self.body.expected);
                self.body.returns.push(value);
            }
            Kind::YieldExpression => {
                let mut value = self.value(node.first());
                if node.text().starts_with("yield*") {
                    value = self.b.add(Expr::Item(value));
                }
                self.body.yields.push(value);
            }
            Kind::IfStatement => {
                self.branches(node);
                self.walk(node);
            }
            Kind::StatementBlock | Kind::ForStatement | Kind::SwitchBody => self.walk_block(node),
            Kind::ForInStatement | Kind::CatchClause => self.binding_block(node),
            Kind::JsxClosingElement => {}
            Kind::JsxOpeningElement | Kind::JsxSelfClosingElement => {
                self.walk(node);
                let component = node.get(Field::Name)?;
                if !component.is_leaf() || component.text().starts_with(char::is_uppercase) {
                    let callee = self.visit(component);
                    self.b.call(callee, EMPTY, last_name(component)?);
                }
            }
            Kind::Decorator => {
                let callee = self.value(node.first());
                self.b.call(callee, EMPTY, last_name(node.first()?)?);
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
            self.b.add(Expr::Item(item))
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
        let mut function = node.get(Field::Function)?;
        // The grammar reads `await f<T>()` as a call of `await f`, and `!f<T>()` likewise.
        let prefix = function.kind();
        while matches!(
            function.kind(),
            Kind::AwaitExpression | Kind::UnaryExpression
        ) {
            function = function.first()?;
        }
        if let Some(module) = self.dynamic_import(function, node) {
            return Some(module);
        }
        let mut callee = self.visit(function);
        if function.kind() == Kind::Super {
            callee = self.b.add(Expr::Member(callee, Name::of("constructor")));
        }
        let (applied, arguments) = self.invocation(node, callee, function);
        let result = self.b.add(Expr::Call(applied, arguments));
        match prefix {
            Kind::AwaitExpression => Some(self.b.add(Expr::Awaited(result))),
            Kind::UnaryExpression => None,
            _ if last_name(function).map(Node::text) == Some("bind") => {
                let bound = self.b.base(callee).unwrap_or(UNKNOWN);
                Some(self.b.add(Expr::Or(result, bound)))
            }
            _ => Some(result),
        }
    }

    fn construct(&mut self, node: Node<'t>) -> Option<ExprId> {
        let constructor = node.get(Field::Constructor)?;
        let class = self.visit(constructor);
        let (applied, arguments) = self.invocation(node, class, constructor);
        Some(self.b.add(Expr::New(applied, arguments)))
    }

    /// Records a call. Returns the callee with its type arguments, and the list of arguments.
    fn invocation(&mut self, node: Node<'t>, callee: ExprId, function: Node) -> (ExprId, ExprId) {
        let types = self.type_arguments(node);
        let applied = self.b.apply(callee, types);
        let nodes: Vec<_> = node.inside(Field::Arguments).collect();
        let arguments = self.arguments(applied, Vec::new(), &nodes);
        if let Some(name) = last_name(function) {
            self.b.call(callee, arguments, name);
        }
        (applied, arguments)
    }

    fn binary(&mut self, node: Node<'t>, expected: ExprId) -> Option<ExprId> {
        let (left, right) = (node.get(Field::Left)?, node.get(Field::Right)?);
        let operator = operator(node);
        if matches!(operator, "&&" | "||") {
            self.assume(left, operator == "&&", right.start()..right.end());
        }
        let values = [self.visit(left), self.expecting(right, expected)];
        match operator {
            "||" | "??" => Some(self.b.either(&values)),
            "&&" => Some(values[1]),
            _ => None,
        }
    }

    fn array(&mut self, node: Node<'t>, expected: ExprId) -> ExprId {
        let (mut items, mut is_tuple) = (Vec::new(), true);
        for (position, item) in node.children().enumerate() {
            items.push(if item.kind() == Kind::SpreadElement {
                is_tuple = false;
                let spread = self.value(item.first());
                self.b.add(Expr::Item(spread))
            } else if expected == UNKNOWN {
                self.visit(item)
            } else {
                let expected = self.b.at(expected, position.min(MAX_TUPLE_ITEMS));
                self.expecting(item, expected)
            });
        }
        if is_tuple && (2..=MAX_TUPLE_ITEMS).contains(&items.len()) {
            return self.b.tuple(&items);
        }
        let item = self.b.either(&items);
        self.b.library("Array", &[item])
    }
}
