"""How soon the console's pages and its Flush dialog appear, and what 50 open pages cost.

Chromium loads each page, with an empty cache. Plain WebSockets then ask for the same views as these
pages did, all from one server, while a client changes a VM twice a second and the hosts are
monitored.
"""

import argparse
import asyncio
import sys
import tempfile
import time
from itertools import count, cycle, islice
from pathlib import Path
from statistics import median
from typing import NamedTuple

import aiohttp
from playwright.sync_api import Browser, Page, StorageState

from benchmarks import machine
from benchmarks.large_zone import workload
from benchmarks.large_zone.workload import Leader
from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.systems.system import SERVERS
from benchmarks.tables import Table
from lab import browser, marketsite
from lab.processes import BenchmarkError, cpu_seconds
from oned.cli.server import local_commands
from oned.console.forms.hosts import Flush

OPEN_PAGES = 50
LOADS = 3
FLUSHED_VMS = 500
"""The VMs on host 0."""
_RUNNING_MAX = 2000
_VMS_PER_HOST = 20
ELECTION_TIMEOUT_MS = 5000
"""The leader must stay, also while the browser and the servers compete for two cores."""
SECONDS = 30
"""Duration of each CPU measurement: one interval of the hosts' monitoring."""
_WARM_UP_SECONDS = 20
"""Time for the first reads, and to use up the refresh budget that the server has saved."""

VARIANTS = (
    "vms?search=one-19",
    *(f"vms?sort={it}" for it in ("name", "-memory_mb", "-cpu_used", "host", "address", "state")),
    "networks/0?sort=-holder",
    "vms/new?template=0",
)
"""These are measured besides a page for each of the console's routes."""

_IDS = {"datastores": 100, "groups": 1}
_TEMPLATE = "NAME=small CPU=0.1 MEMORY=128 DISK=[IMAGE_ID=0] NIC=[NETWORK_ID=0]"
_BACKUP_JOB = f'NAME=nightly BACKUP_VMS="{",".join(map(str, range(50)))}"'
_ROUTES = "import('./routes.js').then((it) => Object.keys(it.PAGES))"
_STOPWATCH = """window.appeared = new Promise((resolve) => new MutationObserver(() => {
  const main = document.querySelector("main[aria-busy=false]");
  if (main && !main.textContent.includes("Loading…")) resolve(performance.now());
}).observe(document, { childList: true, subtree: true, attributeFilter: ["aria-busy"] }))"""
"""A page has appeared once it has drawn all its views."""

_TIME_FLUSH = """(button) => new Promise((resolve) => {
  const began = performance.now();
  new MutationObserver(() => {
    if (document.querySelector("dialog[open] form")) resolve(performance.now() - began);
  }).observe(document.body, { childList: true });
  button.click();
})"""


class Load(NamedTuple):
    """The time until a page had appeared, and its request for views."""

    milliseconds: float
    request: str


def _load(chromium: Browser, login: StorageState, url: str) -> Load:
    sent: list[str] = []
    with chromium.new_context(storage_state=login) as context:
        page = context.new_page()
        page.add_init_script(_STOPWATCH)
        page.on("websocket", lambda it: it.on("framesent", lambda text: sent.append(str(text))))
        page.goto(url)
        page.wait_for_selector("main[aria-busy=false] h1", timeout=120_000)
        milliseconds = page.evaluate("appeared")
        if page.inner_text("h1") == "Not available":
            raise BenchmarkError(f"{url}: {page.inner_text('main')}")
        return Load(milliseconds, sent[-1])


def _open_flush(page: Page) -> float:
    """Open and cancel Flush on a host's page, and return the milliseconds until it had appeared."""
    milliseconds = page.get_by_role("button", name=Flush.TITLE).evaluate(_TIME_FLUSH)
    dialog = page.locator("dialog")
    if dialog.locator(".callout.info").count() or not dialog.locator("button.danger").count():
        raise BenchmarkError(f"Flush has not found a host for every VM: {dialog.inner_text()}")
    page.keyboard.press("Escape")
    dialog.wait_for(state="detached")
    return float(milliseconds)


async def _percent(zone: Oned, url: str, cookie: str, requests: list[str]) -> float:
    """Return the CPU time of all servers in percent of a core, while these pages are open."""
    leader, pids = Leader(zone), zone.pids().values()
    headers = {"Origin": url.removesuffix("/console/"), "Cookie": cookie}
    newest = leader.select("max(oid) FROM vm_pool")

    async def follow(request: str) -> None:
        async with http.ws_connect(f"{url}live") as socket:
            await socket.send_str(request)
            async for _message in socket:
                pass

    async def change() -> None:
        for number in count():
            renaming = (newest * (number % 2), f"renamed-{number}")
            await asyncio.to_thread(leader.calls, "vm.rename", [renaming])
            await asyncio.sleep(0.5)

    async with aiohttp.ClientSession(headers=headers) as http:
        tasks = [asyncio.create_task(it) for it in (change(), *map(follow, requests))]
        await asyncio.sleep(_WARM_UP_SECONDS if requests else 0)
        began, used = time.monotonic(), cpu_seconds(pids)
        await asyncio.sleep(SECONDS)
        percent = 100 * (cpu_seconds(pids) - used) / (time.monotonic() - began)
        for task in tasks:
            if not task.cancel():
                raise BenchmarkError(f"a client has ended: {task.exception()}")
        await asyncio.wait(tasks)
    return percent


