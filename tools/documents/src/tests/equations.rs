//! Equations, superscripts and subscripts in each format.

use super::{pdf, read, word};
use crate::Format;

/// XML from a short form: `name{…}` is an element, `name=value;` a setting, and `'text'` a run.
fn omml(short: &str) -> String {
    let (mut xml, mut open, mut rest) = (String::new(), Vec::new(), short);
    while let Some(at) = rest.find(['{', '}', '=', '\'']) {
        let (name, sign) = (rest[..at].trim(), rest.as_bytes()[at]);
        rest = &rest[at + 1..];
        xml += &match sign {
            b'{' => {
                open.push(name);
                format!("<{name}>")
            }
            b'}' => format!("</{}>", open.pop().unwrap()),
            _ => {
                let value;
                (value, rest) = rest
                    .split_once(if sign == b'=' { ';' } else { '\'' })
                    .unwrap();
                match sign {
                    b'=' => format!(r#"<{name} val="{value}"/>"#),
                    _ => format!("<r><t>{value}</t></r>"),
                }
            }
        };
    }
    xml
}

fn paragraph(short: &str) -> String {
    read(word(&omml(&format!("p{{{short}}}")), 1), Format::Word).text
}

#[test]
fn an_equation_of_word_keeps_its_meaning() {
    for (equation, text) in [
        ("f{num{'1'}den{'2'}}", "1/2"),
        ("'2' f{fPr{type=skw;}num{'1'}den{'2'}}", "2 1/2"),
        ("f{num{'1'}den{'2'}} 'mv'", "(1/2)mv"),
        ("'2' f{num{'a+b'}den{'2c'}}", "2((a+b)/(2c))"),
        ("f{num{f{num{'1'}den{'2'}}}den{'3'}}", "(1/2)/3"),
        ("d{e{f{fPr{type=noBar;}num{'n'}den{'k'}}}}", "(n choose k)"),
        ("'3×' sSup{e{'10'}sup{'-8'}}", "3×10^-8"),
        (
            "sSup{e{'2'}sup{'n+1'}} '-' sSup{e{'x'}sup{'2'}} 'y'",
            "2^(n+1)-x^2 y",
        ),
        (
            "sSubSup{e{'x'}sub{'i'}sup{'2'}} '+' sSub{e{'101'}sub{'2'}}",
            "x_i^2+101_2",
        ),
        ("sPre{sub{'6'}sup{'14'}e{'C'}}", "(_6^14 C)"),
        ("'2' rad{radPr{degHide=1;}deg{'7'}e{'x+1'}}", "2√(x+1)"),
        ("rad{deg{}e{'2'}} '3'", "√2 3"),
        ("rad{deg{'3'}e{'8'}}", "8^(1/3)"),
        (
            "nary{naryPr{chr=∑;}sub{'i=1'}sup{'10'}e{'2i'}}",
            "∑_(i=1)^10 2i",
        ),
        ("nary{sub{'0'}sup{'1'}e{'x'}}", "∫_0^1 x"),
        ("d{dPr{begChr=[;sepChr=,;}e{'1'}e{'2'}}", "[1, 2)"),
        ("m{mr{e{'1'}e{'2'}}mr{e{'3'}e{'4'}}}", "[1, 2; 3, 4]"),
        (
            "d{dPr{endChr=;}e{eqArr{e{'x&amp;=1'}e{'2y&amp;=3'}}}}",
            "(x=1; 2y=3",
        ),
        ("'sin' 'x'", "sin x"),
        ("'2' func{fName{'sin'}e{'3x'}}", "2 sin(3x)"),
        (
            "func{fName{limLow{e{'lim'}lim{'n→∞'}}}e{'a'}}",
            "lim_(n→∞)(a)",
        ),
        (
            "acc{e{'x'}} '+' bar{barPr{pos=top;}e{'AB'}}",
            "x\u{302}+bar(AB)",
        ),
        ("limLow{e{groupChr{e{'1+2'}}}lim{'3'}}", "(1+2)_3"),
        (
            "'1' phant{phantPr{show=0;}e{'0'}} del{'0'} ins{'+2'}",
            "1+2",
        ),
    ] {
        assert_eq!(paragraph(&format!("oMath{{{equation}}}")), text);
    }
    let half = "oMath{f{num{'1'}den{'2'}}}";
    assert_eq!(
        paragraph(&format!("'Add 3' {half} '0 g, or ' {half} '.'")),
        "Add 3 1/2 0 g, or 1/2."
    );
    assert_eq!(paragraph(&format!("oMathPara{{{half}{half}}}")), "1/2\n1/2");
}

#[test]
fn an_equation_in_mathml_keeps_its_meaning() {
    for (equation, text) in [
        ("<mn>2</mn> <mfrac> <mn>1</mn> <mn>2</mn> </mfrac>", "2 1/2"),
        (
            "<mn>2</mn><mo>&#x2062;</mo><mfrac><mn>1</mn><mn>2</mn></mfrac>",
            "2(1/2)",
        ),
        (
            "<msup><mn>10</mn><mrow><mi>n</mi><mo>+</mo><mn>1</mn></mrow></msup>",
            "10^(n+1)",
        ),
        ("<msqrt><mn>1</mn><mo>+</mo><mi>x</mi></msqrt>", "√(1+x)"),
        ("<mroot><mn>8</mn><mn>3</mn></mroot>", "8^(1/3)"),
        (
            "<munderover><mo>∑</mo><mn>1</mn><mn>9</mn></munderover><mn>2</mn>",
            "∑_1^9 2",
        ),
        ("<mi>sin</mi><mo>&ApplyFunction;</mo><mi>x</mi>", "sin x"),
        ("<mfenced open='['><mn>1</mn><mn>2</mn></mfenced>", "[1, 2)"),
        (
            "<mo>(</mo><mfrac linethickness='0pt'><mn>5</mn><mn>2</mn></mfrac><mo>)</mo>",
            "(5 choose 2)",
        ),
        (
            "<mtable><mtr><mtd><mn>1</mn></mtd><mtd><mn>2</mn></mtd></mtr><mtr><mtd><mn>3</mn></mtd></mtr></mtable>",
            "[1, 2; 3]",
        ),
        ("<mover><mi>v</mi><mo>→</mo></mover>", "v\u{20d7}"),
        (
            "<mmultiscripts><mi>C</mi><mprescripts/><none/><mn>14</mn></mmultiscripts>",
            "(^14 C)",
        ),
        (
            "<semantics><mn>1</mn><annotation>2</annotation><annotation-xml><cn>3</cn></annotation-xml></semantics>",
            "1",
        ),
        (
            "<apply><divide/><cn>1</cn><cn>2</cn></apply>",
            "divide(1, 2)",
        ),
    ] {
        let page = format!("<p>So <math>{equation}</math>.");
        assert_eq!(read(page, Format::Html).text, format!("So {text}."));
    }
    for (page, text) in [
        (
            "<m:math><m:mfrac><m:mn>1</m:mn><m:mn>2</m:mn></m:mfrac></m:math>",
            "1/2",
        ),
        (
            "<span class='mwe-math-mathml-inline' style='display: none'><math><mn>1</mn></math></span>",
            "1",
        ),
        (
            "<p hidden><math><mn>1</mn></math><p><math><mn>2<p>3",
            "2\n\n3",
        ),
    ] {
        assert_eq!(read(page, Format::Html).text, text);
    }
    let deep = format!("<math>{}1</math><p>after", "<mrow>".repeat(10_000));
    assert_eq!(read(deep, Format::Html).text, "…\n\nafter");
}

#[test]
fn an_equation_in_rtf_keeps_its_meaning() {
    let file = r"{\rtf1 Add {\mmath{\*\moMath{\mf{\mfPr{\mctrlPr\f1 }}{\mnum{\i{\mr\mscr0 1}}}{\mden{\mr 2}}}
{\mr +}{\mnary{\mnaryPr{\mchr\u8721?}{\msupHide on}}{\msub{\mr i}}{\msup}{\me{\mr x}}}}{\mmathPict{\pict 00}}} cups}";
    assert_eq!(read(file, Format::Rtf).text, "Add 1/2+∑_i x cups");
}

