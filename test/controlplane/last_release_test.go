//go:build ci || release

package controlplane

import (
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/tier"
)

const releasedImage = "released"

// newReleasedSystem returns a system whose first servers are those of a release.
func newReleasedSystem(t *testing.T, commit string) *system {
	released, err := programs.Release("lictor", commit)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	s := newSystemIn(t, controlplane.Options{Images: map[string]taskrun.Image{releasedImage: {Path: []string{dir}}}})
	s.must(controlplane.LinkPrograms(dir, released))
	s.selectImage(releasedImage)
	return s
}

func (s *system) selectImage(image string) {
	for i := range s.Definition.ContainerDefinitions {
		s.Definition.ContainerDefinitions[i].Image = &image
	}
}

// restartWith starts three servers after all have stopped.
func (s *system) restartWith(image string) {
	s.logf("starting the image %s", image)
	s.selectImage(image)
	s.Deploy(nil)
	s.Scale(3)
	s.awaitVoters()
}

func (w *writers) stopAll() {
	w.awaitWriters()
	w.Scale(0)
	w.AwaitSteady()
}

// expectCompleteRecovery kills all servers under writes.
func (w *writers) expectCompleteRecovery() {
	w.t.Helper()
	w.awaitWriters()
	kill(w.Tasks()...)
	w.awaitVoters()
	w.expectLedger()
	if got := w.takeRecovery(); !got.Complete {
		w.t.Errorf("the report of the recovery is %+v, want Complete", got)
	}
}

// After a stop of all servers, each release opens the bucket of the other.
func TestLastRelease_StoppedServers(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	s := newReleasedSystem(t, programs.LastRelease)
	s.Create(3)
	w := s.startWriters(tier.Seed(t))
	s.awaitVoters()
	for _, image := range []string{controlplane.Image, releasedImage, controlplane.Image} {
		w.stopAll()
		s.restartWith(image)
		w.expectLedger()
		s.expectNoRecovery()
	}
	w.expectCompleteRecovery()
}

func TestLastRelease_Deployments(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	s := newReleasedSystem(t, programs.LastRelease)
	s.Create(3)
	w := s.startWriters(tier.Seed(t))
	w.calm.Store(true)
	s.impose(usualS3, tier.Seed(t))
	s.awaitVoters()
	for _, image := range []string{controlplane.Image, releasedImage, controlplane.Image} {
		s.logf("deploying the image %s", image)
		s.selectImage(image)
		s.deploy(nil)
		s.awaitVoters()
		w.expectLedger()
		s.expectNoRecovery()
	}
	w.expectCompleteRecovery()
	s.logf("acknowledged writes: %v; responses NOT_SAVED: %d", w.ledger.count(acknowledged), w.notSaved.Load())
}

// Killed servers of the last release lose what no snapshot has. So the recovery must not be reported as complete, even if the bucket
// has a journal from before a return to that release.
func TestLastRelease_KilledServers(t *testing.T) {
	tier.In(t, "release:mixed-releases")
	t.Parallel()
	for name, images := range map[string][]string{
		"without a journal":   {releasedImage},
		"with an old journal": {controlplane.Image, releasedImage},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReleasedSystem(t, programs.LastRelease)
			s.Config.Timers.SnapshotSeconds = 5
			bucket := &idle{s.Service, t}
			s.selectImage(images[0])
			s.Create(1)
			bucket.put("first")
			for _, image := range images[1:] {
				s.AwaitSteady()
				old := s.Tasks()[0]
				s.selectImage(image)
				s.Deploy(nil)
				<-old.Done()
			}
			s.AwaitSteady()
			bucket.put("in a snapshot")
			bucket.awaitSnapshot()
			bucket.put("in no snapshot")
			crashAll(s.Service)

			w := s.startWriters(tier.Seed(t))
			s.restartWith(controlplane.Image)
			bucket.expect("first", true)
			bucket.expect("in a snapshot", true)
			if got := s.takeRecovery(); got.Complete {
				t.Errorf("SAFETY: the recovery is reported as complete: %+v", got)
			}
			w.expectCompleteRecovery()
		})
	}
}
