//! The bookmarks of a PDF file, which name its headings and their levels.

use std::collections::{BTreeMap, BTreeSet};

use hayro_font::hayro_syntax::Pdf;
use hayro_font::hayro_syntax::object::{Array, Dict, Object};

use super::text_string;

pub(super) struct Entry {
    pub title: String,
    /// From 1.
    pub level: usize,
    /// From 0.
    pub page: usize,
}

/// In the order of the outline. Entries that lead to no page are left out.
pub(super) fn entries(pdf: &Pdf) -> Vec<Entry> {
    let root = pdf
        .xref()
        .get::<Dict<'_>>(pdf.xref().root_id())
        .unwrap_or_default();
    let Some(first) = root
        .get::<Dict<'_>>("Outlines")
        .and_then(|it| it.get::<Dict<'_>>("First"))
    else {
        return Vec::new();
    };
    let pages = pdf.pages().iter().enumerate();
    let pages = BTreeMap::from_iter(pages.filter_map(|(at, page)| Some((number(page.raw())?, at))));
    let named = named_destinations(&root);
    let entry = |item: &Dict<'_>, level| {
        let action = || item.get::<Dict<'_>>("A")?.get::<Object<'_>>("D");
        let page = match item.get::<Object<'_>>("Dest").or_else(action)? {
            Object::String(name) => *named.get(name.as_bytes())?,
            Object::Name(name) => *named.get(&name[..])?,
            explicit => page_of(explicit)?,
        };
        let title = text_string(item.get::<Object<'_>>("Title")?.into_string()?.as_bytes());
        Some(Entry {
            title,
            level,
            page: *pages.get(&page)?,
        })
    };
    let (mut entries, mut seen, mut waiting) = (Vec::new(), BTreeSet::new(), vec![(first, 1)]);
    while let Some((item, level)) = waiting.pop() {
        if seen.insert(number(&item)) {
            entries.extend(entry(&item, level));
            waiting.extend(item.get::<Dict<'_>>("Next").map(|next| (next, level)));
            waiting.extend(
                item.get::<Dict<'_>>("First")
                    .map(|child| (child, level + 1)),
            );
        }
    }
    entries
}

fn number(object: &Dict<'_>) -> Option<u32> {
    object.obj_id().map(|id| id.obj_number)
}

/// The object number of a destination's page.
fn page_of(destination: Object<'_>) -> Option<u32> {
    let place = match destination {
        Object::Dict(holder) => holder.get::<Array<'_>>("D")?,
        other => other.into_array()?,
    };
    Some(place.raw_iter().next()?.as_obj_ref()?.obj_number)
}

fn named_destinations(root: &Dict<'_>) -> BTreeMap<Vec<u8>, u32> {
    let old = root.get::<Dict<'_>>("Dests").unwrap_or_default();
    let page = |name: &[u8]| Some((name.to_vec(), page_of(old.get(name)?)?));
    let mut named = BTreeMap::from_iter(old.keys().filter_map(|name| page(&name)));

    let tree = root
        .get::<Dict<'_>>("Names")
        .and_then(|it| it.get::<Dict<'_>>("Dests"));
    let (mut seen, mut waiting) = (BTreeSet::new(), Vec::from_iter(tree));
    while let Some(node) = waiting.pop() {
        if !seen.insert(node.data().as_ptr()) {
            continue;
        }
        waiting.extend(
            node.get::<Array<'_>>("Kids")
                .iter()
                .flat_map(Array::filter_iter::<Dict<'_>>),
        );
        let Some(mut pairs) = node.get::<Array<'_>>("Names").map(|it| it.flex_iter()) else {
            continue;
        };
        while let (Some(Object::String(name)), Some(place)) = (pairs.next(), pairs.next()) {
            named.extend(page_of(place).map(|page| (name.as_bytes().to_vec(), page)));
        }
    }
    named
}
