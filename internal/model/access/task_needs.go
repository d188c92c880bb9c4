package access

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/setuprecord"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	meshGateway        = "mesh-gateway"
	terminatingGateway = "terminating-gateway"
)

// needs is what a task may write besides one service.
type needs struct {
	gateway    string // the kind, or ""
	controller bool
	ownsNode   func(name string) bool // nil for none
}

// service is a service that a task can write.
type service struct {
	name      string
	namespace string // with the partition unless that is the token's; "" if only a login shows it
}

func (s service) String() string {
	if s.namespace == "" || s.namespace == tenancy.DefaultName {
		return s.name
	}
	return s.namespace + "/" + s.name
}

func (s service) canBe(other service) bool {
	return s.name == other.name && (s.namespace == other.namespace || s.namespace == "" || other.namespace == "")
}

// addServices returns list with those of more that are not in it.
func addServices(list []service, more ...service) []service {
	list = slices.Clip(list)
	for _, s := range more {
		if !slices.ContainsFunc(list, s.canBe) {
			list = append(list, s)
		}
	}
	return list
}

// split returns the writes of a token that no task needs, and the single services that it writes.
func (n needs) split(scope tenancy.Scope, permissions []Permission) (extra []Permission, services []service) {
	for _, p := range permissions {
		switch {
		case p.Access != acl.Write.String():
		case p.Resource == acl.Service.String() && !p.Prefix && !strings.Contains(p.Partition+p.Namespace, tenancy.Wildcard):
			s := service{name: strings.TrimSuffix(p.Name, "-sidecar-proxy"), namespace: p.Namespace}
			if p.Partition != scope.Partition {
				s.namespace = p.Partition + "/" + p.Namespace
			}
			services = addServices(services, s)
		case !n.allows(p):
			extra = append(extra, p)
		}
	}
	return extra, services
}

func (n needs) allows(write Permission) bool {
	resource, isResource := acl.ParseResource(write.Resource)
	if !isResource { // a namespace, whose defaults grant access
		return false
	}
	switch resource {
	case acl.Node:
		return !write.Prefix && n.ownsNode != nil && n.ownsNode(write.Name)
	case acl.Mesh:
		return n.gateway == meshGateway
	case acl.Controller:
		return n.controller
	case acl.Agent, acl.Event, acl.Identity, acl.Key, acl.Query, acl.Session:
		return true
	}
	return false
}

// excess is what a task can write beyond its needs.
type excess struct {
	permissions []Permission
	services    []service
}

func (e excess) isEmpty() bool { return len(e.permissions)+len(e.services) == 0 }

func (e excess) with(more excess) excess {
	return excess{union(e.permissions, more.permissions), union(e.services, more.services)}
}

func (e excess) hasAllNodes() bool {
	return slices.ContainsFunc(e.permissions, func(p Permission) bool { return p.Resource == acl.Node.String() && p.Prefix })
}

func (e excess) String() string {
	var texts []string
	for _, p := range e.permissions {
		switch {
		case p.Resource != acl.Service.String() && p.Resource != acl.Node.String():
			texts = union(texts, []string{p.Resource + ":write"})
		case p.Prefix:
			texts = union(texts, []string{fmt.Sprintf("write on %s_prefix %q", p.Resource, p.Name)})
		default:
			texts = union(texts, []string{"write on " + p.object()})
		}
	}
	if len(e.services) > 0 {
		texts = append(texts, fmt.Sprintf("write on the services %q", sortedTexts(e.services)))
	}
	return strings.Join(texts, ", ")
}

// extent identifies the excess with its places, which String leaves out.
func (e excess) extent() string {
	return fmt.Sprint(sortedTexts(e.permissions), sortedTexts(e.services))
}

func sortedTexts[T any](list []T) []string {
	texts := make([]string, len(list))
	for i, element := range list {
		texts[i] = fmt.Sprint(element)
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// equality matches a selector that compares a variable, or one of its keys, with a value.
var equality = regexp.MustCompile(`^ *([\w.]+)(?:\["([^"]+)"\])? *== *"?([\w.@-]+)"? *$`)

// fixed has the values of a principal that some conditions require, in lower case, by what unknown returns for them.
type fixed map[string]string

// fixedBy returns the values that follow from conditions. It leaves out those of any selector but equalities joined by "and".
func fixedBy(conditions ...Condition) fixed {
	values := fixed{}
	for _, c := range conditions {
		if variables := unknownValue.FindAllString(c.Template, -1); len(variables) == 1 {
			before, after, _ := strings.Cut(c.Template, variables[0])
			value := strings.TrimPrefix(strings.ToLower(c.Value), strings.ToLower(before))
			values[strings.ToLower(variables[0])] = strings.TrimSuffix(value, strings.ToLower(after))
		}
		terms := strings.Split(c.Selector, " and ")
		if c.Not || slices.ContainsFunc(terms, func(term string) bool { return !equality.MatchString(term) }) {
			continue
		}
		for _, term := range terms {
			parts := equality.FindStringSubmatch(strings.ToLower(term))
			values[unknown(strings.TrimSuffix(parts[1]+"."+parts[2], "."))] = parts[3]
		}
	}
	return values
}

// excludes reports whether no principal has both f and other.
func (f fixed) excludes(other fixed) bool {
	for variable, value := range f {
		if cmp.Or(other[variable], value) != value {
			return true
		}
	}
	return false
}

// fill returns the distinct services of a principal with these values.
func (f fixed) fill(services []service) (filled []service) {
	for _, s := range services {
		s.name = unknownValue.ReplaceAllStringFunc(s.name, func(variable string) string { return cmp.Or(f[variable], variable) })
		filled = addServices(filled, s)
	}
	return filled
}

// gatewayOf returns the kind of gateway that a selector requires, or "".
func gatewayOf(selector string) string {
	for _, kind := range []string{meshGateway, terminatingGateway} {
		if setuprecord.Narrows(selector, isGateway(kind)) {
			return kind
		}
	}
	for _, value := range fixedBy(Condition{Selector: selector}) {
		if value == meshGateway || value == terminatingGateway {
			return value
		}
	}
	return ""
}
