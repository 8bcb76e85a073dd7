//! What the styles and the numbering of a Word document make of a paragraph: a heading, or an item.

use std::collections::BTreeMap;

use roxmltree::Node;

use crate::archive::Local as _;
use crate::scripts::Script;

/// Word's lists and outlines have this many levels.
const LEVELS: usize = 9;
/// How far `add` follows a Word style to those that it is based on. They may form a cycle.
const BASE_STYLES_MAX: usize = 16;

#[derive(Default)]
pub(super) struct Styles<'a> {
    /// Each of the three by its id.
    styles: BTreeMap<&'a str, Node<'a, 'a>>,
    lists: BTreeMap<&'a str, Node<'a, 'a>>,
    definitions: BTreeMap<&'a str, Node<'a, 'a>>,
    /// The last number at each level. Lists with one definition continue each other.
    counters: BTreeMap<&'a str, [Option<u32>; LEVELS]>,
}

/// The value of a setting, which Word writes as `<name val="…"/>`.
fn value<'a>(parent: Node<'a, '_>, name: &str) -> Option<&'a str> {
    parent.child(name)?.get("val")
}

impl<'a> Styles<'a> {
    pub fn new(styles: Node<'a, 'a>, numbering: Node<'a, 'a>) -> Self {
        let by_id = |root: Node<'a, 'a>, name, id| {
            BTreeMap::from_iter(root.all(name).filter_map(|it| Some((it.get(id)?, it))))
        };
        Self {
            styles: by_id(styles, "style", "styleId"),
            lists: by_id(numbering, "num", "numId"),
            definitions: by_id(numbering, "abstractNum", "abstractNumId"),
            counters: BTreeMap::new(),
        }
    }

    /// Whether a run, or its character style, is raised or lowered.
    pub fn script(&self, run: Node<'a, 'a>) -> Option<Script> {
        let setting = |name| self.chain(run).find_map(|it| value(it.child("rPr")?, name));
        match setting("vertAlign") {
            Some("superscript") => Some(Script::Raised),
            Some("subscript") => Some(Script::Lowered),
            _ => Script::of_shift(setting("position")?.parse().ok()?),
        }
    }

    /// The paragraph or run, its style, and the styles that it is based on.
    fn chain(&self, paragraph: Node<'a, 'a>) -> impl Iterator<Item = Node<'a, 'a>> {
        let base = |node: &Node<'a, 'a>| {
            let id = value(*node, "basedOn").or_else(|| value(node.child("pPr")?, "pStyle"));
            let id = id.or_else(|| value(node.child("rPr")?, "rStyle"));
            self.styles.get(id?).copied()
        };
        std::iter::successors(Some(paragraph), base).take(BASE_STYLES_MAX)
    }

    /// The ids of styles are translated, but the names of built-in ones are always English.
    pub fn heading_level(&self, paragraph: Node<'a, 'a>) -> Option<usize> {
        let level = self.chain(paragraph).find_map(|node| {
            let outline = node.child("pPr").and_then(|it| value(it, "outlineLvl"));
            let outline = outline.and_then(|it| it.parse::<u8>().ok());
            outline
                .map(|it| usize::from(it) + 1)
                .or_else(|| level_of_style(value(node, "name")?))
        });
        level.filter(|it| *it <= LEVELS)
    }

    /// Counts an item of a list, and returns its bullet or number with a space.
    pub fn marker(&mut self, paragraph: Node<'a, 'a>) -> Option<String> {
        let setting = |name| {
            let mut chain = self.chain(paragraph);
            chain.find_map(|it| value(it.child("pPr")?.child("numPr")?, name))
        };
        let list_id = setting("numId")?;
        let depth = setting("ilvl")
            .map_or(Some(0), |it| it.parse().ok())
            .filter(|it| *it < LEVELS)?;
        let list = *self.lists.get(list_id)?;
        let definition_id = value(list, "abstractNumId")?;
        let definition = *self.definitions.get(definition_id)?;
        let at = |parent: Node<'a, 'a>, depth: usize| {
            parent
                .children()
                .find(|it| it.get("ilvl").is_some_and(|it| it.parse() == Ok(depth)))
        };
        let setting = |depth, name| value(at(definition, depth)?, name);
        if matches!(setting(depth, "numFmt"), None | Some("bullet")) {
            return Some("- ".to_owned());
        }
        let restart = |depth| value(at(list, depth)?, "startOverride");
        let start = |depth| {
            restart(depth)
                .or(setting(depth, "start"))
                .and_then(|it| it.parse().ok())
        };
        // A list that restarts counts for itself. Ids of the two kinds overlap, so its key is its XML.
        let key = match list.all("startOverride").next() {
            Some(_) => &list.document().input_text()[list.range()],
            None => definition_id,
        };
        let counters = self.counters.entry(key).or_default();
        counters[depth] = counters[depth]
            .map(|it| it.saturating_add(1))
            .or(start(depth))
            .or(Some(1));
        counters[depth + 1..].fill(None);
        let mut marker = setting(depth, "lvlText")?.to_owned();
        for (depth, counter) in counters.iter().enumerate().take(depth + 1) {
            let number = spelled(
                counter.or(start(depth)).unwrap_or(1),
                setting(depth, "numFmt"),
            );
            marker = marker.replace(&format!("%{}", depth + 1), &number);
        }
        Some(marker + " ")
    }
}

/// The level of a heading in a built-in style of this name.
pub(crate) fn level_of_style(name: &str) -> Option<usize> {
    match name.trim().to_ascii_lowercase().as_str() {
        "title" => Some(1),
        name => name.strip_prefix("heading")?.trim().parse().ok(),
    }
}

fn spelled(number: u32, format: Option<&str>) -> String {
    const ONES: [&str; 10] = ["", "i", "ii", "iii", "iv", "v", "vi", "vii", "viii", "ix"];
    const TENS: [&str; 10] = ["", "x", "xx", "xxx", "xl", "l", "lx", "lxx", "lxxx", "xc"];
    let format = format.unwrap_or_default();
    let text = match (format, number as usize) {
        ("lowerLetter" | "upperLetter", number @ 1..100) => {
            let letter = char::from(b'a' + ((number - 1) % 26) as u8);
            letter.to_string().repeat(number.div_ceil(26))
        }
        ("lowerRoman" | "upperRoman", number @ 1..100) => {
            [TENS[number / 10], ONES[number % 10]].concat()
        }
        ("decimalZero", _) => format!("{number:02}"),
        _ => number.to_string(),
    };
    if format.starts_with("upper") {
        text.to_uppercase()
    } else {
        text
    }
}
