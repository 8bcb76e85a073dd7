//! The stems of languages other than English, which version 2 of the analyser matches as forms (ADR 0038).
//!
//! A text is stemmed in the language whose commonest words it has. A question is too short to tell, so unless it is
//! English it asks for the stems of all languages, and those that no text has drop out.

use std::borrow::Cow;
use std::sync::LazyLock;

use rust_stemmers::{Algorithm, Stemmer};
use rustc_hash::FxHashMap;
use unicode_normalization::UnicodeNormalization as _;

use super::characters::fold;
use super::forms::form;
use super::stop_words::is_stop_word;
use super::{TOKEN_BYTES_MAX, Term};

/// Words at the beginning of a text that decide its language.
const SAMPLE_WORDS: usize = 64;
/// Common words of a language that a text needs at least.
const MARKERS_MIN: usize = 2;
/// No common word in ASCII is longer.
const ASCII_MARKER_BYTES_MAX: usize = 6;

/// The languages in Latin letters, with their commonest words. The order breaks ties, and is part of the forms.
#[rustfmt::skip]
const LANGUAGES: [(Algorithm, &str); 13] = [
    (Algorithm::German, "der die das den dem des und ist sind nicht ein eine einen mit von zu auf für ich wir sie es im wurde hat"),
    (Algorithm::French, "le la les des du de et est sont une un dans pour pas que qui sur avec je nous il elle au aux ont"),
    (Algorithm::Spanish, "el la los las de del y es son una un en por para que con se lo al están está fue muy yo"),
    (Algorithm::Portuguese, "o os de do da dos das e é são uma um em na não para que com se ao foi estão muito eu"),
    (Algorithm::Italian, "il lo la gli le di del della e è sono una un nel nella non per che con si al ha hanno io"),
    (Algorithm::Dutch, "de het een en van zijn niet met voor op dat die ik wij ze er aan werd heeft naar"),
    (Algorithm::Swedish, "och att det som en ett är på för med inte av den till har jag vi de var från"),
    (Algorithm::Danish, "og det som en et er på med ikke af den til har jeg vi de var fra blev meget"),
    (Algorithm::Norwegian, "og det som en et er på med ikke av den til har jeg vi de var fra ble mye å"),
    (Algorithm::Finnish, "ja ei se että oli ovat hän mutta kun myös tämä minä niin kanssa ole"),
    (Algorithm::Hungarian, "az és egy hogy nem van meg volt csak már még vagy mint ez"),
    (Algorithm::Romanian, "și în de la cu un o este sunt pe nu care din pentru să au"),
    (Algorithm::Turkish, "ve bir bu için ile da de çok daha olarak ama gibi değil ben"),
];

/// For each common word, a bit for each language that has it.
static MARKERS: LazyLock<FxHashMap<&str, u16>> = LazyLock::new(|| {
    let mut markers = FxHashMap::default();
    for (place, (_, words)) in LANGUAGES.iter().enumerate() {
        words
            .split(' ')
            .for_each(|word| *markers.entry(word).or_default() |= 1 << place);
    }
    markers
});

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words =
        text.split(|it: char| !it.is_alphabetic() && !('\u{300}'..='\u{36f}').contains(&it));
    words.filter(|word| (1..=TOKEN_BYTES_MAX).contains(&word.len()))
}

/// Keeps the diacritics, which the stemmers need.
fn lower_case(word: &str) -> Cow<'_, str> {
    match word.is_ascii() {
        true if word.bytes().all(|it| it.is_ascii_lowercase()) => word.into(),
        true => word.to_ascii_lowercase().into(),
        false => word.to_lowercase().nfc().collect(),
    }
}

fn may_be_marker(word: &&str) -> bool {
    word.len() <= ASCII_MARKER_BYTES_MAX || !word.is_ascii()
}

/// Returns the likeliest language other than English, and the number of its common words.
fn count_markers(text: &str) -> (usize, usize) {
    let mut counts = [0; LANGUAGES.len()];
    for word in words(text).take(SAMPLE_WORDS).filter(may_be_marker) {
        if let Some(&languages) = MARKERS.get(&*lower_case(word)) {
            (counts.iter_mut().enumerate())
                .for_each(|(place, it)| *it += usize::from(languages >> place & 1));
        }
    }
    let languages = counts.into_iter().enumerate().rev();
    languages
        .max_by_key(|(_, count)| *count)
        .unwrap_or_default()
}

