#!/usr/bin/env python3
"""Captures what Apache Kafka's tools print: python3 tests/golden/cli/capture.py JARS [FILE.txt]...

JARS is a folder with the jars of Apache Kafka 4.4.0, its tools and a log4j binding. Each `$` line of a file
is run by Apache's tool, and what follows it is replaced by what came of it: `1|` standard output, `2|`
standard error, `=` the exit code. A `>` line writes a file: its name, then its text. A `<` line is standard
input of the next one. In both \\n ends a line. An `@` line is a setting of the broker, `@ protocol=…` that of its
listener. BROKER stands for the address of a fresh broker, CONTROLLER for that of its controller, LOGS for where its
logs lie, DIR for a fresh folder with the certificates of crates/tls/fixtures, HMAC for that of the delegation token that
was printed last. All tools and the broker run in one JVM (Tools.java).
crates/cli/tests/golden runs the same lines with ottla and compares.
"""

import json
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time

CLASSES = {
    "acls": "org.apache.kafka.tools.AclCommand",
    "delegation-tokens": "org.apache.kafka.tools.DelegationTokenCommand",
    "client-metrics": "org.apache.kafka.tools.ClientMetricsCommand",
    "replica-verification": "org.apache.kafka.tools.ReplicaVerificationTool",
    "topics": "org.apache.kafka.tools.TopicCommand",
    "configs": "org.apache.kafka.tools.ConfigCommand",
    "storage": "kafka.tools.StorageTool",
    "console-producer": "org.apache.kafka.tools.ConsoleProducer",
    "console-consumer": "org.apache.kafka.tools.consumer.ConsoleConsumer",
    "console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
    "share-consumer-perf-test": "org.apache.kafka.tools.ShareConsumerPerformance",
    "verifiable-share-consumer": "org.apache.kafka.tools.VerifiableShareConsumer",
    "consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
    "share-groups": "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
    "groups": "org.apache.kafka.tools.GroupsCommand",
    "get-offsets": "org.apache.kafka.tools.GetOffsetShell",
    "delete-records": "org.apache.kafka.tools.DeleteRecordsCommand",
    "reassign-partitions": "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    "leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
    "metadata-quorum": "org.apache.kafka.tools.MetadataQuorumCommand",
    "cluster": "org.apache.kafka.tools.ClusterTool",
    "log-dirs": "org.apache.kafka.tools.LogDirsCommand",
    "broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
    "dump-log": "org.apache.kafka.tools.DumpLogSegments",
    "producer-perf-test": "org.apache.kafka.tools.ProducerPerformance",
    "consumer-perf-test": "org.apache.kafka.tools.ConsumerPerformance",
    "features": "org.apache.kafka.tools.FeatureCommand",
    "transactions": "org.apache.kafka.tools.TransactionsCommand",
    "verifiable-producer": "org.apache.kafka.tools.VerifiableProducer",
    "verifiable-consumer": "org.apache.kafka.tools.VerifiableConsumer",
    "streams-groups": "org.apache.kafka.tools.streams.StreamsGroupCommand",
    "streams-application-reset": "org.apache.kafka.tools.StreamsResetter",
    "broker": "kafka.Kafka",
}

LOGGING = """Configuration:
  Appenders:
    Console:
      name: STDERR
      target: SYSTEM_ERR
      follow: true
      PatternLayout: {pattern: "[%d] %p %m (%c)%n"}
  Loggers:
    Root:
      level: WARN
      AppenderRef: [{ref: STDERR}]
"""


HERE = pathlib.Path(__file__).resolve().parent
CERTIFICATES = HERE.parents[2] / "crates/tls/fixtures"
CLIENT_LOG = (r"(?m)^\[[-\d :,]+\] \w+ \[\w+ clientId=[^]]+\] (?:Connection to node|Bootstrap broker|Fatal error during metadata|"
              r"The metadata response from|Topic authorization failed|Received authorization failure) "
              r".*\n(?:[\w.]+Exception: .*\n(?:\t.*\n|Caused by: .*\n)*)?")
HMAC = r"[\w+/]{86}=="


def free_port():
    with socket.socket() as found:
        found.bind(("127.0.0.1", 0))
        return found.getsockname()[1]


