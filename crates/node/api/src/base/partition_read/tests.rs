//! A read that routing has never heard of, on its way between two nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use engram_cluster::config::BackupCuts;
use engram_cluster::control::{ClusterMap, GroupRecord, PartitionRecord, SpaceRecord};
use engram_cluster::routing::fakes::{self, Follower, Held, NoClocks, NoGroups};
use engram_cluster::routing::wire::{Codec, Protobuf, Query};
use engram_cluster::routing::{
    ForwardService, Groups, Here, LinkError, ReadAt, ReadError, Remote, Router,
};
use engram_core::command::{Expected, Op, Remember};
use engram_core::types::{ClientId, GroupId, Sequence, SlotRange, SpaceId, Unit};
use engram_proto::peer;
use engram_proto::peer::forward_server::Forward as _;
use prost::Message;
use tokio::sync::watch;

use super::*;
use crate::base::input::Requester;
use crate::base::writes::write_of;
use crate::operations::READERS;

const ASKER: NodeId = NodeId(1);
/// The leader that [`Follower`] follows.
const HOLDER: NodeId = NodeId(3);
const PLACE: PartitionRecord = PartitionRecord {
    id: PartitionId(9),
    group: GroupId(5),
    slots: SlotRange::ALL,
};

/// The bytes of content in some memories.
#[derive(Clone, PartialEq, Message)]
struct Length {
    #[prost(string, repeated, tag = "1")]
    ids: Vec<String>,
}

impl Ask for Length {
    const NAME: &'static str = "length";
    type Partial = u64;
    type Codec = Protobuf;
}

impl PartitionRead for Length {
    fn answer(&self, partition: &Partition) -> Result<u64, Refusal> {
        let found = partition.view().get(&memory_ids(&self.ids)?, false)?;
        let found = found.memories.into_iter().flatten();
        Ok(found.map(|it| it.memory.content.len() as u64).sum())
    }
}

const WITH_LENGTH: &[Reader] = &[reader::<peer::CountQuery>(), reader::<Length>()];

fn length() -> Length {
    let ids = ["kettle", "tea", "absent"].map(String::from).into();
    Length { ids }
}

fn replica() -> Held {
    let remember = |id: &str| {
        Op::Remember(Remember {
            id: MemoryId::new(id).unwrap(),
            content: id.into(),
            embedding: None,
            embedding_model: String::new(),
            labels: Default::default(),
            properties: Default::default(),
            values: Default::default(),
            expires_at_millis: None,
            confidence: Unit::ONE,
            edges: Vec::new(),
            expected: Expected::Anything,
        })
    };
    let requester = Requester {
        client: ClientId([1; 16]),
        counter: 1,
        retried: false,
        checks_restores: false,
    };
    let ops = (0..).zip(["kettle", "tea", "stove"].map(remember));
    let partition = fakes::partition(PLACE.id, PLACE.slots);
    fakes::apply(&partition, write_of(requester, ops.collect()));
    Held(vec![(PLACE.group, partition)])
}

fn map() -> watch::Receiver<Arc<ClusterMap>> {
    let space = SpaceRecord {
        config: fakes::config(),
        replicas: 1,
        partitions: vec![PLACE],
        local_fallback: Default::default(),
        history: None,
        extensions: Default::default(),
        as_of: None,
        text: None,
    };
    let group = GroupRecord {
        id: PLACE.group,
        replicas: vec![HOLDER],
        shared: false,
        founders: vec![HOLDER],
        change: None,
    };
    let map = ClusterMap {
        spaces: BTreeMap::from([(SpaceId(1), space)]),
        groups: BTreeMap::from([(PLACE.group, group)]),
        ..ClusterMap::default()
    };
    watch::channel(Arc::new(map)).1
}

fn node(id: NodeId, groups: Arc<dyn Groups>, held: Held) -> Here {
    let (seams, cuts) = (fakes::still_seams(), BackupCuts::default());
    Here::new(seams, id, map(), groups, Arc::new(held), cuts).with_readers(READERS)
}

/// The link to the holder. Reads are encoded both ways, and every follower is told that it is up to date.
struct Link(ForwardService);

fn over_the_wire<T: Message + Default>(message: &T) -> T {
    T::decode(&message.encode_to_vec()[..]).unwrap()
}

#[async_trait]
impl Remote for Link {
    async fn read(
        &self,
        _: NodeId,
        request: peer::ReadRequest,
        _: Duration,
    ) -> Result<peer::ReadResponse, LinkError> {
        let response = self.0.read(tonic::Request::new(over_the_wire(&request)));
        Ok(over_the_wire(response.await.unwrap().get_ref()))
    }

