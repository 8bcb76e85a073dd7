import contextlib
import math

import pytest
from browser import call
from selenium.webdriver import ActionChains, Keys

from nodes import Node, engram, free_addresses, start_cluster, wait_until


def test_search_shows_why_each_hit_is_there(page, node):
    page.open(node, "search", space="notes")
    page.shows("Ask a question")
    page.press("harbour budget", Keys.ENTER)
    page.shows("Keywords", ".hit")
    hits = call(node, "Text/Search", space="notes", query="harbour budget", explain=True)["hits"]
    assert page.texts(".hit > div > .row > .id") == [hit["id"] for hit in hits]
    scores = [float(it) for it in page.texts(".why strong")]
    assert scores == pytest.approx([hit["score"] for hit in hits], rel=0.01)
    # The committee has none of the words.
    assert "budgetapproved_by →committee" in page.texts(".path")

    page.find("#filter").send_keys('label = "drink"', Keys.ENTER)
    page.shows("Nothing found")
    page.driver.back()
    page.shows("harbour", ".hit")


def test_the_chunks_of_a_document_are_told_apart(page, node):
    call(node, "Spaces/CreateSpace", name="papers", keywords=True, replicas=1)
    text = "\n\n".join(f"## {name}\n\n" + f"{name} need care. " * 30 for name in ("Locks", "Weirs"))
    document = {"id": "d", "title": "The canal", "text": text, "format": "markdown"}
    assert call(node, "Text/Add", space="papers", documents=[document])["complete"]
    page.open(node, "search", space="papers", q="weirs")
    page.shows("Weirs need care", ".hit")
    assert page.texts(".hit .source")[0] == "The canalWeirs"
    page.click("Graph")
    page.settled_canvas()
    assert {"The canal", "Weirs"} <= set(page.texts("[role=option] .line"))


def test_a_memory_shows_exact_properties_associations_and_history(page, node):
    page.open(node, "memories", space="notes", id="budget")
    page.shows("4 of 4 memories")
    page.shows('owner1300000000000000001source{"app": "chat"}', "article")
    page.shows("approved_by →committeeweight 0.9", "article")
    page.click("committee")
    page.shows("← approved_bybudget", "article")
    page.click("tea")
    page.shows("Updated", ".timeline")
    assert page.texts(".timeline del") == ["four"]
    assert page.texts(".timeline ins")[0] == "five"


def test_long_lists_and_histories_continue(page, node):
    call(node, "Spaces/CreateSpace", name="paged", replicas=1)
    call(node, "Memories/Import", space="paged", memories=[{"id": f"m{n}"} for n in range(130)])
    for n in range(24):
        call(node, "Edits/Update", space="paged", id="m0", content=f"draft {n}")
    page.open(node, "memories", space="paged", id="m0")
    page.shows("100 of 130")
    page.click("Show more")
    page.shows("130 of 130")
    assert sorted(page.texts("[role=option] .id")) == sorted(f"m{n}" for n in range(130))
    page.click("Show older changes")
    page.shows("Created", ".timeline")
    assert len(page.texts(".timeline > li")) == 25


def test_a_branch_is_compared_and_a_tag_is_browsed(page, node):
    page.open(node, "history", space="notes")
    page.click("Since the fork")
    page.shows("4 differences: 2 added, 1 changed, 1 removed")
    titles = page.texts(".differences > li > .row")
    assert titles == ["removedcrane", "addedscones", "changedtea", "addedsconeswith →tea"]
    assert "five" in page.texts("del") and "six" in page.texts("ins")
    page.click("All branches and tags")
    page.click("v1")
    page.shows("tea at four", "[role=option]")
    assert page.find("#space").get_property("value") == "notes:v1"


def test_the_overview_counts_a_space_a_branch_and_the_past(page, node):
    page.open(node, "overview", space="team")
    page.shows("Person2File1", "[aria-label=Labels]")
    assert page.texts("[aria-label=Relations] li") == ["REVIEWED2", "WROTE1"]
    assert page.texts("[aria-label=Properties] li") == ["_id3", "name3", "age1"]
    assert page.texts(".tiles dd")[:4] == ["3", "3", "2", "2"]
    size = sum(it["bytes"] for it in call(node, "Usage/GetUsage", space="team")["parts"])
    assert page.texts(".tiles dd")[4] == f"{size / 1024:.3g} KiB"
    page.click("Person")
    page.shows("2 rows")
    for space, relations in [("notes@idea", "3"), ("notes:v1", "2")]:
        page.open(node, "overview", space=space)
        page.shows(f"Memories4Associations{relations}", ".tiles")


