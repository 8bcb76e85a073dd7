//! The chart of a slide as a table: a row for each category, and a column for each series.

use std::collections::BTreeMap;

use roxmltree::Node;

use crate::archive::Local as _;
use crate::markdown::Writer;
use crate::sheet::numbers::Style;
use crate::table::with_labels;

pub(super) fn write(chart: Node<'_, '_>, writer: &mut Writer) {
    let titles = chart.all("title").map(super::text);
    writer.paragraph(&String::from_iter(titles));
    let is_from_1904 = chart.all("date1904").any(|it| super::is_on(it, "val"));
    let mut rows = BTreeMap::<(usize, String), Vec<String>>::new();
    for series in chart.all("ser") {
        let points = |names: [&str; 2]| {
            let data = names.into_iter().find_map(|it| series.child(it));
            data.map(|it| points(it, is_from_1904)).unwrap_or_default()
        };
        let name = series.child("tx").map_or("", |it| it.text_of("v"));
        let mut categories = points(["cat", "xVal"]);
        for (position, value) in points(["val", "yVal"]) {
            let category = categories.remove(&position).unwrap_or_default();
            let cell = with_labels(vec![name], &value, false);
            rows.entry((position, category)).or_default().push(cell);
        }
    }
    for ((_, category), mut cells) in rows {
        if !category.is_empty() {
            cells.insert(0, category);
        }
        writer.paragraph(&cells.join(" | "));
    }
}

/// The values that were saved with the chart, by position.
fn points(data: Node<'_, '_>, is_from_1904: bool) -> BTreeMap<usize, String> {
    let code = data.all("formatCode").find_map(|it| it.text());
    let style = code.map(|it| Style::new(0, Some(it), false));
    let mut points = BTreeMap::new();
    for point in data.all("pt") {
        let text = point.text_of("v");
        let text = match style.as_ref().zip(text.parse().ok()) {
            Some((style, number)) => style.show(number, is_from_1904),
            None => text.to_owned(),
        };
        let position = point.get("idx").and_then(|it| it.parse().ok());
        // Further levels of categories group those of the first.
        points.entry(position.unwrap_or(0)).or_insert(text);
    }
    points
}