    async fn confirm(
        &self,
        _: NodeId,
        _: peer::ConfirmRequest,
        _: Duration,
    ) -> Result<peer::ConfirmResponse, LinkError> {
        let answer = Some(peer::confirmed_group::Answer::Position(0));
        Ok(peer::ConfirmResponse {
            groups: vec![peer::ConfirmedGroup { answer }],
            votes: Vec::new(),
        })
    }

    async fn propose(
        &self,
        _: NodeId,
        _: peer::ProposeRequest,
        _: Duration,
    ) -> Result<peer::ProposeResponse, LinkError> {
        panic!("a read writes nothing")
    }

    async fn accept_local(
        &self,
        _: NodeId,
        _: peer::AcceptLocalRequest,
        _: Duration,
    ) -> Result<peer::AcceptLocalResponse, LinkError> {
        panic!("a read writes nothing")
    }
}

/// A router on the asking node. The holder knows the reads `of_holder`.
fn router(groups: Arc<dyn Groups>, held: Held, of_holder: &'static [Reader]) -> Router {
    let holder = node(HOLDER, Arc::new(NoGroups), replica()).with_readers(of_holder);
    let link = Arc::new(Link(ForwardService::new(holder, Arc::new(NoClocks))));
    let here = node(ASKER, Arc::clone(&groups), held).with_readers(WITH_LENGTH);
    Router::new(fakes::still_seams(), map(), groups, link, here)
}

async fn ask(router: &Router, query: Query, at: &ReadAt) -> Result<Read, ReadError> {
    let deadline = router.deadline(Duration::from_secs(10));
    router.read(PLACE, &query.into(), at, deadline).await
}

/// Asks from a node that has no replica.
async fn forward(query: Query, of_holder: &'static [Reader]) -> Result<Read, ReadError> {
    let router = router(Arc::new(NoGroups), Held::default(), of_holder);
    ask(&router, query, &ReadAt::Stale).await
}

#[tokio::test]
async fn a_new_read_is_forwarded_to_the_replica() {
    let read = forward(length().into_query(), WITH_LENGTH).await.unwrap();
    assert_eq!(read.node, HOLDER);
    let part = Part::<Length>::of(PLACE.id, read).unwrap();
    assert_eq!(part.answer, 9);
    assert!(part.position.sequence > Sequence(0));
}

#[tokio::test]
async fn a_follower_answers_a_new_linearizable_read_itself() {
    let router = router(Arc::new(Follower { applied: 0 }), replica(), &[]);
    let read = ask(&router, length().into_query(), &ReadAt::Linearizable).await;
    let read = read.unwrap();
    assert_eq!(read.node, ASKER);
    assert_eq!(Length::unwrap_answer(read.answer), Some(9));
}

#[tokio::test]
async fn an_unknown_or_malformed_read_is_refused_and_not_retried() {
    let unknown = forward(length().into_query(), READERS).await;
    assert!(matches!(unknown, Err(ReadError::Invalid(_))), "{unknown:?}");
    let malformed = Query::received("length".into(), vec![0xff].into());
    let refusal = forward(malformed, WITH_LENGTH).await.unwrap_err();
    assert_eq!(refusal, ReadError::Invalid("the query is malformed".into()));
}

#[tokio::test]
async fn a_read_that_routing_has_named_is_forwarded() {
    let query = peer::CountQuery::default().into_query();
    let read = forward(query, READERS).await.unwrap();
    let part = Part::<peer::CountQuery>::of(PLACE.id, read).unwrap();
    assert_eq!(part.answer.count, 3);
}

#[tokio::test]
async fn a_local_read_is_not_encoded() {
    #[derive(Clone)]
    struct Memories;
    struct Never;

    impl<T> Codec<T> for Never {
        fn encode(_: &T) -> bytes::Bytes {
            panic!("it was encoded")
        }

        fn decode(_: bytes::Bytes) -> Option<T> {
            panic!("it was decoded")
        }
    }

    impl Ask for Memories {
        const NAME: &'static str = "memories";
        type Partial = u64;
        type Codec = Never;
    }

    impl PartitionRead for Memories {
        fn answer(&self, partition: &Partition) -> Result<u64, Refusal> {
            Ok(partition.status().memories)
        }
    }

    const ONLY: &[Reader] = &[reader::<Memories>()];
    let here = node(HOLDER, Arc::new(NoGroups), replica()).with_readers(ONLY);
    let query = Memories.into_read_query();
    let served = here.read(PLACE.id, &query, &ReadAt::Stale, Duration::from_secs(10));
    let answer = served.await.unwrap().answer;
    assert_eq!(Memories::unwrap_answer(answer), Some(3));
}

#[test]
fn no_two_readers_have_one_name() {
    let names = BTreeSet::from_iter(READERS.iter().map(|it| it.name));
    assert_eq!(names.len(), READERS.len());
}
