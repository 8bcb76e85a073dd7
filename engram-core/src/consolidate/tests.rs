use std::collections::BTreeMap;

use super::neighbors::mix;
use super::*;
use crate::filter::Filter;
use crate::kernel::Row;
use crate::limits::SEMANTIC_EPISODES_MAX;
use crate::types::MemoryId;

const DIMENSION: u64 = 48;

fn random(seed: u64) -> impl Iterator<Item = f32> {
    (0..DIMENSION).map(move |lane| (mix(mix(seed) ^ lane) % 2_001) as f32 / 1_000.0 - 1.0)
}

/// Episode n is a noisy copy of topic n mod `topics`.
fn vector(number: u64, topics: u64, noise: f32) -> Vec<f32> {
    let both = random(number % topics).zip(random(number + (1 << 32)));
    both.map(|(topic, own)| topic + noise * own).collect()
}

fn rows(vectors: impl Iterator<Item = Vec<f32>>) -> Vec<Row> {
    let unit = |vector: Vec<f32>| {
        let mut row = Row::new(&vector);
        assert!(row.normalise());
        row
    };
    vectors.map(unit).collect()
}

/// A space in which a run can stop after any number of writes.
#[derive(Clone, Debug, Default, PartialEq)]
struct Space {
    episodes: BTreeMap<Member, Vec<f32>>,
    semantics: BTreeMap<MemoryId, (Record, Vec<f32>)>,
}

impl Space {
    fn add(&mut self, numbers: std::ops::Range<u64>, topics: u64, noise: f32) {
        for number in numbers {
            let id = MemoryId::new(number.to_string()).unwrap();
            let vector = vector(number, topics, noise);
            self.episodes
                .insert(Member::new(id, None, "", &vector), vector);
        }
    }

    fn settle(&mut self, id: &MemoryId) {
        let (record, vector) = self.semantics.get_mut(id).unwrap();
        let joining = Vec::from_iter(record.staged.iter().map(|it| &self.episodes[it][..]));
        let earlier = Some((&vector[..], record.settled.len())).filter(|(_, count)| *count > 0);
        *vector = Centroid::of(&joining, earlier).vector;
        *record = record.settle(record.staged.clone());
    }

    fn plan(&self, is_reversed: bool) -> Plan {
        let rules = Rules::default();
        let claimed = self.semantics.values().flat_map(|(it, _)| &it.settled);
        let claimed = std::collections::BTreeSet::from_iter(claimed);
        let free = self.episodes.iter().filter(|(it, _)| !claimed.contains(it));
        let episode = |(member, vector): (&Member, &Vec<f32>)| {
            Episode::new(member.clone(), rules.scope(None), vector).unwrap()
        };
        let mut episodes = Vec::from_iter(free.map(episode));
        let semantics = self.semantics.iter();
        let mut semantics = Vec::from_iter(
            semantics
                .map(|(id, (record, vector))| Semantic::new(id.clone(), record.clone(), vector)),
        );
        if is_reversed {
            episodes.reverse();
            semantics.reverse();
        }
        plan(&rules, episodes, semantics)
    }

    /// Returns the number of writes.
    fn run(&mut self, writes_max: usize) -> usize {
        let runs = committed_runs(self.semantics.values().map(|(record, _)| record));
        for (id, (record, _)) in self.semantics.clone() {
            if is_committed(&record, &runs) {
                self.settle(&id);
            }
        }
        let plan = self.plan(false);
        let staging = plan.iter().map(|(id, record)| (id, Some(record)));
        let settling = plan.keys().rev().map(|id| (id, None));
        for (id, staged) in staging.chain(settling).take(writes_max) {
            match staged {
                Some(record) => self.semantics.entry(id.clone()).or_default().0 = record.clone(),
                None => self.settle(id),
            }
        }
        writes_max.min(2 * plan.len())
    }
}

#[test]
fn separate_topics_become_one_group_each() {
    let groups = group(
        rows((0..3_000).map(|number| vector(number, 100, 0.3))),
        &[],
        Rules::default().similarity,
    );
    let topic = |topic| Vec::from_iter((topic..3_000).step_by(100));
    assert_eq!(groups, Vec::from_iter((0..100).map(topic)));
}

