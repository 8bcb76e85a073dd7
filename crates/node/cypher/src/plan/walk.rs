//! Visits what operators read and write, through their expressions and nested plans.

use engram_types::planted;

use super::expression::{Expr, Labels, MapSelector, Name, Slot, SubqueryResult};
use super::operator::{
    Branch, Change, Creation, Hop, Op, Operator, PathParts, Properties, Repeat, Scan, StepFilter,
    Target, Update,
};

/// An operator that only holds rows back does not read their slots.
#[derive(Clone, Copy)]
pub(crate) enum Use<'p> {
    Read(Slot),
    /// Only for a slot that an operator fills, and that had no value before.
    Write(Slot),
    Expr(&'p Expr),
    /// Precedes the uses of its operators.
    Plan(&'p [Operator]),
}

/// Visits the uses of these operators, in their order.
pub(crate) fn walk<'p>(operators: &'p [Operator], visit: &mut dyn FnMut(Use<'p>)) {
    Walker(visit).plan(operators);
}

/// As [`walk`], for one expression.
pub(crate) fn walk_expr<'p>(expr: &'p Expr, visit: &mut dyn FnMut(Use<'p>)) {
    Walker(visit).expr(expr);
}

struct Walker<'w, 'p>(&'w mut dyn FnMut(Use<'p>));

