//! A procedure that a scenario defines by a table of inputs and outputs.

use engram_cypher::procedures::{Context, FieldType, Procedures, Rows, Signature};
use engram_cypher::value::Value;

use crate::notation;

const TYPES: [FieldType; 5] = [
    FieldType::Boolean,
    FieldType::Integer,
    FieldType::Float,
    FieldType::Number,
    FieldType::String,
];

#[derive(Clone, Debug)]
pub struct Procedure {
    signature: Signature,
    /// The inputs, then the outputs.
    rows: Vec<Vec<Value>>,
}

impl Procedure {
    /// `declaration` looks like `test.f(in :: INTEGER?) :: (out :: STRING?):`.
    pub(crate) fn parse(declaration: &str, table: &[Vec<String>]) -> Result<Self, String> {
        let signature = signature(declaration);
        let signature =
            signature.ok_or_else(|| format!("cannot read the signature {declaration}"))?;
        let row = |cells: &Vec<String>| {
            cells
                .iter()
                .map(|cell| notation::parse(cell)?.to_value())
                .collect()
        };
        let rows = table.iter().skip(1).map(row).collect::<Result<_, _>>()?;
        Ok(Self { signature, rows })
    }

    pub fn signature(&self) -> &Signature {
        &self.signature
    }

    /// The outputs of the rows whose inputs are `arguments`.
    pub fn call(&self, arguments: &[Value]) -> Vec<Vec<Value>> {
        let outputs = self
            .rows
            .iter()
            .filter_map(|row| row.strip_prefix(arguments));
        outputs.map(<[Value]>::to_vec).collect()
    }
}

fn signature(declaration: &str) -> Option<Signature> {
    let [name, inputs, _, outputs, _] = declaration.split(['(', ')']).collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let mut signature = Signature::new(name, "Defined by a scenario.");
    for (name, kind) in fields(inputs)? {
        signature = signature.input(name, kind);
    }
    for (name, kind) in fields(outputs)? {
        signature = signature.output(name, kind);
    }
    Some(signature)
}

fn fields(list: &str) -> Option<Vec<(&str, FieldType)>> {
    let fields = list.split_terminator(',').map(|field| {
        let (name, kind) = field.split_once("::")?;
        let kind = kind.trim().trim_end_matches('?');
        Some((
            name.trim(),
            TYPES.into_iter().find(|known| known.name() == kind)?,
        ))
    });
    fields.collect()
}

/// The procedures of a scenario, in the form in which `engram-cypher` takes its caller's own.
#[derive(Clone, Debug, Default)]
pub struct MockProcedures(Vec<Procedure>);

impl MockProcedures {
    pub fn install(&mut self, procedure: Procedure) {
        self.0.push(procedure);
    }

    pub fn signatures(&self) -> Vec<Signature> {
        self.0
            .iter()
            .map(|procedure| procedure.signature.clone())
            .collect()
    }
}

impl Procedures for MockProcedures {
    fn call(
        &self,
        signature: &Signature,
        arguments: &[Value],
        _: &mut Context<'_, '_>,
    ) -> engram_cypher::Result<Rows> {
        let named = self
            .0
            .iter()
            .filter(|procedure| procedure.signature.name == signature.name);
        Ok(named
            .flat_map(|procedure| procedure.call(arguments))
            .collect())
    }
}
