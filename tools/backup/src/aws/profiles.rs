//! The format of `~/.aws/config` and `~/.aws/credentials`: INI with one level of nesting by indentation.

use std::collections::BTreeMap;

/// The keys of one section, in lower case. A nested key is stored as `parent.key`.
pub type Section = BTreeMap<String, String>;

/// Sections by name, with single spaces between its words. The error is the number of a malformed line.
pub fn parse(text: &str) -> Result<BTreeMap<String, Section>, usize> {
    let mut sections = BTreeMap::<String, Section>::new();
    let mut current = None;
    // The last top-level key and its indentation.
    let mut parent: Option<(String, usize)> = None;
    for (number, raw) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let line = raw.trim();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some(header) = line.strip_prefix('[') {
            let (name, _) = header.split_once(']').ok_or(number)?;
            let words = name.split_whitespace().map(|word| word.trim_matches('"'));
            let name = words.collect::<Vec<_>>().join(" ");
            sections.entry(name.clone()).or_default();
            (current, parent) = (Some(name), None);
            continue;
        }
        let section = current.as_ref().and_then(|name| sections.get_mut(name));
        let section = section.ok_or(number)?;
        let indentation = raw.len() - raw.trim_start().len();
        let outer = parent.as_ref().filter(|(_, outer)| indentation > *outer);
        let (key, value) = match (line.split_once(['=', ':']), outer) {
            (Some((key, value)), _) => (key.trim().to_ascii_lowercase(), value.trim()),
            // A continuation line. No value that is used here has one.
            (None, Some(_)) => continue,
            (None, None) => return Err(number),
        };
        let key = match outer {
            Some((outer, _)) => format!("{outer}.{key}"),
            None => {
                parent = Some((key.clone(), indentation));
                key
            }
        };
        if !value.is_empty() {
            section.insert(key, value.to_owned());
        }
    }
    Ok(sections)
}
