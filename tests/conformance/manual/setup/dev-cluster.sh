# shellcheck shell=bash
# The three nodes of `ottla dev`.
has_three_brokers() {
  [ "$(ottla cluster list-endpoints | grep -c unfenced)" = 3 ]
}
ottla dev > dev.log 2>&1 &
wait_until grep Ctrl-C dev.log
wait_until has_three_brokers
