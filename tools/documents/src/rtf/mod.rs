//! RTF: paragraphs and rows, with headings from styles and outline levels.

mod table;

use std::collections::BTreeMap;

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use engram_encoding::text::{Charset, NotText};

use self::table::Rows;
use crate::markdown::Writer;
use crate::math::Equation;
use crate::scripts::{self, Script};
use crate::word::level_of_style;
use crate::{Converted, Error, Format};

/// Nesting of the groups of an RTF file that `add` reads.
const RTF_DEPTH_MAX: usize = 1_024;
/// Optional groups that hold text.
const TEXT_GROUPS: [&[u8]; 3] = [b"\\footnote", b"\\shpinst", b"\\moMath"];

pub(crate) fn convert(bytes: &[u8], charset: Charset) -> Result<Converted, Error> {
    let is_utf8 = charset.encoding == Some(UTF_8) || bytes.starts_with(b"\xef\xbb\xbf");
    let bytes = bytes
        .strip_prefix(b"\xef\xbb\xbf")
        .unwrap_or(bytes)
        .trim_ascii_start();
    if !bytes.starts_with(b"{\\rtf") {
        return Err(Error::OtherFormat(Format::Rtf));
    }
    let is_valid = str::from_utf8(bytes).is_ok();
    let mut reader = Reader {
        rest: bytes,
        is_utf8: is_utf8 && is_valid,
        encoding: charset.encoding.filter(|it| *it != UTF_8),
        ..Reader::default()
    };
    reader.read()?;
    reader.end_paragraph();
    // Scripts paste UTF-8 into templates, whatever code page those declare.
    let declared = reader.encoding.unwrap_or(WINDOWS_1252);
    if is_valid && !bytes.is_ascii() && !is_utf8 && declared != UTF_8 && charset.encoding.is_none()
    {
        return Err(Error::NotText(
            NotText::Misdeclared(declared.name(), charset.option).to_string(),
        ));
    }
    let converted = reader.writer.finish(&reader.title)?;
    match converted.text.is_empty() && reader.has_images {
        true => Err(Error::Scanned),
        false => Ok(converted),
    }
}

/// Where the text of a group goes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Destination {
    #[default]
    Body,
    Note,
    /// The bullet or number of an item.
    Marker,
    Fonts,
    Styles,
    Information,
    Title,
    Ignored,
}

/// The settings that end with a group.
#[derive(Clone, Copy, Default)]
struct Group {
    destination: Destination,
    font: Option<i32>,
    style: i32,
    outline_level: Option<usize>,
    is_in_table: bool,
    is_bold: bool,
    is_hidden: bool,
    is_deleted: bool,
    script: Option<Script>,
    /// If the group is an element of an equation, the number of elements around it.
    equation_depth: Option<usize>,
    /// How many characters follow `\u` for readers without Unicode. One, unless it is set.
    fallback_length: Option<i32>,
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a [u8],
    /// Whether the bytes beyond ASCII that are not escaped are UTF-8.
    is_utf8: bool,
    writer: Writer,
    group: Group,
    outer: Vec<Group>,
    encoding: Option<&'static Encoding>,
    default_font: i32,
    font_encodings: BTreeMap<i32, &'static Encoding>,
    heading_styles: BTreeMap<i32, usize>,
    /// Not decoded yet, since a character may take several escapes.
    bytes: Vec<u8>,
    fallback_left: i32,
    /// The first half of a character that `\u` gives in two.
    surrogate: Option<u16>,
    text: String,
    title: String,
    style_name: String,
    equation: Option<Equation>,
    is_item: bool,
    rows: Rows,
    /// Whether `text` has a part that is not bold.
    has_plain_text: bool,
    has_images: bool,
}

impl<'a> Reader<'a> {
    fn read(&mut self) -> Result<(), Error> {
        while let Some(&byte) = self.rest.split_off_first() {
            match byte {
                b'{' if self.outer.len() == RTF_DEPTH_MAX => {
                    return Err(Error::damaged("it is nested too deeply"));
                }
                b'{' => {
                    self.decode();
                    self.outer.push(self.group);
                    self.group.equation_depth = None;
                }
                b'}' if self.outer.len() == 1 && !self.rest.contains(&b'}') => return Ok(()),
                b'}' => self.end_group(),
                b'\\' => self.control(),
                b'\r' | b'\n' => {}
                0x80.. if self.is_utf8 => {
                    self.decode();
                    let length = self.rest.iter().take_while(|it| !it.is_ascii()).count();
                    let rest = self.rest.split_off(..length).unwrap_or_default();
                    self.push(&String::from_utf8_lossy(&[&[byte], rest].concat()));
                }
                byte => self.byte(byte),
            }
        }
        Err(Error::damaged("its end is missing"))
    }

