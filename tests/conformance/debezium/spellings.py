"""Other spellings of a configuration that mean the same to Debezium."""

from random import Random

ENUMERATIONS = (".mode", ".behavior", ".missing")
LISTS = (".list", ".chars", ".fields", ".headers", "skipped.operations")


def respell(config: dict[str, str], seed: str) -> dict[str, str]:
    """Changes the case of some enumerated values and booleans, and adds spaces to some lists."""
    return {name: respell_value(name, value, Random(f"{seed} {name}")) for name, value in config.items()}


def respell_value(name: str, value: str, random: Random) -> str:
    if (name.endswith(ENUMERATIONS) or value in ("true", "false")) and random.random() < 0.3:
        value = value.upper()
    if name.endswith(LISTS) and random.random() < 0.3:
        value = value.replace(",", ", ")
    return value
