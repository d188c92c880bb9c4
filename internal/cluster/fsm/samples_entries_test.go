package fsm

import (
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const intentionID = "1de40000-0000-4000-8000-000000000001"

// entry parses and normalises a config entry, without the written form, as on a server of an earlier version.
func entry(s tenancy.Scope, text string) configentry.Entry {
	e := written(s, text)
	return e.WithoutWritten()
}

// written parses and normalises a config entry.
func written(s tenancy.Scope, text string) configentry.Entry {
	e, err := configentry.DecodeJSON([]byte(text))
	if err != nil {
		panic(err)
	}
	e.Scope = s
	if err := e.Normalize(); err != nil {
		panic(err)
	}
	return *e
}

func meshService(name string) configentry.Service {
	return configentry.Service{Name: name, Scope: tenancy.Default}
}

func caller(name string, action configentry.Action) configentry.Source {
	return configentry.Source{Name: name, Partition: "default", Namespace: "default", Action: action}
}

// entrySetup creates the state for the config entry samples. Other samples delete the partition of some of these
// entries.
func entrySetup() []Command {
	legacy := caller("old", configentry.Allow)
	legacy.LegacyID, legacy.LegacyMeta = intentionID, map[string]string{"made": "long ago"}
	return []Command{
		ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"service-defaults","Name":"gone","Protocol":"http"}`)},
		ConfigEntrySet{Entry: entry(team, `{"Kind":"service-defaults","Name":"web","Protocol":"grpc"}`)},
		ConfigEntrySet{Entry: entry(tenancy.Scope{Partition: "east", Namespace: "*"}, `{"Kind":"service-intentions","Name":"*","Sources":[{"Name":"*","Namespace":"*","Action":"deny"}]}`)},
		IntentionSet{Destination: meshService("db"), Source: legacy, Create: true, Now: sampleTime},
		IntentionSet{Destination: meshService("db"), Source: caller("web", configentry.Deny), Now: sampleTime},
	}
}

func entrySamples() []sample {
	changed := caller("old", configentry.Deny)
	changed.LegacyID, changed.LegacyMeta, changed.Description = intentionID, map[string]string{"a": "b"}, "no more"
	return []sample{
		{100, ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http","n":1,"deep":{"list":["a",1.5,true]}},
			"MeshGateway":{"Mode":"local"},"AccessLogs":{"Enabled":true},"EnvoyExtensions":[{"Name":"builtin/lua","Arguments":{"Script":"x"}}],"Meta":{"k":"v"}}`), Compare: true}, false},
		{101, ConfigEntryDelete{Kind: configentry.KindServiceDefaults, Scope: tenancy.Default, Name: "Gone"}, false},
		{144, ConfigEntryTxn{Ops: []ConfigEntryOp{
			{Set: &ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"service-defaults","Name":"together"}`), Compare: true}},
			{Delete: &ConfigEntryDelete{Kind: configentry.KindServiceDefaults, Scope: team, Name: "web"}},
			{Check: &ConfigEntryCheck{Kind: configentry.KindServiceRouter, Scope: tenancy.Default, Name: "together"}},
		}}, false},
		{102, IntentionSet{Destination: meshService("db"), Source: changed, IfID: intentionID, Now: sampleTime.Add(time.Hour)}, false},
		{103, IntentionDelete{Destination: meshService("db"), Source: meshService("WEB")}, false},
	}
}

// entryHistory returns a log with config entries of every kind.
func entryHistory() [][]Command {
	out := [][]Command{{
		PartitionSet{Partition: tenancy.Partition{Name: "east"}},
		NamespaceSet{Namespace: tenancy.Namespace{Name: "team", Partition: "east"}},
	}, entrySetup()}
	for _, s := range entrySamples() {
		if s.kind <= firstRelease { // the history is recorded in testdata
			out = append(out, []Command{s.command})
		}
	}
	return append(out, []Command{
		ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"mesh","TLS":{"Incoming":{"TLSMinVersion":"TLSv1_2"}},"HTTP":{"SanitizeXForwardedClientCert":true},
			"AllowEnablingPermissiveMutualTLS":true}`)},
		ConfigEntrySet{Entry: written(tenancy.Default, `{"Kind":"exported-services","Name":"default","Services":[{"Name":"web","Namespace":"default","Consumers":[{"Partition":"east"}]}]}`)},
		ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"service-defaults","Name":"Full","MutualTLSMode":"permissive","Expose":{"Paths":[{"Path":"/a"}]},
			"UpstreamConfig":{"Defaults":{"PassiveHealthCheck":{"Interval":"5s","BaseEjectionTime":"1s","MaxEjectionPercent":5},"Limits":{"MaxConnections":1}},"Overrides":[{"Name":"db"}]},
			"Destination":{"Addresses":["10.0.0.1"],"Port":1},"MaxRequestHeadersKB":5}`)},
		ConfigEntrySet{Entry: entry(tenancy.Default, `{"Kind":"service-intentions","Name":"api","Sources":[{"Name":"web","Permissions":[{"Action":"allow",
			"HTTP":{"PathPrefix":"/","Methods":["GET"],"Header":[{"Name":"a","Present":true}]}}]},{"Name":"x","Peer":"p","Action":"deny"}]}`)},
	})
}
