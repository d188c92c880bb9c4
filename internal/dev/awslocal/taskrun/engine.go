package taskrun

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
)

// Engine is a Docker engine on this machine.
type Engine struct {
	client *http.Client
	info   engineInfo
}

type engineInfo struct {
	CgroupDriver    string
	MemoryLimit     bool
	SecurityOptions []string // such as name=rootless
}

// errNoSuchObject is the error for containers and images that do not exist.
var errNoSuchObject = errors.New("docker")

// OpenEngine connects to the Docker engine at an address; the default is unix:///var/run/docker.sock.
func OpenEngine(ctx context.Context, host string) (*Engine, error) {
	network, addr, _ := strings.Cut(cmp.Or(host, "unix:///var/run/docker.sock"), "://")
	if network != "unix" && network != "tcp" || addr == "" {
		return nil, fmt.Errorf("the Docker engine address %q must start with unix:// or tcp://", host)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	e := &Engine{client: &http.Client{Transport: &http.Transport{DialContext: dial}}}
	if err := e.call(ctx, http.MethodGet, "/info", nil, &e.info); err != nil {
		return nil, err
	}
	if slices.Contains(e.info.SecurityOptions, "name=rootless") { // it cannot read the volumes of tasks
		return nil, fmt.Errorf("%w: the Docker engine runs in rootless mode: use one that runs as root", ErrIsolation)
	}
	return e, nil
}

// LimitsMemory reports whether the memory limits of tasks and containers have an effect.
func (e *Engine) LimitsMemory() bool { return e.info.MemoryLimit }

// FindImage returns the newest image of Lictor with a title, the label org.opencontainers.image.title. Images of Consul
// have the same titles and a different vendor.
func (e *Engine) FindImage(ctx context.Context, title string) (string, error) {
	filter, err := json.Marshal(map[string][]string{
		"label":    {"org.opencontainers.image.title=" + title, "org.opencontainers.image.vendor=Lictor"},
		"dangling": {"false"}, // an image of the same commit may have replaced one with the same time of creation
	})
	if err != nil {
		return "", err
	}
	type image struct {
		ID      string `json:"Id"`
		Created int64
	}
	var images []image
	if err := e.call(ctx, http.MethodGet, "/images/json?filters="+url.QueryEscape(string(filter)), nil, &images); err != nil {
		return "", err
	}
	if len(images) == 0 {
		return "", fmt.Errorf("%w: no image has the title %s: build it with build/dist and load it with docker load",
			errNoSuchObject, title)
	}
	return slices.MaxFunc(images, func(a, b image) int { return cmp.Compare(a.Created, b.Created) }).ID, nil
}

// call sends a request with an optional JSON body, and decodes the response into an optional value.
func (e *Engine) call(ctx context.Context, method, path string, body, into any) error {
	var payload io.Reader
	if body != nil {
		text, err := json.Marshal(body)
		if err != nil {
			return err
		}
		payload = bytes.NewReader(text)
	}
	resp, err := e.send(ctx, method, path, "application/json", payload)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if into == nil {
		_, err = io.Copy(io.Discard, resp.Body)
	} else {
		err = json.NewDecoder(resp.Body).Decode(into)
	}
	if err != nil {
		return fmt.Errorf("docker: %s %s: %w", method, path, err)
	}
	return nil
}

// send sends a request and returns a response without an error status. The path has no version, because engines support
// different ones; the newest version of each has all fields that are used here.
func (e *Engine) send(ctx context.Context, method, path, contentType string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://docker"+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", contentType)
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("docker: %w", err)
	}
	if resp.StatusCode < http.StatusBadRequest {
		return resp, nil
	}
	defer resp.Body.Close()
	var problem struct{ Message string }
	if err := json.NewDecoder(resp.Body).Decode(&problem); err != nil || problem.Message == "" {
		problem.Message = resp.Status
	}
	if resp.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("%w: %s", errNoSuchObject, problem.Message)
	}
	return nil, fmt.Errorf("docker: %s", problem.Message)
}

// execute runs a command in a container, writes the output to out and returns the exit code.
func (e *Engine) execute(ctx context.Context, container string, args []string, out io.Writer) (int, error) {
	var command struct{ ID string }
	err := e.call(ctx, http.MethodPost, "/containers/"+container+"/exec", map[string]any{"AttachStdout": true, "AttachStderr": true, "Cmd": args}, &command)
	if err != nil {
		return 0, err
	}
	resp, err := e.send(ctx, http.MethodPost, "/exec/"+command.ID+"/start", "application/json", strings.NewReader(`{"Detach":false,"Tty":false}`))
	if err == nil {
		err = copyOutput(out, resp.Body)
		_ = resp.Body.Close()
	}
	var state struct {
		Running  bool
		ExitCode int
		Pid      int
	}
	// After a timeout the command still runs. The API cannot stop it.
	if err := e.call(context.WithoutCancel(ctx), http.MethodGet, "/exec/"+command.ID+"/json", nil, &state); err != nil {
		return 0, err
	}
	if state.Running && state.Pid > 0 {
		if process, err := os.FindProcess(state.Pid); err == nil {
			_ = process.Kill()
		}
		return 0, cmp.Or(err, errors.New("docker: the command is still running after its output was closed"))
	}
	return state.ExitCode, err
}

// copyOutput copies the output of a container without the frame headers. A header has the stream type in one byte, three
// zero bytes, and the length in four bytes.
func copyOutput(to io.Writer, from io.Reader) error {
	for {
		var head [8]byte
		if _, err := io.ReadFull(from, head[:]); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if _, err := io.CopyN(to, from, int64(binary.BigEndian.Uint32(head[4:]))); err != nil {
			return err
		}
	}
}
