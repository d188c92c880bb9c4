package leave

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// caller checks that the calls of a service's new tasks arrive where the mesh has sent those of the old ones.
type caller struct {
	*service
	plan    *plan
	visible []endpoint // that its new tasks resolve
}

func (p *plan) checkCalls(s *service) {
	c := caller{service: s, plan: p, visible: filter(p.endpoints, func(e endpoint) bool { return p.cloudMap.visibleTo(s, e) })}
	for _, u := range s.mesh.Proxy.Upstreams {
		c.checkUpstream(u)
	}
	table := configentry.ProxyDefaults{Names: p.files.names}
	var inMesh []address
	for _, n := range table.NamesFor(s.id().Namespace) {
		if slices.Contains(s.mesh.Names.Ports, n.Port) {
			c.checkName(n)
			inMesh = append(inMesh, address{foldHost(n.Name), n.Port})
		}
	}
	for _, w := range c.settings.after {
		if w.isComplete() && !slices.Contains(inMesh, w.address) {
			c.checkCloudMapName(w)
		}
	}
	if len(table.Names) == 0 && len(s.mesh.Names.Ports) > 0 {
		c.checkWithoutTable()
	}
	if s.mesh.Transparent() {
		c.checkConsulNames()
	}
}

// receivers returns the services that get the calls to a destination now. It has none if they have left, or run elsewhere.
func (c caller) receivers(d destination) []*service {
	return filter(c.plan.services, func(s *service) bool { return s.isAmong(d.Services...) })
}

// failure returns why calls to an address do not reach a destination after the exit, or "".
func (c caller) failure(a address, d destination) string {
	outsideMesh := len(c.receivers(d)) == 0
	isRight := func(e endpoint) bool { return d.servedBy(e.service) || outsideMesh && e.service.mesh == nil }
	found := filter(resolve(c.visible, a), func(e endpoint) bool { return e.host != "" || isRight(e) })
	for _, e := range found {
		switch port := cmp.Or(e.targetPort, a.port); {
		case !isRight(e):
			return fmt.Sprintf("leads to %s in the mesh, but to the ECS service %s afterwards", d, e.service.name)
		case d.Rewrites:
			return "has a route that rewrites its paths, which ends with the mesh"
		case !outsideMesh && !e.service.servesAt(d.port, port):
			return fmt.Sprintf("leads to port %d of %s afterwards, unlike in the mesh", port, e.service.name)
		}
	}

	hidden := filter(resolve(c.plan.endpoints, a), func(e endpoint) bool { return !e.cloudMap })
	switch {
	case len(found) > 0:
		return ""
	case len(hidden) == 0:
		return "is no name of Service Connect or Cloud Map"
	case c.hasServiceConnect():
		return "is in another namespace of Service Connect, " + hidden[0].namespace
	}
	return "does not resolve without Service Connect"
}

