//! Creates a space unless it exists. It looks first, so that a key that may only write can use a
//! space that is there.

use engram_client::{Client, ErrorKind, Outcome, types as v1};

use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{metric_name, quantization_name};
use crate::terminal::text::shell_word;

/// A setting in which a space differs from a request.
pub(crate) struct Difference {
    /// "its metric is l2, not cosine"
    pub text: String,
    /// The request has the default value, which may not have been chosen.
    pub is_default: bool,
}

impl Difference {
    pub fn refusal(&self, space: &str) -> Failure {
        let message = format!("space {space:?} exists, but {}", self.text);
        let next = format!(
            "another name; see engram space describe {}",
            shell_word(space)
        );
        Failure {
            code: "SPACE_EXISTS".to_owned(),
            outcome: Some(Outcome::NotApplied),
            ..Failure::new(Exit::Refused, message, next)
        }
    }
}

/// `None` if there is no such space.
pub(crate) async fn existing(client: &Client, name: &str) -> Result<Option<v1::Space>, Failure> {
    match client.describe_space(name).await {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        described => Ok(described?.space),
    }
}

/// Creates the space, or checks that it has all the settings of the request.
pub(crate) async fn with_settings(
    client: &Client,
    request: v1::CreateSpaceRequest,
) -> Result<(), Failure> {
    let Some(space) = existing(client, &request.name).await? else {
        client.create_space(request).await?;
        return Ok(());
    };
    let differences = differences_in(client, &space, request.clone()).await?;
    let first = differences.first();
    first.map_or(Ok(()), |it| Err(it.refusal(&request.name)))
}

/// The partitions that automatic splits have added are no difference.
pub(crate) async fn differences_in(
    client: &Client,
    have: &v1::Space,
    mut want: v1::CreateSpaceRequest,
) -> Result<Vec<Difference>, Failure> {
    if (1..have.partitions).contains(&want.partitions)
        && let Some(layout) = super::scaling::describe(&client.space(&have.name)).await?
        && layout.split_bytes > 0
    {
        want.partitions = have.partitions;
    }
    Ok(differences(have, &want))
}

/// Settings that the request leaves to the cluster differ from nothing.
fn differences(have: &v1::Space, want: &v1::CreateSpaceRequest) -> Vec<Difference> {
    let mut found = Vec::new();
    let mut compare = |what: &str, [have, want]: [String; 2], is_default: bool| {
        if have != want {
            let text = format!("its {what} is {have}, not {want}");
            found.push(Difference { text, is_default });
        }
    };
    let numbers = [
        ("dimension", have.dimension, want.dimension, 0),
        ("number of partitions", have.partitions, want.partitions, 1),
        ("number of replicas", have.replicas, want.replicas, 0),
        ("m", have.m, want.m, 0),
        (
            "ef_construction",
            have.ef_construction,
            want.ef_construction,
            0,
        ),
    ];
    for (what, have, want, default) in numbers.into_iter().filter(|it| it.2 != 0) {
        compare(what, [have, want].map(|it| it.to_string()), want == default);
    }
    let names = [
        (
            "embedding model",
            &have.embedding_model,
            &want.embedding_model,
        ),
        ("embedder", &have.embedder, &want.embedder),
    ];
    for (what, have, want) in names.into_iter().filter(|it| !it.2.is_empty()) {
        compare(what, [have, want].map(|it| format!("{it:?}")), false);
    }
    let metrics = [have.metric(), want.metric()].map(|it| metric_name(it).to_owned());
    compare("metric", metrics, want.metric() == v1::Metric::Cosine);
    if want.quantization() != v1::Quantization::Unspecified {
        let both = [have.quantization(), want.quantization()];
        let names = both.map(|it| quantization_name(it).to_owned());
        compare("quantization", names, false);
    }
    if want.keywords {
        let names = [have.keywords, true].map(|it| if it { "on" } else { "off" });
        compare("keyword index", names.map(str::to_owned), false);
    }
    let laws = [&have.decay, &want.decay].map(|it| it.as_ref().and_then(|it| it.law.as_ref()));
    if laws[1].is_some() {
        let names = laws.map(|it| it.map_or_else(|| "none".to_owned(), |law| format!("{law:?}")));
        compare("decay", names, false);
    }
    found
}
