# shellcheck shell=bash
# Moves the sample standalone worker's offsets out of /tmp, which all tests share.
cp -rL config config.copy
rm config
mv config.copy config
sed -i "s|/tmp/connect.offsets|$PWD/connect.offsets|" config/connect-standalone.properties
