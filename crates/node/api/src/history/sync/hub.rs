//! The calls that devices make to the space that they sync with, and its list of devices.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::device_sync::{
    CheckIn, Device, DeviceId, Fetch, HubRead, Model, Page, Place, Places, Pull, Push, Pushed,
    PushedMemory, SyncCommand, SyncOutcome, SyncQuestion, SyncRefusal, Verdict,
};
use engram_core::limits::{DEVICE_NAME_BYTES_MAX, SYNC_PAGE_BYTES};
use engram_proto::v1;
use futures::future::try_join_all;

use super::{Shares, asked, check_items, invalid, respond, same_model};
use crate::base::failure::{Failure, SyncFailure};
use crate::base::input;
use crate::base::reads::{Reading, linearizable, unfit};
use crate::history::HistoryRoom;

/// Pushes that one pull leaves out.
const OWN_PUSHES_MAX: usize = 64;

/// Devices in a version vector that are not looked up in the registry.
const UNCHECKED_DEVICES_MAX: usize = 32;

fn check_filter(filter: &str) -> Result<(), Failure> {
    match input::filter(filter)?.is_some_and(|it| it.tests_edges()) {
        true => Err(invalid("the filter of a device cannot test edges")),
        false => Ok(()),
    }
}

impl HistoryRoom {
    pub(crate) async fn list_devices(
        &self,
        request: v1::ListDevicesRequest,
        deadline: Deadline,
    ) -> Result<v1::ListDevicesResponse, Failure> {
        let space = self.synced_space(&request.space, deadline).await?;
        let mut devices = self.devices(&space, None, deadline).await?;
        devices.sort_by_key(|device| device.registered_millis);
        let shown = devices.into_iter().map(|device| v1::Device {
            id: device.id.to_string(),
            name: device.name,
            filter: device.filter,
            registered_millis: device.registered_millis as i64,
            seen_millis: device.seen_millis as i64,
            retired_millis: device.retired_millis.unwrap_or(0) as i64,
        });
        let devices = shown.collect();
        Ok(v1::ListDevicesResponse { devices })
    }

    pub(crate) async fn retire_device(
        &self,
        request: v1::RetireDeviceRequest,
        deadline: Deadline,
    ) -> Result<v1::RetireDeviceResponse, Failure> {
        let device = DeviceId::parse(&request.device);
        let device = device.ok_or_else(|| invalid("the id of a device is a UUID"))?;
        let space = self.synced_space(&request.space, deadline).await?;
        let command = SyncCommand::Retire(device);
        self.command_sync(space.partitions[0], command, deadline)
            .await?;
        Ok(v1::RetireDeviceResponse {})
    }

    pub(crate) async fn check_in(
        &self,
        request: v1::SyncRequest,
        deadline: Deadline,
    ) -> Result<v1::SyncResponse, Failure> {
        let (model, call): (Model, CheckIn) = asked(&request)?;
        input::at_most(
            "the device's name",
            "bytes",
            call.name.len(),
            DEVICE_NAME_BYTES_MAX,
        )?;
        if call.device == DeviceId::HUB {
            return Err(invalid("a device needs a random id"));
        }
        check_filter(&call.filter)?;
        let space = self.synced_space(&request.space, deadline).await?;
        same_model(&model, &Model::of(&space.config))?;
        // A registered device therefore finds every partition recording.
        if call.token == 0 {
            self.command_all(&space, &SyncCommand::BecomeHub, deadline)
                .await?;
        }
        let command = SyncCommand::CheckIn(call);
        Ok(respond(
            &self
                .command_sync(space.partitions[0], command, deadline)
                .await?,
        ))
    }

