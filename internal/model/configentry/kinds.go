package configentry

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Kind is the kind of an entry, as in the API.
type Kind string

// The kinds that can be stored.
const (
	KindServiceDefaults   Kind = "service-defaults"
	KindProxyDefaults     Kind = "proxy-defaults"
	KindServiceIntentions Kind = "service-intentions"
	KindMesh              Kind = "mesh"
	KindExportedServices  Kind = "exported-services"
	KindServiceRouter     Kind = "service-router"
	KindServiceSplitter   Kind = "service-splitter"
	KindServiceResolver   Kind = "service-resolver"
	KindJWTProvider       Kind = "jwt-provider"
	KindSamenessGroup     Kind = "sameness-group"
	KindServiceAlarm      Kind = "service-alarm"

	KindTerminatingGateway    Kind = "terminating-gateway"
	KindIngressGateway        Kind = "ingress-gateway"
	KindAPIGateway            Kind = "api-gateway"
	KindHTTPRoute             Kind = "http-route"
	KindTCPRoute              Kind = "tcp-route"
	KindInlineCertificate     Kind = "inline-certificate"
	KindFileSystemCertificate Kind = "file-system-certificate"
)

// Needs is the ACL permission for entries of a kind.
type Needs int

// The permissions. Every service of the mesh depends on mesh and proxy-defaults, so NeedsMesh allows reads without a
// permission.
const (
	NeedsMesh     Needs = iota // mesh:write
	NeedsMeshRead              // mesh:read and mesh:write
	NeedsService               // service:read and service:write on the entry's name
	NeedsIntentions
	NeedsGateway // service:read on the entry's name, and mesh:write
	NeedsRouting // service:read on the entry's name, and routing:write or operator:write
)

// kindInfo are the properties of a kind.
type kindInfo struct {
	kind       Kind
	content    func(*Entry) content // returns the kind's content of an entry, and creates it if it is nil
	namespaced bool                 // entries belong to a namespace, not to the whole partition
	needs      Needs
}

// kinds has the properties of all kinds. A new kind also needs a content, a field in Entry, and a format version for
// stored entries (fsm).
var kinds = []kindInfo{
	{kind: KindAPIGateway, content: func(e *Entry) content { return orNew(&e.APIGateway) }, namespaced: true, needs: NeedsMeshRead},
	{kind: KindExportedServices, content: func(e *Entry) content { return orNew(&e.ExportedServices) }, needs: NeedsMeshRead},
	{kind: KindFileSystemCertificate, content: func(e *Entry) content { return orNew(&e.FileSystemCertificate) }, namespaced: true, needs: NeedsMeshRead},
	{kind: KindHTTPRoute, content: func(e *Entry) content { return orNew(&e.HTTPRoute) }, namespaced: true, needs: NeedsMeshRead},
	{kind: KindIngressGateway, content: func(e *Entry) content { return orNew(&e.IngressGateway) }, namespaced: true, needs: NeedsGateway},
	{kind: KindInlineCertificate, content: func(e *Entry) content { return orNew(&e.InlineCertificate) }, namespaced: true, needs: NeedsMeshRead},
	{kind: KindJWTProvider, content: func(e *Entry) content { return orNew(&e.JWTProvider) }, needs: NeedsMeshRead},
	{kind: KindMesh, content: func(e *Entry) content { return orNew(&e.Mesh) }},
	{kind: KindProxyDefaults, content: func(e *Entry) content { return orNew(&e.ProxyDefaults) }},
	{kind: KindSamenessGroup, content: func(e *Entry) content { return orNew(&e.SamenessGroup) }, needs: NeedsMeshRead},
	{kind: KindServiceAlarm, content: func(e *Entry) content { return orNew(&e.ServiceAlarm) }, namespaced: true, needs: NeedsRouting},
	{kind: KindServiceDefaults, content: func(e *Entry) content { return orNew(&e.ServiceDefaults) }, namespaced: true, needs: NeedsService},
	{kind: KindServiceIntentions, content: func(e *Entry) content { return orNew(&e.ServiceIntentions) }, namespaced: true, needs: NeedsIntentions},
	{kind: KindServiceResolver, content: func(e *Entry) content { return orNew(&e.ServiceResolver) }, namespaced: true, needs: NeedsService},
	{kind: KindServiceRouter, content: func(e *Entry) content { return orNew(&e.ServiceRouter) }, namespaced: true, needs: NeedsService},
	{kind: KindServiceSplitter, content: func(e *Entry) content { return orNew(&e.ServiceSplitter) }, namespaced: true, needs: NeedsService},
	{kind: KindTCPRoute, content: func(e *Entry) content { return orNew(&e.TCPRoute) }, namespaced: true, needs: NeedsMeshRead},
	{kind: KindTerminatingGateway, content: func(e *Entry) content { return orNew(&e.TerminatingGateway) }, namespaced: true, needs: NeedsGateway},
}

