// The cases of engram-node/tests/it/conformance, under their names there. A test checks that none is missing.

import { type api, type Fields, Float, type Space } from "engram-graph";
import {
  all,
  create,
  createForText,
  eventually,
  holds,
  range,
  refused,
  type Setting,
  same,
  sameIds,
} from "./check.js";

const MISMATCH = "VERSION_MISMATCH";
const YEAR_3000_MILLIS = 32_503_680_000_000;

const list = (space: Space, filter = "") => all(space.list({ filter }));
const recall = async (space: Space, filter = "") => (await space.recall([1, 1], { limit: 100, filter })).hits;
const spread = async (space: Space, id: string, filter = "") =>
  (await space.spread({ seeds: [{ id }], hops: 1, limit: 100, filter })).activated;
const neighborhood = async (space: Space, id: string, filter = "") =>
  (await space.call("Memories/Neighborhood", { ids: [id], hops: 1, filter })).members;
const hasPath = async (space: Space, from: string, to: string, filter = "") =>
  (await space.call("Memories/FindPath", { from, to, filter })).steps.length > 0;
const search = async (space: Space, query: string, mode: api.SearchModeInput) =>
  (await space.call("Text/Search", { query, mode })).hits;
const changed = (batches: api.DiffBatch[]) =>
  batches.flatMap((batch) => batch.differences).flatMap((it) => it.target_memory ?? []);

async function get(space: Space, id: string): Promise<api.Memory> {
  const memory = await space.get(id, { with_embedding: true });
  holds(memory, `${id} exists`);
  return memory;
}

export async function compare_and_set(setting: Setting) {
  const space = await create(setting, 2);
  const write = (content: string, expected_version: number) =>
    space.remember({ id: "a", content, embedding: [1, 0] }, { expected_version });
  const first = await write("one", 0);
  same(first.created, true);
  await refused(write("twice", 0), MISMATCH);
  const second = await write("two", first.version);
  same(second.created, false);
  await refused(write("late", first.version), MISMATCH);
  await refused(space.forget("a", { expected_version: first.version }), MISMATCH);
  const { content, embedding, version } = await get(space, "a");
  same([content, embedding, version], ["two", [1, 0], second.version]);
  same(await space.forget("a", { expected_version: second.version }), true);
  same(await space.forget("a"), false);
  same((await space.call("Memories/Get", { ids: ["a"] })).missing, ["a"]);
}

export async function exact_properties(setting: Setting) {
  const space = await create({ ...setting, db: setting.exact }, 2);
  const properties = {
    ...{
      integer: 3,
      float: new Float(3),
      owner: 1300000000000000001n,
      least: -(2n ** 63n),
      most: 2n ** 64n - 1n,
    },
    ...{ tenth: 0.1, nothing: null, flag: false, text: "3", texts: ["a", "b"], empty: [], bare: {} },
    nested: { list: [1, new Float(2), "3", null, { deep: [true] }], "a.b": "dotted" },
  };
  await space.remember({ id: "a", properties, confidence: 0.9 });
  await space.remember({ id: "b", properties: { owner: 1300000000000000002n } });
  const listed = await list(space, "property.owner = 1300000000000000001");
  same(listed.length, 1);
  for (const stored of [await get(space, "a"), listed[0]]) {
    same([stored.properties, stored.confidence], [properties, 0.9]);
  }
  for (const [filter, expected] of [
    ["property.owner > 1300000000000000001", "b"],
    ["property.integer = 3.0 and property.float = 3", "a"],
    ["property.text = 3", ""],
    ["property.most = 18446744073709551615", "a"],
    ["property.nothing = null", "a"],
    ["exists(property.nothing)", "a"],
    ["confidence = 0.9", "a"],
  ]) {
    sameIds(await list(space, filter), expected, filter);
  }
}

