//! Replaces each local name by what it is bound to.

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::{Flow, Mention, ScopeId, ScopeKind, Scopes};
use crate::languages::ir::{Expr, ExprId, Name, Program};
use crate::resolve::How;

/// A local with more assignments than this has an unknown value.
const MAX_ASSIGNMENTS: usize = 8;
/// A value that depends on a longer chain of others is unknown.
const MAX_LINK_DEPTH: usize = 128;
/// How many assignments and tests before a use of a name are looked at.
const MAX_NOTES: usize = 32;

impl Scopes {
    /// Keeps only the expressions that entries and uses need, once each and without local names.
    pub fn link(mut self, mut program: Program) -> Program {
        self.apply_reassignments(&mut program.entries);
        for notes in self.notes.values_mut() {
            notes.sort_by_key(|note| note.bytes.start);
        }
        let mut linker = Linker {
            scopes: &self,
            source: &program.exprs,
            linked: vec![None; program.exprs.len()],
            exprs: Vec::new(),
            ids: FxHashMap::with_capacity_and_hasher(program.exprs.len() / 2, FxBuildHasher),
        };
        for entry in &mut program.entries {
            entry.value = linker.link(entry.value, 0);
        }
        for used in &mut program.uses {
            used.target = linker.link(used.target, 0);
            used.arguments = used.arguments.map(|list| linker.link(list, 0));
        }
        program.exprs = linker.exprs;
        program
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
                _ => self
                    .noted(scope, mention, sees_classes, depth)
                    .or_else(|| self.local(scope, mention, depth)),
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

    /// The value that the tests and assignments before a use give to a name. A nested function
    /// runs at another time, so only a use that `is_direct` sees the assignments.
    fn noted(
        &mut self,
        scope: ScopeId,
        mention: Mention,
        is_direct: bool,
        depth: usize,
    ) -> Option<ExprId> {
        let notes = self.scopes.notes.get(&(scope, mention.name))?;
        let before = notes.partition_point(|note| note.bytes.start <= mention.at);
        let mut values = Vec::new();
        for note in notes[..before].iter().rev().take(MAX_NOTES) {
            let is_certain = note.bytes.contains(&mention.at);
            match note.flow {
                Flow::Assigned if is_direct => values.push(note.value),
                Flow::Tested if is_certain => values.push(note.value),
                _ => continue,
            }
            if is_certain {
                let value = self.either(values, depth)?;
                // A declared type stands in for what is not known.
                return Some(match self.declared(scope, mention.name, depth) {
                    Some(declared) if declared != value => self.add(Expr::Or(value, declared)),
                    _ => value,
                });
            }
        }
        None
    }

    fn declared(&mut self, scope: ScopeId, name: Name, depth: usize) -> Option<ExprId> {
        let values = &self.scopes.bindings.get(&(scope, name))?.hoisted;
        let mut first = values.iter().take(MAX_ASSIGNMENTS);
        let &declared = first.find(|&&id| self.source[id as usize].is_declared())?;
        Some(self.link(declared, depth))
    }

    fn local(&mut self, scope: ScopeId, mention: Mention, depth: usize) -> Option<ExprId> {
        let bindings = self.scopes.bindings.get(&(scope, mention.name))?;
        if let Some(value) = bindings.latest(mention.at) {
            return Some(self.link(value, depth));
        }
        if let Some(declared) = self.declared(scope, mention.name, depth) {
            return Some(declared);
        }
        let values = &bindings.hoisted;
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
        self.either(values, depth)
    }

    fn either(&mut self, values: Vec<ExprId>, depth: usize) -> Option<ExprId> {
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
