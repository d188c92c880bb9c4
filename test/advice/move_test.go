//go:build ci || release

package advice

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// settingsAdvice is what the doctor, the plan and explain advise a caller that lacks names.
var settingsAdvice = []advice{
	on(`^deploy (\w+) with name_ports = \[([\d, ]+)\]$`, (*world).addNamePorts),
	on(`^deploy (\w+) with name_ports = \[([\d, ]+)\] and listen = "loopback", and bind its port (\d+) to 127.0.0.1`+
		`(?:, in place of port \d+)?(?:; or use listen = "port:(\d+)", and set its port to (\d+))?$`, (*world).addNamePorts),
	on(`^deploy (\w+) with upstreams = \["(.*)"\] besides`, (*world).addUpstreams),
}

// moveAdvice is all that lictor doctor -move can print behind an arrow.
var moveAdvice = slices.Concat(settingsAdvice, []advice{
	on(`^deploy (\w+) with services/\w+\.\*(, unless that deployment is still in progress)?$`, (*world).addSidecar),
	on(`^run a task of (\w+)`, (*world).runTask),
	on(`^if the service is retired, remove Meta from (mesh/service-defaults/(\w+).hcl), and run lictor apply`, (*world).retire),
	on(`^lictor apply names$`, (*world).switchNames),
	on(`^first add (\w+) to mesh/service-intentions/(\w+).hcl, with Action = "allow", and run lictor apply`, func(w *world, m []string) {
		w.addSource(m[1], m[2])
		w.mustApply("mesh")
	}),
	on(`^first set name_ports to \[\] in the files in services/ for ([\w, ]+):`, (*world).removeNamePorts),
	on(`^aws ecs update-service --cluster prod --service (\w+) --force-new-deployment$`, func(w *world, m []string) {
		s := w.service(m[1])
		w.update(s, *s.deployments[0])
		w.settle()
	}),
	on(`^consul intention suggest .*`, (*world).suggest),
	on(`^consul intention audit .*`, func(w *world, m []string) {
		w.run(m[0])
		w.readEntries()
	}),
	on(`^add each caller to mesh/service-intentions/(\w+).hcl`, func(w *world, m []string) {
		for _, c := range w.callsByName(w.service(m[1])) {
			w.addSource(c.from.name, m[1])
		}
	}),
	on(`^set Mode = "enforce" in (\S+)$`, func(w *world, m []string) { w.edit(m[1], `"audit"`, `"enforce"`) }),
	on(`^lictor apply -owner import-\w+ mesh$`, func(w *world, _ []string) { w.mustApply("mesh") }),
	on(`^aws ec2 authorize.*`, func(w *world, m []string) { w.must(w.change(m[0])) }),
	on(`^aws ec2 revoke.*`, (*world).revoke),
	on(`--service (\w+) --service-connect-configuration enabled=false$`, func(w *world, m []string) {
		s := w.service(m[1])
		s.stack.connect = connectConfig{}
		w.deploy(s)
	}),
	on(`^consul intention observed |^lictor (doctor|explain) |^wait a minute|^run lictor doctor -move again`, nil),
})

var (
	arrowLine  = regexp.MustCompile(`(?m)^ *→ (.*)$`)
	statusLine = regexp.MustCompile(`(?m)^(\w+) +(\d) \w+ *(.*)$`)
)

// move takes the team as far as the doctor leads, and reports whether all imported services are closed.
func (w *world) move() (closed bool) {
	w.drains = true
	w.hurries = w.chance(2)
	w.hardened = w.chance(6)
	importAll := "lictor import ecs -cluster prod -tool pipeline -o . -security-group " + meshGroup + meshFlags
	if w.services[0].stack.connect.Enabled && w.chance(5) {
		importAll += " -listen loopback"
	}
	if len(w.services) == 2 || !w.chance(3) {
		return w.importAndFollow(importAll)
	}
	first := w.random.IntN(len(w.services) - 1)
	closed = w.importAndFollow(importAll + " -only " + w.services[first].name + "," + w.services[first+1].name)
	if w.quitsAfter > 0 && w.chance(2) {
		closed = w.importAndFollow(importAll + " -add")
	}
	return closed
}

func (w *world) importAndFollow(line string) (closed bool) {
	w.doing(line)
	w.run(line)
	w.mustApply("mesh")
	return w.followDoctor("")
}

