//! The three kinds of conflict.

use std::collections::HashMap;

use engram_client::types::neighbors_request::Direction;

use super::{Branch, Conflict, Side};
use crate::languages::SymbolKind;
use crate::query::limits::{CALLS_MAX, OVERLAP_DEPTH_MAX, SEEDS_MAX};
use crate::query::{Change, ChangeKind, Error, Step};
use crate::questions::reach::{Route, Rules, rounded};
use crate::questions::reads::together;
use crate::schema::relation;

/// Conflicts, and whether a limit may have hidden some.
type Found = (Vec<Conflict>, bool);

fn side(change: &Change, steps: Vec<Step>) -> Side {
    Side {
        id: change.item.id.clone(),
        change: change.change,
        steps,
    }
}

pub(super) fn same_symbols(a: &Branch, b: &Branch) -> Vec<Conflict> {
    let conflict = |own: &Change| {
        let theirs = b.changes.changed.get(&own.item.id)?;
        Some(Conflict {
            symbol: own.item.clone(),
            a: side(own, Vec::new()),
            b: side(theirs, Vec::new()),
            confidence: 1.0,
        })
    };
    a.changes
        .own_symbols(&b.changes)
        .filter_map(conflict)
        .collect()
}

pub(super) async fn broken_uses(a: &Branch, b: &Branch) -> Result<Found, Error> {
    let ((mut conflicts, is_a_cut), (by_b, is_b_cut)) =
        futures::try_join!(broken_by(a, b), broken_by(b, a))?;
    conflicts.extend(by_b.into_iter().map(|it| Conflict {
        a: it.b,
        b: it.a,
        ..it
    }));
    Ok((conflicts, is_a_cut || is_b_cut))
}

/// The uses in `user` that `breaker` breaks, with `breaker` as side `a`.
async fn broken_by(breaker: &Branch, user: &Branch) -> Result<Found, Error> {
    let mut reads = Vec::new();
    for change in breaker.changes.own_symbols(&user.changes) {
        if user
            .used
            .as_ref()
            .is_some_and(|it| !it.contains(&change.item.id))
        {
            continue;
        }
        let theirs = user.changes.changed.get(&change.item.id);
        let has_same_signature = theirs
            .is_some_and(|it| it.item.details.signature_hash == change.item.details.signature_hash);
        if change.change == ChangeKind::Removed
            || (change.change == ChangeKind::Signature && !has_same_signature)
        {
            reads.push(uses_of(change, breaker, user));
        }
    }
    let is_too_many = reads.len() > SEEDS_MAX;
    reads.truncate(SEEDS_MAX);
    let found = together(reads).await?;
    let is_cut = is_too_many || found.iter().any(|(_, is_cut)| *is_cut);
    Ok((
        found
            .into_iter()
            .flat_map(|(conflicts, _)| conflicts)
            .collect(),
        is_cut,
    ))
}

async fn uses_of(broken: &Change, breaker: &Branch, user: &Branch) -> Result<Found, Error> {
    let id = broken.item.id.as_str();
    let is_callable = [SymbolKind::Function, SymbolKind::Method]
        .iter()
        .any(|it| it.name() == broken.item.kind);
    let relations: &[&str] = match broken.change {
        ChangeKind::Removed => relation::USES,
        // A function that is passed on is called with its old arguments.
        _ if is_callable => &[relation::CALLS, relation::IMPLEMENTS, relation::REFERENCES],
        // An import survives a new signature, and so does the mention of a type or constant.
        _ => &[relation::CALLS, relation::IMPLEMENTS],
    };
    let found = user
        .graph
        .questions
        .edges(id, Direction::In, relations, CALLS_MAX)
        .await?;
    let unseen = found.edges.into_iter().filter(|edge| {
        user.changes
            .is_unseen_use(&breaker.changes, &edge.from, &edge.relation, &edge.to)
    });
    let conflicts = unseen.map(|edge| {
        let change = user
            .changes
            .changed
            .get(&edge.from)
            .map_or(ChangeKind::Body, |it| it.change);
        let step = Step {
            from: edge.from.clone(),
            relation: edge.relation,
            to: id.to_owned(),
            via: None,
        };
        Conflict {
            symbol: broken.item.clone(),
            a: side(broken, Vec::new()),
            b: Side {
                id: edge.from,
                change,
                steps: vec![step],
            },
            confidence: rounded(edge.weight),
        }
    });
    Ok((conflicts.collect(), found.truncated))
}

pub(super) async fn overlaps(a: &Branch, b: &Branch) -> Result<Found, Error> {
    let ((from_a, is_a_cut), (from_b, is_b_cut)) =
        futures::try_join!(Box::pin(affected(a, b)), Box::pin(affected(b, a)))?;
    let is_common = |id: &str| from_a.contains_key(id) && from_b.contains_key(id);
    // Whatever depends on a meeting point is reached by both sides too, and adds nothing.
    let is_first = |route: &Route| !route.path.iter().any(|step| is_common(&step.to));
    let meetings = from_a
        .iter()
        .filter_map(|(id, own)| Some((id, own, from_b.get(id)?)));
    let meetings =
        Vec::from_iter(meetings.filter(|(_, own, theirs)| is_first(own) || is_first(theirs)));

    let mut items = a
        .graph
        .questions
        .items(meetings.iter().map(|(id, ..)| (*id).clone()).collect())
        .await?;
    let side_of = |branch: &Branch, id: &String, route: &Route| {
        let seed = route.path.last().map_or(id, |step| &step.to);
        Some(side(branch.changes.changed.get(seed)?, route.path.clone()))
    };
    let conflicts = meetings.into_iter().filter_map(|(id, own, theirs)| {
        let changed = [a, b].iter().find_map(|it| it.changes.changed.get(id));
        let symbol = changed
            .map(|it| it.item.clone())
            .or_else(|| items.remove(id))?;
        Some(Conflict {
            symbol,
            a: side_of(a, id, own)?,
            b: side_of(b, id, theirs)?,
            confidence: rounded(own.confidence * theirs.confidence),
        })
    });
    Ok((conflicts.collect(), is_a_cut || is_b_cut))
}

/// The symbols that `branch` changed by itself, and what depends on them on either side.
async fn affected(
    branch: &Branch,
    other: &Branch,
) -> Result<(HashMap<String, Route>, bool), Error> {
    let seeds = branch
        .changes
        .own_symbols(&other.changes)
        .map(|change| change.item.id.clone());
    let mut seeds = Vec::from_iter(seeds);
    let is_too_many = seeds.len() > SEEDS_MAX;
    seeds.truncate(SEEDS_MAX);
    let rules = Rules {
        relations: &[relation::CALLS, relation::IMPLEMENTS, relation::REFERENCES],
        depth: OVERLAP_DEPTH_MAX,
        limit: CALLS_MAX,
        min_confidence: 0.0,
    };
    let [own, theirs] =
        [branch, other].map(|it| Box::pin(it.graph.questions.reach(&seeds, Vec::new(), &rules)));
    let (own, theirs) = futures::try_join!(own, theirs)?;
    let is_cut = is_too_many || own.is_cut || theirs.is_cut;
    let mut routes = [own.routes, theirs.routes].concat();
    routes.extend(seeds.into_iter().map(|id| {
        (
            id,
            Route {
                confidence: 1.0,
                path: Vec::new(),
            },
        )
    }));
    // The best route of a symbol comes last, and replaces the other.
    routes.sort_by(|x, y| y.1.rank(&x.1));
    Ok((routes.into_iter().collect(), is_cut))
}