export async function update_keeps_the_rest(setting: Setting) {
  const space = await create(setting, 2);
  const properties = { keep: { n: 1 }, change: "text", drop: true };
  const memory = {
    id: "a",
    content: "old",
    embedding: [1, 0],
    labels: ["x", "y"],
    confidence: 0.5,
    properties,
  };
  const first = await space.remember(memory);
  await space.remember({ id: "b" });
  await space.associate("a", "b", "to");
  let expected = await get(space, "a");
  const steps: [Fields<"Edits/Update", "id">, Partial<api.Memory>][] = [
    [{ content: "new" }, { content: "new" }],
    [{ add_labels: ["z"], remove_labels: ["x"] }, { labels: ["y", "z"] }],
    [
      { set_properties: { change: 7, added: null }, unset_properties: ["drop"] },
      { properties: { keep: { n: 1 }, change: 7, added: null } },
    ],
    [
      { embedding: [0, 1], confidence: 0.9 },
      { embedding: [0, 1], confidence: 0.9 },
    ],
    [{ clear_labels: true, add_labels: ["only"] }, { labels: ["only"] }],
  ];
  for (const [change, effect] of steps) {
    const { version } = await space.update("a", { ...change, expected_version: expected.version });
    const stored = await get(space, "a");
    expected = { ...expected, ...effect, version, updated_millis: stored.updated_millis };
    same(stored, expected);
  }
  sameIds(await recall(space, 'property.change = 7 and label = "only"'), "a");
  same(await space.count('property.change = "text" or exists(property.drop) or label = "y"'), 0);
  sameIds(await neighborhood(space, "a"), "a b");
  await refused(space.update("a", { content: "late", expected_version: first.version }), MISMATCH);
  await refused(space.update("absent", { content: "x" }), "UNKNOWN_MEMORY");
  same(await space.get("absent"), undefined);
  await space.update("a", { unset_embedding: true, clear_properties: true });
  sameIds(await recall(space), "");
  const stored = await get(space, "a");
  same([stored.properties, stored.content], [{}, "new"]);
}

export async function updates_in_a_batch(setting: Setting) {
  const space = await create(setting, 2);
  for (const id of ["a", "b", "c"]) await space.remember({ id, content: id, properties: { n: 0 } });
  const updates = [
    { id: "a", set_properties: { n: 1 } },
    { id: "missing", content: "x" },
    { id: "b", content: "x", expected_version: 999 },
    { id: "c", embedding: [1] },
    { id: "a", set_properties: { n: 2 } },
    { id: "c", add_labels: ["seen"] },
  ];
  const { memories, rejected } = await space.call("Edits/UpdateMany", { updates });
  same(memories, 3);
  same(
    rejected.map((it) => `${it.position} ${it.code}`),
    ["1 UNKNOWN_MEMORY", `2 ${MISMATCH}`, "3 WRONG_DIMENSION"],
  );
  sameIds(await list(space, "property.n = 2"), "a");
  sameIds(await list(space, "property.n = 0"), "b c");
  sameIds(await list(space, 'label = "seen"'), "c");
  same((await get(space, "b")).content, "b");
}

export async function space_without_dimension(setting: Setting) {
  const space = await create(setting);
  await space.remember({ id: "a", labels: ["x"] });
  await space.remember({ id: "b" });
  await space.associate("a", "b", "to");
  sameIds(await list(space, 'label = "x"'), "a");
  sameIds(await spread(space, "a"), "a b");
  await refused(space.remember({ id: "c", embedding: [1] }), "WRONG_DIMENSION");
  await refused(space.update("a", { embedding: [1] }), "WRONG_DIMENSION");
  await refused(space.recall([1]), "WRONG_DIMENSION");
  same(await space.count(), 2);
}

