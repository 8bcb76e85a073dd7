//! Patterns that are matched.

use std::collections::BTreeSet;

use super::scope::Scope;
use super::{Checker, StaticType};
use crate::Result;
use crate::syntax::ast::{
    Chain, Expr, ExprKind, Group, LabelExpr, Link, Name, PathPattern, RelationshipPattern,
};
use crate::value::Types;

pub(super) const NODE: StaticType = StaticType::of(Types::NODE);
pub(super) const RELATIONSHIP: StaticType = StaticType::of(Types::RELATIONSHIP);

impl<'a> Checker<'a> {
    /// Declares all variables first, because a part of a pattern may refer to a later one.
    pub(super) fn match_patterns(
        &mut self,
        patterns: impl IntoIterator<Item = &'a PathPattern> + Clone,
    ) -> Result<()> {
        let mut relationships = BTreeSet::new();
        for pattern in patterns.clone() {
            self.bind_chain(&pattern.chain, &mut relationships)?;
            if let Some(name) = &pattern.variable {
                self.declare(name, StaticType::PATH)?;
            }
        }
        patterns.into_iter().try_for_each(|pattern| {
            self.chain_filters(&pattern.chain)?;
            self.predicate(pattern.predicate.as_deref())
        })
    }

    fn bind_chain(
        &mut self,
        chain: &'a Chain,
        relationships: &mut BTreeSet<&'a str>,
    ) -> Result<()> {
        self.bind(chain.start.variable.as_ref(), NODE)?;
        for step in &chain.steps {
            match &step.link {
                Link::Relationship(relationship) => {
                    self.bind_relationship(relationship, relationships)?
                }
                Link::Group(group) => {
                    for (name, element) in self.group_variables(group)?.variables {
                        self.declare_at(name, group.span, StaticType::list_of(element))?;
                    }
                }
            }
            self.bind(step.node.variable.as_ref(), NODE)?;
        }
        Ok(())
    }

    fn bind_relationship(
        &mut self,
        relationship: &'a RelationshipPattern,
        seen: &mut BTreeSet<&'a str>,
    ) -> Result<()> {
        let Some(name) = &relationship.variable else {
            return Ok(());
        };
        let is_list = relationship.length.is_some();
        self.bind(
            Some(name),
            if is_list {
                StaticType::list_of(RELATIONSHIP)
            } else {
                RELATIONSHIP
            },
        )?;
        if !seen.insert(&name.text) {
            let message = format!(
                "a pattern never matches a relationship twice; rename one `{}`",
                name.text
            );
            return Err(self.error(name.span, "RelationshipUniquenessViolation", message));
        }
        Ok(())
    }

    /// Declares a variable, or checks that a declared one can have this type.
    pub(super) fn bind(&mut self, name: Option<&'a Name>, of_type: StaticType) -> Result<()> {
        let Some(name) = name else {
            return Ok(());
        };
        match self.find(&name.text, name.span)? {
            None => self.declare(name, of_type),
            Some(declared) if declared.may_be(of_type.types) => Ok(()),
            Some(declared) => {
                let message = format!(
                    "`{}` is {}, but the pattern needs {} here",
                    name.text, declared.types, of_type.types
                );
                Err(self.error(name.span, "VariableTypeConflict", message))
            }
        }
    }

    /// The variables of a quantified path, as they are inside it.
    fn group_variables(&mut self, group: &'a Group) -> Result<Scope<'a>> {
        self.within(Scope::default().isolated(), |checker| {
            checker.bind_chain(&group.chain, &mut BTreeSet::new())?;
            Ok(Scope::with(std::mem::take(&mut checker.scope().variables)))
        })
    }

    fn chain_filters(&mut self, chain: &'a Chain) -> Result<()> {
        for node in chain.nodes() {
            self.dynamic_labels(node.labels.as_ref())?;
            self.property_filter(node.properties.as_deref())?;
            self.predicate(node.predicate.as_deref())?;
        }
        for step in &chain.steps {
            match &step.link {
                Link::Relationship(relationship) => self.relationship_filters(relationship)?,
                Link::Group(group) => self.group_filters(group)?,
            }
        }
        Ok(())
    }

    fn relationship_filters(&mut self, relationship: &'a RelationshipPattern) -> Result<()> {
        self.dynamic_labels(relationship.types.as_ref())?;
        self.property_filter(relationship.properties.as_ref())?;
        let single = relationship
            .variable
            .iter()
            .map(|name| (&*name.text, RELATIONSHIP));
        self.within(Scope::with(single), |checker| {
            checker.predicate(relationship.predicate.as_ref())
        })
    }

    fn group_filters(&mut self, group: &'a Group) -> Result<()> {
        let scope = self.group_variables(group)?;
        self.within(scope, |checker| {
            checker.chain_filters(&group.chain)?;
            checker.predicate(group.predicate.as_ref())
        })
    }

    /// The properties that `MATCH` or `MERGE` looks for, whose keys the plan must know.
    pub(super) fn property_filter(&mut self, properties: Option<&'a Expr>) -> Result<()> {
        match properties {
            Some(Expr {
                kind: ExprKind::Parameter(name),
                span,
            }) => {
                let message = format!(
                    "a parameter cannot stand for all properties here; write {{key: ${name}.key}}"
                );
                Err(self.error(*span, "InvalidParameterUse", message))
            }
            Some(map) => self.expr(map).map(drop),
            None => Ok(()),
        }
    }

    pub(super) fn dynamic_labels(&mut self, labels: Option<&'a LabelExpr>) -> Result<()> {
        let mut exprs = Vec::new();
        if let Some(labels) = labels {
            labels.for_each_expr(&mut |expr| exprs.push(expr));
        }
        exprs
            .into_iter()
            .try_for_each(|expr| self.dynamic_label(expr))
    }

    pub(super) fn dynamic_label(&mut self, expr: &'a Expr) -> Result<()> {
        self.operand(expr, Types::STRING.or(Types::LIST), "a dynamic label")
            .map(drop)
    }

    /// A pattern that is a condition can only use variables, not declare them.
    pub(super) fn require_declared(&self, chain: &Chain) -> Result<()> {
        let mut names: Vec<_> = chain.nodes().flat_map(|node| &node.variable).collect();
        for step in &chain.steps {
            match &step.link {
                Link::Relationship(relationship) => names.extend(&relationship.variable),
                Link::Group(group) => self.require_declared(&group.chain)?,
            }
        }
        for name in names {
            if self.find(&name.text, name.span)?.is_none() {
                let message = format!(
                    "the variable `{}` is not defined, and a pattern in a condition cannot declare it; use EXISTS {{ pattern }}",
                    name.text
                );
                return Err(self.error(name.span, "UndefinedVariable", message));
            }
        }
        Ok(())
    }
}
