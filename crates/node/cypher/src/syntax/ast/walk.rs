//! Visits the expressions directly inside a part of the tree.

use super::{
    Chain, Clause, ClauseKind, Expr, ExprKind, Label, LabelExpr, Link, MapSelector, Projection,
    Query, RemoveItem, SetItem,
};

type Visit<'v, 'a> = &'v mut dyn FnMut(&'a Expr);

impl Expr {
    /// Visits each operand, and the outermost expressions of a pattern or a subquery.
    pub(crate) fn for_each_child<'a>(&'a self, visit: Visit<'_, 'a>) {
        match &self.kind {
            ExprKind::Literal(_)
            | ExprKind::Parameter(_)
            | ExprKind::Variable(_)
            | ExprKind::CountStar => {}
            ExprKind::List(items) | ExprKind::Logical(_, items) => items.iter().for_each(visit),
            ExprKind::Map(entries) => entries.iter().for_each(|(_, value)| visit(value)),
            ExprKind::MapProjection(target, selectors) => {
                visit(target);
                for selector in selectors {
                    if let MapSelector::Entry(_, value) = selector {
                        visit(value);
                    }
                }
            }
            ExprKind::Property(operand, _)
            | ExprKind::Unary(_, operand)
            | ExprKind::IsTyped(operand, _) => visit(operand),
            ExprKind::Index(left, right) | ExprKind::Predicate(_, left, right) => {
                visit(left);
                visit(right);
            }
            ExprKind::Slice { list, from, to } => {
                visit(list);
                from.iter().chain(to).for_each(|bound| visit(bound));
            }
            ExprKind::Arithmetic(first, rest) => {
                visit(first);
                rest.iter().for_each(|(_, operand)| visit(operand));
            }
            ExprKind::Comparison(first, rest) => {
                visit(first);
                rest.iter().for_each(|(_, operand)| visit(operand));
            }
            ExprKind::HasLabels(operand, labels) => {
                visit(operand);
                labels.for_each_expr(visit);
            }
            ExprKind::Case(case) => {
                let branches = case.branches.iter().flat_map(|(when, then)| [when, then]);
                let parts = case.subject.iter().chain(branches).chain(&case.otherwise);
                parts.for_each(visit);
            }
            ExprKind::Function(call) => call.arguments.iter().for_each(visit),
            ExprKind::ListComprehension(iteration, projection) => {
                visit(&iteration.list);
                let rest = iteration.predicate.iter().chain(projection.as_deref());
                rest.for_each(visit);
            }
            ExprKind::Quantified(_, iteration) => {
                visit(&iteration.list);
                iteration.predicate.iter().for_each(visit);
            }
            ExprKind::Reduce(reduce) => {
                visit(&reduce.initial);
                visit(&reduce.list);
                visit(&reduce.step);
            }
            ExprKind::Pattern(pattern) | ExprKind::ShortestPath(pattern) => {
                pattern.chain.for_each_expr(visit);
            }
            ExprKind::PatternComprehension(comprehension) => {
                comprehension.pattern.chain.for_each_expr(visit);
                comprehension.predicate.iter().for_each(&mut *visit);
                visit(&comprehension.projection);
            }
            ExprKind::Subquery(_, query) => query.for_each_expr(visit),
        }
    }
}

impl Query {
    pub(crate) fn for_each_expr<'a>(&'a self, visit: Visit<'_, 'a>) {
        for clause in self.parts.iter().flat_map(|part| &part.clauses) {
            clause.for_each_expr(visit);
        }
    }
}

