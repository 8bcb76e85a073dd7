//! Calls of procedures, against their signatures.

use super::{Checker, StaticType, hint};
use crate::procedures::{FieldType, Signature, built_ins};
use crate::syntax::ast::{Expr, Name, ProcedureCall, Yield};
use crate::value::Types;
use crate::{ErrorKind, Result};

impl<'a> Checker<'a> {
    /// A call is `standalone` if it is the whole statement. Returns whether the procedure has no outputs.
    pub(super) fn procedure_call(
        &mut self,
        call: &'a ProcedureCall,
        standalone: bool,
    ) -> Result<bool> {
        let name = &call.name;
        let signature = self.signature(name)?;
        if signature.writes {
            self.record_write(name.span)?;
        }
        match &call.arguments {
            Some(arguments) => self.procedure_arguments(signature, name, arguments)?,
            None if standalone || signature.inputs.is_empty() => {
                let required = signature
                    .inputs
                    .iter()
                    .filter(|input| input.default.is_none());
                self.parameters
                    .extend(required.map(|input| input.name.as_str()));
            }
            None => {
                let message = format!(
                    "inside a query, `{}` needs its arguments in parentheses",
                    name.text
                );
                return Err(self.error(name.span, "InvalidArgumentPassingMode", message));
            }
        }
        if let Some(yields) = &call.yields {
            if yields.star && !standalone {
                let message = "inside a query, YIELD cannot take '*'; name the columns";
                return Err(self.error(name.span, "UnexpectedSyntax", message));
            }
            self.yields(signature, yields)?;
        } else {
            for output in &signature.outputs {
                if self.find(&output.name, name.span)?.is_some() {
                    let message = format!(
                        "`{}` has a column `{1}`, and that variable is already declared; add YIELD {1} AS another name",
                        name.text, output.name
                    );
                    return Err(self.error(name.span, "VariableAlreadyBound", message));
                }
            }
        }
        Ok(signature.outputs.is_empty())
    }

    fn signature(&self, name: &Name) -> Result<&'a Signature> {
        (self.procedures)(&name.text).ok_or_else(|| {
            let known = built_ins()
                .iter()
                .map(|procedure| procedure.signature.name.as_str());
            let hint = hint(&name.text, known, "SHOW PROCEDURES lists all");
            let message = format!("there is no procedure `{}`; {hint}", name.text);
            self.error_of(
                ErrorKind::Procedure,
                name.span,
                "ProcedureNotFound",
                message,
            )
        })
    }

    fn procedure_arguments(
        &mut self,
        signature: &Signature,
        name: &Name,
        arguments: &'a [Expr],
    ) -> Result<()> {
        let inputs = &signature.inputs;
        let required = inputs
            .iter()
            .filter(|input| input.default.is_none())
            .count();
        if !(required..=inputs.len()).contains(&arguments.len()) {
            let amount = if arguments.len() < required {
                "few"
            } else {
                "many"
            };
            let names = Vec::from_iter(inputs.iter().map(|input| input.name.as_str())).join(", ");
            let message = format!("too {amount} arguments for {}({names})", name.text);
            return Err(self.error(name.span, "InvalidNumberOfArguments", message));
        }
        for (argument, input) in arguments.iter().zip(inputs) {
            self.operand(
                argument,
                if input.kind == FieldType::Integer {
                    Types::NUMBER
                } else {
                    input.kind.types()
                },
                &format!("the argument `{}`", input.name),
            )?;
        }
        Ok(())
    }

    fn yields(&mut self, signature: &'a Signature, yields: &'a Yield) -> Result<()> {
        let outputs = &signature.outputs;
        if yields.star {
            let columns = outputs
                .iter()
                .map(|output| (output.name.as_str(), StaticType::of(output.kind.types())));
            self.scope().variables.extend(columns);
        }
        for item in &yields.items {
            let Some(output) = outputs
                .iter()
                .find(|output| output.name == item.column.text)
            else {
                let names =
                    Vec::from_iter(outputs.iter().map(|output| output.name.as_str())).join(", ");
                let message = format!(
                    "`{}` has no column `{}`; it yields ({names})",
                    signature.name, item.column.text
                );
                return Err(self.error(item.column.span, "UndefinedVariable", message));
            };
            self.declare(&item.variable, StaticType::of(output.kind.types()))?;
        }
        self.predicate(yields.predicate.as_ref())
    }
}
