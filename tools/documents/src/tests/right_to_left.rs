//! Right-to-left text in PDF files, in the orders in which real programs draw it.

use std::collections::BTreeSet;

use super::{hex, pdf, read};
use crate::Format;

fn utf16(text: &str) -> String {
    hex(&Vec::from_iter(
        text.encode_utf16().flat_map(u16::to_be_bytes),
    ))
}

/// Converts a page in a font of width 6. In `content`, `‹…›` shows characters from the left.
fn page(content: &str) -> String {
    let pieces = || content.split(['‹', '›']);
    let shown = pieces().skip(1).step_by(2).flat_map(str::chars);
    let characters = Vec::from_iter(BTreeSet::from_iter(shown));
    let code = |it: char| format!("{:02x}", 33 + characters.binary_search(&it).unwrap());
    let operators = pieces().enumerate().map(|(at, piece)| match at % 2 {
        0 => piece.to_owned(),
        _ => format!("<{}> Tj", String::from_iter(piece.chars().map(code))),
    });
    let operators = format!("BT /F 10 Tf {} ET", String::from_iter(operators));
    let pair = |it: &char| format!("<{}> <{}>\n", code(*it), utf16(&it.to_string()));
    let map = format!(
        "begincmap 1 begincodespacerange <00> <ff> endcodespacerange {} beginbfchar\n{}endbfchar endcmap",
        characters.len(),
        String::from_iter(characters.iter().map(pair))
    );
    let length = map.len();
    let objects = format!("7 0 obj <</Length {length}>> stream\n{map}\nendstream endobj\n6 0 obj");
    let file = pdf(&[&operators], "").replace("/Helvetica", "/Courier/ToUnicode 7 0 R");
    read(file.replace("6 0 obj", &objects), Format::Pdf).text
}

fn backwards(text: &str) -> String {
    text.chars().rev().collect()
}

/// Shows `text` from a column of a line.
fn at(column: usize, text: &str) -> String {
    format!("1 0 0 1 {} 600 Tm ‹{text}› ", 70 + 6 * column)
}

/// The runs of a right-to-left line in reading order, each with its column and as it is seen from
/// the left. Every second run is a number or Latin text.
fn runs(line: &str) -> Vec<(usize, String)> {
    let mut column = 80;
    let run = |(position, run): (usize, &str)| {
        column -= run.chars().count();
        match position % 2 {
            0 => (column, backwards(run)),
            _ => (column, run.to_owned()),
        }
    };
    line.split('|').enumerate().map(run).collect()
}

#[test]
fn a_line_reads_alike_in_whatever_order_it_is_drawn() {
    for line in [
        "مرحبا بالعالم، هذا نص عربي.",
        "بلغ السعر |1,250.75| دولار (بزيادة |15|%) عن السابق.",
        "الاجتماع في |2024|-|03|-|15| الساعة |10:30|",
        "نستخدم |Engram Graph (beta)| منذ |٢٠٢٣|",
        "استخدم |Microsoft Windows Server 2019| الآن.",
        "|Engram| هو قاعدة بيانات للذاكرة مثل |Neo4j|",
        "המחיר הוא |45.90| ש\"ח (כולל |17%| מע\"מ) ב-|2024|.",
        "می‌خواهم |۱۲۳| کتاب «فارسی» بخرم؟",
    ] {
        let (runs, expected) = (runs(line), line.replace('|', ""));
        let whole = |(column, run): &(usize, String)| at(*column, run);
        // As LibreOffice draws it, as Chromium does, and one glyph at a time from the right.
        let by_runs = String::from_iter(runs.iter().map(whole));
        let from_left = String::from_iter(runs.iter().rev().map(whole));
        let glyphs = runs
            .iter()
            .enumerate()
            .rev()
            .flat_map(|(position, (column, run))| {
                let glyphs = (*column..).zip(run.chars());
                let mut glyphs =
                    Vec::from_iter(glyphs.map(|(column, it)| at(column, &it.to_string())));
                if position % 2 == 0 {
                    glyphs.reverse();
                }
                glyphs
            });
        for content in [by_runs, from_left, String::from_iter(glyphs)] {
            assert_eq!(page(&content), expected, "{content}");
        }
    }
}

#[test]
fn the_order_of_drawing_tells_a_number_before_a_latin_word_from_one_after_it() {
    let runs = runs("الحجم |5| |GB| فقط");
    let content = String::from_iter(runs.iter().map(|(column, run)| at(*column, run)));
    assert_eq!(page(&content), "الحجم 5 GB فقط");
    // The letters come from a fallback font, which is drawn last.
    let content = at(7, &backwards("نظام ")) + &at(5, " 5") + &at(2, "iOS");
    assert_eq!(page(&(content + &at(0, "و "))), "نظام iOS 5 و");
}

#[test]
fn right_to_left_words_in_an_english_line_are_turned_in_place() {
    let seen = format!(
        "He said {} 42 {} twice.",
        backwards("פעמים"),
        backwards("שלום עולם")
    );
    assert_eq!(page(&at(0, &seen)), "He said שלום עולם 42 פעמים twice.");
}

#[test]
fn presentation_forms_become_letters_and_brackets_get_their_meaning() {
    let seen = "(\u{fee1}\u{fefc}\u{feb3}) \u{fefb}";
    assert_eq!(page(&at(0, seen)), "لا (سلام)");
}

#[test]
fn a_vowel_mark_follows_its_letter() {
    // Each is drawn before its letter, and one is high enough to seem a line of its own.
    let mark = |x: u32, y: u32| format!("1 0 0 1 {x} {y} Tm ‹\u{64e}› ");
    let content = mark(72, 601) + &at(0, "ب") + &mark(78, 607) + &at(1, "ت");
    assert_eq!(page(&(content + &mark(84, 603) + &at(2, "ك"))), "كَتَبَ");
}

#[test]
fn actual_text_stands_for_all_its_glyphs() {
    let span = format!("/Span <</ActualText <feff{}>>> BDC ", utf16("سلام"));
    let content = at(0, &backwards(" عليكم")) + &span + "/ReversedChars BMC ";
    let content = content + &at(6, "xy") + "EMC " + &at(8, "z") + "EMC " + &at(9, "لا");
    assert_eq!(page(&content), "السلام عليكم");
}

#[test]
fn text_that_is_stored_in_reading_order_stays_so() {
    let text = "مدرسة المدينة الكبيرة";
    assert_eq!(page(&at(0, text)), text);
    // The layer that an OCR program adds.
    let mirrored = format!("-1 0 0 1 400 600 Tm ‹{text} › 1 0 0 1 244 600 Tm ‹2024›");
    assert_eq!(page(&mirrored), format!("{text} 2024"));
}

#[test]
fn the_cells_of_a_row_stay_in_the_order_of_drawing() {
    let cells = [
        (40, backwards("كتاب جديد")),
        (25, "12".into()),
        (10, "USD".into()),
    ];
    let content = String::from_iter(cells.iter().map(|(column, text)| at(*column, text)));
    assert_eq!(page(&content), "كتاب جديد 12 USD");
}

#[test]
fn the_space_at_the_end_of_a_line_does_not_split_the_word_above_it() {
    let content = "/F 12 Tf ".to_owned() + &at(0, " ") + "/F 10 Tf " + &at(0, &backwards("نفسها"));
    assert_eq!(page(&content), "نفسها");
}
