package arrival

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
)

// Limits of the warnings of a plan.
const (
	maxPairWarnings  = 50
	maxNamedServices = 10 // in one warning
)

// Effect is a kind of change. In its texts, {services} stands for the calling services, and the verbs for the values of a Change.
type Effect struct {
	Stops bool // lictor apply, unless it is forced
	text  string
	// ofPair is true if the text is about one source, and {services} stands for its destinations.
	ofPair bool
}

func warns(what, remedy string) *Effect {
	return &Effect{text: "Names: " + what + " (in the tasks of {services}): " + remedy}
}

func stops(what, remedy string) *Effect { return &Effect{Stops: true, text: warns(what, remedy).text} }

func warnsOfPair(text string) *Effect { return &Effect{text: text, ofPair: true} }

func stopsForProtocol(state string) *Effect {
	text := "Names: the protocol of {services} " + state + ", so with Envoy a revision that fails every call would not be rolled back: " +
		`set Protocol in the service-defaults to "http" (for HTTP/1), "http2" or "grpc". ` +
		`"tcp" is right only for other protocols, such as a database's, or if the application has its own TLS`
	return &Effect{Stops: true, text: text, ofPair: true}
}

const (
	deployFirst = "deploy it with the mesh first"
	allowFirst  = "first allow its callers"
	seeMove     = "see lictor doctor -move"
	lostName    = "calls to it fail unless its earlier address still works"
)

// RestartAdvice is for callers whose tasks have started before they got a name.
const RestartAdvice = "restart a caller that reads /etc/hosts only once, such as nginx, or Netty (Spring's WebClient) without " +
	"io.netty.hostsFileRefreshInterval; see docs/ecs/names.md#callers-that-need-a-restart"

// These effects stop a plan. The help of lictor apply sums them up.
var (
	noProxy            = stops("%s would lead to %s", deployFirst)
	losesInstances     = stops("%s would lead to %s", "their calls were observed, so "+deployFirst)
	LosesFallback      = stops("%s would no longer fall back, and lead to %s", deployFirst)
	deniesOldPath      = stops("%s would lead to %s, which denies calls that were observed", allowFirst)
	deniesEveryTask    = stops("%s would lead to %s, which denies every task that gets the name", allowFirst)
	deniesObserved     = stops("%s would lead to %s, which %s that %s allows", "their calls to %[4]s were observed")
	deniesNamedCallers = stops("%s would lead to %s, which %s that %s allows", "an intention names them as callers of %[4]s")
	withdrawnByPort    = stops("%s would be withdrawn at all its ports, because name_ports lacks %d", lostName)
	withdrawnByOwnPort = stops("%s would be withdrawn at all its ports, because port %d collides with the application's own", lostName)
	cutsOtherPort      = stops("%s was called at port %d, which is not in the table", "at that port, a name in the mesh does not reach it")
	noProtocol         = stopsForProtocol("is not set")
	losesProtocol      = stopsForProtocol("is removed while a name stays")

	losesLastAddress = stops("%s would no longer lead to %s, and calls that were observed have no other address",
		"keep it until the callers use another one. If they no longer make these calls, remove the intention that allows them")
	splitsPeers = stops("a service's own name would lead to one instance at a time, although its tasks call each other",
		"if they find their peers by it, the cluster splits without an error. First deploy it without listen, and without that name's "+
			"ports in name_ports")

	ignoresRoutes = &Effect{Stops: true, text: "the new routes of %s would have no effect: only the built-in proxy runs in {services}. " +
		`First deploy the callers with Envoy (proxy = "envoy")`}
	ignoresRateLimits = &Effect{Stops: true, text: "the new rate limits would have no effect: no proxy of {services} applies them. " +
		`They need Envoy (proxy = "envoy") and an HTTP protocol in the called service`}
)