    pub(crate) async fn push(
        &self,
        request: v1::SyncRequest,
        deadline: Deadline,
    ) -> Result<v1::SyncResponse, Failure> {
        let (model, mut push): (Model, Push) = asked(&request)?;
        let (mut memories, edges) = (
            std::mem::take(&mut push.memories),
            std::mem::take(&mut push.edges),
        );
        check_items(memories.len() + edges.len())?;
        let space = self
            .hub_of(&request.space, (push.device, &model), deadline)
            .await?;
        self.check_versions(&space, &memories, deadline).await?;
        let counts = (memories.len() as u64, edges.len() as u64);
        let reading = linearizable(&space, deadline);
        let mut screened = Box::pin(self.screen_push(&reading, &mut memories)).await?;
        let documents = memories.iter().filter_map(|it| it.state.document());
        let mut documents = BTreeMap::from_iter(documents.map(|id| (id.hash(), id.to_string())));
        let mut repair = Box::pin(self.pushed_names(&reading, &memories, &edges)).await?;
        let states = Vec::from_iter(memories.iter().map(|it| &it.state));
        let arriving = Box::pin(self.memories.arriving_semantics(
            &reading,
            states,
            Some(push.device),
        ))
        .await?;
        let mut shares = Shares::new(&space, push);
        for memory in self
            .prepare_states(&space, memories, |it| &mut it.state)
            .await?
        {
            shares.of(memory.state.slot)?.memories.push(memory);
        }
        for op in edges {
            op.check()?;
            shares.of(op.slot)?.edges.push(op);
        }
        let shares = shares.into_iter();
        let commands = Vec::from_iter(
            shares.map(|(place, push)| (place, SyncCommand::Push(model.clone(), push))),
        );
        let lost_links = Box::pin(self.spread_purges(&reading, &commands)).await?;
        // It lacks `maybe_stale`, which a repeated push finds again.
        let intent = self.memories.intend(&space, &repair).await;
        let mut pushed = Pushed::default();
        pushed.verdicts.append(&mut screened.verdicts);
        for outcome in self.command_each(commands, deadline).await? {
            let SyncOutcome::Pushed(part) = outcome else {
                return Err(unfit("a push"));
            };
            pushed.verdicts.extend(part.verdicts);
        }
        Box::pin(self.purge_pushed(&reading, screened))
            .await
            .map_err(|cause| Failure::Incomplete {
                what: "the changes are stored, but some were made from purged memories",
                cause: cause.to_string(),
            })?;
        Box::pin(self.memories.follow_arrived(&reading, &arriving)).await?;
        // A version that has won a conflict finds the links of the other one here.
        let accepted = (pushed.verdicts.iter())
            .filter(|(_, verdict)| matches!(verdict, Verdict::Accept | Verdict::Unchanged));
        repair.maybe_stale =
            Vec::from_iter(accepted.filter_map(|(hash, _)| documents.remove(hash)));
        self.repair_synced(&reading, lost_links).await?;
        self.repair_synced(&reading, (repair, intent)).await?;
        metrics::counter!("engram_sync_pushed_total").increment(counts.0 + counts.1);
        Ok(respond(&pushed))
    }

    pub(crate) async fn pull(
        &self,
        request: v1::SyncRequest,
        deadline: Deadline,
    ) -> Result<v1::SyncResponse, Failure> {
        let (device, model, read): (DeviceId, Model, HubRead) = asked(&request)?;
        let space = self
            .hub_of(&request.space, (device, &model), deadline)
            .await?;
        let reading = linearizable(&space, deadline);
        let answer = match read {
            HubRead::Pull(pull, places) => self.pull_page(&reading, &pull, places).await?,
            HubRead::Fetch(asked) => (
                self.fetch_page(&reading, asked).await?,
                Places::new(),
                false,
            ),
            HubRead::Purges(memories) => {
                return Ok(respond(
                    &Box::pin(self.purge_times(&reading, &memories)).await?,
                ));
            }
            HubRead::Horizon(pulled) => {
                return Ok(respond(
                    &Box::pin(self.horizon(&space, (device, pulled), deadline)).await?,
                ));
            }
        };
        let items = answer.0.memories.len() + answer.0.edges.len();
        metrics::counter!("engram_sync_pulled_total").increment(items as u64);
        Ok(respond(&answer))
    }

    pub(super) async fn devices(
        &self,
        space: &SpaceRecord,
        only: Option<DeviceId>,
        deadline: Deadline,
    ) -> Result<Vec<Device>, Failure> {
        let (reading, question) = (linearizable(space, deadline), SyncQuestion::Devices(only));
        self.base
            .ask_sync(&reading, space.partitions[0], &question)
            .await
    }

