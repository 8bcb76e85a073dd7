//! Equations as one line of plain text, such as `(a+b)/2`, `x_i^2` and `√(x+1)`.
//!
//! A reader builds a tree of [`Element`]s. `omml` knows Word's elements, `mathml` those of the web,
//! and `row` the notation.

mod mathml;
mod omml;
mod row;

use self::row::Row;
use crate::scripts::APART;

/// Nesting of the elements of an equation that `add` reads. It writes `…` for deeper ones.
const EQUATION_DEPTH_MAX: usize = 128;

/// Text is an element without a name, and a setting is an element that holds its value.
#[derive(Default)]
struct Element {
    name: String,
    text: String,
    children: Vec<Element>,
}

impl Element {
    fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|it| it.name == name)
    }

    /// The text directly in it.
    fn value(&self) -> String {
        self.children.iter().map(|it| it.text.as_str()).collect()
    }
}

/// An equation that is being read.
#[derive(Default)]
pub(crate) struct Equation {
    root: Element,
    open: Vec<Element>,
    /// Open elements beyond the limit.
    too_deep: usize,
}

impl Equation {
    pub fn depth(&self) -> usize {
        self.open.len() + self.too_deep
    }

    /// The depth around the innermost open element of this name.
    pub fn depth_of(&self, name: &str) -> Option<usize> {
        match self.too_deep {
            0 => self.open.iter().rposition(|it| it.name == name),
            _ => Some(self.depth() - 1),
        }
    }

    pub fn open(&mut self, name: &str) {
        if self.open.len() < EQUATION_DEPTH_MAX {
            return self.open.push(Element {
                name: name.to_owned(),
                ..Element::default()
            });
        }
        self.text("…");
        self.too_deep += 1;
    }

    pub fn text(&mut self, text: &str) {
        if self.too_deep == 0 && !text.is_empty() {
            self.add(Element {
                text: text.to_owned(),
                ..Element::default()
            });
        }
    }

    /// Closes elements until `depth` are open.
    pub fn close_to(&mut self, depth: usize) {
        self.too_deep = self.too_deep.min(depth.saturating_sub(self.open.len()));
        while self.open.len() > depth
            && let Some(element) = self.open.pop()
        {
            self.add(element);
        }
    }

    fn add(&mut self, element: Element) {
        let parent = self.open.last_mut().unwrap_or(&mut self.root);
        parent.children.push(element);
    }

    pub fn finish_omml(self) -> String {
        self.finish(omml::write)
    }

    pub fn finish_mathml(self) -> String {
        self.finish(mathml::write)
    }

    fn finish(mut self, write: fn(&Element, &mut Row)) -> String {
        self.close_to(0);
        let mut row = Row::default();
        self.root.children.iter().for_each(|it| write(it, &mut row));
        format!("{APART}{}{APART}", row.finish())
    }
}