export async function every_read_filters_alike(setting: Setting) {
  const space = await create(setting, 2);
  const note = "long ".repeat(100);
  const memories = Object.entries({
    hub: {},
    vec: { owner: { id: 1, team: "core" }, tags: ["std", "alloc"], sizes: [8, 24] },
    map: { owner: { id: 2, team: "core" }, tags: ["std"], note },
    range: { owner: { id: 2.5 }, sizes: [new Float(16)], uses: [{ name: "step" }, { name: "ord" }] },
    Iterator: { owner: null },
    Clone: { owner: "nobody" },
  });
  for (const [number, [id, properties]] of memories.entries()) {
    await space.remember({ id, embedding: [1, number], labels: [id], properties });
    if (id !== "hub") await space.associate("hub", id, "contains");
  }
  await space.associate("range", "Iterator", "implements");
  await space.associate("range", "Clone", "implements");
  await space.associate("vec", "Clone", "implements");
  await space.associate("map", "Iterator", "mentions");
  for (const [filter, expected] of [
    ['property.owner.team = "core"', "vec map"],
    ["property.owner.id >= 2", "map range"],
    ["property.owner.id in (1, 2.5)", "vec range"],
    ["property.owner = null", "Iterator"],
    ["exists(property.owner) and not exists(property.owner.id)", "Iterator Clone"],
    ['property.tags has "alloc"', "vec"],
    ["property.sizes has 16", "range"],
    ['property.uses.name = "ord"', "range"],
    [`property.note = "${note}"`, "map"],
    ['edge("implements")', "vec range"],
    ['edge("implements") = "Iterator"', "range"],
    ['edge("implements") = "Clone" and property.owner.team = "core"', "vec"],
    ['exists(property.owner) and not edge("implements")', "map Iterator Clone"],
    ['edge("extends")', ""],
  ]) {
    const listed = await list(space, filter);
    sameIds(listed, expected, `list ${filter}`);
    same(await space.count(filter), listed.length, `count ${filter}`);
    sameIds(await recall(space, filter), expected, `recall ${filter}`);
    const withHub = `label = "hub" or (${filter})`;
    sameIds(await spread(space, "hub", withHub), `hub ${expected}`, `spread ${filter}`);
    sameIds(await neighborhood(space, "hub", withHub), `hub ${expected}`, `walk ${filter}`);
    same(await hasPath(space, "hub", "range", withHub), expected.includes("range"), `path ${filter}`);
  }
}

export async function forget_by_filter(setting: Setting) {
  const space = await create(setting, 2);
  const write = (number: number) => {
    const properties = { user: { id: 1300000000000000000n + BigInt(number % 3) } };
    return space.remember({ id: `m${number}`, embedding: [1, number], properties });
  };
  await Promise.all(range(30).map(write));
  await space.associate("m1", "m0", "to");
  for (const forgotten of [10, 0])
    same(await space.forgetWhere("property.user.id = 1300000000000000001"), forgotten);
  const kept = range(30).flatMap((it) => (it % 3 === 1 ? [] : `m${it}`));
  sameIds(await list(space), kept.join(" "));
  sameIds(await recall(space), kept.join(" "));
  await space.remember({ id: "m1" });
  same(await space.count('edge("to")'), 0);
}

