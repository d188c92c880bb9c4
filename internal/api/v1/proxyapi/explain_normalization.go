package proxyapi

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// The proxies on the path, in the texts of findings.
const (
	atCaller      = "the caller's proxy"
	atGateway     = "the gateway"
	atMeshGateway = "the mesh gateway"
	atTarget      = "the called proxy"
)

// dotParametersCondition qualifies the removal of a segment such as "..;a", which depends on a fix in Envoy.
const dotParametersCondition = ` (if its Envoy is 1.40 or has the security fixes of August 2026; others keep segments such as "..;")`

// malformed returns why an Envoy does not forward a request, whatever its configuration, or nil.
func (x *explainer) malformed(proxy string, r request) *finding.Finding {
	target := r.Target()
	if i := strings.IndexFunc(target, func(c rune) bool { return c <= ' ' || c >= 0x7f || c == '#' }); i >= 0 {
		character := fmt.Sprintf("%.1q", target[i:])
		return x.problem(finding.ExplainMalformedURL, finding.Values{"proxy": proxy, "character": character, "url": strconv.Quote(target)})
	}
	if r.Method == http.MethodConnect {
		return x.problem(finding.ExplainConnectMethod, finding.Values{"proxy": proxy})
	}
	if r.Method == "QUERY" && r.Header["content-type"] == "" && !x.differs(proxy, forwardsQuery) {
		return x.problem(finding.ExplainQueryWithoutType, finding.Values{"proxy": proxy})
	}
	return nil
}

// normalize applies the mesh entry of a partition to a request that a gateway or a called proxy receives.
func (x *explainer) normalize(proxy string, scope tenancy.Scope, r *request) (Stage, error) {
	e, err := x.view.Entry(configentry.KindMesh, scope, configentry.MeshName)
	if err != nil {
		return Stage{}, err
	}
	settings := e.Mesh.Normalization()
	underscores := x.applyUnderscores(settings, r)
	*r = x.joinRepeatedHeaders(proxy, *r)
	path, pathErr := x.normalizePath(proxy, settings, r.Path)
	s := deciding([]Stage{stageOf(x.malformed(proxy, *r)), stageOf(underscores), stageOf(x.pathProblem(proxy, pathErr))})
	if s.Result == Good && path != r.Path {
		s.Note = proxy + " normalizes the path to " + path
		if strings.Count(path, ".;") < strings.Count(r.Path, ".;") {
			s.Note += dotParametersCondition
		}
	}
	r.Path = path
	r.normalization = settings
	return s, nil
}

func (x *explainer) pathProblem(proxy string, err error) *finding.Finding {
	switch {
	case errors.Is(err, configentry.ErrSlashRejected):
		return x.problem(finding.ExplainEscapedSlash, nil)
	case errors.Is(err, configentry.ErrSlashRedirected):
		return x.problem(finding.ExplainEscapedSlashRedirect, nil)
	case errors.Is(err, configentry.ErrNullInPath):
		return x.problem(finding.ExplainNullInPath, finding.Values{"proxy": proxy})
	}
	return nil
}

// applyUnderscores applies HeadersWithUnderscoresAction, and returns why the request does not pass it, or nil.
func (x *explainer) applyUnderscores(settings configentry.RequestNormalization, r *request) *finding.Finding {
	withUnderscore := func(names []string) []string {
		return slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, "_") })
	}
	present, possible := withUnderscore(slices.Sorted(maps.Keys(r.Header))), withUnderscore(slices.Clone(r.opaque))
	switch action := settings.HeadersWithUnderscoresAction; {
	case action == configentry.DropHeader:
		*r = r.modified(&configentry.HeaderModifier{Remove: append(present, possible...)})
	case action == configentry.RejectRequest && len(present) > 0:
		return x.problem(finding.ExplainUnderscoreHeader, finding.Values{"header": present[0]})
	case action == configentry.RejectRequest && len(possible) > 0:
		return x.problem(finding.ExplainHeaderUnknown, finding.Values{"rule": "HeadersWithUnderscoresAction", "header": possible[0]})
	}
	return nil
}

// lowerCaseMethod returns the finding of a proxy whose rules name methods, or nil.
func (x *explainer) lowerCaseMethod(proxy string, r request) *finding.Finding {
	if !regexp.MustCompile("^" + configentry.LowerCaseMethod + "$").MatchString(r.Method) {
		return nil
	}
	return x.problem(finding.ExplainLowerCaseMethod, finding.Values{"proxy": proxy, "method": r.Method})
}

// hiddenDotSegment returns the finding of a proxy whose rules name paths, or nil.
func (x *explainer) hiddenDotSegment(proxy string, r request) *finding.Finding {
	segment := regexp.MustCompile(r.normalization.HiddenDotSegment()).FindString(r.Path)
	if segment == "" {
		return nil
	}
	return x.problem(finding.ExplainHiddenDotSegment, finding.Values{"proxy": proxy, "segment": strconv.Quote(segment)})
}

// pathSpelling returns the finding for a request that a guard of pathrules rejects.
func (x *explainer) pathSpelling(proxy string, r request, restriction string) *finding.Finding {
	return x.problem(finding.ExplainPathSpelling, finding.Values{"proxy": proxy, "path": strconv.Quote(r.Path), "restriction": restriction})
}

// enterTarget is the stage in which the called proxy receives the request.
func (x *explainer) enterTarget(t *TargetExplanation) (Stage, error) {
	if t.remote != nil || t.protocol == proxycfg.TCP {
		return Stage{}, nil
	}
	return x.normalize(atTarget, t.service.Scope, &t.request)
}