#[test]
fn a_chain_of_similar_pairs_is_not_one_group() {
    let angles = (0..40).map(|step| step as f32 * 0.1);
    let chain = rows(angles.map(|angle| vec![angle.cos(), angle.sin()]));
    let groups = group(chain, &[], Unit::from_f64(0.9).unwrap());
    assert!(groups.iter().all(|rows| rows.len() < 16), "{groups:?}");
    assert!(groups.len() >= 3);
}

#[test]
fn copies_fill_bounded_groups_even_at_similarity_one() {
    let groups = group(rows((0..600).map(|_| vector(0, 1, 0.0))), &[], Unit::ONE);
    let sizes = Vec::from_iter(groups.iter().map(Vec::len));
    assert!(sizes.iter().all(|size| *size <= SEMANTIC_EPISODES_MAX));
    assert_eq!(sizes.iter().sum::<usize>(), 600);
    assert!(sizes.len() <= 5, "{sizes:?}");
}

#[test]
fn anchors_take_rows_and_stay_apart() {
    let copies = rows((0..3).map(|_| vector(0, 1, 0.0)));
    assert_eq!(group(copies, &[2, 2], Unit::ONE), [[1, 2]]);
}

#[test]
fn a_run_can_stop_after_any_write_and_a_second_one_writes_nothing() {
    let mut space = Space::default();
    // Noise near the threshold leaves episodes over. The second batch joins and founds groups.
    for (numbers, topics) in [(0..200, 10), (200..400, 16)] {
        space.add(numbers, topics, 0.7);
        assert_eq!(space.plan(false), space.plan(true));
        let before = space.clone();
        let writes = space.run(usize::MAX);
        assert!(writes > 20);
        for stop in 0..writes {
            let mut interrupted = before.clone();
            interrupted.run(stop);
            interrupted.run(usize::MAX);
            assert!(interrupted == space, "stopped after {stop} writes");
        }
        assert_eq!(space.run(usize::MAX), 0);
    }
}

#[test]
fn later_episodes_join_and_the_id_stays() {
    let mut space = Space::default();
    space.add(0..6, 2, 0.1);
    space.run(usize::MAX);
    let ids = Vec::from_iter(space.semantics.keys().cloned());
    space.add(6..8, 2, 0.1);
    space.run(usize::MAX);
    assert!(space.semantics.keys().eq(&ids));
    assert!(
        space
            .semantics
            .values()
            .all(|(it, _)| it.settled.len() == 4)
    );
}

#[test]
fn a_record_survives_its_property() {
    let member = |id: &str| Member::new(MemoryId::new(id).unwrap(), None, "text", &[]);
    let record = Record {
        former: ["gone".to_owned()].into(),
        quoted: Some((member("a").id, [("k".to_owned(), Value::Integer(1))].into())),
        labels: [
            (member("a").id, ["x".to_owned()].into()),
            (
                member("chat#1").id,
                ["x".to_owned(), "y z".to_owned()].into(),
            ),
        ]
        .into(),
        settled: vec![member("a"), member("notes.md#0123456789ab")],
        staged: vec![member("chat#1")],
        within: "user".into(),
        series: 1,
        scope: 2,
        run: u128::MAX,
        rest: 4,
    };
    assert_eq!(
        Record::from_value(&record.to_value()).as_ref(),
        Some(&record)
    );
    let documents = Vec::from_iter(record.members().map(Member::document));
    assert_eq!(documents, [None, Some("notes.md"), None]);
    assert!(member("a").had(None, "text") && !member("a").had(None, "other"));
    assert_eq!(Record::from_value(&Value::Object([].into())), None);
}

#[test]
fn equal_numbers_are_one_owner() {
    let scope = |value| Rules::default().scope(Some(&value));
    assert_eq!(scope(Value::Integer(3)), scope(Value::Float(3.0)));
    assert_ne!(scope(Value::Integer(3)), scope(Value::Text("3".into())));
}

#[test]
fn any_ids_fit_into_filters() {
    let ids = ["\"".repeat(512), "\u{1}".repeat(512), "it's".into()];
    for filter in
        crate::derivation::semantic_filters(ids.iter().cycle().take(30).map(String::as_str))
    {
        Filter::parse(&filter).unwrap();
    }
}
