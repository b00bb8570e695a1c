"""Rules that each recognize one intended difference."""

import re
from collections.abc import Callable
from dataclasses import dataclass

from differences import Difference

Condition = Callable[[Difference], bool]


@dataclass
class Rule:
    # Patterns for the whole of `Difference.field` and of `Difference.type`.
    field: str
    type: str
    condition: Condition

    @property
    def name(self) -> str:
        return self.condition.__name__

    def covers(self, difference: Difference) -> bool:
        if not (re.fullmatch(self.field, difference.field) and re.fullmatch(self.type, difference.type)):
            return False
        try:
            return self.condition(difference)
        except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError):
            # The values do not have the form that the rule describes.
            return False


def rule(rules: list[Rule], field: str, type: str = ".*") -> Callable[[Condition], Condition]:
    """Adds the decorated condition to `rules`. Its docstring is the reason for the difference."""

    def add(condition: Condition) -> Condition:
        assert condition.__doc__, f"{condition.__name__} has no reason"
        rules.append(Rule(field, type, condition))
        return condition

    return add
