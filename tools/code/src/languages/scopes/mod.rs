//! Lexical scopes, and what is bound in them.

mod link;

use std::ops::Range;

use rustc_hash::FxHashMap;

use super::ir::{Entry, Expr, ExprId, Name, Owner, SymbolId};
use crate::resolve::How;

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

/// How a name came to have a value in a part of its scope.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    /// The part is the rest of the assignment's block. After that, the name may have the value.
    Assigned,
    Tested,
}

struct Note {
    flow: Flow,
    value: ExprId,
    bytes: Range<u32>,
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
    notes: FxHashMap<(ScopeId, Name), Vec<Note>>,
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
            notes: FxHashMap::default(),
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

    pub fn note(
        &mut self,
        scope: ScopeId,
        name: Name,
        flow: Flow,
        value: ExprId,
        bytes: Range<u32>,
    ) {
        let notes = self.notes.entry((scope, name)).or_default();
        notes.push(Note { flow, value, bytes });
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