// working returns the addresses that are known to reach a destination after the exit.
func (c caller) working(d destination) (addresses []address) {
	for _, e := range c.visible {
		if e.partial || !d.servedBy(e.service) {
			continue
		}
		a := address{e.host, cmp.Or(e.port, e.service.portNamed(d.port))}
		if c.failure(a, d) == "" {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// remedy returns the end of a problem's message.
func (c caller) remedy(d destination) string {
	if working := c.working(d); len(working) > 0 {
		return fmt.Sprintf("edit the file, so that it calls %s", working[0])
	}
	return fmt.Sprintf("no name is known that takes its calls to %s", d)
}

// isReplaced reports whether the settings have another address for a destination, in place of the words that isOld selects.
func (c caller) isReplaced(d destination, isOld func(word) bool) bool {
	outsideMesh := len(c.receivers(d)) == 0
	works := func(w word) bool { return c.reaches(w, d) }
	unknown := func(w word) bool {
		known := slices.ContainsFunc(c.plan.endpoints, func(e endpoint) bool { return e.host == w.host }) ||
			slices.ContainsFunc(c.plan.files.names, func(n configentry.Name) bool { return foldHost(n.Name) == w.host && !outsideMesh })
		return !known && (w.mayBePublic() || outsideMesh && w.host != "" && !w.isLoopback())
	}

	old := filter(c.settings.removed, isOld)
	for _, w := range old {
		replacements := c.settings.replacements(w)
		switch {
		case slices.ContainsFunc(replacements, works):
		case len(replacements) == 0, slices.ContainsFunc(replacements, unknown):
			c.note("not checked: whether the application reaches %s after the change of %s", d, w.setting)
		default:
			return false
		}
	}
	if len(old) > 0 || slices.ContainsFunc(c.settings.added, works) {
		return true
	}
	if c.settings.hiddenChange {
		c.note("not checked: the file does not show where the application calls %s", d)
	}
	return c.settings.hiddenChange
}

// reaches reports whether a word is an address of a destination, or the host of one.
func (c caller) reaches(w word, d destination) bool {
	if w.port == 0 {
		return slices.ContainsFunc(c.working(d), w.canMean)
	}
	return w.host != "" && !w.isLoopback() && !w.isWildcard() && c.failure(w.address, d) == ""
}

// stalePorts returns the settings that are only a port, at which no name of a destination works.
func (c caller) stalePorts(port int, d destination) []word {
	if port == c.mesh.Service.Port || slices.ContainsFunc(c.working(d), func(a address) bool { return a.port == port }) {
		return nil
	}
	return filter(c.settings.after, func(w word) bool { return w.address == address{port: port} })
}

func (c caller) checkUpstream(u ecsconfig.Upstream) {
	d := c.destinationOf(c.upstream(u), u.DestinationPort)
	isOld := func(w word) bool { return w.isLoopback() && w.port == u.LocalBindPort }
	remaining := filter(c.settings.after, isOld)

	// If the definition has had only complete addresses, the number alone is probably something else, such as a timeout.
	hostApart := slices.ContainsFunc(c.settings.before, func(w word) bool { return w.isLoopback() && w.port == 0 })
	if hostApart || !slices.ContainsFunc(c.settings.before, isOld) {
		remaining = append(remaining, c.stalePorts(u.LocalBindPort, d)...)
	}
	if len(remaining) == 0 && c.isReplaced(d, isOld) {
		return
	}
	if replaced := filter(c.settings.removed, isOld); len(remaining) == 0 && len(replaced) > 0 {
		c.problem("the new address %s does not lead to %s: %s", where(replaced), d, c.remedy(d))
		return
	}
	c.problem("the application calls %s at localhost:%d (%s): %s", u.DestinationName, u.LocalBindPort, where(remaining), c.remedy(d))
}

func (c caller) checkName(n configentry.Name) {
	name := address{foldHost(n.Name), n.Port}
	d := c.destinationOf(n.Destination(""), n.ServicePort)
	isOld := func(w word) bool { return w.canMean(name) }
	isName := func(w word) bool { return w.address == name }
	if !c.mayCall(d, slices.ContainsFunc(c.settings.before, isName)) {
		return
	}

	// If the definition has had the complete address, the host alone is probably something else, such as the name of a database.
	if slices.ContainsFunc(c.settings.before, isName) {
		isOld = isName
	}
	remaining, replaced := filter(c.settings.after, isOld), filter(c.settings.removed, isOld)
	failure := c.failure(name, d)
	usesOtherName := slices.ContainsFunc(c.settings.after, func(w word) bool { return w.isComplete() && c.reaches(w, d) })
	switch {
	case len(remaining) == 0 && len(replaced) > 0:
		keepsPort := replaced[0].port == 0 && len(c.stalePorts(n.Port, d)) > 0
		if keepsPort || !c.isReplaced(d, isOld) {
			c.problem("the new address %s does not lead to %s: %s", where(replaced), d, c.remedy(d))
		}
	case failure == "":
		if resolve(c.visible, name)[0].partial {
			c.note("not checked: names from Cloud Map, which need servicediscovery:GetService and servicediscovery:GetNamespace")
		}
	case len(remaining) == 0 && usesOtherName:
		c.note("its settings call %s by another name, so it should not need %s, which %s", d, name, failure)
	case len(remaining) == 0 && c.isReplaced(d, isOld):
	case len(remaining) == 0 && c.plan.files.implied[n.Name] && c.plan.files.hasStatedName(n): // that name has its own check
		c.note("not checked: whether it calls %s, a name that only services.yaml adds, and which %s", name, failure)
	case len(c.receivers(d)) == 0 && (len(remaining) == 0 || c.mayResolveElsewhere(name)):
		c.note("not checked: %s, since %s is not among these services", name, d)
	case slices.ContainsFunc(c.receivers(d), func(s *service) bool { return s.lacksOldPath }): // that service has the problem
	default:
		c.problem("it may call %s (%s), which %s: %s", name, where(remaining), failure, c.remedy(d))
	}
}

// checkCloudMapName finds a call past the mesh whose name in Cloud Map is hidden once the exit adds it to Service Connect.
func (c caller) checkCloudMapName(w word) {
	named := filter(c.visible, func(e endpoint) bool { return !e.partial && e.host == w.host })
	called := slices.IndexFunc(named, func(e endpoint) bool { return e.cloudMap })
	hiding := slices.IndexFunc(named, func(e endpoint) bool { return !e.cloudMap && (e.service.gainsNames() || c.changesServiceConnect()) })
	if called < 0 || hiding < 0 {
		return
	}
	if !slices.ContainsFunc(resolve(named, w.address), func(e endpoint) bool { return e.service == named[called].service }) {
		c.problem("it may call %s (in %s) in Cloud Map, which a name in Service Connect hides afterwards: change that name for %s",
			w, w.setting, named[hiding].service.name)
	}
}

// mayCall reports whether the old tasks can have calls to a destination. Most services do not call themselves, so that counts only if
// the definition has the address.
func (c caller) mayCall(d destination, hasAddress bool) bool {
	receivers := c.receivers(d)
	return len(receivers) == 0 || slices.ContainsFunc(receivers, func(s *service) bool {
		return slices.Contains(s.callers, c.service) || s == c.service && hasAddress
	})
}

// mayResolveElsewhere reports whether an address can be that of a service in a cluster that the command has not read.
func (c caller) mayResolveElsewhere(a address) bool {
	known := slices.ContainsFunc(c.plan.endpoints, func(e endpoint) bool { return e.host == a.host })
	return !known && (c.hasServiceConnect() || strings.Contains(a.host, "."))
}

// unresolved returns the words that look like the address of a service, and that no endpoint has.
func (c caller) unresolved(words []word) []word {
	return filter(words, func(w word) bool {
		local := w.isLoopback() || w.isWildcard()
		inNamespace := strings.HasSuffix(w.host, "."+foldHost(c.plan.cloudMap.namespaceOf(c.service)))
		return w.isComplete() && !local && (inNamespace || !w.mayBePublic()) && len(resolve(c.visible, w.address)) == 0
	})
}

func (c caller) checkWithoutTable() {
	c.note("not checked: where its names lead, since no DIR has a name table")
	for _, w := range c.unresolved(c.settings.after) {
		if slices.Contains(c.mesh.Names.Ports, w.port) {
			c.problem("it may call %s (in %s), which no service of these clusters has as a name, and no DIR has a name table", w, w.setting)
		}
	}
}

func (c caller) checkConsulNames() {
	isOld := func(w word) bool { return strings.HasSuffix(w.host, ".consul") }
	remaining := filter(c.settings.after, isOld)
	replaced := slices.ContainsFunc(c.settings.removed, isOld) || slices.ContainsFunc(c.settings.added, func(w word) bool {
		return !slices.ContainsFunc(c.settings.before, func(old word) bool { return old.setting == w.setting }) && w.isComplete()
	})
	if len(remaining) > 0 || !replaced && !c.settings.hiddenChange {
		c.problem("the application may call names that end in .consul (%s), which do not resolve afterwards", where(remaining))
		return
	}
	for _, w := range c.unresolved(c.settings.added) {
		c.problem("%s (in %s) is no name of Service Connect or Cloud Map", w, w.setting)
	}
	c.note("not checked: names that end in .consul outside the file")
}
