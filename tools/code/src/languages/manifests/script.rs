//! Reads the literal settings of a configuration that is a script, such as `vite.config.ts`.

use rustc_hash::FxHashMap;
use serde_json::{Map, Value as Json, json};

use super::{Config, aliases};
use crate::languages::kinds::{Field, Kind};
use crate::languages::syntax::Node;
use crate::languages::walker::unquoted;

const TEXT_BYTES_MAX: usize = 128 << 10;
/// Variables can name each other in a cycle, or double a value at each step.
const STEPS_MAX: usize = 20_000;
const DEPTH_MAX: usize = 16;
const STRING_BYTES_MAX: usize = 1 << 10;
/// A script without one of these has no setting of interest.
const MARKERS: [&str; 7] = [
    "alias",
    "moduleNameMapper",
    "modulePaths",
    "moduleDirectories",
    "module-resolver",
    "modules:",
    "lib:",
];

pub(in crate::languages) fn of_script(text: &str, root: Node) -> Option<Config> {
    if text.len() > TEXT_BYTES_MAX || !MARKERS.iter().any(|it| text.contains(it)) {
        return None;
    }
    let mut reader = Reader::default();
    let mut nodes = vec![root];
    let mut all = Vec::new();
    while let Some(node) = nodes.pop() {
        if let (Some(name), Some(value)) = (node.get(Field::Name), node.get(Field::Value)) {
            reader.variables.insert(name.text(), value);
        }
        nodes.extend(node.children());
        all.push(node);
    }
    let settings = Vec::from_iter(all.into_iter().rev().filter_map(|it| reader.setting(it)));
    let mut config = Config::default();
    aliases::add(&mut config, &settings);
    (config != Config::default()).then_some(config)
}

#[derive(Default)]
struct Reader<'t> {
    variables: FxHashMap<&'t str, Node<'t>>,
    steps: usize,
}

impl<'t> Reader<'t> {
    fn setting(&mut self, node: Node<'t>) -> Option<(&'t str, Json)> {
        let is_aliases = |it: Node| it.text().ends_with("alias");
        let (key, value) = match node.kind() {
            Kind::Pair => (unquoted(node.get(Field::Key)?), node.get(Field::Value)?),
            Kind::ShorthandPropertyIdentifier => (node.text(), node),
            Kind::AssignmentExpression => {
                let (left, right) = (node.get(Field::Left)?, node.get(Field::Right)?);
                let key = unquoted(left.children().last()?);
                if is_aliases(left.get(Field::Object)?) {
                    return Some(("alias", json!({ key: self.value(right, 0) })));
                }
                (key, right)
            }
            // `config.resolve.alias.set("@", …).set("~", …)`
            Kind::CallExpression => {
                let function = node.get(Field::Function)?;
                let chain = function.text().strip_suffix(".set")?;
                chain.split('(').next()?.contains(".alias").then_some(())?;
                let mut arguments = node.inside(Field::Arguments);
                let (key, value) = (unquoted(arguments.next()?), arguments.next()?);
                return Some(("alias", json!({ key: self.value(value, 0) })));
            }
            _ => return None,
        };
        aliases::KEYS
            .contains(&key)
            .then(|| (key, self.value(value, 0)))
    }

    fn may_descend(&mut self, depth: usize) -> bool {
        self.steps += 1;
        self.steps <= STEPS_MAX && depth <= DEPTH_MAX
    }

    /// What cannot be evaluated is `null`.
    fn value(&mut self, node: Node<'t>, depth: usize) -> Json {
        if !self.may_descend(depth) {
            return Json::Null;
        }
        if let Some(inner) = self.meaning(node) {
            return self.value(inner, depth + 1);
        }
        match node.kind() {
            Kind::Array => (node.children().map(|it| self.value(it, depth + 1))).collect(),
            Kind::Object => {
                let mut object = Map::new();
                for part in node.children() {
                    let value = part.get(Field::Value).or(part.first()).unwrap_or(part);
                    match (part.get(Field::Key), self.value(value, depth + 1)) {
                        (Some(key), value) => drop(object.insert(literal(key), value)),
                        (None, Json::Object(spread)) => object.extend(spread),
                        (None, value) if part.is_leaf() => {
                            object.insert(literal(part), value);
                        }
                        (None, _) => {}
                    }
                }
                Json::Object(object)
            }
            Kind::Regex => {
                let pattern = node.first().map_or("", Node::text);
                format!("^{}", pattern.trim_start_matches('^')).into()
            }
            _ => self.path(node, depth + 1).into(),
        }
    }

    /// The value of a variable, or the expression inside one that only wraps it.
    fn meaning(&self, node: Node<'t>) -> Option<Node<'t>> {
        match node.kind() {
            _ if is_own_place(node) => None,
            Kind::Identifier | Kind::ShorthandPropertyIdentifier => {
                self.variables.get(node.text()).copied()
            }
            Kind::ParenthesizedExpression | Kind::AsExpression | Kind::SatisfiesExpression => {
                node.first()
            }
            Kind::MemberExpression if node.text().ends_with(".pathname") => node.first(),
            _ => None,
        }
    }

    /// A path from the directory of the script. Any function is taken to join its arguments.
    fn path(&mut self, node: Node<'t>, depth: usize) -> Option<String> {
        self.may_descend(depth).then_some(())?;
        if let Some(inner) = self.meaning(node) {
            return self.path(inner, depth + 1);
        }
        let mut each = |nodes: &mut dyn Iterator<Item = Node<'t>>| -> Option<Vec<String>> {
            nodes.map(|it| self.path(it, depth + 1)).collect()
        };
        let path = match node.kind() {
            _ if is_own_place(node) => ".".to_owned(),
            Kind::String => literal(node),
            Kind::BinaryExpression => each(&mut node.children())?.concat(),
            Kind::TemplateString => {
                let mut text = String::new();
                for part in node.children() {
                    match part.first() {
                        Some(inner) => text += &self.path(inner, depth + 1)?,
                        None => text += part.text(),
                    }
                }
                text
            }
            Kind::CallExpression | Kind::NewExpression => {
                let mut parts = each(&mut node.inside(Field::Arguments))?;
                if !node.text().starts_with("require.resolve") {
                    parts.retain(|it| it != ".");
                    parts.insert(0, ".".to_owned());
                }
                parts.join("/")
            }
            _ => return None,
        };
        (path.len() <= STRING_BYTES_MAX).then_some(path)
    }
}

fn is_own_place(node: Node) -> bool {
    matches!(
        node.text(),
        "__dirname" | "__filename" | "import.meta.url" | "import.meta.dirname"
    )
}

fn literal(node: Node) -> String {
    unquoted(node).replace("\\\\", "\\")
}
