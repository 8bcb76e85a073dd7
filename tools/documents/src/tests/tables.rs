//! A value stays with its column in every format.

use super::{line, pdf, read, word};
use crate::{Format, label_tables};

/// The lines that are not blank.
pub(super) fn rows(bytes: impl AsRef<[u8]>, format: Format) -> Vec<String> {
    let text = read(bytes, format).text;
    let lines = text.lines().filter(|it| !it.is_empty());
    lines.map(str::to_owned).collect()
}

#[test]
fn html_names_the_columns_of_empty_and_merged_cells() {
    let page = "<table><caption>Dues</caption>
        <thead><tr><td rowspan=2>Ship<td colspan=2>2024<tr><td>Debit<td>Credit
        <tbody><tr><th rowspan=2>Tug<td>5<td><tr><td><td><ul><li>7<li>8</ul>
        <tr><td colspan=3>Ferries<tr><td>Ada<td colspan=2>free</table>";
    assert_eq!(
        rows(page, Format::Html),
        [
            "Dues",
            "Ship | 2024",
            "Ship | Debit | Credit",
            "Ship: Tug | 2024 Debit: 5",
            "Ship: Tug | 2024 Credit: - 7 - 8",
            "Ferries",
            "Ship: Ada | 2024 Debit / 2024 Credit: free",
        ]
    );
}

#[test]
fn a_row_of_data_is_not_taken_for_a_header() {
    for (page, expected) in [
        (
            "<tr><th>Name<td>Ada<tr><th>Built<td>1932<tr><th>Crew<td>4",
            &["Name | Ada", "Built | 1932", "Crew | 4"][..],
        ),
        (
            "<tr><td>Tug<td>5<td><tr><td>Ada<td><td>7",
            &["Tug | 5", "Ada | | 7"],
        ),
        (
            "<tr><td>Home<td><h2>Tides</h2>At six.<table><tr><th>A<th>B<tr><td><td>2</table>End",
            &["Home", "## Tides", "At six.", "A | B", "B: 2", "End"],
        ),
    ] {
        assert_eq!(
            rows(format!("<table>{page}</table>"), Format::Html),
            expected
        );
    }
}

