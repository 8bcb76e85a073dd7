//! Runs the operators of a page that place text. Paths and colours are ignored, and images only measured.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use hayro_cmap::BfString;
use hayro_font::hayro_syntax::content::UntypedIter;
use hayro_font::hayro_syntax::object::{Array, Dict, Name, Object, Stream};
use hayro_font::hayro_syntax::page::{self, Resources};
use hayro_font::kurbo::{Affine, Point, Vec2};
use hayro_font::{
    CMapResolverFn, CharCode, FontCache, FontGlyph, FontQuery, FontResolverFn, UNITS_PER_EM,
};

use super::fields::{self, Field, Widget};
use super::lines::{Glyph, Lines, Page};
use super::{streams, text_string};
use crate::{Error, UNPACKED_BYTES_MAX};

/// Nesting of the forms in a PDF page that `add` follows.
const FORM_DEPTH_MAX: usize = 16;
/// In a string of this many bytes, character spacing spreads a word. In a shorter one it separates words.
const SPREAD_STRING_BYTES: usize = 4;
/// No encoding of an empty stream is longer.
const EMPTY_STREAM_BYTES: usize = 32;

struct Font<'a> {
    font: hayro_font::Font<'a>,
    is_bold: bool,
}

/// What `q` saves.
#[derive(Clone, Default)]
struct State<'a> {
    transform: Affine,
    font: Option<Rc<Font<'a>>>,
    size: f64,
    character_spacing: f64,
    word_spacing: f64,
    /// The horizontal scale, less 1.
    stretch: f64,
    leading: f64,
    rise: f64,
    text_matrix: Affine,
    line_matrix: Affine,
}

impl State<'_> {
    fn next_line(&mut self, x: f64, y: f64) {
        self.line_matrix *= Affine::translate((x, y));
        self.text_matrix = self.line_matrix;
    }

    /// The step in text space for one unit along the line.
    fn forward(&self) -> Vec2 {
        match &self.font {
            Some(it) if !it.font.is_horizontal() => Vec2::new(0.0, 1.0),
            _ => Vec2::new(1.0 + self.stretch, 0.0),
        }
    }

    fn advance(&mut self, distance: f64) {
        self.text_matrix *= Affine::translate(self.forward() * distance);
    }
}

/// Marked content with an `ActualText`, which stands for all its glyphs.
struct Replaced {
    /// The sequences that are open around it.
    depth: usize,
    /// The first glyph takes it.
    text: String,
    /// Spans the glyphs of the current line.
    glyph: Option<Glyph>,
}

pub(super) struct Interpreter<'a> {
    cache: FontCache<'a>,
    font_resolver: FontResolverFn,
    cmap_resolver: CMapResolverFn,
    /// By object number.
    fonts: BTreeMap<u32, Option<Rc<Font<'a>>>>,
    /// The forms that only draw paths, such as a logo on every page, by object number.
    drawings: BTreeSet<u32>,
    /// Bytes that may still be decompressed.
    budget: usize,
    lines: Lines,
    image_area: f64,
    /// How many sequences of marked content are open.
    marked_depth: usize,
    replaced: Option<Replaced>,
    pub glyphs: usize,
    pub unmapped_glyphs: usize,
}

impl<'a> Interpreter<'a> {
    pub fn new() -> Self {
        Self {
            cache: FontCache::new(),
            font_resolver: Arc::new(|query| match query {
                FontQuery::Standard(font) => Some(font.get_font_data()),
                FontQuery::Fallback(font) => Some(font.pick_standard_font().get_font_data()),
            }),
            cmap_resolver: Arc::new(hayro_cmap::load_embedded),
            fonts: BTreeMap::new(),
            drawings: BTreeSet::new(),
            budget: UNPACKED_BYTES_MAX,
            lines: Lines::default(),
            image_area: 0.0,
            marked_depth: 0,
            replaced: None,
            glyphs: 0,
            unmapped_glyphs: 0,
        }
    }