// unsupported are kinds of the API that will not be supported, each with the reason and an alternative.
var unsupported = map[Kind]string{
	"control-plane-request-limit": noRequestLimits,
	"rate-limit":                  noRequestLimits,
}

const noRequestLimits = "set limits.request_limits in the configuration of the servers instead"

func orNew[T any](at **T) *T {
	if *at == nil {
		*at = new(T)
	}
	return *at
}

// kindInfo returns the properties of k, which has to be a valid kind.
func (k Kind) info() *kindInfo {
	at := slices.IndexFunc(kinds, func(t kindInfo) bool { return t.kind == k })
	if at < 0 {
		panic("configentry: kind " + string(k))
	}
	return &kinds[at]
}

// Kinds returns the kinds that can be stored, in alphabetical order.
func Kinds() []Kind {
	all := make([]Kind, len(kinds))
	for i := range kinds {
		all[i] = kinds[i].kind
	}
	return all
}

// ParseKind returns the kind with a name. It returns errs.Invalid for an unknown name, and, with the reason, for an
// unsupported kind.
func ParseKind(name string) (Kind, error) {
	switch k := Kind(name); {
	case slices.Contains(Kinds(), k):
		return k, nil
	case unsupported[k] != "":
		return "", reason.With(reason.Unsupported,
			errs.Errorf(errs.Invalid, "config entry kind %q is not supported: %s", name, unsupported[k]))
	}
	var names []string
	for _, k := range Kinds() {
		names = append(names, string(k))
	}
	hint := strict.Suggest(name, names...)
	if i := slices.IndexFunc(names, func(kind string) bool { return strings.HasPrefix(kind, "service-"+name) }); i >= 0 && name != "" {
		hint = ": did you mean " + names[i] + "?"
	}
	return "", reason.With(reason.Unsupported, errs.Errorf(errs.Invalid, "invalid config entry kind: %s%s", name, hint))
}

// ScopeFor returns the scope of an entry of kind k that was requested in s: some kinds belong to the whole partition.
func (k Kind) ScopeFor(s tenancy.Scope) tenancy.Scope {
	if k.info().namespaced {
		return s
	}
	return s.PartitionRoot()
}

// Needs returns the permission for entries of kind k.
func (k Kind) Needs() Needs { return k.info().needs }

// views caches the struct types of viewOf, by the type of the content.
var views sync.Map

// viewOf returns a struct with the fields of all parts, which are structs, in order.
func viewOf(parts ...any) any {
	of := reflect.TypeOf(parts[1])
	t, known := views.Load(of)
	if !known {
		var fields []reflect.StructField
		for _, part := range parts {
			for f := range reflect.TypeOf(part).Fields() {
				f.Offset, f.Index = 0, nil
				fields = append(fields, f)
			}
		}
		t, _ = views.LoadOrStore(of, reflect.StructOf(fields))
	}
	view := reflect.New(t.(reflect.Type)).Elem()
	at := 0
	for _, part := range parts {
		from := reflect.ValueOf(part)
		for i := range from.NumField() {
			view.Field(at).Set(from.Field(i))
			at++
		}
	}
	return view.Interface()
}
