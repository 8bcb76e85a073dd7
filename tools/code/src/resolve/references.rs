//! Turns the uses of a file into references.

use super::evaluate::Resolver;
use super::value::{Found, Value};
use super::{File, How, Project, Reason, Reference, Relation, Resolved, Target, Unresolved};
use crate::languages::ir::{Use, UseKind};
use crate::languages::{Language, SymbolKind};

pub(super) fn resolve(project: &Project, file: &File) -> Resolved {
    let mut pass = Pass {
        resolver: Resolver::new(project, file),
        file,
        resolved: Resolved::default(),
    };
    for used in &file.facts.program.uses {
        let found = pass.resolver.target(used.target);
        match used.kind {
            UseKind::Call(name) => pass.call(used, file.string(name), found),
            UseKind::Import => pass.import(used, found),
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
        if is_own || file.home.language.is_none_or(Language::is_manifest) {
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

    fn import(&mut self, used: &Use, found: Found<'p>) {
        self.add(used, Relation::Imports, found.via(How::Import));
    }

    fn implementation(&mut self, used: &Use, found: Found<'p>) {
        let content = self.resolver.content(found);
        let found = if matches!(content.value, Value::Def(_)) {
            content
        } else {
            found
        };
        if matches!(found.value, Value::Def(def) if def.file != self.file || Some(def.id) != used.from)
        {
            self.add(used, Relation::Implements, found);
        }
    }

    fn call(&mut self, used: &Use, name: &str, found: Found<'p>) {
        let content = self.resolver.content(found);
        let callee = match (found.value, content.value) {
            (_, Value::Def(_) | Value::Missing(Reason::External)) => content,
            // The variable is the nearest thing to the function that the project names.
            (Value::Def(_), _) => found,
            _ => content,
        };
        let reason = match callee.value {
            Value::Def(def) => {
                self.add(used, Relation::Calls, callee);
                if def.kind() == SymbolKind::Class {
                    let constructor = self.resolver.constructor(def);
                    self.add(used, Relation::Calls, constructor.via(callee.how));
                }
                return;
            }
            Value::Missing(reason) => reason,
            _ => Reason::Dynamic,
        };
        let call = Unresolved {
            from: self.source(used),
            name: name.to_owned(),
            reason,
            line: used.line,
        };
        self.resolved.unresolved.push(call);
    }
}
