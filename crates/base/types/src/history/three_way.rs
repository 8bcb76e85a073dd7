//! The three-way merge of one memory or association, field by field. A pure function of three images and a policy.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{EdgeImage, MemoryImage, schemas};
use crate::edges::check_properties;
use crate::model::{
    ClientId, EdgeKey, Memory, MemoryHash, MemoryId, Relation, Value, Values, check_parts,
    set_property, values_bytes,
};
use crate::scope::Scope;
use crate::transaction::{DEFINITIONS_PROPERTY, is_schema};

/// One side removed the memory or association, and the other changed it.
const EXISTENCE: &str = "existence";
const CONTENT: &str = "content";
const CONFIDENCE: &str = "confidence";
const EXPIRY: &str = "expires_at";
/// The labels or properties of both sides together exceed a limit.
const SIZE: &str = "size";
const PROPERTY: &str = "properties.";
const ANY: &str = "*";
/// The field of a rule that decides no conflict, and that no user can name. See [`Policy::combine_schemas`].
const COMBINES_SCHEMAS: &str = "engram:combine-schemas";
/// The same before the name of a scope. See [`Policy::confine_to`].
const CONFINED_TO: &str = "engram:scope:";

/// Which side of a conflict wins. The target is "ours", and wins a tie.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Choice {
    Ours,
    Theirs,
    /// The side that wrote the memory last.
    Newer,
    /// The side whose value has more bytes; a value is longer than none.
    Longer,
}

/// How conflicts are resolved: by the choice for the memory, or else by the first rule that matches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// By the hash of a memory's id, or of an association's [name](EdgeConflict::name).
    pub by_memory: BTreeMap<MemoryHash, Choice>,
    pub rules: Vec<(String, Choice)>,
}

/// A memory on one side of a merge, and its last change there.
#[derive(Clone, Debug, PartialEq)]
pub struct Side {
    pub image: Option<MemoryImage>,
    pub millis: u64,
    pub writer: Option<ClientId>,
}

/// A memory that both sides changed in ways that do not combine.
#[derive(Clone, Debug, PartialEq)]
pub struct MemoryConflict {
    pub hash: MemoryHash,
    pub fields: Vec<String>,
    /// The policy decides all of the fields.
    pub is_resolved: bool,
    pub base: Option<MemoryImage>,
    pub ours: Side,
    pub theirs: Side,
}

/// An association that both sides changed in ways that do not combine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EdgeConflict {
    pub key: EdgeKey,
    pub from: Option<MemoryId>,
    pub fields: Vec<String>,
    pub is_resolved: bool,
    /// The base, ours and theirs.
    pub sides: [Option<EdgeImage>; 3],
    /// Who last changed ours and theirs.
    pub writers: [Option<ClientId>; 2],
}

impl EdgeConflict {
    /// What a resolution calls it, as in `ann -paid-> bob`.
    #[must_use]
    pub fn name(&self) -> String {
        let from = self.from.as_ref().map_or("", MemoryId::as_str);
        let mut sides = self.sides.iter().flatten();
        let to = sides.next().map_or("", |it| it.to.as_str());
        let relation = self.key.relation.as_str();
        match Relation::position_of(relation) {
            Some(at) => format!("{from} -{} #{}-> {to}", Relation::type_of(relation), at + 1),
            None => format!("{from} -{relation}-> {to}"),
        }
    }

    /// Whether [`Self::name`] can give this text. A memory may have it as its id too.
    #[must_use]
    pub fn may_be_named(text: &str) -> bool {
        text.contains("-> ")
    }

    /// Merges the properties, and notes the conflicts. Without `has_base`, every difference is one.
    ///
    /// Where only one side has the association and nothing conflicts, it returns that side's properties: the evidence
    /// decides whether the association stays.
    pub fn merge(
        &mut self,
        has_base: bool,
        theirs_is_newer: bool,
        policy: &Policy,
    ) -> Option<Values> {
        let mut resolver = Resolver::new(policy, MemoryHash::of(&self.name()), theirs_is_newer);
        let [base, ours, theirs] = (self.sides.each_ref()).map(|it| Some(&it.as_ref()?.properties));
        let merged = match (ours, theirs) {
            (Some(one), Some(two)) => {
                let none = Values::new();
                let base = has_base.then_some(base.unwrap_or(&none));
                let merged = resolver.properties(base, one, two);
                Some(match check_properties(&merged) {
                    Ok(()) => merged,
                    Err(_) => resolver.resolve(SIZE, [one, two], values_bytes).clone(),
                })
            }
            (Some(kept), None) | (None, Some(kept))
                if !has_base || base.is_some_and(|it| it != kept) =>
            {
                let length = |side: Option<&Values>| usize::from(side.is_some());
                resolver.resolve(EXISTENCE, [ours, theirs], length).cloned()
            }
            _ => ours.or(theirs).cloned(),
        };
        (self.fields, self.is_resolved) = (resolver.conflicts, resolver.is_resolved);
        merged
    }
}

