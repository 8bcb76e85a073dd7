//! The associations that `add` writes: from a chunk to the names in it, and within its document.
//!
//! A name is an id without a memory. Two chunks that link to the same name are two steps apart.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::spans::{Certainty, find_names, name_words};
use super::stop_words::is_stop_word;
use crate::model::{MemoryId, Relation, Unit};

/// The start of the id of every name.
pub const NAME_PREFIX: &str = "name:";
/// Longest name, in bytes of UTF-8 after normalisation.
pub const NAME_BYTES_MAX: usize = 256;
/// Links to extracted names from one chunk. The strongest are kept, and of equals the first.
pub const LINKS_MAX: usize = 64;
/// Links to supplied names from one chunk.
pub const SUPPLIED_LINKS_MAX: usize = 192;
/// Names that are looked up for one query.
pub const QUERY_NAMES_MAX: usize = 24;
/// Words of a name that is guessed in a query without capitals, at most.
const GUESSED_WORDS_MAX: usize = 4;

/// The relation of links that come from the title.
pub const ABOUT: &str = "about";
pub(super) const MENTIONS: &str = "mentions";

const TITLE_WEIGHT: f64 = 1.0;
/// "Salem" in the title "Salem, Oregon".
const TITLE_HEAD_WEIGHT: f64 = 0.5;
/// A name within a title.
const TITLE_NAME_WEIGHT: f64 = 0.25;
pub const MENTION_WEIGHT: f64 = 0.125;
const INITIAL_WEIGHT: f64 = 0.125;
const PART_WEIGHT: f64 = 0.031_25;
const NEXT_WEIGHT: f64 = 0.25;
const PART_OF_WEIGHT: f64 = 0.031_25;

/// An association from a chunk to a name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NameLink {
    pub id: MemoryId,
    pub relation: Relation,
    pub weight: Unit,
}

/// The id of a name, whatever its case, diacritics, punctuation and leading article. `None` if it
/// has no word or exceeds [`NAME_BYTES_MAX`].
#[must_use]
pub fn name_id(name: &str) -> Option<MemoryId> {
    id_of(&name_words(name))
}

fn id_of(words: &[String]) -> Option<MemoryId> {
    let name = match words {
        [article, rest @ ..] if !rest.is_empty() && matches!(&**article, "the" | "a" | "an") => {
            rest
        }
        _ => words,
    };
    let name = name.join(" ");
    let fits = (1..=NAME_BYTES_MAX).contains(&name.len());
    fits.then(|| MemoryId::new(format!("{NAME_PREFIX}{name}")).ok())?
}

/// Links to the title and to the capitalised names in the text: one per name, the strongest first.
#[must_use]
pub fn links(title: &str, text: &str) -> Vec<NameLink> {
    let mut links = Links::to_title(title);
    find_names(text, |name, certainty| {
        let weight = match certainty {
            Certainty::Whole => MENTION_WEIGHT,
            Certainty::Initial => INITIAL_WEIGHT,
            Certainty::Part => PART_WEIGHT,
        };
        links.add(id_of(name), MENTIONS, weight);
    });
    links.strongest(LINKS_MAX)
}

/// As [`links`], with the caller's entities and triples (subject, predicate, object) in place of the
/// names in the text. An object is linked under its predicate.
#[must_use]
pub fn supplied_links(title: &str, entities: &[String], triples: &[[String; 3]]) -> Vec<NameLink> {
    let mut links = Links::to_title(title);
    for [subject, predicate, object] in triples {
        let relation = Some(predicate.trim()).filter(|name| Relation::is_name(name));
        links.add(name_id(subject), MENTIONS, MENTION_WEIGHT);
        links.add(
            name_id(object),
            relation.unwrap_or(MENTIONS),
            MENTION_WEIGHT,
        );
    }
    for entity in entities {
        links.add(name_id(entity), MENTIONS, MENTION_WEIGHT);
    }
    links.strongest(SUPPLIED_LINKS_MAX)
}

