//! HTML: the text that a browser shows, without navigation and controls.
//!
//! It reads tokens and builds no tree, so nesting costs no stack, and XHTML's `<script/>` ends at once.

mod table;

use html5gum::{StartTag, State, Token, Tokenizer};

use self::table::OpenTable;
use engram_encoding::text::Charset;

use crate::markdown::Writer;
use crate::math::Equation;
use crate::scripts::{self, SCRIPT_DEPTH_MAX, Script};
use crate::{Converted, Error, Format};

/// Open elements of an HTML page that `add` tracks. It reads deeper ones as part of their parent.
const OPEN_ELEMENTS_MAX: usize = 512;

pub(crate) fn convert(bytes: &[u8], charset: Charset) -> Result<Converted, Error> {
    let html = crate::text(bytes, charset, Format::Html)?;
    let mut writer = Writer::default();
    let title = write(&html, &mut writer);
    writer.finish(&title)
}

/// Returns the page's title.
pub(crate) fn write(html: &str, writer: &mut Writer) -> String {
    let mut page = Page {
        writer,
        open: Vec::new(),
        text: String::new(),
        marker: None,
        tables: Vec::new(),
        title: String::new(),
        scripts: Vec::new(),
        equation: None,
    };
    let mut tokens = Tokenizer::new(html);
    while let Some(Ok(token)) = tokens.next() {
        match token {
            Token::StartTag(tag) => {
                if let Some(state) = raw_state(&tag) {
                    tokens.set_state(state);
                }
                page.start(&tag);
            }
            Token::EndTag(tag) => page.end(&String::from_utf8_lossy(&tag.name)),
            Token::String(text) => page.push(&String::from_utf8_lossy(&text)),
            _ => {}
        }
    }
    page.end_equation();
    page.close_from(0);
    page.flush();
    page.title
}

/// How the content of an element is tokenized, if it is not markup.
fn raw_state(tag: &StartTag<()>) -> Option<State> {
    match &tag.name[..] {
        _ if tag.self_closing => None,
        b"script" => Some(State::ScriptData),
        b"title" | b"textarea" => Some(State::RcData),
        b"style" | b"iframe" | b"noembed" | b"noframes" | b"xmp" => Some(State::RawText),
        _ => None,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Inline,
    Block,
    Heading(usize),
    Code,
    /// With the number of the next item, if items are numbered.
    List(Option<i64>),
    Item,
    Table,
    Row,
    Cell,
    Title,
    Hidden,
}

impl Kind {
    fn of(name: &str, tag: &StartTag<()>) -> Self {
        match name {
            "html" | "body" => Self::Block,
            _ if is_hidden(name, tag) => Self::Hidden,
            "title" => Self::Title,
            "h1" | "h2" | "h3" | "h4" | "h5" | "h6" => {
                Self::Heading(usize::from(name.as_bytes()[1] - b'0'))
            }
            "pre" | "xmp" => Self::Code,
            "ol" => Self::List(Some(attribute(tag, "start").parse().unwrap_or(1))),
            "ul" | "menu" => Self::List(None),
            "li" => Self::Item,
            "table" => Self::Table,
            "tr" => Self::Row,
            "td" | "th" => Self::Cell,
            "address" | "article" | "aside" | "blockquote" | "caption" | "center" | "dd"
            | "details" | "div" | "dl" | "dt" | "fieldset" | "figcaption" | "figure" | "footer"
            | "form" | "header" | "hr" | "legend" | "main" | "p" | "section" | "summary" => {
                Self::Block
            }
            _ => Self::Inline,
        }
    }
}

fn attribute<'a>(tag: &'a StartTag<()>, name: &str) -> &'a str {
    let value = tag.attributes.get(name.as_bytes());
    value
        .and_then(|it| str::from_utf8(it).ok())
        .unwrap_or_default()
}

fn style(tag: &StartTag<()>) -> String {
    let style = attribute(tag, "style");
    style.to_ascii_lowercase().replace(' ', "")
}

fn is_bold(name: &str, tag: &StartTag<()>) -> bool {
    let style = style(tag);
    matches!(name, "b" | "strong")
        || style.contains("font-weight:bold")
        || style.contains("font-weight:700")
}

