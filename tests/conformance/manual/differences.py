"""Collects the examples that differ when `cargo xtask previous-release` follows an earlier manual.

A page then continues after such an example, so that one difference does not hide the next.
"""

import json
import os
from pathlib import Path

REPORT = os.environ.get("OTTLA_RELEASE_REPORT")
LISTED = set(json.loads(os.environ.get("OTTLA_RELEASE_DIFFERENCES", "[]")))

found = {}
unchanged = set()


def add(location, explanation):
    """Records a difference from an earlier manual. A difference from the current manual fails the test."""
    if not REPORT:
        raise AssertionError(f"{location}:\n{explanation}")
    found[location] = explanation


def is_likely(location):
    """Returns whether the example is listed, or follows an unlisted difference on its page, which already fails the check."""
    page = location.partition(":")[0]
    return location in LISTED or any(other.partition(":")[0] == page for other in found.keys() - LISTED)


def write_report(stats):
    """Adds pytest's failed tests to the differences, and writes the report if one was requested."""
    if REPORT:
        failures = {test.nodeid: test.longreprtext for outcome in ("failed", "error") for test in stats.get(outcome, [])}
        unchanged.update(test.nodeid for test in stats.get("passed", []) if test.nodeid.startswith("test_languages"))
        Path(REPORT).write_text(json.dumps({"unchanged": len(unchanged - found.keys()), "differences": found | failures}))