    fn end_group(&mut self) {
        self.decode();
        self.fallback_left = 0;
        let (inner, outer) = (self.group, self.outer.last().copied().unwrap_or_default());
        if let Some((equation, depth)) = self.equation.as_mut().zip(inner.equation_depth) {
            equation.close_to(depth);
            if let Some(equation) = self.equation.take_if(|_| depth == 0) {
                self.push(&equation.finish_omml());
            }
        }
        match inner.destination {
            Destination::Note if outer.destination != Destination::Note => self.push("]"),
            Destination::Styles => {
                let name = std::mem::take(&mut self.style_name);
                let level = level_of_style(name.trim_end_matches(';')).or(inner.outline_level);
                self.heading_styles
                    .extend(level.map(|it| (inner.style, it)));
            }
            _ => {}
        }
        // Some writers close the document early, and go on.
        if self.outer.len() > 1 {
            self.outer.pop();
            self.group = outer;
        }
    }

    fn take_while(&mut self, is_part: fn(&u8) -> bool) -> &'a str {
        let length = self.rest.iter().take_while(|it| is_part(it)).count();
        str::from_utf8(self.rest.split_off(..length).unwrap_or_default()).unwrap_or_default()
    }

    fn control(&mut self) {
        let word = self.take_while(u8::is_ascii_alphabetic);
        if word.is_empty() {
            return self.symbol();
        }
        let is_negative = matches!(self.rest, [b'-', b'0'..=b'9', ..]);
        self.rest = &self.rest[usize::from(is_negative)..];
        let number = self.take_while(u8::is_ascii_digit).parse::<i32>().ok();
        self.rest = self.rest.strip_prefix(b" ").unwrap_or(self.rest);
        self.decode();
        if word == "bin" {
            self.rest = self
                .rest
                .get(number.unwrap_or(0) as usize..)
                .unwrap_or_default();
        } else if self.group.destination != Destination::Ignored {
            self.word(word, number.map(|it| if is_negative { -it } else { it }));
        }
    }

    fn symbol(&mut self) {
        match self.rest.split_off_first() {
            Some(b'\'') => {
                let digits = self
                    .rest
                    .split_off(..2)
                    .and_then(|it| str::from_utf8(it).ok());
                if let Some(byte) = digits.and_then(|it| u8::from_str_radix(it, 16).ok()) {
                    self.byte(byte);
                }
            }
            // It marks a group that a reader may ignore.
            Some(b'*') if TEXT_GROUPS.iter().any(|it| self.rest.starts_with(it)) => {}
            Some(b'*') => self.group.destination = Destination::Ignored,
            Some(b'\r' | b'\n') => {
                self.decode();
                self.word("par", None);
            }
            Some(b'~') => self.byte(b' '),
            Some(b'_') => self.byte(b'-'),
            Some(&byte @ (b'\\' | b'{' | b'}')) => self.byte(byte),
            _ => {}
        }
    }

    fn word(&mut self, word: &str, number: Option<i32>) {
        let (group, value) = (&mut self.group, number.unwrap_or(1));
        let is_body = group.destination == Destination::Body;
        match word {
            "ansicpg" => self.encoding = code_page(value),
            "mac" => self.encoding = Some(encoding_rs::MACINTOSH),
            "deff" => self.default_font = value,
            "f" => group.font = Some(value),
            "fcharset" => self
                .font_encodings
                .extend(group.font.zip(character_set(value))),
            "s" => group.style = value,
            "outlinelevel" => {
                group.outline_level = (0..9).contains(&value).then(|| value as usize + 1)
            }
            "intbl" => group.is_in_table = true,
            "pard" => (group.style, group.outline_level, group.is_in_table) = (0, None, false),
            "plain" => {
                (group.font, group.script, group.is_bold) = (None, None, false);
                (group.is_hidden, group.is_deleted) = (false, false);
            }
            "super" => group.script = (value != 0).then_some(Script::Raised),
            "sub" => group.script = (value != 0).then_some(Script::Lowered),
            "nosupersub" => group.script = None,
            "up" => group.script = Script::of_shift(number.unwrap_or(6)),
            "dn" => group.script = Script::of_shift(-number.unwrap_or(6)),
            // An element of an equation is a group that begins with "m" and the element's name.
            _ if (word.starts_with("moMath") || self.equation.is_some())
                && number.is_none()
                && group.equation_depth.is_none()
                && word.starts_with('m') =>
            {
                let equation = self.equation.get_or_insert_default();
                group.equation_depth = Some(equation.depth());
                equation.open(&word[1..]);
            }
            "b" => group.is_bold = value != 0,
            "v" => group.is_hidden = value != 0,
            "deleted" => group.is_deleted = value != 0,
            "uc" => group.fallback_length = number,
            "u" => {
                self.fallback_left = group.fallback_length.unwrap_or(1);
                match (self.surrogate.take(), value as u16) {
                    (_, high @ 0xd800..0xdc00) => self.surrogate = Some(high),
                    (high, unit) => {
                        let units = Vec::from_iter(high.into_iter().chain([unit]));
                        self.push(&String::from_utf16_lossy(&units));
                    }
                }
            }
            "par" | "sect" | "page" if is_body && !group.is_in_table && !self.rows.is_in_row() => {
                self.end_paragraph();
            }
            "par" if is_body && self.equation.is_none() => self.text += "\n\n",
            "cell" if is_body => self.end_cell(),
            "row" if is_body => {
                if !self.text.trim().is_empty() {
                    self.end_cell();
                }
                self.rows.end_row();
            }
            "cell" | "nestcell" => {
                let script = group.script.take();
                self.push(" | ");
                self.group.script = script;
            }
            "line" => self.push("\n"),
            "par" | "tab" | "emspace" | "enspace" => self.push(" "),
            "emdash" => self.push("—"),
            "endash" => self.push("–"),
            "bullet" => self.push("•"),
            "lquote" => self.push("‘"),
            "rquote" => self.push("’"),
            "ldblquote" => self.push("“"),
            "rdblquote" => self.push("”"),
            _ => {
                if is_body {
                    self.rows.describe(word, value);
                }
                self.destination(word);
            }
        }
    }

    fn destination(&mut self, word: &str) {
        self.group.destination = match word {
            "fonttbl" => Destination::Fonts,
            "stylesheet" => Destination::Styles,
            "info" => Destination::Information,
            "title" => Destination::Title,
            "footnote" => {
                self.group.script = None;
                self.push(" [");
                Destination::Note
            }
            "listtext" | "pntext" => {
                self.is_item = true;
                Destination::Marker
            }
            "pict" => {
                self.has_images = true;
                Destination::Ignored
            }
            "colortbl" | "fldinst" | "listtable" | "listoverridetable" | "revtbl" | "header"
            | "headerf" | "headerl" | "headerr" | "footer" | "footerf" | "footerl" | "footerr"
            | "objdata" | "sp" | "shprslt" | "nonshppict" | "nonesttables" | "xe" | "tc"
            | "NeXTGraphic" | "mmathPict" => Destination::Ignored,
            _ => return,
        };
    }

    fn byte(&mut self, byte: u8) {
        if self.fallback_left > 0 {
            self.fallback_left -= 1;
        } else if self.group.destination != Destination::Ignored {
            self.bytes.push(byte);
        }
    }

    fn decode(&mut self) {
        let bytes = std::mem::take(&mut self.bytes);
        let font = self
            .font_encodings
            .get(&self.group.font.unwrap_or(self.default_font));
        let encoding = font.copied().or(self.encoding).unwrap_or(WINDOWS_1252);
        match self.group.destination {
            // A bullet is a character of a symbol font.
            Destination::Marker if !bytes.is_ascii() && bytes.trim_ascii().len() == 1 => {
                self.push("- ")
            }
            _ => self.push(&encoding.decode_without_bom_handling(&bytes).0),
        }
    }

    fn push(&mut self, text: &str) {
        match self.group.destination {
            _ if self.group.is_hidden || self.group.is_deleted => {}
            Destination::Body | Destination::Note | Destination::Marker => {
                self.has_plain_text |= !self.group.is_bold && !text.trim().is_empty();
                match &mut self.equation {
                    Some(equation) => equation.text(text),
                    None => scripts::push(&mut self.text, self.group.script.as_slice(), text),
                }
            }
            Destination::Title => self.title += text,
            Destination::Styles => self.style_name += text,
            Destination::Fonts | Destination::Information | Destination::Ignored => {}
        }
    }

    fn end_cell(&mut self) {
        let is_bold = !std::mem::take(&mut self.has_plain_text);
        self.rows.end_cell(std::mem::take(&mut self.text), is_bold);
        self.is_item = false;
    }

    fn end_paragraph(&mut self) {
        self.decode();
        self.rows.write(&mut self.writer);
        self.has_plain_text = false;
        let text = std::mem::take(&mut self.text);
        let style_level = self.heading_styles.get(&self.group.style).copied();
        match (
            std::mem::take(&mut self.is_item),
            self.group.outline_level.or(style_level),
        ) {
            (_, Some(level)) if !self.group.is_in_table => self.writer.heading(level, &text),
            (true, _) => self.writer.item(&text),
            (false, _) => self.writer.paragraph(&text),
        }
    }
}

fn code_page(number: i32) -> Option<&'static Encoding> {
    match number {
        932 => Some(encoding_rs::SHIFT_JIS),
        936 => Some(encoding_rs::GBK),
        949 => Some(encoding_rs::EUC_KR),
        950 => Some(encoding_rs::BIG5),
        10_000 => Some(encoding_rs::MACINTOSH),
        65_001 => Some(UTF_8),
        _ => Encoding::for_label(format!("windows-{number}").as_bytes()),
    }
}

/// The encoding of a font, unless it is that of the document.
fn character_set(number: i32) -> Option<&'static Encoding> {
    code_page(match number {
        0 => 1252,
        77 => 10_000,
        128 => 932,
        129 => 949,
        134 => 936,
        136 => 950,
        161 => 1253,
        162 => 1254,
        163 => 1258,
        177 => 1255,
        178 => 1256,
        186 => 1257,
        204 => 1251,
        222 => 874,
        238 => 1250,
        _ => return None,
    })
}
