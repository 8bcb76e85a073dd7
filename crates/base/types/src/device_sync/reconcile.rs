//! What a device makes of its own version of a memory and a concurrent one from the hub.

use super::Version;
use crate::history::{MemoryImage, Policy, Side, merge_memory};
use crate::model::MemoryHash;
use crate::transaction::is_schema;

/// The versions differ, and what each side changed is not known.
const WHOLE: &str = "*";
const EXISTENCE: &str = "existence";

/// The last version that both sides have.
#[derive(Clone, Copy)]
pub enum Ancestor<'a> {
    /// `None` if the memory did not exist then.
    Known(Option<&'a MemoryImage>),
    /// It is an earlier change of the device, of which it has kept no copy.
    Unknown,
}

#[allow(clippy::large_enum_variant, reason = "it is used at once")]
pub enum Reconciled {
    /// `was_conflict`: the policy decided.
    Merged {
        image: Option<MemoryImage>,
        was_conflict: bool,
    },
    /// The fields that nothing decides.
    Open(Vec<String>),
}

type Versioned<'a> = (&'a Version, Option<&'a MemoryImage>);

pub fn reconcile(
    hash: MemoryHash,
    ancestor: Ancestor<'_>,
    (ours, theirs): (Versioned<'_>, Versioned<'_>),
    policy: &Policy,
) -> Reconciled {
    let take = |image: Option<&MemoryImage>| Reconciled::Merged {
        image: image.cloned(),
        was_conflict: false,
    };
    if is_purged_by(ours, theirs.0) || MemoryImage::are_same(ours.1, theirs.1) {
        return take(theirs.1);
    }
    if is_purged_by(theirs, ours.0) {
        return take(ours.1);
    }
    let ancestor = match ours.0.purged_millis == theirs.0.purged_millis {
        true => ancestor,
        false => Ancestor::Known(None),
    };
    let side = |(version, image): Versioned<'_>| Side {
        image: image.cloned(),
        millis: version.millis,
        writer: None,
    };
    let sides = (side(ours), side(theirs));
    let whole = |field: &str| match policy.choose(hash, field, (&sides.0, &sides.1)) {
        Some(side) => Reconciled::Merged {
            image: side.image.clone(),
            was_conflict: true,
        },
        None => Reconciled::Open(vec![field.to_owned()]),
    };
    let survivor = match (ours, theirs) {
        ((gone, None), (_, Some(live))) | ((_, Some(live)), (gone, None)) => Some((live, gone)),
        _ => None,
    };
    let merge = |base: Option<&MemoryImage>| {
        let merged = merge_memory(hash, base, (&sides.0, &sides.1), policy);
        match merged.is_resolved {
            true => Reconciled::Merged {
                image: merged.image,
                was_conflict: !merged.conflicts.is_empty(),
            },
            false => Reconciled::Open(merged.conflicts),
        }
    };
    let are_schemas = (ours.1.iter().chain(&theirs.1)).all(|it| is_schema(&it.memory));
    match (ancestor, survivor) {
        // Without a base, the definitions of both sides stay: losing a constraint is worse than dropping one twice.
        (Ancestor::Known(None) | Ancestor::Unknown, _)
            if are_schemas && policy.combines_schemas() =>
        {
            merge(None)
        }
        // The sweep removed it, not a person.
        (Ancestor::Known(Some(base)), Some((live, gone)))
            if base.memory.is_expired(gone.millis) && !live.same_as(base) =>
        {
            take(Some(live))
        }
        (Ancestor::Known(None), Some((live, gone)))
            if live.memory.created.millis() > gone.millis =>
        {
            take(Some(live))
        }
        // What one side forgot may be what the other has: it pushed before it was copied.
        (Ancestor::Known(None) | Ancestor::Unknown, Some(_)) => whole(EXISTENCE),
        (Ancestor::Unknown, None) => whole(WHOLE),
        (Ancestor::Known(base), _) => merge(base),
    }
}

/// A purge erases every version of a memory that was created before it.
fn is_purged_by((version, image): Versioned<'_>, other: &Version) -> bool {
    let is_older = |image: &MemoryImage| image.memory.created.millis() <= other.purged_millis;
    version.purged_millis < other.purged_millis && image.is_none_or(is_older)
}
