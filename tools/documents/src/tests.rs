//! Small files of each format, built here.

mod equations;
mod office;
mod right_to_left;
mod tables;

use std::io::Write as _;

use crate::archive::Archive;
use crate::{Converted, Error, Format, convert};

fn read(bytes: impl AsRef<[u8]>, format: Format) -> Converted {
    convert(bytes.as_ref().to_vec(), format, None).unwrap()
}

fn error(bytes: impl AsRef<[u8]>, format: Format) -> Error {
    convert(bytes.as_ref().to_vec(), format, None).unwrap_err()
}

fn zip(entries: &[(&str, &str)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = rawzip::ZipArchiveWriter::new(&mut bytes);
    for (name, content) in entries {
        let (mut entry, config) = archive.new_file(*name).start().unwrap();
        let mut writer = config.wrap(&mut entry);
        writer.write_all(content.as_bytes()).unwrap();
        let (_, descriptor) = writer.finish().unwrap();
        entry.finish(descriptor).unwrap();
    }
    archive.finish().unwrap();
    bytes
}

/// Object 1 is the catalog, and the pages are 10, 12 and so on. `/Im Do` draws an image.
fn pdf(pages: &[&str], catalog: &str) -> String {
    let kids = String::from_iter((0..pages.len()).map(|at| format!("{} 0 R ", 10 + 2 * at)));
    let mut file = format!(
        "%PDF-1.4\n1 0 obj <</Type/Catalog/Pages 2 0 R{catalog}>> endobj\n\
         2 0 obj <</Type/Pages/Kids[{kids}]/Count {}/MediaBox[0 0 600 800]\
         /Resources<</Font<</F 3 0 R>>/XObject<</Im 4 0 R/Loop 5 0 R>>>>>> endobj\n\
         3 0 obj <</Type/Font/Subtype/Type1/BaseFont/Helvetica>> endobj\n\
         4 0 obj <</Subtype/Image/Length 1>> stream\n0\nendstream endobj\n\
         5 0 obj <</Subtype/Form/Length 8>> stream\n/Loop Do\nendstream endobj\n\
         6 0 obj <</Title(Tides)/Dest[12 0 R/Fit]/Next 6 0 R>> endobj\n",
        pages.len()
    );
    for (content, id) in pages.iter().zip((10..).step_by(2)) {
        let (stream, length) = (id + 1, content.len());
        file += &format!(
            "{id} 0 obj <</Type/Page/Parent 2 0 R/Contents {stream} 0 R>> endobj\n\
             {stream} 0 obj <</Length {length}>> stream\n{content}\nendstream endobj\n"
        );
    }
    file + "trailer <</Root 1 0 R>>\n%%EOF\n"
}

fn line(size: u32, y: u32, text: &str) -> String {
    format!("BT /F {size} Tf 70 {y} Td ({text}) Tj ET ")
}

const SCAN: &str = "q 600 0 0 800 0 0 cm /Im Do Q ";

#[test]
fn a_pdf_keeps_headings_and_pages_and_joins_wrapped_lines() {
    let first = line(20, 700, "Harbour")
        + &line(10, 660, "The pilot meets every ship at the outer break-")
        + &line(10, 648, "ing water, and the lock keeper opens the har-")
        + &line(10, 636, "bour at the \\256rst bell.");
    let last = "/Loop Do BT /F 10 Tf 70 600 Td [(#)-300(n)20(o)-300(heading)] TJ ET";
    let converted = read(pdf(&[&first, SCAN, last], ""), Format::Pdf);
    let text = "# Harbour\n\nThe pilot meets every ship at the outer breaking water, and the lock \
                keeper opens the harbour at the first bell.\n\n\\# no heading";
    assert_eq!((&*converted.title, &*converted.text), ("Harbour", text));
    assert_eq!(
        (converted.page_lines, converted.scanned_pages),
        (vec![1, 5, 5], vec![2])
    );
}

#[test]
fn bookmarks_name_headings_and_only_page_numbers_leave_the_margins() {
    let pages =
        [(1, "Ships", 17), (2, "Tides", 40), (3, "Locks", 23)].map(|(page, text, invoice)| {
            line(10, 770, &format!("Invoice {invoice}"))
                + &line(10, 600, text)
                + &line(10, 30, &format!("- {page} -"))
        });
    let file = pdf(
        &pages.each_ref().map(String::as_str),
        "/Outlines<</First 6 0 R>>",
    );
    let text = "Invoice 17\n\nShips\n\nInvoice 40\n\n# Tides\n\nInvoice 23\n\nLocks";
    assert_eq!(read(file, Format::Pdf).text, text);
}

#[test]
fn a_pdf_that_cannot_be_read_says_why() {
    let stamped = SCAN.to_owned() + &line(8, 20, "Scanned by the office");
    assert_eq!(error(pdf(&[SCAN], ""), Format::Pdf), Error::Scanned);
    assert_eq!(error(pdf(&[&*stamped; 3], ""), Format::Pdf), Error::Scanned);
    let whole = pdf(&[&line(10, 600, "text")], "");
    assert_eq!(
        error(whole.replace("/F 10", "/G 10"), Format::Pdf),
        Error::UnmappedFonts
    );
    assert!(matches!(
        error(&whole[..whole.len() - 40], Format::Pdf),
        Error::Damaged(_)
    ));
    // No deflate block begins with this letter.
    let garbled = pdf(&[&"G".repeat(100)], "");
    let garbled = garbled.replace("11 0 obj <<", "11 0 obj <</Filter/FlateDecode");
    assert!(matches!(error(garbled, Format::Pdf), Error::Damaged(_)));
    assert_eq!(
        error("<html>Not found", Format::Pdf),
        Error::OtherFormat(Format::Pdf)
    );
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|it| format!("{it:02x}")).collect()
}

