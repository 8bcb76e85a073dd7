//! MathML: the equations of HTML and EPUB. An attribute is a child whose name begins with `@`.

use super::Element;
use super::row::Row;

fn text(element: &Element) -> String {
    Row::text_of(Some(element), write)
}

fn arguments(parent: &Element) -> impl Iterator<Item = &Element> {
    let is_argument = |it: &&Element| !it.name.is_empty() && !it.name.starts_with('@');
    parent.children.iter().filter(is_argument)
}

pub(super) fn write(element: &Element, row: &mut Row) {
    let part = |at: usize| Row::text_of(arguments(element).nth(at), write);
    let attribute = |name: &str| element.child(name).map(Element::value);
    match element.name.as_str() {
        "" => row.plain(element.text.trim_ascii()),
        "mi" | "mo" | "mtext" | "ms" if arguments(element).next().is_none() => {
            let value = element.value().replace('\n', " ");
            let name = value.trim_ascii();
            match name.chars().filter(|it| it.is_alphabetic()).count() {
                0 | 1 if element.name != "mtext" => row.plain(name),
                _ => row.word(&value),
            }
        }
        "mspace" | "sep" => row.word(""),
        "mfrac" if attribute("@linethickness").is_some_and(|it| is_zero(&it)) => {
            row.stack(part(0), part(1));
        }
        "mfrac" => row.fraction(&part(0), &part(1)),
        "msub" => row.scripts(&part(0), &part(1), ""),
        "msup" => row.scripts(&part(0), "", &part(1)),
        "msubsup" | "munderover" => row.scripts(&part(0), &part(1), &part(2)),
        "munder" => row.under(&part(0), &part(1)),
        "mover" => row.over(&part(0), &part(1)),
        "mmultiscripts" => multiscripts(element, row),
        "msqrt" => row.root("", &Row::text_of(Some(element), write_children)),
        "mroot" => row.root(&part(1), &part(0)),
        "mfenced" => {
            row.plain(attribute("@open").as_deref().unwrap_or("("));
            let separators = attribute("@separators").unwrap_or_else(|| ",".to_owned());
            let (mut separators, mut separator) = (separators.chars(), None);
            for (at, item) in arguments(element).enumerate() {
                if at > 0 {
                    separator = separators.find(|it| !it.is_whitespace()).or(separator);
                    row.plain(&String::from_iter(separator.into_iter().chain([' '])));
                }
                write(item, row);
            }
            row.plain(attribute("@close").as_deref().unwrap_or(")"));
        }
        "mtable" => row.matrix(arguments(element).map(|it| arguments(it).map(text).collect())),
        // The others are alternatives to the first.
        "maction" => arguments(element).take(1).for_each(|it| write(it, row)),
        // Content markup names its operator with an empty element.
        "apply" => {
            let name = Some(part(0)).filter(|it| !it.is_empty());
            let name = name.or_else(|| Some(arguments(element).next()?.name.clone()));
            let operands = Vec::from_iter(arguments(element).skip(1).map(text));
            row.call(&name.unwrap_or_default(), &operands.join(", "));
        }
        "annotation" | "annotation-xml" | "mphantom" => {}
        name if name.starts_with('@') => {}
        _ => write_children(element, row),
    }
}

fn write_children(element: &Element, row: &mut Row) {
    element.children.iter().for_each(|it| write(it, row));
}

fn is_zero(length: &str) -> bool {
    let number = length.trim().trim_end_matches(char::is_alphabetic);
    number.parse::<f64>() == Ok(0.0)
}

/// The base has pairs of a lower and an upper script after it, and then those before it.
fn multiscripts(element: &Element, row: &mut Row) {
    let mut parts = arguments(element);
    let base = Row::text_of(parts.next(), write);
    let after =
        Vec::from_iter((parts.by_ref().take_while(|it| it.name != "mprescripts")).map(text));
    let before = Vec::from_iter(parts.map(text));
    let joined = |scripts: &[String], first: usize| {
        let scripts = scripts.iter().skip(first).step_by(2).map(String::as_str);
        Vec::from_iter(scripts.filter(|it| !it.is_empty())).join(" ")
    };
    let mut inner = Row::default();
    inner.scripts(&base, &joined(&after, 0), &joined(&after, 1));
    match before.is_empty() {
        true => row.word(&inner.finish()),
        false => row.prescripts(&inner.finish(), &joined(&before, 0), &joined(&before, 1)),
    }
}