def test_the_overview_of_a_large_space_says_that_it_counts_a_sample(page, node, space):
    for start in (0, 7000, 14_000):
        text = f"UNWIND range({start}, {start} + 6999) AS n CREATE (:Row {{_id: toString(n)}})"
        call(node, "Cypher/Query", space=space, text=text)
    page.open(node, "overview", space=space)
    page.shows("only the first 20,000 memories")
    assert page.texts(".tiles dd")[0] == "21,000"
    page.click("Count all")
    page.shows("Row21,000", "[aria-label=Labels]")


def test_a_scope_confines_every_view_and_shows_its_conversation(page, node, space):
    scoped = space + "{ann: @home}"
    messages = [{"id": "1", "speaker": "Ann", "role": "user", "text": "I adopted a tortoise"}]
    call(node, "Conversations/AddMessages", space=scoped, session="pets", messages=messages)
    call(node, "Memories/Remember", space=space, memory={"id": "x", "content": "a stray tortoise"})
    call(node, "History/CreateTag", revision=space, name="v1")
    page.open(node, "overview", space=space)
    page.shows("Memories2", ".tiles")
    page.find("#scope").send_keys("ann: @home", Keys.ENTER)
    page.shows("Memories1", ".tiles")
    page.click("Search")
    page.find("#q").send_keys("tortoise", Keys.ENTER)
    page.shows("pets · user", ".hit")
    page.click("1")
    page.shows("Sessionpets", "article")
    page.shows("Created", ".timeline")
    page.click("Activity")
    page.shows("Ann: I adopted", ".feed")
    assert "stray" not in page.texts("main")[0]
    page.click("History")
    page.click("v1")
    page.shows("1 of 1 memory")


def test_the_graph_has_colours_a_legend_arrows_and_names(page, node):
    page.emulate(prefers_reduced_motion="reduce")
    page.open(node, "graph", space="team")
    frame = page.drawn()
    assert page.texts(".labels li") == ["Person2", "File1"]
    assert sorted(frame["texts"]) == ["Ann", "Bob", "REVIEWED", "WROTE", "main.py"]
    script = """return [...document.querySelectorAll(".labels .dot")].map(it => "#" +
        getComputedStyle(it).backgroundColor.match(/\\d+/g).map(it => (+it).toString(16).padStart(2, 0)).join(""))"""
    person, file = page.run(script)
    assert person != file
    assert sorted(it for it, _ in frame["circles"]) == sorted([person, person, file])

    def pointed_at(frame):
        nearest = [
            min(frame["circles"], key=lambda it: math.dist(it[1], tip)) for tip in frame["tips"]
        ]
        return [colour for colour, _ in nearest]

    assert pointed_at(frame) == [file, file]

    # This spread runs against the associations.
    page.open(node, "graph", space="team", seed="main")
    page.click("Label")
    assert pointed_at(page.drawn()) == [file, file]


def test_the_feed_follows_changes_and_drops_what_is_purged(page, node):
    call(node, "Spaces/CreateSpace", name="feed", partitions=3, replicas=1)

    def remember(id, content):
        call(node, "Memories/Remember", space="feed", memory={"id": id, "content": content})

    remember("early", "a secret")
    page.open(node, "activity", space="feed")
    page.shows("Createdearlya secret", ".feed")
    remember("late", "news")
    edge = {"from": "late", "to": "early", "relation": "after"}
    call(node, "Edits/PutEdge", space="feed", edge=edge)
    page.shows("Associatedlateafter →early", ".feed")
    page.click("Pause")
    page.shows("Paused")
    remember("late", "more news")
    page.click("Resume")
    page.shows("Updatedlatemore news", ".feed")
    assert len(page.texts(".feed > li")) == 4
    call(node, "Memories/Forget", space="feed", id="early", purge=True)
    page.shows("Purged", ".feed")
    assert "early" not in page.texts(".feed")[0] and "secret" not in page.texts(".feed")[0]
    call(node, "Memories/Import", space="feed", memories=[{"id": f"m{n}"} for n in range(2000)])
    page.shows("The newest 200 of 2,00")
    assert len(page.texts(".feed > li")) == 200


