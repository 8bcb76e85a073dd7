//! Shows a plan, for `EXPLAIN` and `PROFILE`.

use super::Program;
use super::operator::{LookupKey, Op, Operator, Plan, Target};
use crate::outcome::{self, PlanNode};

/// `rows` has the count of each operator, if the plan ran. Each of `added` follows the operator with its number, or the
/// whole plan.
pub(crate) fn explain(
    program: &Program,
    rows: Option<&[u64]>,
    added: &[(Option<usize>, PlanNode)],
) -> outcome::Plan {
    let mut plan = describe(&program.plan, &program.is_read, (rows, added));
    plan.extend(
        added
            .iter()
            .filter(|it| it.0.is_none())
            .map(|it| it.1.clone()),
    );
    plan
}

/// A node of the plan, and the number of the operator that it follows. Without one it comes last.
type AddedNode = (Option<usize>, PlanNode);

fn describe(
    plan: &[Operator],
    is_read: &[bool],
    (rows, added): (Option<&[u64]>, &[AddedNode]),
) -> outcome::Plan {
    let nodes = plan.iter().flat_map(|operator| {
        let subqueries = operator.subqueries.iter().map(|it| &it.plan);
        let children = children(&operator.op).into_iter().chain(subqueries);
        let node = PlanNode {
            operator: name(&operator.op, is_read),
            details: operator.details.clone(),
            estimated_rows: operator.estimated_rows,
            rows: rows.map(|it| it[operator.number]),
            children: (children.filter(|it| !it.is_empty()))
                .map(|it| describe(it, is_read, (rows, added)))
                .collect(),
        };
        let following = added.iter().filter(|it| it.0 == Some(operator.number));
        std::iter::once(node).chain(following.map(|it| it.1.clone()))
    });
    nodes.collect()
}

fn children(op: &Op) -> Vec<&Plan> {
    match op {
        Op::Shortest(it) => vec![&it.check],
        Op::Repeat(it) => vec![&it.body],
        Op::Select(it) => it.segments.iter().map(|it| &it.repeat.body).collect(),
        Op::HashJoin(it) => vec![&it.build],
        Op::NeighborJoin(it) => vec![&it.build],
        Op::Optional(plan, _) | Op::Apply(plan) | Op::Run(plan) => vec![plan],
        Op::Union(plans) => plans.iter().collect(),
        Op::Batches(it) => vec![&it.body],
        Op::Merge(it) => vec![&it.search],
        _ => Vec::new(),
    }
}

fn name(op: &Op, is_read: &[bool]) -> &'static str {
    match op {
        Op::Scan(it) if it.key.is_some() => "NodeHashSeek",
        Op::Scan(it) if !it.seeks.is_empty() => "NodeIndexSeek",
        Op::Scan(it) if !it.labels.is_empty() => "NodeByLabelScan",
        Op::Scan(_) => "AllNodesScan",
        Op::Lookup(it) => match it.by {
            LookupKey::Node | LookupKey::NodeElementId | LookupKey::NodeId => "NodeByIdSeek",
            LookupKey::Relationship
            | LookupKey::RelationshipElementId
            | LookupKey::RelationshipId => "RelationshipByIdSeek",
            LookupKey::RelationshipProperty { .. } => "RelationshipIndexSeek",
        },
        Op::Ends(_) => "RelationshipEnds",
        Op::CountNodes(..) => "NodeCount",
        Op::Expand(_, Some(_)) => "ExpandOrSeek",
        Op::Expand(it, None) => match it.to {
            Target::Bind(_) => "Expand",
            Target::Check(_) => "ExpandInto",
        },
        Op::VariableExpand(it) if it.is_search(is_read) => "BreadthFirstExpand",
        Op::VariableExpand(_) => "VariableExpand",
        Op::Shortest(it) if it.all => "AllShortestPaths",
        Op::Shortest(_) => "ShortestPath",
        Op::Repeat(_) => "Repeat",
        Op::Select(_) => "SelectPaths",
        Op::LoadCsv(_) => "LoadCSV",
        Op::Path(_) => "BuildPath",
        Op::HashJoin(it) if it.build_keys.is_empty() => "CartesianProduct",
        Op::HashJoin(_) => "HashJoin",
        Op::NeighborJoin(_) => "NeighborJoin",
        Op::Prefetch(_) => "Prefetch",
        Op::LookAhead(_) => "LookAhead",
        Op::Filter(_) => "Filter",
        Op::Project(_) => "Projection",
        Op::Unwind(..) => "Unwind",
        Op::Distinct(_) => "Distinct",
        Op::Aggregate(_) => "Aggregation",
        Op::Count(_) => "Count",
        Op::Sort(it) if it.window.limit.is_some() => "Top",
        Op::Sort(_) => "Sort",
        Op::Slice(it) if it.limit.is_some() => "Limit",
        Op::Slice(_) => "Skip",
        Op::Eager(_) => "Eager",
        Op::Optional(..) => "Optional",
        Op::Apply(_) => "Apply",
        Op::Run(_) => "ForEachRow",
        Op::Union(_) => "Union",
        Op::Batches(_) => "InTransactions",
        Op::Call(_) => "ProcedureCall",
        Op::Show(..) => "Show",
        Op::Create(_) => "Create",
        Op::Merge(_) => "Merge",
        Op::Update(_) => "Update",
        Op::Delete { .. } => "Delete",
    }
}
