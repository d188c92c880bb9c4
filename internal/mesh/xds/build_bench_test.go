package xds

import (
	"testing"

	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
)

// BenchmarkIntention measures a changed intention per proxy: for a service with a single proxy, and with many,
// whose other settings may be the same.
func BenchmarkIntention(b *testing.B) {
	for _, name := range []string{"alone", "shared", "common"} {
		b.Run(name, func(b *testing.B) {
			s := shop(calls(stock()), calls(stock(func(u *proxycfg.Upstream) { u.LocalBindPort = 9192 })))
			m, known := Builder{}, map[PartKey]*Part{}
			if name != "alone" {
				m.Share = func(key PartKey, work func() *Part) *Part {
					if known[key] == nil {
						known[key] = work()
					}
					return known[key]
				}
			}
			rules := [2][]intention.Intention{}
			for i, action := range []configentry.Action{configentry.Allow, configentry.Deny} {
				rules[i] = []intention.Intention{{SourceName: "*", SourceNS: "default", DestinationName: "*", DestinationNS: "default", Action: action, Precedence: 5}}
			}
			snapshots := [2]*proxycfg.Snapshot{}
			for i := range snapshots {
				now := *s
				now.Intentions = rules[i]
				if name == "common" {
					now.Common = withoutInstance(&now)
				}
				snapshots[i] = &now
			}
			common := map[CommonKey]*Common{}
			m.ShareCommon = func(key CommonKey, work func() *Common) *Common {
				if common[key] == nil {
					common[key] = work()
				}
				return common[key]
			}
			b.ReportAllocs()
			for n := 0; b.Loop(); n++ {
				if _, err := m.Build(snapshots[n%2]); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkBuild measures the first configuration of a proxy.
func BenchmarkBuild(b *testing.B) {
	for _, protocol := range []string{proxycfg.TCP, proxycfg.HTTP} {
		b.Run(protocol, func(b *testing.B) {
			s := shop(calls(stock(func(u *proxycfg.Upstream) { u.Protocol = protocol })), configured("protocol", protocol), intended(
				from("web", configentry.Allow, 9), from("job", configentry.Allow, 9), from("*", configentry.Deny, 8)))
			count, size := 0, 0
			for b.Loop() {
				all, err := (&Builder{Internal: true}).Build(s)
				if err != nil {
					b.Fatal(err)
				}
				count, size = 0, 0
				for _, byName := range all {
					for _, r := range byName {
						count, size = count+1, size+len(r.Body.Value)
					}
				}
			}
			b.ReportMetric(float64(count), "resources")
			b.ReportMetric(float64(size), "bytes")
		})
	}
}

// BenchmarkInstance measures the first configuration of another instance of a service: with a template, and built anew.
func BenchmarkInstance(b *testing.B) {
	for _, name := range []string{"template", "anew"} {
		b.Run(name, func(b *testing.B) {
			s := shop(calls(stock()))
			s.Common = withoutInstance(s)
			var common *Common
			shared := func(_ CommonKey, work func() *Common) *Common {
				if common == nil {
					if common = work(); name == "anew" {
						common.template = nil
					}
				}
				return common
			}
			parts := map[PartKey]*Part{}
			share := func(key PartKey, work func() *Part) *Part {
				if parts[key] == nil {
					parts[key] = work()
				}
				return parts[key]
			}
			b.ReportAllocs()
			for n := 0; b.Loop(); n++ {
				now := *s
				now.Proxy.Port = 10000 + n%50000
				if _, err := (&Builder{Share: share, ShareCommon: shared}).Build(&now); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
