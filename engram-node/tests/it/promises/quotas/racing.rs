//! A quota holds under concurrent calls of every kind, through different nodes.

use std::ops::Range;
use std::process::{Command, ExitStatus, Stdio};

use engram_client::{Client, Error, SpaceClient, types as v1};
use futures::future::join_all;

use super::{is_admitted, large, memory};
use crate::db::Db;
use crate::rig::{LIMIT, Rig, rig};
use crate::sync::device;

const CALLS: usize = 8;

struct Tenant {
    name: &'static str,
    /// One for each node.
    clients: Vec<Client>,
}

impl Tenant {
    fn clients(rig: &Rig) -> Vec<Client> {
        let client = |endpoint: &String| {
            let builder = Client::builder().endpoint(endpoint.as_str());
            builder.deadline(LIMIT).build().expect("a client")
        };
        rig.cluster.endpoints().iter().map(client).collect()
    }

    async fn create(rig: &Rig, name: &'static str, partitions: u32) -> Self {
        let clients = Self::clients(rig);
        let request = v1::CreateSpaceRequest {
            name: name.into(),
            keywords: true,
            partitions,
            replicas: 1,
            ..Default::default()
        };
        clients[0].create_space(request).await.expect("created");
        Self { name, clients }
    }

    fn client(&self, call: usize) -> &Client {
        &self.clients[call % self.clients.len()]
    }

    fn space(&self, call: usize) -> SpaceClient {
        self.client(call).space(self.name)
    }

    fn branch(&self, call: usize) -> SpaceClient {
        self.client(call).space(format!("{}@b{call}", self.name))
    }

    async fn limit(&self, memories: u64, bytes: u64) {
        let request = v1::SetQuotaRequest {
            space: self.name.into(),
            memories: Some(memories),
            bytes: Some(bytes),
        };
        self.client(0).set_quota(request).await.expect("set");
        // Each node then knows of it.
        for client in &self.clients {
            client.quota(self.name).await.expect("a quota");
        }
    }

    async fn usage(&self) -> v1::GetQuotaResponse {
        self.client(0).quota(self.name).await.expect("a usage")
    }

    /// Makes the calls at once. Returns how many were admitted, and the memories afterwards.
    async fn race<T>(
        &self,
        calls: usize,
        call: impl AsyncFn(usize) -> Result<T, Error>,
    ) -> (usize, u64) {
        let results = join_all((0..calls).map(|number| Box::pin(call(number)))).await;
        let admitted = results
            .into_iter()
            .map(is_admitted)
            .filter(|it| *it)
            .count();
        (admitted, self.usage().await.used_memories)
    }

    async fn merge(&self, call: usize) -> Result<v1::MergeResponse, Error> {
        let request = v1::MergeRequest {
            source: self.branch(call).name().into(),
            target: self.name.into(),
            ..Default::default()
        };
        self.client(call).merge(request).await
    }
}

async fn import(space: &SpaceClient, ids: Range<usize>) -> Result<(), Error> {
    let mut importer = space.importer();
    let rows = ids.map(|id| memory(&format!("m{id}"), String::new()));
    importer.send(rows.collect(), Vec::new()).await?;
    importer.finish().await.map(drop)
}

async fn branches(rig: &Rig) {
    let tenant = Tenant::create(rig, "branches", 3).await;
    import(&tenant.space(0), 0..90).await.expect("stored");
    let branch = async |call: usize| tenant.space(call).create_branch(&format!("b{call}")).await;
    tenant.limit(100, 0).await;
    assert_eq!(tenant.race(CALLS, &branch).await, (0, 90));
    tenant.limit(300, 0).await;
    assert_eq!(tenant.race(CALLS, &branch).await, (2, 270));
}

async fn writes(rig: &Rig) {
    let tenant = Tenant::create(rig, "writes", 3).await;
    tenant.limit(10, 0).await;
    let remember = async |call: usize| {
        let memory = memory(&format!("r{call}"), String::new());
        tenant.space(call).remember(memory).await
    };
    assert_eq!(tenant.race(48, remember).await, (10, 10));

    tenant.limit(60, 0).await;
    let batch = async |call: usize| import(&tenant.space(call), 20 * call..20 * (call + 1)).await;
    assert_eq!(tenant.race(CALLS, batch).await, (2, 50));

    tenant.limit(100, 0).await;
    let statement = async |call: usize| {
        let scope = tenant.space(call).scope(&format!("s{call}"));
        scope.query("UNWIND range(1, 20) AS n CREATE ()").await
    };
    assert_eq!(tenant.race(CALLS, statement).await, (2, 90));
}

async fn documents(rig: &Rig) {
    let tenant = Tenant::create(rig, "documents", 3).await;
    let add = async |call: usize| {
        let section = |n| format!("# part {n}\n\n{}\n\n", "plain words go on. ".repeat(100));
        let document = v1::Document {
            id: format!("doc{call}"),
            text: (0..5).map(section).collect(),
            format: v1::DocumentFormat::Markdown.into(),
            ..Default::default()
        };
        let request = v1::AddRequest {
            documents: vec![document],
            ..Default::default()
        };
        tenant.space(call).add(request).await
    };
    add(CALLS).await.expect("added");
    let chunks = tenant.usage().await.used_memories;
    assert!(chunks >= 5, "{chunks}");
    tenant.limit(4 * chunks - 1, 0).await;
    assert_eq!(tenant.race(CALLS, add).await, (2, 3 * chunks));
}