class Kafka:
    def __init__(self, jars, folder):
        self.folder = folder
        (folder / "log4j2.yaml").write_text(LOGGING)
        listed = [str(jar) for jar in sorted(jars.glob("*.jar")) if "slf4j-simple" not in jar.name]
        java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512M",
                f"-Dlog4j2.configurationFile={folder}/log4j2.yaml", "-cp", ":".join(listed)]
        self.tools = subprocess.Popen(java + [str(HERE / "Tools.java")],
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                                      text=True, cwd=folder)
        self.is_started = False
        self.settings = {}
        self.hmac = "HMAC"

    def run(self, tool, arguments, given=""):
        """Output, errors and exit code of a tool."""
        self.tools.stdin.write(json.dumps({"class": CLASSES[tool], "arguments": arguments, "given": given}) + "\n")
        self.tools.stdin.flush()
        ended = json.loads(self.tools.stdout.readline())
        if self.is_started and ended["code"] == 0:
            # A broker applies a change shortly after the answer.
            time.sleep(0.3)
        return ended["out"], ended["err"], ended["code"]

    def start(self):
        port, quorum = free_port(), free_port()
        self.address, self.controller = f"127.0.0.1:{port}", f"127.0.0.1:{quorum}"
        protocol = self.settings.pop("protocol", "PLAINTEXT")
        config = self.folder / "broker.properties"
        own = "".join(f"{key}={value}\n" for key, value in self.settings.items())
        config.write_text(f"""process.roles=broker,controller
node.id=1
controller.quorum.voters=1@{self.controller}
listeners={protocol}://{self.address},CONTROLLER://{self.controller}
listener.security.protocol.map={protocol}:{protocol},CONTROLLER:PLAINTEXT
inter.broker.listener.name={protocol}
controller.listener.names=CONTROLLER
log.dirs={self.folder}/broker
offsets.topic.replication.factor=1
{own}""")
        # The levels of a fresh Ottla. With eligible leader replicas every topic shows min.insync.replicas.
        self.run("storage", ["format", "-t", "4L6g3nShT-eMCtK--X86sw", "-c", str(config),
                             "-f", "eligible.leader.replicas.version=0"])
        self.run("broker", [str(config)])
        for _ in range(3000):
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", port)) == 0:
                    time.sleep(3)
                    self.is_started = True
                    return
            time.sleep(0.1)
        raise SystemExit(f"the broker did not start with {config.read_text()}")

    def stop(self):
        self.tools.kill()
        self.tools.wait()


def normal(text, replaced):
    for what, name in replaced:
        text = text.replace(what, name)
    text = re.sub(HMAC, "HMAC", text)
    text = re.sub(r"(?m)(tokenId : )[\w-]{22}|^[\w-]{22}(?= HMAC)", r"\1ID", text)
    # What clients log about their connections. An exception belongs to the line before.
    text = re.sub(CLIENT_LOG, "", text)
    text = re.sub(r"(?m)^.* Modification time of key store could not .*\n[\w.]+Exception: .*\n(?:\t.*\n)*", "", text)
    text = re.sub(r"(?m)^.*consumer rebalance protocol \(KIP-848\) is production-ready.*\n", "", text)
    # The controller prints the whole request that it refuses.
    text = re.sub(r"Request Request\(.*\) needs \w+ permission\.", "Cluster authorization failed.", text)
    # Ottla prints no secrets.
    text = re.sub(r"(salt|storedKey|serverKey)=\[[-\d, ]+\]", r"\1=[hidden]", text)
    text = re.sub(r"(password)=\w+|(?<=Invalid credential property )(\w+)=.*", r"\1\2=[hidden]", text)
    # Java's sets have no order.
    entries, operations = r"(?m)(?<=\t)\(principal=.*\n(?:\t\(.*\n)*", r"(?m)(?:^ +\t[A-Z]\w+ +\n)+(?= +\(default: All)"
    text = re.sub(entries, lambda found: "\t".join(sorted(re.split(r"(?<=\n)\t", found[0]))), text)
    text = re.sub(operations, lambda found: "".join(sorted(found[0].splitlines(keepends=True))), text)
    supported = r"(?<=only supports operations \[)[A-Z_, ]+"
    text = re.sub(supported, lambda found: ", ".join(sorted(found[0].split(", "))), text)
    text = re.sub(r"\d{4}-\d\d-\d\dT\d\d:\d\d", "DATE", text)
    text = re.sub(r"\[\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3}\]", "[TIME]", text)
    text = re.sub(r"(TopicId: |directory\.id=)[\w-]{22}", r"\1ID", text)
    text = re.sub(r"(Cluster ID: |ClusterId: +)[\w-]{22}|(?m:(?<=Epoch: )\d+$)", r"\1N", text)
    text = re.sub(r"(?m)^(HighWatermark: +)\d+$", r"\1N", text)
    return re.sub(r"(perf-consumer|adminclient)-\d+", r"\1-N", text)


