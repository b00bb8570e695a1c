package orders;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import ottla.junit.ControlException;
import ottla.junit.Fault;
import ottla.junit.FaultHandle;
import ottla.junit.NodeState;
import ottla.junit.OttlaCluster;
import ottla.junit.OttlaException;
import ottla.junit.Service;

/** Tests the installed library without the extension. OTTLA_BINARY is fake-ottla. */
class ApiTest {
  @Test
  void optionsReachTheCluster() throws IOException {
    int port;
    try (var listener = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
      port = listener.getLocalPort();
    }
    var cluster = OttlaCluster.builder().ports(port).services(Service.values()).start();
    try (cluster) {
      assertEquals("127.0.0.1:" + port, cluster.bootstrapServers());
      assertEquals(22, cluster.clusterId().length());
      assertTrue(cluster.postgresUrl().orElseThrow().startsWith("jdbc:postgresql://127.0.0.1:"));
      for (var url : List.of(cluster.schemaRegistryUrl(), cluster.sqlUrl(), cluster.consoleUrl())) {
        assertTrue(url.orElseThrow().startsWith("http://"));
      }
    }
    assertFails(cluster::reset, "still running");
  }

  @Test
  void nodesLeadersGroupsAndTheClockCanBeControlled() {
    try (var cluster = OttlaCluster.builder().nodes(3).topic("orders", 2).start()) {
      cluster.moveLeader("orders", 1, 3);
      cluster.stopNode(2);
      assertEquals(List.of(true, false, true), running(cluster));
      cluster.startNode(2);
      cluster.killNode(3);
      assertEquals(List.of(true, true, false), running(cluster));
      cluster.startNode(3);
      assertFails(() -> cluster.rebalanceGroup("no such/group"), "unknown group no such/group");
      assertFails(() -> cluster.expireGroup("no such/group"), "unknown group no such/group");
      cluster.advanceClock(Duration.ofHours(1));
      cluster.reset();
      assertFails(() -> cluster.moveLeader("orders", 1, 3), "unknown topic orders");
    }
  }

  @Test
  void faultsCanBeAddedAndRemoved() {
    try (var cluster = OttlaCluster.builder().start()) {
      Fault delay = Fault.delay(Duration.ofMillis(5)).api("OffsetCommit").topic("t").partition(0);
      FaultHandle first = cluster.addFault(delay.group("\"g\\\n").clientId("c").node(1).count(2));
      FaultHandle second = cluster.addFault(Fault.loseResponse().api("Fetch").untilRemoved());
      first.remove();
      assertEquals(404, assertThrows(ControlException.class, first::hits).status());
      assertEquals(0, second.hits());
      cluster.clearFaults();
      assertFails(second::hits, "404");
      assertFails(() -> cluster.addFault(Fault.disconnect().api("Prodcue")), "Prodcue");
    }
  }

  @Test
  void failedStartReportsTheCause() {
    var invalid = OttlaCluster.builder().setting("num.partitions", "many");
    assertFails(invalid::start, "error: ", "num.partitions");
    assertFails(OttlaCluster.builder().topic("wrong-output", 1)::start, "hello", "instead of");
  }

  @Test
  void startupAndShutdownTimeOut() {
    var neverStarts = OttlaCluster.builder().topic("never-starts", 1);
    assertFails(neverStarts.timeout(Duration.ofSeconds(3))::start, "not start", "still starting");
    var neverStops = OttlaCluster.builder().topic("never-stops", 1);
    assertFails(neverStops.timeout(Duration.ofSeconds(3)).start()::close, "did not stop");
  }

  private static List<Boolean> running(OttlaCluster cluster) {
    return cluster.nodes().stream().map(NodeState::running).toList();
  }

  private static void assertFails(Executable operation, String... parts) {
    String message = assertThrows(OttlaException.class, operation).getMessage();
    for (String part : parts) {
      assertTrue(message.contains(part), message);
    }
  }
}
