//! From a symbol as a person writes it to its definition.

use engram_proto::v1::Memory;
use engram_types::filter::quoted;

use super::limits::{CANDIDATES_MAX, NAMESAKES_MAX, SYMBOL_BYTES_MAX};
use super::reads::equals;
use super::{Error, Index, Item, Questions};
use crate::schema::{self, ID_BYTES_MAX, IndexState, Language, property};

const SUGGESTIONS: usize = 5;
/// Of 1, for equal names.
const SIMILARITY_MIN: f64 = 0.5;
/// Characters of a misspelt name that are assumed to be right.
const PREFIX_CHARACTERS: [usize; 2] = [2, 5];

/// The words of a name or a path: `auth`, `Service`, `login` for `auth::Service.login()`.
fn parts(text: &str) -> Vec<&str> {
    let parts = text.trim_end_matches("()").split([':', '.', '/']);
    parts.filter(|part| !part.is_empty()).collect()
}

/// Whether all the words occur in the item's path and qualified name, in their order.
fn fits(item: &Item, words: &[&str]) -> bool {
    let own = [parts(&item.path), parts(&item.details.qualified)].concat();
    // A crate's directory has `-` where its name has `_`.
    let mut own = own.into_iter().map(|part| part.replace('-', "_"));
    let mut words = words.iter().filter(|word| **word != "crate");
    words.all(|word| own.any(|part| part == word.replace('-', "_")))
}

/// Whether the text begins with the path of an indexed kind of file, as ids and `PATH:LINE` do.
fn begins_with_path(text: &str) -> bool {
    Language::of_path(schema::file_id_of(text)).is_some_and(|it| !it.is_manifest())
}

impl Questions {
    /// The one file or symbol that `text` names. With an id, this takes one read.
    pub(crate) async fn lookup(&self, text: &str) -> Result<(Index, Item), Error> {
        let text = text.trim().trim_start_matches("./");
        super::error::within("the length of the symbol", text.len(), 1, SYMBOL_BYTES_MAX)?;
        let mut ids = vec![IndexState::ID.to_owned()];
        ids.extend((text.len() <= ID_BYTES_MAX).then(|| text.to_owned()));
        let by_id = async {
            let memories = self.get(ids).await?;
            let state = memories.iter().find(|it| it.id == IndexState::ID);
            let index = self.index_of(state.map(IndexState::from_memory))?;
            Ok::<_, Error>((index, memories.iter().find_map(Item::live)))
        };
        // Started early where it is almost surely needed. Its failure counts only if it is.
        let by_name = async {
            Ok(match begins_with_path(text) {
                true => None,
                false => Some(self.named(text).await),
            })
        };
        let ((index, item), named) = futures::try_join!(by_id, by_name)?;
        if let Some(item) = item {
            return Ok((index, item));
        }
        if let Some(item) = self.at_line(text).await? {
            return Ok((index, item));
        }
        let (memories, has_more) = match named {
            Some(named) => named?,
            None => self.named(text).await?,
        };
        let mut candidates = Vec::from_iter(memories.iter().map(Item::new));
        let name = text.to_owned();
        match (candidates.len(), has_more) {
            (1, false) => Ok((index, candidates.remove(0))),
            (0, false) => Err(Error::UnknownSymbol {
                name,
                similar: self.similar(text).await?,
            }),
            (count, _) => {
                candidates.truncate(CANDIDATES_MAX);
                let has_more = has_more || count > CANDIDATES_MAX;
                Err(Error::AmbiguousSymbol {
                    name,
                    candidates,
                    has_more,
                })
            }
        }
    }

    /// The innermost definition at `PATH:LINE`.
    async fn at_line(&self, text: &str) -> Result<Option<Item>, Error> {
        let Some((path, Ok(line))) = text
            .rsplit_once(':')
            .map(|(path, line)| (path, line.parse::<u32>()))
        else {
            return Ok(None);
        };
        let (file, start, end) = (
            equals(property::PATH, path),
            property::START_LINE,
            property::END_LINE,
        );
        let test = format!("{file} and property.{start} <= {line} and property.{end} >= {line}");
        let (around, _) = self.list(&test, NAMESAKES_MAX).await?;
        let size = |item: &Item| {
            (
                !item.is_symbol(),
                item.end_line.saturating_sub(item.start_line),
            )
        };
        Ok(around.iter().map(Item::new).min_by_key(size))
    }