fn script(name: &str, tag: &StartTag<()>) -> Option<Script> {
    let style = style(tag);
    let mut settings = style.split(';');
    match (
        name,
        settings.find_map(|it| it.strip_prefix("vertical-align:")),
    ) {
        ("sup", _) | (_, Some("super")) => Some(Script::Raised),
        ("sub", _) | (_, Some("sub")) => Some(Script::Lowered),
        _ => None,
    }
}

/// Without the prefix of a namespace, which XHTML may give to MathML.
fn local(name: &str) -> &str {
    name.rsplit(':').next().unwrap_or(name)
}

fn is_hidden(name: &str, tag: &StartTag<()>) -> bool {
    let is_unread = matches!(
        name,
        "script"
            | "style"
            | "noscript"
            | "template"
            | "svg"
            | "canvas"
            | "iframe"
            | "audio"
            | "video"
            | "noembed"
            | "noframes"
            | "nav"
            | "select"
            | "datalist"
            | "textarea"
            | "annotation"
            | "rt"
            | "rp"
            | "xml"
    );
    // Wikipedia hides an equation, and shows an image of it.
    if attribute(tag, "class").contains("mwe-math-mathml-") {
        return false;
    }
    let style = style(tag);
    let is_permalink = |class| matches!(class, "headerlink" | "anchor-link" | "mw-editsection");
    is_unread
        || (tag.attributes.contains_key(&b"hidden"[..]) && attribute(tag, "hidden") != "until-found")
        || style.split(';').any(|it| it.starts_with("display:none"))
        || matches!(attribute(tag, "role"), "navigation" | "search")
        || attribute(tag, "class").split(' ').any(is_permalink)
        // A page that was saved with a dialog open has this on all its content.
        || (attribute(tag, "aria-hidden") == "true" && matches!(name, "a" | "i" | "span"))
}

fn is_void(name: &str) -> bool {
    matches!(
        name,
        "area"
            | "base"
            | "br"
            | "col"
            | "embed"
            | "frame"
            | "hr"
            | "img"
            | "input"
            | "link"
            | "meta"
            | "param"
            | "source"
            | "track"
            | "wbr"
    )
}

struct Element {
    name: String,
    kind: Kind,
    /// The kind that decides how text in it is written: its own, or that of an element around it.
    context: Kind,
    is_script: bool,
    is_bold: bool,
}

struct Page<'a> {
    writer: &'a mut Writer,
    open: Vec<Element>,
    /// Of the current block.
    text: String,
    /// The bullet or number of an item that has no text yet.
    marker: Option<String>,
    /// The open tables, the outermost first.
    tables: Vec<OpenTable>,
    title: String,
    /// Those of the open elements, the outermost first.
    scripts: Vec<Script>,
    /// Its elements are not among the open ones.
    equation: Option<Equation>,
}

