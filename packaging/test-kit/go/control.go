package ottlatest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

// A ControlError reports that the cluster rejected a control request.
type ControlError struct {
	Request string // The HTTP method and path.
	Status  int    // The HTTP status code.
	Message string // The cluster's explanation.
}

func (e *ControlError) Error() string {
	return fmt.Sprintf("%s failed with status %d: %s", e.Request, e.Status, e.Message)
}

// A control is the HTTP client for a cluster's control interface.
type control struct {
	url    string
	client *http.Client
}

func newControl(url string, timeout time.Duration) control {
	// Unlike the default transport, this transport does not use the environment's proxy.
	transport := &http.Transport{DisableKeepAlives: true}
	return control{url: url, client: &http.Client{Transport: transport, Timeout: timeout}}
}

// request sends body and decodes the response into result. Either may be nil.
func (c control) request(method, path string, body, result any) error {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, c.url+path, &content)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := c.client.Do(request)
	if err != nil {
		return fmt.Errorf("%w\nhint: check that the cluster is still running", err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		return fmt.Errorf("cannot read the response to %s %s: %w", method, path, err)
	}
	if response.StatusCode != http.StatusOK {
		return &ControlError{Request: method + " " + path, Status: response.StatusCode, Message: errorMessage(data)}
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(data, result)
}

func errorMessage(data []byte) string {
	var rejection struct{ Error string }
	if json.Unmarshal(data, &rejection) != nil || rejection.Error == "" {
		return string(data)
	}
	return rejection.Error
}
