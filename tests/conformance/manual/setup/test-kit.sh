# shellcheck shell=bash
# The Python test package, from its sources instead of a wheel. `bin` is a link into the source tree.
PYTHONPATH=$(realpath bin/../packaging/test-kit/python/src)
export PYTHONPATH PYTEST_PLUGINS=ottla.pytest_plugin PYTHONDONTWRITEBYTECODE=1
