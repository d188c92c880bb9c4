//go:build linux && (ci || release)

package promise

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/ecs/types"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal/ecsdeploy"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/harness"
)

// The addresses in the task of cart, which is the story's caller.
const (
	stockAddr   = "127.0.0.1:9191"
	payAddr     = "127.0.0.1:9192"
	metricsAddr = "127.0.0.1:9102"
)

// story gives a mesh known calls, a deployment and an operator's changes. Its applications run in the test.
type story struct {
	*harness.System
	cart    *http.Client // calls from inside the task of cart
	servers *http.Client
	token   string // of an admin
}

// playStory returns what the mesh reports about the story. It leaves a mesh at which tasks cannot log in.
func playStory(t *testing.T, system *harness.System) object {
	s := startStory(t, system)

	// The three parts mostly wait for reports and rounds, so they run side by side.
	var calls, deployed, changed object
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { t.Run("calls", func(t *testing.T) { calls = s.observeCalls(t) }) })

	s.beginDeployment(t) // Its task is the last one that logs in, so the binding rules may go afterwards.
	parts.Go(func() { t.Run("deployment", func(t *testing.T) { deployed = s.observeDeployment(t) }) })
	parts.Go(func() { t.Run("controller", func(t *testing.T) { changed = s.observeController(t) }) })
	parts.Wait()
	return object{"calls": calls, "deployment": deployed, "controller": changed}
}

func startStory(t *testing.T, s *harness.System) story {
	for _, name := range []string{"stock", "pay"} {
		allowCart := []*api.SourceIntention{{Name: "cart", Action: api.IntentionActionAllow}}
		s.Write(t, &api.ServiceIntentionsConfigEntry{Kind: api.ServiceIntentions, Name: name, Sources: allowCart})
		s.Create(t, harness.ServiceSpec{Name: name, Port: 8080, Command: harness.Idle})
	}
	for _, name := range []string{"stock", "pay"} {
		serve(t, s.Service(name).AwaitTasks(t, 1)[0], respondWithStatus)
		s.Service(name).AwaitPassing(t, 1)
	}

	// The caller starts last, so that the first configuration of its proxy has both instances.
	cart := s.Create(t, harness.ServiceSpec{
		Name: "cart", Command: harness.Idle, Flags: []string{"-upstream=stock:9191", "-upstream=pay:9192"}, EditDefinition: serveMetrics,
	})
	task := cart.AwaitTasks(t, 1)[0]
	task.AwaitStarted(t, harness.AppContainer)

	transport, err := s.Plane.Transport()
	must(t, err)
	servers := &http.Client{Transport: transport, Timeout: time.Minute}
	return story{System: s, cart: clientIn(task), servers: servers, token: adminToken(t, s)}
}

func serveMetrics(definition *ecs.RegisterTaskDefinitionInput) {
	config := fmt.Sprintf(`{"proxy": {"config": {"envoy_prometheus_bind_addr": %q}}}`, metricsAddr)
	for i := range definition.ContainerDefinitions {
		if c := &definition.ContainerDefinitions[i]; *c.Name == harness.SidecarContainer {
			c.Environment = append(c.Environment, types.KeyValuePair{Name: new("CONSUL_ECS_CONFIG_JSON"), Value: &config})
		}
	}
}

func serve(t *testing.T, task *harness.Task, handler http.HandlerFunc) {
	listener := task.Listen(t, "127.0.0.1:8080")
	go func() { _ = http.Serve(listener, handler) }() // It ends when the test closes the listener.
}

// respondWithStatus responds to a path such as /404 with that status.
func respondWithStatus(w http.ResponseWriter, r *http.Request) {
	if status, err := strconv.Atoi(path.Base(r.URL.Path)); err == nil {
		w.WriteHeader(status)
	}
}

func redirect(w http.ResponseWriter, r *http.Request) {
	http.Redirect(w, r, "/moved", http.StatusMovedPermanently)
}

// clientIn returns a client that follows no redirect. Each call has its own connection, so that their number is known too.
func clientIn(task *harness.Task) *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DialContext: task.DialContext, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       time.Minute,
	}
}

// get makes one call from the task of cart.
func (s story) get(t *testing.T, addr, path string) (status int, body string) {
	t.Helper()
	response, err := s.cart.Get("http://" + addr + path)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, string(text)
}

