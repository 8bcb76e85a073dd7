//! The filled fields of a form, each with what it asks for. A page's content does not have them.

use hayro_font::hayro_syntax::object::{Array, Dict, Name, Object};
use hayro_font::kurbo::{Affine, Rect};

use super::lines::{Line, Piece};
use super::text_string;
use crate::markdown::one_line;
use crate::table::{label, with_labels};

/// Parents of a form field from which `add` inherits its settings.
const FIELD_DEPTH_MAX: usize = 32;
/// A text that is further from a field does not name it.
const LABEL_DISTANCE_EM: f64 = 15.0;
/// Flags of an annotation.
const HIDDEN: u32 = 1 << 1;
/// Flags of a field.
const PASSWORD: u32 = 1 << 13;
const RADIO: u32 = 1 << 15;
const PUSH_BUTTON: u32 = 1 << 16;

pub(super) enum Widget {
    /// It is empty, unticked, hidden or a password.
    Blank,
    /// Only its appearance says what it shows.
    Drawn,
    Filled(Field),
}

pub(super) struct Field {
    /// The description that its author gave it.
    tooltip: String,
    name: String,
    value: Value,
    place: Rect,
}

enum Value {
    Text(String),
    Ticked,
    /// A radio button, with the name of its option.
    Chosen(String),
}

/// `transform` leads to the coordinates of the page's lines.
pub(super) fn read(widget: &Dict<'_>, transform: Affine) -> Widget {
    let family = std::iter::successors(Some(widget.clone()), |it| it.get::<Dict<'_>>("Parent"));
    let family = Vec::from_iter(family.take(FIELD_DEPTH_MAX));
    let inherited = |key: &str| family.iter().find_map(|it| it.get::<Object<'_>>(key));
    let text = |key| {
        inherited(key)
            .as_ref()
            .and_then(text_of)
            .unwrap_or_default()
    };
    let flags = family
        .iter()
        .find_map(|it| it.get::<u32>("Ff"))
        .unwrap_or(0);
    if flags & PASSWORD != 0 || widget.get::<u32>("F").is_some_and(|it| it & HIDDEN != 0) {
        return Widget::Blank;
    }
    let options = inherited("Opt").and_then(Object::into_array);
    let options = Vec::from_iter(options.iter().flat_map(Array::filter_iter::<Object<'_>>));
    let value = match (text("FT").as_str(), inherited("V")) {
        ("Btn", _) if flags & PUSH_BUTTON != 0 => return Widget::Drawn,
        ("Btn", _) => match state(widget, text("V")) {
            None => return Widget::Blank,
            Some(state) if flags & RADIO != 0 => {
                let option = state.parse::<usize>().ok().and_then(|at| options.get(at));
                Value::Chosen(option.and_then(text_of).unwrap_or(state))
            }
            Some(_) => Value::Ticked,
        },
        ("Tx" | "Ch", Some(value)) => {
            let chosen = match value {
                Object::Array(values) => values.filter_iter::<Object<'_>>().collect(),
                value => vec![value],
            };
            let shown = chosen
                .iter()
                .filter_map(text_of)
                .map(|it| shown(it, &options));
            match Vec::from_iter(shown).join(", ") {
                text if text.is_empty() => return Widget::Drawn,
                text => Value::Text(text),
            }
        }
        _ => return Widget::Drawn,
    };
    let [x0, y0, x1, y1] = widget.get::<[f64; 4]>("Rect").unwrap_or_default();
    Widget::Filled(Field {
        tooltip: text("TU"),
        name: text("T"),
        value,
        place: transform.transform_rect_bbox(Rect::new(x0, y0, x1, y1)),
    })
}

fn text_of(object: &Object<'_>) -> Option<String> {
    match object {
        Object::String(text) => Some(one_line(&text_string(text.as_bytes()))),
        Object::Name(name) => Some(one_line(&text_string(&name[..]))),
        _ => None,
    }
}

/// The state of a button that is on. Some programs set only the value of its field.
fn state(widget: &Dict<'_>, value: String) -> Option<String> {
    let own = widget.get::<Name<'_>>("AS").map(|it| text_string(&it[..]));
    let states = widget
        .get::<Dict<'_>>("AP")
        .and_then(|it| it.get::<Dict<'_>>("N"));
    let is_own_value = states.map_or(own.is_none(), |it| it.contains_key(value.as_bytes()));
    let is_on = |state: &String| !state.is_empty() && state != "Off";
    own.filter(is_on)
        .or(Some(value).filter(|it| is_own_value && is_on(it)))
}

/// An option of a list may pair the stored value with the text that it shows.
fn shown(value: String, options: &[Object<'_>]) -> String {
    let paired = options.iter().find_map(|option| {
        let pair = option.clone().into_array()?;
        let mut texts = pair
            .filter_iter::<Object<'_>>()
            .filter_map(|it| text_of(&it));
        texts.next().filter(|it| *it == value).and(texts.next())
    });
    paired.unwrap_or(value)
}

impl Field {
    /// Such as `Surname: Quill`, or `[x] Married`.
    pub fn text(&self, lines: &[Line]) -> String {
        let pieces = lines
            .iter()
            .filter(|it| it.direction.x > 0.9)
            .flat_map(|it| &it.pieces);
        let pieces = Vec::from_iter(pieces.filter(|it| it.text.contains(char::is_alphabetic)));
        let Rect { x0, y0, x1, y1 } = self.place;
        let nearest = |distance: &dyn Fn(&Piece) -> Option<f64>| {
            let distances = pieces
                .iter()
                .filter_map(|it| Some((distance(it)? / it.size, it)));
            let near = distances.filter(|it| (-0.5..LABEL_DISTANCE_EM).contains(&it.0));
            let nearest = near.min_by(|a, b| a.0.total_cmp(&b.0));
            nearest.map(|(distance, it)| (distance, it.text.trim_end_matches(['_', '.', ' '])))
        };
        let is_beside = |it: &Piece| (y0..y1).contains(&(it.y - 0.3 * it.size));
        // The line to write on may be a part of the label.
        let left = nearest(&|it| (is_beside(it) && it.left < x0).then(|| (x0 - it.right).max(0.0)));
        let right = nearest(&|it| is_beside(it).then_some(it.left - x1));
        let above = nearest(&|it| (it.left < x1 && it.right > x0).then_some(y0 - it.y));
        let above = above.filter(|it| it.0 < 1.0);
        let closer = |first: Option<(f64, &str)>, second: Option<(f64, &str)>| {
            let nearest = first
                .into_iter()
                .chain(second)
                .min_by(|a, b| a.0.total_cmp(&b.0));
            nearest.map(|it| it.1.to_owned())
        };
        let tooltip = Some(self.tooltip.clone()).filter(|it| !it.is_empty());
        let named = |name: Option<String>| label(&name.unwrap_or_else(|| self.name.clone()));
        match &self.value {
            Value::Text(text) => {
                // A colon shows that the text on the left is the label, even if another is nearer.
                let printed = closer(
                    left,
                    above.filter(|_| left.is_none_or(|it| !it.1.ends_with(':'))),
                );
                with_labels(vec![&named(tooltip.or(printed))], text, false)
            }
            Value::Ticked => format!("[x] {}", named(tooltip.or(closer(right, left)))),
            Value::Chosen(option) => {
                let printed = closer(right.filter(|it| it.0 < 2.0), left.filter(|it| it.0 < 1.0));
                with_labels(
                    vec![&named(tooltip)],
                    &printed.unwrap_or_else(|| option.clone()),
                    false,
                )
            }
        }
    }
}