impl Clause {
    /// Visits the outermost expressions, also those of nested clauses.
    pub(crate) fn for_each_expr<'a>(&'a self, visit: Visit<'_, 'a>) {
        match &self.kind {
            ClauseKind::Finish | ClauseKind::Show(_) => {}
            ClauseKind::Match(clause) => {
                for pattern in &clause.patterns {
                    pattern.chain.for_each_expr(visit);
                    pattern.predicate.iter().for_each(|it| visit(it));
                }
                clause.predicate.iter().for_each(visit);
            }
            ClauseKind::Unwind(unwind) => visit(&unwind.list),
            ClauseKind::LoadCsv(load) => visit(&load.url),
            ClauseKind::With(body) | ClauseKind::Return(body) => body.for_each_expr(visit),
            ClauseKind::Create(patterns) => {
                for pattern in patterns {
                    pattern.chain.for_each_expr(visit);
                }
            }
            ClauseKind::Merge(merge) => {
                merge.pattern.chain.for_each_expr(visit);
                for item in merge.on_create.iter().chain(&merge.on_match).flatten() {
                    item.for_each_expr(visit);
                }
            }
            ClauseKind::Set(items) => items.iter().for_each(|item| item.for_each_expr(visit)),
            ClauseKind::Remove(items) => items.iter().for_each(|item| item.for_each_expr(visit)),
            ClauseKind::Delete { targets, .. } => targets.iter().for_each(visit),
            ClauseKind::Foreach(foreach) => {
                visit(&foreach.list);
                for clause in &foreach.clauses {
                    clause.for_each_expr(visit);
                }
            }
            ClauseKind::Call(call) => {
                let predicate = call.yields.iter().flat_map(|yields| &yields.predicate);
                let arguments = call.arguments.iter().flatten();
                arguments.chain(predicate).for_each(visit);
            }
            ClauseKind::Subquery(subquery) => {
                subquery.query.for_each_expr(visit);
                if let Some(batches) = &subquery.in_transactions {
                    batches
                        .rows
                        .iter()
                        .chain(&batches.concurrency)
                        .for_each(visit);
                }
            }
        }
    }
}

impl Projection {
    fn for_each_expr<'a>(&'a self, visit: Visit<'_, 'a>) {
        let items = self.items.iter().map(|item| &item.expr);
        let order = self.order.iter().map(|item| &item.expr);
        let rest = self.skip.iter().chain(&self.limit).chain(&self.predicate);
        items.chain(order).chain(rest).for_each(visit);
    }
}

impl SetItem {
    pub(crate) fn for_each_expr<'a>(&'a self, visit: Visit<'_, 'a>) {
        match self {
            Self::Property { target, key, value } => {
                [target, key, value].into_iter().for_each(visit)
            }
            Self::Replace { target, value } | Self::Extend { target, value } => {
                [target, value].into_iter().for_each(visit);
            }
            Self::Labels { target, labels } => {
                visit(target);
                labels.iter().filter_map(Label::expr).for_each(visit);
            }
        }
    }
}

impl RemoveItem {
    pub(crate) fn for_each_expr<'a>(&'a self, visit: Visit<'_, 'a>) {
        match self {
            Self::Property { target, key } => [target, key].into_iter().for_each(visit),
            Self::Labels { target, labels } => {
                visit(target);
                labels.iter().filter_map(Label::expr).for_each(visit);
            }
        }
    }
}

impl Chain {
    /// Visits properties, predicates and dynamic labels. The pattern's variables are no expressions.
    pub(crate) fn for_each_expr<'a>(&'a self, visit: Visit<'_, 'a>) {
        for node in self.nodes() {
            if let Some(labels) = &node.labels {
                labels.for_each_expr(visit);
            }
            let parts = node.properties.iter().chain(&node.predicate);
            parts.for_each(|part| visit(part));
        }
        for step in &self.steps {
            match &step.link {
                Link::Relationship(relationship) => {
                    if let Some(types) = &relationship.types {
                        types.for_each_expr(visit);
                    }
                    let parts = relationship.properties.iter();
                    parts.chain(&relationship.predicate).for_each(&mut *visit);
                }
                Link::Group(group) => {
                    group.chain.for_each_expr(visit);
                    group.predicate.iter().for_each(&mut *visit);
                }
            }
        }
    }
}

impl LabelExpr {
    pub(crate) fn for_each_expr<'a>(&'a self, visit: Visit<'_, 'a>) {
        match self {
            Self::Label(Label::Static(_)) | Self::Wildcard => {}
            Self::Label(Label::Dynamic(expr)) | Self::AnyOf(expr) => visit(expr),
            Self::Not(operand) => operand.for_each_expr(visit),
            Self::And(terms) | Self::Or(terms) => {
                terms.iter().for_each(|term| term.for_each_expr(visit));
            }
        }
    }
}

impl Label {
    /// The expression of a dynamic label.
    pub fn expr(&self) -> Option<&Expr> {
        match self {
            Self::Static(_) => None,
            Self::Dynamic(expr) => Some(expr),
        }
    }
}