/// A page whose content is `packed`.
fn packed_pdf(filters: &str, packed: &str) -> String {
    pdf(&[packed], "").replace("11 0 obj <<", &format!("11 0 obj <</Filter[{filters}]"))
}

#[test]
fn a_pdf_stream_that_decompresses_in_part_is_damage() {
    const FLATE: &str = "/ASCIIHexDecode/FlateDecode";
    // Not compressed, so that a changed letter shows only in the checksum.
    let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::none());
    let content = line(10, 600, "Ships") + &line(10, 500, "Tides");
    encoder.write_all(content.as_bytes()).unwrap();
    encoder.flush().unwrap();
    let flushed = encoder.get_ref().clone();
    let whole = encoder.finish().unwrap();
    let unchecked = &whole[..whole.len() - 4];
    for harmless in [&whole[..], &flushed[..], unchecked, &unchecked[2..]] {
        let file = packed_pdf(FLATE, &hex(harmless));
        assert!(read(file, Format::Pdf).text.ends_with("Tides"));
    }

    let cut = hex(&whole[..content.len() - 10]);
    let changed = hex(&whole).replace(&hex(b"Tides"), &hex(b"Sides"));
    let stream = format!(
        "/Filter[{FLATE}]/Length {}>> stream\n{cut}\nendstream",
        cut.len()
    );
    let page = pdf(&[&(line(10, 600, "Locks") + "/Loop Do")], "");
    let with = |keys: &str| {
        page.replace(
            "6 0 obj",
            &format!("7 0 obj <<{keys}{stream} endobj\n6 0 obj"),
        )
    };
    for (file, what) in [
        (packed_pdf(FLATE, &cut), "the content of a page"),
        (packed_pdf(FLATE, &changed), "the content of a page"),
        (with("").replace("/Loop 5", "/Loop 7"), "a part of a page"),
        (
            with("").replace("/Helvetica", "/Helvetica/ToUnicode 7 0 R"),
            "the character map of a font",
        ),
        (with("/Type/ObjStm/N 0/First 0"), "a part of its structure"),
    ] {
        let expected = Error::Damaged(format!("{what} cannot be decompressed"));
        assert_eq!(error(file, Format::Pdf), expected);
    }
}