    /// The definitions that a name fits, and whether there may be more.
    pub(crate) async fn named(&self, text: &str) -> Result<(Vec<Memory>, bool), Error> {
        let words = parts(text);
        let Some(last) = words.last() else {
            return Ok((Vec::new(), false));
        };
        if words.len() > 1 {
            let tests = [
                equals(property::QUALIFIED, &words.join(".")),
                equals(property::PATH, text),
            ];
            let exact = self.list(&tests.join(" or "), NAMESAKES_MAX).await?;
            if !exact.0.is_empty() {
                return Ok(exact);
            }
        }
        let file_name = text.rsplit('/').next().unwrap_or(text);
        let tests = [last, &file_name].map(|name| equals(property::NAME, name));
        let (mut memories, has_more) = self.list(&tests.join(" or "), NAMESAKES_MAX).await?;
        memories.retain(|memory| fits(&Item::new(memory), &words));
        Ok((memories, has_more))
    }

    /// Definitions whose names begin alike or share a word, the most similar first.
    async fn similar(&self, text: &str) -> Result<Vec<Item>, Error> {
        let is_file = Language::of_path(text).is_some();
        let name = match is_file {
            true => schema::file_id_of(text).rsplit('/').next(),
            false => parts(text).pop(),
        };
        let name = name.unwrap_or(text);
        let mut memories = Vec::new();
        for characters in PREFIX_CHARACTERS {
            memories.extend(
                self.list(&begins_like(name, characters), NAMESAKES_MAX)
                    .await?
                    .0,
            );
        }
        // Without a keyword index there are fewer suggestions, and the error stays the same.
        let hits = self.keyword_hits(name, CANDIDATES_MAX).await?;
        memories.extend(hits.into_iter().map(|(memory, _)| memory));

        let wanted = name.to_lowercase();
        let scored = memories.iter().map(Item::new).map(|item| {
            let own = item.details.name.to_lowercase();
            let similarity = strsim::normalized_damerau_levenshtein(&own, &wanted);
            let floor = if own.contains(&wanted) {
                SIMILARITY_MIN
            } else {
                0.0
            };
            (similarity.max(floor), item)
        });
        let mut scored =
            Vec::from_iter(scored.filter(|(similarity, _)| *similarity >= SIMILARITY_MIN));
        scored.sort_by(|a, b| b.0.total_cmp(&a.0).then_with(|| a.1.id.cmp(&b.1.id)));
        scored.dedup_by(|a, b| a.1.id == b.1.id);
        Ok(scored
            .into_iter()
            .take(SUGGESTIONS)
            .map(|(_, item)| item)
            .collect())
    }
}

/// A test for names with the same beginning, whose first letter is in either case.
fn begins_like(name: &str, characters: usize) -> String {
    let first = String::from_iter(name.chars().take(1));
    let rest = String::from_iter(name.chars().take(characters).skip(1));
    let ranges = [first.to_lowercase(), first.to_uppercase()].map(|first| {
        let from = format!("{first}{rest}");
        let (key, to) = (property::NAME, format!("{from}{}", char::MAX));
        format!(
            "property.{key} >= {} and property.{key} < {}",
            quoted(&from),
            quoted(&to)
        )
    });
    ranges.join(" or ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qualifiers_are_directories_modules_and_types_in_their_order() {
        let mut item = Item {
            path: "my-app/src/auth.rs".into(),
            ..Item::default()
        };
        item.details.qualified = "Service.login".into();
        for text in [
            "login()",
            "auth.rs:login",
            "my_app::auth::Service::login",
            "crate::auth::Service.login",
        ] {
            assert!(fits(&item, &parts(text)), "{text}");
        }
        for text in ["Other.login", "Service.auth.login", "aut.login"] {
            assert!(!fits(&item, &parts(text)), "{text}");
        }
    }
}