fn count_english(text: &str) -> usize {
    // Short ones such as "a", "i", "in" and "was" are words of other languages too.
    let is_english = |word: &str| {
        is_stop_word(word)
            && !MARKERS.contains_key(word)
            && !["a", "i", "in", "was", "an", "on", "me"].contains(&word)
    };
    let sample = words(text).take(SAMPLE_WORDS);
    sample.filter(|word| is_english(&lower_case(word))).count()
}

/// These scripts say the language by themselves. The library's Greek stemmer panics on ordinary words.
fn by_script(word: &str) -> Option<(usize, Algorithm)> {
    match word.chars().next()? {
        '\u{400}'..='\u{4ff}' => Some((LANGUAGES.len(), Algorithm::Russian)),
        '\u{600}'..='\u{6ff}' => Some((LANGUAGES.len() + 1, Algorithm::Arabic)),
        _ => None,
    }
}

fn stem(word: &str, (number, algorithm): (usize, Algorithm)) -> Term {
    // This runs on committed entries, so a fault of the library must not stop every replica.
    let stem = std::panic::catch_unwind(|| Stemmer::create(algorithm).stem(word).into_owned());
    let stem = stem.unwrap_or_else(|_| word.to_string());
    form('^', &format!("{number} {}", fold(&stem)))
}

/// The words whose script says their language, in lower case.
pub(super) fn words_with_own_script(text: &str) -> impl Iterator<Item = Cow<'_, str>> {
    let words = words(text).filter(|word| by_script(word).is_some());
    words.map(lower_case)
}

/// The stem of such a word. A single letter has none.
pub(super) fn stem_by_script(word: &str) -> Option<Term> {
    let language = by_script(word).filter(|_| word.len() > 2)?;
    Some(stem(word, language))
}

fn stems(text: &str, latin: &[usize]) -> Vec<Term> {
    let mut stems = Vec::new();
    if latin.is_empty() && text.is_ascii() {
        return stems;
    }
    let candidates = words(text)
        .filter(|word| !latin.is_empty() || !word.is_ascii())
        .map(lower_case);
    for word in candidates.filter(|word| word.len() > 2 && !MARKERS.contains_key(&**word)) {
        let mut add = |language| stems.push(stem(&word, language));
        match by_script(&word) {
            Some(language) => add(language),
            None if word.starts_with(|it| it < '\u{250}') => {
                latin.iter().for_each(|at| add((*at, LANGUAGES[*at].0)))
            }
            None => {}
        }
    }
    stems
}

pub(super) fn stems_of_text(text: &str) -> Vec<Term> {
    let (language, count) = count_markers(text);
    stems(
        text,
        (count >= MARKERS_MIN && count > count_english(text))
            .then_some(language)
            .as_slice(),
    )
}

pub(super) fn is_plainly_english(question: &str) -> bool {
    count_english(question) > count_markers(question).1
}

pub(super) fn stems_of_question(text: &str) -> Vec<Term> {
    let all: [usize; LANGUAGES.len()] = std::array::from_fn(|place| place);
    stems(text, if is_plainly_english(text) { &[] } else { &all })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_shares_a_stem_with_another_form_of_its_word() {
        for (text, question) in [
            ("Die Häuser sind alt", "Haus"),
            ("Les chevaux sont dans le pré", "Où est le cheval ?"),
            ("Los niños cantaban en la plaza", "cantar"),
            ("De boeken zijn van Anna", "boek"),
            ("Новые книги", "книга"),
        ] {
            let stems = stems_of_text(text);
            assert!(
                stems_of_question(question)
                    .iter()
                    .any(|it| stems.contains(it)),
                "{text}"
            );
        }
    }

    #[test]
    fn no_marker_is_skipped_for_its_length() {
        assert!(MARKERS.keys().all(may_be_marker));
    }

    #[test]
    fn greek_is_not_stemmed() {
        assert_eq!(stems_of_text("ισαισα"), []);
    }

    #[test]
    fn english_has_no_further_stems() {
        assert_eq!(
            stems_of_text("The flight to Rio de Janeiro and Las Vegas is at the café"),
            []
        );
        assert_eq!(stems_of_question("Where is the harbour?"), []);
    }
}