def _fill(zone: Oned, vms: int) -> None:
    """Create the VMs, and run up to ``_RUNNING_MAX``: ``FLUSHED_VMS`` of them on host 0."""
    leader = Leader(zone)
    running = min(vms, _RUNNING_MAX)
    workload.add_infrastructure(leader, running // _VMS_PER_HOST)
    say(f"creating {vms} VMs")
    workload.allocate(leader, vms)
    leader.rate("vm.deploy", [(oid, 0, False, -1) for oid in range(FLUSHED_VMS)])
    workload.release(leader, range(FLUSHED_VMS, running))


def _complete(zone: Oned) -> None:
    """Give the other pages something to show: a template, a month's bills, and 200 apps."""
    leader = Leader(zone)
    leader.calls("template.allocate", [(_TEMPLATE,)])
    leader.calls("vmpool.calculateshowback", [(-1, -1, -1, -1)])
    with marketsite.running() as site:
        site.appliances = [marketsite.appliance(f"app {it}") for it in range(200)]
        leader.calls("market.allocate", [(f"NAME=apps MARKET_MAD=one ENDPOINT={site.url}",)])
        leader.wait_for(200, "marketplaceapp_pool", "1")


def run(zone: Oned) -> Table:
    """Print the figures of each page, and return a table of the main figures."""
    url = zone.endpoint(zone.leader()).replace("/RPC2", "/console/")
    requests = []
    page_ms = []
    with browser.chromium() as chromium:
        page = chromium.new_page()
        browser.log_in(page, url, zone.session)
        login = page.context.storage_state()
        routes = page.evaluate(_ROUTES)
        page.close()
        paths = [it.replace(":", str(_IDS.get(it.partition("/")[0], 0))) for it in routes]
        for path in (*paths, *VARIANTS):
            used = cpu_seconds(zone.pids().values())
            loads = [_load(chromium, login, f"{url}#/{path}") for _ in range(LOADS)]
            cost = 1000 * (cpu_seconds(zone.pids().values()) - used) / LOADS
            usual = median(it.milliseconds for it in loads)
            page_ms.append(usual)
            requests.append(loads[-1].request)
            figures = f"{usual:.0f} ms, the first time {loads[0].milliseconds:.0f} ms"
            print(f"{path}: {figures}; {cost:.0f} ms of the servers' CPU", flush=True)
        page = chromium.new_page(storage_state=login)
        page.goto(f"{url}#/hosts/0")
        page.wait_for_selector("main[aria-busy=false] h1")
        used = cpu_seconds(zone.pids().values())
        flush_ms = median(_open_flush(page) for _ in range(LOADS))
        flush_cpu_ms = 1000 * (cpu_seconds(zone.pids().values()) - used) / LOADS
    without = asyncio.run(_percent(zone, url, "", []))
    cookie = "; ".join(f"{it['name']}={it['value']}" for it in login["cookies"])
    busy = asyncio.run(_percent(zone, url, cookie, list(islice(cycle(requests), OPEN_PAGES))))
    vms = Leader(zone).select("count(*) FROM vm_pool")
    table = Table("The console", ("Figure", f"{vms:,} VMs"))
    table.add("the median page appears", f"{median(page_ms):.0f} ms")
    table.add("the slowest page appears", f"{max(page_ms):.0f} ms")
    table.add(f"Flush opens for a host with {FLUSHED_VMS} VMs", f"{flush_ms:.0f} ms")
    table.add("the servers' CPU time meanwhile", f"{flush_cpu_ms:.0f} ms")
    table.add("the servers without pages, share of a core", f"{without:.1f}%")
    table.add(f"{OPEN_PAGES} open pages add", f"{busy - without:.1f}%")
    return table


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.console", description=__doc__)
    parser.add_argument("--vms", type=int, default=2000, help="default: %(default)s")
    parser.add_argument("--keep", type=Path, help="a directory that keeps the zone for later runs")
    parser.add_argument("--write-table", action="store_true", help="into benchmarks/results")
    asked = parser.parse_args()
    if asked.vms < FLUSHED_VMS:
        parser.error(f"--vms must be at least {FLUSHED_VMS}")
    with tempfile.TemporaryDirectory(prefix="bench-console-") as made:
        zone = Oned()
        zone.directory = (asked.keep or Path(made)).absolute()
        zone.directory.mkdir(exist_ok=True)
        where = machine.describe(zone.directory, machine.pin(2))
        try:
            with local_commands.opened(zone.directory) as local:
                local.prepare(SERVERS, base_port=None, election_timeout_ms=ELECTION_TIMEOUT_MS)
                local_commands.start_all(local)
            if not Leader(zone).select("count(*) FROM vm_pool"):
                _fill(zone, asked.vms)
            if not Leader(zone).select("count(*) FROM template_pool"):
                _complete(zone)
            if not Leader(zone).select("count(*) FROM backupjob_pool"):
                Leader(zone).calls("backupjob.allocate", [(_BACKUP_JOB,)])
            table = run(zone)
        finally:
            zone.stop()
    where.report("console", table, write=asked.write_table)


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"benchmarks: {error}")
