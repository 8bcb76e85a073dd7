//! TypeScript: annotations.

use super::{Script, THIS, unquoted};
use crate::languages::builder::{EMPTY, FOREIGN, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Space};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

/// The operands of a chain such as `A | B | C`.
fn operands(node: Node) -> Vec<Node> {
    let parts = node.children().flat_map(|part| {
        if part.kind() == node.kind() {
            operands(part)
        } else {
            vec![part]
        }
    });
    parts.collect()
}

impl<'t> Script<'_, 't> {
    /// Binds each type parameter, and returns them. A default serves if there is no constraint.
    pub(super) fn type_parameters(&mut self, node: Node<'t>) -> Vec<ExprId> {
        let mut variables = Vec::new();
        for parameter in node.inside(Field::TypeParameters) {
            let bounds = || parameter.children().skip(1);
            bounds().for_each(|bound| self.mention_types(bound));
            let bound = self.type_of(bounds().next().and_then(Node::first));
            let name = Name::of(parameter.get(Field::Name).map_or("", Node::text));
            let variable = self.b.add(Expr::Variable(name, bound));
            self.b.bind(name.to(Space::Type), variable);
            variables.push(variable);
        }
        variables
    }

    pub(super) fn type_name(&mut self, node: Node<'t>) -> Option<ExprId> {
        match node.kind() {
            Kind::TypeIdentifier => Some(
                self.b
                    .lookup(Name::of(node.text()).to(Space::Type), node.start()),
            ),
            Kind::GenericType => self.type_name(node.get(Field::Name)?),
            Kind::NestedTypeIdentifier => {
                let module = self.path(node.get(Field::Module)?)?;
                let name = Name::of(node.get(Field::Name)?.text()).to(Space::Type);
                Some(self.b.add(Expr::Member(module, name)))
            }
            _ => None,
        }
    }

    /// The value of a chain of names, which is not recorded as a use.
    pub(super) fn path(&mut self, node: Node<'t>) -> Option<ExprId> {
        if node.is_leaf() {
            return Some(self.b.lookup(Name::of(node.text()), node.start()));
        }
        let name = Name::of(node.get(Field::Property)?.text());
        let object = self.path(node.get(Field::Object)?)?;
        let member = self.b.add(Expr::Member(object, name));
        Some(self.b.narrowed(member, node))
    }

    /// Records the names in a type.
    pub(super) fn mention_types(&mut self, node: Node<'t>) {
        match node.kind() {
            Kind::TypeIdentifier | Kind::NestedTypeIdentifier => {
                self.value(node.get(Field::Module));
                if let Some(value) = self.type_name(node) {
                    self.b.mention(value, node.get(Field::Name).unwrap_or(node));
                }
            }
            Kind::TypeQuery => self.walk(node),
            // `import("./a").B`
            Kind::MemberExpression if node.text().starts_with("import(") => {
                let promise = self.value(node.get(Field::Object));
                let module = self.b.add(Expr::Awaited(promise));
                if let Some(name) = node.get(Field::Property) {
                    let member = Expr::Member(module, Name::of(name.text()).to(Space::Type));
                    let member = self.b.add(member);
                    self.b.mention(member, name);
                }
            }
            _ => node.children().for_each(|part| self.mention_types(part)),
        }
    }

    pub(super) fn declared(&mut self, node: Node<'t>) -> ExprId {
        self.mention_types(node);
        self.annotated(node)
    }

    /// As [`Self::declared`], but the names are not recorded.
    pub(super) fn annotated(&mut self, node: Node<'t>) -> ExprId {
        let instance = self.type_of(Some(node));
        self.b.declared(instance)
    }

    /// The list of the type arguments of a call or a base.
    pub(super) fn type_arguments(&mut self, node: Node<'t>) -> ExprId {
        self.value(node.get(Field::TypeArguments));
        let arguments = self.types_of(node.inside(Field::TypeArguments));
        self.b.list(&arguments)
    }

    fn type_of(&mut self, node: Option<Node<'t>>) -> ExprId {
        node.and_then(|node| self.instance(node)).unwrap_or(UNKNOWN)
    }

    fn types_of(&mut self, nodes: impl IntoIterator<Item = Node<'t>>) -> Vec<ExprId> {
        let types = nodes.into_iter().map(|node| self.type_of(Some(node)));
        types.collect()
    }

    fn instance(&mut self, node: Node<'t>) -> Option<ExprId> {
        Some(match node.kind() {
            Kind::TypeAnnotation
            | Kind::ParenthesizedType
            | Kind::ReadonlyType
            | Kind::OptionalType
            | Kind::TypePredicateAnnotation => self.instance(node.first()?)?,
            Kind::LiteralType | Kind::PredefinedType => match node.text() {
                "null" | "undefined" | "never" | "void" => NOTHING,
                "any" | "unknown" | "object" => UNKNOWN,
                text if node.kind() == Kind::LiteralType => self.b.literal(text),
                _ => FOREIGN,
            },
            Kind::TemplateLiteralType | Kind::IndexTypeQuery => FOREIGN,
            Kind::ThisType => self.b.lookup(THIS, node.start()),
            Kind::TypeQuery => self.path(node.first()?)?,
            Kind::ArrayType => {
                let item = self.type_of(node.first());
                self.b.library("Array", &[item])
            }
            Kind::TupleType => {
                let items = self.types_of(node.children());
                self.b.tuple(&items)
            }
            // The items of a tuple.
            Kind::RequiredParameter | Kind::OptionalParameter => {
                self.instance(node.get(Field::Type)?)?
            }
            Kind::RestType => {
                let items = self.type_of(node.first());
                let item = self.b.add(Expr::Item(items));
                self.b.add(Expr::Rest(item))
            }
            Kind::UnionType | Kind::IntersectionType => {
                let types = self.types_of(operands(node));
                self.b.union(&types)
            }
            Kind::ConditionalType => {
                let types = self.types_of(node.children().skip(2));
                self.b.union(&types)
            }
            Kind::LookupType => {
                let [object, key] = self.types_of(node.children())[..] else {
                    return None;
                };
                self.b.add(Expr::Index(object, key))
            }
            Kind::TypePredicate => {
                let guarded = self.type_of(node.get(Field::Type));
                self.b.library("__Guard", &[guarded])
            }
            Kind::FunctionType | Kind::ConstructorType => self.signature(node),
            Kind::ObjectType => self.object_type(node),
            _ => {
                let class = self.type_name(node)?;
                let arguments = self.types_of(node.inside(Field::TypeArguments));
                match (node.get(Field::Name).map(Node::text), &arguments[..]) {
                    (Some("ReturnType" | "InstanceType"), &[function]) => self.b.result(function),
                    (Some("Awaited"), &[promise]) => self.b.add(Expr::Awaited(promise)),
                    _ => self.b.instance(class, &arguments),
                }
            }
        })
    }

    /// The type of a function that has no body.
    pub(super) fn signature(&mut self, node: Node<'t>) -> ExprId {
        let outer = self.b.enter(ScopeKind::Block);
        let generics = self.type_parameters(node);
        let mut parameters = Vec::new();
        for parameter in node.inside(Field::Parameters) {
            let declared = self.type_of(parameter.get(Field::Type));
            parameters.extend(self.listed_parameter(parameter, declared));
        }
        let result = self.type_of(node.get(Field::ReturnType).or(node.get(Field::Type)));
        self.b.leave(outer);
        self.b.function(&generics, &parameters, result)
    }

    /// The item for a parameter in the list of a function. `this` takes no argument.
    pub(super) fn listed_parameter(&mut self, node: Node, value: ExprId) -> Option<ExprId> {
        let pattern = node.get(Field::Pattern).unwrap_or(node);
        let is_optional =
            node.kind() == Kind::OptionalParameter || node.get(Field::Value).is_some();
        match pattern.kind() {
            Kind::This => None,
            Kind::RestPattern => Some(self.b.add(Expr::Rest(value))),
            _ if is_optional => Some(self.b.add(Expr::Optional(value))),
            _ => Some(value),
        }
    }

    fn object_type(&mut self, node: Node<'t>) -> ExprId {
        let mut members = self.special_members(node);
        for member in node.children() {
            let value = match member.kind() {
                Kind::PropertySignature => self.type_of(member.get(Field::Type)),
                Kind::MethodSignature => self.signature(member),
                _ => continue,
            };
            members.push((
                Name::of(member.get(Field::Name).map_or("", unquoted)),
                value,
            ));
        }
        let members = members.into_iter();
        let members = Vec::from_iter(members.map(|(name, it)| self.b.add(Expr::Named(name, it))));
        self.b.record(&members)
    }

    /// The members for the call signatures and the index signature in the body of a type.
    pub(super) fn special_members(&mut self, body: Node<'t>) -> Vec<(Name, ExprId)> {
        let (mut members, mut overloads) = (Vec::new(), Vec::new());
        for member in body.children() {
            match member.kind() {
                Kind::CallSignature | Kind::ConstructSignature => {
                    overloads.push(self.signature(member))
                }
                Kind::IndexSignature => {
                    let item = self.type_of(member.get(Field::Type).and_then(Node::first));
                    members.push((
                        Name::INDEX,
                        self.b.add(Expr::Function(EMPTY, UNKNOWN, item)),
                    ));
                    if member.get(Field::IndexType).map(Node::text) != Some("number") {
                        members.push((Name::ANY_MEMBER, item));
                    }
                }
                _ => {}
            }
        }
        if !overloads.is_empty() {
            members.push((Name::CALL, self.b.union(&overloads)));
        }
        members
    }
}
