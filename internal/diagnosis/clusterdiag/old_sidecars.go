package clusterdiag

import (
	"maps"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// oldSidecars reports each service once that has tasks of a release before version.Oldest.
func oldSidecars(facts *Facts) (found []finding.Finding) {
	tagged := map[string]string{}
	for n := range facts.ECSServices {
		maps.Copy(tagged, facts.ECSServices[n].OldSidecars)
	}

	total := map[configentry.Service]int{}
	old := map[configentry.Service][]*Instance{}
	for _, i := range runningProxies(facts) {
		if i.IsMirror() {
			continue
		}
		total[i.service()]++
		if version.IsTooOld(i.release(tagged)) {
			old[i.service()] = append(old[i.service()], i)
		}
	}

	for _, service := range slices.SortedFunc(maps.Keys(old), configentry.Service.Compare) {
		var releases []string
		for _, i := range old[service] {
			releases = append(releases, i.release(tagged))
		}
		slices.Sort(releases)
		found = append(found, finding.New(finding.SidecarTooOld, old[service][0].subject(), finding.Values{
			"count": len(old[service]), "all": total[service], "oldest": version.Oldest,
			"releases": strings.Join(slices.Compact(releases), " and "),
		}))
	}
	return found
}

// release returns the release of Lictor that has registered a proxy, "" if it is unknown or another program has. tagged has the releases
// in the tags of images, by task ID.
func (i *Instance) release(tagged map[string]string) string {
	if release := i.Meta[catalog.MetaVersion]; release != "" {
		return release
	}
	if i.Meta[catalog.MetaTaskStarted] == "" { // HashiCorp's images have the same name and tags
		return ""
	}
	return tagged[i.Task()]
}
