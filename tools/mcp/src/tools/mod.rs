//! The table of tools. To add some, write a file with a `tools()` function and list it in [`table`].
//!
//! A tool is an async function from its arguments to its reply. Their types give its schemas, and
//! the doc comments of their fields are what the model reads.

mod arguments;
mod code;
mod contents;
mod cypher;
mod reference;
mod retrieve;
mod store;
mod view;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use engram_client::{Client, SpaceClient};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rmcp::model::{CallToolResult, ContentBlock, JsonObject, ToolAnnotations};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::Error;
use crate::graph::{Graph, Page, Selection};
use crate::hold::Gate;
use crate::server::Options;

/// The argument by which a call chooses its space.
const SPACE: &str = "space";
/// Spaces that an error suggests.
const SPACES_SHOWN: usize = 30;

/// The tools that the options allow. Others can be neither listed nor called.
pub(crate) fn table(options: &Options) -> Vec<Tool> {
    let groups = [
        reference::tools(),
        retrieve::tools(),
        contents::tools(),
        store::tools(),
    ];
    let mut tools = Vec::from_iter(groups.into_iter().flatten());
    tools.extend(options.code_space.iter().flat_map(|_| code::tools()));
    if options.cypher {
        tools.extend(cypher::tools());
    }
    tools.retain(|tool| !(options.read_only && tool.writes()));
    if options.space.is_some() {
        for tool in &mut tools {
            let schema = Arc::make_mut(&mut tool.definition.input_schema);
            if let Some(Value::Object(arguments)) = schema.get_mut("properties") {
                arguments.remove(SPACE);
            }
        }
    }
    tools
}

/// The tool that a call names. An alias is not listed, so that a model sees each tool once.
pub(crate) fn find<'a>(tools: &'a [Tool], name: &str) -> Option<&'a Tool> {
    let name = match name {
        // The word of the command line and of the client libraries.
        "add" => "remember",
        name => name,
    };
    tools.iter().find(|it| it.definition.name == name)
}

/// What every tool works with.
pub(crate) struct Context {
    pub client: Client,
    /// The graph in the server's own space.
    pub graph: Graph,
    pub options: Options,
    pub gate: Gate,
}

impl Context {
    pub async fn read_graph(&self, selection: Selection, cursor: &str) -> Result<Page, Error> {
        let page_bytes = self.options.page_bytes;
        Box::pin(self.graph.read(selection, cursor, page_bytes)).await
    }

    /// The space that a call's `space` argument names. Empty: the server's own.
    async fn space(&self, name: &str) -> Result<SpaceClient, Error> {
        let own = self.graph.space();
        if name.is_empty() || self.client.space(name).name() == own.name() {
            return Ok(own.clone());
        }
        if self.options.space.is_some() {
            let message = "this server works on one fixed space; leave out the argument space";
            return Err(Error::Invalid(message.to_owned()));
        }
        let spaces = self.client.list_spaces().await?;
        let names = Vec::from_iter(spaces.iter().map(|space| space.name.as_str()));
        if names.contains(&name) {
            return Ok(self.client.space(name));
        }
        let some = names[..names.len().min(SPACES_SHOWN)].join(", ");
        Err(Error::Invalid(format!(
            "there is no such space; use one of these, or leave the argument out: {some}"
        )))
    }
}

/// What a tool does to the data. Repeating a call never has a further effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Reads,
    Adds,
    /// It can delete or overwrite.
    Destroys,
}

struct About {
    name: &'static str,
    title: &'static str,
    effect: Effect,
    description: &'static str,
}

/// Makes the schema of one type.
type SchemaOf = fn(&mut SchemaGenerator) -> Schema;

impl About {
    fn definition(&self, arguments: SchemaOf, reply: SchemaOf) -> rmcp::model::Tool {
        let annotations = ToolAnnotations::new()
            .read_only(self.effect == Effect::Reads)
            .destructive(self.effect == Effect::Destroys)
            .idempotent(true)
            .open_world(false);
        let settings = SchemaSettings::draft2020_12();
        let input = schema(arguments, settings.clone());
        rmcp::model::Tool::new(self.name, self.description, input)
            .with_title(self.title)
            .with_raw_output_schema(schema(reply, settings.for_serialize()))
            .with_annotations(annotations)
    }
}

/// The result of a tool. It is sent as structured content, and as text for clients that ignore that.
trait Reply: Serialize + JsonSchema {
    fn text(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }
}

type Running = BoxFuture<'static, Result<CallToolResult, Error>>;

pub(crate) struct Tool {
    pub definition: rmcp::model::Tool,
    /// Of its arguments, also those that the definition does not list.
    schema: Value,
    effect: Effect,
    run: Box<dyn Fn(Arc<Context>, Value) -> Running + Send + Sync>,
}

