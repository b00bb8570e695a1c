"""Runs consecutive seeds, counts the intended differences, and reports all other differences."""

import time
from collections import Counter
from collections.abc import Iterable, Iterator

import pytest
from differences import Difference
from rules import Rule


class Report:
    def __init__(self, rules: list[Rule], first_seed: int, seconds: float) -> None:
        self.rules = rules
        self.seed = first_seed
        self.seconds = seconds
        self.totals: Counter[str] = Counter()
        self.intended = Counter({rule.name: 0 for rule in rules})
        self.failed_seeds: set[int] = set()

    def seeds(self) -> Iterator[int]:
        """Yields at least one seed, and more until the time is up."""
        deadline = time.monotonic() + self.seconds
        while True:
            print(f"seed {self.seed}", flush=True)
            yield self.seed
            self.totals["seeds"] += 1
            if time.monotonic() > deadline:
                return
            self.seed += 1

    def add(self, differences: Iterable[Difference]) -> None:
        """Counts the intended differences, and prints one example of each other kind."""
        examples = {}
        for difference in differences:
            if rule := next((rule for rule in self.rules if rule.covers(difference)), None):
                self.intended[rule.name] += 1
            else:
                examples.setdefault((difference.field, difference.type), difference)
        for difference in examples.values():
            self.fail(str(difference))

    def fail(self, description: str) -> None:
        self.failed_seeds.add(self.seed)
        print(f"DIFF seed {self.seed}: {description}", flush=True)

    def explain(self, history: list[str]) -> None:
        if self.seed in self.failed_seeds:
            print(*(f"  {line}" for line in history), sep="\n", flush=True)

    def finish(self) -> None:
        for name, count in self.intended.items():
            print(f"intended {name}: {count}")
        print("compared", ", ".join(f"{count} {name}" for name, count in self.totals.items()))
        if self.failed_seeds:
            pytest.fail(f"see the lines that start with DIFF; repeat with OTTLA_TEST_SEED in {sorted(self.failed_seeds)}", pytrace=False)
