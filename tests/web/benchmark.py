#!/usr/bin/python3
"""Measures the web UI in Chromium, with 1,000 members and 10,000 events from a fake node.

  tests/web/benchmark.py [RUNS]    needs bazel-bin/cmd/web/sotto-web; prints medians as Markdown

"Load" is the time from opening a view's address until it shows its data. "Redraw" is the time for
which one update of that view blocks the page, with its layout.
"""

import pathlib
import statistics
import sys
import tempfile

from page_support import Browser, large_site

# Each view, with a text that appears only with its data.
VIEWS = {"": "All 1,000 members", "members": "1–50 of 1,000", "members/web-7": "No recent susp",
         "services/web": "1–50 of 1,000", "keys": "1,000 of 1,000", "network": "The matrix shows",
         "events": "number 2000."}
LOAD = """const [text, done] = arguments;
const check = () => document.body.textContent.includes(text) ?
  requestAnimationFrame(() => done(performance.now())) : setTimeout(check, 10);
check();"""
REDRAW = """const begin = performance.now();
dispatchEvent(new Event("hashchange"));
document.body.offsetHeight;
return performance.now() - begin;"""


def main(runs: int) -> None:
    browser = Browser()
    try:
        with tempfile.TemporaryDirectory() as folder, \
                large_site(pathlib.Path(folder, "node")) as site:
            browser.driver.get(site.url)
            browser.expect("#recent", "number 2000.")
            print("| View | Load | Redraw | Elements |\n|---|---|---|---|")
            for view, text in VIEWS.items():
                loads, redraws = [], []
                for _ in range(runs):
                    browser.driver.get("about:blank")
                    browser.driver.get(f"{site.url}#/{view}")
                    loads.append(browser.driver.execute_async_script(LOAD, text))
                    redraws += [browser.run(REDRAW) for _ in range(5)]
                elements = browser.run("return document.querySelectorAll('*').length")
                print(f"| `#/{view}` | {statistics.median(loads):.0f} ms "
                      f"| {statistics.median(redraws):.0f} ms | {elements} |")
    finally:
        browser.driver.quit()


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 5)