def lines_of_errors(text, out):
    """Stack traces stay out, and so does the exception that begins one after its message was printed."""
    lines = []
    for line in text.splitlines():
        if line.startswith("\tat ") or re.match(r"\t\.\.\. \d+ more", line):
            continue
        if re.match(r"Caused by: |\tSuppressed: ", line):
            continue
        line = re.sub(r'^Exception in thread "main" [\w.$]+: ', "", line)
        bare = re.sub(r"^[\w.$]+(Exception|Error): ", "", line)
        if lines and bare != line and (lines[-1].endswith(bare) or lines[-1] == f"ERROR: {line}"):
            continue
        if bare != line and f" failed due to {bare}\n" in out:
            continue
        lines.append(line)
    while lines and not lines[-1]:
        lines.pop()
    return lines


def lines_of_output(text):
    """Some tools print stack traces here; they stay out, with the exception that begins one."""
    lines, is_trace = [], False
    for line in text.splitlines():
        follows = bool(lines) and lines[-1].startswith(("Error: ", "Error while executing"))
        is_trace = is_trace or (follows and re.match(r"[\w.$]+(Exception|Error)\b", line) is not None)
        if not is_trace:
            lines.append(line)
    return lines


def capture(kafka, file, folder):
    kept, given = [], ""
    for line in file.read_text().splitlines():
        if line.startswith("#"):
            kept.append(line)
        if line.startswith("@ "):
            kept.append(line)
            key, _, value = line[2:].partition("=")
            kafka.settings[key] = value.replace("DIR", str(folder))
        if line.startswith("> "):
            kept.append(line)
            name, _, text = line[2:].partition(" ")
            (folder / name).write_text(text.replace("\\n", "\n").replace("DIR", str(folder)))
        if line.startswith("< "):
            kept.append(line)
            given = line[2:].replace("\\n", "\n")
        if not line.startswith("$ "):
            continue
        kept.append(line)
        if ("BROKER" in line or "CONTROLLER" in line) and not kafka.is_started:
            kafka.start()
        replaced = [(str(folder), "DIR")]
        if kafka.is_started:
            replaced += [(kafka.address, "BROKER"), (kafka.controller, "CONTROLLER")]
        filled = line[2:].replace("HMAC", kafka.hmac)
        for what, name in replaced:
            filled = filled.replace(name, what)
        replaced.append((f"{kafka.folder}/broker", "LOGS"))
        tool, *arguments = shlex.split(filled)
        out, err, code = kafka.run(tool, arguments, given)
        given = ""
        for hmac in re.findall(HMAC, out):
            kafka.hmac = hmac
        kept += ["1|" + text for text in lines_of_output(normal(out, replaced))]
        kept += ["2|" + text for text in lines_of_errors(normal(err, replaced), out)]
        kept.append(f"= {code}")
    file.write_text("\n".join(kept) + "\n")


def main():
    jars = pathlib.Path(sys.argv[1])
    files = [pathlib.Path(name) for name in sys.argv[2:]] or sorted(HERE.glob("*.txt"))
    for file in files:
        with tempfile.TemporaryDirectory() as scratch:
            folder = pathlib.Path(scratch) / "work"
            folder.mkdir()
            for given in sorted(HERE.glob("*.properties")):
                text = given.read_text().replace("DIR", str(folder))
                (folder / given.name).write_text(text)
            for certificate in CERTIFICATES.glob("*.pem"):
                shutil.copy(certificate, folder)
            kafka = Kafka(jars, pathlib.Path(scratch))
            try:
                capture(kafka, file, folder)
            finally:
                kafka.stop()
        print(f"captured {file}")


if __name__ == "__main__":
    main()
