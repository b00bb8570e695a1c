# shellcheck shell=bash
# An MQTT server on localhost:1883. Its log shows each subscription.
PATH=$PATH:/usr/sbin
mosquitto -v > mosquitto.log 2>&1 &
wait_until mosquitto_pub -t ready -n