#[test]
fn other_encodings_of_a_pdf_stream_are_checked_too() {
    // Both hold "BT /F 10 Tf 70 600 Td (Ships) Tj ET BT /F 10 Tf 70 500 Td (Tides) Tj ET".
    let base_85 = r##"Garg^;:'Mc0JlT38Q.<%:bX[*Z;MAnJho.iMDZ,8Z4pP2'V&"MQpT>VA>Z0>e,TJRkn.M~>"##;
    let lzw = "80108a82017918403118080a866100de123618424a864100a0a668349c0e6298\
               51a8404581c0a09068442a190e100d6230a8a0a0a86932196371d8f95202";
    for (filters, packed) in [
        ("/ASCII85Decode/FlateDecode", base_85),
        ("/ASCIIHexDecode/LZWDecode", lzw),
    ] {
        let whole = read(packed_pdf(filters, packed), Format::Pdf);
        assert!(whole.text.ends_with("Tides"));
        let cut = packed_pdf(filters, &packed[..packed.len() * 3 / 40 * 10]);
        assert!(matches!(error(cut, Format::Pdf), Error::Damaged(_)));
    }
}

fn word(body: &str, pages: u32) -> Vec<u8> {
    let styles = r#"<styles><style styleId="berschrift2"><name val="heading 2"/></style>
        <style styleId="Power"><rPr><vertAlign val="superscript"/></rPr></style>
        <style styleId="Own"><basedOn val="berschrift2"/></style></styles>"#;
    let numbering = r#"<numbering><abstractNum abstractNumId="0">
        <lvl ilvl="0"><start val="4"/><numFmt val="decimal"/><lvlText val="%1."/></lvl>
        <lvl ilvl="1"><numFmt val="lowerLetter"/><lvlText val="%1(%2)"/></lvl></abstractNum>
        <num numId="1"><abstractNumId val="0"/></num></numbering>"#;
    zip(&[
        (
            "word/document.xml",
            &format!("<document><body>{body}</body></document>"),
        ),
        ("word/styles.xml", styles),
        ("word/numbering.xml", numbering),
        (
            "word/footnotes.xml",
            r#"<a><footnote id="2"><p><r><t>In May.</t></r></p></footnote></a>"#,
        ),
        (
            "docProps/app.xml",
            &format!("<a><Pages>{pages}</Pages></a>"),
        ),
    ])
}

#[test]
fn a_word_document_reads_as_it_is_shown() {
    let body = r#"<p><pPr><pStyle val="Own"/></pPr><r><t>Du</t></r><r><t>es</t></r></p>
        <p><del><r><t>Never </t></r></del><ins><r><t>Paid</t></r></ins><r><footnoteReference id="2"/></r>
           <r><rPr><vanish/></rPr><t>hidden</t></r><r><instrText>PAGE</instrText></r></p>
        <p><pPr><numPr><numId val="1"/></numPr></pPr><r><t>Ships</t></r></p>
        <p><pPr><numPr><ilvl val="1"/><numId val="1"/></numPr></pPr><r><t>Ferries</t></r></p>
        <tbl><tr><tc><p><r><t>Tug</t></r></p></tc><tc><p><r><t>5 &amp; up</t></r></p></tc></tr></tbl>"#;
    let converted = read(word(body, 1), Format::Word);
    let text = "## Dues\n\nPaid[1]\n\n[1] In May.\n\n4. Ships\n4(a) Ferries\nTug | 5 & up";
    assert_eq!((&*converted.text, converted.page_lines), (text, vec![]));
}

#[test]
fn a_word_document_has_pages_only_if_its_marks_add_up() {
    let body = r#"<p><r><t>one</t><lastRenderedPageBreak/><t>two</t><br type="page"/></r></p>
        <p><r><lastRenderedPageBreak/><t>three</t></r></p>"#;
    assert_eq!(read(word(body, 3), Format::Word).page_lines, [1, 3, 5]);
    assert_eq!(read(word(body, 4), Format::Word).page_lines, [0; 0]);
}

