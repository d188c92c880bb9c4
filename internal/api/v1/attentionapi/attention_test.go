package attentionapi_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/api/apitest"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/cluster/autopilot"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/state"
	"github.com/lictor/lictor/internal/cluster/statecheck"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/lib/shellquote/shelltest"
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/peering"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// healthyAPI returns the API of a cluster without problems.
func healthyAPI(w *apitest.World) *attentionapi.API {
	return &attentionapi.API{
		LoadBalancers: &loadbalancer.Targets{},
		Backend:       w.Backend, DeniedLogins: func(acl.Caller, tenancy.Scope) []attentionapi.DeniedLogin { return nil },
		AutopilotState: func() (autopilot.State, bool) { return servers(true, true, true), true },
		Certificates: func() []clusterdiag.Certificate {
			return []clusterdiag.Certificate{{What: "of HTTPS", Ends: w.Clock.Add(365 * 24 * time.Hour)}}
		},
		Versions: func() map[string][]string { return map[string][]string{"1.22.0": {"a", "b", "c"}} },
		CanRead:  func(acl.Caller, *configentry.Entry) bool { return true },

		Findings:         func(context.Context, acl.Caller, *state.Tx, string) ([]finding.Finding, error) { return nil, nil },
		Succeeding:       func(context.Context) map[configentry.Service]bool { return nil },
		Members:          func() []autopilot.Member { return nil },
		AcceptsPlaintext: func() bool { return false },
		StateReport:      func() *statecheck.Report { return nil },
		PeeringStatus:    func(string) (peering.Status, bool) { return peering.Status{}, false },
		Imports:          &attentionapi.ImportReports{Term: func() uint64 { return 1 }},
		StreamEnds:       func() []proxycfg.StreamEnd { return nil },
		History:          &attentionapi.History{},
		Streams:          func(context.Context) ([]proxycfg.SyncStatus, bool) { return nil, true },

		CertificateFaults: func(context.Context) []attentionapi.CertificateFault { return nil },
	}
}

func servers(voters ...bool) autopilot.State {
	var s autopilot.State
	for i, voter := range voters {
		s.Servers = append(s.Servers, autopilot.Server{Member: autopilot.Member{Name: fmt.Sprint("s", i+1)}, Voter: voter, Peer: true, Healthy: true})
	}
	return s
}

