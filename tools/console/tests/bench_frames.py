"""Frame times with 2,000 memories on screen: `make bench-console`. It asserts no time."""

import random
import statistics

from browser import call

# Calls back with the intervals between frames, while `step` runs in each, until `isDone`.
RECORD = """
const [phase, finish] = arguments;
const canvas = document.querySelector("canvas");
const replay = [...document.querySelectorAll("button")].find(it => it.textContent === "Replay");
const slider = document.querySelector("#progress");
const key = key => canvas.dispatchEvent(new KeyboardEvent("keydown", {key}));
const times = [];
const [step, isDone] = {
  layout: [() => {}, () => !canvas.hasAttribute("aria-busy")],
  spread: [n => n === 0 && replay.click(), () => times.length > 2 && slider.value === slider.max],
  "pan and zoom": [n => key(["ArrowLeft", "+", "ArrowRight", "-"][n % 4]), () => times.length > 300],
}[phase];
const frame = now => {
  step(times.length);
  times.push(now);
  if (isDone()) finish(times.slice(1).map((it, n) => it - times[n]));
  else requestAnimationFrame(frame);
};
requestAnimationFrame(frame);
"""


def create_random(node):
    choose = random.Random(1).randrange
    call(node, "Spaces/CreateSpace", name="random", replicas=1)
    memories = [{"id": f"m{n}", "content": f"memory {n}"} for n in range(2000)]
    edges = [
        {"from": f"m{n % 2000}", "to": f"m{choose(2000)}", "relation": "r"} for n in range(6000)
    ]
    for start in range(0, 6000, 1000):
        part = slice(start, start + 1000)
        call(node, "Memories/Import", space="random", memories=memories[part], edges=edges[part])


def processor_millis(page):
    """Processor time of the page's thread, which other programs on the machine hardly change."""
    metrics = page.driver.execute_cdp_cmd("Performance.getMetrics", {})["metrics"]
    return 1000 * next(it["value"] for it in metrics if it["name"] == "ThreadTime")


def test_frame_times(page, wordnet):
    create_random(wordnet)
    page.driver.set_script_timeout(300)
    print("\n| graph | phase | frames | median ms | p95 ms | longest ms | CPU ms per frame |")
    print("| --- " * 7 + "|")
    for space, seed in [("wordnet", "breathe.v.00001740"), ("random", "m0")]:
        page.open(wordnet, "graph", space=space, seed=seed, hops=8, limit=2000)
        page.find("canvas")
        assert len(page.texts("[role=option]")) >= 2000
        page.driver.execute_cdp_cmd("Performance.enable", {"timeDomain": "threadTicks"})
        for phase in ("layout", "spread", "pan and zoom"):
            before = processor_millis(page)
            times = page.driver.execute_async_script(RECORD, phase)
            figures = [statistics.median(times), statistics.quantiles(times, n=20)[-1], max(times)]
            figures.append((processor_millis(page) - before) / len(times))
            cells = [f"{space}: {page.texts('aside h2')[0]}", phase, len(times)]
            print("|", " | ".join(map(str, cells + [round(it, 1) for it in figures])), "|")