pub struct Merged {
    /// Of no use unless `is_resolved`.
    pub image: Option<MemoryImage>,
    pub conflicts: Vec<String>,
    pub is_resolved: bool,
}

/// Whether a rule can name this.
#[must_use]
pub fn check_field_pattern(pattern: &str) -> bool {
    [EXISTENCE, CONTENT, CONFIDENCE, EXPIRY, SIZE, ANY].contains(&pattern)
        || pattern.starts_with(PROPERTY)
}

impl Policy {
    /// Makes a merge combine two schemas definition by definition. It is stored as a rule, so that a merge is planned and
    /// applied alike.
    pub fn combine_schemas(&mut self) {
        self.rules.push((COMBINES_SCHEMAS.to_owned(), Choice::Ours));
    }

    /// Makes a revert leave alone what is outside a scope.
    pub fn confine_to(&mut self, scope: &Scope) {
        self.rules
            .push((format!("{CONFINED_TO}{scope}"), Choice::Ours));
    }

    #[must_use]
    pub fn scope(&self) -> Option<Scope> {
        let mut rules = self.rules.iter();
        rules.find_map(|(field, _)| Scope::new(field.strip_prefix(CONFINED_TO)?).ok())
    }

    pub(crate) fn combines_schemas(&self) -> bool {
        (self.rules.iter()).any(|(field, _)| field == COMBINES_SCHEMAS)
    }

    /// The side that wins as a whole, if the policy decides this field.
    pub(crate) fn choose<'a>(
        &self,
        memory: MemoryHash,
        field: &str,
        (ours, theirs): (&'a Side, &'a Side),
    ) -> Option<&'a Side> {
        let length = |side: &Side| side.image.as_ref().map(|it| it.memory.content.len());
        Some(match self.choice(memory, field)? {
            Choice::Theirs => theirs,
            Choice::Newer if theirs.millis > ours.millis => theirs,
            Choice::Longer if length(theirs) > length(ours) => theirs,
            _ => ours,
        })
    }

    fn choice(&self, memory: MemoryHash, field: &str) -> Option<Choice> {
        let matches = |pattern: &str| {
            pattern == field
                || pattern == ANY
                || pattern.strip_prefix(PROPERTY) == Some(ANY) && field.starts_with(PROPERTY)
        };
        let by_rule = self.rules.iter().find(|(pattern, _)| matches(pattern));
        let chosen = self.by_memory.get(&memory);
        chosen.or(by_rule.map(|(_, choice)| choice)).copied()
    }
}

/// The value that combines both sides' changes; `None` in a conflict.
fn combined<T: Copy + PartialEq>(base: Option<T>, ours: T, theirs: T) -> Option<T> {
    if ours == theirs || base == Some(theirs) {
        Some(ours)
    } else {
        (base == Some(ours)).then_some(theirs)
    }
}

struct Resolver<'a> {
    policy: &'a Policy,
    memory: MemoryHash,
    theirs_is_newer: bool,
    conflicts: Vec<String>,
    is_resolved: bool,
}

impl<'a> Resolver<'a> {
    fn new(policy: &'a Policy, memory: MemoryHash, theirs_is_newer: bool) -> Self {
        Self {
            policy,
            memory,
            theirs_is_newer,
            conflicts: Vec::new(),
            is_resolved: true,
        }
    }

    fn resolve<T: Copy>(
        &mut self,
        field: &str,
        [ours, theirs]: [T; 2],
        length: impl Fn(T) -> usize,
    ) -> T {
        let choice = self.policy.choice(self.memory, field);
        self.conflicts.push(field.to_owned());
        self.is_resolved &= choice.is_some();
        match choice {
            Some(Choice::Theirs) => theirs,
            Some(Choice::Newer) if self.theirs_is_newer => theirs,
            Some(Choice::Longer) if length(theirs) > length(ours) => theirs,
            _ => ours,
        }
    }

    fn field<T: Copy + PartialEq>(
        &mut self,
        field: &str,
        (base, ours, theirs): (Option<T>, T, T),
        length: impl Fn(T) -> usize,
    ) -> T {
        combined(base, ours, theirs).unwrap_or_else(|| self.resolve(field, [ours, theirs], length))
    }

    fn properties(&mut self, base: Option<&Values>, ours: &Values, theirs: &Values) -> Values {
        let merged = |key: &String| {
            let sides = (base.map(|it| it.get(key)), ours.get(key), theirs.get(key));
            let length = |value: Option<&Value>| value.map_or(0, Value::bytes);
            let value = self.field(&format!("{PROPERTY}{key}"), sides, length)?;
            Some((key.clone(), value.clone()))
        };
        let keys = BTreeSet::from_iter(ours.keys().chain(theirs.keys()));
        keys.into_iter().filter_map(merged).collect()
    }