#[test]
fn raised_and_lowered_text_does_not_fuse_with_its_neighbours() {
    // Each part is a run, and `^` or `_` before it raises or lowers it.
    for (parts, text) in [
        ("10|^2", "10^2"),
        ("10|^1|^2| m|^3", "10^12 m^3"),
        ("10|^-3|5", "10^-3 5"),
        ("2|^n+1| or e|^x", "2^(n+1) or e^x"),
        ("101|_2| and x|_i", "101_2 and x_i"),
        ("3|^1|/|_2| cups", "3 1/2 cups"),
        ("in 2019.|^4", "in 2019.^4"),
        ("^1|25 ships", "1 25 ships"),
        ("the 1|^st| H|_2|O|^[3]", "the 1st H2O[3]"),
    ] {
        let each = |templates: [&str; 3]| {
            String::from_iter(parts.split('|').map(|part| {
                let kind = ["^", "_"].iter().position(|it| part.starts_with(it));
                templates[kind.unwrap_or(2)].replace('@', part.trim_start_matches(['^', '_']))
            }))
        };
        let runs = each([
            r#"<r><rPr><vertAlign val="superscript"/></rPr><t>@</t></r>"#,
            r#"<r><rPr><vertAlign val="subscript"/></rPr><t>@</t></r>"#,
            "<r><t>@</t></r>",
        ]);
        let rtf = each([r"{\super @}", r"\sub @\nosupersub ", "@"]);
        for (bytes, format) in [
            (word(&format!("<p>{runs}</p>"), 1), Format::Word),
            (
                each(["<sup>@</sup>", "<sub>@</sub>", "@"]).into_bytes(),
                Format::Html,
            ),
            (format!(r"{{\rtf1 {rtf}}}").into_bytes(), Format::Rtf),
        ] {
            assert_eq!(read(bytes, format).text, text, "{format:?}");
        }
    }
    let nested = "2<span style='vertical-align: super'>2<sup>3</sup></span>";
    assert_eq!(read(nested, Format::Html).text, "2^(2^3)");
    for setting in [r#"<rStyle val="Power"/>"#, r#"<position val="6"/>"#] {
        let body = format!("<p><r><t>10</t></r><r><rPr>{setting}</rPr><t>2</t></r></p>");
        assert_eq!(read(word(&body, 1), Format::Word).text, "10^2");
    }
}

#[test]
fn scripts_in_a_pdf_do_not_continue_a_number() {
    for (rise, script, text) in [(4, "-3", "10^-3"), (-2, "2", "10_2")] {
        let moved =
            format!("BT /F 10 Tf 70 600 Td (10) Tj /F 7 Tf 11.2 {rise} Td ({script}) Tj ET");
        let risen = format!("BT /F 10 Tf 70 600 Td (10) Tj /F 7 Tf {rise} Ts ({script}) Tj ET");
        for content in [moved, risen] {
            assert_eq!(
                read(pdf(&[&content], ""), Format::Pdf).text,
                text,
                "{content}"
            );
        }
    }
}
