//! Plans the clauses that write.

use rustc_hash::FxHashSet;

use super::expression::{Expr, Name, Slot};
use super::operator::{Change, Creation, Merge, Op, PathParts, Properties, Update};
use super::pattern::Pattern;
use super::{Planner, unsupported};
use crate::error::Result;
use crate::store::Direction;
use crate::syntax::analysis;
use crate::syntax::ast::{self, Clause, ClauseKind, ExprKind, Link, Literal, RemoveItem, SetItem};
use crate::value::Value;

impl<'q> Planner<'q> {
    pub(super) fn create(&mut self, run: &'q [Clause]) -> Result<()> {
        self.begin_write()?;
        let mut creations = Vec::new();
        for clause in run {
            let ClauseKind::Create(paths) = &clause.kind else {
                continue;
            };
            for path in paths {
                let first = self.slots.len();
                let parts = self.declare_path(path);
                self.add_creations(path, parts, first, &mut creations)?;
            }
        }
        let span = run[0].span.to(run[run.len() - 1].span);
        self.push(Op::Create(creations), |it| it.source(span));
        Ok(())
    }

    fn declare_path(&mut self, path: &'q ast::PathPattern) -> PathParts {
        let node = |it: &mut Self, node: &'q ast::NodePattern| {
            let name = node.variable.as_ref();
            it.find(name).unwrap_or_else(|| it.declare_optional(name))
        };
        let start = node(self, &path.chain.start);
        let steps = path.chain.steps.iter().map(|step| {
            let name = match &step.link {
                Link::Relationship(relationship) => relationship.variable.as_ref(),
                Link::Group(_) => None,
            };
            (self.declare_optional(name), node(self, &step.node))
        });
        let steps = steps.collect();
        PathParts {
            slot: self.declare_optional(path.variable.as_ref()),
            start,
            steps,
        }
    }

    /// Creates the relationships of a path, and those of its nodes whose slot is `first` or later.
    fn add_creations(
        &mut self,
        path: &'q ast::PathPattern,
        parts: PathParts,
        first: Slot,
        creations: &mut Vec<Creation>,
    ) -> Result<()> {
        let mut created = FxHashSet::default();
        let mut is_new = |slot: Slot| slot >= first && created.insert(slot);
        if is_new(parts.start) {
            creations.push(self.node_creation(&path.chain.start, parts.start)?);
        }
        let mut left = self.read(parts.start);
        for (step, &(slot, right)) in path.chain.steps.iter().zip(&parts.steps) {
            if is_new(right) {
                creations.push(self.node_creation(&step.node, right)?);
            }
            creations.push(self.relationship_creation(&step.link, slot, (left, right))?);
            left = self.read(right);
        }
        if path.variable.is_some() {
            self.paths.push(parts.clone());
            creations.push(Creation::Path(parts));
        }
        Ok(())
    }

    fn node_creation(&mut self, node: &'q ast::NodePattern, slot: Slot) -> Result<Creation> {
        Ok(Creation::Node {
            slot,
            labels: self.created_names(node.labels.as_ref())?,
            properties: self.created_properties(node.properties.as_deref())?,
        })
    }

    fn relationship_creation(
        &mut self,
        link: &'q Link,
        slot: Slot,
        (left, right): (Slot, Slot),
    ) -> Result<Creation> {
        let Link::Relationship(relationship) = link else {
            return Err(unsupported("a quantified pattern cannot be created"));
        };
        let kind = self.created_names(relationship.types.as_ref())?.pop();
        let (start, end) = match relationship.direction {
            Direction::Incoming => (right, left),
            Direction::Outgoing | Direction::Both => (left, right),
        };
        Ok(Creation::Relationship {
            slot,
            start,
            kind: kind.ok_or_else(|| unsupported("a new relationship needs one type"))?,
            end,
            properties: self.created_properties(relationship.properties.as_ref())?,
        })
    }

    fn created_names(&mut self, labels: Option<&'q ast::LabelExpr>) -> Result<Vec<Name>> {
        let labels = labels.map_or(Some(Vec::new()), ast::LabelExpr::as_conjunction);
        let labels = labels.ok_or_else(|| unsupported("a label expression cannot be created"))?;
        labels.into_iter().map(|it| self.label(it)).collect()
    }

    fn created_properties(&mut self, properties: Option<&'q ast::Expr>) -> Result<Properties> {
        let Some(properties) = properties else {
            return Ok(Properties::Entries(Vec::new()));
        };
        let ExprKind::Map(entries) = &properties.kind else {
            return self.expression(properties).map(Properties::Map);
        };
        let entries = entries.iter();
        let entries = entries.map(|(key, value)| Ok((self.token(key)?, self.expression(value)?)));
        entries.collect::<Result<_>>().map(Properties::Entries)
    }

    pub(super) fn merge(&mut self, merge: &'q ast::Merge) -> Result<()> {
        self.begin_write()?;
        let pinned_count = self.pinned.len();
        self.pin_random_values(&merge.pattern.chain)?;
        let first = self.slots.len();
        let (search, rows, parts) = self.nested(|it| {
            let mut pattern = Pattern::new(it, false);
            let parts = it.add_match(&mut pattern, std::slice::from_ref(&merge.pattern), None)?;
            it.plan_pattern(pattern, &[]).map(|()| parts)
        })?;
        let mut create = Vec::new();
        for parts in parts {
            self.add_creations(&merge.pattern, parts, first, &mut create)?;
        }
        self.pinned.truncate(pinned_count);
        let mut slots = self.live_slots(self.slots.len())?;
        slots.retain(|&it| it >= first);
        let op = Op::Merge(Box::new(Merge {
            search,
            slots,
            create,
            on_create: self.set_clauses(&merge.on_create)?,
            on_match: self.set_clauses(&merge.on_match)?,
        }));
        self.scale_rows(rows.max(1.0));
        self.push(op, |it| it.source(merge.pattern.span));
        Ok(())
    }

    /// Draws each random property of a `MERGE` once for a row, so that it is searched for and created with one value.
    fn pin_random_values(&mut self, chain: &'q ast::Chain) -> Result<()> {
        let mut random = Vec::new();
        chain.for_each_expr(&mut |expr| {
            if let ExprKind::Map(entries) = &expr.kind {
                random.extend(
                    entries
                        .iter()
                        .map(|it| &it.1)
                        .filter(|it| analysis::is_random(it)),
                );
            }
        });
        let mut items = Vec::new();
        for expr in random {
            let slot = self.slot("");
            items.push((slot, self.expression(expr)?));
            self.pinned.push((expr, slot));
        }
        if !items.is_empty() {
            self.push(Op::Project(items), |_| String::new());
        }
        Ok(())
    }

    pub(super) fn set(&mut self, items: &'q [SetItem], span: ast::Span) -> Result<()> {
        self.begin_write()?;
        let op = Op::Update(self.set_items(items)?);
        self.push(op, |it| it.source(span));
        Ok(())
    }

    fn set_clauses(&mut self, clauses: &'q [Vec<SetItem>]) -> Result<Vec<Update>> {
        let mut updates = Vec::new();
        for items in clauses {
            updates.extend(self.set_items(items)?);
        }
        Ok(updates)
    }

    /// As in Neo4j, adjacent items that set named properties of one target are one update, so they read the values from
    /// before it. Every other item sees the writes of the items before it.
    fn set_items(&mut self, items: &'q [SetItem]) -> Result<Vec<Update>> {
        let runs = items.chunk_by(|one, next| {
            named_property_target(one).is_some_and(|it| named_property_target(next) == Some(it))
        });
        runs.map(|run| self.set_run(run)).collect()
    }

    fn set_run(&mut self, run: &'q [SetItem]) -> Result<Update> {
        let (target, change) = match &run[0] {
            SetItem::Property { target, .. } => {
                let mut entries = Vec::new();
                for item in run {
                    if let SetItem::Property { key, value, .. } = item {
                        entries.push((self.name(key)?, self.expression(value)?));
                    }
                }
                (target, Change::Properties(entries))
            }
            SetItem::Replace { target, value } => {
                (target, Change::Replace(self.expression(value)?))
            }
            SetItem::Extend { target, value } => (target, Change::Extend(self.expression(value)?)),
            SetItem::Labels { target, labels } => (target, Change::AddLabels(self.names(labels)?)),
        };
        let target = self.expression(target)?;
        Ok(Update { target, change })
    }

    fn names(&mut self, labels: &'q [ast::Label]) -> Result<Vec<Name>> {
        labels.iter().map(|it| self.label(it)).collect()
    }

    pub(super) fn remove(&mut self, items: &'q [RemoveItem], span: ast::Span) -> Result<()> {
        self.begin_write()?;
        let mut updates = Vec::new();
        for item in items {
            let (target, change) = match item {
                RemoveItem::Property { target, key } => (
                    target,
                    Change::Properties(vec![(self.name(key)?, Expr::Constant(Value::Null))]),
                ),
                RemoveItem::Labels { target, labels } => {
                    (target, Change::RemoveLabels(self.names(labels)?))
                }
            };
            let target = self.expression(target)?;
            updates.push(Update { target, change });
        }
        self.push(Op::Update(updates), |it| it.source(span));
        Ok(())
    }

    pub(super) fn delete(
        &mut self,
        detach: bool,
        targets: &'q [ast::Expr],
        span: ast::Span,
    ) -> Result<()> {
        self.begin_write()?;
        self.follows_deletion = true;
        let targets = self.expressions(targets)?;
        self.push(Op::Delete { detach, targets }, |it| it.source(span));
        Ok(())
    }

    pub(super) fn foreach(&mut self, foreach: &'q ast::Foreach) -> Result<()> {
        self.begin_write()?;
        let outer = self.scope.clone();
        let (plan, ..) = self.nested(|it| {
            it.unwind(&foreach.list, &foreach.variable)?;
            // All clauses run for one element before any runs for the next.
            let (body, ..) = it.nested(|it| it.clauses(&foreach.clauses, false))?;
            it.push(Op::Run(body), |_| String::new());
            Ok(())
        })?;
        self.scope = outer;
        self.push(Op::Run(plan), |_| "FOREACH".to_owned());
        Ok(())
    }
}

/// The target of `target.key = value` or `target['key'] = value`.
fn named_property_target(item: &SetItem) -> Option<&ast::Expr> {
    match item {
        SetItem::Property { target, key, .. } => {
            matches!(key.kind, ExprKind::Literal(Literal::String(_))).then_some(target)
        }
        _ => None,
    }
}