impl<'p> Walker<'_, 'p> {
    fn read(&mut self, slots: &[Slot]) {
        slots.iter().for_each(|it| (self.0)(Use::Read(*it)));
    }

    fn write(&mut self, slot: Slot) {
        (self.0)(Use::Write(slot));
    }

    fn plan(&mut self, plan: &'p [Operator]) {
        (self.0)(Use::Plan(plan));
        plan.iter().for_each(|it| self.op(&it.op));
    }

    fn op(&mut self, op: &'p Op) {
        match op {
            Op::Scan(scan) => self.scan(scan),
            Op::Lookup(lookup) => {
                self.expr(&lookup.value);
                lookup.bound.iter().for_each(|it| self.expr(&it.1));
                self.write(lookup.slot);
            }
            Op::Ends(ends) => {
                self.read(&[ends.relationship]);
                self.read(&ends.distinct_from);
                self.target(ends.left);
                self.target(ends.right);
            }
            Op::CountNodes(_, slot) => self.write(*slot),
            Op::Expand(hop, seek) => {
                self.hop(hop);
                self.exprs(hop.properties.iter().map(|it| &it.1));
                seek.iter().for_each(|it| self.scan(it));
            }
            Op::VariableExpand(it) => self.steps(&it.hop, &it.filter),
            Op::Shortest(it) => {
                self.steps(&it.hop, &it.filter);
                self.plan(&it.check);
            }
            Op::Repeat(it) => self.repeat(it),
            Op::Select(select) => {
                self.read(&[select.start]);
                for segment in &select.segments {
                    self.repeat(&segment.repeat);
                    self.exprs(&segment.on_node);
                }
                self.path(&select.path);
                self.exprs(&select.conditions);
            }
            Op::LoadCsv(load) => {
                self.expr(&load.url);
                [load.slot, load.origin.file, load.origin.line]
                    .into_iter()
                    .for_each(|it| self.write(it));
            }
            Op::Path(parts) => self.path(parts),
            Op::HashJoin(join) => {
                self.plan(&join.build);
                self.exprs(join.build_keys.iter().chain(&join.probe_keys));
            }
            Op::NeighborJoin(join) => {
                self.plan(&join.build);
                self.read(&[join.from, join.key]);
                join.hop.iter().for_each(|it| self.hop(it));
            }
            Op::Prefetch(_) | Op::LookAhead(_) | Op::Eager(_) => {}
            Op::Filter(conditions) => self.exprs(conditions),
            Op::Project(items) => self.items(items),
            Op::Unwind(list, slot) => {
                self.expr(list);
                self.write(*slot);
            }
            Op::Distinct(slots) => self.read(slots),
            Op::Aggregate(aggregate) => {
                self.items(&aggregate.keys);
                for call in &aggregate.calls {
                    self.exprs(&call.arguments);
                    self.write(call.slot);
                }
            }
            Op::Count(count) => {
                self.items(&count.keys);
                count.branches.iter().for_each(|it| self.branch(it));
                count.slots.iter().for_each(|it| self.write(*it));
            }
            Op::Sort(sort) => {
                self.exprs(sort.keys.iter().map(|it| &it.0));
                self.exprs(sort.window.skip.iter().chain(&sort.window.limit));
            }
            Op::Slice(window) => self.exprs(window.skip.iter().chain(&window.limit)),
            Op::Optional(plan, slots) => {
                self.plan(plan);
                slots.iter().for_each(|it| self.write(*it));
            }
            Op::Apply(plan) | Op::Run(plan) => self.plan(plan),
            Op::Union(plans) => plans.iter().for_each(|it| self.plan(it)),
            Op::Batches(batches) => {
                self.exprs(&batches.rows);
                self.plan(&batches.body);
                batches.status.iter().for_each(|it| self.write(*it));
            }
            Op::Call(call) => {
                self.exprs(&call.arguments);
                call.outputs.iter().for_each(|it| self.write(it.1));
            }
            Op::Show(_, columns) => columns.iter().for_each(|it| self.write(it.1)),
            Op::Create(creations) => creations.iter().for_each(|it| self.creation(it)),
            Op::Merge(merge) => {
                self.plan(&merge.search);
                merge.create.iter().for_each(|it| self.creation(it));
                self.updates(merge.on_create.iter().chain(&merge.on_match));
            }
            Op::Update(updates) => self.updates(updates),
            Op::Delete { targets, .. } => self.exprs(targets),
        }
    }

    fn scan(&mut self, scan: &'p Scan) {
        self.names(&scan.labels);
        self.exprs(scan.seeks.iter().map(|it| &it.value));
        self.write(scan.slot);
        self.exprs(scan.key.iter().flat_map(|it| it.iter()));
    }

    fn target(&mut self, target: Target) {
        match target {
            Target::Bind(slot) => self.write(slot),
            Target::Check(slot) => self.read(&[slot]),
        }
    }

    fn hop(&mut self, hop: &Hop) {
        self.read(&[hop.from]);
        self.read(&hop.distinct_from);
        self.target(hop.to);
        self.write(hop.slot);
    }

    fn repeat(&mut self, repeat: &'p Repeat) {
        self.hop(&repeat.hop);
        self.write(repeat.entry);
        self.plan(&repeat.body);
        self.read(&[repeat.exit]);
        self.read(&repeat.relationships);
        for &(item, list) in &repeat.variables {
            self.read(&[item]);
            self.write(list);
        }
    }

    fn steps(&mut self, hop: &Hop, filter: &'p StepFilter) {
        self.hop(hop);
        self.exprs(filter.on_relationship.iter().chain(&filter.on_node));
    }

    /// Its own branches start at nodes that are in no slot.
    fn branch(&mut self, branch: &Branch) {
        self.read(&[branch.from]);
        self.read(&branch.distinct_from);
        self.read(&branch.other_than);
        branch.unless.iter().for_each(|it| self.branch(it));
    }

    fn path(&mut self, parts: &PathParts) {
        self.read(&[parts.start]);
        parts.steps.iter().for_each(|it| self.read(&[it.0, it.1]));
        self.write(parts.slot);
    }

    fn items(&mut self, items: &'p [(Slot, Expr)]) {
        for (slot, expr) in items {
            self.expr(expr);
            // A grouping key that is a variable keeps its slot, which an earlier operator has filled.
            let is_kept = matches!(expr, Expr::Slot(it) if it == slot);
            if !is_kept || planted!("query-key-fills-its-slot") {
                self.write(*slot);
            }
        }
    }

    fn creation(&mut self, creation: &'p Creation) {
        let (slot, properties) = match creation {
            Creation::Node {
                slot,
                labels,
                properties,
            } => {
                self.names(labels);
                (slot, properties)
            }
            Creation::Relationship {
                slot,
                start,
                kind,
                end,
                properties,
            } => {
                self.read(&[*start, *end]);
                self.names([kind]);
                (slot, properties)
            }
            Creation::Path(parts) => return self.path(parts),
        };
        match properties {
            Properties::Entries(entries) => self.exprs(entries.iter().map(|it| &it.1)),
            Properties::Map(map) => self.expr(map),
        }
        self.write(*slot);
    }

    fn updates(&mut self, updates: impl IntoIterator<Item = &'p Update>) {
        for update in updates {
            self.expr(&update.target);
            match &update.change {
                Change::Properties(entries) => {
                    self.names(entries.iter().map(|it| &it.0));
                    self.exprs(entries.iter().map(|it| &it.1));
                }
                Change::Replace(map) | Change::Extend(map) => self.expr(map),
                Change::AddLabels(names) | Change::RemoveLabels(names) => self.names(names),
            }
        }
    }

    fn names(&mut self, names: impl IntoIterator<Item = &'p Name>) {
        for name in names {
            if let Name::Dynamic(expr) = name {
                self.expr(expr);
            }
        }
    }

    fn labels(&mut self, labels: &'p Labels) {
        match labels {
            Labels::All(name) => self.names([name]),
            Labels::AnyOf(expr) => self.expr(expr),
            Labels::Wildcard => {}
            Labels::Not(inner) => self.labels(inner),
            Labels::And(all) | Labels::Or(all) => all.iter().for_each(|it| self.labels(it)),
        }
    }

    fn exprs(&mut self, exprs: impl IntoIterator<Item = &'p Expr>) {
        exprs.into_iter().for_each(|it| self.expr(it));
    }

    fn expr(&mut self, expr: &'p Expr) {
        (self.0)(Use::Expr(expr));
        match expr {
            Expr::Constant(_) | Expr::Parameter(..) => {}
            Expr::Slot(slot) | Expr::Take(slot) | Expr::IsNode(slot) => self.read(&[*slot]),
            Expr::Disjoint(one, other) => self.read(&[*one, *other]),
            Expr::Once(_, it) | Expr::Property(it, _) | Expr::Unary(_, it) => self.expr(it),
            Expr::IsTyped(it, _) | Expr::Lenient(it) => self.expr(it),
            Expr::Index(one, other) | Expr::Predicate(_, one, other, _) => {
                self.exprs([&**one, &**other]);
            }
            Expr::Slice(list, from, to) => {
                self.expr(list);
                self.exprs(from.iter().chain(to).map(|it| &**it));
            }
            Expr::List(all) | Expr::Logical(_, all) | Expr::Function(_, all) => self.exprs(all),
            Expr::Coalesce(all) => self.exprs(all),
            Expr::Map(entries) => self.exprs(entries.iter().map(|it| &it.1)),
            Expr::MapProjection(subject, selectors) => {
                self.expr(subject);
                for selector in selectors {
                    if let MapSelector::Entry(_, value) = selector {
                        self.expr(value);
                    }
                }
            }
            Expr::Arithmetic(first, rest) => {
                self.expr(first);
                self.exprs(rest.iter().map(|it| &it.1));
            }
            Expr::Comparison(first, rest) => {
                self.expr(first);
                self.exprs(rest.iter().map(|it| &it.1));
            }
            Expr::HasLabels(subject, labels) => {
                self.expr(subject);
                self.labels(labels);
            }
            Expr::Case(case) => {
                self.exprs(case.subject.iter().chain(&case.otherwise));
                self.exprs(case.branches.iter().flat_map(|it| [&it.0, &it.1]));
            }
            Expr::Comprehension(iteration, item) => {
                self.expr(&iteration.list);
                self.exprs(iteration.predicate.iter().chain(item.as_deref()));
            }
            Expr::Quantified(_, iteration) => {
                self.expr(&iteration.list);
                self.exprs(&iteration.predicate);
            }
            Expr::Reduce(it) => self.exprs([&it.initial, &it.list, &it.step]),
            Expr::Subquery(subquery) => {
                self.plan(&subquery.plan);
                if let SubqueryResult::Collect(it) | SubqueryResult::First(it) = &subquery.result {
                    self.expr(it);
                }
            }
        }
    }
}
