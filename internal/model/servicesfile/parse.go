package servicesfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v4"

	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

const (
	// MaxBytes is the largest size of a file.
	MaxBytes = 4 << 20

	maxOwner = 256
	httpPort = 80
)

var (
	protocols = []string{"http", "http2", "grpc", "tcp"}

	// serviceName is what a sidecar accepts.
	serviceName = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$`)
)

// Parse returns the file with a text, or all its problems. Each is a line that begins with path and its line in the text.
func Parse(path string, text []byte) (*File, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("%s: the file is larger than %d bytes", path, MaxBytes)
	}
	r := &reader{path: path}
	top := r.document(text)
	if len(r.problems) > 0 {
		return nil, r.err()
	}

	f := &File{Path: path, byName: map[string]*Service{}, byHost: map[string]*Service{}, callers: map[string][]*Service{}}
	fields := r.fields(top, "the file", "owner", "services")
	r.owner(f, fields["owner"])
	if fields["services"] == nil {
		r.fail(1, "the file lacks the key services")
	}

	calls := map[*Service][]item{}
	for _, entry := range r.mapping(fields["services"], "services") {
		if !serviceName.MatchString(entry.name) {
			r.fail(entry.line, "%.80q is not a service name: use at most 63 lower-case letters, digits, - and _, "+
				"and begin and end with a letter or digit", entry.name)
		}
		s := &Service{Name: entry.name, Line: entry.line}
		values := r.fields(entry.value, s.Name, "protocol", "port", "ports", "hosts", "calls")
		r.ports(s, values)
		r.hosts(s, values["hosts"], f.byHost)
		calls[s] = r.list(values["calls"], "calls of "+s.Name)
		f.Services, f.byName[s.Name] = append(f.Services, s), s
	}
	for _, s := range f.Services {
		r.calls(f, s, calls[s])
	}
	if len(r.problems) == 0 {
		r.checkLayout(strings.TrimPrefix(string(text), "\ufeff"))
	}
	if len(r.problems) > 0 {
		return nil, r.err()
	}
	return f, nil
}

func (r *reader) owner(f *File, n *yaml.Node) {
	if isNull(n) {
		r.fail(1, "the file lacks an owner: write owner: NAME, with a name that no other directory has")
		return
	}
	f.Owner, f.OwnerLine = r.text(n, "owner"), n.Line
	_, marked := Owner(f.Owner)
	switch {
	case f.Owner == "default":
		r.fail(n.Line, `all directories without an owner share "default": choose a name that no other directory has`)
	case marked:
		r.fail(n.Line, "write the owner without %s, which lictor adds", mark)
	case len(f.Owner) > maxOwner || strings.ContainsFunc(f.Owner, unicode.IsControl):
		r.fail(n.Line, "owner must be one line of at most %d bytes", maxOwner)
	}
}

// ports sets the protocol and the ports of s.
func (r *reader) ports(s *Service, values map[string]*yaml.Node) {
	if values["protocol"] == nil {
		for _, key := range []string{"port", "ports", "hosts"} {
			if n := values[key]; !isNull(n) {
				r.fail(n.Line, "%s has %s, so it needs the protocol of its default port: http, http2, grpc, or tcp for anything else", s.Name, key)
				break
			}
		}
		return
	}
	s.Ports = []Port{r.onePort(s.Name, s.Line, values)}
	s.Protocol = s.Ports[0].Protocol

	numbers := map[int]bool{s.Ports[0].Number: true}
	for _, named := range r.mapping(values["ports"], "ports of "+s.Name) {
		if err := envoyconfig.CheckPortName(named.name); err != nil {
			r.fail(named.line, "%v", err)
		} else if named.name != strings.ToLower(named.name) {
			r.fail(named.line, "write the port name %q in lower case", named.name)
		}
		what := fmt.Sprintf("the port %.80s of %s", named.name, s.Name)
		p := r.onePort(what, named.line, r.fields(named.value, what, "protocol", "port"))
		if numbers[p.Number] && p.Number != 0 {
			r.fail(named.line, "%s has the port %d twice: give each of its ports another number with port", s.Name, p.Number)
		}
		p.Name, numbers[p.Number] = named.name, true
		s.Ports = append(s.Ports, p)
	}
}

func (r *reader) onePort(what string, line int, values map[string]*yaml.Node) (p Port) {
	const choice = "http, http2, grpc, or tcp for anything else"
	if n := values["protocol"]; isNull(n) {
		r.fail(line, "%s lacks its protocol: %s", what, choice)
	} else if p.Protocol = r.text(n, "protocol"); p.Protocol != "" && !slices.Contains(protocols, p.Protocol) {
		r.fail(n.Line, "%s has the unknown protocol %.80q: write %s", what, p.Protocol, choice)
	}

	switch n := values["port"]; {
	case n != nil:
		p.Number = r.port(n, "port")
	case p.Protocol == "tcp":
		r.fail(line, "%s has the protocol tcp, so it needs the port that its callers dial", what)
	default:
		p.Number = httpPort
	}
	return p
}

// hosts sets the hosts of s. taken has the services of the host names so far.
func (r *reader) hosts(s *Service, n *yaml.Node, taken map[string]*Service) {
	if len(s.Ports) == 0 {
		return
	}
	for _, host := range append([]item{{name: s.Name, line: s.Line}}, r.list(n, "hosts of "+s.Name)...) {
		name := strings.TrimSuffix(strings.ToLower(host.name), ".")
		err := configentry.CheckHostname(name)
		switch other := taken[name]; {
		case err != nil:
			r.fail(host.line, "%v", err)
		case other == nil && name != s.Name:
			s.Hosts = append(s.Hosts, name)
		case other != nil && other != s:
			r.fail(host.line, "the host name %s already leads to %s in line %d", name, other.Name, other.Line)
		}
		taken[name] = s
	}
}

func (r *reader) calls(f *File, s *Service, calls []item) {
	for _, call := range calls {
		switch called := f.byName[call.name]; {
		case called == nil:
			r.fail(call.line, "%s calls %.80q, which is not in services: %s", s.Name, call.name, r.callHint(f, call.name))
		case len(called.Ports) == 0:
			r.fail(call.line, "%s calls %s, which has no protocol: add it in line %d", s.Name, call.name, called.Line)
		default:
			s.Calls, f.callers[call.name] = append(s.Calls, call.name), append(f.callers[call.name], s)
		}
	}
}

// callHint returns what to write in place of an unknown service.
func (r *reader) callHint(f *File, name string) string {
	host, _, hasPort := strings.Cut(name, ":")
	switch s := f.byHost[host]; {
	case s != nil && hasPort:
		return "write " + s.Name + ", without a port"
	case s != nil:
		return "that is a host name: write " + s.Name
	case len(r.problems) < maxProblems: // the search reads all names
		if near := strict.Nearest(name, slices.Sorted(maps.Keys(f.byName))...); near != "" {
			return fmt.Sprintf("did you mean %q?", near)
		}
	}
	return "list it with its protocol"
}
