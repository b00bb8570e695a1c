package ottlatest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// A Cluster runs in a child process. Its methods are safe for concurrent use.
//
// Each control method returns after its effect is visible to clients,
// and returns a [*ControlError] if an argument is invalid.
type Cluster struct {
	BootstrapServers  string `json:"bootstrap_servers"` // The nodes' addresses, separated by commas.
	ClusterID         string `json:"cluster_id"`        // The Kafka cluster ID.
	ControlURL        string `json:"control"`           // The URL of the control interface.
	SchemaRegistryURL string `json:"schema_registry"`   // Empty unless Registry was started.
	SQLURL            string `json:"sql"`               // Empty unless SQL was started.
	PostgresURL       string `json:"postgres"`          // The URL for PostgreSQL drivers. Empty unless SQL was started.
	ConsoleURL        string `json:"console"`           // Empty unless Console was started.

	control control
	stop    func() error
}

// A Node is the state of one node.
type Node struct {
	ID      int    `json:"id"`
	Address string `json:"address"` // The host and port for Kafka clients.
	Running bool   `json:"running"`
}

// Start starts a cluster, waits until clients can use it, and stops it when the test ends.
// It fails the test if the cluster does not start or does not stop cleanly.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	cluster, err := New(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Stop(); err != nil {
			t.Error(err)
		}
	})
	return cluster
}

// New starts a cluster outside a test, for example in TestMain. The caller must call [Cluster.Stop].
func New(options ...Option) (*Cluster, error) {
	c := config{nodes: 1, timeout: defaultTimeout}
	for _, option := range options {
		option(&c)
	}
	child, line, err := startProcess(append(c.args, fmt.Sprintf("--nodes=%d", c.nodes)), c.timeout)
	if err != nil {
		return nil, err
	}
	cluster := &Cluster{stop: sync.OnceValue(child.stop)}
	if json.Unmarshal([]byte(line), cluster) != nil || cluster.ControlURL == "" {
		const hint = "hint: check that the binary is Ottla"
		err := fmt.Errorf("ottla test-cluster printed %q instead of its addresses\n%s", line, hint)
		return nil, errors.Join(err, cluster.Stop())
	}
	cluster.control = newControl(cluster.ControlURL, c.timeout)
	return cluster, nil
}

// Brokers returns the addresses in BootstrapServers as a slice.
func (c *Cluster) Brokers() []string {
	return strings.Split(c.BootstrapServers, ",")
}

// Nodes returns the state of every node.
func (c *Cluster) Nodes() ([]Node, error) {
	var response struct{ Nodes []Node }
	err := c.control.request(http.MethodGet, "/nodes", nil, &response)
	return response.Nodes, err
}

// StopNode shuts a node down gracefully.
func (c *Cluster) StopNode(node int) error {
	return c.post(fmt.Sprintf("/nodes/%d/stop", node), nil)
}

// KillNode stops a node abruptly, as a crash would.
func (c *Cluster) KillNode(node int) error {
	return c.post(fmt.Sprintf("/nodes/%d/kill", node), nil)
}

// StartNode restarts a stopped or killed node with its previous port and records.
func (c *Cluster) StartNode(node int) error {
	return c.post(fmt.Sprintf("/nodes/%d/start", node), nil)
}

// MoveLeader makes a node the leader of a partition.
func (c *Cluster) MoveLeader(topic string, partition, node int) error {
	path := fmt.Sprintf("/topics/%s/partitions/%d/leader", url.PathEscape(topic), partition)
	return c.post(path, map[string]int{"node": node})
}

// RebalanceGroup rebalances a group, as if a member had joined.
func (c *Cluster) RebalanceGroup(group string) error {
	return c.post(fmt.Sprintf("/groups/%s/rebalance", url.PathEscape(group)), nil)
}

// ExpireGroup removes all members of a group, as if their sessions had timed out.
func (c *Cluster) ExpireGroup(group string) error {
	return c.post(fmt.Sprintf("/groups/%s/expire", url.PathEscape(group)), nil)
}

// AdvanceClock advances the cluster's wall clock, and applies retention, compaction and expiration.
func (c *Cluster) AdvanceClock(duration time.Duration) error {
	return c.post("/clock/advance", map[string]int64{"ms": duration.Milliseconds()})
}

// Reset deletes all topics, groups, schemas and faults. Create new clients afterward.
func (c *Cluster) Reset() error {
	return c.post("/reset", nil)
}

// Stop stops the cluster and removes its data. It returns an error if the process crashed or had to
// be killed. Further calls return the same result.
func (c *Cluster) Stop() error {
	return c.stop()
}

func (c *Cluster) post(path string, body any) error {
	return c.control.request(http.MethodPost, path, body, nil)
}
