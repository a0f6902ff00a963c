"""Counts what a `bazel test` did, from its event file and the XML that each test wrote.

  count_tests.py EVENTS.json   prints "PASSED FAILED SKIPPED", then a line for each failure
"""

import json
import os
import sys
import urllib.parse
import xml.etree.ElementTree as ElementTree


def count_cases(report):
    """(passed, names of the failed, skipped) of one test.xml."""
    passed, failed, skipped = 0, [], 0
    for case in report.iter("testcase"):
        if case.find("failure") is not None or case.find("error") is not None:
            failed.append(".".join(filter(None, [case.get("classname"), case.get("name")])))
        elif (case.get("status", "run") != "run" or case.get("result") == "skipped"
              or case.find("skipped") is not None):
            skipped += 1
        else:
            passed += 1
    return passed, failed, skipped


def settle(passed, failed, skipped, status, label):
    """One target's counts. A failed target has a failure, and one without cases is a skip."""
    failures = [f"{label} {name}" for name in failed]
    if status not in ("PASSED", "FLAKY"):
        return passed, failures or [f"{label} ({status})"], skipped
    return passed, failures, skipped if passed or failed else max(skipped, 1)


def _path(uri):
    parsed = urllib.parse.urlparse(uri)
    return urllib.parse.unquote(parsed.path) if parsed.scheme == "file" else None


def count(events):
    """(passed, failures, skipped) of a whole build-event file, one JSON object a line."""
    reports, status, broken = {}, {}, []
    for line in events:
        event = json.loads(line)
        ident = event.get("id", {})
        if "testResult" in ident and "testResult" in event:
            for output in event["testResult"].get("testActionOutput", []):
                if output.get("name") == "test.xml" and output.get("uri"):
                    label = ident["testResult"]["label"]
                    reports.setdefault(label, []).append(_path(output["uri"]))
        if "testSummary" in ident and "testSummary" in event:
            status[ident["testSummary"]["label"]] = event["testSummary"].get("overallStatus", "?")
        if "targetCompleted" in ident and "aborted" not in event:
            if not event.get("completed", {}).get("success", False):
                broken.append(ident["targetCompleted"]["label"])
    total, failures, skips = 0, [], 0
    for label, result in sorted(status.items()):
        passed, failed, skipped = 0, [], 0
        for path in set(reports.get(label, [])):
            if path and os.path.exists(path):
                try:
                    some = count_cases(ElementTree.parse(path).getroot())
                except ElementTree.ParseError:
                    continue
                passed, failed, skipped = passed + some[0], failed + some[1], skipped + some[2]
        passed, failed, skipped = settle(passed, failed, skipped, result, label)
        total, failures, skips = total + passed, failures + failed, skips + skipped
    failures += [f"{label} (did not build)" for label in sorted(set(broken) - set(status))]
    return total, failures, skips


def main(arguments):
    if len(arguments) != 1:
        print(__doc__, file=sys.stderr)
        return 2
    with open(arguments[0], encoding="utf-8") as file:
        passed, failures, skipped = count(file)
    print(passed, len(failures), skipped)
    for line in failures:
        print(line)
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