def test_the_feed_resumes_after_a_restart_without_gap_or_duplicate(page, tmp_path):
    with Node(tmp_path / "data", listen=free_addresses(3)) as node:
        options = [f"--endpoint={node.address}", "--deadline=60s"]
        engram("space", "create", "notes", *options)
        engram("remember", "notes", "before", *options)
        page.open(node, "activity", space="notes")
        page.shows("before", ".feed")
        node.kill()
        page.shows("Reconnecting")
        node.start()
        engram("remember", "notes", "after", *options)
        page.shows("after", ".feed")
        assert page.texts(".feed .line") == ["after", "before"]


def test_activation_spreads_hop_by_hop(page, node):
    page.open(node, "graph", space="notes", seed="budget", direction="out")
    page.shows("Activation reached 3 memories")
    page.shows("Hop 2 of 2")
    assert page.texts("[role=option] .figure") == ["1", "0.5", "0.25", "0 links"]
    pictures = [page.settled_canvas()]
    for keys, hop in [([Keys.HOME], 0), ([Keys.RIGHT] * 4, 1), ([Keys.END], 2)]:
        page.find("#progress").send_keys(*keys)
        page.shows(f"Hop {hop} of 2")
        pictures.append(page.picture())
    assert len(set(pictures)) == 3 and pictures[0] == pictures[3]


def test_the_canvas_follows_the_pointer(page, node):
    call(node, "Spaces/CreateSpace", name="single", replicas=1)
    call(node, "Memories/Remember", space="single", memory={"id": "only", "content": "all alone"})
    page.open(node, "graph", space="single")
    page.settled_canvas()
    canvas = page.find("canvas")
    ActionChains(page.driver).drag_and_drop_by_offset(canvas, 120, 60).click(canvas).perform()
    assert page.texts("[aria-selected]") == []
    ActionChains(page.driver).move_by_offset(120, 60).click().perform()
    page.shows("all alone", ".selection")


def test_a_large_space_is_explored_from_one_memory(page, wordnet):
    page.emulate(prefers_reduced_motion="reduce")
    page.open(wordnet, "graph", space="wordnet")
    page.shows("Choose where to start")
    seed = "breathe.v.00001740"
    page.find("#hops").send_keys("1")
    page.find("#seed").send_keys(seed, Keys.ENTER)
    page.shows("Only the strongest path")
    before = len(page.texts("[role=option]"))
    page.find("#list").send_keys(Keys.HOME, Keys.DOWN, Keys.DOWN, Keys.ENTER)
    page.shows("Added", ".selection")
    assert len(page.texts("[role=option]")) > before

    page.open(wordnet, "graph", space="wordnet", seed=seed, hops=8, limit=2000)
    page.shows("The 2,000 most activated")
    page.settled_canvas()
    assert len(page.texts("[role=option]")) >= 2000


def test_a_spread_with_an_effect_on_other_clients_waits_for_consent(page, node):
    call(node, "Spaces/CreateSpace", name="tired", replicas=1, refractory_millis=3_600_000)
    edges = [{"from": "a", "to": "b", "relation": "r"}]
    call(node, "Memories/Import", space="tired", memories=[{"id": "a"}, {"id": "b"}], edges=edges)
    page.open(node, "graph", space="tired", seed="a")
    page.shows("refractory period")
    page.click("Spread anyway")
    page.shows("Activation reached 2 memories")


def test_every_view_works_by_keyboard(page, node):
    page.open(node, "search", space="notes")
    page.tab_to("#view-memories")
    page.press(Keys.ENTER)
    page.shows("4 of 4")
    page.press("/", 'label = "works"', Keys.ENTER)
    page.shows("3 of 3")
    page.tab_to("#list")
    ids = page.texts("[role=option] .id")
    for key, index in [(Keys.DOWN, 0), (Keys.END, 2), (Keys.UP, 1)]:
        page.press(key)
        assert (
            page.texts("article > .row > h2") == page.texts("[aria-selected] .id") == [ids[index]]
        )

    page.tab_to("#view-graph")
    page.press(Keys.ENTER)
    fitted = page.settled_canvas()
    page.tab_to("canvas")
    for key in (Keys.LEFT, "+"):
        page.press(key)
        assert page.picture() != fitted
        page.press("0")
        assert page.picture() == fitted
    page.tab_to("#list")
    page.press(Keys.DOWN)
    page.tab_to(".selection button + button")
    page.press(Keys.ENTER)
    page.shows("Activation reached")

    page.tab_to("#view-history")
    page.press(Keys.ENTER)
    page.tab_to("#base")
    page.press("notes:v1", Keys.ENTER)
    page.shows("1 difference")
    page.tab_to("#view-cluster")
    page.press(Keys.ENTER)
    page.shows("Nodes alive")
    page.tab_to("main button")
    page.press(Keys.SPACE)
    page.shows("Resume")


