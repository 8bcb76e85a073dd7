//! Calls a scalar function: checks its arguments, and gives its body typed access to them.

use super::{Function, Kind};
use crate::error::invalid;
use crate::transaction::{Entity, Graph};
use crate::value::{List, Map, Regexes, Types, check_size};
use crate::{Error, ErrorKind, Result, Value};

/// What a function may use besides its arguments.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    now_unix_nanos: i128,
    random: &'a dyn Fn() -> u64,
    bytes_left: usize,
    statement: Option<(&'a Graph<'a>, &'a Regexes)>,
}

impl<'a> Context<'a> {
    /// The time is the same for a whole statement. `bytes_left` is what remains of its memory budget.
    pub fn new(now_unix_nanos: i128, random: &'a dyn Fn() -> u64, bytes_left: usize) -> Self {
        Self {
            now_unix_nanos,
            random,
            bytes_left,
            statement: None,
        }
    }

    pub(crate) fn within(self, graph: &'a Graph<'a>, regexes: &'a Regexes) -> Self {
        Self {
            statement: Some((graph, regexes)),
            ..self
        }
    }
}

impl Function {
    /// Evaluates a scalar function, or a function of the graph whose argument is no entity that it takes.
    pub fn call(&self, arguments: &[Value], context: &Context) -> Result<Value> {
        self.check_arguments(arguments)?;
        if !self.takes_null && arguments.iter().any(Value::is_null) {
            return Ok(Value::Null);
        }
        let call = Call {
            name: self.name,
            result: self.result,
            arguments,
            context,
        };
        match self.kind {
            Kind::Scalar(body) => body(&call),
            Kind::Graph(function) => function.without_graph(&call),
            Kind::Aggregate(_) => {
                let message = format!("{}() aggregates rows; use it in RETURN or WITH", self.name);
                Err(Error::new(ErrorKind::Syntax, "InvalidAggregation", message))
            }
        }
    }

    fn check_arguments(&self, arguments: &[Value]) -> Result<()> {
        if !(self.arguments_min()..=self.arguments_max()).contains(&arguments.len()) {
            let message = format!("wrong number of arguments; call {}", self.signature());
            return Err(Error::new(
                ErrorKind::Syntax,
                "InvalidNumberOfArguments",
                message,
            ));
        }
        for (index, argument) in arguments.iter().enumerate() {
            let expected = self.argument_types(index);
            if !expected.intersects(Types::of(argument)) {
                let (name, position, actual) = (self.name, index + 1, argument.type_name());
                let message =
                    format!("argument {position} of {name}() must be {expected}, but is {actual}");
                return Err(Error::new(ErrorKind::Type, "InvalidArgumentValue", message));
            }
        }
        Ok(())
    }
}

/// One call of a function. The arguments have passed the check of its signature, on which the accessors rely.
pub struct Call<'a> {
    name: &'static str,
    pub(super) result: Types,
    pub(super) arguments: &'a [Value],
    context: &'a Context<'a>,
}

const CHECKED: &str = "the signature admits only this type";

impl<'a> Call<'a> {
    pub(super) fn value(&self, index: usize) -> &'a Value {
        &self.arguments[index]
    }

    pub(super) fn optional(&self, index: usize) -> Option<&'a Value> {
        self.arguments.get(index)
    }

    pub(super) fn int(&self, index: usize) -> i64 {
        self.value(index).as_int().expect(CHECKED)
    }

    pub(super) fn number(&self, index: usize) -> f64 {
        self.value(index).as_number().expect(CHECKED)
    }

    pub(super) fn text(&self, index: usize) -> &'a str {
        self.value(index).as_str().expect(CHECKED)
    }

    pub(super) fn list(&self, index: usize) -> &'a List {
        self.value(index).as_list().expect(CHECKED)
    }

    pub(super) fn map(&self, index: usize) -> &'a Map {
        self.value(index).as_map().expect(CHECKED)
    }

    /// An integer that counts or positions something.
    pub(super) fn count(&self, index: usize) -> Result<usize> {
        usize::try_from(self.int(index)).map_err(|_| {
            let message = format!(
                "argument {} of {}() must not be negative",
                index + 1,
                self.name
            );
            Error::new(ErrorKind::Argument, "NegativeIntegerArgument", message)
        })
    }

    /// The items of a list that must hold only strings.
    pub(super) fn texts(&self, index: usize) -> Result<Vec<&'a str>> {
        let text = |item: &'a Value| {
            item.as_str()
                .ok_or_else(|| self.wrong_item("strings", item))
        };
        self.list(index).iter().map(text).collect()
    }

    pub(super) fn graph(&self) -> Result<&'a Graph<'a>> {
        let statement = self.context.statement;
        statement
            .map(|it| it.0)
            .ok_or_else(|| self.invalid("the graph cannot be read here"))
    }

    /// Counts work that grows faster than the arguments, before it is done.
    pub(super) fn work(&self, units: usize) -> Result<()> {
        self.context
            .statement
            .map_or(Ok(()), |it| it.0.budget.work(units))
    }

    /// A regular expression that searches within a text.
    pub(super) fn searcher(&self, index: usize) -> Result<std::sync::Arc<regex::Regex>> {
        match self.context.statement {
            Some((_, regexes)) => regexes.searcher(self.text(index)),
            None => Regexes::default().searcher(self.text(index)),
        }
    }

    /// A map, or the properties of a node or a relationship. Null has none.
    pub(super) fn entries_of(&self, value: &Value) -> Result<Map> {
        match (Entity::of(value), value) {
            (Some(entity), _) => self.graph()?.named_entries(entity),
            (None, Value::Map(map)) => Ok(map.clone()),
            (None, Value::Null) => Ok(Map::default()),
            (None, other) => Err(self.wrong_item("maps", other)),
        }
    }

    pub(super) fn now_nanos(&self) -> i128 {
        self.context.now_unix_nanos
    }

    pub(super) fn random(&self) -> u64 {
        (self.context.random)()
    }

    /// Checks that the budget allows a result of `count` parts of `bytes_each`, before it is allocated.
    pub(super) fn reserve(&self, count: usize, bytes_each: usize) -> Result<()> {
        check_size(count.saturating_mul(bytes_each), self.context.bytes_left)
    }

    pub(super) fn invalid(&self, cause: impl std::fmt::Display) -> Error {
        invalid(format!("{}(): {cause}", self.name))
    }

    pub(super) fn wrong_item(&self, expected: &str, item: &Value) -> Error {
        let message = format!(
            "{}() takes a list of {expected}, but an item is {}",
            self.name,
            item.type_name()
        );
        Error::new(ErrorKind::Type, "InvalidArgumentValue", message)
    }
}

/// A length, as a value.
pub(super) fn length(count: usize) -> Result<Value> {
    Ok(Value::Int(count as i64))
}
