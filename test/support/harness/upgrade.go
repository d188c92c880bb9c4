//go:build linux

package harness

import (
	"testing"

	"github.com/lictor/lictor/test/support/controlplane"
)

// upgradedPrefix begins the names of the images to which Upgrade changes.
const upgradedPrefix = "upgraded/"

// Upgrade deploys the control plane with the tested programs, and waits until the old servers have stopped. Later task definitions
// are from those programs and have their sidecar. No other method may run meanwhile.
func (s *System) Upgrade(t testing.TB) {
	t.Helper()
	if !s.config.Upgradable {
		t.Fatal("Upgrade needs Config.Upgradable")
	}
	s.releasedPrograms = s.VPC.Programs
	s.VPC.Programs = testedPrograms(t)
	s.selectImages(true)
	s.ReplaceServers(t)
}

// SelectRelease returns to the programs and images from before Upgrade, for later deployments.
func (s *System) SelectRelease() {
	s.VPC.Programs = s.releasedPrograms
	s.selectImages(false)
}

func (s *System) selectImages(upgraded bool) {
	s.upgraded = upgraded
	for i := range s.Plane.Definition.ContainerDefinitions {
		s.Plane.Definition.ContainerDefinitions[i].Image = new(s.image(controlplane.Image))
	}
}

// ReplaceServers deploys the control plane, and waits until the old servers have stopped.
func (s *System) ReplaceServers(t testing.TB) {
	t.Helper()
	old := s.Plane.Tasks()
	s.Plane.Deploy(nil)
	for _, server := range old {
		(&Task{server}).AwaitStopped(t)
	}
	s.Plane.AwaitSteady()
}

// image returns the name of one of our images for a new task definition.
func (s *System) image(name string) string {
	if s.upgraded {
		return upgradedPrefix + name
	}
	return name
}

// testedPrograms returns a directory with the programs of controlplane.TestedCommit.
func testedPrograms(t testing.TB) string {
	t.Helper()
	dir := t.TempDir()
	Must(t, controlplane.LinkPrograms(dir, ""))
	return dir
}