    /// A version stays for ever and reaches every device, so none may be too large for their pages.
    async fn check_versions(
        &self,
        space: &SpaceRecord,
        memories: &[PushedMemory],
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let now_millis = self.base.seams().clock.wall_millis();
        let versions = memories.iter().map(|memory| &memory.state.version);
        (versions.clone()).try_for_each(|version| version.check_pushed(now_millis))?;
        if (versions.clone()).all(|version| version.vector.devices().len() <= UNCHECKED_DEVICES_MAX)
        {
            return Ok(());
        }
        let devices = self.devices(space, None, deadline).await?;
        let known = BTreeSet::from_iter(devices.iter().map(|it| it.id).chain([DeviceId::HUB]));
        let unknown =
            versions.map(|it| it.vector.devices().filter(|id| !known.contains(id)).count());
        match unknown.max() <= Some(UNCHECKED_DEVICES_MAX) {
            true => Ok(()),
            false => Err(invalid("a version names devices that are not registered")),
        }
    }

    /// The space, if it takes the calls of this device.
    async fn hub_of(
        &self,
        name: &str,
        (device, model): (DeviceId, &Model),
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let space = self.synced_space(name, deadline).await?;
        let refusal = match self.devices(&space, Some(device), deadline).await?.first() {
            None => SyncRefusal::UnknownDevice,
            Some(device) if device.retired_millis.is_some() => SyncRefusal::Retired,
            Some(_) => return same_model(model, &Model::of(&space.config)).map(|()| space),
        };
        Err(SyncFailure::from(refusal).into())
    }

    async fn pull_page(
        &self,
        reading: &Reading<'_>,
        pull: &Pull,
        mut places: Places,
    ) -> Result<(Page, Places, bool), Failure> {
        check_filter(&pull.filter)?;
        input::at_most(
            "a pull",
            "own pushes",
            pull.own_pushes.len(),
            OWN_PUSHES_MAX,
        )?;
        let partitions = &reading.space.partitions;
        places = reading.space.inherit(&places);
        let asked = partitions.iter().map(async |partition| {
            let place = places.get(&partition.id).cloned().unwrap_or_default();
            let question = SyncQuestion::Pull(pull.clone(), place, partitions.len());
            self.base.ask_sync(reading, *partition, &question).await
        });
        let answers: Vec<(Page, Place, bool)> = try_join_all(asked).await?;
        let (mut page, mut bytes, mut has_more) = (Page::default(), 0, false);
        for (partition, (part, place, is_cut)) in partitions.iter().zip(answers) {
            // Each share ends with an item, which can be as large as a page.
            if bytes >= SYNC_PAGE_BYTES {
                return Ok((page, places, true));
            }
            (bytes, has_more) = (bytes + part.bytes(), has_more || is_cut);
            page.append(part);
            places.insert(partition.id, place);
        }
        Ok((page, places, has_more))
    }

    pub(super) async fn fetch_page(
        &self,
        reading: &Reading<'_>,
        asked: Fetch,
    ) -> Result<Page, Failure> {
        check_filter(&asked.filter)?;
        check_items(asked.len())?;
        let empty = Fetch {
            filter: asked.filter,
            ..Fetch::default()
        };
        let mut shares = Shares::new(reading.space, empty);
        for memory in asked.memories {
            shares.of(memory.1)?.memories.push(memory);
        }
        for edge in asked.edges {
            shares.of(edge.1)?.edges.push(edge);
        }
        for source in asked.sources {
            shares.of(source.1)?.sources.push(source);
        }
        let shares = Vec::from_iter(shares.into_iter());
        let asked = shares.iter().map(async |(place, asked)| {
            let question = SyncQuestion::Fetch(asked.clone(), shares.len());
            self.base.ask_sync(reading, *place, &question).await
        });
        let answers: Vec<Page> = try_join_all(asked).await?;
        let (mut page, mut bytes) = (Page::default(), 0);
        for ((_, asked), part) in shares.into_iter().zip(answers) {
            if bytes >= SYNC_PAGE_BYTES {
                page.rest.append(asked);
            } else {
                bytes += part.bytes();
                page.append(part);
            }
        }
        Ok(page)
    }
}
