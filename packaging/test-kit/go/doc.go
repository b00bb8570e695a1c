// Package ottlatest starts a real Kafka-compatible cluster for a test, and makes it fail on request.
//
// [Start] runs "ottla test-cluster" as a child process. The binary is the file named by the
// OTTLA_BINARY environment variable, or "ottla" on the PATH.
//
//	func TestOrders(t *testing.T) {
//		cluster := ottlatest.Start(t, ottlatest.WithNodes(3), ottlatest.WithTopic("orders", 6))
//		// Connect any Kafka client to cluster.BootstrapServers.
//	}
package ottlatest