/// The association from a chunk to the next one of its document.
#[must_use]
pub fn next_link() -> (Relation, Unit) {
    link("next", NEXT_WEIGHT)
}

/// The association from a chunk to its document.
#[must_use]
pub fn part_of_link() -> (Relation, Unit) {
    link("part_of", PART_OF_WEIGHT)
}

fn link(relation: &str, weight: f64) -> (Relation, Unit) {
    (
        Relation::new(relation).expect("a valid relation"),
        Unit::from_f64(weight).expect("a weight in [0, 1]"),
    )
}

/// The names that a query may hold. If capitals mark none, any few adjacent words may be one.
#[must_use]
pub fn query_names(query: &str) -> Vec<MemoryId> {
    let mut names = Links::default();
    let mut is_capitalised = false;
    find_names(query, |name, certainty| {
        is_capitalised |= certainty == Certainty::Whole;
        if certainty != Certainty::Part {
            names.add(id_of(name), MENTIONS, MENTION_WEIGHT);
        }
    });
    if !is_capitalised {
        let words = name_words(query);
        let spans = (1..=GUESSED_WORDS_MAX).flat_map(|length| words.windows(length));
        let is_bare =
            |span: &&[String]| !is_stop_word(&span[0]) && !is_stop_word(&span[span.len() - 1]);
        for span in spans.filter(is_bare).take(QUERY_NAMES_MAX) {
            names.add(id_of(span), MENTIONS, MENTION_WEIGHT);
        }
    }
    let names = names.strongest(QUERY_NAMES_MAX);
    names.into_iter().map(|link| link.id).collect()
}

/// The strongest link to each name, with the order in which the names were first seen.
#[derive(Default)]
struct Links(BTreeMap<MemoryId, (usize, Relation, Unit)>);

impl Links {
    fn to_title(title: &str) -> Self {
        let mut links = Self::default();
        let bare = without_qualifier(title);
        links.add(name_id(title), ABOUT, TITLE_WEIGHT);
        links.add(name_id(bare), ABOUT, TITLE_WEIGHT);
        if let Some((head, _)) = bare.split_once(", ") {
            links.add(name_id(head), ABOUT, TITLE_HEAD_WEIGHT);
        }
        find_names(title, |name, certainty| match certainty {
            Certainty::Whole => links.add(id_of(name), ABOUT, TITLE_NAME_WEIGHT),
            Certainty::Initial | Certainty::Part => links.add(id_of(name), ABOUT, PART_WEIGHT),
        });
        links
    }

    fn add(&mut self, id: Option<MemoryId>, relation: &str, weight: f64) {
        let Some(id) = id else { return };
        let (relation, weight) = link(relation, weight);
        match self.0.get_mut(&id) {
            Some(known) if known.2 >= weight => {}
            Some(known) => *known = (known.0, relation, weight),
            None => drop(self.0.insert(id, (self.0.len(), relation, weight))),
        }
    }

    fn strongest(self, count_max: usize) -> Vec<NameLink> {
        let mut links: Vec<_> = self.0.into_iter().collect();
        links.sort_by_key(|(_, (order, _, weight))| (Reverse(*weight), *order));
        let links = links.into_iter().take(count_max);
        links
            .map(|(id, (_, relation, weight))| NameLink {
                id,
                relation,
                weight,
            })
            .collect()
    }
}

