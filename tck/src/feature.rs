//! Reads the part of Gherkin that the TCK uses.
//!
//! The `gherkin` crate has no rule for the `\'` in some of the TCK's cells, and does not expand
//! outlines.

#[derive(Clone, Debug, Default)]
pub(crate) struct Scenario {
    /// `Match1[7]`, or `Match1[7]#2` for the second example of an outline.
    pub id: String,
    pub title: String,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Step {
    /// Without its keyword.
    pub text: String,
    pub docstring: String,
    pub table: Vec<Vec<String>>,
}

impl Scenario {
    pub fn name(&self) -> String {
        format!("{} {}", self.id, self.title)
    }

    pub fn expects_error(&self) -> bool {
        self.steps
            .iter()
            .any(|step| step.text.contains("should be raised"))
    }

    fn with_example(&self, number: usize, names: &[String], values: &[String]) -> Self {
        let fill = |text: &mut String| {
            for (name, value) in names.iter().zip(values) {
                *text = text.replace(&format!("<{name}>"), value);
            }
        };
        let mut example = self.clone();
        example.id = format!("{}#{number}", self.id);
        fill(&mut example.title);
        for step in &mut example.steps {
            let cells = step.table.iter_mut().flatten();
            cells
                .chain([&mut step.text, &mut step.docstring])
                .for_each(fill);
        }
        example
    }
}

/// The scenarios of a feature, each with the background's steps, and one for each example.
pub(crate) fn parse(feature: &str, text: &str) -> Vec<Scenario> {
    let mut sections = sections(feature, text).into_iter();
    let background = sections.next().unwrap_or_default();
    let mut scenarios = Vec::new();
    for mut scenario in sections {
        let examples = scenario.steps.pop_if(|step| step.text == "Examples:");
        scenario.steps.splice(..0, background.steps.iter().cloned());
        match examples.as_ref().and_then(|step| step.table.split_first()) {
            Some((names, rows)) => {
                let rows = (1..).zip(rows);
                scenarios
                    .extend(rows.map(|(number, row)| scenario.with_example(number, names, row)));
            }
            None => scenarios.push(scenario),
        }
    }
    scenarios
}

/// The background, then each scenario, with its examples as its last step.
fn sections(feature: &str, text: &str) -> Vec<Scenario> {
    let mut sections = Vec::new();
    let mut current = Scenario::default();
    let mut lines = text.lines();
    while let Some(line) = lines.next().map(str::trim) {
        let (keyword, rest) = line.split_once(' ').unwrap_or((line, line));
        match (keyword, current.steps.last_mut()) {
            ("Scenario:" | "Scenario", _) => {
                let name = rest.trim_start_matches("Outline:").trim();
                let (number, title) = name.split_once(' ').unwrap_or((name, ""));
                sections.push(std::mem::take(&mut current));
                current.id = format!("{feature}{number}");
                current.title = title.to_owned();
            }
            ("Given" | "When" | "Then" | "And" | "But" | "Examples:", _) => {
                current.steps.push(Step {
                    text: rest.to_owned(),
                    ..Step::default()
                })
            }
            ("\"\"\"", Some(step)) => {
                let body = lines.by_ref().take_while(|line| line.trim() != keyword);
                step.docstring = body.collect::<Vec<_>>().join("\n");
            }
            (_, Some(step)) if line.starts_with('|') => step.table.push(cells(line)),
            _ => {}
        }
    }
    sections.push(current);
    sections
}

fn cells(row: &str) -> Vec<String> {
    let mut cells = Vec::new();
    let mut cell = String::new();
    let mut chars = row.chars().skip(1);
    while let Some(character) = chars.next() {
        match character {
            '|' => cells.push(
                std::mem::take(&mut cell)
                    .trim_matches([' ', '\t'])
                    .to_owned(),
            ),
            '\\' => match chars.next() {
                Some('n') => cell.push('\n'),
                Some(escaped @ ('|' | '\\')) => cell.push(escaped),
                other => cell.extend(std::iter::once('\\').chain(other)),
            },
            _ => cell.push(character),
        }
    }
    cells
}
