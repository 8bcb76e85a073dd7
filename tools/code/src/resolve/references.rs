//! Turns the uses of a file into references.

use super::calls::Arguments;
use super::evaluate::Resolver;
use super::file::Namespace;
use super::value::{Def, Found, Value};
use super::{File, How, Project, Reason, Reference, Relation, Resolved, Target, Unresolved};
use crate::languages::ir::{Expr, Name, TextId, Use, UseKind};
use crate::languages::{Language, SymbolKind};

pub(super) fn resolve(project: &Project, file: &File) -> Resolved {
    let mut pass = Pass {
        resolver: Resolver::new(project, file),
        file,
        resolved: Resolved::default(),
    };
    // An import is looked up as a type and as a value, and need be only one of them.
    let is_same_import = |a: &Use, b: &Use| {
        matches!(a.kind, UseKind::ImportItem(_))
            && (a.kind, a.line, a.column) == (b.kind, b.line, b.column)
    };
    for uses in file.facts.program.uses.chunk_by(is_same_import) {
        let used = &uses[0];
        let found = pass.resolver.target(used.target);
        match used.kind {
            UseKind::Call(name) => pass.call(used, name, found),
            UseKind::Reference(name) => pass.reference(used, name, Name::GETTER, found),
            UseKind::Write(name) => pass.reference(used, name, Name::SETTER, found),
            UseKind::Import => pass.add(used, Relation::Imports, found.via(How::Import)),
            UseKind::ImportItem(name) => pass.import(uses, name),
            UseKind::Implements => pass.implementation(used, found),
            UseKind::Describes => pass.add(used, Relation::Describes, found),
        }
    }
    Resolved {
        keys: pass.resolver.into_keys(),
        ..pass.resolved
    }
}

struct Pass<'p> {
    resolver: Resolver<'p>,
    file: &'p File,
    resolved: Resolved,
}

impl<'p> Pass<'p> {
    fn source(&self, used: &Use) -> Option<String> {
        used.from
            .map(|id| self.file.facts.symbols[id as usize].qualified.clone())
    }

    fn add(&mut self, used: &Use, relation: Relation, found: Found<'p>) {
        let (file, symbol) = match found.value {
            Value::Def(def) => (def.file, Some(def.id)),
            Value::Module(module) => (module.file, module.inline),
            _ => return,
        };
        let is_own =
            file == self.file && matches!(relation, Relation::Imports | Relation::Describes);
        if is_own || file.is_library() || file.home.language.is_none_or(Language::is_manifest) {
            return;
        }
        let symbol = symbol.map(|id| file.facts.symbols[id as usize].qualified.clone());
        let reference = Reference {
            from: self.source(used),
            to: Target {
                path: file.path.clone(),
                symbol,
            },
            relation,
            how: found.how,
            confidence: found.how.confidence(),
            line: used.line,
            column: used.column,
        };
        // An import is looked up as a type and as a value, and a class is both.
        if self.resolved.references.last() != Some(&reference) {
            self.resolved.references.push(reference);
        }
    }

    fn unresolved(&self, used: &Use, name: TextId, reason: Reason) -> Unresolved {
        let original = used.original.filter(|_| reason.may_be_internal());
        Unresolved {
            from: self.source(used),
            name: self.file.string(original.unwrap_or(name)).to_owned(),
            reason,
            line: used.line,
        }
    }

    fn unresolved_reference(&mut self, used: &Use, name: TextId, reason: Reason) {
        let unresolved = self.unresolved(used, name, reason);
        self.resolved.unresolved_references.push(unresolved);
    }

    /// `uses` has one lookup for each meaning that the name can have.
    fn import(&mut self, uses: &[Use], name: TextId) {
        let mut reasons = Vec::new();
        for used in uses {
            let found = self.resolver.target(used.target);
            for found in self.resolver.alternatives(found) {
                self.add(used, Relation::Imports, found.via(How::Import));
            }
            reasons.push(open_reason(found));
        }
        if let Some(&[reason, ..]) = Option::<Vec<_>>::from_iter(reasons).as_deref() {
            self.unresolved_reference(&uses[0], name, reason);
        }
    }