var errNoRoute = errors.New("no such route")

// query reads a route as an admin. The published client cannot send the route's parameters.
func (s story) query(ctx context.Context, route string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+s.Plane.Config.DNSName+":8501"+route, nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("X-Consul-Token", s.token)
	response, err := s.servers.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return "", errNoRoute
	}
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// knownCalls are the calls to stock. No two counts are equal, since the API sorts statuses by their counts.
var knownCalls = []struct{ status, count int }{
	{status: 503, count: 1}, {status: 500, count: 2}, {status: 429, count: 3}, {status: 418, count: 4}, {status: 404, count: 5},
	{status: 401, count: 6}, {status: 302, count: 7}, {status: 204, count: 8}, {status: 200, count: 9},
}

// trafficRoute is a route that counts the calls to stock.
type trafficRoute struct {
	name, url string
	part      string   // the path of what is compared; "" is the whole response
	totals    []string // the paths in that part that show when all reports have arrived
}

var trafficRoutes = []trafficRoute{
	{name: "traffic", url: "/v1/connect/traffic?services", part: "Services/stock", totals: []string{"Requests"}},
	{name: "map", url: "/v1/connect/map?service=stock", part: "Calls", totals: []string{"0/Allowed", "0/Traffic/Requests"}},
	{name: "instances", url: "/v1/connect/instances/stock", totals: []string{"Traffic/Requests", "Revisions/1/Traffic/Requests"}},
	{
		name: "requests", url: "/v1/connect/requests/stock",
		totals: []string{"Statuses/from cart/Requests", "Statuses/to revision 1/Requests"},
	},
}

// observeCalls makes the known calls, and returns what the caller, the API and the proxy's metrics have counted.
func (s story) observeCalls(t *testing.T) object {
	received := map[string]int{}
	total := 0
	for _, c := range knownCalls {
		for range c.count {
			status, _ := s.get(t, stockAddr, fmt.Sprint("/", c.status))
			received[strconv.Itoa(status)]++
			total++
		}
	}

	observed := object{"received": asJSON(t, received)}
	for _, route := range trafficRoutes {
		if figures := s.awaitTotals(t, route, total); figures != nil {
			observed[route.name] = figures
		}
	}
	addSumsOfCodes(t, observed)
	observed["metrics"] = s.metrics(t)

	// Times and the identity of the task differ between runs. Findings come on their own schedule, and sentences may change.
	return without(observed, "Latency", "Slow", "Seconds", "Last", "ID", "ProxyID", "Task", "Zone",
		"Problems", "By", "StatusesNotes", "FailingNotes")
}

// addSumsOfCodes adds up each object Codes, as a script may. A new key that counts a call again is then a change, and no addition.
func addSumsOfCodes(t *testing.T, fields object) {
	for _, field := range fields {
		if child, ok := field.(object); ok {
			addSumsOfCodes(t, child)
		}
	}
	codes, ok := fields["Codes"].(object)
	if !ok {
		return
	}
	sum := 0
	for _, count := range codes {
		n, err := strconv.Atoi(fmt.Sprint(count))
		must(t, err)
		sum += n
	}
	fields["sum of Codes"] = sum
}

// awaitTotals returns a part of a response, once each of its totals has all calls. It returns nil if the build lacks the route.
func (s story) awaitTotals(t *testing.T, route trafficRoute, want int) (figures any) {
	awaitReports(t, route.url+" has all calls", func() error {
		response, err := s.query(t.Context(), route.url)
		if errors.Is(err, errNoRoute) {
			return nil
		}
		if err != nil {
			return err
		}
		figures = valueAt(normalize(response), route.part)
		for _, name := range route.totals {
			if got := valueAt(figures, name); got != json.Number(strconv.Itoa(want)) {
				return fmt.Errorf("%s = %v, want %d: %s", name, got, want, response)
			}
		}
		return nil
	})
	return figures
}

// awaitReports waits for figures of the last minute, and ends the test once the calls are too old to appear in them.
func awaitReports(t *testing.T, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(90 * time.Second)
	harness.Await(t, what, func() error {
		err := check()
		if err != nil && time.Now().After(deadline) {
			return fmt.Errorf("%w: %w", harness.ErrNever, err)
		}
		return err
	})
}

