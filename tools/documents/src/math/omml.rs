//! Office Math Markup Language: the equations of Word and RTF files.

use super::Element;
use super::row::{BRACES, Row};

fn text(element: &Element) -> String {
    Row::text_of(Some(element), write)
}

fn all<'a>(parent: &'a Element, name: &'a str) -> impl Iterator<Item = &'a Element> {
    parent.children.iter().filter(move |it| it.name == name)
}

/// Some programs write the name of a function as a mere run before its argument.
fn is_name(run: &str) -> bool {
    run == "ln" || (run.len() > 2 && run.bytes().all(|it| it.is_ascii_lowercase()))
}

pub(super) fn write(element: &Element, row: &mut Row) {
    let part = |name: &str| Row::text_of(element.child(name), write);
    let settings = element.children.iter().find(|it| it.name.ends_with("Pr"));
    let setting = |name: &str, default: &str| {
        let value = settings.and_then(|it| it.child(name)).map(Element::value);
        value.as_deref().unwrap_or(default).trim().to_owned()
    };
    let is_on =
        |name: &str, default: &str| !matches!(&*setting(name, default), "0" | "off" | "false");
    let unless = |hidden: &str, name: &str| match is_on(hidden, "off") {
        true => String::new(),
        false => part(name),
    };
    match element.name.as_str() {
        "" if is_name(&element.text) => row.word(&element.text),
        "" => row.plain(&element.text),
        "f" if setting("type", "") == "noBar" => row.stack(part("num"), part("den")),
        "f" => row.fraction(&part("num"), &part("den")),
        "sSub" | "sSup" | "sSubSup" => row.scripts(&part("e"), &part("sub"), &part("sup")),
        "sPre" => row.prescripts(&part("e"), &part("sub"), &part("sup")),
        "rad" => row.root(&unless("degHide", "deg"), &part("e")),
        "nary" => {
            let sign = Some(setting("chr", "")).filter(|it| !it.is_empty());
            let (lower, upper) = (unless("subHide", "sub"), unless("supHide", "sup"));
            row.scripts(sign.as_deref().unwrap_or("∫"), &lower, &upper);
            row.plain(" ");
            all(element, "e").for_each(|it| write(it, row));
        }
        "d" => {
            row.plain(&setting("begChr", "("));
            let separator = setting("sepChr", "|");
            for (at, item) in all(element, "e").enumerate() {
                match separator.as_str() {
                    _ if at == 0 => {}
                    "" => row.word(""),
                    "," => row.plain(", "),
                    other => row.plain(other),
                }
                write(item, row);
            }
            row.plain(&setting("endChr", ")"));
        }
        "m" => row.matrix(all(element, "mr").map(|it| all(it, "e").map(text).collect())),
        "eqArr" => {
            // An ampersand aligns the lines.
            let lines = all(element, "e").map(|it| text(it).replace('&', ""));
            row.word(&Vec::from_iter(lines).join("; "));
        }
        "func" => row.call(&part("fName"), &part("e")),
        "acc" => row.over(&part("e"), &setting("chr", "\u{302}")),
        "bar" if setting("pos", "") == "top" => row.over(&part("e"), "¯"),
        "bar" => row.under(&part("e"), "_"),
        "limLow" => row.under(&part("e"), &part("lim")),
        "limUpp" => row.over(&part("e"), &part("lim")),
        "groupChr" => match setting("chr", "⏟") {
            brace if BRACES.contains(&&*brace) => row.under(&part("e"), &brace),
            arrow => row.scripts(&arrow, "", &part("e")),
        },
        "phant" if !is_on("show", "on") => {}
        "oMath" => {
            row.word("");
            element.children.iter().for_each(|it| write(it, row));
        }
        name if name.ends_with("Pr") => {}
        _ => element.children.iter().for_each(|it| write(it, row)),
    }
}
