//! Turns the occurrences of a file into references, and puts them in the place of ours.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use super::places::Place;
use super::wire::{Document, SymbolId, Symbols};
use crate::languages::ir::UseKind;
use crate::languages::{FileFacts, SymbolKind};
use crate::resolve::{How, Reason, Reference, Relation, Resolved, Target};

const CONSTRUCTORS: [&str; 2] = ["constructor", "__init__"];

/// What a compiler knows of one file. Where it is silent, as in code for another platform or on a
/// value without a type, our result stands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Compiled {
    references: Vec<Reference>,
    /// The line, the column and the name of each use that it has settled, and whether that leads
    /// out of the tree.
    settled: Vec<(u32, u32, String, bool)>,
}

/// A file that has not changed since it was compiled.
pub(super) struct Covered<'a> {
    pub path: &'a str,
    pub facts: &'a FileFacts,
    pub document: &'a Document,
    pub places: Vec<Place<'a>>,
}

/// A covered file, and one of its symbols.
type Definition = (usize, Option<usize>);

pub(super) struct Linker<'a> {
    files: &'a [Covered<'a>],
    symbols: &'a Symbols,
    definitions: HashMap<SymbolId, Vec<Definition>>,
    /// The constructor of each class that has one.
    constructors: HashMap<Definition, Definition>,
    /// Those in which the indexes define something.
    pub packages: HashSet<(&'a str, &'a str)>,
    /// The names of the tree's symbols of which the compiler knows nothing.
    pub uncovered_names: HashSet<&'a str>,
}

impl Compiled {
    pub fn overrule(&self, resolved: &mut Resolved) {
        let places: HashSet<_> = self.settled.iter().map(|it| (it.0, it.1)).collect();
        (resolved.references).retain(|it| !places.contains(&(it.line, it.column)));
        // Of equally certain references the first is stored, and that must be the compiler's.
        let known: HashSet<_> = self
            .references
            .iter()
            .map(|it| (&it.from, &it.to, it.relation))
            .collect();
        (resolved.references).retain(|it| !known.contains(&(&it.from, &it.to, it.relation)));
        resolved.references.extend(self.references.iter().cloned());
        // A line can use a name twice, and the compiler may know only one of the two.
        let mut settled = HashMap::<_, Vec<bool>>::new();
        for (line, _, name, is_external) in &self.settled {
            settled
                .entry((*line, name.clone()))
                .or_default()
                .push(*is_external);
        }
        let mut take = |line: u32, name: &str| settled.get_mut(&(line, name.to_owned()))?.pop();
        resolved
            .unresolved
            .retain_mut(|call| match take(call.line, &call.name) {
                Some(true) => {
                    call.reason = Reason::External;
                    true
                }
                known => known.is_none(),
            });
        (resolved.unresolved_references).retain(|it| take(it.line, &it.name).is_none());
    }
}