/// "Mercury" of "Mercury (planet)".
fn without_qualifier(title: &str) -> &str {
    let inner = title.trim_end().strip_suffix(')');
    let split = inner.and_then(|inner| inner.rsplit_once('('));
    split.map_or(title, |(bare, _)| bare)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bare(id: &MemoryId) -> &str {
        id.as_str().strip_prefix(NAME_PREFIX).expect("a name")
    }

    fn shown(links: &[NameLink]) -> Vec<String> {
        let show = |link: &NameLink| {
            format!(
                "{} {} {}",
                link.relation,
                bare(&link.id),
                link.weight.to_f64()
            )
        };
        links.iter().map(show).collect()
    }

    #[test]
    fn spellings_of_a_name_have_one_id() {
        for name in [
            "The Café Müller",
            "cafe  muller",
            "CAFÉ-MÜLLER's",
            "{Cafe} Muller.",
        ] {
            assert_eq!(name_id(name).expect(name).as_str(), "name:cafe muller");
        }
        assert_eq!(name_id(" ?! "), None);
        assert_eq!(name_id(&"x".repeat(NAME_BYTES_MAX + 1)), None);
    }

    #[test]
    fn names_are_found_by_their_capitals() {
        for (text, expected) in [
            ("It was signed by Ada Lovelace in 1843.", "ada lovelace"),
            (
                "However, Lovelace's notes survive. They are long.",
                "lovelace",
            ),
            (
                "Babbage agreed. Yesterday Lovelace did.",
                "babbage|lovelace",
            ),
            ("Engines are loud, as engines are.", ""),
            ("at the Bank of England", "bank of england|bank|england"),
            ("by J. S. Bach. Then I left", "j s bach|s bach|j s"),
            (
                "on Apollo 11, from Houston\nTexas",
                "apollo 11|apollo|houston|texas",
            ),
            ("в городе Москва", "москва"),
        ] {
            let links = links("", text);
            let names: Vec<_> = links.iter().map(|link| bare(&link.id)).collect();
            assert_eq!(names.join("|"), expected, "{text}");
        }
    }

    #[test]
    fn the_title_weighs_more_than_a_mention() {
        assert_eq!(
            shown(&links(
                "Salem, Oregon (city)",
                "It lies in Oregon, south of Portland."
            )),
            [
                "about salem oregon city 1",
                "about salem oregon 1",
                "about salem 0.5",
                "about oregon 0.25",
                "mentions portland 0.125"
            ]
        );
    }

    #[test]
    fn supplied_names_replace_extracted_ones() {
        let triples = [["tea", "grows in", "Assam"], ["tea", "", "leaves"]];
        let triples = triples.map(|triple| triple.map(String::from));
        assert_eq!(
            shown(&supplied_links(
                "Tea",
                &["assam".into(), "caffeine".into()],
                &triples
            )),
            [
                "about tea 1",
                "grows in assam 0.125",
                "mentions leaves 0.125",
                "mentions caffeine 0.125"
            ]
        );
    }

    #[test]
    fn links_are_bounded_and_keep_the_title() {
        let text: String = (0..1_000).map(|n| format!("see Name{n}, ")).collect();
        let links = links("List", &text);
        assert_eq!(links.len(), LINKS_MAX);
        assert_eq!(shown(&links[..2]), ["about list 1", "mentions name0 0.125"]);
    }

    #[test]
    fn a_query_without_capitals_has_names_too() {
        let names = |query| {
            query_names(query)
                .iter()
                .map(bare)
                .collect::<Vec<_>>()
                .join("|")
        };
        assert_eq!(names("Who taught Ada Lovelace?"), "ada lovelace");
        assert_eq!(names("who is ada lovelace"), "ada|lovelace|ada lovelace");
    }

    proptest! {
        #[test]
        fn any_text_gives_distinct_links_of_positive_weight(
            title in any::<String>(),
            text in "(Ab|É|of|the|The|1|J|[ .,'(\n-]){0,80}",
        ) {
            let links = links(&title, &text);
            let ids: std::collections::BTreeSet<_> = links.iter().map(|link| &link.id).collect();
            prop_assert_eq!(ids.len(), links.len());
            prop_assert!(links.iter().all(|link| link.weight > Unit::ZERO));
            prop_assert!(query_names(&text).len() <= QUERY_NAMES_MAX);
        }
    }
}
