//! Lexical scopes, and the step that replaces each local name by what it is bound to.

use rustc_hash::FxHashMap;

use super::ir::{Entry, Expr, ExprId, Name, Owner, Program, SymbolId};
use crate::resolve::How;

/// A local with more assignments than this has an unknown value.
const MAX_ASSIGNMENTS: usize = 8;
/// A value that depends on a longer chain of others is unknown.
const MAX_LINK_DEPTH: usize = 128;

pub(super) type ScopeId = u32;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ScopeKind {
    /// The file, or an inline Rust module. Lookups end here.
    Module(Option<SymbolId>),
    /// The body of a Python class, which the functions in it do not see.
    Class(SymbolId),
    Function,
    Block,
}

struct Scope {
    parent: ScopeId,
    kind: ScopeKind,
    has_globs: bool,
}

#[derive(Default)]
struct Bindings {
    /// Valid in the whole scope.
    hoisted: Vec<ExprId>,
    /// Each valid from its byte on, in ascending order.
    ordered: Vec<(u32, ExprId)>,
}

impl Bindings {
    /// The ordered binding that is valid at byte `at`.
    fn latest(&self, at: u32) -> Option<ExprId> {
        let visible = self.ordered.partition_point(|&(from, _)| from <= at);
        self.ordered[..visible].last().map(|&(_, value)| value)
    }
}

/// Whether a name that is bound to `id` is that of a definition or an import.
fn is_item(exprs: &[Expr], mut id: ExprId) -> bool {
    loop {
        id = match exprs[id as usize] {
            Expr::Def(_) | Expr::Locate(..) | Expr::Via(How::Import, _) => return true,
            Expr::Member(base, _) | Expr::Path(base, _) | Expr::Require(base) => base,
            _ => return false,
        };
    }
}

#[derive(Clone, Copy)]
struct Mention {
    scope: ScopeId,
    name: Name,
    at: u32,
}

pub(super) struct Scopes {
    scopes: Vec<Scope>,
    bindings: FxHashMap<(ScopeId, Name), Bindings>,
    variables: FxHashMap<(ScopeId, Name), SymbolId>,
    mentions: Vec<Mention>,
    reassignments: Vec<(ScopeId, Name, ExprId)>,
}

impl Scopes {
    pub fn new() -> Self {
        Self {
            scopes: vec![Scope {
                parent: 0,
                kind: ScopeKind::Module(None),
                has_globs: false,
            }],
            bindings: FxHashMap::default(),
            variables: FxHashMap::default(),
            mentions: Vec::new(),
            reassignments: Vec::new(),
        }
    }

    pub fn open(&mut self, parent: ScopeId, kind: ScopeKind) -> ScopeId {
        self.scopes.push(Scope {
            parent,
            kind,
            has_globs: false,
        });
        self.scopes.len() as ScopeId - 1
    }

    pub fn kind(&self, scope: ScopeId) -> ScopeKind {
        self.scopes[scope as usize].kind
    }

    /// `scope` and the scopes around it, innermost first.
    fn outwards(&self, scope: ScopeId) -> impl Iterator<Item = ScopeId> {
        std::iter::successors(Some(scope), |&at| {
            (at != 0).then(|| self.scopes[at as usize].parent)
        })
    }

    /// The innermost scope that is not a block.
    pub fn function(&self, scope: ScopeId) -> ScopeId {
        self.outwards(scope)
            .find(|&at| self.kind(at) != ScopeKind::Block)
            .unwrap_or(0)
    }

    pub fn bind(&mut self, scope: ScopeId, name: Name, value: ExprId, from: u32) {
        self.scopes[scope as usize].has_globs |= name == Name::GLOBS;
        let bindings = self.bindings.entry((scope, name)).or_default();
        if from == 0 {
            bindings.hoisted.push(value);
        } else {
            bindings.ordered.push((from, value));
        }
    }

    pub fn variable(&self, scope: ScopeId, name: Name) -> Option<SymbolId> {
        self.variables.get(&(scope, name)).copied()
    }

    pub fn add_variable(&mut self, scope: ScopeId, name: Name, symbol: SymbolId) {
        self.variables.insert((scope, name), symbol);
    }

    pub fn refer(&mut self, scope: ScopeId, name: Name, at: u32) -> u32 {
        self.mentions.push(Mention { scope, name, at });
        self.mentions.len() as u32 - 1
    }

    pub fn reassign(&mut self, scope: ScopeId, name: Name, value: ExprId) {
        self.reassignments.push((scope, name, value));
    }

    /// Whether `id` is the name of a parameter or a local variable.
    pub fn is_local(&self, exprs: &[Expr], id: ExprId) -> bool {
        let Expr::Unlinked(mention) = exprs[id as usize] else {
            return false;
        };
        let Mention { scope, name, at } = self.mentions[mention as usize];
        let mut sees_classes = true;
        for scope in self.outwards(scope) {
            let bindings = match self.kind(scope) {
                ScopeKind::Module(_) => break,
                ScopeKind::Class(_) if !sees_classes => None,
                _ => self.bindings.get(&(scope, name)),
            };
            let value = bindings.and_then(|it| it.latest(at).or(it.hoisted.first().copied()));
            if let Some(value) = value {
                return !is_item(exprs, value);
            }
            sees_classes &= self.kind(scope) == ScopeKind::Block;
        }
        false
    }

