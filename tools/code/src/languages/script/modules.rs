//! TypeScript and JavaScript: imports and exports, of ES modules and of CommonJS.

use super::{Script, is_function, unquoted};
use crate::languages::SymbolKind;
use crate::languages::builder::{Definition, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Locator, Name, Owner, Space, UseKind};
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

const SPACES: [Space; 2] = [Space::Value, Space::Type];

impl<'t> Script<'_, 't> {
    fn module(&mut self, source: Node) -> ExprId {
        self.module_by(Locator::Script, source)
    }

    fn module_by(&mut self, locator: Locator, source: Node) -> ExprId {
        let module = self.b.locate(locator, unquoted(source));
        self.b.refer(UseKind::Import, module, source.start());
        module
    }

    /// `require("…")` or `import("…")`.
    pub(super) fn dynamic_import(&mut self, function: Node, call: Node) -> Option<ExprId> {
        (function.kind() == Kind::Import || function.text() == "require").then_some(())?;
        let source = call
            .inside(Field::Arguments)
            .next()
            .filter(|at| at.kind() == Kind::String)?;
        if function.kind() == Kind::Import {
            let module = self.module(source);
            return Some(self.b.library("Promise", &[module]));
        }
        let module = self.module_by(Locator::Required, source);
        Some(self.b.add(Expr::Require(module)))
    }

    pub(super) fn import(&mut self, node: Node<'t>) -> Option<()> {
        let scope = self.b.scope();
        if let Some(clause) = node.find(Kind::ImportRequireClause) {
            let module = self.module_by(Locator::Required, clause.get(Field::Source)?);
            let value = self.b.add(Expr::Require(module));
            self.bind_value_and_type(scope, clause.first()?.text(), value);
            return Some(());
        }
        let module = self.module(node.get(Field::Source)?);
        for part in node.find(Kind::ImportClause)?.children() {
            match part.kind() {
                Kind::NamespaceImport => self.b.bind(Name::of(part.first()?.text()), module),
                Kind::NamedImports => {
                    for item in part.children() {
                        let name = item.get(Field::Name)?;
                        self.import_name(
                            module,
                            unquoted(name),
                            item.get(Field::Alias).unwrap_or(name),
                        );
                    }
                }
                _ => self.import_name(module, "default", part),
            }
        }
        Some(())
    }

    fn import_name(&mut self, module: ExprId, name: &'t str, local: Node<'t>) {
        for space in SPACES {
            let mut value = self.b.add(Expr::Path(module, Name::of(name).to(space)));
            let original = if name == "default" {
                local.text()
            } else {
                name
            };
            self.b.import(value, original, local.text(), local.start());
            if name == "default" && space == Space::Value {
                let whole = self.b.add(Expr::Require(module));
                value = self.b.add(Expr::Or(value, whole));
            }
            self.b.bind(Name::of(local.text()).to(space), value);
        }
    }

    /// Exports `name` of `module`, or of the current scope, as `public`.
    fn export_name(&mut self, module: Option<ExprId>, name: Node<'t>, public: &str) {
        for space in SPACES {
            let local = Name::of(unquoted(name)).to(space);
            let value = match module {
                Some(module) => {
                    let value = self.b.add(Expr::Path(module, local));
                    self.b
                        .import(value, unquoted(name), unquoted(name), name.start());
                    value
                }
                None => self.b.lookup(local, name.start()),
            };
            self.b
                .entry(self.exports, Name::of(public).to(space), value);
        }
    }

    pub(super) fn export(&mut self, node: Node<'t>) -> Option<()> {
        let module = node.get(Field::Source).map(|source| self.module(source));
        if let Some(declaration) = node.get(Field::Declaration) {
            self.statement(declaration, node);
            let is_default = node.has_keyword("default", declaration);
            for name in declared_names(declaration) {
                self.export_name(None, name, if is_default { "default" } else { name.text() });
            }
        } else if let Some(value) = node.get(Field::Value) {
            self.export_value(Name::of("default"), "default", value, node);
        } else if let Some(clause) = node.find(Kind::ExportClause) {
            for item in clause.children() {
                let name = item.get(Field::Name)?;
                self.export_name(
                    module,
                    name,
                    unquoted(item.get(Field::Alias).unwrap_or(name)),
                );
            }
        } else if let Some(module) = module {
            let alias = node.find(Kind::NamespaceExport).and_then(Node::first);
            self.b.entry(
                self.exports,
                alias.map_or(Name::GLOBS, |alias| Name::of(unquoted(alias))),
                module,
            );
        } else if node.has_keyword("=", node.first()?) {
            self.export_value(Name::MAIN, "default", node.first()?, node);
        }
        Some(())
    }

    fn export_value(&mut self, key: Name, label: &'t str, node: Node<'t>, whole: Node<'t>) {
        let label = node.get(Field::Name).map_or(label, Node::text);
        if key == Name::MAIN && node.kind() == Kind::Object {
            let this = self.b.add(Expr::Module(None));
            self.object(node, Owner::Exports, this, UNKNOWN);
            return;
        }
        let value = self
            .named_value(label, node, whole, UNKNOWN)
            .unwrap_or_else(|| self.visit(node));
        // Compilers start a module with `exports.name = void 0`.
        if !node.text().ends_with("void 0") {
            self.b.entry(self.exports, key, value);
            self.b.entry(self.exports, key.to(Space::Type), value);
        }
    }

    /// An assignment to `module.exports`, to a member of that, or to a member of a prototype.
    pub(super) fn top_level_assignment(&mut self, statement: Node<'t>) -> Option<()> {
        let node = statement
            .first()
            .filter(|at| at.kind() == Kind::AssignmentExpression && self.b.is_top_level())?;
        let (left, right) = (node.get(Field::Left)?, node.get(Field::Right)?);
        let (object, name) = (
            left.get(Field::Object)?.text(),
            left.get(Field::Property)?.text(),
        );
        match (object, object.strip_suffix(".prototype")) {
            ("module", _) if name == "exports" => {
                self.export_value(Name::MAIN, "default", right, statement)
            }
            ("exports" | "module.exports", _) => {
                self.export_value(Name::of(name), name, right, statement)
            }
            (_, Some(class)) if is_function(right) && !class.contains('.') => {
                let constructor = self.b.lookup(Name::of(class), left.start());
                let this = if right.kind() == Kind::ArrowFunction {
                    UNKNOWN
                } else {
                    self.b.receiver(constructor)
                };
                let definition =
                    Definition::new(name, SymbolKind::Method, statement, right.get(Field::Body));
                let method = self.named_function(
                    Definition {
                        receiver: Some(class),
                        ..definition
                    },
                    right,
                    Some(this),
                    UNKNOWN,
                );
                self.b
                    .entry(Owner::Named(Name::of(class)), Name::of(name), method);
            }
            _ => return None,
        }
        Some(())
    }
}

fn declared_names(declaration: Node) -> Vec<Node> {
    match declaration.kind() {
        Kind::AmbientDeclaration
        | Kind::LexicalDeclaration
        | Kind::VariableDeclaration
        | Kind::ObjectPattern => declaration.children().flat_map(declared_names).collect(),
        Kind::Identifier | Kind::TypeIdentifier | Kind::ShorthandPropertyIdentifierPattern => {
            vec![declaration]
        }
        Kind::PairPattern => declaration
            .get(Field::Value)
            .map(declared_names)
            .unwrap_or_default(),
        _ => declaration
            .get(Field::Name)
            .map(declared_names)
            .unwrap_or_default(),
    }
}
