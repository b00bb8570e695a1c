package ottlatest

import (
	"fmt"
	"net/http"
	"time"
)

// An Action is the effect of a [Fault] on a request.
type Action string

const (
	// ActionError responds with the fault's Error without handling the request.
	ActionError Action = "error"
	// ActionDelay delays the response by the fault's Delay.
	ActionDelay Action = "delay"
	// ActionDisconnect closes the connection without handling the request.
	ActionDisconnect Action = "disconnect"
	// ActionLoseResponse handles the request, and then closes the connection instead of responding.
	ActionLoseResponse Action = "lose-response"
)

// UntilRemoved is the Count of a [Fault] that affects every matching request.
const UntilRemoved = -1

// A Fault describes a failure and the requests that it applies to.
// A request must match every condition that has a non-zero value.
type Fault struct {
	Action Action        `json:"action"`
	Error  string        `json:"error,omitempty"` // The Kafka error for ActionError, such as NOT_ENOUGH_REPLICAS.
	Delay  time.Duration `json:"-"`               // The duration of ActionDelay.
	Count  int           `json:"count,omitempty"` // The number of requests to affect, or UntilRemoved. Zero means 1.

	API       string `json:"api,omitempty"` // An API, such as Produce.
	Topic     string `json:"topic,omitempty"`
	Partition *int   `json:"partition,omitempty"` // See [Partition].
	Group     string `json:"group,omitempty"`
	ClientID  string `json:"client_id,omitempty"`
	Node      int    `json:"node,omitempty"` // The node that receives the request.
}

// Partition returns a value for the Partition field of a [Fault].
// The field is a pointer because 0 is a valid partition.
func Partition(partition int) *int {
	return &partition
}

// A FaultHandle refers to a fault that was added to a cluster.
type FaultHandle struct {
	ID      int64 // The fault's ID in the control interface.
	control control
}

// AddFault makes matching requests fail.
func (c *Cluster) AddFault(fault Fault) (*FaultHandle, error) {
	body := struct {
		Fault
		Milliseconds int64 `json:"ms,omitempty"`
	}{fault, fault.Delay.Milliseconds()}
	var response struct{ ID int64 }
	if err := c.control.request(http.MethodPost, "/faults", body, &response); err != nil {
		return nil, err
	}
	return &FaultHandle{ID: response.ID, control: c.control}, nil
}

// ClearFaults removes all faults.
func (c *Cluster) ClearFaults() error {
	return c.control.request(http.MethodDelete, "/faults", nil, nil)
}

// Hits returns the number of requests that the fault has affected. Check this number, because a
// fault that never matches lets a test pass without testing anything.
func (f *FaultHandle) Hits() (int, error) {
	var response struct{ Hits int }
	err := f.control.request(http.MethodGet, f.path(), nil, &response)
	return response.Hits, err
}

// Remove removes the fault.
func (f *FaultHandle) Remove() error {
	return f.control.request(http.MethodDelete, f.path(), nil, nil)
}

func (f *FaultHandle) path() string {
	return fmt.Sprintf("/faults/%d", f.ID)
}
