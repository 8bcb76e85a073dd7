//! Stores the parts of the source, each while the next one is read.
//!
//! What must hold: storing a part again changes nothing. Nodes have the ids of the source, and all relationships between
//! two nodes are in one part, so they get the same positions and replace what is there.

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::time::Duration;

use engram_client::types as v1;
use engram_seams::terminal::{counted, thousands};

use super::counts;
use super::database::Database;
use super::journal::{Journal, Place, Stage};
use super::parts::{self, Part};
use crate::bulk::input::Input;
use crate::bulk::load::{Loader, OnError, Rules};
use crate::bulk::rejects::{Reject, Rejects};
use crate::formats::Numbering;
use crate::formats::error::LoadError;
use crate::formats::source::Source;
use crate::formats::stream::temporary_copy;
use crate::{Bars, Error};

/// Between two lines of progress, where no terminal shows a bar.
const NOTE_PERIOD: Duration = Duration::from_secs(5);

pub struct Transfer<'a> {
    pub loader: &'a Loader,
    pub journal: &'a Journal,
    pub rejects: &'a mut Rejects,
    pub progress: Bars,
    /// Shows a line of progress.
    pub say: fn(&str),
}

impl Transfer<'_> {
    /// Returns the final place, and whether the copy has resumed.
    pub async fn run(&mut self, database: &mut Database) -> Result<(Place, bool), Error> {
        let saved = self.saved_place().await?;
        let is_resumed = saved.is_some();
        let mut place = saved.unwrap_or_default();
        if is_resumed {
            self.restore_report(place.rejected)?;
            let nodes = counted(place.nodes, "node", "nodes");
            let relationships = counted(place.relationships, "relationship", "relationships");
            (self.say)(&format!("resuming after {nodes} and {relationships}"));
        } else {
            self.journal.forget_place()?;
            let bar = (self.progress)(
                "listing",
                Some(counts::in_source(database, counts::NODES).await?),
            );
            parts::list_ids(database, &self.journal.ids, |count| bar.set_position(count)).await?;
            bar.finish_and_clear();
            self.journal.save(&place)?;
        }
        if place.stage == Stage::Nodes {
            Box::pin(self.copy_stage(database, &mut place)).await?;
            (place.stage, place.offset) = (Stage::Relationships, 0);
        }
        Box::pin(self.copy_stage(database, &mut place)).await?;
        Ok((place, is_resumed))
    }

    async fn saved_place(&self) -> Result<Option<Place>, Error> {
        let place = self.journal.place();
        let Some(witness) = place.as_ref().and_then(|it| it.witness.clone()) else {
            return Ok(None);
        };
        let missing = (self
            .loader
            .space
            .missing(&[witness], v1::Consistency::Linearizable))
        .await?;
        Ok(place.filter(|_| missing.is_empty()))
    }

    /// A report starts empty, so what earlier runs have rejected is written again.
    fn restore_report(&mut self, count: u64) -> Result<(), Error> {
        let path = self.rejects.path();
        if count == 0 || !path.is_file() {
            return Ok(());
        }
        let earlier = Source::of_file("", temporary_copy(File::open(path)?)?).bytes()?;
        for line in BufReader::new(earlier).lines().take(count as usize) {
            (self.rejects).add(serde_json::from_str(&line?).unwrap_or_default())?;
        }
        Ok(self.rejects.flush()?)
    }

    async fn copy_stage(
        &mut self,
        database: &mut Database,
        place: &mut Place,
    ) -> Result<(), Error> {
        let (stage, journal, clock) = (place.stage, self.journal, &self.loader.seams.clock);
        let (what, counting, mut done) = match stage {
            Stage::Nodes => ("nodes", counts::NODES, place.nodes),
            Stage::Relationships => ("relationships", counts::RELATIONSHIPS, place.relationships),
        };
        let total = counts::in_source(database, counting).await?;
        let bar = (self.progress)(what, Some(total)).with_position(done);
        let (address, mut noted) = (database.address.to_string(), None);
        let mut next = parts::read(database, stage, &journal.ids, place.offset).await?;
        while let Some(part) = next {
            let name = format!("{address}, {what} from number {}", done + 1);
            done += part.count;
            let reading = parts::read(database, stage, &journal.ids, part.end);
            let (read, stored) =
                futures::join!(Box::pin(reading), Box::pin(self.store(part, &name, place)));
            stored?;
            next = read?;
            bar.set_position(done);
            let now = clock.monotonic();
            if bar.is_hidden() && (next.is_none() || noted.is_none_or(|it| now >= it + NOTE_PERIOD))
            {
                (self.say)(&format!(
                    "{what}: {} of {}",
                    thousands(done),
                    thousands(total)
                ));
                noted = Some(now);
            }
        }
        bar.finish();
        Ok(())
    }

    async fn store(&mut self, part: Part, name: &str, place: &mut Place) -> Result<(), Error> {
        let rejected_before = self.rejects.count();
        for unreadable in part.unreadable {
            let reject = Reject {
                file: name.to_owned(),
                line: 0,
                code: "MALFORMED_LINE".to_owned(),
                reason: format!(
                    "node {:?}, or a relationship from it: {}",
                    unreadable.first, unreadable.reason
                ),
                record: String::new(),
            };
            if self.loader.on_error == OnError::Stop {
                return Err(LoadError::from(reject).into());
            }
            self.rejects.add(reject)?;
        }
        let file = part.records.into_inner().map_err(std::io::Error::from)?;
        let source = Source::of_file(name, file);
        let input = match place.stage {
            Stage::Nodes => Input::memories(source, None),
            Stage::Relationships => {
                let mut input = Input::edges(source);
                input.source.lists_relationships = true;
                Numbering::read(&mut [&mut input.source])?.apply(vec![&mut input.source])?;
                input
            }
        };
        let rules = Rules {
            replace: true,
            ..Rules::default()
        };
        let loading = self.loader.load(vec![input], &rules, self.rejects);
        let (loaded, _) = Box::pin(loading).await?;
        let rejected = self.rejects.count() - rejected_before;
        if place.stage == Stage::Nodes
            && part.last.is_some()
            && (rejected == 0 || place.witness.is_none())
        {
            place.witness = part.last;
        }
        place.offset = part.end;
        place.nodes += loaded.memories;
        place.relationships += loaded.edges;
        place.rejected += rejected;
        Ok(self.journal.save(place)?)
    }
}
