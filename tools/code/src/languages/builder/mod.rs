//! Collects the symbols, scopes and uses that a language's extractor finds.

mod types;
mod uses;

use std::ops::Range;

use rustc_hash::{FxHashMap, FxHashSet};

pub(super) use self::types::MAX_LIST_ITEMS;
use super::ir::{Entry, Expr, ExprId, Locator, Name, Owner, Program, SymbolId, TextId};
use super::scopes::{Flow, ScopeId, ScopeKind, Scopes};
use super::syntax::Node;
use super::{FileFacts, Symbol, SymbolKind, prose};
use crate::resolve::How;

/// Longer names are cut; qualified names stay unique through their number.
const MAX_NAME_BYTES: usize = 256;

pub(super) const UNKNOWN: ExprId = 0;
pub(super) const NOTHING: ExprId = 1;
pub(super) const FOREIGN: ExprId = 2;
pub(super) const EMPTY: ExprId = 3;

/// The place to return to after a scope or a definition.
#[derive(Clone, Copy)]
pub(super) struct Place {
    scope: ScopeId,
    symbol: Option<SymbolId>,
}

/// A definition, as an extractor describes it.
pub(super) struct Definition<'t> {
    pub name: &'t str,
    pub kind: SymbolKind,
    /// With decorators, `export` and the like.
    pub whole: Node<'t>,
    pub signature: &'t str,
    pub doc: String,
    /// The type of a method that is defined outside of it.
    pub receiver: Option<&'t str>,
    /// The trait, which tells apart methods of one name on one type.
    pub variant: Option<&'t str>,
}

impl<'t> Definition<'t> {
    /// The signature ends before `body`, and the comments above are the documentation.
    pub fn new(name: &'t str, kind: SymbolKind, whole: Node<'t>, body: Option<Node<'t>>) -> Self {
        let signature = whole.source(whole.start()..body.map_or(whole.end(), Node::start));
        let doc = prose::comments_above(whole);
        Self {
            name,
            kind,
            whole,
            signature,
            doc,
            receiver: None,
            variant: None,
        }
    }
}

/// What the qualified name of a symbol is made of, besides its name.
struct Qualifier<'t> {
    container: Option<SymbolId>,
    receiver: Option<&'t str>,
    variant: Option<&'t str>,
}

pub(super) struct Builder<'t> {
    pub facts: FileFacts,
    pub scopes: Scopes,
    program: Program,
    place: Place,
    line_starts: Vec<u32>,
    strings: FxHashMap<Name, TextId>,
    qualifiers: Vec<Qualifier<'t>>,
    types: FxHashMap<(Option<SymbolId>, &'t str), SymbolId>,
    /// The original of each name that is imported under an alias.
    aliases: FxHashMap<Name, &'t str>,
    /// The chains such as `self.owner` whose type a condition tests.
    tested_members: FxHashSet<Name>,
}

impl<'t> Builder<'t> {
    pub fn new(text: &'t str) -> Self {
        let breaks = memchr::memchr_iter(b'\n', text.as_bytes()).map(|at| at as u32 + 1);
        let exprs = vec![Expr::Unknown, Expr::Nothing, Expr::Foreign, Expr::Empty];
        Self {
            facts: FileFacts::default(),
            scopes: Scopes::new(),
            program: Program {
                exprs,
                ..Program::default()
            },
            place: Place {
                scope: 0,
                symbol: None,
            },
            line_starts: std::iter::once(0).chain(breaks).collect(),
            strings: FxHashMap::default(),
            qualifiers: Vec::new(),
            types: FxHashMap::default(),
            aliases: FxHashMap::default(),
            tested_members: FxHashSet::default(),
        }
    }

    pub fn set_package(&mut self, name: &str) {
        name.clone_into(&mut self.program.package);
    }

    pub fn add(&mut self, expr: Expr) -> ExprId {
        self.program.exprs.push(expr);
        self.program.exprs.len() as ExprId - 1
    }

    pub fn intern(&mut self, text: &str) -> TextId {
        *self.strings.entry(Name::of(text)).or_insert_with(|| {
            self.program.strings.push(text.to_owned());
            self.program.strings.len() as TextId - 1
        })
    }

    pub fn locate(&mut self, locator: Locator, text: &str) -> ExprId {
        let text = self.intern(text);
        self.add(Expr::Locate(locator, text))
    }

    /// The meaning of `name` at byte `at` of the current scope.
    pub fn lookup(&mut self, name: Name, at: u32) -> ExprId {
        let pending = self.scopes.refer(self.place.scope, name, at);
        self.add(Expr::Unlinked(pending))
    }

