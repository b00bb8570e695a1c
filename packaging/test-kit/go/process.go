package ottlatest

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"
)

// maxLogBytes limits the part of the log that an error includes.
const maxLogBytes = 8 << 10

// A process is a running "ottla test-cluster".
//
// The process exits and removes its data when its standard input closes. This type holds the only
// write end of that pipe, so the cluster also stops when the test process is killed.
type process struct {
	cmd     *exec.Cmd
	stdin   io.Closer
	timeout time.Duration
	log     logTail
	exited  chan error // Receives the result of cmd.Wait.
}

// startProcess returns the process and the first line of its standard output.
// The line is empty if the process exited cleanly without printing one.
func startProcess(args []string, timeout time.Duration) (*process, string, error) {
	binary := cmp.Or(os.Getenv("OTTLA_BINARY"), "ottla")
	cmd := exec.Command(binary, append([]string{"test-cluster"}, args...)...)
	p := &process{cmd: cmd, timeout: timeout, exited: make(chan error, 1)}
	cmd.Stderr = &p.log
	cmd.WaitDelay = timeout
	var err error
	if p.stdin, err = cmd.StdinPipe(); err != nil {
		return nil, "", err
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, "", err
	}
	if err := cmd.Start(); err != nil {
		const hint = "hint: put ottla on the PATH, or set OTTLA_BINARY to the path of an Ottla binary"
		return nil, "", fmt.Errorf("cannot run %s: %w\n%s", binary, err, hint)
	}

	firstLine := make(chan string, 1)
	go func() {
		scanner := bufio.NewScanner(stdout)
		scanner.Scan()
		firstLine <- scanner.Text()
		p.exited <- cmd.Wait()
	}()
	select {
	case line := <-firstLine:
		if line == "" {
			if err := p.stop(); err != nil {
				return nil, "", err
			}
		}
		return p, line, nil
	case <-time.After(timeout):
		// The timeout is the cause, so it takes precedence over a failure to stop.
		_ = p.stop()
		return nil, "", fmt.Errorf("ottla test-cluster did not start within %v\n%s", timeout, &p.log)
	}
}

// stop stops the process, and returns an error unless it exits cleanly.
// It must not be called concurrently. Further calls do nothing.
func (p *process) stop() error {
	if p.stdin == nil {
		return nil
	}
	// Close fails only if the process has already exited, which the wait below reports.
	_ = p.stdin.Close()
	p.stdin = nil
	select {
	case err := <-p.exited:
		if err != nil {
			return fmt.Errorf("ottla test-cluster failed with %w\n%s", err, &p.log)
		}
		return nil
	case <-time.After(p.timeout):
		if err := p.cmd.Process.Kill(); err == nil {
			<-p.exited
		}
		return fmt.Errorf("ottla test-cluster did not stop within %v\n%s", p.timeout, &p.log)
	}
}

// A logTail copies the log to standard error, and keeps its end for error messages.
type logTail struct {
	mu   sync.Mutex
	tail []byte
}

func (l *logTail) Write(data []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail = append(l.tail, data...)
	l.tail = l.tail[max(0, len(l.tail)-maxLogBytes):]
	return os.Stderr.Write(data)
}

func (l *logTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.tail)
}
