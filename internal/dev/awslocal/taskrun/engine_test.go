package taskrun

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// TestFindImage_SameTitle checks that a newer image of Consul with the same title is ignored, and an image whose tag another
// one has now. Until a task runs, the engine receives only requests that change nothing.
func TestFindImage_SameTitle(t *testing.T) {
	t.Parallel()
	type image struct {
		ID      string `json:"Id"`
		Created int
		Labels  []string `json:"-"`
		Tagged  bool     `json:"-"`
	}
	const title, vendor = "org.opencontainers.image.title=consul", "org.opencontainers.image.vendor="
	ours := []string{title, vendor + "Lictor"}
	images := []image{
		{"replaced", 2, ours, false}, {"ours", 2, ours, true}, {"old", 1, ours, true}, {"other", 3, []string{title, vendor + "HashiCorp"}, true},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		if r.URL.Path != "/images/json" {
			fmt.Fprint(w, "{}")
			return
		}
		var filter struct{ Label, Dangling []string }
		if err := json.Unmarshal([]byte(r.URL.Query().Get("filters")), &filter); err != nil {
			t.Error(err)
		}
		_ = json.NewEncoder(w).Encode(slices.DeleteFunc(slices.Clone(images), func(i image) bool {
			return slices.Contains(filter.Dangling, "false") && !i.Tagged ||
				slices.ContainsFunc(filter.Label, func(label string) bool { return !slices.Contains(i.Labels, label) })
		}))
	}))
	defer server.Close()
	engine, err := OpenEngine(t.Context(), strings.Replace(server.URL, "http://", "tcp://", 1))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := engine.FindImage(t.Context(), "consul"); err != nil || got != "ours" {
		t.Errorf("got %q %v", got, err)
	}
}

// TestRemoveLeftovers checks that a new runner removes what a killed process of this machine has left, and nothing else.
func TestRemoveLeftovers(t *testing.T) {
	t.Parallel()
	own, err := processID(os.Getpid())
	if err != nil {
		t.Skipf("needs Linux: %v", err)
	}
	f := strings.Fields(own)
	boot, namespace, pid, start := f[0], f[1], f[2], f[3]
	const noPID = "4194305" // above the highest one of Linux
	processes := map[string]string{
		"running":         own,
		"killed":          strings.Join([]string{boot, namespace, noPID, start}, " "),
		"same-pid":        strings.Join([]string{boot, namespace, pid, "1"}, " "),
		"other-machine":   strings.Join([]string{"x", namespace, noPID, start}, " "),
		"other-container": strings.Join([]string{boot, "pid:[1]", noPID, start}, " "),
		"malformed":       "x",
		"empty":           "",
	}
	type object struct {
		ID     string `json:"Id"`
		Name   string
		Names  []string
		Labels map[string]string
	}
	var objects []object
	for name, process := range processes {
		objects = append(objects, object{name, name, []string{"/ecs-web-app-" + name}, map[string]string{processLabel: process}})
	}
	ofUser := object{ID: "of-committed-image", Names: []string{"/shell"}, Labels: map[string]string{processLabel: processes["killed"]}}
	var removed []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodDelete:
			removed = append(removed, r.URL.Path)
		case r.URL.Path == "/containers/json":
			_ = json.NewEncoder(w).Encode(append(objects, ofUser))
		case r.URL.Path == "/volumes":
			_ = json.NewEncoder(w).Encode(map[string]any{"Volumes": objects})
		default:
			fmt.Fprint(w, "{}")
		}
	}))
	defer server.Close()
	engine, err := OpenEngine(t.Context(), "tcp://"+server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := engine.removeLeftovers(t.Context()); err != nil {
		t.Fatal(err)
	}
	slices.Sort(removed)
	if want := []string{"/containers/killed", "/containers/same-pid", "/volumes/killed", "/volumes/same-pid"}; !slices.Equal(removed, want) {
		t.Errorf("removed %v, want %v", removed, want)
	}
}

func TestOpenEngine_Rootless(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"SecurityOptions":["name=seccomp,profile=default","name=rootless"]}`)
	}))
	defer server.Close()
	if _, err := OpenEngine(t.Context(), "tcp://"+server.Listener.Addr().String()); !errors.Is(err, ErrIsolation) || !strings.Contains(err.Error(), "rootless") {
		t.Errorf("got %v", err)
	}
}

// TestStartPause_OtherMachine checks the error for an engine whose process IDs do not exist on this machine, or belong to other
// processes.
func TestStartPause_OtherMachine(t *testing.T) {
	t.Parallel()
	if _, err := processID(os.Getpid()); err != nil {
		t.Skipf("needs Linux: %v", err)
	}
	for _, pid := range []int{os.Getpid(), 4194305} { // the second is above the highest one of Linux
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"ID":"pause-container","State":{"Pid":%d}}`, pid)
		}))
		defer server.Close()
		engine, err := OpenEngine(t.Context(), "tcp://"+server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		task := &Task{runner: &Runner{options: Options{Engine: engine}}, definition: &taskdef.Definition{}}
		if _, err := task.startPause(&host{}); !errors.Is(err, ErrIsolation) || !strings.HasSuffix(err.Error(), "another machine") {
			t.Errorf("process %d: got %v", pid, err)
		}
	}
}