#[test]
fn a_word_table_keeps_its_header_across_pages() {
    let cell = |settings: &str, text: &str| {
        format!("<tc><tcPr>{settings}</tcPr><p><r>{text}</r></p></tc>")
    };
    let row = |cells: &[(&str, &str)]| {
        let cells = cells.iter().map(|(settings, text)| cell(settings, text));
        format!("<tr>{}</tr>", String::from_iter(cells))
    };
    let body = [
        row(&[
            ("", "<t>Ship</t>"),
            ("", "<t>Debit</t>"),
            ("", "<t>Credit</t>"),
        ]),
        row(&[
            (r#"<vMerge val="restart"/>"#, "<t>Tug</t>"),
            ("", "<t>5</t>"),
            ("", ""),
        ]),
        row(&[
            ("<vMerge/>", ""),
            ("", "<lastRenderedPageBreak/>"),
            ("", "<t>7</t>"),
        ]),
        row(&[(r#"<gridSpan val="2"/>"#, "<t>Total</t>"), ("", "<t>2</t>")]),
    ];
    let converted = read(
        word(&format!("<tbl>{}</tbl>", body.concat()), 2),
        Format::Word,
    );
    let text = "Ship | Debit | Credit\n\nShip: Tug | Debit: 5\n\nShip: Tug | Credit: 7\n\n\
                Ship / Debit: Total | Credit: 2";
    assert_eq!((&*converted.text, converted.page_lines), (text, vec![1, 5]));
}

#[test]
fn rtf_finds_columns_by_the_edges_of_cells() {
    let file = r"{\rtf1\trowd\cellx100\cellx200\cellx300\intbl Ship\cell Debit\cell Credit\cell\row
\trowd\clvmgf\cellx100\cellx200\cellx300 Tug\cell 5\cell\cell\row
\trowd\clvmrg\cellx100\cellx200\cellx300\cell\cell 7\cell\row
\trowd\cellx200\cellx300 Total\cell 2\cell\row\pard End}";
    assert_eq!(
        rows(file, Format::Rtf)[1..],
        [
            "Ship: Tug | Debit: 5",
            "Ship: Tug | Credit: 7",
            "Ship / Debit: Total | Credit: 2",
            "End"
        ]
    );
}

#[test]
fn csv_is_read_as_people_save_it() {
    let expected = [
        "Ship | Debit | Credit",
        "Ship: Café | Debit: 5,50",
        "Ship: Tug | Credit: 7",
    ];
    let file = "Ship;Debit;Credit\nCafé;5,50;\nTug;;7\n";
    let utf16 = Vec::from_iter(
        format!("\u{feff}{file}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes),
    );
    for bytes in [
        file.as_bytes(),
        &utf16,
        file.replace('\n', "\r").as_bytes(),
        file.replace('\n', "\r\n\r\n").as_bytes(),
        file.replace(';', "\t").as_bytes(),
        format!("sep=;\n{file}").as_bytes(),
        "\u{feff}Ship,Debit,Credit\nCafé,\"5,50\",\nShip,Debit,Credit\nTug,,7".as_bytes(),
    ] {
        assert_eq!(rows(bytes, Format::Csv), expected);
    }
    let titled = rows(format!("Dues\nAccount;17\n\n{file}"), Format::Csv);
    assert_eq!(titled[..2], ["Dues", "Account | 17"]);
    assert_eq!(titled[2..], expected);
    assert_eq!(rows("1,,2\n3,4,", Format::Csv), ["1 | | 2", "3 | 4"]);
}

#[test]
fn a_slip_in_a_csv_file_moves_no_value_to_another_column() {
    let gap = "Name,City,Age\nAnn,Oslo,31\n\nBob,,40\nCleo,Bern,22\nDan,Riga,43";
    assert_eq!(
        rows(gap, Format::Csv)[3],
        "Name: Cleo | City: Bern | Age: 22"
    );
    let quote = "title\tyear\n\"Weird Al\t1983\nAlien\t1979\nBrazil\t1985\n";
    assert_eq!(rows(quote, Format::Csv)[2], "title: Alien | year: 1979");
    let comma = rows("Name,City,Age\nLee, Ann,Oslo,31\nBob,Rome,40,", Format::Csv);
    assert_eq!(
        comma[1..],
        ["Lee | Ann | Oslo | 31", "Name: Bob | City: Rome | Age: 40"]
    );
    let undeclared = "sep=1;width;height\na;2;3\nb;4;5";
    assert_eq!(rows(undeclared, Format::Csv)[0], "sep=1 | width | height");
}

#[test]
fn after_an_empty_row_values_get_names_only_if_their_header_is_certain() {
    let people = "Name,City,Age\nAnn,Oslo,31\nBob,Rome,40";
    let patients = "Patient,Diagnosis\nAnn,flu\nBob,gout";
    for (first, second, expected) in [
        (patients, "Doctor,Speciality\nCleo,cancer", "Cleo | cancer"),
        (
            patients,
            "Doctors\nDoctor,Speciality\nCleo,cancer",
            "Cleo | cancer",
        ),
        (
            patients,
            "Doctor,Speciality,Ward\nCleo,cancer,east",
            "Cleo | cancer | east",
        ),
        (patients, "Doctor,Field\nCleo,skin\n\nDan,5", "Dan | 5"),
        (
            patients,
            "Doctor,Field\nCleo,skin\n\nPatient,Diagnosis\nDan,flu",
            "Patient: Dan | Diagnosis: flu",
        ),
        (patients, "Item,Price\nTea,3\nJam,4", "Item: Jam | Price: 4"),
        (people, "Item,Price\nTea,3\nJam,4", "Item: Jam | Price: 4"),
        (
            people,
            "Item,Shop,Price\nTea,Mill,3\nJam,Farm,4",
            "Jam | Farm | 4",
        ),
        (
            people,
            "Cleo,Bern,Adult\nDan,Riga,43\nEve,Graz,9",
            "Eve | Graz | 9",
        ),
        (people, "Region,2023,2024\nNorth,5,6", "North | 5 | 6"),
        (
            people,
            "Guests\nDan,Riga,43\nEve,Graz,n/a",
            "Name: Eve | City: Graz | Age: n/a",
        ),
        (people, "Source: the census", "Source: the census"),
    ] {
        let text = format!("{first}\n\n{second}");
        for saved in [
            text.replace('\n', "\r\r\n"),
            text.replace("\n\n", "\n,\n"),
            text,
        ] {
            assert_eq!(
                rows(&saved, Format::Csv).pop().unwrap(),
                expected,
                "{saved:?}"
            );
        }
    }
}

#[test]
fn a_long_markdown_table_stays_a_table_with_the_same_lines() {
    let head = "| **Ship** | Debit | Credit |\n| --- | --- | --- |\n";
    let table = |row: &str, count| head.to_owned() + &row.repeat(count);
    let long = table("| a \\| b |  | 7 |\n", 30);
    let labelled = table("| Ship: a \\| b |  | Credit: 7 |\n", 30);
    assert_eq!(label_tables(long.clone()), labelled);
    for unchanged in [table("| a | | 7 |\n", 2), format!("```\n{long}```")] {
        assert_eq!(label_tables(unchanged.clone()), unchanged);
    }
}

#[test]
fn a_data_frame_of_a_notebook_is_a_table() {
    let file = r#"{"cells": [{"cell_type": "code", "source": "", "outputs": [{"data": {"text/plain": "x",
        "text/html": "<table><tr><th></th><th>fog</th><th>rain</th></tr><tr><th>0</th><td></td><td>3</td></tr></table>"}}]}]}"#;
    assert_eq!(rows(file, Format::Notebook)[2], "0 | rain: 3");
}