export async function hidden_then_swept(setting: Setting) {
  const space = await create(setting, 2);
  await space.remember({ id: "hub", embedding: [1, 0] });
  for (const id of ["later", "gone", "kept"]) {
    await space.remember({ id, embedding: [1, 1], expires_at_millis: YEAR_3000_MILLIS });
    await space.associate("hub", id, "to");
  }
  await space.associate("gone", "hub", "to");
  same((await get(space, "later")).expires_at_millis, YEAR_3000_MILLIS);
  await space.update("kept", { unset_expiry: true });
  same((await get(space, "kept")).expires_at_millis, undefined);

  const visible = "hub later kept";
  // The sweep may come at any moment, so the memory expires anew before each read.
  const expire = async () => {
    await space.remember({ id: "gone", embedding: [1, 1] });
    await space.update("gone", { expires_at_millis: 1 });
  };
  await expire();
  same(await space.get("gone"), undefined);
  sameIds(await list(space), visible);
  same(await space.count(), 3);
  await expire();
  sameIds(await recall(space), visible);
  await refused(space.call("Memories/Recall", { like: "gone" }), "UNKNOWN_MEMORY");
  await expire();
  sameIds(await spread(space, "hub"), visible);
  sameIds(await neighborhood(space, "hub"), visible);
  same(await hasPath(space, "hub", "gone"), false);
  await expire();
  same((await space.call("Memories/Neighbors", { id: "hub" })).edges.length, 2);
  const exported = await all(space.stream("Memories/Export", { memories: true }));
  sameIds(
    exported.flatMap((it) => it.memories),
    visible,
  );
  await expire();
  await refused(space.update("gone", { unset_expiry: true }), "UNKNOWN_MEMORY");
  await eventually("the expired memory is swept", async () => (await space.describe()).memories === 3);
  same((await space.remember({ id: "gone" }, { expected_version: 0 })).created, true);
  sameIds(await neighborhood(space, "gone"), "gone");
}

export async function tag_branch_merge_revert(setting: Setting) {
  const { db, name } = setting;
  const [tagged, branch, space] = [`${name}:v1`, `${name}@idea`, await create(setting)];
  await space.call("History/SetRetention", { retention_millis: -1 });
  await space.remember({ id: "a", content: "one" });
  const tag = await db.call("History/CreateTag", { revision: name, name: "v1" });
  same((await db.call("History/GetCursor", { revision: tagged })).cursor, tag.cursor);
  same((await db.call("History/CreateBranch", { revision: tagged, name: "idea" })).name, branch);
  const [past, idea] = [db.space(tagged), db.space(branch)];
  await idea.remember({ id: "a", content: "theirs" });
  await idea.remember({ id: "b" });
  await space.remember({ id: "a", content: "ours" });
  same((await get(past, "a")).content, "one");
  await refused(past.remember({ id: "c" }), "READ_ONLY_REVISION");

  sameIds(changed(await all(db.stream("History/Diff", { base: tagged, target: branch }))), "a b");
  const merge = { source: branch, target: name };
  const open = await db.call("History/Merge", merge);
  same([open.state, open.conflicts[0].theirs?.content], ["CONFLICTS", "theirs"]);
  same(
    (await db.call("History/Merge", { ...merge, rules: [{ field: "*", choice: "theirs" }] })).state,
    "MERGED",
  );
  sameIds(await list(space), "a b");
  same((await db.call("History/Revert", { revision: tagged })).state, "MERGED");
  sameIds(await list(space), "a");

  const { changes } = await space.call("History/ListVersions", { id: "a" });
  same(
    changes.flatMap((it) => it.memory?.content ?? []),
    ["one", "theirs", "ours", "one"],
  );
  await space.call("History/DropTag", { name: "v1" });
  const { retention_millis, tags, branches } = await space.call("History/DescribeHistory", {});
  same([retention_millis, tags, branches[0].name], [-1, [], branch]);
}

export async function diff_ignores_named_properties(setting: Setting) {
  const { db, name } = setting;
  const space = await create(setting, 2);
  for (const id of ["moved", "edited"]) await space.remember({ id, properties: { line: 1, text: "old" } });
  const idea = db.space((await db.call("History/CreateBranch", { revision: name, name: "idea" })).name);
  for (const [id, text] of Object.entries({ moved: "old", edited: "new", added: "old" })) {
    await idea.remember({ id, properties: { line: 2, text } });
  }
  const diff = db.stream("History/Diff", { base: name, target: idea.name, ignored_properties: ["line"] });
  sameIds(changed(await all(diff)), "added edited");
}

