# shellcheck shell=bash
# A distributed Connect worker on localhost:8083, with the sample configuration.
bin/connect-distributed.sh config/connect-distributed.properties > connect.log 2>&1 &
wait_until grep 'Kafka Connect worker started' connect.log
wait_until curl -sf localhost:8083/connectors
