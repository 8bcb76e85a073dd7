//! Makes different spellings of a character equal.

use std::borrow::Cow;

use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::{decompose_canonical, is_combining_mark};

/// The text in NFKC, with plain apostrophes, without invisible characters, and with Latin letters
/// reduced to ASCII. Case is kept, because identifiers and names are recognised by it.
pub(super) fn fold(text: &str) -> Cow<'_, str> {
    if text.is_ascii() {
        return Cow::Borrowed(text);
    }
    let mut folded = String::with_capacity(text.len());
    // The stream-safe form bounds runs of combining marks, which normalisation has to sort.
    for character in text.stream_safe().nfkc() {
        if character.is_ascii() {
            folded.push(character);
        } else if let Some(plain) = replacement(character) {
            folded.push_str(plain);
        } else if !(is_combining_mark(character) && folded.ends_with(is_latin)) {
            folded.push(without_diacritics(character));
        }
    }
    Cow::Owned(folded)
}

fn is_latin(character: char) -> bool {
    character.is_ascii_alphabetic()
}

/// For the characters that have no decomposition.
fn replacement(character: char) -> Option<&'static str> {
    Some(match character {
        '\u{2018}' | '\u{2019}' | '\u{2bc}' => "'",
        '\u{2010}' => "-",
        // Soft hyphen, joiners, direction marks, variation selectors and the byte order mark.
        '\u{ad}' | '\u{200c}'..='\u{200f}' | '\u{2060}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' => {
            ""
        }
        'ß' => "ss",
        'æ' => "ae",
        'Æ' => "Ae",
        'œ' => "oe",
        'Œ' => "Oe",
        'þ' => "th",
        'Þ' => "Th",
        'ø' => "o",
        'Ø' => "O",
        'ł' => "l",
        'Ł' => "L",
        'đ' | 'ð' => "d",
        'Đ' | 'Ð' => "D",
        'ħ' => "h",
        'Ħ' => "H",
        'ı' => "i",
        _ => return None,
    })
}

/// Other scripts keep their marks, which often distinguish words.
fn without_diacritics(character: char) -> char {
    let mut base = None;
    decompose_canonical(character, |part| base = base.or(Some(part)));
    base.filter(|base| is_latin(*base)).unwrap_or(character)
}

/// Whether the character is of a script in which spaces do not delimit words: Chinese, Japanese,
/// Korean (whose particles are attached), Thai, Lao, Burmese and Khmer.
pub(super) fn is_unspaced(character: char) -> bool {
    matches!(
        character,
        '\u{e01}'..='\u{edf}'
            | '\u{1000}'..='\u{103f}'
            | '\u{1780}'..='\u{17d3}'
            | '\u{3005}'..='\u{3007}'
            | '\u{3041}'..='\u{309f}'
            | '\u{30a1}'..='\u{30fa}'
            | '\u{30fc}'..='\u{30ff}'
            | '\u{3400}'..='\u{4dbf}'
            | '\u{4e00}'..='\u{9fff}'
            | '\u{ac00}'..='\u{d7a3}'
            | '\u{f900}'..='\u{faff}'
            | '\u{20000}'..='\u{323af}'
    )
}
