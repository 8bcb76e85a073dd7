//! Gives a space the changes of the authored file.

use std::collections::{BTreeMap, HashSet};

use engram_client::types::EdgeWrite;
use engram_client::types::neighbors_request::Direction;
use futures::FutureExt as _;

use super::base::{self, Base, Entries};
use super::format::{Claim, Fact, Facts, Weight, share_of, weight_of};
use super::{AuthoredFile, dead_lines};
use crate::index::stored::Stored;
use crate::index::write::{Writer, concurrently};
use crate::index::{IndexError, Indexer, authored};
use crate::schema::{self, AUTHORED_FILE, relation};

/// What a fact becomes. `None`: it is removed.
type Edit<'a> = (&'a Fact, Option<Weight>);

impl Indexer {
    /// Call it before a run writes: a mistake in the file fails the run.
    pub(in crate::index) async fn read_authored(&self) -> Result<AuthoredFile, IndexError> {
        let (root, repository) = (self.options.root.clone(), self.repository.clone());
        let read = move || AuthoredFile::read(&root, repository.as_ref());
        let file = self.seams.blocking(read).await;
        file.map_err(IndexError::AuthoredFile)
    }

    /// Call it after all other writes. A run that looks at a few files is never one for a change of
    /// this file, so it has work here only if ids came or went.
    pub(in crate::index) async fn apply_authored(
        &self,
        file: &AuthoredFile,
        (writer, stored): (&Writer, &Stored),
        is_whole: bool,
    ) -> Result<(), IndexError> {
        let has_new_ids = {
            let report = &writer.written.lock().report;
            report.added + report.removed > 0
        };
        if !is_whole && (!has_new_ids || file.document.lines.is_empty()) {
            return Ok(());
        }
        let prefix = self.tree.mount.prefix().to_owned();
        let base = Base::read(&writer.space, &self.options.root, &prefix).await?;
        if base.is_empty() && file.document.lines.is_empty() {
            return Ok(());
        }
        let is_live = |id: &str| {
            let ids = stored.files.get(schema::file_id_of(id));
            ids.is_some_and(|ids| ids.contains_key(id))
        };
        let mut lines = base.resolve(&file.document, is_live);
        let (mut dead, mut renamed) = (Vec::new(), 0);
        lines.retain(|fact, (written, line)| {
            let mut ids = fact.ids().zip(written.ids());
            match ids.find(|(id, _)| !is_live(id)) {
                Some((_, name)) => dead.push((line.number, name.clone())),
                None => renamed += usize::from(*fact != written.map_ids(|it| prefix.clone() + it)),
            }
            fact.ids().all(|id| is_live(id) || base.has(id))
        });
        let mut warnings = dead_lines(dead);
        warnings.extend((renamed > 0).then(|| {
            format!("{AUTHORED_FILE} has old ids of what was renamed, in {renamed} of its lines; engram code authored updates them")
        }));

        let wanted = Facts::from_iter(lines.iter().map(|(fact, it)| (fact.clone(), it.1.weight)));
        let had = base.facts();
        let removed = had.keys().filter(|fact| !wanted.contains_key(fact));
        let added = wanted.iter();
        let added =
            added.filter(|(fact, weight)| self.options.full || had.get(fact) != Some(weight));
        let edits = added.map(|(fact, weight)| (fact, Some(*weight)));
        let edits = Vec::from_iter(removed.map(|fact| (fact, None)).chain(edits));

        // The base comes last, so that the next run repeats what an interrupted one began.
        let unwritten = writer.edit_links(&edits, &mut warnings).await?;
        let mut entries = Entries::new();
        for (fact, (written, line)) in lines.iter().filter(|it| !unwritten.contains(it.0)) {
            base::note(&mut entries, fact, written, line.weight);
        }
        let mut updates = base.updates_to(&entries);
        for (Fact { id, claim }, weight) in edits {
            if let Claim::Label(label) = claim {
                let update = updates
                    .entry(id.clone())
                    .or_insert_with(|| base::update_of(id));
                match weight {
                    Some(_) => update.add_labels.push(label.clone()),
                    None => update.remove_labels.push(label.clone()),
                }
            }
        }
        if !updates.is_empty() {
            writer.state.begin().await?;
            warnings.extend(base::send(&writer.space, updates).await?);
        }
        writer.written.lock().report.warnings.extend(warnings);
        Ok(())
    }
}

/// The links of the file that a run did not write. They stay out of the base, so each run tries again.
#[derive(Default)]
struct Unwritten<'a> {
    /// The indexer has derived the same association.
    derived: Vec<&'a Fact>,
    /// The sources of those that were refused.
    refused: HashSet<String>,
}

impl Unwritten<'_> {
    fn contains(&self, fact: &Fact) -> bool {
        fact.target().is_some()
            && (self.refused.contains(&fact.id) || self.derived.binary_search(&fact).is_ok())
    }
}

impl Writer {
    async fn edit_links<'a>(
        &self,
        edits: &[Edit<'a>],
        warnings: &mut Vec<String>,
    ) -> Result<Unwritten<'a>, IndexError> {
        let mut by_source = BTreeMap::<&str, Vec<Edit>>::new();
        for edit in edits.iter().filter(|edit| edit.0.target().is_some()) {
            by_source.entry(&edit.0.id).or_default().push(*edit);
        }
        let calls = by_source.into_iter();
        let calls = calls.map(|(id, edits)| self.edit_links_of(id, edits).boxed());
        let (mut writes, mut unwritten) = (Vec::new(), Unwritten::default());
        for (own_writes, derived) in concurrently(calls.collect()).await? {
            writes.extend(own_writes);
            unwritten.derived.extend(derived);
        }
        unwritten.derived.sort();
        if !writes.is_empty() {
            self.state.begin().await?;
        }
        for (from, reason) in self.import_edges(writes).await? {
            warnings.push(format!(
                "{AUTHORED_FILE}: a link from {from} was not written: {reason}"
            ));
            unwritten.refused.insert(from);
        }
        Ok(unwritten)
    }

    /// Removes links. Returns the writes that add the others, and the facts that are derived anyway.
    async fn edit_links_of<'a>(
        &self,
        id: &str,
        edits: Vec<Edit<'a>>,
    ) -> Result<(Vec<EdgeWrite>, Vec<&'a Fact>), IndexError> {
        let (edges, _) = authored::all_edges(&self.space, id, Direction::Out).await?;
        let edges = BTreeMap::from_iter(edges.iter().map(|it| ((&it.relation, &it.to), it)));
        let (mut writes, mut derived) = (Vec::new(), Vec::new());
        for (fact, weight) in edits {
            let Claim::Link { relation, to } = &fact.claim else {
                continue;
            };
            match (edges.get(&(relation, to)), weight) {
                (Some(edge), _) if schema::is_derived(edge) => derived.push(fact),
                (Some(edge), Some(weight)) if weight_of(edge.weight) == weight => {}
                (edge, Some(weight)) => writes.push(EdgeWrite {
                    from: id.to_owned(),
                    to: to.clone(),
                    relation: relation.clone(),
                    weight: Some(share_of(weight)),
                    confidence: None,
                    properties: edge.map(|it| it.properties.clone()).unwrap_or_default(),
                    replace: true,
                }),
                (_, None) => {
                    self.state.begin().await?;
                    self.remove_edge(id, relation, to).await?;
                    // It may have stood in the place of a derived one.
                    if relation::USES.contains(&relation.as_str()) {
                        self.write_again(id);
                    }
                }
            }
        }
        Ok((writes, derived))
    }
}