func TestAttention_Kinds(t *testing.T) {
	peer := func(state peering.State) func(*apitest.World, *attentionapi.API) {
		return func(w *apitest.World, _ *attentionapi.API) {
			w.Propose(fsm.PeeringSet{Peering: peering.Peering{ID: "1", Name: "dc2", State: state, Scope: tenancy.Default}})
			w.Propose(fsm.PeeringSet{Peering: peering.Peering{ID: "2", Name: "dc3", State: peering.Active, Scope: tenancy.Default}})
		}
	}
	dialing := func(state peering.State, status peering.Status) func(*apitest.World, *attentionapi.API) {
		return func(w *apitest.World, a *attentionapi.API) {
			p := peering.Peering{ID: "1", Name: "dc2", State: state, Scope: tenancy.Default, Dialer: &peering.Dialer{}}
			w.Propose(fsm.PeeringSet{Peering: p})
			a.PeeringStatus = func(string) (peering.Status, bool) { return status, true }
		}
	}
	compared := func(status statecheck.Status, mismatch time.Duration) func(*apitest.World, *attentionapi.API) {
		return func(w *apitest.World, a *attentionapi.API) {
			s := statecheck.Server{Node: "s2", Status: status, Tables: []string{"kv"}, LastMismatch: w.Clock.Add(-mismatch)}
			a.StateReport = func() *statecheck.Report { return &statecheck.Report{Servers: []statecheck.Server{s}} }
		}
	}
	check := func(service string, kind catalog.Kind) func(*apitest.World, *attentionapi.API) {
		return func(w *apitest.World, _ *attentionapi.API) {
			i := &catalog.Instance{Service: catalog.Service{ID: service, Service: service, Kind: kind, Scope: tenancy.Default}}
			i.Proxy.DestinationServiceName = "web"
			w.Propose(fsm.Register{Node: catalog.Node{Node: "n1", Scope: tenancy.Default}, Instance: i, Checks: []catalog.Check{
				{CheckID: "c", Name: "alive", ServiceID: service, Status: catalog.Critical, Output: "refused\nby peer", Scope: tenancy.Default},
			}})
		}
	}
	for _, c := range []struct {
		name   string
		change func(*apitest.World, *attentionapi.API)
		want   string // kind, severity and fields of the item; "" for none
	}{
		{"nothing", func(*apitest.World, *attentionapi.API) {}, ""},
		{"a login that is refused again and again", func(w *apitest.World, a *attentionapi.API) {
			a.DeniedLogins = func(acl.Caller, tenancy.Scope) []attentionapi.DeniedLogin {
				one := attentionapi.DeniedLogin{DeniedLogin: clusterdiag.DeniedLogin{
					ID: "id2", AuthMethod: "ecs", Principal: "role/web", Reason: "no rule", Change: "make one",
				}}
				return []attentionapi.DeniedLogin{one, one}
			}
		}, "logins error role/web was refused by ecs: no rule → make one: consul acl auth-method explain -login-id id2"},
		{"a login that rules accept by now", func(_ *apitest.World, a *attentionapi.API) {
			a.DeniedLogins = func(acl.Caller, tenancy.Scope) []attentionapi.DeniedLogin {
				one := attentionapi.DeniedLogin{Accepted: func(context.Context) bool { return true }}
				one.DeniedLogin = clusterdiag.DeniedLogin{ID: "id2", AuthMethod: "ecs", Principal: "role/web", Reason: "no rule"}
				return []attentionapi.DeniedLogin{one, one}
			}
		}, ""},
		{"a login that AWS refuses", func(w *apitest.World, a *attentionapi.API) {
			a.DeniedLogins = func(acl.Caller, tenancy.Scope) []attentionapi.DeniedLogin {
				const reason = "received error code 403: <ErrorResponse><Error><Code>AccessDenied</Code>\n" +
					"<Message>not authorized</Message></Error></ErrorResponse>"
				return []attentionapi.DeniedLogin{{DeniedLogin: clusterdiag.DeniedLogin{ID: "id2", AuthMethod: "ecs", Reason: reason}}}
			}
		}, "logins error A login with an unknown identity was refused by ecs: received error code 403: not authorized → "},
		{"a server without a vote", func(_ *apitest.World, a *attentionapi.API) {
			a.AutopilotState = func() (autopilot.State, bool) { return servers(true, true, false), true }
		}, "servers warning Server s3 is not a voter"},
		{"a repaired server", compared(statecheck.Equal, time.Hour), "servers warning The data on server s2 differed"},
		{"a server that was repaired long ago", compared(statecheck.Equal, 48*time.Hour), ""},
		{"states without a majority", compared(statecheck.Conflict, 48*time.Hour),
			"servers error The data on server s2 differs from that on other servers (in kv)"},
		{"a server after a rollback", func(_ *apitest.World, a *attentionapi.API) {
			s := servers(true, true, true)
			s.FormatInUse, s.Servers[2].Answered = 140, true
			a.AutopilotState = func() (autopilot.State, bool) { return s, true }
		}, "servers error Server s3 runs a release that is too old for the cluster's data format → upgrade it"},
		{"no server may fail", func(_ *apitest.World, a *attentionapi.API) {
			a.AutopilotState = func() (autopilot.State, bool) { return servers(true, true), true }
		}, "servers warning The cluster of 2 servers cannot tolerate a server failure"},
		{"a server port in the clear", func(_ *apitest.World, a *attentionapi.API) {
			a.AcceptsPlaintext = func() bool { return true }
		}, "security warning This server's RPC port accepts plaintext"},
		{"a certificate that ends", func(w *apitest.World, a *attentionapi.API) {
			a.Certificates = func() []clusterdiag.Certificate {
				return []clusterdiag.Certificate{{What: "of HTTPS", Ends: w.Clock.Add(time.Hour)}}
			}
		}, "certificates warning This server's certificate of HTTPS expires at "},
		{"a certificate that has ended", func(w *apitest.World, a *attentionapi.API) {
			a.Certificates = func() []clusterdiag.Certificate {
				return []clusterdiag.Certificate{{What: "of HTTPS", Ends: w.Clock.Add(-time.Hour)}}
			}
		}, "certificates error This server's certificate of HTTPS expired at "},
		{"a critical service", check("web", ""), `checks error web on n1 fails the check "alive": refused → `},
		{"a proxy that does not work", check("web-proxy", catalog.KindConnectProxy), "proxies error The proxy of web on n1 does not work: refused → "},
		{"a peer that does not answer", peer(peering.Failing),
			"peerings error Peer dc2 does not respond, so its services are critical → check that"},
		{"a peer that is gone", peer(peering.Terminated),
			"peerings error Peer dc2 has deleted the peering or lost it in a snapshot restore, " +
				"so its services are gone → delete the peering here too"},
		{"a new peering", dialing(peering.Establishing, peering.Status{}), ""},
		{"a peering that stays new", dialing(peering.Establishing, peering.Status{Silent: true}),
			"peerings error The connection to peer dc2 is not established → check that the servers"},
		{"a refused secret", dialing(peering.Failing, peering.Status{Failure: peering.Failure{Cause: peering.Refused}}),
			"peerings error Peer dc2 refuses this cluster, so its services are critical → " +
				"the peer does not accept this cluster's peering credentials"},
		{"a service over a limit", dialing(peering.Active, peering.Status{ImportErrors: []string{"default/web: too large"}}),
			"peerings error Peer dc2 exports a service that cannot be imported: default/web: too large → export fewer"},
		{"in a copy", dialing(peering.Failing, peering.Status{Failure: peering.Failure{Cause: peering.SecondDialer}}),
			"peerings error Peer dc2 refuses this cluster, so its services are critical → another cluster already uses this peering"},
		{"a token that ends", func(w *apitest.World, _ *attentionapi.API) {
			ends := w.Clock.Add(48 * time.Hour)
			w.Token(tenancy.Default, acl.Token{Description: "CI", ExpirationTime: &ends})
		}, "tokens warning Token "},
		{"releases that differ", func(_ *apitest.World, a *attentionapi.API) {
			a.Versions = func() map[string][]string { return map[string][]string{"1.22.0": {"a", "b"}, "1.21.0": {"c"}} }
		}, "versions warning 1 of the agents run 1.21.0, while most run 1.22.0. Affected agents: c"},
		{"an upgrade that is half done", func(_ *apitest.World, a *attentionapi.API) {
			a.Versions = func() map[string][]string { return map[string][]string{"0.4.0": {"a", "b"}, "0.3.0": {"c", "d"}} }
		}, "versions warning 2 of the agents run 0.3.0, while 2 run 0.4.0. Affected agents: c, d"},
		{"a setting without effect", func(w *apitest.World, _ *attentionapi.API) {
			entry := configentry.Entry{Kind: configentry.KindServiceDefaults, Name: "web", Scope: tenancy.Default, ServiceDefaults: &configentry.ServiceDefaults{Expose: configentry.Expose{Checks: true}}}
			w.Propose(fsm.ConfigEntrySet{Entry: entry})
		}, "settings warning service-defaults/web: Expose.Checks has no effect"},
		{"a wildcard in a prefix, in another namespace", func(w *apitest.World, _ *attentionapi.API) {
			apitest.WithEntries(w).Set(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`)
			apitest.WithEntries(w).Set(w.In("default", "shop"), `{"Kind":"service-intentions","Name":"api",
				"Sources":[{"Name":"web","Permissions":[{"Action":"deny","HTTP":{"PathPrefix":"/admin/*"}}]}]}`)
		}, "settings warning service-intentions/api: "},
		{"a redirect to an unknown peer", func(w *apitest.World, _ *attentionapi.API) {
			apitest.WithEntries(w).Set(tenancy.Default, `{"Kind":"service-resolver","Name":"api","Redirect":{"Peer":"dc2"}}`)
		}, "settings warning service-resolver/api: all calls that it redirects fail, because the partition has no peering dc2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := apitest.NewWorld(t)
			a := healthyAPI(w)
			c.change(w, a)
			all, _, err := a.Attention(apitest.Ctx, w.Root, tenancy.DefaultName, operation.Read{})
			if err != nil {
				t.Fatal(err)
			}
			got := ""
			for _, concern := range all {
				if concern.Count != len(concern.Items) || concern.Needs != "" {
					t.Errorf("%+v", concern)
				}
				for _, i := range concern.Items {
					if i.Code.Definition().Group != concern.Kind || strings.Contains(i.Headline+i.What+i.Remedy+i.Command, "{") {
						t.Errorf("%q has %+v, want a code of that group and no placeholder", concern.Kind, i)
					}
					if i.Headline == "" || len(i.Headline) > 70 || i.Since.IsZero() || concern.Title == "" {
						t.Errorf("%q has %+v, want a short headline and a time", concern.Title, i)
					}
					got += fmt.Sprintf("%s %s %s → %s: %s\n", concern.Kind, i.Severity, i.What, i.Remedy, i.Command)
				}
			}
			if !strings.HasPrefix(got, c.want) || (c.want == "") != (got == "") || strings.Count(got, "\n") > 1 {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestAttention_CommandsQuoteNames(t *testing.T) {
	for _, name := range shelltest.Names {
		w := apitest.NewWorld(t)
		entry := configentry.Entry{Kind: configentry.KindServiceDefaults, Name: name, Scope: tenancy.Default, ServiceDefaults: &configentry.ServiceDefaults{Expose: configentry.Expose{Checks: true}}}
		w.Propose(fsm.ConfigEntrySet{Entry: entry})
		all, _, err := healthyAPI(w).Attention(apitest.Ctx, w.Root, tenancy.DefaultName, operation.Read{})
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for _, concern := range all {
			for _, i := range concern.Items {
				found++
				want := []string{"config", "read", "-kind", "service-defaults", "-name", name, "-partition", "default", "-namespace", "default"}
				if got := shelltest.Arguments(t, i.Command); !slices.Equal(got, want) {
					t.Errorf("%s has the arguments %q, want %q", i.Command, got, want)
				}
			}
		}
		if found == 0 { // some of the names have a warning of their own
			t.Errorf("%q: no item", name)
		}
	}
}

func TestAttention_MissingPermission(t *testing.T) {
	w := apitest.NewWorld(t)
	all, _, err := healthyAPI(w).Attention(apitest.Ctx, w.Caller(tenancy.Default, `key "a" { policy = "read" }`), tenancy.DefaultName, operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	needs := ""
	for _, c := range all {
		needs += " " + c.Kind + "=" + c.Needs
	}
	if needs != " logins=acl:read servers=operator:read recoveries=operator:read calls= "+
		"certificates=operator:read gateways= tasks= proxies= checks= peerings=peering:read tokens=acl:read "+
		"versions=operator:read settings= imports="+
		" issuers= controllers=acl:read deployments=acl:read security=operator:read task-roles=" {
		t.Error(needs)
	}
}

// The items of a service with many instances must not displace the items of other services.
func TestAttention_ManyInstances(t *testing.T) {
	w := apitest.NewWorld(t)
	for i := range 60 {
		w.Propose(critical("checkout", fmt.Sprintf("a%02d", i)))
	}
	w.Propose(critical("web", "z1"))
	w.Propose(critical("web", "z2"))
	w.Propose(critical("", "z3"))
	all, _, err := healthyAPI(w).Attention(apitest.Ctx, w.Root, tenancy.DefaultName, operation.Read{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all {
		if c.Kind != attentionapi.Checks {
			continue
		}
		var names []string
		for _, i := range c.Items {
			names = append(names, i.Name)
		}
		if got := fmt.Sprint(names); c.Count != 3 || got != "[checkout web z3]" || !strings.HasSuffix(c.Items[0].What, "on a09 and 50 more") {
			t.Errorf("%d problems with checks: %v, want one each for checkout, web and z3", c.Count, c.Items)
		}
	}
}

func critical(service, node string) fsm.Register {
	r := fsm.Register{Node: catalog.Node{Node: node, Scope: tenancy.Default}, Checks: []catalog.Check{
		{CheckID: "c", Name: "alive", ServiceID: service, Status: catalog.Critical, Scope: tenancy.Default},
	}}
	if service != "" {
		r.Instance = &catalog.Instance{Service: catalog.Service{ID: service, Service: service, Scope: tenancy.Default}}
	}
	return r
}