    /// `accessor` is the role of the method that runs if the name is that of a property.
    fn reference(&mut self, used: &Use, name: TextId, accessor: Name, mut found: Found<'p>) {
        let mut may_be_symbol = true;
        if let Expr::Member(base, member) = self.file.expr(used.target) {
            let is_global = matches!(self.file.expr(base), Expr::Global(..));
            let base = self.resolver.target(base);
            // Most members are fields, which are no symbols.
            let is_method = self.resolver.has(Namespace::METHODS.key(member));
            may_be_symbol = is_method && !found.is(Reason::NotFound)
                || base.is(Reason::NotFound)
                || is_global && open_reason(base).is_some()
                || matches!(base.value, Value::Module(_));
            if is_method {
                let method = self.resolver.member(base, member.role(accessor));
                if let Value::Def(_) = method.value {
                    found = method;
                }
            }
        }
        let mut open = None;
        for found in self.resolver.alternatives(found) {
            if matches!(found.value, Value::Def(def) if !self.is_source(used, def)) {
                self.add(used, Relation::References, found);
            }
            open = open.or(open_reason(found));
        }
        if let Some(reason) = open.filter(|_| may_be_symbol) {
            self.unresolved_reference(used, name, reason);
        }
    }

    fn is_source(&self, used: &Use, def: Def) -> bool {
        def.file == self.file && Some(def.id) == used.from
    }

    fn implementation(&mut self, used: &Use, found: Found<'p>) {
        let mut targets = self.resolver.alternatives(found);
        // A method overrides the one of each base, not only the one that `super` finds.
        if let Expr::Member(inherited, name) = self.file.expr(used.target)
            && let Value::Super(class) = self.resolver.target(inherited).value
        {
            let bases = self.resolver.bases(class).into_iter();
            let bases = bases.filter(|base| matches!(base.value, Value::Instance(_)));
            targets = bases.map(|base| self.resolver.member(base, name)).collect();
            // A method may take the place of a field that holds any function.
            targets.retain(|it| matches!(it.value, Value::Def(def) if def.is_function()));
        }
        for target in targets {
            let content = self.resolver.content(target);
            let target = match content.value {
                Value::Def(_) => content,
                _ => target,
            };
            if matches!(target.value, Value::Def(def) if !self.is_source(used, def)) {
                self.add(used, Relation::Implements, target);
            }
        }
    }

    fn call(&mut self, used: &Use, name: TextId, found: Found<'p>) {
        let mut reason = None::<Reason>;
        for found in self.callees(used, found) {
            let is_named = matches!(found.value, Value::Def(def) if !def.is_library());
            let content = self.resolver.content(found);
            // A variable is called whether or not the function in it is known.
            if is_named && content.value != found.value {
                self.add(used, Relation::Calls, found);
            }
            for callee in self.resolver.alternatives(content) {
                let open = match callee.value {
                    _ if callee.is_external() => Reason::External,
                    Value::Def(def) => {
                        self.add(used, Relation::Calls, callee);
                        if def.kind() == SymbolKind::Class {
                            let constructor = self.resolver.constructor(callee);
                            self.add(used, Relation::Calls, constructor.via(callee.how));
                        }
                        continue;
                    }
                    Value::Module(module) if module.file.is_component() => {
                        self.add(used, Relation::Calls, callee);
                        continue;
                    }
                    _ if is_named => continue,
                    Value::Missing(reason) => reason,
                    _ => Reason::Dynamic,
                };
                reason = reason.filter(|it| it.may_be_internal()).or(Some(open));
            }
        }
        if let Some(reason) = reason {
            let call = self.unresolved(used, name, reason);
            self.resolved.unresolved.push(call);
        }
    }

    /// What a call may reach. Of Rust's implementations of one method, its arguments choose one.
    fn callees(&mut self, used: &Use, found: Found<'p>) -> Vec<Found<'p>> {
        let mut callees = self.resolver.alternatives(found);
        let is_forwarded = matches!(self.file.expr(used.target), Expr::Forward(..));
        if (callees.len() > 1 || is_forwarded) && self.file.is(Language::Rust) {
            if let Some(list) = used.arguments {
                let arguments = Arguments {
                    file: self.file,
                    list,
                };
                callees.retain(|&it| !it.is_known() || self.resolver.accepts(it, arguments));
            }
            if callees.iter().filter(|it| it.is_known()).count() > 1 || callees.is_empty() {
                return vec![Reason::Ambiguous.into()];
            }
        }
        callees
    }
}

/// Why a name that may be a symbol of the project has no target.
fn open_reason(found: Found) -> Option<Reason> {
    match found.value {
        Value::Missing(reason) if !matches!(reason, Reason::External | Reason::Dynamic) => {
            Some(reason)
        }
        _ => None,
    }
}
