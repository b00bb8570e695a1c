#!/usr/bin/env bash
# Records the cases in the given directories, by default all of them, with Apache Kafka Streams.
# With --check, it records a copy and fails if the result differs.
# Usage: [KAFKA_VERSION=4.3.1] record.sh [--check | DIRECTORY...]
set -euo pipefail

version=${KAFKA_VERSION:-4.4.0}
here=$(cd "$(dirname "$0")" && pwd)
cache=${XDG_CACHE_HOME:-$HOME/.cache}/ottla-conformance/streams-cases/$version
[ $# -gt 0 ] || set -- "$here"

if [ ! -e "$cache/fetched" ]; then
  mkdir -p "$cache"
  cat >"$cache/pom.xml" <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>cases</groupId><artifactId>cases</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>$version</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>$version</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams-test-utils</artifactId><version>$version</version></dependency>
    <dependency><groupId>com.fasterxml.jackson.core</groupId><artifactId>jackson-databind</artifactId><version>2.21.2</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
POM
  mvn -q -f "$cache/pom.xml" dependency:copy-dependencies -DoutputDirectory="$cache/jars"
  touch "$cache/fetched"
fi

classes=$cache/classes
mkdir -p "$classes"
javac -encoding UTF-8 -Xlint:all -Werror -d "$classes" -cp "$cache/jars/*" "$here"/recorder/*.java

record() {
  # RocksDB syncs its files, so this is much faster with TMPDIR on a memory file system.
  java -Djava.io.tmpdir="${TMPDIR:-/tmp}" -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$classes:$cache/jars/*" Record "$@"
}

if [ "$1" = --check ]; then
  copy=$(mktemp -d)
  trap 'rm -rf "$copy"' EXIT
  cp -R "$here/." "$copy"
  record "$copy"
  diff -ru "$here" "$copy"
else
  record "$@"
fi