impl Tool {
    fn new<A, R, F>(about: &About, run: fn(Arc<Context>, A) -> F) -> Self
    where
        A: DeserializeOwned + JsonSchema + Send + 'static,
        R: Reply,
        F: Future<Output = Result<R, Error>> + Send + 'static,
    {
        let run = move |context: Arc<Context>, arguments: Value| -> Running {
            Box::pin(async move {
                let reply = run(context, parse(arguments)?).await?;
                let mut result = CallToolResult::success(vec![ContentBlock::text(reply.text())]);
                result.structured_content = serde_json::to_value(&reply).ok();
                Ok(result)
            })
        };
        let definition = about.definition(
            SchemaGenerator::root_schema_for::<A>,
            SchemaGenerator::root_schema_for::<R>,
        );
        Self {
            schema: Value::Object(JsonObject::clone(&definition.input_schema)),
            definition,
            effect: about.effect,
            run: Box::new(run),
        }
    }

    pub fn writes(&self) -> bool {
        self.effect != Effect::Reads
    }

    /// A failure is a result too, so that the model can read it and correct its call.
    pub async fn call(&self, context: Arc<Context>, arguments: JsonObject) -> CallToolResult {
        let page_bytes = context.options.page_bytes;
        let running = async {
            let arguments = arguments::conformed(arguments, &self.schema)?;
            (self.run)(context, arguments).await
        };
        // rmcp would leave a call that panics without an answer.
        let ended = AssertUnwindSafe(running).catch_unwind().await;
        let bug = "the call failed because of a bug; report it with the server's standard error";
        ended
            .unwrap_or_else(|_| Err(Error::Invalid(bug.to_owned())))
            .unwrap_or_else(|error| {
                // An error may quote an argument of any size.
                let mut text = error.to_string();
                text.truncate(text.floor_char_boundary(page_bytes));
                CallToolResult::error(vec![ContentBlock::text(text)])
            })
    }
}

fn parse<A: DeserializeOwned>(arguments: Value) -> Result<A, Error> {
    serde_json::from_value(arguments).map_err(|error| {
        Error::Invalid(format!(
            "the arguments do not match the tool's input schema: {error}"
        ))
    })
}

/// A schema without references and Rust's number formats, which some clients reject.
fn schema(of: SchemaOf, mut settings: SchemaSettings) -> Arc<JsonObject> {
    settings.inline_subschemas = true;
    settings.meta_schema = None;
    let plain = RecursiveTransform(|schema: &mut Schema| {
        schema.remove("format");
    });
    let mut schema = of(&mut settings.with_transform(plain).into_generator());
    schema.remove("title");
    Arc::new(std::mem::take(schema.ensure_object()))
}

/// JSON as the reference server indents it.
pub(crate) fn pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default()
}

/// The size of a value as compact JSON.
pub(crate) fn json_bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |bytes| bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(options: &Options) -> Vec<String> {
        let tools = table(options).into_iter();
        tools.map(|it| it.definition.name.into_owned()).collect()
    }

    fn with_all_tools() -> Options {
        Options {
            code_space: Some("repo".into()),
            cypher: true,
            ..Options::default()
        }
    }

    #[test]
    fn a_read_only_table_has_only_the_tools_that_read() {
        let options = Options {
            read_only: true,
            ..Options::default()
        };
        let reading = "read_graph search_nodes open_nodes search context related list read_session";
        assert_eq!(names(&options).join(" "), reading);
    }

    #[test]
    fn add_is_remember_and_as_little_allowed_to_a_reader() {
        let found = |name, read_only| {
            let options = Options {
                read_only,
                ..Options::default()
            };
            find(&table(&options), name).map(|it| it.definition.name.to_string())
        };
        for name in ["add", "remember"] {
            assert_eq!(found(name, false).as_deref(), Some("remember"));
            assert_eq!(found(name, true), None);
        }
    }

    #[test]
    fn names_are_unique() {
        let names = names(&with_all_tools());
        let distinct: std::collections::HashSet<_> = names.iter().collect();
        assert_eq!(distinct.len(), names.len());
    }

    #[test]
    fn schemas_are_plain_objects_whose_arguments_are_described() {
        for Tool { definition, .. } in table(&with_all_tools()) {
            let (name, output) = (definition.name, definition.output_schema.unwrap());
            for schema in [&definition.input_schema, &output] {
                assert_eq!(schema["type"], "object", "{name}");
                let text = pretty(&**schema);
                assert!(
                    !text.contains("$ref") && !text.contains("\"format\""),
                    "{text}"
                );
            }
            for (argument, schema) in definition.input_schema["properties"].as_object().unwrap() {
                assert!(schema["description"].is_string(), "{name}: {argument}");
            }
        }
    }

    #[test]
    fn a_fixed_space_is_not_an_argument() {
        let with_argument = |space: Option<&str>| {
            let options = Options {
                space: space.map(String::from),
                ..Options::default()
            };
            let has_it = |it: &Tool| it.definition.input_schema["properties"][SPACE].is_object();
            table(&options).into_iter().filter(has_it).count()
        };
        assert_eq!((with_argument(None), with_argument(Some("a"))), (7, 0));
    }
}
