package arrival

import (
	"maps"
	"slices"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

// addPairs adds the expected pairs whose calls do not arrive after the change, if it takes their address, allows them, or names their
// service.
func (d *differ) addPairs() {
	failing := map[Pair]verdict{}
	entries := maps.Clone(d.lost)
	for _, p := range d.after.Expected() {
		_, isLost := d.lost[p]
		switch {
		case isLost:
		case d.isNewlyNamed(p):
			entries[p] = tableKey(p.Source.Scope)
		case d.after.allEvidence()[p].allowed && !d.before.allEvidence()[p].allowed:
			entries[p] = KeyOf(configentry.KindServiceIntentions, p.Destination)
		default:
			continue
		}

		switch v := d.after.judge(p); {
		case v.hidden:
			d.add(hiddenPairs, Pair{}, entries[p])
		case v.problem == nil:
		case isLost && v.problem.Code == finding.ExplainNoAddress:
			// It gets no advice, since a suggested entry need not have the host name and the port that the application calls.
			d.add(leavesMesh, p, entries[p], p.Source)
		case isLost || v.route.Unserved == "": // intentions and routes are often written before the first deployment
			failing[p] = v
		}
	}

	for p, r := range d.after.remedies(failing) {
		d.addFailing(p, failing[p], r, entries[p])
	}
}

func (d *differ) isNewlyNamed(p Pair) bool {
	added := d.added[p.Source.Partition]
	return slices.ContainsFunc(d.after.entrances(p.Destination), func(s configentry.Service) bool { return added[s] != nil })
}

func (d *differ) addFailing(p Pair, v verdict, r remedy, entry EntryKey) {
	_, isLost := d.lost[p]
	isUnknown := v.problem.Code.Definition().Unknown
	switch {
	case !isLost && v.missing != nil && d.isNewlyNamed(p) && d.after.isSeenOnOldPath(p):
		d.add(keepsOldPath, p, entry, p.Source, r.text)
	case !isLost && r.advice != nil && len(r.advice.Names) > 0:
		d.add(needsName, p, entry, p.Source, r.text)
	case !isLost && r.advice != nil:
		d.add(needsDeployment, p, entry, p.Source, r.text)
	case isUnknown:
		d.add(failsToArrive, p, entry, p.Source, "may not arrive", v.problem.What, r.text)
	case isLost:
		d.add(failsToArrive, p, entry, p.Source, "would no longer arrive", v.problem.What, r.text)
	default:
		d.add(failsToArrive, p, entry, p.Source, "will not arrive", v.problem.What, r.text)
	}
}
