// Tests the installed module. OTTLA_BINARY is fake-ottla.

package orders

import (
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ottlatest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got error %v, want %q", err, part)
		}
	}
}

func TestAPIOptions(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, listener.Close())
	cluster := ottlatest.Start(t,
		ottlatest.WithPorts(listener.Addr().(*net.TCPAddr).Port),
		ottlatest.WithServices(ottlatest.Registry, ottlatest.SQL, ottlatest.Console))
	if cluster.BootstrapServers != listener.Addr().String() {
		t.Errorf("got %s, want %s", cluster.BootstrapServers, listener.Addr())
	}
	if cluster.ClusterID == "" || cluster.SchemaRegistryURL == "" || cluster.SQLURL == "" || cluster.PostgresURL == "" || cluster.ConsoleURL == "" {
		t.Errorf("a field is empty in %+v", cluster)
	}
	must(t, cluster.Stop())
	wantError(t, cluster.Reset(), "still running")
}

func TestAPINodesLeadersGroupsClockAndReset(t *testing.T) {
	cluster := ottlatest.Start(t, ottlatest.WithNodes(3), ottlatest.WithTopic("orders", 2))
	must(t, cluster.MoveLeader("orders", 1, 3))
	for _, stop := range []func(int) error{cluster.StopNode, cluster.KillNode} {
		must(t, stop(2))
		nodes, err := cluster.Nodes()
		must(t, err)
		if want := (ottlatest.Node{ID: 2, Address: cluster.Brokers()[1]}); nodes[1] != want || !nodes[0].Running {
			t.Errorf("got %v, want only node 2 stopped", nodes)
		}
		must(t, cluster.StartNode(2))
	}
	wantError(t, cluster.RebalanceGroup("no such/group"), "unknown group no such/group")
	wantError(t, cluster.ExpireGroup("no such/group"), "unknown group no such/group")
	must(t, cluster.AdvanceClock(time.Hour))
	must(t, cluster.Reset())
	wantError(t, cluster.MoveLeader("orders", 1, 3), "unknown topic orders")
}

func TestAPIFaults(t *testing.T) {
	cluster := ottlatest.Start(t)
	first, err := cluster.AddFault(ottlatest.Fault{
		Action: ottlatest.ActionDelay, Delay: 5 * time.Millisecond,
		API: "OffsetCommit", Topic: "t", Partition: ottlatest.Partition(0), Group: "g", ClientID: "c", Node: 1,
	})
	must(t, err)
	second, err := cluster.AddFault(ottlatest.Fault{
		Action: ottlatest.ActionLoseResponse, API: "Fetch", Count: ottlatest.UntilRemoved,
	})
	must(t, err)
	must(t, first.Remove())
	_, err = first.Hits()
	wantError(t, err, "404")
	if hits, err := second.Hits(); err != nil || hits != 0 {
		t.Errorf("got %d hits and error %v, want no hits", hits, err)
	}
	must(t, cluster.ClearFaults())
	var rejection *ottlatest.ControlError
	if _, err = second.Hits(); !errors.As(err, &rejection) || rejection.Status != http.StatusNotFound {
		t.Errorf("got error %v, want status 404", err)
	}
	_, err = cluster.AddFault(ottlatest.Fault{Action: ottlatest.ActionDisconnect, API: "Prodcue"})
	wantError(t, err, "Prodcue")
}

func TestAPIFailures(t *testing.T) {
	_, err := ottlatest.New(ottlatest.WithSetting("num.partitions", "many"))
	wantError(t, err, "error: ", "num.partitions")
	_, err = ottlatest.New(ottlatest.WithTopic("wrong-output", 1))
	wantError(t, err, "hello", "instead of its addresses")
	_, err = ottlatest.New(ottlatest.WithTopic("never-starts", 1), ottlatest.WithTimeout(3*time.Second))
	wantError(t, err, "did not start", "still starting")
	cluster, err := ottlatest.New(ottlatest.WithTopic("never-stops", 1), ottlatest.WithTimeout(3*time.Second))
	must(t, err)
	wantError(t, cluster.Stop(), "did not stop")
	t.Setenv("OTTLA_BINARY", filepath.Join(t.TempDir(), "absent"))
	_, err = ottlatest.New()
	wantError(t, err, "hint: put ottla on the PATH")
}
