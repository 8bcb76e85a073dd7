//! Cuts the result of a read into pages.
//!
//! Entities come in the order of their creation. Each relation goes with the first of its ends, so
//! that a page is useful alone, and those without an entity come last. A cursor names a position and
//! not a count, so writes between two pages do not shift the other records.

use std::collections::HashMap;

use schemars::JsonSchema;
use serde::Serialize;

use super::records::{Entity, Relation, Stored};
use crate::error::Error;
use crate::tools::json_bytes;

/// What indented JSON adds to a page with its cursor, and to the texts of each part.
const PAGE_OVERHEAD: usize = 160;
const RECORD_OVERHEAD: usize = 88;
const OBSERVATION_OVERHEAD: usize = 10;
/// The parts of an entity below this are its observations, and those above are relations.
const FIRST_RELATION: u128 = 1 << 32;

#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Page {
    entities: Vec<Entity>,
    relations: Vec<Relation>,
    /// Present if there is more: pass it as cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_cursor: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    /// The rank of an entity.
    entity: u128,
    part: u128,
}

impl Position {
    /// An empty cursor is the beginning.
    pub fn parse(cursor: &str) -> Result<Self, Error> {
        let parse = || {
            let (entity, part) = cursor.split_once('.')?;
            Some(Self {
                entity: u128::from_str_radix(entity, 16).ok()?,
                part: u128::from_str_radix(part, 16).ok()?,
            })
        };
        match cursor {
            "" => Ok(Self::default()),
            _ => parse().ok_or_else(Error::bad_cursor),
        }
    }

    fn cursor(self) -> String {
        format!("{:x}.{:x}", self.entity, self.part)
    }
}

enum Item {
    Entity(Entity),
    Relation(Stored<Relation>),
}

/// The page that begins at `start`. It has at least one record, and so exceeds `bytes` only if a
/// single name or observation does.
pub(super) fn cut(
    entities: Vec<Stored<Entity>>,
    relations: Vec<Stored<Relation>>,
    start: Position,
    bytes: usize,
) -> Page {
    let (mut page, mut relations_in_page) = (Page::default(), Vec::new());
    let mut room = bytes.saturating_sub(PAGE_OVERHEAD);
    for (index, (position, item)) in items(entities, relations, start).into_iter().enumerate() {
        let size = item.size();
        if size > room && index > 0 {
            page.next_cursor = Some(position.cursor());
            break;
        }
        match item {
            Item::Relation(stored) => relations_in_page.push(stored),
            Item::Entity(mut entity) => {
                let kept = observations_within(&entity, room).max(1);
                let is_split = kept < entity.observations.len();
                entity.observations.truncate(kept);
                page.entities.push(entity);
                if is_split {
                    let part = position.part + kept as u128;
                    page.next_cursor = Some(Position { part, ..position }.cursor());
                    break;
                }
            }
        }
        room = room.saturating_sub(size);
    }
    relations_in_page.sort_by_key(|stored| stored.rank);
    page.relations = relations_in_page.into_iter().map(|it| it.record).collect();
    page
}

/// Whether [`cut`] divides the entity among pages of this size.
pub(super) fn is_divided(entity: &Entity, bytes: usize) -> bool {
    observations_within(entity, bytes.saturating_sub(PAGE_OVERHEAD)) < entity.observations.len()
}

/// Everything from `start` on, in order.
fn items(
    entities: Vec<Stored<Entity>>,
    relations: Vec<Stored<Relation>>,
    start: Position,
) -> Vec<(Position, Item)> {
    let ranks: HashMap<&str, u128> = (entities.iter())
        .map(|stored| (stored.record.name.as_str(), stored.rank))
        .collect();
    let mut items = Vec::from_iter(relations.into_iter().map(|stored| {
        let rank = |name: &str| ranks.get(name).copied().unwrap_or(u128::MAX);
        let position = Position {
            entity: rank(&stored.record.from).min(rank(&stored.record.to)),
            part: FIRST_RELATION + stored.rank,
        };
        (position, Item::Relation(stored))
    }));
    for stored in entities {
        let (mut entity, mut part) = (stored.record, 0);
        if stored.rank == start.entity && start.part < FIRST_RELATION {
            part = start.part;
            let shown = entity.observations.len().min(part as usize);
            entity.observations.drain(..shown);
        }
        let position = Position {
            entity: stored.rank,
            part,
        };
        items.push((position, Item::Entity(entity)));
    }
    items.retain(|(position, _)| *position >= start);
    items.sort_by_key(|(position, _)| *position);
    items
}

impl Item {
    fn size(&self) -> usize {
        match self {
            Self::Entity(entity) => head_size(entity) + observation_sizes(entity).sum::<usize>(),
            Self::Relation(Stored { record, .. }) => {
                let texts = [&record.from, &record.to, &record.relation_type];
                RECORD_OVERHEAD + texts.into_iter().map(json_bytes).sum::<usize>()
            }
        }
    }
}

