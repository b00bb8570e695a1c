package ottlatest

import (
	"fmt"
	"time"
)

const defaultTimeout = time.Minute

// A Service runs next to the brokers.
type Service string

// The services that [WithServices] can start.
const (
	Registry Service = "registry" // The schema registry.
	SQL      Service = "sql"      // The SQL server.
	Console  Service = "console"  // The web console.
)

// An Option configures a cluster. The default is one node on a free port, without topics.
type Option func(*config)

type config struct {
	nodes   int
	args    []string
	timeout time.Duration
}

// WithNodes sets the number of nodes. Node IDs start at 1.
func WithNodes(count int) Option {
	return func(c *config) { c.nodes = count }
}

// WithPorts sets the ports of the first nodes. The other nodes use free ports.
func WithPorts(ports ...int) Option {
	return func(c *config) {
		for _, port := range ports {
			c.args = append(c.args, fmt.Sprintf("--port=%d", port))
		}
	}
}

// WithServices also starts the given services.
func WithServices(services ...Service) Option {
	return func(c *config) {
		for _, service := range services {
			c.args = append(c.args, fmt.Sprintf("--with=%s", service))
		}
	}
}

// WithTopic creates a topic at startup.
func WithTopic(name string, partitions int) Option {
	return func(c *config) { c.args = append(c.args, fmt.Sprintf("--topic=%s:%d", name, partitions)) }
}

// WithSetting overrides a broker setting, such as auto.create.topics.enable, on every node.
func WithSetting(name, value string) Option {
	return func(c *config) { c.args = append(c.args, fmt.Sprintf("--override=%s=%s", name, value)) }
}

// WithTimeout limits the wait for startup, for shutdown and for each control request.
// The default is one minute.
func WithTimeout(timeout time.Duration) Option {
	return func(c *config) { c.timeout = timeout }
}
