package proxyapi

import (
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// What an Envoy before 1.40 may do differently, in the text of a finding. Its version would not tell, since some have backported fixes.
const (
	keepsDotParameters = `keep a segment such as "..;" in the path`
	joinsHeaders       = "join the values of a repeated header before rules match them"
	forwardsQuery      = "forward a QUERY without Content-Type"
)

// olderProxies lists which proxies run an older Envoy in the cases that checkVersions tries.
var olderProxies = [][]string{
	{atCaller, atGateway, atMeshGateway, atTarget},
	{atCaller, atGateway, atMeshGateway},
	{atTarget},
}

// differs records that an older Envoy handles the request differently, and reports whether a proxy runs one in this explanation.
func (x *explainer) differs(proxy, difference string) bool {
	if !slices.Contains(x.differences, difference) {
		x.differences = append(x.differences, difference)
	}
	return slices.Contains(x.older, proxy)
}

// checkVersions adds an unknown stage before all others if the result changes with the version of Envoy.
func (x *explainer) checkVersions() error {
	if len(x.differences) == 0 {
		return nil
	}
	for _, older := range olderProxies {
		view, err := x.NewView(x.caller, x.tx, x.ws)
		if err != nil {
			return err
		}
		other := &explainer{Proxies: x.Proxies, Explain: x.Explain, tx: x.tx, ws: x.ws, caller: x.caller, view: view, older: older}
		other.sockets = x.sockets
		other.readWorld = x.readWorld
		if err := other.explain(); err != nil {
			return err
		}
		if deciding(other.out.Stages).Result == deciding(x.out.Stages).Result {
			continue
		}

		s := stageOf(x.problem(finding.ExplainEnvoyVersion, finding.Values{"difference": strings.Join(x.differences, ", or ")}))
		s.Name = StageVersion
		s.diverges = true
		x.out.Stages = slices.Insert(x.out.Stages, 0, s)
		return nil
	}
	return nil
}

// normalizePath returns the path that a proxy matches and forwards.
func (x *explainer) normalizePath(proxy string, settings configentry.RequestNormalization, path string) (string, error) {
	normal, err := settings.Normalize(path)
	older, olderErr := settings.NormalizeLikeOlderEnvoy(path)
	if older != normal && x.differs(proxy, keepsDotParameters) {
		return older, olderErr
	}
	return normal, err
}

// joinRepeatedHeaders returns a request with the headers that the rules of a proxy match.
func (x *explainer) joinRepeatedHeaders(proxy string, r request) request {
	r.Header = maps.Clone(r.Header)
	for name, values := range r.Header {
		if strings.Contains(values, "\n") && x.differs(proxy, joinsHeaders) { // see configentry.Request.AddHeader
			r.Header[name] = strings.ReplaceAll(values, "\n", ",")
		}
	}
	return r
}