async fn merges_and_reverts(rig: &Rig) {
    let tenant = Tenant::create(rig, "merges", 2).await;
    for call in 0..3 {
        let created = tenant.space(call).create_branch(&format!("b{call}")).await;
        created.expect("branched");
        let (branch, ids) = (tenant.branch(call), 20 * call..20 * (call + 1));
        import(&branch, ids).await.expect("stored");
        branch.create_tag("full").await.expect("tagged");
    }
    tenant.limit(79, 0).await;
    let merge = async |call: usize| tenant.merge(call).await;
    assert_eq!(tenant.race(3, merge).await, (0, 60));

    for call in 0..3 {
        let everything = v1::ForgetWhereRequest {
            filter: "confidence >= 0".into(),
            ..Default::default()
        };
        let forgotten = tenant.branch(call).forget_where(everything).await;
        forgotten.expect("forgotten");
    }
    tenant.limit(50, 0).await;
    let revert = async |call: usize| {
        let request = v1::RevertRequest {
            revision: format!("{}:full", tenant.branch(call).name()),
            ..Default::default()
        };
        tenant.client(call).revert(request).await
    };
    assert_eq!(tenant.race(3, revert).await, (2, 40));
}

async fn bytes(rig: &Rig) {
    const QUOTA: u64 = 180_000;
    let tenant = Tenant::create(rig, "bytes", 2).await;
    tenant.space(0).create_branch("b0").await.expect("branched");
    tenant.limit(0, QUOTA).await;
    let remember = async |call: usize| {
        let branch = tenant.client(call).space("bytes@b0");
        branch.remember(large(&format!("m{call}"), 0)).await
    };
    assert_eq!(tenant.race(CALLS, remember).await.0, 3);
    assert!(!is_admitted(tenant.merge(0).await));
    assert!(tenant.usage().await.used_bytes <= Some(QUOTA));
}

fn pushes(rig: &Rig) {
    let node = |number: usize| Db {
        target: ("ENGRAM_ENDPOINT", rig.cluster.endpoints()[number].clone()),
        ..Db::local()
    };
    let hub = node(0);
    let rows = |side: &Db, prefix: usize| {
        let ids = Vec::from_iter((0..20).map(|it| format!("r{prefix}-{it}")));
        side.write("rows.csv", format!("id\n{}\n", ids.join("\n")));
    };
    let succeeded = |commands: Vec<Command>| {
        let start = |mut it: Command| {
            let quiet = it.stdout(Stdio::null()).stderr(Stdio::null());
            quiet.spawn().expect("it runs")
        };
        let children = Vec::from_iter(commands.into_iter().map(start));
        let ends = children
            .into_iter()
            .map(|mut it| it.wait().expect("it ends"));
        ends.filter(ExitStatus::success).count()
    };
    hub.run("space create synced --partitions 3 --replicas 1\n quota synced --memories 30");
    let devices = [0, 1, 2].map(|number| {
        // The node then knows of the quota.
        node(number).run("quota synced");
        let device = device(&node(number), "synced", &format!("--name d{number}"));
        rows(&device, number);
        device.run("import synced rows.csv");
        device
    });
    let pushes = devices.iter().map(|it| it.command("sync push synced"));
    assert_eq!(succeeded(pushes.collect()), 1);
    assert_eq!(hub.json("count synced")["count"], 20);

    // A device's own quota counts what it pulls.
    let small = device(&hub, "synced", "--name small");
    small.run("quota synced --memories 10");
    assert_eq!(small.error("sync pull synced", 4)["code"], "QUOTA_EXCEEDED");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_calls_through_different_nodes_stop_at_the_quota() {
    let mut rig = rig(3, 1, &[]).await;
    Box::pin(branches(&rig)).await;
    Box::pin(writes(&rig)).await;
    Box::pin(documents(&rig)).await;
    Box::pin(merges_and_reverts(&rig)).await;
    Box::pin(bytes(&rig)).await;
    pushes(&rig);
    Box::pin(a_lost_node(&mut rig)).await;
}

/// Among so many spaces, the lost node has decided on the quota of some.
async fn a_lost_node(rig: &mut Rig) {
    let (db, mut tenants) = (Db::of(rig), Vec::new());
    for name in ["one", "two", "three", "four"] {
        db.run(&format!("space create {name} --partitions 1 --replicas 3"));
        let clients = Tenant::clients(rig)[..2].to_vec();
        tenants.push(Tenant { name, clients });
    }
    rig.kill(2);
    for tenant in tenants {
        tenant.limit(5, 0).await;
        let remember = async |call: usize| {
            let memory = memory(&format!("r{call}"), String::new());
            tenant.space(call).remember(memory).await
        };
        assert_eq!(tenant.race(16, remember).await, (5, 5), "{}", tenant.name);
    }
}