    pub fn page(&mut self, page: &page::Page<'a>) -> Result<Page, Error> {
        let parts = page.raw().get::<Array<'_>>("Contents");
        let parts = parts.iter().flat_map(Array::filter_iter::<Stream<'_>>);
        let mut content = Vec::new();
        for part in parts.chain(page.raw().get::<Stream<'_>>("Contents")) {
            content.append(&mut self.unpack(&part, "the content of a page")?);
            content.push(b' ');
        }
        let transform = Affine::new(page.initial_transform(true).as_coeffs());
        let state = State {
            transform,
            ..State::default()
        };
        self.run(&content, page.resources(), state.clone(), 0)?;
        self.end_marked_content(0);
        let fields = self.fields(page, &state)?;
        self.end_marked_content(0);
        let (width, height) = page.render_dimensions();
        let lines = std::mem::take(&mut self.lines).finish();
        Ok(Page {
            fields: fields.iter().map(|it| it.text(&lines)).collect(),
            lines,
            height: height.into(),
            image_share: std::mem::take(&mut self.image_area) / f64::from(width * height),
        })
    }

    /// What was filled in or typed on the page, which its content does not have. Returns the fields
    /// that have a value, and draws the rest.
    fn fields(&mut self, page: &page::Page<'a>, state: &State<'a>) -> Result<Vec<Field>, Error> {
        let mut filled = Vec::new();
        let annotations = page.raw().get::<Array<'_>>("Annots");
        for annotation in annotations.iter().flat_map(Array::filter_iter::<Dict<'_>>) {
            let kind = annotation.get::<Name<'_>>("Subtype");
            let widget = match kind.as_ref().map(Name::as_str) {
                Some("Widget") => fields::read(&annotation, state.transform),
                Some("FreeText") => Widget::Drawn,
                _ => Widget::Blank,
            };
            if let Widget::Filled(field) = widget {
                filled.push(field);
            } else if matches!(widget, Widget::Drawn)
                && let Some(form) = annotation
                    .get::<Dict<'_>>("AP")
                    .and_then(|it| it.get::<Stream<'_>>("N"))
                && let Some([x, y, ..]) = annotation.get::<[f64; 4]>("Rect")
            {
                let mut state = state.clone();
                state.transform *= Affine::translate((x, y));
                self.form(&form, page.resources(), state, 0)?;
            }
        }
        Ok(filled)
    }

    /// The parser inflates a stream whole, so only the limit on memory bounds a single one.
    pub fn unpack(&mut self, stream: &Stream<'_>, what: &str) -> Result<Vec<u8>, Error> {
        let bytes = stream.decoded_data().unwrap_or_default();
        self.budget = (self.budget.checked_sub(bytes.len())).ok_or(Error::UnpackedSize)?;
        let is_lost = bytes.is_empty() && stream.raw_data().len() > EMPTY_STREAM_BYTES;
        if is_lost || !streams::is_whole(stream) {
            return Err(Error::damaged(format!("{what} cannot be decompressed")));
        }
        Ok(bytes.into_owned())
    }

    fn run(
        &mut self,
        content: &[u8],
        resources: &Resources<'a>,
        mut state: State<'a>,
        depth: usize,
    ) -> Result<(), Error> {
        let (mut instructions, mut saved) = (UntypedIter::new(content), Vec::new());
        while let Some(instruction) = instructions.next() {
            let operands = Vec::from_iter(instruction.operands());
            let number = |at: usize| match operands.get(at) {
                Some(Object::Number(number)) => number.as_f64(),
                _ => 0.0,
            };
            match (&instruction.operator[..], &operands[..]) {
                (b"q", _) => saved.push(state.clone()),
                (b"Q", _) => state = saved.pop().unwrap_or(state),
                (b"cm", _) => state.transform *= Affine::new(std::array::from_fn(number)),
                (b"BT", _) => (state.text_matrix, state.line_matrix) = Default::default(),
                (b"Tm", _) => {
                    state.line_matrix = Affine::new(std::array::from_fn(number));
                    state.text_matrix = state.line_matrix;
                }
                (b"Td", _) => state.next_line(number(0), number(1)),
                (b"TD", _) => {
                    state.leading = -number(1);
                    state.next_line(number(0), number(1));
                }
                (b"T*", _) => state.next_line(0.0, -state.leading),
                (b"TL", _) => state.leading = number(0),
                (b"Ts", _) => state.rise = number(0),
                (b"Tc", _) => state.character_spacing = number(0),
                (b"Tw", _) => state.word_spacing = number(0),
                (b"Tz", _) => state.stretch = number(0) / 100.0 - 1.0,
                (b"Tf", [Object::Name(name), _]) => {
                    (state.font, state.size) = (self.font(resources, name)?, number(1))
                }
                (b"Tj" | b"TJ", [text]) => self.show(text, &mut state),
                (b"'" | b"\"", [spacings @ .., text]) => {
                    if !spacings.is_empty() {
                        (state.word_spacing, state.character_spacing) = (number(0), number(1));
                    }
                    state.next_line(0.0, -state.leading);
                    self.show(text, &mut state);
                }
                (b"BDC", [_, Object::Dict(properties)]) => {
                    self.begin_marked_content(Some(properties));
                }
                (b"BDC", [_, Object::Name(name)]) => {
                    let properties = resources.properties.get::<Dict<'_>>(&name[..]);
                    self.begin_marked_content(properties.as_ref());
                }
                (b"BDC" | b"BMC", _) => self.begin_marked_content(None),
                (b"EMC", _) => self.end_marked_content(self.marked_depth.saturating_sub(1)),
                (b"BI", _) => self.image_area += state.transform.determinant().abs(),
                (b"Do", [Object::Name(name)]) => {
                    if let Some(object) = resources.get_x_object(name) {
                        self.form(&object, resources, state.clone(), depth)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn begin_marked_content(&mut self, properties: Option<&Dict<'_>>) {
        let text = properties.and_then(|it| it.get::<Object<'_>>("ActualText")?.into_string());
        if let Some(text) = text.filter(|_| self.replaced.is_none()) {
            self.replaced = Some(Replaced {
                depth: self.marked_depth,
                text: text_string(text.as_bytes()),
                glyph: None,
            });
        }
        self.marked_depth += 1;
    }

    /// Leaves `depth` sequences open.
    fn end_marked_content(&mut self, depth: usize) {
        self.marked_depth = depth;
        let ended = self.replaced.take_if(|it| it.depth >= depth);
        if let Some(glyph) = ended.and_then(|it| it.glyph) {
            self.lines.push(glyph);
        }
    }

    fn place(&mut self, glyph: Glyph) {
        let Some(replaced) = &mut self.replaced else {
            return self.lines.push(glyph);
        };
        if !replaced.glyph.as_mut().is_some_and(|it| it.absorb(&glyph))
            && let Some(complete) = replaced.glyph.replace(glyph)
        {
            self.lines.push(complete);
        }
    }

    /// Draws a form or an image.
    fn form(
        &mut self,
        form: &Stream<'a>,
        outer: &Resources<'a>,
        mut state: State<'a>,
        depth: usize,
    ) -> Result<(), Error> {
        let (dictionary, id) = (form.dict(), form.obj_id().obj_number);
        if dictionary
            .get::<Name<'_>>("Subtype")
            .is_some_and(|it| it.as_str() == "Image")
        {
            self.image_area += state.transform.determinant().abs();
        } else if depth < FORM_DEPTH_MAX && !self.drawings.contains(&id) {
            state.transform *= dictionary
                .get("Matrix")
                .map_or(Affine::IDENTITY, Affine::new);
            let own = dictionary.get::<Dict<'_>>("Resources").map(Resources::new);
            let content = self.unpack(form, "a part of a page")?;
            let before = (self.glyphs, self.image_area);
            self.run(&content, own.as_ref().unwrap_or(outer), state, depth + 1)?;
            self.drawings
                .extend((before == (self.glyphs, self.image_area)).then_some(id));
        }
        Ok(())
    }

    fn font(
        &mut self,
        resources: &Resources<'a>,
        name: &Name<'_>,
    ) -> Result<Option<Rc<Font<'a>>>, Error> {
        let id = resources.fonts.get_ref(name).map(|it| it.obj_number);
        if let Some(known) = id.and_then(|id| self.fonts.get(&id)) {
            return Ok(known.clone());
        }
        let Some(dictionary) = resources.get_font(name) else {
            return Ok(None);
        };
        if let Some(characters) = dictionary.get::<Stream<'_>>("ToUnicode") {
            self.unpack(&characters, "the character map of a font")?;
        }
        let name = dictionary
            .get::<Name<'_>>("BaseFont")
            .map(|it| it.as_str().to_lowercase());
        let is_bold =
            name.is_some_and(|name| ["bold", "black", "cmbx"].iter().any(|it| name.contains(it)));
        let font = (self.cache).font(&dictionary, &self.font_resolver, &self.cmap_resolver);
        let font = font.map(|font| Rc::new(Font { font, is_bold }));
        self.fonts.extend(id.map(|id| (id, font.clone())));
        Ok(font)
    }

    fn show(&mut self, text: &Object<'_>, state: &mut State<'a>) {
        match text {
            Object::String(text) => self.show_bytes(text.as_bytes(), state),
            Object::Number(kerning) => {
                state.advance(-kerning.as_f64() / f64::from(UNITS_PER_EM) * state.size)
            }
            Object::Array(parts) => {
                for part in parts
                    .filter_iter::<Object<'_>>()
                    .filter(|it| !matches!(it, Object::Array(_)))
                {
                    self.show(&part, state);
                }
            }
            _ => {}
        }
    }

    fn show_bytes(&mut self, bytes: &[u8], state: &mut State<'a>) {
        let Some(font) = state.font.clone() else {
            self.glyphs += bytes.len();
            self.unmapped_glyphs += bytes.len();
            return;
        };
        let [a, b, c, d, ..] = (state.transform * state.text_matrix).as_coeffs();
        let (right, up) = (Vec2::new(a, b) * state.size, Vec2::new(c, d) * state.size);
        let direction = if font.font.is_horizontal() {
            right
        } else {
            -up
        }
        .normalize();
        // OCR programs mirror right-to-left words, so that their letters advance to the left.
        let is_mirrored = direction.x < -0.9 && up.y < 0.0;
        let origin = Point::new(0.0, state.rise);
        let position = |state: &State<'_>| state.transform * (state.text_matrix * origin);
        let spread = if bytes.len() >= SPREAD_STRING_BYTES {
            state.character_spacing
        } else {
            0.0
        };
        let mut offset = 0;
        while offset < bytes.len() {
            let code = font.font.read_code(bytes, offset);
            offset += usize::from(code.len.max(1));
            let text = self
                .replaced
                .as_mut()
                .map(|it| std::mem::take(&mut it.text));
            let text = text.or_else(|| unicode(&font.font, code));
            self.glyphs += 1;
            self.unmapped_glyphs += usize::from(text.is_none());

            let (start, width) = (position(state), font.font.code_advance(code));
            let width = if font.font.is_horizontal() {
                width.x
            } else {
                width.y
            };
            state.advance(width / f64::from(UNITS_PER_EM) * state.size + spread);
            let (text, end) = (text.unwrap_or_default(), position(state));
            let (start, end, direction) = match is_mirrored {
                true => (end, start, -direction),
                false => (start, end, direction),
            };
            self.place(Glyph {
                text,
                start,
                end,
                direction,
                size: up.length(),
                is_bold: font.is_bold,
            });
            let is_space = code == CharCode { value: 32, len: 1 };
            state.advance(
                state.character_spacing - spread + if is_space { state.word_spacing } else { 0.0 },
            );
        }
    }
}

fn unicode(font: &hayro_font::Font<'_>, code: CharCode) -> Option<String> {
    let text = match font.glyph(font.map_code(code), code) {
        FontGlyph::Outline(glyph) => glyph.as_unicode(),
        // The bitmap fonts of TeX name no characters, but their letters are at ASCII's codes.
        FontGlyph::Type3(glyph) => {
            let ascii = char::from_u32(code.value).filter(char::is_ascii_graphic);
            glyph.as_unicode().or(ascii.map(BfString::Char))
        }
    };
    match text? {
        BfString::Char('\0' | '\u{fffd}') => None,
        BfString::Char(character) => Some(character.to_string()),
        BfString::String(text) => Some(text),
    }
}