    /// A side without a record has no definitions. Only two different changes of one name conflict.
    fn schemas(&mut self, sides: [Option<&MemoryImage>; 3]) -> Option<MemoryImage> {
        let [base, ours, theirs] = sides.map(schemas::Definitions::of);
        let field = format!("{PROPERTY}{DEFINITIONS_PROPERTY}");
        let mut kept = Vec::new();
        let only_theirs = (theirs.names.iter()).filter(|it| !ours.by_name.contains_key(*it));
        for name in ours.names.iter().chain(only_theirs) {
            let [old, one, two] = [&base, &ours, &theirs].map(|it| it.by_name.get(name));
            kept.extend(self.field(&field, (Some(old), one, two), |it| {
                usize::from(it.is_some())
            }));
        }
        self.conflicts.dedup();
        let (has_pages, [_, ours, theirs]) = (ours.has_pages || theirs.has_pages, sides);
        let merged = schemas::with_definitions(ours.or(theirs)?, &kept, has_pages)?;
        let Memory {
            content,
            labels,
            properties,
            values,
            ..
        } = &merged.memory;
        match check_parts(content, labels, properties, values) {
            Ok(()) => Some(merged),
            Err(_) => self.resolve(SIZE, [ours, theirs], |_| 0).cloned(),
        }
    }

    fn fields(
        &mut self,
        base: Option<&MemoryImage>,
        ours: &MemoryImage,
        theirs: &MemoryImage,
    ) -> MemoryImage {
        let (old, one, two) = (base.map(|it| &it.memory), &ours.memory, &theirs.memory);
        let contents = (old.map(|it| &it.content), &one.content, &two.content);
        let content = self.field(CONTENT, contents, String::len);
        // The embedding and the terms follow the content.
        let takes_theirs = *content != one.content
            || *content == two.content && base.is_some_and(|base| base.embedding == ours.embedding);
        let mut merged = if takes_theirs { theirs } else { ours }.clone();
        let memory = &mut merged.memory;

        let confidences = (old.map(|it| it.confidence), one.confidence, two.confidence);
        memory.confidence = self.field(CONFIDENCE, confidences, |_| 0);
        let expiry = old.and_then(|it| it.expires_at_millis);
        let expiries = (Some(expiry), one.expires_at_millis, two.expires_at_millis);
        memory.expires_at_millis = self.field(EXPIRY, expiries, |at| usize::from(at.is_some()));

        let was_removed = |label: &String| {
            old.is_some_and(|old| old.labels.contains(label))
                && !(one.labels.contains(label) && two.labels.contains(label))
        };
        let labels = one.labels.union(&two.labels);
        memory.labels = labels.filter(|it| !was_removed(it)).cloned().collect();

        let [old, one, two] = [old, Some(one), Some(two)].map(properties_of);
        (memory.properties, memory.values) = Default::default();
        for (key, value) in self.properties(Some(&old), &one, &two) {
            set_property(&mut memory.properties, &mut memory.values, key, value);
        }
        let (labels, values) = (&memory.labels, &memory.values);
        if check_parts(&memory.content, labels, &memory.properties, values).is_err() {
            return self
                .resolve(SIZE, [ours, theirs], |it| it.memory.content.len())
                .clone();
        }
        merged
    }
}

fn properties_of(memory: Option<&Memory>) -> Values {
    let Some(memory) = memory else {
        return Values::new();
    };
    let simple = memory.properties.clone().into_iter();
    let simple = simple.map(|(key, value)| (key, value.into()));
    simple.chain(memory.values.clone()).collect()
}

pub fn merge_memory(
    memory: MemoryHash,
    base: Option<&MemoryImage>,
    (ours, theirs): (&Side, &Side),
    policy: &Policy,
) -> Merged {
    let mut resolver = Resolver::new(policy, memory, theirs.millis > ours.millis);
    let image = match (ours.image.as_ref(), theirs.image.as_ref()) {
        (one, two) if MemoryImage::are_same(base, two) || MemoryImage::are_same(one, two) => {
            one.cloned()
        }
        (one, two) if MemoryImage::are_same(base, one) => two.cloned(),
        (one, two)
            if one.iter().chain(&two).all(|it| is_schema(&it.memory))
                && policy.combines_schemas() =>
        {
            resolver.schemas([base, one, two])
        }
        (Some(one), Some(two)) => Some(resolver.fields(base, one, two)),
        (one, two) => {
            let length = |image: Option<&MemoryImage>| usize::from(image.is_some());
            resolver.resolve(EXISTENCE, [one, two], length).cloned()
        }
    };
    Merged {
        image,
        conflicts: resolver.conflicts,
        is_resolved: resolver.is_resolved,
    }
}

/// How log entries before release 0.5 merge an association: of two values for one key, the later stays.
pub fn merge_edge_properties([base, ours, theirs]: [&Values; 3], theirs_is_newer: bool) -> Values {
    let merged = |key: &String| {
        let (one, two) = (ours.get(key), theirs.get(key));
        let later = if theirs_is_newer {
            two.or(one)
        } else {
            one.or(two)
        };
        let value = combined(Some(base.get(key)), one, two).unwrap_or(later);
        Some((key.clone(), value?.clone()))
    };
    ours.keys()
        .chain(theirs.keys())
        .filter_map(merged)
        .collect()
}
