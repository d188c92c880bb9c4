package historyapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/diagnosis/servicehistory"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const (
	maxAffected    = 64 // services of an entry; with more it counts for all of its partition
	maxNamedFields = 3
)

// Writes returns the writes of config entries after a raft index that can affect calls, the oldest first. The history has all writes
// from since on, which is zero if it is empty.
func (h *History) Writes(after uint64) (writes []servicehistory.Write, since time.Time) {
	since, all := h.latest(nil, after)
	for _, c := range slices.Backward(all) {
		if len(c.affected) == 0 {
			continue
		}
		if what := c.describe(); what != "" {
			writes = append(writes, servicehistory.Write{
				Index: c.Index, Time: c.Time, What: what, Entry: c.entry, Services: c.affected, Caller: c.caller,
			})
		}
	}
	return writes, since
}

// setEntry sets the config entry of a change. before and after are its rows, of which one may be nil.
func (c *Change) setEntry(before, after any) {
	for _, row := range []any{before, after} {
		if e, _ := row.(*configentry.Entry); e != nil {
			c.entry = finding.Need{Scope: e.Scope, Entry: e.Kind, Name: e.Name}
			c.affected = append(c.affected, affectedBy(e)...)
		}
	}
	for i := range c.affected {
		c.affected[i].Name = tenancy.Fold(c.affected[i].Name)
	}
	slices.SortFunc(c.affected, configentry.Service.Compare)
	c.affected = slices.Compact(c.affected)
	if len(c.affected) > maxAffected {
		c.affected = allServicesOf(c.scope.Partition)
	}
}

// affectedBy returns the services whose calls an entry configures. Certificates are omitted, since they are renewed all the time.
func affectedBy(e *configentry.Entry) (all []configentry.Service) {
	switch {
	case e.InlineCertificate != nil, e.FileSystemCertificate != nil, e.ServiceAlarm != nil:
		return nil
	case e.ProxyDefaults != nil, e.Mesh != nil, e.JWTProvider != nil, e.SamenessGroup != nil, e.ExportedServices != nil:
		return allServicesOf(e.Partition)
	case e.HTTPRoute != nil, e.TCPRoute != nil:
		for _, parent := range e.Parents() {
			all = append(all, parent.Of(e.Scope))
		}
		return all
	case e.TerminatingGateway != nil:
		for i := range e.TerminatingGateway.Services {
			all = append(all, e.TerminatingGateway.Services[i].Service(e.Scope))
		}
	}
	return slices.Concat(all, e.References(), []configentry.Service{e.Destination()})
}

func allServicesOf(partition string) []configentry.Service {
	return []configentry.Service{{Name: tenancy.Wildcard, Scope: tenancy.Scope{Partition: partition, Namespace: tenancy.Wildcard}}}
}

// describe returns a change of a config entry as text, or "" if it has no effect on calls.
func (c *Change) describe() string {
	name := configentry.Service{Name: c.entry.Name, Scope: c.entry.Scope}
	object := fmt.Sprintf("the %s %s", c.Kind, name)
	if c.Kind == "intention" {
		object = fmt.Sprintf("the intention from %s to %s", c.Name, name)
	}
	fields := slices.DeleteFunc(slices.Clone(c.Difference.Fields), func(f FieldChange) bool { return isAnnotation(f.Field) })

	switch {
	case c.Now == deleted:
		return object + " was deleted"
	case c.isNew:
		object += " was created"
	case len(fields)+c.Difference.More == 0:
		return ""
	default:
		object += " was changed"
	}

	var texts []string
	for _, f := range fields[:min(len(fields), maxNamedFields)] {
		texts = append(texts, f.describe())
	}
	if len(texts) == 0 {
		return object
	}
	if more := len(fields) - len(texts) + c.Difference.More; more > 0 {
		texts = append(texts, plural.More(more))
	}
	return object + ": " + strings.Join(texts, ", ")
}

func isAnnotation(field string) bool {
	top, _, _ := strings.Cut(field, ".")
	return top == "Meta" || top == "LegacyMeta" || top == "Description"
}

// plainFields are the fields with a text that is never a secret. Others can have one, such as the value of a header.
var plainFields = []string{
	"Protocol", "protocol", "Action", "Mode", "MutualTLSMode", "Service", "ServiceSubset", "DefaultSubset", "Policy",
	"PathPrefix", "PathExact", "PrefixRewrite",
}

// describe returns the name of the field, with its values if these cannot be secrets.
func (f *FieldChange) describe() string {
	switch {
	case !f.isPlain(f.Before) || !f.isPlain(f.After):
		return f.Field
	case f.Before == "":
		return f.Field + " = " + f.After
	}
	return fmt.Sprintf("%s from %s to %s", f.Field, f.Before, cmp.Or(f.After, "unset"))
}

func (f *FieldChange) isPlain(value string) bool {
	if value == "" || value == "true" || value == "false" || strings.Trim(value, "-.0123456789") == "" {
		return true
	}
	if strings.Contains(f.Field, "Header") { // its users name the fields
		return false
	}
	_, err := time.ParseDuration(strings.Trim(value, `"`))
	return err == nil || slices.Contains(plainFields, f.Field[strings.LastIndex(f.Field, ".")+1:])
}
