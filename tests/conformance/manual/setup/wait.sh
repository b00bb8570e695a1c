# shellcheck shell=bash
# Repeats a command until it succeeds, for at most 100 seconds. Every setup script can call it.
wait_until() {
  local deadline=$((SECONDS + 100))
  until "$@" > /dev/null 2>&1; do
    if [ $SECONDS -ge $deadline ]; then
      "$@"
      return
    fi
    sleep 0.05
  done
}