/// Texts at their distances from the left edge.
fn cells(y: u32, texts: &[(u32, &str)]) -> String {
    let cell = |(x, text): &(u32, &str)| format!("BT /F 10 Tf {x} {y} Td ({text}) Tj ET ");
    texts.iter().map(cell).collect()
}

#[test]
fn a_statement_tells_debits_from_credits_on_every_page() {
    // The names are set to the left and the amounts to the right, so a debit is nearer to "Credit".
    let names = [
        (50, "Date"),
        (120, "Details"),
        (300, "Debit"),
        (390, "Credit"),
        (480, "Balance"),
    ];
    let first = cells(700, &names)
        + &cells(
            684,
            &[
                (50, "03/05"),
                (120, "Rent for the"),
                (349, "900.00"),
                (529, "100.00"),
            ],
        )
        + &cells(672, &[(120, "boat house")])
        + &cells(
            656,
            &[(50, "04/05"), (120, "Fuel"), (355, "20.00"), (535, "80.00")],
        );
    let second = cells(
        700,
        &[
            (50, "09/05"),
            (120, "Wages"),
            (439, "900.00"),
            (529, "980.00"),
        ],
    ) + &cells(
        684,
        &[(50, "10/05"), (120, "Rope"), (360, "5.00"), (529, "975.00")],
    ) + &line(10, 600, "Please check your statement.");
    let file = pdf(&[&first, &second], "");
    assert_eq!(
        rows(&file, Format::Pdf),
        [
            "Date | Details | Debit | Credit | Balance",
            "Date: 03/05 | Details: Rent for the boat house | Debit: 900.00 | Balance: 100.00",
            "Date: 04/05 | Details: Fuel | Debit: 20.00 | Balance: 80.00",
            "Date: 09/05 | Details: Wages | Credit: 900.00 | Balance: 980.00",
            "Date: 10/05 | Details: Rope | Debit: 5.00 | Balance: 975.00",
            "Please check your statement.",
        ]
    );
    assert_eq!(read(file, Format::Pdf).page_lines, [1, 7]);
}