impl<'a> Linker<'a> {
    pub fn new(files: &'a [Covered<'a>], symbols: &'a Symbols) -> Self {
        let (mut definitions, mut constructors) = (HashMap::<_, Vec<_>>::new(), HashMap::new());
        for (number, file) in files.iter().enumerate() {
            let (own, mut taken) = (&file.facts.symbols, HashSet::new());
            let owners = owners(file);
            for (place, owner) in file.places.iter().zip(owners) {
                let symbol = place.occurrence.symbol;
                if !place.occurrence.is_definition || symbols.is_parameter(symbol) {
                    continue;
                }
                let is_named = |at: &usize| {
                    own[*at].name == place.word
                        && symbols.identifier(symbol).is_none_or(|it| it == place.word)
                };
                // A later definition of the name inside a symbol is a local variable.
                let named = owner.filter(is_named).filter(|at| taken.insert(*at));
                if named.is_some() || place.offset == 0 && symbols.is_module(symbol) {
                    definitions.entry(symbol).or_default().push((number, named));
                }
            }
            for (at, symbol) in own.iter().enumerate() {
                if let Some(class) = symbol
                    .parent
                    .filter(|_| CONSTRUCTORS.contains(&symbol.name.as_str()))
                {
                    constructors.insert((number, Some(class as usize)), (number, Some(at)));
                }
            }
        }
        Self {
            files,
            symbols,
            definitions,
            constructors,
            packages: HashSet::new(),
            uncovered_names: HashSet::new(),
        }
    }

    /// Compilers give one symbol to the namesakes in a package's programs and tests.
    fn definition(&self, symbol: SymbolId, from: usize) -> Option<Definition> {
        match &self.definitions.get(&symbol)?[..] {
            [only] => Some(*only),
            all => {
                let mut own = all.iter().filter(|it| it.0 == from);
                own.next().copied().filter(|_| own.next().is_none())
            }
        }
    }

    fn is_external(&self, place: &Place) -> bool {
        let symbol = place.occurrence.symbol;
        let name = self.symbols.identifier(symbol);
        (self.symbols.package(symbol)).is_some_and(|it| !self.packages.contains(&it))
            && name.is_some_and(|it| !self.uncovered_names.contains(it))
    }

    fn reference(
        &self,
        from: Definition,
        to: Definition,
        relation: Relation,
        (line, column): (u32, u32),
    ) -> Reference {
        let name = |(file, symbol): Definition| {
            Some(self.files[file].facts.symbols[symbol?].qualified.clone())
        };
        Reference {
            from: name(from),
            to: Target {
                path: self.files[to.0].path.to_owned(),
                symbol: name(to),
            },
            relation,
            how: How::Compiler,
            confidence: How::Compiler.confidence(),
            line,
            column,
        }
    }

    /// A call of a class is also one of its constructor, and the other way round.
    fn partner(&self, callee: Definition, word: &str) -> Option<Definition> {
        let symbols = &self.files[callee.0].facts.symbols;
        let class = symbols[callee.1?]
            .parent
            .map(|it| (callee.0, Some(it as usize)));
        let class = class.filter(|it| self.constructors.get(it) == Some(&callee));
        let is_new = word != "super" && !CONSTRUCTORS.contains(&word);
        (class.filter(|_| is_new)).or_else(|| self.constructors.get(&callee).copied())
    }

    pub fn link(&self, number: usize) -> Compiled {
        let (file, mut compiled) = (&self.files[number], Compiled::default());
        let (program, mut uses) = (&file.facts.program, HashMap::new());
        for used in &program.uses {
            let kept = uses.entry((used.line, used.column)).or_insert(used);
            if matches!(kept.kind, UseKind::Reference(_) | UseKind::Write(_)) {
                *kept = used;
            }
        }
        let places = file.places.iter().zip(owners(file));
        for (place, owner) in
            places.filter(|(it, _)| !it.occurrence.is_definition && !it.word.is_empty())
        {
            let (at, target) = (
                (place.line, place.column),
                self.definition(place.occurrence.symbol, number),
            );
            let used = uses.get(&at);
            let original = used
                .and_then(|it| it.original)
                .map(|it| &program.strings[it as usize]);
            let settled = (
                at.0,
                at.1,
                original.unwrap_or(&place.word).clone(),
                target.is_none(),
            );
            let Some(to) = target else {
                compiled
                    .settled
                    .extend(self.is_external(place).then_some(settled));
                continue;
            };
            let from = (
                number,
                used.map_or(owner, |it| it.from.map(|it| it as usize)),
            );
            let kind = to.1.map(|it| self.files[to.0].facts.symbols[it].kind);
            let is_function = matches!(kind, Some(SymbolKind::Function | SymbolKind::Method));
            let is_operator = !place.word.contains(char::is_alphanumeric);
            let relation = match used.map(|it| it.kind) {
                Some(UseKind::Import | UseKind::ImportItem(_)) => Relation::Imports,
                _ if place.occurrence.is_import => Relation::Imports,
                // A module on the way to one of its names.
                _ if kind.is_none() => continue,
                Some(UseKind::Call(_)) => Relation::Calls,
                Some(UseKind::Implements) => Relation::Implements,
                _ if is_function && (place.is_before_parenthesis || is_operator) => Relation::Calls,
                _ => Relation::References,
            };
            compiled.settled.push(settled);
            let partner = (relation == Relation::Calls).then(|| self.partner(to, &place.word));
            let is_needless = match relation {
                Relation::Calls => false,
                Relation::Imports => to.0 == number,
                _ => from == to,
            };
            let targets = [to]
                .into_iter()
                .chain(partner.flatten())
                .filter(|_| !is_needless);
            compiled
                .references
                .extend(targets.map(|to| self.reference(from, to, relation, at)));
        }
        compiled.settled.dedup();
        for &(own, base) in &file.document.implementations {
            if let Some((from, to)) = self
                .definition(own, number)
                .zip(self.definition(base, number))
                && let Some(symbol) = from.1.filter(|_| from.0 == number && from != to)
            {
                let at = (file.facts.symbols[symbol].start_line, 0);
                compiled
                    .references
                    .push(self.reference(from, to, Relation::Implements, at));
            }
        }
        compiled
    }
}

/// The innermost symbol around each place of a file.
fn owners(file: &Covered) -> Vec<Option<usize>> {
    let symbols = &file.facts.symbols;
    let mut waiting = Vec::from_iter(0..symbols.len());
    waiting.sort_by_key(|at| symbols[*at].bytes.start);
    let (mut waiting, mut open) = (waiting.into_iter().peekable(), Vec::new());
    let owner = |place: &Place| {
        while let Some(next) = waiting.next_if(|at| symbols[*at].bytes.start <= place.offset) {
            open.push(next);
        }
        while open
            .pop_if(|at| symbols[*at].bytes.end <= place.offset)
            .is_some()
        {}
        open.last().copied()
    };
    file.places.iter().map(owner).collect()
}