#[test]
fn other_files_with_the_extension_of_word_are_named() {
    let compound = |stream: &str| {
        let name = stream.encode_utf16().flat_map(u16::to_le_bytes);
        Vec::from_iter(crate::format::COMPOUND_MAGIC.iter().copied().chain(name))
    };
    assert_eq!(
        error(compound("EncryptedPackage"), Format::Word),
        Error::Encrypted
    );
    assert_eq!(
        error(compound("WordDocument"), Format::Word),
        Error::OldWord
    );
    assert_eq!(
        error(word("<p><r><blip/></r></p>", 1), Format::Word),
        Error::Scanned
    );
    assert!(matches!(
        error(&word("", 1)[..99], Format::Word),
        Error::Damaged(_)
    ));
    assert_eq!(read(r"{\rtf1 Dues}", Format::Word).text, "Dues");
}

#[test]
fn an_archive_has_one_budget_for_all_entries() {
    let bytes = zip(&[("a", "123456")]);
    let mut archive = Archive::open(&bytes, Format::Epub).unwrap();
    archive.budget = 10;
    assert_eq!(archive.required("A").as_deref(), Ok("123456"));
    assert_eq!(archive.required("a"), Err(Error::UnpackedSize));
}

#[test]
fn html_keeps_what_a_reader_sees() {
    for (html, text) in [
        (
            "<script>if (a<b) x('</p>')</script><style>p{}</style><nav>Home</nav>a",
            "a",
        ),
        (
            "<head><script src='x'/><title/></head><p>a<p hidden>b<p>c",
            "a\n\nc",
        ),
        (
            "<h2>A <a class=headerlink>¶</a><br>b</h3>c &amp; d&nbsp;e",
            "## A b\n\nc & d e",
        ),
        (
            "<ol start=3><li><p>a<li>b<ul><li>c</ul></ol>",
            "3. a\n4. b\n- c",
        ),
        (
            "<table><tr><th>a<td><p>b</p><tr><td>10<sup>3</sup></table>",
            "a | b\n10^3",
        ),
        (
            "<table><tr><th><th>May<tr><td>fog<td>3</table>",
            "| May\n\nfog | May: 3",
        ),
        ("<pre># a\n  ```</pre>", "````\n# a\n  ```\n````"),
        (
            "# a<br>===<br>```<br>&lt;!-- b<br>#c",
            "\\# a\n\\===\n\\```\n\\<!-- b\n#c",
        ),
        ("a\x1b[31mb\x07\u{202e}c<svg><title>d</title></svg>", "abc"),
        ("<title>Only a title</title>", ""),
    ] {
        assert_eq!(read(html, Format::Html).text, text, "{html}");
    }
    assert_eq!(
        read("<div>".repeat(2_000) + "<script>a</script>b", Format::Html).text,
        "b"
    );
}

#[test]
fn html_is_read_in_its_encoding() {
    let page = "<meta charset='windows-1251'><title>Маяк</title>свет";
    let marked = format!("\u{feff}{page}");
    let utf16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
    let refusal = |bytes: &[u8]| error(bytes, Format::Html).to_string();
    assert!(refusal(page.as_bytes()).starts_with("it declares the encoding windows-1251, but"));
    assert!(refusal(b"<p>\n\xec\xe0").starts_with("line 2 is not valid UTF-8"));
    let named = |bytes: &[u8], encoding| {
        convert(bytes.to_vec(), Format::Html, Some(encoding))
            .unwrap()
            .text
    };
    assert_eq!(named(page.as_bytes(), encoding_rs::UTF_8), "свет");
    assert_eq!(named(b"<p>\n\xec\xe0", encoding_rs::WINDOWS_1251), "ма");
    assert_eq!(
        named(b"<meta charset=cp1251>\xec\xe0", encoding_rs::WINDOWS_1252),
        "ма"
    );
    for bytes in [
        marked.as_bytes(),
        &encoding_rs::WINDOWS_1251.encode(page).0,
        &utf16,
    ] {
        let converted = read(bytes, Format::Html);
        assert_eq!((&*converted.title, &*converted.text), ("Маяк", "свет"));
    }
}

