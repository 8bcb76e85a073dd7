//! Conflicts on relationships: two sides change one relationship, and a merge or a sync brings them together.

use std::collections::BTreeMap;

use engram_client::types::{self as v1, MergeChoice};
use engram_client::{Client, Error, Registration, SpaceClient, plain_json};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

use super::Checked;
use super::nodes::Nodes;
use super::oracle::Place;

const ROUNDS: usize = 4;
const KEYS: [&str; 2] = ["amount", "fee"];
const CONFLICT: &str = "ann -PAID-> bob";
const MATCH: &str = "MATCH (a {_id: 'ann'})-[r:PAID]->(b)";

/// The properties of the relationship, unless it is deleted.
type Shown = Option<BTreeMap<String, Value>>;

/// The hub, and its branch or its device, which is "ours".
struct Pair<'a> {
    client: &'a Client,
    hub: SpaceClient,
    ours: SpaceClient,
    is_device: bool,
}

async fn shown(space: &SpaceClient) -> Result<Shown, Error> {
    let text = format!("{MATCH} RETURN properties(r)");
    let rows = Box::pin(space.query(text.as_str())).await?.rows;
    let properties = rows.first().map(|it| plain_json(&it.values[0]));
    Ok(properties.map(|it| serde_json::from_value(it).expect("a map")))
}

/// The clauses of one side's statements, at most one for each property.
fn draw_changes(random: &mut StdRng) -> Vec<String> {
    if random.random_ratio(1, 5) {
        return vec!["DELETE r".into()];
    }
    let change = |key| match random.random_range(0..6) {
        0 => Some(format!("REMOVE r.{key}")),
        1 | 2 => None,
        _ => Some(format!("SET r.{key} = {}", random.random_range(0..4))),
    };
    KEYS.into_iter().filter_map(change).collect()
}

/// The fields in conflict, and the result if this side wins them.
fn expected([base, ours, theirs]: [&Shown; 3], choice: MergeChoice) -> (Vec<String>, Shown) {
    let winner = if choice == MergeChoice::Ours {
        ours
    } else {
        theirs
    };
    let (Some(old), Some(one), Some(two)) = (base, ours, theirs) else {
        return match [ours, theirs]
            .into_iter()
            .any(|it| it.is_some() && it != base)
        {
            true => (vec!["existence".into()], winner.clone()),
            false => (Vec::new(), None),
        };
    };
    let (mut fields, mut merged) = (Vec::new(), BTreeMap::new());
    for key in KEYS {
        let value = match [old, one, two].map(|it| it.get(key)) {
            [old, one, two] if two == old || two == one => one,
            [old, one, two] if one == old => two,
            _ => {
                fields.push(format!("properties.{key}"));
                winner.as_ref().and_then(|it| it.get(key))
            }
        };
        merged.extend(value.map(|it| (key.to_owned(), it.clone())));
    }
    (fields, Some(merged))
}

impl Pair<'_> {
    async fn merge(
        &self,
        (source, target): (&SpaceClient, &SpaceClient),
        resolutions: Vec<v1::MergeResolution>,
    ) -> Result<Vec<String>, Error> {
        let request = v1::MergeRequest {
            source: source.name().into(),
            target: target.name().into(),
            resolutions,
            ..Default::default()
        };
        let conflicts = self.client.merge(request).await?.conflicts.into_iter();
        Ok(conflicts
            .filter(|it| !it.resolved)
            .flat_map(|it| it.fields)
            .collect())
    }

    /// Brings the hub's changes to our side, and returns the fields in conflict.
    async fn meet(&self, pulls_first: bool) -> Result<Vec<String>, Error> {
        if !self.is_device {
            return self.merge((&self.hub, &self.ours), Vec::new()).await;
        }
        let sync = self.ours.sync();
        if pulls_first {
            Box::pin(sync.pull(self.client)).await?;
        }
        Box::pin(sync.all(self.client)).await?;
        Ok(sync
            .conflicts(2)
            .await?
            .into_iter()
            .flat_map(|it| it.fields)
            .collect())
    }

    /// Decides the conflict, and carries the result back. Returns the fields that are still in conflict.
    async fn settle(&self, choice: MergeChoice) -> Result<Vec<String>, Error> {
        let (id, choice) = (CONFLICT.into(), choice.into());
        let resolutions = vec![v1::MergeResolution { id, choice }];
        if self.is_device {
            Box::pin(self.ours.sync().resolve(&[], &resolutions)).await?;
            return self.meet(false).await;
        }
        let open = self.merge((&self.hub, &self.ours), resolutions).await?;
        Ok([open, self.merge((&self.ours, &self.hub), Vec::new()).await?].concat())
    }

    async fn round(&self, random: &mut StdRng, log: &mut Vec<String>) -> Checked {
        if shown(&self.hub).await?.is_none() {
            let text = "MERGE (a {_id: 'ann'}) MERGE (b {_id: 'bob'}) CREATE (a)-[:PAID {amount: 100, fee: 1}]->(b)";
            Box::pin(self.hub.query(text)).await?;
            self.meet(false).await?;
        }
        let base = shown(&self.hub).await?;
        for (name, side) in [("ours", &self.ours), ("hub", &self.hub)] {
            for change in draw_changes(random) {
                Box::pin(side.query(format!("{MATCH} {change}").as_str())).await?;
                log.push(format!("  {name}: {change}"));
            }
        }
        let (ours, theirs) = (shown(&self.ours).await?, shown(&self.hub).await?);
        let choice = [MergeChoice::Ours, MergeChoice::Theirs][random.random_range(0..2)];
        let (fields, merged) = expected([&base, &ours, &theirs], choice);
        let reported = self.meet(random.random()).await?;
        if reported != fields {
            fail!(
                "conflict: {reported:?} are open, not {fields:?}, for {ours:?} and {theirs:?} from {base:?}"
            );
        }
        let open = self.settle(choice).await?;
        for side in [&self.ours, &self.hub] {
            let result = shown(side).await?;
            if result != merged || !open.is_empty() {
                fail!(
                    "conflict: after {choice:?}, a side shows {result:?}, not {merged:?}, and {open:?} are open"
                );
            }
        }
        Ok(())
    }
}

/// It has spaces and random numbers of its own, so that seeds keep their steps.
pub async fn check(nodes: &Nodes, seed: u64, log: &mut Vec<String>) -> Checked {
    let (random, client) = (&mut StdRng::seed_from_u64(seed), nodes.client(Place::Hub));
    let (name, is_device) = (format!("paid{seed}"), random.random());
    let request = v1::CreateSpaceRequest {
        name: name.clone(),
        partitions: 2,
        ..Default::default()
    };
    client.create_space(request).await?;
    let hub = client.space(&name);
    let ours = if is_device {
        let ours = nodes.client(Place::Laptop).space(&name);
        Box::pin(ours.sync().register(client, Registration::new("laptop"))).await?;
        ours
    } else {
        client.space(hub.create_branch("idea").await?.name)
    };
    let pair = Pair {
        client,
        hub,
        ours,
        is_device,
    };
    for _ in 0..ROUNDS {
        log.push(format!("ChangeRelationship(is_device: {is_device})"));
        Box::pin(pair.round(random, log)).await?;
    }
    Ok(())
}
