package gateway

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
)

// The types of conditions in Consul's API.
const (
	accepted     = "Accepted"
	conflicted   = "Conflicted"
	resolvedRefs = "ResolvedRefs"
	bound        = "Bound"
)

// Status returns the current status of an entry.
func (x *Entries) Status(e *configentry.Entry) (configentry.Status, error) {
	s := &status{}
	var err error
	switch {
	case e.APIGateway != nil:
		err = x.gatewayStatus(e, s)
	case e.HTTPRoute != nil || e.TCPRoute != nil:
		err = x.routeStatus(e, s)
	}
	return configentry.Status{Conditions: s.conditions}, err
}

// status collects conditions.
type status struct{ conditions []configentry.Condition }

// add adds a condition. The last transition is the latest modification of the entries in dependsOn.
func (s *status) add(kind string, holds bool, reason, message string, resource *configentry.Reference, dependsOn ...*configentry.Entry) {
	c := configentry.Condition{Type: kind, Status: "False", Reason: reason, Message: message, Resource: resource}
	if holds {
		c.Status = "True"
	}
	for _, e := range dependsOn {
		if e.Modified != nil && (c.LastTransitionTime == nil || c.LastTransitionTime.Before(*e.Modified)) {
			at := e.Modified.UTC().Truncate(time.Second)
			c.LastTransitionTime = &at
		}
	}
	s.conditions = append(s.conditions, c)
}

func (x *Entries) gatewayStatus(e *configentry.Entry, s *status) error {
	all, err := x.boundListeners(e)
	if err != nil {
		return err
	}
	allMissing := slices.IndexFunc(all, func(l listener) bool { return l.missingCertificate == nil }) < 0 && len(all) > 0
	if allMissing {
		s.add(accepted, false, "InvalidCertificates", "the certificates of all listeners are missing", nil, e)
	} else {
		s.add(accepted, true, accepted, acceptedMessage("gateway", e), nil, e)
	}
	for i := range all {
		l := &all[i]
		at := &configentry.Reference{Kind: string(e.Kind), Name: e.Name, SectionName: l.Name, Partition: e.Partition, Namespace: e.Namespace}
		dependsOn := append([]*configentry.Entry{e}, l.certificates...)
		if l.missingCertificate != nil {
			s.add(resolvedRefs, false, "InvalidCertificateRef", fmt.Sprintf("there is no %s %q", l.missingCertificate.Kind, l.missingCertificate.Name), at, dependsOn...)
		} else {
			s.add(resolvedRefs, true, resolvedRefs, "all references of the listener are resolved", at, dependsOn...)
		}
		dependsOn = append([]*configentry.Entry{e}, l.routes...)
		var names []string
		for _, r := range l.routes {
			names = append(names, routeName(r))
		}
		switch {
		case l.Protocol == "tcp" && len(l.routes) > 0 && l.hasConflict():
			s.add(conflicted, true, "RouteConflict", "only the oldest route receives connections: "+names[0], at, dependsOn...)
		case len(names) == 0:
			s.add(conflicted, false, "NoConflict", "no route is bound to the listener", at, dependsOn...)
		default:
			s.add(conflicted, false, "NoConflict", "bound to the listener: "+strings.Join(names, ", "), at, dependsOn...)
		}
	}
	return nil
}

// acceptedMessage returns the message for an accepted entry, with its settings that have no effect.
func acceptedMessage(what string, e *configentry.Entry) string {
	if warnings := configentry.Warnings(e); len(warnings) > 0 {
		return "the " + what + " is accepted with warnings: " + strings.Join(warnings, "; ")
	}
	return "the " + what + " is valid"
}

// overrideNote returns a remark if l replaces the JWT requirements of a route, else "".
func (l *listener) overrideNote(route *configentry.Entry) string {
	if l.Override == nil || l.Override.JWT == nil || len(route.JWTProviders()) == 0 {
		return ""
	}
	return " (its Override.JWT replaces the route's Filters.JWT)"
}

// hasConflict reports whether several tcp-routes refer to l.
func (l *listener) hasConflict() bool {
	for route := range l.rejected {
		if route.kind == configentry.KindTCPRoute {
			return true
		}
	}
	return false
}

func (x *Entries) routeStatus(e *configentry.Entry, s *status) error {
	mismatches, err := x.protocolMismatches(e)
	switch {
	case err != nil:
		return err
	case len(RouteServices(e)) == 0:
		s.add(accepted, false, "NoUpstreamServicesTargeted", "the route has no backend services", nil, e)
	case len(mismatches) > 0:
		s.add(accepted, false, "InvalidDiscoveryChain",
			"these services receive no requests, because their protocol does not match the route: "+strings.Join(mismatches, ", "), nil, e)
	default:
		s.add(accepted, true, accepted, acceptedMessage("route", e), nil, e)
	}
	for _, p := range e.Parents() {
		if err := x.parentStatus(e, p, s); err != nil {
			return err
		}
	}
	return nil
}

// protocolMismatches returns the services of a route with a different protocol.
func (x *Entries) protocolMismatches(r *configentry.Entry) (all []string, err error) {
	for _, s := range RouteServices(r) {
		protocol, err := configentry.ProtocolOf(x.Find, s)
		if err != nil {
			return nil, err
		}
		if isHTTP(protocol) != (r.HTTPRoute != nil) {
			all = append(all, fmt.Sprintf("%s (%s)", s, protocol))
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

func (x *Entries) parentStatus(route *configentry.Entry, p configentry.Reference, s *status) error {
	p.Kind = string(configentry.KindAPIGateway)
	at := p.Of(route.Scope)
	gateway, err := x.Find(configentry.KindAPIGateway, at.Scope, at.Name)
	if err != nil {
		return err
	}
	if gateway == nil {
		s.add(bound, false, "GatewayNotFound", fmt.Sprintf("there is no api-gateway %q", at), &p, route)
		return nil
	}
	all, err := x.boundListeners(gateway)
	if err != nil {
		return err
	}
	var listeners, reasons []string
	for i := range all {
		if l := &all[i]; p.SectionName == "" || p.SectionName == l.Name {
			if reason, rejected := l.rejected[newRouteKey(route)]; rejected {
				reasons = append(reasons, reason)
			} else {
				listeners = append(listeners, l.Name+l.overrideNote(route))
			}
		}
	}
	switch {
	case len(listeners) > 0:
		s.add(bound, true, bound, "bound to the listeners "+strings.Join(listeners, ", "), &p, route, gateway)
	case len(reasons) > 0:
		s.add(bound, false, "FailedToBind", strings.Join(reasons, "; "), &p, route, gateway)
	default:
		s.add(bound, false, "FailedToBind", fmt.Sprintf("the gateway has no listener %q", p.SectionName), &p, route, gateway)
	}
	return nil
}