// valueAt returns the value at a path of a normalized value, or nil.
func valueAt(value any, path string) any {
	for key := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		fields, _ := value.(object)
		value = fields[key]
	}
	return value
}

func asJSON(t *testing.T, value any) any {
	text, err := json.Marshal(value)
	must(t, err)
	return normalize(string(text))
}

var (
	metricLine = regexp.MustCompile(`(?m)^(\w+)\{(.*"stock".*)\} (\S+)$`)
	// unstableMetric matches durations, sizes and what is open at the moment.
	unstableMetric = regexp.MustCompile(`_(bucket|sum|bytes_total|active|open)$`)
	// seriesLabel matches the labels in which the series of a metric differ. Others have the random trust domain.
	seriesLabel = regexp.MustCompile(`(envoy_response_code_class|direction)="\w+"`)
)

// metrics returns the counters of cart's proxy about stock.
func (s story) metrics(t *testing.T) object {
	_, text := s.get(t, metricsAddr, "/metrics")
	series := object{}
	for _, match := range metricLine.FindAllStringSubmatch(text, -1) {
		name, labels, value := match[1], match[2], match[3]
		if !unstableMetric.MatchString(name) {
			series[name+"{"+strings.Join(seriesLabel.FindAllString(labels, -1), ",")+"}"] = value
		}
	}
	if len(series) == 0 {
		t.Errorf("the proxy has no metric about stock:\n%s", text)
	}
	return series
}

// beginDeployment starts a revision of pay that redirects on purpose, and keeps the old one running.
func (s story) beginDeployment(t *testing.T) {
	const successes = 20
	pay := s.Service("pay")
	pay.AwaitSteady(t)
	for range successes {
		s.get(t, payAddr, "/200")
	}
	pay.Hold(ecsdeploy.CleanUp)
	pay.Deploy(t, func(*harness.ServiceSpec) {})

	// Without earlier successes, the verdict would depend on which of the two tasks reports first.
	awaitReports(t, "the servers have the calls to the old revision", func() error {
		rows := pay.AwaitView(t, deployment.InProgress).Traffic
		if !slices.ContainsFunc(rows, func(row deployment.Traffic) bool { return row.Calls == successes }) {
			return fmt.Errorf("they show %+v, want %d calls", rows, successes)
		}
		return nil
	})
	serve(t, pay.AwaitTasks(t, 2)[1], redirect)
	pay.AwaitPassing(t, 2)
}

// observeDeployment calls the new revision of pay, finishes its deployment, and returns what a pipeline gets.
func (s story) observeDeployment(t *testing.T) object {
	const redirects = 20
	s.callUntilRedirected(t, redirects)

	pay := s.Service("pay")
	var verdict deployment.Verdict
	awaitReports(t, "the verdict counts the calls to the new revision", func() error {
		verdict = pay.AwaitView(t, deployment.InProgress).Verdict
		if verdict.Target.Calls != redirects {
			return fmt.Errorf("it is %+v, want %d calls", verdict, redirects)
		}
		return nil
	})
	pay.Hold()
	id := pay.AwaitView(t, deployment.Successful).ID

	observed := object{"failed calls": object{"new revision": verdict.Target.Failed, "old revision": verdict.Source.Failed}}
	run := shellInVPC(t, s.System)
	for _, command := range []string{"lictor deployment wait", "lictor deployment wait -allow-not-judged"} {
		result := run(fmt.Sprintf("%s -format json -timeout 1m -deployment '%s' pay 2>/dev/null", command, id))
		observed[command] = object{"exit code": result.Exit, "output": normalize(result.Stdout)}
	}
	// Times, IDs and the counts of a moment differ between runs. The words of Reason and Message may change in any release.
	return without(observed, "Started", "Ended", "At", "ID", "Target", "Source", "Traffic", "Reason", "Message")
}

// callUntilRedirected calls pay until its new revision has had a number of calls. The proxy gives the others to the old one.
func (s story) callUntilRedirected(t *testing.T, want int) {
	for successes, redirects := 0, 0; redirects < want; {
		switch status, _ := s.get(t, payAddr, "/200"); {
		case status == http.StatusMovedPermanently:
			redirects++
		case status == http.StatusOK && successes < 100*want:
			successes++
		default:
			t.Fatalf("pay returns %d after %d successes and %d redirects, want %d redirects", status, successes, redirects, want)
		}
	}
}
