//! The settings of a space: as backups and exports store them, and how a space that exists differs from them.

use std::collections::BTreeMap;

use engram_client::{Client, Error, ErrorKind, Outcome, types as v1};
use engram_seams::terminal::shell_word;
use v1::decay::{Exponential, Law, PowerLaw};

use crate::{DecayEntry, SpaceEntry};

/// What a space gets that is created without a retention: 24 hours.
const RETENTION_DEFAULT_MILLIS: i64 = 24 * 60 * 60 * 1_000;

/// A setting, and its value that this release does not know.
#[derive(Debug, thiserror::Error)]
#[error("unknown {0} {1:?}")]
pub struct UnknownSetting(pub &'static str, pub String);

impl SpaceEntry {
    /// Without partitions, tags and branches.
    pub(crate) fn of(name: &str, space: v1::Space) -> Self {
        let law = space.decay.as_ref().and_then(|decay| decay.law);
        let is_default = space.history_millis == RETENTION_DEFAULT_MILLIS;
        Self {
            metric: metric_name(space.metric()).to_owned(),
            quantization: quantization_name(space.quantization()).to_owned(),
            refuses_local_fallback: false,
            allows_local_fallback: space.local_fallback() == v1::LocalFallback::Allowed,
            decay: law.map(decay_entry),
            name: name.to_owned(),
            dimension: space.dimension,
            replicas: space.replicas,
            m: space.m,
            ef_construction: space.ef_construction,
            embedding_model: space.embedding_model,
            embedder: space.embedder,
            keywords: space.keywords,
            history_millis: (!is_default).then_some(space.history_millis),
            refractory_millis: (space.refractory_millis > 0).then_some(space.refractory_millis),
            partitions: Vec::new(),
            tags: BTreeMap::new(),
            branches: Vec::new(),
        }
    }

    /// The request that creates a space with these settings.
    pub fn request(&self, name: &str) -> Result<v1::CreateSpaceRequest, UnknownSetting> {
        let mut metrics = [v1::Metric::Cosine, v1::Metric::Dot, v1::Metric::L2].into_iter();
        let metric = metrics.find(|it| metric_name(*it) == self.metric);
        let metric = metric.ok_or_else(|| UnknownSetting("metric", self.metric.clone()))?;
        let quantization = (0..)
            .map_while(|number| v1::Quantization::try_from(number).ok())
            .find(|it| quantization_name(*it) == self.quantization)
            .ok_or_else(|| UnknownSetting("quantization", self.quantization.clone()))?;
        let law = self.decay.as_ref().map(|decay| match *decay {
            DecayEntry::Exponential { half_life_millis } => {
                Law::Exponential(Exponential { half_life_millis })
            }
            DecayEntry::PowerLaw {
                scale_millis,
                exponent,
            } => Law::PowerLaw(PowerLaw {
                scale_millis,
                exponent,
            }),
        });
        Ok(v1::CreateSpaceRequest {
            name: name.to_owned(),
            dimension: self.dimension,
            metric: metric.into(),
            partitions: self.partitions.len() as u32,
            // One replica is all that a local space or a small cluster can have, so the target decides.
            replicas: if self.replicas == 1 { 0 } else { self.replicas },
            restore: None,
            m: self.m,
            ef_construction: self.ef_construction,
            embedding_model: self.embedding_model.clone(),
            decay: law.map(|law| v1::Decay { law: Some(law) }),
            embedder: self.embedder.clone(),
            keywords: self.keywords,
            history_millis: self.history_millis,
            refractory_millis: self.refractory_millis.unwrap_or(0),
            if_not_exists: true,
            quantization: quantization.into(),
            local_fallback: match self.allows_local_fallback {
                true => v1::LocalFallback::Allowed.into(),
                false => v1::LocalFallback::Refused.into(),
            },
        })
    }
}

/// A law of decay as exports and backups store it.
pub fn decay_entry(law: Law) -> DecayEntry {
    match law {
        Law::Exponential(law) => DecayEntry::Exponential {
            half_life_millis: law.half_life_millis,
        },
        Law::PowerLaw(law) => DecayEntry::PowerLaw {
            scale_millis: law.scale_millis,
            exponent: law.exponent,
        },
    }
}

#[must_use]
pub fn metric_name(metric: v1::Metric) -> &'static str {
    match metric {
        v1::Metric::Unspecified | v1::Metric::Cosine => "cosine",
        v1::Metric::Dot => "dot",
        v1::Metric::L2 => "l2",
    }
}

#[must_use]
pub fn quantization_name(quantization: v1::Quantization) -> &'static str {
    match quantization {
        v1::Quantization::Unspecified => "none",
        v1::Quantization::Int8 => "int8",
        v1::Quantization::Int8OnDisk => "int8-on-disk",
    }
}

/// A setting in which a space differs from a request.
pub struct Difference {
    /// "its metric is l2, not cosine"
    pub text: String,
    /// The request has the default value, which may not have been chosen.
    pub is_default: bool,
}

impl Difference {
    pub fn refusal(&self, space: &str) -> Error {
        let message = format!("space {space:?} exists, but {}", self.text);
        let hint = format!(
            "another name; see engram space describe {}",
            shell_word(space)
        );
        Error {
            kind: ErrorKind::AlreadyExists,
            code: "SPACE_EXISTS".to_owned(),
            message,
            outcome: Outcome::NotApplied,
            retryable: false,
            hint,
            leader_hint: None,
        }
    }
}

/// `None` if there is no such space.
pub async fn existing(client: &Client, name: &str) -> Result<Option<v1::Space>, Error> {
    match client.describe_space(name).await {
        Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
        described => Ok(described?.space),
    }
}

/// Creates the space, or checks that it has all the settings of the request. It looks first, so that a key
/// that may only write can use a space that is there.
pub async fn with_settings(client: &Client, request: v1::CreateSpaceRequest) -> Result<(), Error> {
    let Some(space) = existing(client, &request.name).await? else {
        client.create_space(request).await?;
        return Ok(());
    };
    let differences = differences_in(client, &space, request.clone()).await?;
    let first = differences.first();
    first.map_or(Ok(()), |it| Err(it.refusal(&request.name)))
}

/// The partitions that automatic splits have added are no difference.
pub async fn differences_in(
    client: &Client,
    have: &v1::Space,
    mut want: v1::CreateSpaceRequest,
) -> Result<Vec<Difference>, Error> {
    if (1..have.partitions).contains(&want.partitions)
        && client.space(&have.name).layout().await?.split_bytes > 0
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
