//! Draws graphs and queries from a seed.
//!
//! What must hold: no query that it draws can fail, so every error of the product is a finding.

mod clauses;
mod expressions;
mod graphs;
mod patterns;
mod writes;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::syntax::{Name, Variable};

pub const LABELS: [Name; 3] = ["A", "B", "C"];
pub const TYPES: [Name; 3] = ["R", "S", "T"];
/// Beside these, each entity of a new graph has a unique integer `u`.
const KEYS: [(Name, Kind); 4] = [
    ("i", Kind::Int),
    ("x", Kind::Number),
    ("s", Kind::Text),
    ("m", Kind::Mixed),
];

/// A value of any kind may be null.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Node,
    Relationship,
    Path,
    /// One of the shortest paths. Only its length is used.
    Route,
    Int,
    /// An integer, or a multiple of a half.
    Number,
    Text,
    Bool,
    /// Anything that a property can be.
    Mixed,
    /// It is rounded, so it is only returned.
    Mean,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Type {
    One(Kind),
    List(Kind),
    /// A list whose order is open.
    Bag(Kind),
}

impl Type {
    /// Whether rows can be grouped by it.
    fn is_key(self) -> bool {
        !matches!(self, Self::Bag(_) | Self::One(Kind::Route | Kind::Mean))
    }
}

#[derive(Clone, Default)]
struct Scope {
    variables: Vec<(Variable, Type)>,
    /// How many of the first belong to an enclosing query, and so outlast a `WITH`.
    outer: usize,
    /// Of subqueries.
    depth: usize,
}

impl Scope {
    fn of_type(&self, is_wanted: impl Fn(Type) -> bool) -> Vec<Variable> {
        let wanted = self.variables.iter().filter(|it| is_wanted(it.1));
        wanted.map(|it| it.0).collect()
    }

    fn of_kind(&self, kind: Kind) -> Vec<Variable> {
        self.of_type(|it| it == Type::One(kind))
    }

    /// That of a subquery which sees these variables.
    fn inner(&self, variables: Vec<(Variable, Type)>) -> Self {
        Self {
            outer: variables.len(),
            variables,
            depth: self.depth + 1,
        }
    }
}

pub struct Generator {
    rng: StdRng,
    /// Of the graph as it was drawn.
    nodes: usize,
    variables: usize,
}

impl Generator {
    pub fn new(seed: u64) -> Self {
        Self {
            rng: StdRng::seed_from_u64(seed),
            nodes: 1,
            variables: 0,
        }
    }

    pub fn below(&mut self, end: usize) -> usize {
        self.rng.random_range(0..end)
    }

    pub fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    fn maybe<T>(&mut self, chance: usize, draw: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.percent(chance).then(|| draw(self))
    }

    /// Prefers the last ones, which are the latest.
    fn recent(&mut self, variables: &[Variable]) -> Option<Variable> {
        let count = variables.len().max(1);
        variables
            .get(self.below(count).max(self.below(count)))
            .copied()
    }

    fn declare(&mut self, scope: &mut Scope, of_type: Type) -> Variable {
        self.variables += 1;
        scope.variables.push((self.variables, of_type));
        self.variables
    }
}
