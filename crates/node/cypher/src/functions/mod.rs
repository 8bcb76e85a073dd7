//! The table of all functions: their signatures, for checking a statement, and their bodies, for running it.
//!
//! Each file beside this one holds one group of the table. Functions that read the graph have only a signature
//! here, and the executor evaluates them.

mod aggregate;
mod aggregator;
mod apoc;
mod call;
mod conversion;
mod float_sum;
mod graph;
mod list;
mod math;
mod scalar;
mod spatial;
mod string;
mod temporal;
#[cfg(test)]
pub(crate) mod tests;

use std::sync::LazyLock;

pub(crate) use aggregate::Aggregation;
pub(crate) use aggregator::Aggregator;
pub(crate) use apoc::{formatted, type_of as apoc_type};
pub use call::{Call, Context};
pub(crate) use graph::GraphFunction;
use rustc_hash::FxHashMap;

use crate::value::Types;
use crate::{Result, Value};

/// The table, under the headings of the reference.
pub const GROUPS: [(&str, &[Function]); 9] = [
    ("Aggregation", aggregate::FUNCTIONS),
    ("Nodes, relationships and paths", graph::FUNCTIONS),
    ("Lists and maps", list::FUNCTIONS),
    ("Strings", string::FUNCTIONS),
    ("Numbers", math::FUNCTIONS),
    ("Conversion", conversion::FUNCTIONS),
    ("Time", temporal::FUNCTIONS),
    ("Points and vectors", spatial::FUNCTIONS),
    ("Other", scalar::FUNCTIONS),
];

/// [`GROUPS`], and then the functions of Neo4j's libraries.
pub(crate) fn groups() -> impl Iterator<Item = (&'static str, &'static [Function])> {
    GROUPS.into_iter().chain(apoc::GROUPS)
}

pub fn all() -> impl Iterator<Item = &'static Function> {
    groups().flat_map(|(_, functions)| functions)
}

/// The function of a name such as `toUpper` or `date.truncate`, in any case.
pub fn find(name: &str) -> Option<&'static Function> {
    static BY_NAME: LazyLock<FxHashMap<String, &Function>> = LazyLock::new(|| {
        all()
            .map(|function| (function.name.to_ascii_lowercase(), function))
            .collect()
    });
    BY_NAME.get(&name.to_ascii_lowercase()).copied()
}

#[derive(Debug)]
#[non_exhaustive]
pub struct Parameter {
    pub name: &'static str,
    /// Null is always accepted too.
    pub types: Types,
    pub is_optional: bool,
}

const fn required(name: &'static str, types: Types) -> Parameter {
    Parameter {
        name,
        types,
        is_optional: false,
    }
}

const fn optional(name: &'static str, types: Types) -> Parameter {
    Parameter {
        name,
        types,
        is_optional: true,
    }
}

type Body = fn(&Call) -> Result<Value>;

/// Which part of the crate evaluates a function.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// [`Function::call`].
    Scalar(Body),
    /// An [`Aggregator`].
    Aggregate(Aggregation),
    /// The executor if the argument is an entity that the function takes, and [`Function::call`] otherwise.
    Graph(GraphFunction),
}

/// What a result depends on besides the arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Arguments,
    Clock,
    Random,
    /// The properties, labels or relationships of the entities among its arguments.
    Entities,
    /// Any part of the graph.
    Graph,
}

#[derive(Debug)]
#[non_exhaustive]
pub struct Function {
    pub name: &'static str,
    pub parameters: &'static [Parameter],
    /// The types of a result that is not null.
    pub result: Types,
    pub description: &'static str,
    pub kind: Kind,
    source: Source,
    /// The last parameter may be repeated.
    is_variadic: bool,
    /// The body sees null arguments. Otherwise any null argument makes the result null.
    takes_null: bool,
    /// The body checks the types of the arguments, because the specification gives it an error of its own.
    checks_types: bool,
}

const fn function(
    name: &'static str,
    parameters: &'static [Parameter],
    result: Types,
    description: &'static str,
    kind: Kind,
) -> Function {
    Function {
        name,
        parameters,
        result,
        description,
        kind,
        source: Source::Arguments,
        is_variadic: false,
        takes_null: false,
        checks_types: false,
    }
}

const fn scalar(
    name: &'static str,
    parameters: &'static [Parameter],
    result: Types,
    description: &'static str,
    body: Body,
) -> Function {
    function(name, parameters, result, description, Kind::Scalar(body))
}

impl Function {
    const fn reading(self, source: Source) -> Self {
        Self { source, ..self }
    }

    const fn variadic(self) -> Self {
        Self {
            is_variadic: true,
            ..self
        }
    }

    const fn taking_null(self) -> Self {
        Self {
            takes_null: true,
            ..self
        }
    }

    const fn checking_types(self) -> Self {
        Self {
            checks_types: true,
            ..self
        }
    }

    pub(crate) fn arguments_min(&self) -> usize {
        self.parameters
            .iter()
            .filter(|parameter| !parameter.is_optional)
            .count()
    }

    pub(crate) fn arguments_max(&self) -> usize {
        if self.is_variadic {
            usize::MAX
        } else {
            self.parameters.len()
        }
    }

    /// The types that pass the check of the argument at `index`, null among them.
    pub(crate) fn argument_types(&self, index: usize) -> Types {
        match self.parameters.get(index).or(self.parameters.last()) {
            Some(parameter) if !self.checks_types => parameter.types.or(Types::NULL),
            _ => Types::ANY,
        }
    }

    pub(crate) fn is_aggregate(&self) -> bool {
        matches!(self.kind, Kind::Aggregate(_))
    }

    pub fn is_random(&self) -> bool {
        self.source == Source::Random
    }

    pub(crate) fn reads_graph(&self) -> bool {
        matches!(self.source, Source::Entities | Source::Graph)
    }

    /// Whether it reads the graph even if no argument is a node or a relationship.
    pub(crate) fn finds_entities(&self) -> bool {
        self.source == Source::Graph
    }

    /// Whether it belongs to APOC or GDS, and not to the language.
    pub(crate) fn is_of_library(&self) -> bool {
        self.name.starts_with("apoc.") || self.name.starts_with("gds.")
    }

    /// Whether the arguments alone decide the result within one statement, in which all clocks stand still.
    pub(crate) fn is_stable(&self) -> bool {
        matches!(
            (self.source, self.kind),
            (Source::Arguments | Source::Clock, Kind::Scalar(_))
        )
    }

    /// Such as `substring(text :: STRING, start :: INTEGER, length? :: INTEGER) :: STRING`.
    pub fn signature(&self) -> String {
        let describe = |Parameter {
                            name,
                            types,
                            is_optional,
                        }: &Parameter| {
            format!("{name}{} :: {types}", if *is_optional { "?" } else { "" })
        };
        let parameters: Vec<String> = self.parameters.iter().map(describe).collect();
        let more = if self.is_variadic { ", ..." } else { "" };
        format!(
            "{}({}{more}) :: {}",
            self.name,
            parameters.join(", "),
            self.result
        )
    }
}