// These only warn.
var (
	mayLoseInstances = warns("%s would lead to %s", "if they call it, "+deployFirst)
	deniesSomeTasks  = warns("%s would lead to %s, which denies some tasks", "if they call it, "+allowFirst)
	deniesFallback   = warns("%s would be denied, and no longer fall back", "if they call it, their calls fail")
	deniesUnseen     = warns("%s would lead to %s, which %s that %s allows", "no such call was observed")
	otherProtocol    = warns("%s would lead to %s, whose protocol is %s instead of %s", "their calls fail unless it understands them")
	hostRemoved      = warns("%s is removed, so calls to it leave the mesh", "they fail unless its earlier address still works")
	portRemoved      = warns("%s is removed while the name stays, so calls at that port fail", "if they call it, keep the entry")
	losesOwnName     = warns("%s would no longer lead to the task itself", "that matters if they call their own name")
	hasOtherPort     = &Effect{text: cutsOtherPort.text}
	mayCutOtherPort  = warns("at a port that is not in the table, a call to a new name is refused, or reaches the caller itself if it "+
		"listens there", "check at which ports they call")
	needsRestart     = warns("running callers get new names", RestartAdvice)
	keepsPeers       = warns("a service's own name keeps leading to its peers on the old path", "keep Cloud Map or Service Connect for them")
	unobservedCalls  = warns("calls that keep the old path are not observed yet", seeMove)
	unobservedListen = warns("where the application listens is not observed yet", seeMove)
	notListening     = warns("nothing listens on port %d", "calls to their names would fail")
	hiddenProxy      = warns("%s may have no proxy", "the token needs service:read on it to check that")
	hiddenIntentions = warns("%s would lead to %s, which may deny its callers", "the token needs to read its intentions to check that")
	hiddenSuccessor  = warns("%s would lead to a service that may deny its callers",
		"the token needs to read the intentions of both services to check that")

	earlyName = warnsOfPair("Names: no instance with a proxy serves the new names of {services}: " +
		"calls to them fail if a caller gets its name_ports first")
	needsName       = warnsOfPair("calls from %s to {services} need a name, which applies to all tasks with its port: %s")
	needsDeployment = warnsOfPair("calls from %s to {services} need a deployment, which takes all its calls at a new port into the mesh: %s")
	keepsOldPath    = warnsOfPair("Names: observed calls to {services} keep the old path (in the tasks of %s): %s")
	leavesMesh      = warnsOfPair("calls from %s to {services} would leave the mesh, and fail unless their earlier address still works")
	failsToArrive   = warnsOfPair("calls from %s to {services} %s: %s. To change it: %s")
	hiddenProtocol  = warnsOfPair("Names: {services} may have no protocol: the token needs service:read to check that")
	hiddenPairs     = &Effect{text: "Some calls are not checked: the token cannot read their services or intentions."}
)

// Change is an effect on the calls of a pair. One of its ends may be zero.
type Change struct {
	Effect *Effect
	Pair
	Text  string   // with {services}
	Entry EntryKey // that is most likely responsible

	hidden     bool // the reader may not see the source
	undeployed bool // the change is harmless if the destination is a new service; see configentry.TxnMessage
}

// Warnings returns a message for the changes that share a text. opOf returns the operation that is responsible for an entry.
func Warnings(changes []Change, opOf func(EntryKey) int) (all []configentry.TxnMessage) {
	first := map[string]Change{}
	services := map[string]map[string]bool{}
	undeployed := map[string][]configentry.Service{}
	mayHarm := map[string]bool{}
	for _, c := range changes {
		if services[c.Text] == nil {
			first[c.Text] = c
			services[c.Text] = map[string]bool{}
		}
		services[c.Text][c.subject()] = true
		if c.undeployed {
			undeployed[c.Text] = append(undeployed[c.Text], c.Destination)
		} else {
			mayHarm[c.Text] = true
		}
	}

	ofPairs := 0
	for _, text := range slices.Sorted(maps.Keys(first)) {
		c := first[text]
		if c.Effect.ofPair && !c.Effect.Stops {
			ofPairs++
			if ofPairs > maxPairWarnings {
				continue
			}
		}
		what := strings.Replace(text, "{services}", plural.List(slices.Sorted(maps.Keys(services[text])), maxNamedServices), 1)
		message := configentry.TxnMessage{OpIndex: opOf(c.Entry), What: what, Breaks: c.Effect.Stops}
		if !mayHarm[text] {
			message.Undeployed = sorted(undeployed[text])
		}
		all = append(all, message)
	}
	if more := ofPairs - maxPairWarnings; more > 0 {
		what := fmt.Sprintf("%d more warnings are about calls that would not arrive", more)
		all = append(all, configentry.TxnMessage{OpIndex: all[len(all)-1].OpIndex, What: what})
	}
	return all
}

// subject returns what a change adds to {services}.
func (c Change) subject() string {
	switch {
	case c.Effect.ofPair:
		return c.Destination.String()
	case c.hidden:
		return "services that the token cannot read"
	}
	return c.Source.String()
}