fn head_size(entity: &Entity) -> usize {
    RECORD_OVERHEAD + json_bytes(&entity.name) + json_bytes(&entity.entity_type)
}

fn observation_sizes(entity: &Entity) -> impl Iterator<Item = usize> {
    (entity.observations.iter()).map(|text| OBSERVATION_OVERHEAD + json_bytes(text))
}

fn observations_within(entity: &Entity, room: usize) -> usize {
    let mut used = head_size(entity);
    let fitting = observation_sizes(entity).take_while(|size| {
        used += size;
        used <= room
    });
    fitting.count()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::tools::pretty;

    fn stored<T>(rank: usize, record: T) -> Stored<T> {
        Stored {
            record,
            rank: (1 << 82) + rank as u128,
            version: 1,
        }
    }

    fn entity(number: usize, observations: Vec<String>) -> Stored<Entity> {
        let entity = Entity {
            name: format!("e{number}"),
            entity_type: "t".into(),
            observations,
        };
        stored(number, entity)
    }

    fn relation(number: usize, from: usize, to: usize) -> Stored<Relation> {
        let relation = Relation {
            from: format!("e{from}"),
            to: format!("e{to}"),
            relation_type: format!("r{number:03}"),
        };
        stored(number, relation)
    }

    proptest! {
        #[test]
        fn pages_are_bounded_and_hold_everything_once(
            texts in prop::collection::vec(prop::collection::vec("[a\"\né]{0,30}", 0..20), 0..8),
            ends in prop::collection::vec((0..10_usize, 0..10_usize), 0..30),
            bytes in 400..3_000_usize,
        ) {
            let entities = texts.into_iter().enumerate().map(|(at, texts)| entity(at, texts));
            let entities = Vec::from_iter(entities);
            let relations = ends.iter().enumerate().map(|(at, ends)| relation(at, ends.0, ends.1));
            let relations = Vec::from_iter(relations);
            let (mut all, mut cursor) = (Page::default(), Some(String::new()));
            while let Some(start) = cursor {
                let start = Position::parse(&start).unwrap();
                let page = cut(entities.clone(), relations.clone(), start, bytes);
                prop_assert!(pretty(&page).len() <= bytes);
                for entity in page.entities {
                    match all.entities.last_mut().filter(|last| last.name == entity.name) {
                        Some(last) => last.observations.extend(entity.observations),
                        None => all.entities.push(entity),
                    }
                }
                all.relations.extend(page.relations);
                cursor = page.next_cursor;
            }
            all.relations.sort_by(|a, b| a.relation_type.cmp(&b.relation_type));
            let entities = Vec::from_iter(entities.into_iter().map(|it| it.record));
            prop_assert_eq!(all.entities, entities);
            let relations = Vec::from_iter(relations.into_iter().map(|it| it.record));
            prop_assert_eq!(all.relations, relations);
        }
    }

    #[test]
    fn a_result_that_fits_has_the_order_of_creation_and_no_cursor() {
        let entities = vec![entity(1, vec![]), entity(0, vec![])];
        let relations = vec![relation(2, 0, 1), relation(0, 8, 9), relation(1, 1, 1)];
        let page = cut(entities, relations, Position::default(), 4_096);
        assert!(page.entities.iter().map(|it| &*it.name).eq(["e0", "e1"]));
        let types = page.relations.iter().map(|it| &*it.relation_type);
        assert!(types.eq(["r000", "r001", "r002"]));
        assert!(!pretty(&page).contains("nextCursor"));
    }

    #[test]
    fn a_deletion_between_pages_skips_nothing_else() {
        let entities = Vec::from_iter((0..3).map(|at| entity(at, vec!["x".repeat(500)])));
        let first = cut(entities.clone(), vec![], Position::default(), 1_000);
        let start = Position::parse(&first.next_cursor.unwrap()).unwrap();
        let second = cut(entities[1..].to_vec(), vec![], start, 1_000);
        assert_eq!(second.entities[0].name, "e1");
    }

    #[test]
    fn an_observation_larger_than_a_page_is_returned_whole() {
        let entities = vec![entity(0, vec!["x".repeat(5_000), "y".into()])];
        let page = cut(entities, vec![], Position::default(), 1_000);
        assert_eq!(page.entities[0].observations, ["x".repeat(5_000)]);
        assert!(page.next_cursor.is_some());
    }

    #[test]
    fn a_made_up_cursor_is_refused() {
        for cursor in ["2", "a.", "page.two", "1.2.3"] {
            assert!(Position::parse(cursor).is_err(), "{cursor}");
        }
    }
}