// followDoctor obeys until the doctor has no more advice, although all deployments have ended and the rarest call was made.
func (w *world) followDoctor(flags string) (closed bool) {
	const maxRuns = 40
	waited := false
	for range maxRuns {
		w.observe()
		if flags == "" && len(w.names) > 0 && !w.hardened && w.chance(6) {
			w.askExplain()
		}
		output, exit := w.try("lictor doctor -move" + flags)
		if exit == 1 {
			w.failf("the doctor fails")
		}
		acted := w.obeyDoctor(output)
		w.quitsAfter--
		switch {
		case w.quitsAfter == 0:
			return false
		case !acted && waited:
			return w.checkStop(output)
		case !acted:
			w.waitForAll()
		}
		waited = !acted
	}
	w.failf("the advice does not end")
	return false
}

// askExplain asks about some call.
func (w *world) askExplain() {
	calls := w.callsByName(w.service(pick(w, w.names...).Service))
	if len(calls) == 0 {
		return
	}
	c := pick(w, calls...)
	w.settle()
	output, _ := w.try("consul connect explain " + c.from.name + " " + c.to.name)
	if strings.Contains(output, "register an instance") { // the doctor leads through that
		return
	}
	if strings.Contains(output, "consul intention create -allow") {
		w.addSource(c.from.name, c.to.name)
		w.mustApply("mesh")
	}
	w.obeyDeployments(output)
	w.observe()
}

func (w *world) waitForAll() {
	w.settle()
	for _, s := range w.services {
		for _, c := range s.calls {
			c.seen = false
		}
	}
}

// obeyDoctor takes the advice in its order. An operator in a hurry is called away at times, and then begins with a new run.
func (w *world) obeyDoctor(output string) (acted bool) {
	w.refused = false
	for _, m := range arrowLine.FindAllStringSubmatch(output, -1) {
		acted = w.obey(moveAdvice, m[1]) && !w.refused || acted
		if acted && w.hurries && w.chance(10) {
			return true
		}
	}
	for _, m := range statusLine.FindAllStringSubmatch(output, -1) {
		if strings.HasSuffix(m[3], "enforce if it has no callers") && len(w.callsByName(w.service(m[1]))) == 0 {
			w.edit(intentionsFile(m[1]), `"audit"`, `"enforce"`)
			w.mustApply("mesh")
			acted = true
		}
	}
	return acted
}

// checkStop compares the doctor's last words with the model, and reports whether all services are closed.
func (w *world) checkStop(output string) (closed bool) {
	closed = true
	w.stop = ""
	inMesh := w.tasksWhere(func(t *task) bool { return t.runs() && t.deployment.sidecar != nil })
	for _, m := range statusLine.FindAllStringSubmatch(output, -1) {
		s := w.service(m[1])
		isOpen := slices.ContainsFunc(inMesh, func(from *task) bool { return w.canBypass(from, s) })
		isUsed := slices.ContainsFunc(inMesh, func(from *task) bool {
			return slices.ContainsFunc(from.service.calls, func(c *call) bool { return c.to == s && !w.route(from, c).inMesh })
		})
		if m[2] == "7" && isOpen || m[2] == "6" && !isOpen && !isUsed {
			w.failf("open = %t, and the doctor shows %s", isOpen, m[0])
		}
		if strings.HasPrefix(m[3], "its old path has to stay") && !isUsed {
			w.failf("no service uses the old path, and the doctor shows %s", m[0])
		}
		if m[2] != "7" {
			closed = false
			w.stop = m[2] + " " + m[3]
		}
	}
	return closed
}

func (w *world) canBypass(from *task, s *service) bool {
	return slices.ContainsFunc(w.running(s), func(to *task) bool {
		ports := []int{s.port, number(to.deployment.env["PORT"])}
		if to.deployment.connect.Enabled {
			ports = append(ports, listenerPort)
		}
		return slices.ContainsFunc(ports, func(port int) bool { return w.admits(from.host, to.host, port) })
	})
}

func (w *world) addSidecar(m []string) {
	s := w.service(m[1])
	if s.deployments[0].sidecar != nil {
		w.settle()
		return
	}
	if s.stack.sidecar == nil {
		s.stack.sidecar = &sidecar{upstreams: map[int]string{}}
		s.stack.groups = append(s.stack.groups, meshGroup)
		w.readSettings(s)
	}
	w.deploy(s)
}

// readSettings takes over the names that the import gives a first deployment.
func (w *world) readSettings(s *service) {
	file := "services/" + s.name + ".hcl"
	text := w.read(file)
	s.stack.sidecar.namePorts = numbers(regexp.MustCompile(`(?m)^name_ports[^\]]*`).FindString(text))
	if strings.Contains(text, `"loopback"`) {
		s.listen("loopback", loopback, fmt.Sprint(s.port))
	}
	w.edit(file, `(?m)^(name_ports[^\]]*\]|listen .*)`, "")
}

