//! Matches words whatever their accents, where the stored terms keep them (ADR 0038).
//!
//! A word with accents gives one form, which all accented spellings of it share. A word without them needs none:
//! a question asks for its term.

use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

use super::batch::WordCache;
use super::characters::{fold, is_unspaced};
use super::forms::accented;
use super::{Term, analyser, languages};

/// The terms of a word, or those of its stem, as it is written and without accents.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spelling {
    pub written: Term,
    pub plain: Term,
    pub is_stem: bool,
}

/// Appends the forms of the words that have accents.
pub(super) fn add_forms(text: &str, cache: &mut WordCache<Term>, forms: &mut Vec<Term>) {
    if text.is_ascii() {
        return;
    }
    let words = text.split_ascii_whitespace();
    for word in words.filter(|word| !word.chars().all(needs_no_form)) {
        cache.extend(forms, word, |forms| {
            let found = spellings(word, |written, plain| written != plain).into_iter();
            let found = found.filter(|it| it.written != it.plain);
            forms.extend(found.map(|it| accented(it.plain)));
        });
    }
}

/// The words of a question that a text may spell with other accents.
pub(super) fn spellings_of_question(text: &str) -> Vec<Spelling> {
    // Only rare letters, such as "ƙ", give an ASCII word a form. An English question is spared those lookups.
    let is_english = languages::is_plainly_english(text);
    if is_english && text.is_ascii() {
        return Vec::new();
    }
    spellings(text, |written, _| {
        !written.is_ascii() || !is_english && written.contains(char::is_alphabetic)
    })
}

/// `is_wanted` gets each word in lower case, with and without its accents.
fn spellings(text: &str, is_wanted: impl Fn(&str, &str) -> bool) -> Vec<Spelling> {
    let mut found = Vec::new();
    let mut add = |word: &str, is_stem: bool, term: fn(&str) -> Option<Term>| {
        let written = word.to_lowercase();
        let plain = unaccented(&written);
        if is_wanted(&written, &plain)
            && let Some((written, plain)) = term(&written).zip(term(&plain))
        {
            found.push(Spelling {
                written,
                plain,
                is_stem,
            });
        }
    };
    analyser::for_each_word(text, |word| add(word, false, analyser::term));
    for word in languages::words_with_own_script(text) {
        add(&word, true, languages::stem_by_script);
    }
    found
}

/// The commonest characters that have no accent, or one that the stored terms lack already.
fn needs_no_form(character: char) -> bool {
    matches!(
        character,
        '\0'..='\u{b6}' | 'À'..='ľ' | 'Ł'..='ť' | 'Ũ'..='ž' | 'А'..='я' | '\u{2010}'..='\u{2026}'
    ) || is_unspaced(character)
}

/// A word in lower case without the marks that writers may leave out.
fn unaccented(word: &str) -> String {
    if word.is_ascii() {
        return word.to_owned();
    }
    let (mut plain, mut base) = (String::with_capacity(word.len()), ' ');
    // The base of the Persian "ۀ" is a vowel in Kurdish, so it is replaced only here.
    let characters = word.chars().map(|it| if it == 'ۀ' { 'ه' } else { it });
    for character in characters.stream_safe().nfkd() {
        if !is_combining_mark(character) {
            base = character;
        }
        if !is_accent(base, character) {
            plain.push(plain_letter(character));
        }
    }
    // Most words are written so, and then need no form.
    if plain.len() > 'σ'.len_utf8() && plain.ends_with('σ') {
        plain.pop();
        plain.push('ς');
    }
    fold(&plain).into_owned()
}

/// Marks that are not listed stay: the vowel signs of Indic scripts, Thai and Thaana, tone marks of Thai, and dakuten.
fn is_accent(base: char, character: char) -> bool {
    match character {
        '\u{300}'..='\u{36f}' if matches!(base, '\u{400}'..='\u{52f}') => {
            is_cyrillic_accent(base, character)
        }
        // The dot of Catalan's "l·l", and the signs for glottal stops in Latin letters.
        '·' | '\u{2bb}' | '\u{2be}' | '\u{2bf}' => true,
        // Arabic's tatweel, and the small waw and yeh of the Quran.
        '\u{640}' | '\u{6e5}' | '\u{6e6}' => true,
        // The nukta of Devanagari, Bengali, Gurmukhi, Gujarati, Odia, Telugu and Kannada.
        '\u{93c}' | '\u{9bc}' | '\u{a3c}' | '\u{abc}' | '\u{b3c}' | '\u{c3c}' | '\u{cbc}' => true,
        // Accents for any script, and those of Church Slavonic.
        '\u{300}'..='\u{36f}'
        | '\u{1ab0}'..='\u{1aff}'
        | '\u{1dc0}'..='\u{1dff}'
        | '\u{fe20}'..='\u{fe2f}'
        | '\u{483}'..='\u{487}'
        // Hebrew, Arabic and Syriac; N'Ko, Samaritan, Mandaic and more of Arabic.
        | '\u{591}'..='\u{74a}'
        | '\u{7eb}'..='\u{8ff}'
        | '\u{fb1e}'
        // Vedic accents, and Ethiopic marks of length.
        | '\u{951}'..='\u{954}'
        | '\u{1cd0}'..='\u{1cf9}'
        | '\u{a8e0}'..='\u{a8f1}'
        | '\u{135d}'..='\u{135f}' => is_combining_mark(character),
        _ => false,
    }
}