impl Page<'_> {
    fn context(&self) -> Kind {
        self.open.last().map_or(Kind::Block, |it| it.context)
    }

    fn start(&mut self, tag: &StartTag<()>) {
        let name = String::from_utf8_lossy(&tag.name).into_owned();
        let mut kind = Kind::of(&name, tag);
        if self.start_in_equation(local(&name), kind, tag) {
            return;
        }
        self.close_implied(&name, kind);
        let outer = self.context();
        // The button of a collapsible section holds its heading.
        if name == "button" && !matches!(outer, Kind::Heading(_)) {
            kind = Kind::Hidden;
        }
        let is_tabular = matches!(kind, Kind::Table | Kind::Row | Kind::Cell);
        let has_room = self.open.len() < OPEN_ELEMENTS_MAX || raw_state(tag).is_some();
        let is_in_text = matches!(outer, Kind::Hidden | Kind::Code | Kind::Heading(_));
        let is_stray = kind != Kind::Table && self.tables.is_empty();
        if is_tabular
            && (is_in_text || is_stray || !has_room || (tag.self_closing && kind != Kind::Cell))
        {
            kind = Kind::Block;
        }
        let context = match (outer, kind) {
            (Kind::Hidden, _) | (_, Kind::Hidden) => Kind::Hidden,
            (Kind::Code | Kind::Heading(_), _) | (_, Kind::Inline) => outer,
            (Kind::Item, Kind::Block) => outer,
            _ => kind,
        };
        if context != Kind::Hidden {
            self.separate(kind, context);
            match (kind, &*name) {
                (Kind::Item, _) if context == kind => self.marker = Some(self.next_marker()),
                (Kind::Table | Kind::Row | Kind::Cell, _) | (_, "thead" | "tbody" | "tfoot") => {
                    self.start_in_table(kind, &name, tag);
                }
                (_, "br") => self.text.push('\n'),
                _ => {}
            }
        }
        if has_room && !tag.self_closing && !is_void(&name) {
            let has_room = kind == Kind::Inline && self.scripts.len() < SCRIPT_DEPTH_MAX;
            let script = script(&name, tag).filter(|_| has_room);
            self.scripts.extend(script);
            let is_bold = self.is_bold() || is_bold(&name, tag);
            self.open.push(Element {
                name,
                kind,
                context,
                is_script: script.is_some(),
                is_bold,
            });
        }
    }

    fn is_bold(&self) -> bool {
        self.open.last().is_some_and(|it| it.is_bold)
    }

    fn start_in_table(&mut self, kind: Kind, name: &str, tag: &StartTag<()>) {
        let span = |name| attribute(tag, name).trim().parse().unwrap_or(1);
        match (kind, self.tables.last_mut()) {
            (Kind::Table, outer) => {
                if let Some(outer) = outer {
                    outer.write(self.writer);
                }
                self.tables.push(OpenTable::new());
            }
            (Kind::Row, Some(table)) => table.end_row(),
            (Kind::Cell, Some(table)) => {
                table.begin_cell(name == "th", span("colspan"), span("rowspan"))
            }
            (_, Some(table)) => table.begin_group(name == "thead"),
            (_, None) => {}
        }
    }

    fn end_in_table(&mut self, kind: Kind, name: &str) {
        let Some(table) = self.tables.last_mut() else {
            return;
        };
        match kind {
            Kind::Cell => table.end_cell(),
            Kind::Row => table.end_row(),
            Kind::Table => {
                table.end_row();
                table.write(self.writer);
                self.tables.pop();
            }
            Kind::Inline if name == "thead" => table.begin_group(false),
            _ => {}
        }
    }

    /// Returns whether the tag begins an equation or is a part of one.
    fn start_in_equation(&mut self, name: &str, kind: Kind, tag: &StartTag<()>) -> bool {
        if !matches!(kind, Kind::Inline | Kind::Hidden) {
            self.end_equation();
        } else if name == "math" && kind == Kind::Inline && !tag.self_closing {
            self.equation.get_or_insert_default();
        }
        let Some(equation) = &mut self.equation else {
            return false;
        };
        let depth = equation.depth();
        equation.open(name);
        for key in ["open", "close", "separators", "linethickness"] {
            if tag.attributes.contains_key(key.as_bytes()) {
                equation.open(&format!("@{key}"));
                equation.text(attribute(tag, key));
                equation.close_to(depth + 1);
            }
        }
        if tag.self_closing || is_void(name) {
            equation.close_to(depth);
        } else if kind == Kind::Hidden {
            // Like an attribute, its content is not written.
            equation.open("@hidden");
        }
        true
    }

    fn end_equation(&mut self) {
        if let Some(equation) = self.equation.take() {
            self.push(&equation.finish_mathml());
        }
    }

    /// Closes the elements whose end tags HTML lets authors leave out.
    fn close_implied(&mut self, name: &str, kind: Kind) {
        let (closed, within): (&[&str], &[&str]) = match name {
            "li" => (&["li"], &["ul", "ol", "menu"]),
            "dt" | "dd" => (&["dt", "dd"], &["dl"]),
            "td" | "th" => (&["td", "th"], &["table"]),
            "tr" | "tbody" | "tfoot" => (&["tr"], &["table"]),
            "rt" | "rp" => (&["rt", "rp"], &["ruby"]),
            _ if matches!(kind, Kind::Inline | Kind::Hidden) && name != "p" => return,
            "p" | "h1" | "h2" | "h3" | "h4" | "h5" | "h6" => (
                &["p", "h1", "h2", "h3", "h4", "h5", "h6"],
                &["table", "button", "svg"],
            ),
            _ => (&["p"], &["table", "button", "svg"]),
        };
        let is_end = |it: &Element| closed.contains(&&*it.name) || within.contains(&&*it.name);
        let found = self.open.iter().rposition(is_end);
        if let Some(position) = found.filter(|at| closed.contains(&&*self.open[*at].name)) {
            self.close_from(position);
        }
    }

    fn next_marker(&mut self) -> String {
        let list = self
            .open
            .iter_mut()
            .rfind(|it| matches!(it.kind, Kind::List(_)));
        let Some(Kind::List(Some(next))) = list.map(|it| &mut it.kind) else {
            return "- ".to_owned();
        };
        let marker = format!("{next}. ");
        *next = next.saturating_add(1);
        marker
    }

    fn end(&mut self, name: &str) {
        if let Some(equation) = &mut self.equation
            && let Some(depth) = equation.depth_of(local(name))
        {
            equation.close_to(depth);
            if depth == 0 {
                self.end_equation();
            }
            return;
        }
        // Browsers end a heading at the end tag of any level.
        let is_heading = matches!(name.as_bytes(), [b'h', b'1'..=b'6']);
        let is_it =
            |it: &Element| it.name == name || (is_heading && matches!(it.kind, Kind::Heading(_)));
        if let Some(position) = self.open.iter().rposition(is_it) {
            self.end_equation();
            self.close_from(position);
        }
    }

    fn close_from(&mut self, position: usize) {
        for at in (position..self.open.len()).rev() {
            let Element { kind, context, .. } = self.open[at];
            let outer = self.open[..at].last().map_or(Kind::Block, |it| it.context);
            if context != Kind::Hidden {
                self.separate(kind, outer);
            }
            if kind == Kind::Item {
                self.marker = None;
            }
            if let Some(element) = self.open.pop() {
                self.end_in_table(kind, &element.name);
                if element.is_script {
                    self.scripts.pop();
                }
            }
        }
    }

    /// Ends the current block, if an element of this kind does so where it leads to the context `next`.
    fn separate(&mut self, kind: Kind, next: Kind) {
        match (self.context(), kind, next) {
            (_, Kind::Inline | Kind::Title, _) => {}
            (Kind::Code, _, Kind::Code) => self
                .text
                .extend((!self.text.ends_with('\n')).then_some('\n')),
            (Kind::Heading(_), _, Kind::Heading(_)) => self.text.push(' '),
            _ => self.flush(),
        }
    }

    fn push(&mut self, text: &str) {
        if let Some(equation) = &mut self.equation {
            return equation.text(text);
        }
        let is_plain = !self.is_bold() && self.context() != Kind::Hidden && !text.trim().is_empty();
        if let Some(table) = self.tables.last_mut().filter(|_| is_plain) {
            table.note_plain_text();
        }
        match self.context() {
            Kind::Hidden => {}
            Kind::Title => self.title += text,
            Kind::Code => scripts::push(&mut self.text, &self.scripts, text),
            _ => {
                let text = text.replace(['\n', '\x0c'], " ");
                scripts::push(&mut self.text, &self.scripts, &text);
            }
        }
    }

    fn flush(&mut self) {
        let text = std::mem::take(&mut self.text);
        if text.trim().is_empty() {
            return;
        }
        let (context, marker) = (self.context(), self.marker.take());
        if let Some(table) = self.tables.last_mut().filter(|it| it.is_in_cell()) {
            if table.holds_data() || !matches!(context, Kind::Heading(_) | Kind::Code) {
                let is_item = marker.is_some();
                return table.push(&(marker.unwrap_or_default() + text.trim()), is_item);
            }
            table.write(self.writer);
        }
        match (context, marker) {
            (Kind::Heading(level), _) => self.writer.heading(level, &text),
            (Kind::Code, _) => self.writer.code("", &text),
            (_, Some(marker)) => self.writer.item(&(marker + text.trim_start())),
            _ => self.writer.paragraph(&text),
        }
    }
}