    /// Keeps only the expressions that entries and uses need, once each and without local names.
    pub fn link(mut self, mut program: Program) -> Program {
        self.apply_reassignments(&mut program.entries);
        let mut linker = Linker {
            scopes: &self,
            source: &program.exprs,
            linked: vec![None; program.exprs.len()],
            exprs: Vec::new(),
            ids: FxHashMap::default(),
        };
        for entry in &mut program.entries {
            entry.value = linker.link(entry.value, 0);
        }
        for used in &mut program.uses {
            used.target = linker.link(used.target, 0);
        }
        program.exprs = linker.exprs;
        program
    }

    fn apply_reassignments(&mut self, entries: &mut Vec<Entry>) {
        for (scope, name, value) in std::mem::take(&mut self.reassignments) {
            let binds = |&at: &ScopeId| {
                !matches!(self.kind(at), ScopeKind::Class(_))
                    && self.bindings.contains_key(&(at, name))
            };
            let home = self.outwards(scope).find(binds);
            match (home, self.variable(0, name)) {
                (Some(home), _) => self.bind(home, name, value, 0),
                (None, Some(symbol)) => {
                    entries.push(Entry {
                        owner: Owner::Symbol(symbol),
                        name: Name::VALUE,
                        value,
                    });
                }
                (None, None) => entries.push(Entry {
                    owner: Owner::Module,
                    name,
                    value,
                }),
            }
        }
    }
}

struct Linker<'s> {
    scopes: &'s Scopes,
    source: &'s [Expr],
    linked: Vec<Option<ExprId>>,
    exprs: Vec<Expr>,
    ids: FxHashMap<Expr, ExprId>,
}

impl Linker<'_> {
    fn add(&mut self, expr: Expr) -> ExprId {
        *self.ids.entry(expr).or_insert_with(|| {
            self.exprs.push(expr);
            self.exprs.len() as ExprId - 1
        })
    }

    fn link(&mut self, id: ExprId, depth: usize) -> ExprId {
        const IN_PROGRESS: ExprId = ExprId::MAX;
        match self.linked[id as usize] {
            Some(IN_PROGRESS) => return self.add(Expr::Unknown),
            Some(linked) => return linked,
            None if depth >= MAX_LINK_DEPTH => return self.add(Expr::Unknown),
            None => self.linked[id as usize] = Some(IN_PROGRESS),
        }
        let linked = match self.source[id as usize] {
            Expr::Unlinked(mention) => self.name(self.scopes.mentions[mention as usize], depth + 1),
            expr => {
                let expr = expr.map(|operand| self.link(operand, depth + 1));
                self.add(expr)
            }
        };
        self.linked[id as usize] = Some(linked);
        linked
    }

    fn name(&mut self, mention: Mention, depth: usize) -> ExprId {
        let scopes = self.scopes;
        let mut globs = Vec::new();
        let mut found = None;
        let mut sees_classes = true;
        for scope in scopes.outwards(mention.scope) {
            found = match scopes.kind(scope) {
                ScopeKind::Module(module) => Some(self.add(Expr::Global(module, mention.name))),
                ScopeKind::Class(_) if !sees_classes => None,
                _ => self.local(scope, mention, depth),
            };
            if found.is_some() {
                break;
            }
            sees_classes &= scopes.kind(scope) == ScopeKind::Block;
            if scopes.scopes[scope as usize].has_globs {
                let modules = &scopes.bindings[&(scope, Name::GLOBS)].hoisted;
                // The path of a glob import is not looked up in that import.
                let usable = |&&id: &&ExprId| self.linked[id as usize] != Some(ExprId::MAX);
                globs.extend(modules.iter().filter(usable).take(MAX_ASSIGNMENTS).copied());
            }
        }
        let mut value = found.unwrap_or_else(|| self.add(Expr::Unknown));
        for module in globs.into_iter().take(MAX_ASSIGNMENTS).rev() {
            let module = self.link(module, depth);
            let member = self.add(Expr::Path(module, mention.name));
            let member = self.add(Expr::Via(How::GlobImport, member));
            value = self.add(Expr::Or(member, value));
        }
        value
    }

    fn local(&mut self, scope: ScopeId, mention: Mention, depth: usize) -> Option<ExprId> {
        let bindings = self.scopes.bindings.get(&(scope, mention.name))?;
        if let Some(value) = bindings.latest(mention.at) {
            return Some(self.link(value, depth));
        }
        let values = &bindings.hoisted;
        let mut first = values.iter().take(MAX_ASSIGNMENTS);
        if let Some(&declared) = first.find(|&&id| self.source[id as usize].is_declared()) {
            return Some(self.link(declared, depth));
        }
        if values.len() > MAX_ASSIGNMENTS {
            return Some(self.add(Expr::Unknown));
        }
        // `use a::a;` in a block does not refer to itself.
        let is_own_import = |id: ExprId| {
            matches!(self.source[id as usize], Expr::Via(How::Import, _))
                && self.linked[id as usize] == Some(ExprId::MAX)
        };
        let values: Vec<_> = values
            .iter()
            .copied()
            .filter(|&id| !is_own_import(id))
            .collect();
        let mut result = None;
        for value in values {
            let value = self.link(value, depth);
            result = Some(match result {
                Some(other) if other != value => self.add(Expr::Either(other, value)),
                _ => value,
            });
        }
        result
    }
}