/// Stress marks and the dots of "ё". Other marks make letters that nobody writes without them, such as "й", "ї" and "ѓ".
fn is_cyrillic_accent(base: char, mark: char) -> bool {
    match mark {
        '\u{301}' => !matches!(base, 'г' | 'к'),
        '\u{300}' | '\u{302}' | '\u{30f}' | '\u{311}' => true,
        '\u{308}' => base == 'е',
        _ => false,
    }
}

/// For the letters whose mark Unicode does not separate, and those that writers exchange.
fn plain_letter(letter: char) -> char {
    match letter {
        'ƀ' | 'ɓ' => 'b',
        'ƈ' | 'ȼ' => 'c',
        'ɖ' | 'ɗ' => 'd',
        'ǥ' | 'ɠ' => 'g',
        'ɨ' => 'i',
        'ƙ' => 'k',
        'ƚ' | 'ɫ' => 'l',
        'ɲ' => 'n',
        'ƥ' => 'p',
        'ɍ' => 'r',
        'ŧ' | 'ƭ' => 't',
        'ʉ' => 'u',
        'ƴ' => 'y',
        'ƶ' => 'z',
        'ς' => 'σ',
        // Alef wasla, teh marbuta, alef maksura, and the Persian yeh and kaf.
        '\u{671}' => '\u{627}',
        '\u{629}' => '\u{647}',
        '\u{649}' | '\u{6cc}' => '\u{64a}',
        '\u{6a9}' => '\u{643}',
        // Hindi is often written with an anusvara for a candrabindu.
        '\u{901}' => '\u{902}',
        _ => letter,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::text::{forms, tokens};

    fn accent_forms(text: &str) -> Vec<Term> {
        let mut forms = Vec::new();
        add_forms(text, &mut WordCache::default(), &mut forms);
        forms
    }

    #[test]
    fn the_stored_terms_already_lack_the_usual_latin_accents() {
        let text = "Łódź Søren Đà Nẵng Diyarbakır İzmir Nguyễn Phương Ọ̀yọ́ Brașov";
        let plain = "Lodz Soren Da Nang Diyarbakir Izmir Nguyen Phuong Oyo Brasov";
        for text in [text.to_owned(), text.nfd().collect()] {
            assert_eq!(tokens(&text), tokens(plain));
            assert_eq!(accent_forms(&text), []);
        }
    }

    #[test]
    fn words_without_accents_have_no_form() {
        assert_eq!(accent_forms("ΟΔΟΣ οδος новый كتاب שלום किताब 東京"), []);
    }

    #[test]
    fn marks_that_are_letters_or_vowels_stay() {
        let words =
            "мой її ўсё ѓавол ќе ӯро किताब कुल क्या হোক கௌரவம் ไม้ ข้าว がっこう パン 한국 ދިވެހި བོད ە";
        for word in words.split(' ') {
            assert_eq!(unaccented(word), word.replace('ё', "е"));
        }
    }

    #[test]
    fn an_english_question_asks_for_nothing_more() {
        assert!(spellings_of_question("Where is the harbour?").is_empty());
        assert!(spellings_of_question("Where is the café?").is_empty());
        assert_eq!(spellings_of_question("Where is Αθήνα?").len(), 1);
    }

    #[test]
    fn no_skipped_character_would_give_a_form() {
        for character in ('\0'..='\u{3100}').filter(|it| needs_no_form(*it)) {
            for word in [format!("x{character}x"), format!("ж{character}ж")] {
                let found = spellings(&word, |written, plain| written != plain);
                assert!(found.iter().all(|it| it.written == it.plain), "{word}");
            }
        }
    }

    #[test]
    fn a_long_run_of_marks_is_one_word() {
        let word = format!("ש{}לום", "\u{5b8}\u{591}".repeat(50_000));
        assert_eq!(forms(&word).count(accented(Term::of("שלום"))), 1);
    }

    proptest! {
        #[test]
        fn a_question_asks_for_the_forms_of_its_own_words(
            text in "[aƙΣσςάᾧеёиЙ東שأةكकि'_. \u{301}\u{308}\u{5b8}\u{640}\u{93c}-]{0,40}",
        ) {
            let asked = text.split(' ').flat_map(spellings_of_question);
            let asked = Vec::from_iter(asked.map(|it| accented(it.plain)));
            prop_assert!(accent_forms(&text).iter().all(|form| asked.contains(form)));
        }
    }
}
