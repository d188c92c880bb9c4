package attentionapi

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/gateway"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// gateways reports the listeners and routes of API gateways that do not work, and their expiring certificates.
func (l *request) gateways(c *Concern) error {
	entries := operation.ConfigEntries(l.tx, l.ws, nil)
	for _, kind := range []configentry.Kind{configentry.KindAPIGateway, configentry.KindHTTPRoute, configentry.KindTCPRoute} {
		all, err := l.tx.ConfigEntries(l.ws, kind, l.scope)
		if err != nil {
			return err
		}
		for _, e := range all {
			if !l.CanRead(l.caller, e) {
				continue
			}
			if err := l.gatewayStatus(c, &entries, e); err != nil {
				return err
			}
		}
	}
	return l.gatewayCertificates(c)
}

// gatewayItem returns an item about an entry. It is only a warning until one of the entry's gateways has an instance.
func (l *request) gatewayItem(e *configentry.Entry, gateways ...configentry.Reference) (Item, error) {
	item := Item{
		Severity: Warning, About: "entry", Name: string(e.Kind) + "/" + e.Name, Scope: e.Scope,
		Command: shellquote.Command("consul", "config", "read", "-kind", string(e.Kind), "-name", e.Name),
	}
	for _, g := range gateways {
		s := g.Of(e.Scope)
		if name, err := l.tx.ServiceName(s.Scope, s.Name); err != nil {
			return item, err
		} else if name != nil {
			item.Severity = Failure
		}
	}
	return item, nil
}

// gatewayStatus reports the failed conditions of a gateway or route. A conflict is reported for the route that is not bound.
func (l *request) gatewayStatus(c *Concern, entries *gateway.Entries, e *configentry.Entry) error {
	status, err := entries.Status(e)
	if err != nil {
		return err
	}
	for _, s := range status.Conditions {
		if s.Status != "False" || e.APIGateway != nil && s.Type != "ResolvedRefs" {
			continue
		}
		gateways := e.Parents()
		if s.Resource != nil {
			gateways = []configentry.Reference{*s.Resource}
		}
		item, err := l.gatewayItem(e, gateways...)
		if err != nil {
			return err
		}
		switch s.Type {
		case "ResolvedRefs":
			item.Headline = fmt.Sprintf("Listener %s of gateway %s has no certificate", s.Resource.SectionName, e.Name)
			item.Remedy = "write the certificate's entry, or correct the listener's TLS.Certificates"
		case "Bound":
			item.Headline = fmt.Sprintf("%s is not bound to gateway %s", item.Name, s.Resource.Of(e.Scope))
			item.Remedy, item.key = "correct the route, or the gateway's Listeners", fmt.Sprint(*s.Resource)
		default:
			item.Headline = item.Name + " is not accepted"
			item.Remedy = "correct the names in the route's Services, or set Protocol in their service-defaults"
			missing, err := l.unregisteredServices(e)
			if err != nil {
				return err
			}
			s.Message = missing + s.Message
		}
		item.What = item.Headline + ": " + s.Message
		c.add(item)
	}
	return nil
}

// unregisteredServices names the services of a route that may be misspelled, which explains their default protocol.
func (l *request) unregisteredServices(route *configentry.Entry) (text string, err error) {
	all := gateway.RouteServices(route)
	for i, s := range all {
		if name, err := l.tx.ServiceName(s.Scope, s.Name); err != nil {
			return "", err
		} else if name == nil && !slices.Contains(all[:i], s) && l.allowed(serviceNeed(s.Scope, s.Name)) {
			text += fmt.Sprintf("no service is registered as %s; ", s)
		}
	}
	return text, nil
}

// usedCertificate is an inline-certificate with the gateways that refer to it.
type usedCertificate struct {
	entry    *configentry.Entry
	gateways []configentry.Reference
}

func usedCertificates(tx *state.Tx, ws memdb.WatchSet, partition string) (all []usedCertificate, err error) {
	gateways, err := tx.ConfigEntries(ws, configentry.KindAPIGateway, tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard})
	for _, g := range gateways {
		for _, r := range g.LinkedEntries() {
			at := r.Of(g.Scope)
			e, _, err := tx.ConfigEntry(ws, configentry.Kind(r.Kind), at.Scope, at.Name)
			if err != nil {
				return nil, err
			}
			if e == nil || e.InlineCertificate == nil {
				continue
			}
			i := slices.IndexFunc(all, func(u usedCertificate) bool { return u.entry.Scope == e.Scope && u.entry.Name == e.Name })
			if i < 0 {
				i, all = len(all), append(all, usedCertificate{entry: e})
			}
			all[i].gateways = append(all[i].gateways, configentry.Reference{Name: g.Name, Namespace: g.Namespace, Partition: g.Partition})
		}
	}
	return all, err
}

// dateProblem is Period.Problem with an advance notice.
func (l *request) dateProblem(p gateway.Period) string {
	problem := p.Problem(l.now)
	if problem == "" && p.Until.Sub(l.now) < certificateNotice {
		return "expires soon"
	}
	return problem
}

func (l *request) gatewayCertificates(c *Concern) error {
	used, err := usedCertificates(l.tx, l.ws, l.scope.Partition)
	for _, u := range used {
		if !l.CanRead(l.caller, u.entry) {
			continue
		}
		item, err := l.gatewayItem(u.entry, u.gateways...)
		if err != nil {
			return err
		}
		required, all := gateway.Validity(u.entry.InlineCertificate)
		name, period := "gateway certificate "+u.entry.Name, required
		if required.Problem(l.now) == "" {
			item.Severity = Warning
		}
		if item.Headline = "The " + name; l.dateProblem(required) == "" {
			item.Headline, period = "A CA certificate that some clients may need for the "+name, all
		}
		problem := l.dateProblem(period)
		if problem == "" {
			continue
		}
		item.Headline += " " + problem
		item.What = fmt.Sprintf("%s: its chain is valid from %s until %s",
			item.Headline, period.From.Format(time.RFC3339), period.Until.Format(time.RFC3339))
		item.Remedy, item.Command = "write the inline-certificate again, with a current chain", "consul config write FILE"
		item.key = item.Name
		c.add(item)
	}
	return err
}
