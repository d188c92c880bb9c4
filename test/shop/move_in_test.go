//go:build linux && (ci || release)

package shop

import (
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/harness"
	"github.com/lictor/lictor/test/support/mover"
	"github.com/lictor/lictor/test/support/tier"
	"github.com/lictor/lictor/test/support/workload"
)

// closed is the last step of docs/start/from-service-connect.md.
const closed = 7

// The operator does only what lictor doctor -move says. The oracle stays on Service Connect.
func TestMoveIn(t *testing.T) {
	tier.In(t, "release:move")
	s := openShop(t, onServiceConnect())
	move := mover.New(t, s.mesh)
	s.play(t,
		episode{
			name: "a pilot", harmless: true,
			operate: func(t *testing.T, s *shop) {
				move.Import(t, "-only", "worker,stock")
				move.Prepare(t)
				s.followMove(t, move, 2)
			},
		},
		episode{
			name: "all services", harmless: true, deploysCart: true,
			operate: func(t *testing.T, s *shop) {
				move.Import(t, "-add")
				move.Admit(t)
				s.followMove(t, move, 7)
				t.Logf("REPORT: the move takes %d deployments, %d commands and %d changes of rules", move.Deployments, move.Commands, move.RuleChanges)
				t.Logf("REPORT: its commands print %d lines, and README.md has %d", move.Lines, strings.Count(move.Read(t, "README.md"), "\n"))

				clear(s.standing)
				if found := s.doctor(t); len(found) > 0 {
					t.Errorf("the doctor has %d findings for the healthy mesh, first %+v", len(found), found[0])
				}
			},
		},
		episode{
			name: "clean up", harmless: true, deploysCart: true,
			operate: func(t *testing.T, _ *shop) {
				// api calls the other team's service, and that calls mail.
				got := move.CleanUp(t).Advises(mover.RemoveServiceConnect)
				if want := []string{"cart", "payments", "stock", "web", "worker"}; !slices.Equal(got, want) {
					t.Errorf("the doctor advises %v to remove Service Connect, want %v", got, want)
				}
				move.Follow(t, mover.Action{Remedy: mover.RemoveServiceConnect, Services: got})
			},
		},
	)
}

// onServiceConnect returns the shop before the mesh. The other team also calls one of its services there.
func onServiceConnect() []harness.ServiceSpec {
	specs := services(shortDraining)
	for i := range specs {
		spec := &specs[i]
		spec.NoSidecar = true
		spec.ServiceConnect = true
		if spec.Name == "shipping" {
			spec.Calls = []workload.Load{{To: "mail", Rate: 0.5}}
		}
	}
	return specs
}

// followMove follows the doctor's advice, which has to close a number of services.
func (s *shop) followMove(t *testing.T, move *mover.Move, services int) {
	for action := range move.Advice(t) {
		move.Follow(t, action)
	}
	s.checkPaths(t)

	report := move.Settled(t)
	if len(report) != services || slices.ContainsFunc(report, func(p mover.Progress) bool { return p.Step < closed }) {
		t.Errorf("the steps are %s, want %d closed services", report.Steps(), services)
	}
	stranger, control := s.mesh.NewStranger(t), s.direct.NewStranger(t)
	for _, p := range report {
		if p.Step < closed || s.mesh.Service(p.Service).Spec().Port == 0 {
			continue
		}
		if err := control.Connect(t.Context(), s.direct.Service(p.Service)); err != nil {
			t.Errorf("without the mesh a stranger cannot connect to %s: %v", p.Service, err)
		}
		if stranger.Connect(t.Context(), s.mesh.Service(p.Service)) == nil {
			t.Errorf("SAFETY: %s is closed, and a stranger connects to it", p.Service)
		}
	}
}