#[test]
fn a_table_that_is_drawn_by_columns_is_read_by_rows() {
    let columns = [
        (50, ["Ship", "Tug", "Ada"]),
        (200, ["In", "5", ""]),
        (300, ["Out", "6", "7"]),
    ];
    let texts = columns.iter().flat_map(|(x, texts)| {
        [700, 686, 672]
            .into_iter()
            .zip(texts)
            .map(|(y, text)| cells(y, &[(*x, text)]))
    });
    assert_eq!(
        rows(pdf(&[&String::from_iter(texts)], ""), Format::Pdf)[1..],
        ["Ship: Tug | In: 5 | Out: 6", "Ship: Ada | Out: 7"]
    );
}

#[test]
fn a_cell_that_wraps_upwards_stays_in_its_record() {
    let record = |y, day, [first, second]: [&str; 2], amount| {
        cells(y, &[(50, day)])
            + &cells(y + 12, &[(120, first)])
            + &cells(y, &[(120, second), (300, amount)])
    };
    let first = cells(700, &[(50, "Date"), (120, "Details"), (300, "Debit")])
        + &record(670, "03/05", ["Rent for the", "boat house"], "9.00")
        + &record(640, "04/05", ["Fuel for the", "tug"], "2.00");
    let second = record(688, "05/05", ["Rope for the", "ferry"], "5.00");
    assert_eq!(
        rows(pdf(&[&first, &second], ""), Format::Pdf)[1..],
        [
            "Date: 03/05 | Details: Rent for the boat house | Debit: 9.00",
            "Date: 04/05 | Details: Fuel for the tug | Debit: 2.00",
            "Date: 05/05 | Details: Rope for the ferry | Debit: 5.00",
        ]
    );
}

#[test]
fn columns_of_prose_are_no_table() {
    let column = |x, text| String::from_iter((0..12).map(|at| cells(700 - 12 * at, &[(x, text)])));
    let page = column(40, "the pilot meets every ship at")
        + &column(220, "the keeper opens the lock for")
        + &column(400, "the ferry leaves the quay with");
    let text = read(pdf(&[&page], ""), Format::Pdf).text;
    assert!(!text.contains('|'), "{text}");
}

#[test]
fn a_stamp_in_the_margin_is_no_title() {
    let page = line(16, 700, "Tides")
        + &line(
            10,
            660,
            "The pilot meets every ship at the outer breakwater.",
        )
        + "BT /F 20 Tf 0 1 -1 0 30 200 Tm (Preprint 2401.00001v2 [sea]) Tj ET";
    let converted = read(pdf(&[&page], ""), Format::Pdf);
    assert_eq!(converted.title, "Tides");
    assert!(converted.text.ends_with("\n\nPreprint 2401.00001v2 [sea]"));
}

#[test]
fn filled_fields_are_text_with_their_labels() {
    let fields = [
        "/FT/Tx/T(f1)/V(Quill)/Rect[130 695 300 712]",
        "/Parent<</FT/Ch/TU(Home port)/V(k)/Opt[[(h)(Hull)][(k)(Kiel)]]>>",
        "/FT/Btn/T(Pilot)/V/Yes/AS/Yes",
        "/FT/Btn/T(Cook)/V/Off/AS/Off",
        "/Parent<</FT/Btn/Ff 32768/T(Watch)/V/Night>>/AS/Night",
        "/Parent<</FT/Btn/Ff 32768/T(Watch)/V/Night>>/AS/Off",
        "/FT/Tx/Ff 8192/T(PIN)/V(1234)",
        "/FT/Tx/T(Empty)",
    ];
    let fields = fields.map(|it| format!("<</Subtype/Widget{it}>>")).concat();
    let file = pdf(&[&line(10, 700, "Surname:")], "");
    let file = file.replace("/Type/Page/", &format!("/Annots[{fields}]/Type/Page/"));
    assert_eq!(
        rows(file, Format::Pdf),
        [
            "Surname:",
            "Surname: Quill",
            "Home port: Kiel",
            "[x] Pilot",
            "Watch: Night"
        ]
    );
}