def test_the_theme_follows_the_system_until_one_is_chosen(page, node):
    def theme():
        return page.run("return getComputedStyle(document.body).colorScheme")

    page.emulate(prefers_color_scheme="light", prefers_reduced_motion="reduce")
    page.open(node, "graph", space="notes")
    light = page.settled_canvas()
    assert theme() == "light"
    page.emulate(prefers_color_scheme="dark")
    wait_until(lambda: theme() == "dark", "the page is dark")
    assert page.picture() != light
    page.find("#theme").send_keys("Light")
    page.driver.refresh()
    assert theme() == "light"
    page.run("localStorage.clear()")


def test_empty_states_say_what_to_do(page, node):
    call(node, "Spaces/CreateSpace", name="void", replicas=1, history_millis=0)
    for view, params, text in [
        ("search", {"space": "void"}, "engram space alter void --keywords"),
        ("graph", {"space": "void"}, "engram remember void"),
        ("memories", {"space": "void"}, "engram remember void"),
        ("history", {"space": "void"}, "engram space alter void --history"),
        ("graph", {"space": "notes", "seed": "nothing"}, "No memory has this id"),
        ("memories", {"space": "notes", "id": "nothing"}, "No memory has this id"),
        ("memories", {"space": "notes", "filter": 'label = "x"'}, "No memory passes"),
        ("history", {"space": "notes", "base": "notes", "target": "notes"}, "No differences"),
        ("overview", {"space": "void"}, "This space is empty"),
        ("activity", {"space": "void"}, "engram space alter void --history"),
        ("unknown", {"space": "notes"}, "Overview"),
    ]:
        page.open(node, view, **params)
        page.shows(text)


def test_errors_name_their_cause(page, node):
    for view, params, code in [
        ("search", {"space": "notes", "q": "tea", "filter": "label ="}, "INVALID_FILTER"),
        ("memories", {"space": "notes", "filter": "label ="}, "INVALID_FILTER"),
        ("graph", {"space": "missing"}, "Not found"),
        ("history", {"space": "notes", "base": "notes:v9", "target": "notes"}, "v9"),
    ]:
        page.open(node, view, **params)
        page.shows(code, "[role=alert]")


def test_a_refused_cluster_call_leaves_the_other_views(page, node):
    page.open(node, "search", space="notes")
    page.shows("Ask a question")
    # A node answers these calls for every key, so the refusal is that of a gateway in front of it.
    page.run("""
        const original = fetch;
        window.fetch = async (url, options) =>
          url.includes(".Cluster/") ? new Response("", {status: 403}) : original(url, options);
    """)
    page.click("Cluster")
    page.shows("This key may not see the cluster")
    page.click("Memories")
    page.shows("4 of 4")


def test_a_cluster_is_shown_live_through_a_move_and_failures(page, tmp_path):
    with contextlib.ExitStack() as stack:
        nodes, everywhere = start_cluster(stack, tmp_path)
        page.open(nodes[0], "search")
        page.shows("No spaces")
        page.click("Cluster")
        page.shows("3 of 3")
        engram("space", "create", "wide", "--replicas=3", *everywhere)
        page.shows("· primary", "[aria-label=Partitions]")
        page.shows("Healthy")

        # The move cannot finish, because its target is down.
        with Node(tmp_path / "3", nodes[1].command[-1]) as fourth:
            page.shows("4 of 4")
            target = call(fourth, "Cluster/Status")["node"]
            source = call(nodes[2], "Cluster/Status")["node"]
            partition = call(nodes[0], "Cluster/ListPartitions")["partitions"][0]["id"]
        move = {"partition": partition, "from": source, "to": target}
        call(nodes[0], "Cluster/MoveReplica", **move)
        page.shows(f"of widenode {source}node {target}Operator", "[aria-label=Moves]")

        nodes[2].kill()
        page.shows(f"node {source} · unreachable", "[aria-label=Partitions]")
        page.shows("Degraded")
        nodes[0].kill()
        page.shows("The node does not answer", "[role=alert]")
        nodes[0].start()
        page.shows("Nodes alive")
