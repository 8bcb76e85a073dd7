//! ReadForPack: the records of one cut of all partitions.

use std::collections::VecDeque;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::partition::{GraphAnswer, GraphQuestion, WholeRecord};
use engram_core::scope::Scope;
use engram_core::types::{BackupKey, MemoryId};
use engram_pack::Origin;
use engram_proto::convert::encode_record;
use engram_proto::v1;
use futures::{StreamExt as _, stream};

use super::PackRoom;
use crate::Answers;
use crate::base::failure::{Failure, InputError};
use crate::base::reads::unfit;
use crate::base::scopes::{Way, translate_marks_in};
use crate::base::token::Freshness;
use crate::base::views::View;
use crate::memories::import::BATCH_WAIT;

struct Input {
    services: PackRoom,
    scope: Option<Scope>,
    /// The partitions take turns, so that no snapshot expires. Those of a client that stops reading do, and hold up no purge.
    left: VecDeque<(View, Option<BackupKey>)>,
}

impl PackRoom {
    pub(crate) async fn read_for_pack(
        &self,
        request: v1::ReadForPackRequest,
        deadline: Deadline,
    ) -> Result<Answers<v1::PackInput>, Failure> {
        let freshness = Freshness::Linearizable;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let snapshots = self.base.cut_views(&space, deadline).await?;
        let left = snapshots
            .into_iter()
            .map(|it| it.expiring().map(|it| (it, None)));
        // Partitions switch one by one, so the snapshots could hold vectors of two models.
        let now = self.base.space_with_id(space.config.space)?;
        if space.reembedding().or(now.reembedding()).is_some() {
            let why = "the space is changing its model; pack it when that has finished";
            return Err(InputError::Invalid(why.into()).into());
        }
        let first = v1::PackInput {
            origin: encode_record(&self.origin_of(&space, request.space)),
            has_short_ids: space.extensions.numbering.is_short,
            moved_ids: space.extensions.numbering.moved_texts(),
            ..Default::default()
        };
        let input = Input {
            services: self.clone(),
            scope: space.scope().cloned(),
            left: left.collect::<Result<_, _>>()?,
        };
        let pages = stream::try_unfold(input, |mut input| async move {
            let page = input
                .next()
                .await
                .map_err(|failure| input.services.base.status(&failure))?;
            Ok(page.map(|page| (page, input)))
        });
        Ok(Box::pin(stream::iter([Ok(first)]).chain(pages)))
    }

    fn origin_of(&self, space: &SpaceRecord, revision: String) -> Origin {
        let (seams, mut config) = (self.base.seams(), space.config.clone());
        config
            .name
            .truncate(config.name.find(['@', ':']).unwrap_or(config.name.len()));
        Origin {
            config,
            revision,
            millis: space
                .as_of
                .as_ref()
                .map_or(seams.clock.wall_millis(), |it| it.cursor.millis),
            analyser: space.analyser(),
            embedder: space.text.as_ref().and_then(|it| it.embedder.clone()),
            salt: u128::from_le_bytes(seams.random_id()) as u32,
        }
    }
}

impl Input {
    async fn next(&mut self) -> Result<Option<v1::PackInput>, Failure> {
        let Some((snapshot, after)) = self.left.pop_front() else {
            return Ok(None);
        };
        let deadline = self.services.base.router().deadline(BATCH_WAIT);
        let asked = snapshot
            .clone()
            .ask(deadline, GraphQuestion::Records(after));
        let GraphAnswer::Records(mut records, next) = asked.await? else {
            return Err(unfit("a page of records"));
        };
        self.left.extend(next.map(|key| (snapshot, Some(key))));
        if let Some(scope) = &self.scope {
            let left = records.iter_mut().try_for_each(|it| leave(it, scope));
            left.ok_or_else(|| unfit("the records of a scope"))?;
        }
        Ok(Some(v1::PackInput {
            records: encode_record(&records),
            last: self.left.is_empty(),
            ..Default::default()
        }))
    }
}

/// The pack of a scope is a space of its own, with plain ids.
fn leave(record: &mut WholeRecord, scope: &Scope) -> Option<()> {
    let plain = |id: &MemoryId| MemoryId::new(scope.plain_id(id.as_str())?).ok();
    match record {
        WholeRecord::Edge(edge) => (edge.from, edge.to) = (plain(&edge.from)?, plain(&edge.to)?),
        WholeRecord::Memory(whole) => {
            whole.memory.id = plain(&whole.memory.id)?;
            translate_marks_in(&mut whole.values, Some(Way::Out(scope)));
        }
    }
    Some(())
}