    /// Whether `name`, the result of a lookup, is that of a parameter or a local variable.
    pub fn is_local(&self, name: ExprId) -> bool {
        self.scopes.is_local(&self.program.exprs, name)
    }

    pub fn via(&mut self, how: How, value: ExprId) -> ExprId {
        self.add(Expr::Via(how, value))
    }

    pub fn declared(&mut self, value: ExprId) -> ExprId {
        self.via(How::DeclaredType, value)
    }

    /// `self` or `this` in a method of `class`.
    pub fn receiver(&mut self, class: ExprId) -> ExprId {
        let instance = self.add(Expr::Receiver(class));
        let variable = self.add(Expr::Variable(Name::SELF, instance));
        self.via(How::Receiver, variable)
    }

    pub fn constructed(&mut self, class: ExprId) -> ExprId {
        let instance = self.add(Expr::Instance(class));
        self.via(How::InferredType, instance)
    }

    pub fn entry(&mut self, owner: Owner, name: Name, value: ExprId) {
        self.program.entries.push(Entry { owner, name, value });
    }

    pub fn scope(&self) -> ScopeId {
        self.place.scope
    }

    pub fn scope_kind(&self) -> ScopeKind {
        self.scopes.kind(self.place.scope)
    }

    pub fn is_top_level(&self) -> bool {
        matches!(self.scope_kind(), ScopeKind::Module(_))
    }

    pub fn enter(&mut self, kind: ScopeKind) -> Place {
        let outer = self.place;
        self.place.scope = self.scopes.open(outer.scope, kind);
        outer
    }

    /// Attributes the uses and definitions that follow to `symbol`.
    pub fn enter_symbol(&mut self, symbol: Option<SymbolId>) -> Place {
        let outer = self.place;
        self.place.symbol = symbol.or(outer.symbol);
        outer
    }

    /// Attributes the uses that follow to the file.
    pub fn enter_file(&mut self) -> Place {
        let outer = self.place;
        self.place.symbol = None;
        outer
    }

    pub fn leave(&mut self, outer: Place) {
        self.place = outer;
    }

    /// Binds a name in the whole of the current scope.
    pub fn bind(&mut self, name: Name, value: ExprId) {
        self.bind_in(self.place.scope, name, value, 0);
    }

    /// Binds a name from byte `from` on, where it shadows earlier bindings.
    pub fn bind_from(&mut self, name: Name, value: ExprId, from: u32) {
        self.bind_in(self.place.scope, name, value, from);
    }

    pub fn bind_in(&mut self, scope: ScopeId, name: Name, value: ExprId, from: u32) {
        match self.scopes.kind(scope) {
            ScopeKind::Module(module) => self.entry(Owner::of(module), name, value),
            ScopeKind::Class(class) => {
                self.entry(Owner::Symbol(class), name, value);
                self.scopes.bind(scope, name, value, from);
            }
            ScopeKind::Function | ScopeKind::Block => self.scopes.bind(scope, name, value, from),
        }
    }

    /// Says that a test has found `subject`, a name or a chain of names, to have this value within
    /// some bytes of the current scope.
    pub fn narrow(&mut self, subject: Node, value: ExprId, bytes: Range<u32>) {
        let name = Name::of(subject.text());
        if !self.is_top_level() {
            self.tested_members
                .extend((!subject.is_leaf()).then_some(name));
            self.scopes
                .note(self.place.scope, name, Flow::Tested, value, bytes);
        }
    }

    /// The value of `chain`, which ends in `member`, with what tests have found about it.
    pub fn narrowed(&mut self, member: ExprId, chain: Node) -> ExprId {
        let text = Some(chain.text()).filter(|text| text.len() <= MAX_NAME_BYTES);
        let name = text
            .filter(|_| !self.tested_members.is_empty())
            .map(Name::of);
        match name.filter(|name| self.tested_members.contains(name)) {
            Some(name) => {
                let tested = self.lookup(name, chain.start());
                self.add(Expr::Or(tested, member))
            }
            None => member,
        }
    }

    /// Imports all names of a module into the current scope.
    pub fn bind_glob(&mut self, module: ExprId) {
        self.bind(Name::GLOBS, module);
    }

    /// Gives another value to a name that some enclosing scope binds.
    pub fn reassign(&mut self, name: Name, value: ExprId) {
        self.scopes.reassign(self.place.scope, name, value);
    }

    /// Binds a top-level variable. Only its first assignment defines a symbol.
    pub fn variable(&mut self, definition: Definition<'t>) -> SymbolId {
        let name = Name::of(definition.name);
        if let Some(symbol) = self.scopes.variable(self.place.scope, name) {
            return symbol;
        }
        let (symbol, value) = self.define(definition);
        self.scopes.add_variable(self.place.scope, name, symbol);
        self.bind(name, value);
        symbol
    }

