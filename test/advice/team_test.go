//go:build ci || release

package advice

import (
	"fmt"
	"slices"
	"strings"
)

// chance is true once in n times.
func (w *world) chance(n int) bool { return w.random.IntN(n) == 0 }

func pick[T any](w *world, list ...T) T { return list[w.random.IntN(len(list))] }

// generateTeam starts two to six services, of which each calls only later ones: the exit can lose calls in a cycle.
func (w *world) generateTeam() {
	cloudMap := w.chance(4)
	groups := pick(w, []string{"sg-shared"}, []string{"sg-shared", ""}, []string{""})
	for _, name := range []string{"web", "cart", "orders", "stock", "pay", "mail"}[:2+w.random.IntN(5)] {
		s := newService(name, pick(w, 8080, 8080, 8080, 8080, 8080, 9090, 9090, 18080), pick(w, groups...))
		s.pools = w.chance(2)
		s.loadBalanced = name == "web" || w.chance(6)
		if name != "web" || w.chance(3) {
			w.giveName(s, cloudMap)
		}
		s.stack.connect.Enabled = !cloudMap
		w.services = append(w.services, s)
	}
	w.database = w.addHost(9, "RDSNetworkInterface", pick(w, "sg-db", "sg-db", "sg-db", "sg-db", "sg-db", "sg-shared"))
	w.generateRules()
	for i, s := range w.services {
		w.generateCalls(s, w.services[i+1:])
		w.generateOutsideCalls(s)
	}
	if w.chance(8) {
		job := newService("job", 8080, pick(w, groups...))
		job.desired = 0
		job.stack.connect.Enabled = !cloudMap
		w.generateCalls(job, w.services[1:])
		w.services = slices.Insert(w.services, 0, job)
		job.lastRun = w.addHost(0, "", job.stack.groups...)
		job.lastRun.gone = true
	}

	w.blundering = true // no call arrives before the tasks run
	for _, s := range slices.Backward(w.services) {
		w.beginDeployment(s)
	}
	w.settle()
	w.blundering = false
	w.expectAllCalls()
}

// newService gives the service a group of its own if group is "".
func newService(name string, port int, group string) *service {
	if group == "" {
		group = "sg-" + name
	}
	return &service{name: name, port: port, desired: 1, stack: stack{
		image: "app:1", env: map[string]string{"HOST": anyAddress, "PORT": fmt.Sprint(port)}, groups: []string{group},
		connect: connectConfig{Namespace: namespace},
	}}
}

func (w *world) giveName(s *service, cloudMap bool) {
	if cloudMap {
		s.inCloudMap = true
		return
	}
	own := alias{pick(w, s.name, s.name+"."+namespace), pick(w, s.port, s.port, 80)}
	s.stack.connect.Services = []connectPort{{PortName: "main", DiscoveryName: s.name, ClientAliases: []alias{own}}}
}

// oldAddress returns the service's name in Service Connect or Cloud Map.
func (s *service) oldAddress() (_ alias, exists bool) {
	if aliases := s.stack.connect.aliases(); len(aliases) > 0 {
		return aliases[0], true
	}
	return alias{s.name + "." + namespace, s.port}, s.inCloudMap
}

// generateRules adds rules that no call may need. A team whose groups are open at all ports may lack the one for the proxies.
func (w *world) generateRules() {
	for range w.random.IntN(3) {
		ports := pick(w, [2]int{8080, 8080}, [2]int{8000, 9999}, [2]int{1, 65535}, [2]int{0, 0})
		peer := pick(w, vpcBlock, "0.0.0.0/0", "10.0.9.0/24", "sg-shared", meshGroup, "sg-other")
		w.allow(rule{pick(w, w.services...).stack.groups[0], ports[0], ports[1], peer})
	}
	if !w.chance(10) {
		w.allow(rule{meshGroup, proxyPort, proxyPort, meshGroup})
		return
	}
	for _, s := range w.services {
		w.allow(rule{s.stack.groups[0], 0, 0, vpcBlock})
	}
}

// open lets the members of one group reach a port of those of another, in one of the usual ways.
func (w *world) open(from, to []string, port int) {
	w.allow(pick(w, rule{to[0], port, port, from[0]}, rule{to[0], port, port, from[0]}, rule{to[0], port, port, vpcBlock},
		rule{to[0], 0, 0, from[0]}))
}

func (s *service) addCall(to *service, address alias) *call {
	c := &call{to: to, variable: fmt.Sprint(strings.ToUpper(to.name), "_", len(s.calls))}
	s.stack.env[c.variable] = address.String()
	s.calls = append(s.calls, c)
	return c
}

func (w *world) generateCalls(s *service, later []*service) {
	own := s.stack.groups
	for i, to := range later {
		if i > 0 && w.chance(2) {
			continue
		}
		address, _ := to.oldAddress()
		s.addCall(to, address).rare = w.chance(8)
		w.open(own, to.stack.groups, to.port)
		if to.inCloudMap && w.chance(20) {
			s.addCall(to, alias{address.DNSName, metricsPort})
			w.open(own, to.stack.groups, metricsPort)
		}
	}
	if w.chance(2) {
		s.calls = append(s.calls, &call{})
		w.allow(rule{w.database.groups[0], databasePort, databasePort, own[0]})
	}
	if s.inCloudMap && w.chance(12) { // a cluster
		address, _ := s.oldAddress()
		s.addCall(s, address)
		w.open(own, own, s.port)
	}
	if w.chance(25) { // it scrapes the tasks that the API of ECS lists
		to := pick(w, w.services...)
		c := &call{to: to, port: pick(w, to.port, metricsPort)}
		s.calls = append(s.calls, c)
		w.open(own, to.stack.groups, c.port)
	}
}

func (w *world) generateOutsideCalls(s *service) {
	add := func(from *host, port int) {
		w.outsideCalls = append(w.outsideCalls, &outsideCall{call{to: s, port: port}, from})
		w.open(from.groups, s.stack.groups, port)
	}
	if s.loadBalanced {
		add(w.addHost(9, "ELB app/"+s.name, "sg-alb"), s.port)
	}
	if w.chance(6) {
		from := w.addHost(9, "AWS Lambda VPC ENI-report", pick(w, "sg-other", "sg-other", "sg-other", s.stack.groups[0]))
		from.gone = w.chance(4)
		add(from, pick(w, s.port, s.port, metricsPort))
	}
}

// expectAllCalls also fails for the calls that the team has broken itself.
func (w *world) expectAllCalls() {
	for _, s := range w.services {
		for _, c := range s.calls {
			c.broken = false
		}
	}
	w.checkCalls()
}
