//go:build ci || release

package advice

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/tier"
)

// world is one team, with its account and its servers.
type world struct {
	t      *testing.T
	random *rand.Rand
	now    time.Time
	mu     sync.Mutex // held during a request to AWS; the test waits for its command meanwhile

	vpc
	database        *host
	services        []*service
	tasks           []*task
	definitions     map[string]*definition // by ARN
	deploymentCount int
	outsideCalls    []*outsideCall
	drains          bool // load balancers keep stopping tasks for a round
	noCapacity      bool // ECS starts no task
	requestsLeft    int  // until an interrupt

	entries
	servers     *routestest.World
	serversDown bool

	operator
}

// operator has the habits and the progress of the person who types the commands.
type operator struct {
	hurries    bool // does not wait for deployments
	hardened   bool // prefers upstreams to name ports
	quitsAfter int  // runs of the doctor
	blundering bool // the present change is a mistake, and may cut calls
	refused    bool // by the plan, since the last run of the doctor
	leaving    bool // ECS goes on while a command runs
	leaveFlags string
	leftBehind []string // the services whose old tasks an interrupted exit has named, since their calls can fail

	action string // the last one
	stop   string // the last obstacle
	obeyed map[*regexp.Regexp]int
}

func newWorld(t *testing.T, seed uint64, obeyed map[*regexp.Regexp]int) *world {
	w := &world{t: t, now: time.Now().Add(-24 * time.Hour), definitions: map[string]*definition{}, requestsLeft: math.MaxInt}
	w.random = rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // a seeded test
	w.obeyed = obeyed
	w.servers = routestest.NewWorld(t, func(api *routestest.Served) {
		now := func() time.Time { return w.now }
		api.Backend.Now = now
		api.Traffic.Calls.History.Now = now
		api.Traffic.Observer.Collect = api.Traffic.Calls.OfAgents
	})
	aws := serve(t, http.HandlerFunc(w.serveAWS))
	for name, value := range map[string]string{
		"CONSUL_HTTP_ADDR": serve(t, w.servers.Handler), "CONSUL_HTTP_TOKEN": routestest.Management,
		"AWS_ENDPOINT_URL": aws, "AWS_REGION": "us-west-2", "AWS_ACCESS_KEY_ID": "model", "AWS_SECRET_ACCESS_KEY": "model",
		"AWS_PROFILE": "", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_CA_BUNDLE": "",
		"AWS_EC2_METADATA_DISABLED": "true",
	} {
		t.Setenv(name, value)
	}
	t.Chdir(t.TempDir())
	return w
}

func serve(t *testing.T, handler http.Handler) (url string) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// failf reports the first failure of a team. It can be called during a request, so it does not end the test.
func (w *world) failf(format string, args ...any) {
	if !w.t.Failed() {
		w.t.Errorf("FAULT: %s, after %q", fmt.Sprintf(format, args...), w.action)
	}
}

func (w *world) must(err error) {
	if err != nil {
		w.failf("%v", err)
	}
}

func (w *world) stopIfFailed() {
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// goWholeWay counts how far the team has come.
func (w *world) goWholeWay(outcomes map[string]int) {
	w.generateTeam()
	w.quitsAfter = math.MaxInt
	if w.chance(8) {
		w.quitsAfter = 1 + w.random.IntN(5)
	}
	switch closed := w.move(); {
	case w.quitsAfter == 0:
		outcomes["give up the move"]++
	case closed:
		outcomes["reach step 7"]++
	default:
		outcomes["are stopped by the doctor"]++
		w.t.Log("stopped by the doctor: " + w.stop)
	}
	if w.quitsAfter > 0 {
		w.quitsAfter = math.MaxInt
		w.dayTwo()
	}
	if w.leave() {
		outcomes["leave"]++
	} else {
		outcomes["are stopped by leave"]++
		w.t.Log("stopped by leave: " + w.stop)
	}
}

func TestWholeWay(t *testing.T) {
	tier.In(t, "ci:long", "release:advice")
	const few, many = 20, 1000
	teams := uint64(few)
	if tier.Release.Enabled() {
		teams = many
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the heap is tiny
	first := (tier.Seed(t) - 1) * many
	outcomes := map[string]int{}
	obeyed := map[*regexp.Regexp]int{}
	for i := range teams {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			outcomes["teams"]++
			newWorld(t, first+i, obeyed).goWholeWay(outcomes)
		})
	}

	t.Log(outcomes)
	ran := outcomes["teams"]
	if ran >= few && (outcomes["reach step 7"] < ran/4 || outcomes["leave"] < ran/2) {
		t.Error("the commands stop too many teams")
	}
	for _, a := range slices.Concat(moveAdvice, leaveAdvice) {
		if ran == many && a.obey != nil && obeyed[a.text] == 0 {
			t.Errorf("no team has obeyed %s", a.text)
		}
	}
}