export async function watch_resumes_from_a_cursor(setting: Setting) {
  const space = await create(setting);
  let from = (await space.call("Lookup/List", {})).cursor;
  for (const kind of ["MEMORY_CREATED", "MEMORY_UPDATED"]) {
    await space.remember({ id: "a", content: kind });
    const watch = await space.watch({ from });
    for await (const change of watch) {
      same([change.kind, change.memory?.content], [kind, kind]);
      break;
    }
    from = watch.cursor;
  }
  await refused(space.watch({ from: "cur_00" }), "INVALID_REVISION");
}

export async function refused_change_keeps_the_vectors(setting: Setting) {
  const space = await create(setting, 2);
  await space.remember({ id: "a", content: "text", embedding: [1, 0] });
  const reembed = (request: Fields<"Text/Reembed">) => space.call("Text/Reembed", request);
  const unknown = await refused(reembed({ embedder: "nowhere" }), "UNKNOWN_EMBEDDER");
  holds(unknown.message.includes("nowhere"), unknown.message);
  await refused(reembed({ embedder: "nowhere", cancel: true }), "INVALID_REQUEST");
  const ahead = await refused(reembed({ revision: 1_000_000_000 }), "INVALID_REQUEST");
  holds(ahead.message.includes("no revision"), ahead.message);
  for (const request of [{ cancel: true }, {}]) {
    const { state, dimension } = await reembed(request);
    same([state, dimension], ["REEMBED_STATE_IDLE", 2]);
  }
  sameIds(await recall(space), "a");
}

export async function bad_input_changes_nothing(setting: Setting) {
  const space = await create(setting, 2);
  await space.remember({ id: "a", content: "kept", embedding: [1, 0], labels: ["x"] });
  const before = await get(space, "a");
  const tower = range(16).reduce<object>((inner) => [inner], [1]);
  const calls: [() => Promise<unknown>, string, string][] = [
    [() => space.remember({ id: "a", embedding: [1] }), "WRONG_DIMENSION", "embedding"],
    [() => space.remember({ id: "a", confidence: 1.5 }), "OUT_OF_RANGE", "confidence"],
    [() => space.remember({ id: "a", expires_at_millis: 0 }), "OUT_OF_RANGE", "expires_at_millis"],
    [() => space.remember({ id: "a", properties: { tower } }), "INVALID_PROPERTY", "tower"],
    [() => space.update("a", {}), "INVALID_REQUEST", "field"],
    [() => space.update("", { content: "x" }), "INVALID_MEMORY_ID", "id"],
    [() => space.update("a", { content: "x", embedding: [1] }), "WRONG_DIMENSION", "embedding"],
    [() => space.update("a", { embedding: [0, 1], unset_embedding: true }), "INVALID_REQUEST", "embedding"],
    [() => space.update("a", { content: "x", add_labels: [""] }), "EMPTY_LABEL", "label"],
    [() => space.update("a", { content: "x", add_labels: range(64).map(String) }), "TOO_LARGE", "labels"],
    [() => space.update("a", { set_properties: { tower } }), "INVALID_PROPERTY", "tower"],
    [() => space.forgetWhere(""), "INVALID_REQUEST", "filter"],
    [() => space.forgetWhere(" "), "INVALID_FILTER", "filter"],
    [() => space.forgetWhere('label = "x" or'), "INVALID_FILTER", "filter"],
    [() => space.count('edge("")'), "INVALID_FILTER", "filter"],
    [() => all(space.list({ limit: 1001 })), "TOO_LARGE", "limit"],
    [() => all(space.list({ page_token: "2" })), "INVALID_PAGE_TOKEN", "page_token"],
  ];
  for (const [call, code, named] of calls) {
    const { message } = await refused(call(), code);
    holds(message.includes(named), `"${message}" names ${named}`);
  }
  await refused(setting.db.space("absent").count(), "UNKNOWN_SPACE");
  same(await get(space, "a"), before);
  sameIds(await list(space), "a");
}