// removeNamePorts leaves listen, which only moves the application.
func (w *world) removeNamePorts(m []string) {
	for name := range strings.SplitSeq(m[1], ", ") {
		w.edit("services/"+name+".hcl", `(?m)^name_ports[^\]]*\]`, "name_ports = []")
	}
}

func numbers(text string) (all []int) {
	for _, digits := range regexp.MustCompile(`\d+`).FindAllString(text, -1) {
		all = append(all, number(digits))
	}
	return all
}

func (w *world) runTask(m []string) {
	if w.chance(3) { // the next line applies
		return
	}
	w.service(m[1]).desired = 1
	w.addSidecar(m)
}

func (w *world) retire(m []string) {
	if w.service(m[2]).desired == 0 {
		w.edit(m[1], `Meta *=? *\{[^}]*\}`, "")
		w.mustApply("mesh")
	}
}

// switchNames applies the whole table, which the plan has to refuse if that is too early.
func (w *world) switchNames([]string) {
	trustsPlan := !w.hardened && w.chance(3)
	if trustsPlan {
		w.settle() // the servers do not know the settings of a task that has not started
	}
	output, applied := w.apply("names")
	w.refused = !applied
	w.checkCalls()
	if applied && trustsPlan {
		w.obeyDeployments(output)
	}
}

var settingsText = regexp.MustCompile(`(?m)deploy \w+ with (upstreams[^;\n]*|name_ports.*[\d\]])`)

// obeyDeployments takes the settings from the output of the plan or of explain, without asking the doctor.
func (w *world) obeyDeployments(output string) {
	for _, line := range settingsText.FindAllString(output, -1) {
		w.obey(settingsAdvice, line)
	}
}

// addNamePorts takes any of the ways that the doctor offers.
func (w *world) addNamePorts(m []string) {
	s := w.service(m[1])
	if w.hardened && w.useUpstreams(s) {
		return
	}
	s.stack.sidecar.namePorts = numbers(m[2])
	switch {
	case len(m) == 3:
	case m[4] != "" && w.chance(2):
		s.listen("port:"+m[4], anyAddress, m[5])
	default:
		s.listen("loopback", loopback, m[3])
	}
	w.deploy(s)
}

func (s *service) listen(setting, host, port string) {
	s.stack.sidecar.listen = setting
	s.stack.env["HOST"] = host
	s.stack.env["PORT"] = port
}

// useUpstreams is the way for a hardened definition. It reports whether the service had calls that it could change.
func (w *world) useUpstreams(s *service) bool {
	var upstreams []string
	for i, c := range s.calls {
		address := addressOf(s.stack.env[c.variable])
		if c.to != s && slices.ContainsFunc(w.names, func(n name) bool { return alias{n.Name, n.Port} == address }) {
			upstreams = append(upstreams, fmt.Sprint(c.to.name, ":", 9300+i))
		}
	}
	if len(upstreams) > 0 {
		w.addUpstreams([]string{"", s.name, strings.Join(upstreams, `", "`)})
	}
	return len(upstreams) > 0
}

func (w *world) addUpstreams(m []string) {
	s := w.service(m[1])
	for text := range strings.SplitSeq(m[2], `", "`) {
		upstream := addressOf(text)
		s.stack.sidecar.upstreams[upstream.Port] = upstream.DNSName
		for _, c := range s.calls {
			if c.variable != "" && c.to.name == upstream.DNSName && addressOf(s.stack.env[c.variable]).Port != metricsPort {
				s.stack.env[c.variable] = fmt.Sprint("localhost:", upstream.Port)
			}
		}
	}
	w.deploy(s)
}

// suggest adds the callers by hand if the command asks for that, as it does for a file that was edited.
func (w *world) suggest(m []string) {
	output, _ := w.try(m[0])
	if !strings.Contains(output, "by hand") {
		return
	}
	for _, pair := range regexp.MustCompile(`Allow: +(\w+) => (\w+)`).FindAllStringSubmatch(output, -1) {
		w.addSource(pair[1], pair[2])
	}
}

// revoke also tries the way back that the doctor names.
func (w *world) revoke(m []string) {
	w.must(w.change(m[0]))
	w.must(w.change(strings.Replace(m[0], "revoke", "authorize", 1)))
	w.must(w.change(m[0]))
}
