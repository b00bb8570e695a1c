# shellcheck shell=bash
# The node of the quick start.
ottla > node.log 2>&1 &
wait_until grep 'stop with' node.log