export async function add_search_context(setting: Setting) {
  const space = await createForText(setting);
  const documents = [
    { id: "budget", text: "The budget was approved by the Works Committee." },
    { id: "committee", title: "Works Committee", text: "It meets in the old sail loft." },
    {
      id: "log",
      text: range(200)
        .map((day) => `day ${day} had fog.\n\n`)
        .join(""),
      single_hit: true,
    },
  ];
  const { chunks } = (await space.addMany(documents))[2];
  holds(chunks > 1, "the log has several chunks");
  same(
    (await space.addMany(documents)).map((it) => it.unchanged),
    [true, true, true],
  );
  sameIds(await search(space, "approving budgets", "keyword"), "budget");
  sameIds(await search(space, "approving budgets", "graph"), "budget committee");
  sameIds(await search(space, "fog", "keyword"), "log");
  await refused(search(space, "fog", "vector"), "NO_EMBEDDER");
  const context = await space.call("Text/Context", { query: "budget", tokens: 16 });
  same(context.text, "[budget]\nThe budget was approved by the Works Committee.");
  sameIds(context.passages, "budget");
  same((await space.call("Text/Add", { remove: ["log"] })).chunks_removed, chunks);
  sameIds(await search(space, "fog", "keyword"), "");
  const twice = ["x", "y"].map((text) => ({ id: "a", text }));
  await refused(space.call("Text/Add", { documents: twice }), "INVALID_REQUEST");
}

export async function contents_in_pages(setting: Setting) {
  const space = await createForText(setting);
  await space.addMany(["c", "{ann}d", "a"].map((id) => ({ id, text: "tea" })));
  await space.addMessages(
    ["one", "two", "three"].map((text) => ({ text })),
    { session: "chat" },
  );
  const listings: [(paging: Fields<"Contents/ListScopes">) => Promise<unknown[]>, unknown[]][] = [
    [async (paging) => (await all(space.scopes(paging))).map((it) => it.name), ["ann"]],
    [async (paging) => (await all(space.documents(paging))).map((it) => it.id), ["a", "c", "{ann}d"]],
    [async (paging) => (await all(space.sessions(paging))).map((it) => it.messages), [3]],
    [
      async (paging) => (await all(space.readSession("chat", paging))).map((it) => it.text),
      ["one", "two", "three"],
    ],
  ];
  for (const [read, expected] of listings) {
    same(await read({ limit: 2 }), expected);
    await refused(read({ page_token: "tea" }), "INVALID_PAGE_TOKEN");
  }
}

export async function keywords_for_an_existing_space(setting: Setting) {
  const space = await create(setting, 2);
  await space.remember({ id: "old", content: "a lantern" });
  await refused(space.search("lantern"), "NO_KEYWORD_INDEX");
  await eventually(
    "the index is built",
    async () => (await space.call("Text/IndexKeywords", {})).pending === 0,
  );
  await space.remember({ id: "new", content: "two lanterns" });
  sameIds(await search(space, "lantern", "keyword"), "old new");
}

export async function stable_pages(setting: Setting) {
  const [stable, page, space] = [90, 7, await create(setting)];
  const write = (id: string) => space.remember({ id, labels: ["listed"] });
  await Promise.all(range(stable).flatMap((it) => [write(`stable-${it}`), write(`doomed-${it}`)]));
  await space.remember({ id: "unlisted" });
  const seen: string[] = [];
  for await (const { id } of space.list({ filter: 'label = "listed"', limit: page })) {
    const round = seen.push(id) / page;
    if (!Number.isInteger(round)) continue;
    await Promise.all([
      write(`new-${round}`),
      write(`stable-${(round * 7) % stable}`),
      space.forget(`doomed-${round}`),
    ]);
  }
  same(new Set(seen).size, seen.length, "a memory was repeated");
  same(seen.filter((it) => it.startsWith("stable-")).length, stable, "a memory was skipped");
  same(seen.includes("unlisted"), false);
}