#[test]
fn rtf_keeps_headings_tables_and_every_script() {
    let file = r"{\rtf1\ansi\ansicpg1252{\fonttbl{\f0 Arial;}{\f1\fcharset204 Arial;}}
{\stylesheet{\s1 heading 1;}}{\info{\title Dues}{\author Pilot}}{\*\generator x}
\pard\s1 Caf\'e9\par\pard{\f1\'ec\'e0\'ff\'ea} \u8364?\u-10179?\u-8704?{\v no}{\pict\bin2 }}}\par
\intbl a\cell b\cell\row\pard\{end\}}";
    let converted = read(file, Format::Rtf);
    let text = "# Café\n\nмаяк €😀\n\na | b\n\n{end}";
    assert_eq!((&*converted.title, &*converted.text), ("Dues", text));
    let pasted = r"{\rtf1\ansi маяк 10{\super 3}}";
    assert!(
        error(pasted, Format::Rtf)
            .to_string()
            .ends_with("--encoding")
    );
    let named = convert(pasted.into(), Format::Rtf, Some(encoding_rs::UTF_8));
    assert_eq!(named.unwrap().text, "маяк 10^3");
    assert!(matches!(
        error(r"{\rtf1 cut", Format::Rtf),
        Error::Damaged(_)
    ));
}

#[test]
fn a_book_is_read_in_order_unless_its_chapters_are_encrypted() {
    let package = r#"<package><title>Tides</title><item id="a" href="a%20b.html"/><item id="z" href="../z.html"/>
        <itemref idref="z"/><itemref idref="a"/></package>"#;
    let book = |encrypted: &str| {
        zip(&[
            (
                "META-INF/container.xml",
                r#"<rootfile full-path="b/p.opf"/>"#,
            ),
            (
                "META-INF/encryption.xml",
                &format!(r#"<CipherReference URI="{encrypted}"/>"#),
            ),
            ("b/p.opf", package),
            ("b/a b.html", "<p>Flood</p>"),
            ("z.html", "<h1>Ebb</h1>"),
        ])
    };
    let converted = read(book("font.otf"), Format::Epub);
    assert_eq!(
        (&*converted.title, &*converted.text),
        ("Tides", "# Ebb\n\nFlood")
    );
    assert_eq!(error(book("b/a%20b.html"), Format::Epub), Error::Drm);
}

#[test]
fn a_notebook_keeps_text_and_code_but_no_images() {
    let file = r##"{"cells": [
        {"cell_type": "markdown", "source": ["# Tides\n", "![](data:image/png;base64,AAAA)\n", "```"]},
        {"cell_type": "code", "source": "# plot", "outputs": [
            {"text": ["1%\r\u001b[1m100%\n"]}, {"data": {"image/png": "AAAA", "text/plain": "<Figure>"}}]}],
        "metadata": {"language_info": {"name": "python"}}}"##;
    let converted = read(file, Format::Notebook);
    let text =
        "# Tides\n![](data:image/png)\n```\n```\n\n```python\n# plot\n```\n\n```output\n100%\n```";
    assert_eq!((&*converted.title, &*converted.text), ("Tides", text));
    assert_eq!(Format::of_content(file.as_bytes()), Some(Format::Notebook));
}

#[test]
fn only_a_clear_beginning_decides_the_format() {
    for (text, format) in [
        ("%PDF-1.7", Some(Format::Pdf)),
        (
            "\u{feff}<?xml?><!-- saved -->\n<!DOCTYPE html>",
            Some(Format::Html),
        ),
        ("Files begin with %PDF- or <html>", None),
        ("<p align=center>A README</p>", None),
        (r#"{"cells": [1, 2]}"#, None),
    ] {
        assert_eq!(Format::of_content(text.as_bytes()), format, "{text}");
    }
    assert_eq!(Format::of_content(&word("", 1)), Some(Format::Word));
}