    /// Adds a symbol, and returns it with the expression for it.
    pub fn define(&mut self, definition: Definition<'t>) -> (SymbolId, ExprId) {
        let Definition {
            name,
            kind,
            whole,
            signature,
            doc,
            receiver,
            variant,
        } = definition;
        let id = self.facts.symbols.len() as SymbolId;
        let container = self.place.symbol;
        let parent = receiver
            .and_then(|receiver| self.type_named(receiver))
            .or(container);
        if !matches!(
            kind,
            SymbolKind::Method | SymbolKind::Module | SymbolKind::Macro
        ) {
            self.types.entry((container, name)).or_insert(id);
        }
        if kind == SymbolKind::Method && !name.starts_with("__") && name != "constructor" {
            self.entry(Owner::Methods, Name::of(name), UNKNOWN);
        }
        self.qualifiers.push(Qualifier {
            container,
            receiver,
            variant,
        });
        self.facts.symbols.push(Symbol {
            name: prose::cut(name, MAX_NAME_BYTES).to_owned(),
            qualified: String::new(),
            kind,
            parent,
            bytes: whole.start()..whole.end(),
            start_line: self.position(whole.start()).0,
            end_line: self
                .position(whole.end().saturating_sub(1).max(whole.start()))
                .0,
            signature: prose::signature(signature),
            doc,
        });
        (id, self.add(Expr::Def(id)))
    }

    /// The symbol that `value` is, if it is one.
    pub fn defined(&self, value: ExprId) -> Option<SymbolId> {
        match self.program.exprs[value as usize] {
            Expr::Def(symbol) => Some(symbol),
            _ => None,
        }
    }

    /// The value that `member` is a member of.
    pub fn base(&self, member: ExprId) -> Option<ExprId> {
        match self.program.exprs[member as usize] {
            Expr::Member(base, _) => Some(base),
            _ => None,
        }
    }

    pub fn defined_kind(&self, value: ExprId) -> Option<SymbolKind> {
        Some(self.facts.symbols[self.defined(value)? as usize].kind)
    }

    /// An earlier definition in the current container.
    pub fn type_named(&self, name: &'t str) -> Option<SymbolId> {
        self.types.get(&(self.place.symbol, name)).copied()
    }

    fn position(&self, byte: u32) -> (u32, u32) {
        let line = self.line_starts.partition_point(|&start| start <= byte);
        (line as u32, byte - self.line_starts[line - 1])
    }

    pub fn finish(mut self) -> FileFacts {
        self.qualify();
        self.settle_uses();
        self.facts.program = self.scopes.link(self.program);
        self.facts
    }

    fn qualify(&mut self) {
        let symbols = &mut self.facts.symbols;
        let plain = |symbol: &Symbol, qualifier: &Qualifier<'t>| {
            (
                qualifier.container,
                qualifier.receiver,
                Name::of(&symbol.name),
            )
        };
        let mut namesakes = FxHashMap::<_, u32>::default();
        namesakes.reserve(symbols.len());
        for (symbol, qualifier) in symbols.iter().zip(&self.qualifiers) {
            *namesakes.entry(plain(symbol, qualifier)).or_default() += 1;
        }
        let mut taken = FxHashMap::<Name, u32>::default();
        taken.reserve(symbols.len());
        for (id, qualifier) in self.qualifiers.iter().enumerate() {
            let container = qualifier
                .container
                .map(|at| symbols[at as usize].qualified.as_str());
            let parts = [
                container,
                qualifier.receiver,
                Some(symbols[id].name.as_str()),
            ];
            let parts = parts
                .into_iter()
                .flatten()
                .map(|part| prose::cut(part, MAX_NAME_BYTES));
            let mut name = parts.collect::<Vec<_>>().join(".");
            if let Some(variant) = qualifier.variant
                && namesakes[&plain(&symbols[id], qualifier)] > 1
            {
                name.push('@');
                name.extend(prose::cut(variant, MAX_NAME_BYTES).split_whitespace());
            }
            name.truncate(name.floor_char_boundary(MAX_NAME_BYTES));
            let base = Name::of(&name);
            let mut number = taken.get(&base).copied().unwrap_or(0);
            // A quoted name in a script can itself end in a number.
            symbols[id].qualified = loop {
                number += 1;
                let candidate = if number == 1 {
                    name.clone()
                } else {
                    format!("{name}#{number}")
                };
                if taken.insert(Name::of(&candidate), 1).is_none() {
                    break candidate;
                }
            };
            taken.insert(base, number);
        }
    }
}
