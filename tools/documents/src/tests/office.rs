//! Spreadsheets and slides.

use std::io::{Cursor, Write as _};

use super::tables::rows;
use super::{error, read, zip};
use crate::sheet::numbers::Style;
use crate::{Error, Format};

fn relationships(parts: &[(&str, &str)]) -> String {
    let parts = parts.iter().enumerate().map(|(id, (kind, target))| {
        format!(r#"<Relationship Id="r{id}" Type="http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}" Target="{target}"/>"#)
    });
    format!(
        "<Relationships>{}</Relationships>",
        String::from_iter(parts)
    )
}

#[test]
fn a_workbook_reads_as_it_is_shown() {
    let text = |place, text| format!(r#"<c r="{place}" t="inlineStr"><is><t>{text}</t></is></c>"#);
    let names = [
        ("A3", "Ship"),
        ("B3", "Day"),
        ("C3", "Share"),
        ("D3", "Dues"),
    ];
    let sheet = format!(
        r#"<worksheet><sheetData><row>{}</row><row>{}</row>
        <row>{}<c r="B4" s="1"><v>45415</v></c><c r="C4" s="2"><v>0.15</v></c><c r="D4" s="3"><f>1+1</f><v>-1234.5</v></c></row>
        <row><c r="C5"><v>0.30000000000000004</v></c><c r="D5"><f>SUM(D4)</f><v></v></c></row>
        </sheetData><mergeCells><mergeCell ref="A4:A5"/></mergeCells></worksheet>"#,
        text("A1", "Harbour dues"),
        names.map(|(place, name)| text(place, name)).concat(),
        text("A4", "Tug"),
    );
    let book = r#"<workbook xmlns:r="r"><sheets><sheet name="May" r:id="r0"/>
        <sheet name="Old" state="hidden" r:id="r0"/></sheets></workbook>"#;
    let styles = r##"<styleSheet><numFmts><numFmt numFmtId="164" formatCode="#,##0.00;[Red]#,##0.00"/></numFmts>
        <cellXfs><xf numFmtId="0"/><xf numFmtId="14"/><xf numFmtId="9"/><xf numFmtId="164"/></cellXfs></styleSheet>"##;
    let file = zip(&[
        (
            "_rels/.rels",
            &relationships(&[("officeDocument", "xl/workbook.xml")]),
        ),
        ("xl/workbook.xml", book),
        (
            "xl/_rels/workbook.xml.rels",
            &relationships(&[("worksheet", "worksheets/a.xml")]),
        ),
        ("xl/styles.xml", styles),
        ("xl/worksheets/a.xml", &sheet),
    ]);
    let expected = [
        "## May",
        "Harbour dues",
        "Ship | Day | Share | Dues",
        "Ship: Tug | Day: 2024-05-03 | Share: 15% | Dues: -1,234.50",
        "Ship: Tug | Share: 0.3 | Dues: =SUM(D4)",
    ];
    assert_eq!(rows(&file, Format::Spreadsheet), expected);
    assert_eq!(rows(&file, Format::Word), expected);
    assert!(matches!(
        error(&file[..200], Format::Spreadsheet),
        Error::Damaged(_)
    ));
}

#[test]
fn a_date_after_a_time_keeps_its_month() {
    let style = Style::new(164, Some("hh:mm dd/mm/yyyy"), false);
    assert_eq!(style.show(45415.5, false), "2024-05-03 12:00:00");
}

#[test]
fn numbers_and_dates_have_the_values_that_excel_shows() {
    let accounting = r#"_(* #,##0.00_);_(* \(#,##0.00\);_(* "-"??_);_(@_)"#;
    let scaled = r#"[>=1000000]0.0,,"M";[>=1000]0.0,"K";0"#;
    for (number, code, expected) in [
        (
            45_366.999_999_999_94,
            "yyyy-mm-dd hh:mm",
            "2024-03-16 00:00",
        ),
        (45_366.999_999_999_94, "m/d/yy;@", "3/16/24"),
        (45_366.999_997, "yyyy-mm-dd hh:mm:ss", "2024-03-16 00:00:00"),
        (0.00143, r"mm\:ss", "02:04"),
        (0.00143, "mm:ss.0", "02:03.6"),
        (1.5, "[h]:mm", "36:00"),
        (0.770_833_333_3, "hh.mm", "18.30"),
        (45366.0, r#"[$-411]ggge"年"m"月"d"日""#, "令和6年3月15日"),
        (32515.0, r"[$-411]ge\.m\.d", "S64.1.7"),
        (-1.0, "yyyy-mm-dd", "-1"),
        (1999.0, r#"#,##0,"K""#, "2K"),
        (1.005, "0.00", "1.01"),
        (0.285, "0%", "29%"),
        (0.123_456_789_012, "0.000000000000", "0.123456789012"),
        (0.5, r#"0.000000000000" g""#, "0.500000000000 g"),
        (1e20, "0", "100000000000000000000"),
        (-5.0, r#"#,##0.00" Dr";#,##0.00" Cr""#, "5.00 Cr"),
        (-5.0, "0.00;[Red]0.0", "-5.0"),
        (-5.0, "0.00;-0.00", "-5.00"),
        (-5.0, r#"0" (net)""#, "-5 (net)"),
        (-0.001, "0.00", "0.00"),
        (-1234.5, accounting, "(1,234.50)"),
        (-1234.5, "0.00E+00", "-1.23E+03"),
        (-1.5, "# ?/?", "-1 1/2"),
        (2500.0, scaled, "2.5K"),
        (-2500.0, scaled, "-2500"),
        (12.0, "[DBNum1][$-804]General", "12"),
        (-12.5, r#""$"General"#, "-$12.5"),
        (-12.5, "General;[Red]General", "-12.5"),
    ] {
        assert_eq!(
            Style::new(164, Some(code), false).show(number, false),
            expected,
            "{code}"
        );
    }
}

fn compound(stream: &str, content: &[u8]) -> Vec<u8> {
    let mut file = cfb::CompoundFile::create(Cursor::new(Vec::new())).unwrap();
    file.create_stream(stream)
        .unwrap()
        .write_all(content)
        .unwrap();
    file.into_inner().into_inner()
}

#[test]
fn an_old_workbook_has_its_number_formats() {
    let record = |kind: u16, words: &[u16], rest: &[u8]| {
        let head = [kind, (2 * words.len() + rest.len()) as u16];
        let words = head.iter().chain(words).flat_map(|it| it.to_le_bytes());
        Vec::from_iter(words.chain(rest.iter().copied()))
    };
    let globals = |sheet: u16| {
        [
            record(0x809, &[0x600, 5], &[0; 12]),
            record(0xe0, &[0, 9], &[0; 16]),
            record(0xe0, &[0, 14], &[0; 16]),
            record(0x85, &[sheet, 0, 0, 3], b"May"),
            record(0x0a, &[], &[]),
        ]
        .concat()
    };
    let stream = [
        globals(globals(0).len() as u16),
        record(0x809, &[0x600, 0x10], &[0; 12]),
        record(0x204, &[0, 0, 0, 5], b"\0Share"),
        record(0x204, &[0, 1, 0, 3], b"\0Day"),
        record(0x203, &[1, 0, 0], &0.15_f64.to_le_bytes()),
        record(0x203, &[2, 0, 0], &0.5_f64.to_le_bytes()),
        record(0x203, &[2, 1, 1], &45415_f64.to_le_bytes()),
        record(0x0a, &[], &[]),
    ];
    assert_eq!(
        rows(compound("Workbook", &stream.concat()), Format::Spreadsheet),
        [
            "## May",
            "Share | Day",
            "Share: 15%",
            "Share: 50% | Day: 2024-05-03"
        ]
    );
}

#[test]
fn other_files_with_these_extensions_are_read_or_named() {
    for export in [
        "Ship\tDues\nTug\t5",
        "<table><tr><th>Ship<th>Dues<tr><td>Tug<td>5",
    ] {
        assert_eq!(rows(export, Format::Spreadsheet)[1], "Ship: Tug | Dues: 5");
    }
    for (stream, format, expected) in [
        ("EncryptedPackage", Format::Spreadsheet, Error::Encrypted),
        ("EncryptedPackage", Format::Slides, Error::Encrypted),
        ("PowerPoint Document", Format::Slides, Error::OldPowerPoint),
    ] {
        assert_eq!(error(compound(stream, b"1"), format), expected);
    }
    for format in [Format::Spreadsheet, Format::Slides] {
        assert_eq!(
            error(zip(&[("a", "b")]), format),
            Error::OtherFormat(format)
        );
    }
}

fn open_document(body: &str) -> Vec<u8> {
    let styles = r#"<style name="h"><table-properties display="false"/></style>"#;
    let content =
        format!("<a><automatic-styles>{styles}</automatic-styles><body>{body}</body></a>");
    zip(&[("content.xml", &content)])
}

#[test]
fn an_open_document_sheet_counts_repeated_cells_without_storing_them() {
    let sheet = |repeats: u32| {
        open_document(&format!(
            r#"<spreadsheet><table name="May">
            <table-row><table-cell><p>Ship</p></table-cell><table-cell><p>In</p></table-cell><table-cell><p>Out</p></table-cell></table-row>
            <table-row><table-cell number-rows-spanned="2"><p>Tug</p><annotation><p>no</p></annotation></table-cell>
              <table-cell number-columns-repeated="2" value="0.15"><p>15<s/>%</p></table-cell></table-row>
            <table-row number-rows-repeated="{repeats}"><covered-table-cell/><table-cell/><table-cell><p>{}</p></table-cell></table-row>
            <table-row number-rows-repeated="1048000"><table-cell number-columns-repeated="16384"/></table-row></table>
            <table name="Old" style-name="h"><table-row><table-cell><p>no</p></table-cell></table-row></table></spreadsheet>"#,
            "7".repeat(repeats.min(1000) as usize)
        ))
    };
    assert_eq!(
        rows(sheet(1), Format::Spreadsheet),
        [
            "## May",
            "Ship | In | Out",
            "Ship: Tug | In: 15 % | Out: 15 %",
            "Ship: Tug | Out: 7"
        ]
    );
    assert_eq!(error(sheet(u32::MAX), Format::Spreadsheet), Error::TextSize);
}

#[test]
fn slides_are_pages_with_titles_tables_charts_and_notes() {
    let shape = |role: &str, text: &str| {
        format!(
            r#"<sp><nvSpPr><nvPr><ph type="{role}"/></nvPr></nvSpPr><p><r><t>{text}</t></r></p></sp>"#
        )
    };
    let cell = |text: &str| format!("<tc><p><r><t>{text}</t></r></p></tc>");
    let first = [
        shape("body", "At six"),
        shape("title", "Tides"),
        shape("sldNum", "1"),
    ]
    .concat();
    let second = format!(
        r#"<sld>{}<tbl><tblPr firstRow="1"/><tr>{}{}</tr><tr><tc/>{}</tr></tbl><chart id="r1"/></sld>"#,
        shape("title", "Dues"),
        cell("In"),
        cell("Out"),
        cell("7"),
    );
    let chart = r#"<chart><ser><tx><v>Fog</v></tx><cat><pt idx="0"><v>May</v></pt></cat>
        <val><formatCode>0%</formatCode><pt idx="0"><v>0.2</v></pt></val></ser></chart>"#;
    let order = r#"<a xmlns:r="r"><sldIdLst><sldId id="7" r:id="r1"/><sldId id="8" r:id="r0"/></sldIdLst></a>"#;
    let file = zip(&[
        ("ppt/presentation.xml", order),
        (
            "ppt/_rels/presentation.xml.rels",
            &relationships(&[("slide", "a.xml"), ("slide", "b.xml")]),
        ),
        ("ppt/b.xml", &format!("<sld>{first}</sld>")),
        ("ppt/a.xml", &second),
        (
            "ppt/_rels/a.xml.rels",
            &relationships(&[("notesSlide", "n.xml"), ("chart", "c.xml")]),
        ),
        ("ppt/n.xml", &shape("body", "Speak up.")),
        ("ppt/c.xml", chart),
    ]);
    let converted = read(file, Format::Slides);
    let text =
        "# Tides\n\nAt six\n\n## Dues\n\nIn | Out\n\nOut: 7\n\nMay | Fog: 20%\n\nNotes: Speak up.";
    assert_eq!((&*converted.title, &*converted.text), ("Tides", text));
    assert_eq!(converted.page_lines, [1, 5]);

    let file = open_document(
        r#"<presentation><page><frame><list><list-item><p>At six</p></list-item></list></frame>
        <frame class="title"><p>Tides</p></frame><frame class="page-number"><p>1</p></frame></page>
        <page><notes><frame class="notes"><p>Speak up.</p></frame></notes></page></presentation>"#,
    );
    let converted = read(file, Format::Slides);
    let text = "# Tides\n\n- At six\n\nNotes: Speak up.";
    assert_eq!((&*converted.text, converted.page_lines), (text, vec![1, 5]));
}
